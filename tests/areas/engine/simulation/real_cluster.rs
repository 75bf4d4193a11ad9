//! A cluster of temporary engines for scenarios.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use hoist_test_support::{run, wait_for};
use serde_json::Value;

use super::calls::{send, try_send};
use super::scenarios::{Cluster, pause};
use crate::engine::busybox::build_busybox;
use crate::engine::engines::Daemon;

pub struct RealCluster {
    pub sockets: Vec<PathBuf>,
    daemons: Mutex<Vec<Daemon>>,
    switch: Option<Switch>,
}

/// A network namespace with a bridge that connects the engines.
struct Switch(Child);

impl Switch {
    fn start() -> Switch {
        let script = "ip link add switch type bridge && ip link set switch up && exec cat";
        let process = Command::new("unshare")
            .args(["--net", "sh", "-c", script])
            .stdin(Stdio::piped())
            .spawn();
        let switch = Switch(process.unwrap());
        wait_for("the bridge", Duration::from_secs(60), || {
            let program = std::fs::read_to_string(format!("/proc/{}/comm", switch.0.id())).unwrap();
            if program == "cat\n" { Ok(()) } else { Err(program) }
        });
        switch
    }

    /// Gives an engine the address of the simulated host with its index.
    fn plug(&self, host: usize, daemon: &Daemon) {
        let (port, engine) = (format!("port{host}"), daemon.process_id());
        self.run(&format!(
            "ip link add {port} master switch up type veth peer name eth0 netns {engine}"
        ));
        let address = address(host);
        in_namespace(
            engine,
            &format!("ip address add {address}/24 dev eth0 && ip link set eth0 up"),
        );
    }

    fn run(&self, script: &str) {
        in_namespace(self.0.id(), script);
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn in_namespace(process: u32, script: &str) {
    run(Command::new("nsenter").args(["--net", "--target", &process.to_string(), "sh", "-c", script])).succeeds();
}

fn address(host: usize) -> String {
    format!("192.0.2.{}", host + 1)
}

impl RealCluster {
    /// Starts managers that have the image `sim-check:1`.
    pub async fn start(name: &str, hosts: usize) -> RealCluster {
        let switch = (hosts > 1).then(Switch::start);
        let mut daemons: Vec<Daemon> = Vec::new();
        for host in 0..hosts {
            let daemon = Daemon::start(&format!("{name}-{host}")).await;
            let own = switch.as_ref().map_or("127.0.0.1".to_owned(), |switch| {
                switch.plug(host, &daemon);
                address(host)
            });
            let (engine, listen) = (daemon.engine("here"), format!("{own}:2377"));
            match daemons.first() {
                None => drop(engine.init_cluster(&own, &listen, None).await.unwrap()),
                Some(first) => {
                    let token = first.engine("first").join_tokens().await.unwrap().manager;
                    let managers = [format!("{}:2377", address(0))];
                    engine.join_cluster(&managers, &token, &own, &listen).await.unwrap();
                }
            }
            build_busybox(&engine, "sim-check:1").await;
            daemons.push(daemon);
        }
        RealCluster {
            sockets: daemons.iter().map(Daemon::socket).collect(),
            daemons: Mutex::new(daemons),
            switch,
        }
    }

    /// Waits until the containers of all removed services have stopped. Engine 20.10 sometimes keeps
    /// the ended container of a job.
    pub fn wait_until_idle(&self) {
        let path = r#"/containers/json?filters={"label":["com.docker.swarm.task"]}"#;
        for socket in &self.sockets {
            wait_for("the end of tasks", Duration::from_secs(180), || {
                match send(socket, "GET", path, "").1 {
                    Value::Array(left) if left.is_empty() => Ok(()),
                    other => Err(other.to_string()),
                }
            });
        }
    }
}

impl Cluster for &RealCluster {
    fn hosts(&self) -> usize {
        self.sockets.len()
    }

    fn call(&mut self, host: usize, method: &str, path: &str, body: &Value) -> Result<Value, (u16, String)> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let (status, text) =
            try_send(&self.sockets[host], method, path, &body).map_err(|error| (0, error.to_string()))?;
        let mut values = serde_json::Deserializer::from_str(&text).into_iter::<Value>().flatten();
        match status {
            400.. => Err((
                status,
                values.next().unwrap_or_default()["message"]
                    .as_str()
                    .unwrap_or(&text)
                    .to_owned(),
            )),
            _ if path.starts_with("/events") => Ok(values.collect()),
            _ if path.contains("/logs") => Ok(text.as_str().into()),
            _ => Ok(values.next().unwrap_or_default()),
        }
    }

    fn change_host(&mut self, host: usize, change: &str) {
        let (switch, daemon) = (self.switch.as_ref().unwrap(), &mut self.daemons.lock().unwrap()[host]);
        match change {
            "ISOLATE" => switch.run(&format!("ip link set port{host} nomaster")),
            "CONNECT" => switch.run(&format!("ip link set port{host} master switch")),
            "STOP" => {
                // The other hosts must not learn that the engine ends, as after a loss of power.
                switch.run(&format!("ip link delete port{host}"));
                daemon.stop();
            }
            _ => {
                daemon.start_again();
                switch.plug(host, daemon);
            }
        }
    }

    fn wait(&mut self) {
        pause();
    }
}
