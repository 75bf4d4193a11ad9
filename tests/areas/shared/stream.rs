//! Keeps a response open, and measures how much of it has arrived.

use std::path::PathBuf;
use std::process::{Child, Command};

use hoist_test_support::{LocalHost, Project, isolated};

use super::expect::until;

pub struct Stream(Child, PathBuf);

impl Stream {
    pub fn open(project: &Project, host: &LocalHost, url: &str, protocol: &str) -> Stream {
        let file = project.path(&format!("stream-{}", fastrand::u64(..)));
        let mut curl = isolated(Command::new("curl"));
        curl.args([
            "-sSNk",
            "--max-time",
            // A former router keeps a stream for as long, and a busy machine must not end it earlier.
            "3600",
            "--noproxy",
            "*",
            protocol,
            "--connect-to",
            &format!("::{}:", host.address),
        ]);
        let child = curl.arg(url).stdout(std::fs::File::create(&file).unwrap()).spawn();
        let stream = Stream(child.unwrap(), file);
        until("the first part", 20, || stream.size() > 0);
        stream
    }

    pub fn size(&self) -> u64 {
        self.1.metadata().unwrap().len()
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}
