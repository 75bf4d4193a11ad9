//! Runs the relay's script on this machine, with a `docker` that only stores its input.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, Stdio};

use super::*;

struct Script {
    process: Child,
    answers: BufReader<ChildStdout>,
    folder: tempfile::TempDir,
}

impl Script {
    fn start(position: usize, port: u16, keys: &str) -> Script {
        let folder = tempfile::tempdir().unwrap();
        let docker = folder.path().join("docker");
        std::fs::write(&docker, "#!/bin/sh\nexec cat >loaded\n").unwrap();
        std::fs::set_permissions(&docker, std::fs::Permissions::from_mode(0o755)).unwrap();
        let path = format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap());
        let mut process = Command::new("sh")
            .args([
                "-c",
                SCRIPT,
                "relay",
                &position.to_string(),
                "127.0.0.1",
                &port.to_string(),
            ])
            .env("PATH", path)
            .env("TMPDIR", folder.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .unwrap();
        let answers = BufReader::new(process.stdout.take().unwrap());
        let mut script = Script {
            process,
            answers,
            folder,
        };
        script.write(&format!("{keys}\n"));
        assert_eq!(script.answer(), "listening");
        script
    }

    fn write(&mut self, text: &str) {
        self.process.stdin.as_mut().unwrap().write_all(text.as_bytes()).unwrap();
    }

    fn announce(&mut self, block: &str) {
        self.write(&format!("{} {}\n", block.len(), sha256([block.as_bytes()])));
    }

    fn answer(&mut self) -> String {
        let mut line = String::new();
        self.answers.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    fn loaded(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("loaded")).unwrap_or_default()
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        // In a container, all processes end with the script.
        let kill = format!("kill -9 -{} 2>/dev/null", self.process.id());
        Command::new("sh").args(["-c", &kill]).status().unwrap();
        self.process.wait().unwrap();
    }
}

/// Starts two scripts with these keys, and lets the first connect to the second.
fn pair(first: &str, second: &str) -> (Script, Script) {
    let port = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let (mut first, mut second) = (Script::start(0, port, first), Script::start(1, port, second));
    first.write("127.0.0.1\n");
    second.write("\n");
    assert_eq!(first.answer(), "connected");
    (first, second)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "runs a script for Linux hosts")]
fn changed_block_does_not_reach_the_next_engine() {
    let keys = key_lines(2).unwrap();
    let (mut first, mut second) = pair(&keys[0], &keys[1]);
    assert_eq!(second.answer(), "connected");
    for (announced, sent) in [("one\n", "one\n"), ("Q\n", "Q\n"), ("good", "evil")] {
        second.announce(announced);
        first.announce(sent);
        first.write(sent);
    }
    first.write("0\n");
    second.write("0\n");
    assert_eq!(
        (first.answer().as_str(), first.loaded().as_str()),
        ("loaded", "one\nQ\nevil")
    );
    assert!(!second.process.wait().unwrap().success());
    assert!("one\nQ\n".starts_with(&second.loaded()), "{}", second.loaded());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "runs a script for Linux hosts")]
fn hosts_refuse_a_key_that_they_do_not_know() {
    let (keys, others) = (key_lines(2).unwrap(), key_lines(2).unwrap());
    // An attacker has a key of its own, and trusts the right certificates.
    let attacker = |position: usize| {
        let lines = others[position].split('\n').take(2);
        let lines: Vec<&str> = lines.chain(keys[position].split('\n').skip(2)).collect();
        lines.join("\n")
    };
    for (first, second) in [(attacker(0), keys[1].clone()), (keys[0].clone(), attacker(1))] {
        let (_first, mut second) = pair(&first, &second);
        assert_eq!(second.answer(), "");
        assert!(!second.process.wait().unwrap().success());
    }
}
