//! Talks to a host with a viewer's key and plain `ssh`, without Hoist.

use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use base64::prelude::*;
use hoist_test_support::{Project, json};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::Value;

pub fn unpacked(packed: &[u8]) -> String {
    let mut text = String::new();
    flate2::read::GzDecoder::new(packed).read_to_string(&mut text).unwrap();
    text
}

/// Returns the files in a value of `HOIST_CREDENTIALS`.
pub fn files(value: &str) -> Value {
    let packed = BASE64_URL_SAFE_NO_PAD.decode(value.trim().split_once('.').unwrap().1);
    json(&unpacked(&packed.unwrap()))["files"].take()
}

/// Returns `program` with the options that make it log in with this private key.
pub fn with_key(program: &str, project: &Project, key: &Value) -> Command {
    let path = project.path("../plain-key");
    std::fs::write(&path, key.as_str().unwrap()).unwrap();
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).unwrap();
    let mut command = Command::new(program);
    command.args(["-F", "/dev/null", "-i"]).arg(path).stdin(Stdio::null());
    for option in "IdentitiesOnly=yes BatchMode=yes StrictHostKeyChecking=no UserKnownHostsFile=/dev/null".split(' ') {
        command.args(["-o", option]);
    }
    command
}

/// One session of the filter.
pub struct Session {
    sender: SendRequest<Full<Bytes>>,
    _ssh: tokio::process::Child,
    runtime: tokio::runtime::Runtime,
}

impl Session {
    pub fn open(ssh: Command) -> Session {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (sender, ssh) = runtime.block_on(async {
            let mut ssh = tokio::process::Command::from(ssh);
            ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
            let mut ssh = ssh.kill_on_drop(true).spawn().unwrap();
            let streams = tokio::io::join(ssh.stdout.take().unwrap(), ssh.stdin.take().unwrap());
            let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(streams)).await.unwrap();
            tokio::spawn(connection);
            (sender, ssh)
        });
        Session {
            sender,
            _ssh: ssh,
            runtime,
        }
    }

    /// Returns the answer as soon as it begins.
    pub fn begin(&self, method: &str, target: &str) -> hyper::Result<hyper::Response<hyper::body::Incoming>> {
        let encoded = target.replace('"', "%22").replace('{', "%7B").replace('}', "%7D");
        let request = hyper::Request::builder()
            .method(method)
            .uri(format!("http://docker{encoded}"));
        let body = Full::new(Bytes::from(if method == "POST" { "{}" } else { "" }));
        self.runtime
            .block_on(self.sender.clone().send_request(request.body(body).unwrap()))
    }

    pub fn get(&self, target: &str) -> String {
        let answer = self.begin("GET", target).unwrap();
        let (status, body) = (answer.status(), self.runtime.block_on(answer.into_body().collect()));
        let text = String::from_utf8_lossy(&body.unwrap().to_bytes()).into_owned();
        assert_eq!(status, 200, "{target}: {text}");
        text
    }

    pub fn is_cut(&self, answer: hyper::Response<hyper::body::Incoming>) -> bool {
        let rest =
            async { tokio::time::timeout(std::time::Duration::from_secs(20), answer.into_body().collect()).await };
        matches!(self.runtime.block_on(rest), Ok(Err(_)))
    }

    pub fn status(&self, method: &str, target: &str) -> u16 {
        self.begin(method, target).unwrap().status().as_u16()
    }
}
