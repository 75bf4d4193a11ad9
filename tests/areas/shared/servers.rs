//! Runs the servers that a pool calls: webhooks, and SeaweedFS as S3.

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use hoist_test_support::json;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::sftp::{free_ports, tools};
use crate::shared::alerts::{Lab, SECRET};
use crate::shared::expect::until;

#[derive(Default)]
struct Calls {
    /// The path and the body of each.
    taken: Mutex<Vec<(String, String)>>,
    is_down: AtomicBool,
}

pub struct Webhooks {
    pub url: String,
    calls: Arc<Calls>,
    _runtime: Runtime,
}

async fn take(request: Request<Incoming>, calls: Arc<Calls>) -> Result<Response<String>, hoist_controller::Failure> {
    let path = request.uri().path()[1..].to_owned();
    let body = String::from_utf8(request.into_body().collect().await?.to_bytes().into())?;
    if path.starts_with("json") && calls.is_down.load(Ordering::SeqCst) {
        return Err("down".into());
    }
    if path.starts_with("slack") && body.contains("too long for a chat") {
        return Ok(Response::builder().status(400).body(String::new())?);
    }
    calls.taken.lock().unwrap().push((path, body));
    Ok(Response::default())
}

impl Webhooks {
    pub fn start(address: &str) -> Webhooks {
        let (runtime, calls) = (Runtime::new().unwrap(), Arc::<Calls>::default());
        let listener = runtime.block_on(tokio::net::TcpListener::bind((address, 0))).unwrap();
        let (url, shared) = (format!("http://{}", listener.local_addr().unwrap()), Arc::clone(&calls));
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let calls = Arc::clone(&shared);
                let service = hyper::service::service_fn(move |request| take(request, Arc::clone(&calls)));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service),
                );
            }
        });
        Webhooks {
            url,
            calls,
            _runtime: runtime,
        }
    }

    /// Lets the webhook with plain JSON close its connections.
    pub fn set_down(&self, is_down: bool) {
        self.calls.is_down.store(is_down, Ordering::SeqCst);
    }

    pub fn bodies(&self, start_of_path: &str) -> Vec<String> {
        let taken = self.calls.taken.lock().unwrap();
        taken
            .iter()
            .filter(|(path, _)| path.starts_with(start_of_path))
            .map(|(_, body)| body.clone())
            .collect()
    }

    pub fn messages(&self, event: &str) -> Vec<Value> {
        self.bodies("json")
            .iter()
            .map(|body| json(body))
            .filter(|one| one["event"] == event)
            .collect()
    }

    /// Waits for a message, and returns it as text.
    #[track_caller]
    pub fn expect(&self, event: &str, state: &str) -> String {
        let find = || self.messages(event).into_iter().find(|one| one["state"] == state);
        until(&format!("{event} {state}"), 240, || find().is_some());
        println!("{}", find().unwrap());
        find().unwrap().to_string()
    }
}

pub struct S3 {
    pub repository: String,
    /// The URL of the files behind the buckets.
    filer: String,
    server: Child,
}

impl S3 {
    /// Writes the credentials to the project's `s3.env`.
    pub fn start(Lab { project, address, .. }: &Lab) -> S3 {
        let key = format!("{SECRET} $(false)");
        let user =
            json!({"name": "ann", "credentials": [{"accessKey": "ann", "secretKey": key}], "actions": ["Admin"]});
        project.write("../s3/users.json", &json!({"identities": [user]}).to_string());
        project.write(
            "s3.env",
            &format!("# S3\r\nexport AWS_ACCESS_KEY_ID=ann\r\n\nAWS_SECRET_ACCESS_KEY='{key}'"),
        );
        let (mut command, ports) = (Command::new(tools()), free_ports::<8>());
        let options = "server -dir=. -ip=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=100 -volume.max=50 \
            -s3 -s3.config=users.json -s3.port.iceberg=0";
        command
            .current_dir(project.path("../s3"))
            .args(options.split(' '))
            .arg(format!("-s3.ip.bind={address}"));
        for (name, own) in ["s3", "filer", "master", "volume"].iter().zip(ports.chunks(2)) {
            command.args([
                format!("-{name}.port={}", own[0]),
                format!("-{name}.port.grpc={}", own[1]),
            ]);
        }
        let s3 = S3 {
            repository: format!("s3:http://{address}:{}/shop", ports[0]),
            filer: format!("http://127.0.0.1:{}", ports[2]),
            server: command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap(),
        };
        until("the S3 server", 120, || {
            std::net::TcpStream::connect((address.as_str(), ports[0])).is_ok()
        });
        s3
    }

    /// Changes one bit in each 100 bytes of a file of the repository. A second call undoes that.
    pub fn damage(&self, file: &str) {
        let (url, client) = (
            format!("{}/buckets/shop/{file}", self.filer),
            reqwest::Client::builder().no_proxy().build().unwrap(),
        );
        let change = async {
            let mut content = client
                .get(&url)
                .send()
                .await?
                .error_for_status()?
                .bytes()
                .await?
                .to_vec();
            content.iter_mut().step_by(100).for_each(|byte| *byte ^= 1);
            client.put(&url).body(content).send().await?.error_for_status()
        };
        Runtime::new().unwrap().block_on(change).unwrap();
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        let _ended = self.server.kill().and_then(|()| self.server.wait());
    }
}
