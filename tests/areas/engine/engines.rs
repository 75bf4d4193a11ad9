//! Connects to the engine of this machine, and starts temporary engines.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use hoist_engine::{Endpoint, Engine, EngineError, Progress, wait_until};
use hoist_test_support::{ENGINE_SOCKET, send_signal, wait_for};

/// Connects to the engine of this machine. The test fails if there is none.
pub async fn engine() -> Engine {
    let engine = engine_at("here", ENGINE_SOCKET.into());
    engine.ping().await.expect("these tests need a Docker Engine");
    engine
}

/// Returns the engine at a Unix socket.
pub fn engine_at(name: &str, socket: PathBuf) -> Engine {
    Engine::new(name, &Endpoint::Unix { socket }).unwrap()
}

/// A temporary engine with separate folders and a separate network namespace.
///
/// The network namespace is necessary: `dockerd --bridge=none` deletes an existing `docker0`, and a
/// cluster creates `docker_gwbridge`. In the namespace of the machine, this would disconnect all
/// containers of the local engine.
pub struct Daemon {
    command: Command,
    process: Child,
    folder: tempfile::TempDir,
}

impl Daemon {
    pub async fn start(name: &str) -> Daemon {
        Daemon::after(None, name, &[]).await
    }

    /// Starts an engine with one of the two image stores. Engines before 27 lack this option.
    pub async fn with_store(name: &str, is_containerd: bool) -> Daemon {
        Daemon::after(
            None,
            name,
            &["--feature", &format!("containerd-snapshotter={is_containerd}")],
        )
        .await
    }

    /// Starts an engine whose data must fit into a file system of this size.
    pub async fn with_disk(name: &str, mebibytes: u32) -> Daemon {
        let mount = format!("mkdir \"$2\" && mount -t tmpfs -o size={mebibytes}m none \"$2\"");
        Daemon::after(Some(&mount), name, &[]).await
    }

    /// Starts the engine after an optional `mount` command, in which `$2` is its data folder.
    async fn after(mount: Option<&str>, name: &str, options: &[&str]) -> Daemon {
        let folder = tempfile::Builder::new().prefix("hoist-engine-test-").tempdir().unwrap();
        let at = |name: &str| folder.path().join(name).display().to_string();
        let log = std::fs::File::create(folder.path().join("log")).unwrap();
        let mut command = Command::new("unshare");
        command
            .args(mount.map(|_| "--mount"))
            .args([
                "--net",
                "sh",
                "-c",
                &format!(
                    "{} && ip link set lo up && exec dockerd \"$@\"",
                    mount.unwrap_or("true")
                ),
                "dockerd",
            ])
            .args([
                "--data-root",
                &at("data"),
                "--exec-root",
                &at("exec"),
                "--pidfile",
                &at("pid"),
            ])
            .args([
                "--host",
                &format!("unix://{}", at("socket")),
                "--iptables=false",
                "--bridge=none",
            ])
            .args([
                "--containerd-namespace",
                name,
                "--containerd-plugins-namespace",
                &format!("{name}-plugins"),
            ])
            .args(options)
            .stdout(Stdio::null())
            .stderr(log);
        let process = command.spawn().expect("these tests need unshare and dockerd");
        let daemon = Daemon {
            command,
            process,
            folder,
        };
        let engine = daemon.engine(name);
        let answers = wait_until(Duration::from_secs(60), Duration::from_millis(100), || async {
            Ok::<_, EngineError>(match engine.ping().await {
                Ok(()) => Progress::Ready(()),
                Err(error) => Progress::Pending(error.to_string()),
            })
        });
        if let Err(error) = answers.await {
            let log = std::fs::read_to_string(daemon.folder.path().join("log")).unwrap_or_default();
            panic!("the second engine does not start: {error}\n{log}");
        }
        daemon
    }

    pub fn socket(&self) -> PathBuf {
        self.folder.path().join("socket")
    }

    pub fn engine(&self, name: &str) -> Engine {
        engine_at(name, self.socket())
    }

    pub fn process_id(&self) -> u32 {
        self.process.id()
    }

    /// Starts a stopped engine with its data. Returns when it has its new network namespace.
    pub fn start_again(&mut self) {
        self.process = self.command.spawn().unwrap();
        wait_for("the engine", Duration::from_secs(60), || {
            let program = std::fs::read_to_string(format!("/proc/{}/comm", self.process.id())).unwrap();
            if program == "dockerd\n" { Ok(()) } else { Err(program) }
        });
    }

    pub fn stop(&mut self) {
        if let Ok(None) = self.process.try_wait() {
            send_signal(self.process.id(), "-TERM");
        }
        for _ in 0..300 {
            if !matches!(self.process.try_wait(), Ok(None)) {
                return;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.stop();
    }
}
