//! Does to a simulated machine what each script of `provision/` does to a real one, step by step.

use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hoist_simulated_engine::{Fault, SentScript, State, VirtualPool};
use rcgen::{CertificateParams, DnType, KeyPair};
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::machine::{
    CA, CERTIFICATE, DAEMON_JSON, KEY, Machine, Machines, NEXT_KEY, OPERATORS, POOL_KEY, Package, RECORD, RULES,
    TCP_SOCKET, UNFINISHED, Work, listen_address,
};
use super::script::{Kind, Script};
use crate::seeds::files::HOSTS;

const FIRST_CONTAINER: &str = "/etc/hoist/first-container";
const VERSION: &str = "28.0.0";

/// Why a script has not succeeded.
pub enum Stop {
    /// It exits with 1 and this message.
    Failed(&'static str),
    PowerLost,
}

/// The shell that runs one script.
pub struct Shell {
    pub machines: Machines,
    pub host: usize,
    /// The boot in which it has started.
    pub boot: u64,
    pub sent: SentScript,
}

impl Shell {
    /// Runs a script, and returns its output.
    pub async fn run(&mut self, script: &Script) -> Result<String, Stop> {
        if self.sent.fault == Some(Fault::Error) {
            if script.kind != Kind::Install {
                return Err(Stop::Failed("sh: cannot fork: out of memory"));
            }
            let until = Instant::now() + self.sent.duration(1000..=60_000);
            self.with(|machine, _| machine.mirror_fails_until = Some(until));
        }
        self.pause(20..=400).await?;
        match script.kind {
            Kind::Facts => {
                self.wait_for(Work::Activating).await?;
                return Ok(self.with(|machine, state| facts(machine, state, self.host)));
            }
            Kind::ReadTrust => return Ok(self.with(|machine, state| read_trust(machine, state))),
            Kind::CreateKey => {
                let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
                self.write(NEXT_KEY, "600", &key.serialize_pem()).await?;
                return Ok(public_key(&key));
            }
            Kind::ClusterNodes => return Ok(self.with(|machine, state| cluster_nodes(machine.name, state))),
            Kind::Listening => return Ok(self.print_if("listening", |name, state| state.is_running(name))),
            Kind::ClusterState => {
                return Ok(self.print_if("1767225600", |name, state| state.managers().contains(&name)));
            }
            Kind::Usage => return Ok("disk 10000000 4096\nemulates false\n".to_owned()),
            Kind::Boot if self.does(Work::Rebooting) => return Ok("rebooting\n".to_owned()),
            Kind::Boot => return Ok(format!("{:08x}-1\n", self.boot)),
            Kind::Status => return self.status(script).await,
            Kind::WriteTrust => self.write_trust(script).await?,
            Kind::Release => self.with(|machine, _| machine.release()),
            Kind::ReadSettings => {
                return Ok(self.with(|machine, _| machine.read(DAEMON_JSON).unwrap_or_default().to_owned()));
            }
            Kind::CloseLater => self.with(|machine, _| machine.closes_later = true),
            Kind::Close => {
                assert!(!script.variable("settings").contains("tls"));
                self.with(|machine, state| machine.close(state));
            }
            Kind::WriteFiles => self.write_files(script).await?,
            Kind::Install if script.contains("echo \"source=") => {
                self.pause(500..=3000).await?;
                return Ok("source=distro\n".to_owned());
            }
            Kind::Install => self.install(script).await?,
            Kind::Activate => self.activate(script).await?,
            Kind::FirstContainer => {
                let record = script.words_after("printf '%s\\n'").next().unwrap();
                self.write(FIRST_CONTAINER, "600", &record).await?;
            }
            Kind::Restart => self.restart(0).await?,
            Kind::Reboot => self.begin(Work::Rebooting).await?,
            Kind::Firewall => return self.firewall(script).await,
            Kind::Rules => return Ok(self.with(|machine, _| machine.read(RULES).map_or("", |_| "loaded\n").to_owned())),
            Kind::HostKey => return Ok(format!("ssh-ed25519 key-of-{}", HOSTS[self.host])),
            Kind::FirstBoot | Kind::Volume | Kind::True => {}
        }
        Ok(String::new())
    }

    /// Does the work that `reboot.sh` leaves to systemd.
    pub async fn reboot(&mut self, script: &Script) -> Result<(), Stop> {
        let pause = script.variable("pause").parse::<u64>().unwrap() * 1000;
        self.machines.stop_engine(self.host);
        self.pause(pause + 300..=pause + 3000).await?;
        self.with(|machine, state| state.stop_host(machine.name));
        self.sent.pause(3000..=40_000).await;
        self.with(|machine, state| state.start_host(machine.name));
        self.machines.pool.note(format_args!("{} has booted", HOSTS[self.host]));
        Ok(())
    }

    async fn status(&mut self, script: &Script) -> Result<String, Stop> {
        assert_eq!(script.variable("packages"), "no", "package lists are not simulated");
        self.wait_for(Work::Activating).await?;
        let is_unfinished = self.with(|machine, _| machine.read(UNFINISHED).is_some());
        let restart = if is_unfinished { "needs_restart=yes\n" } else { "" };
        Ok(format!("{restart}engine={VERSION}\n"))
    }

    /// Only rules that need no second login are simulated.
    async fn firewall(&mut self, script: &Script) -> Result<String, Stop> {
        let stored = self.with(|machine, _| machine.read(RULES).map(str::to_owned));
        match (script.variable("action").as_str(), stored) {
            ("check", Some(stored)) if stored.split("\nadd element").next() == Some(&script.variable("rules")) => {
                return Ok("unchanged\n".to_owned());
            }
            ("check", _) | ("admit", None) => {}
            ("store", _) => self.write(RULES, "600", &script.variable("rules")).await?,
            ("admit", Some(stored)) => {
                self.write(RULES, "600", &format!("{stored}\n{}", script.variable("rules")))
                    .await?
            }
            ("leave" | "remove", _) => self.with(|machine, _| drop(machine.files.remove(RULES))),
            (action, _) => panic!("simulated hosts do not know the action {action}"),
        }
        Ok(String::new())
    }

    async fn write_trust(&mut self, script: &Script) -> Result<(), Stop> {
        for (path, name) in [(RECORD, "record"), (POOL_KEY, "pool_key"), (OPERATORS, "certificates")] {
            let text = script.variable(name);
            if !text.is_empty() {
                self.write(path, "600", &text).await?;
            }
        }
        Ok(())
    }

    async fn write_files(&mut self, script: &Script) -> Result<(), Stop> {
        self.with(|machine, _| machine.write(UNFINISHED, "600", ""));
        // The commands follow the only function.
        let words: Vec<String> = script.words_after("\n}\n").collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let mut rest = &words[..];
        while !rest.is_empty() {
            rest = match rest {
                ["printf", "%s", text, "|", "write", mode, path, rest @ ..] => {
                    self.write(path, if *mode == "keep" { "644" } else { mode }, text)
                        .await?;
                    rest
                }
                ["mv", "-f", from, to, rest @ ..] => {
                    let file = self.with(|machine, _| machine.files.remove(*from));
                    let file = file.ok_or(Stop::Failed("mv: no such file or directory"))?;
                    self.with(|machine, _| machine.write(to, &file.mode, &file.text));
                    rest
                }
                ["rm", "-f", path, rest @ ..] => {
                    self.with(|machine, _| machine.files.remove(*path));
                    rest
                }
                unknown => panic!("simulated hosts do not know the command {unknown:?}"),
            };
            self.with(|machine, state| machine.update_boot(state));
        }
        Ok(())
    }

    async fn install(&mut self, script: &Script) -> Result<(), Stop> {
        assert_eq!(script.variable("version"), "", "other versions are not simulated");
        self.begin(Work::Installing).await?;
        let installed = self.install_packages(script.contains("main=docker.io")).await;
        self.end(Work::Installing);
        installed
    }

    async fn install_packages(&mut self, with_docker: bool) -> Result<(), Stop> {
        self.pause(500..=3000).await?;
        if with_docker && self.with(|machine, _| machine.package == Package::Missing) {
            if self.with(|machine, _| machine.mirror_fails_until > Some(Instant::now())) {
                return Err(Stop::Failed("E: Failed to fetch docker.io: 503 Service Unavailable"));
            }
            self.pause(2000..=30_000).await?;
            self.check_space()?;
            self.with(|machine, _| machine.package = Package::Unpacked);
        }
        if self.with(|machine, _| machine.package == Package::Unpacked) {
            self.pause(1000..=8000).await?;
            self.check_space()?;
            self.with(|machine, state| {
                machine.package = Package::Installed;
                (machine.enabled_units).extend(["docker.service", "docker.socket"].map(str::to_owned));
                machine.update_boot(state);
                machine.start_engine(state);
            });
        }
        match self.with(|machine, _| machine.package) {
            Package::Missing => Err(Stop::Failed("dockerd: not found")),
            _ => Ok(()),
        }
    }

    async fn activate(&mut self, script: &Script) -> Result<(), Stop> {
        self.begin(Work::Activating).await?;
        let activated = self.apply_files(script).await;
        self.end(Work::Activating);
        activated
    }

    async fn apply_files(&mut self, script: &Script) -> Result<(), Stop> {
        let sockets = script.words_after("\nset --");
        let sockets = sockets.take_while(|word| word.ends_with(".socket"));
        let units: Vec<String> = sockets.chain(["docker.service".to_owned()]).collect();
        let all_active = self.with(|machine, state| {
            machine.enabled_units.extend(units.iter().cloned());
            machine.update_boot(state);
            units.iter().all(|unit| is_active(machine, state, unit))
        });
        self.pause(200..=800).await?;
        if script.variable("restart") == "yes" || !all_active {
            self.restart(script.variable("pause").parse().unwrap()).await?;
        } else if script.variable("reload") == "yes" {
            self.with(|machine, _| {
                let settings = machine.files[DAEMON_JSON].clone();
                machine.loaded.insert(DAEMON_JSON.to_owned(), settings);
            });
            self.pause(50..=1000).await?;
        }
        self.with(|machine, _| machine.files.remove(UNFINISHED));
        Ok(())
    }

    /// Stops the engine, and starts it after `pause` seconds.
    async fn restart(&mut self, pause: u64) -> Result<(), Stop> {
        self.machines.stop_engine(self.host);
        self.pause(pause * 1000 + 800..=pause * 1000 + 5000).await?;
        if !self.with(|machine, state| machine.start_engine(state)) {
            return Err(Stop::Failed("the engine does not start"));
        }
        (self.machines.pool).note(format_args!("{}: the engine runs", HOSTS[self.host]));
        Ok(())
    }

    async fn write(&mut self, path: &str, mode: &str, text: &str) -> Result<(), Stop> {
        self.pause(5..=100).await?;
        self.check_space()?;
        self.with(|machine, _| machine.write(path, mode, text));
        Ok(())
    }

    fn check_space(&self) -> Result<(), Stop> {
        match self.with(|machine, state| state.has_full_disk(machine.name)) {
            true => Err(Stop::Failed("write error: No space left on device")),
            false => Ok(()),
        }
    }

    fn does(&self, work: Work) -> bool {
        self.with(|machine, _| machine.work.contains(&work))
    }

    /// Waits like `flock`.
    async fn wait_for(&mut self, work: Work) -> Result<(), Stop> {
        while self.does(work) {
            self.pause(100..=100).await?;
        }
        Ok(())
    }

    async fn begin(&mut self, work: Work) -> Result<(), Stop> {
        self.wait_for(work).await?;
        self.with(|machine, _| machine.work.insert(work));
        Ok(())
    }

    fn end(&self, work: Work) {
        // After a boot, the work may be that of another script.
        if self.has_power() {
            self.with(|machine, _| machine.work.remove(&work));
        }
    }

    async fn pause(&mut self, milliseconds: RangeInclusive<u64>) -> Result<(), Stop> {
        self.sent.pause(milliseconds).await;
        self.has_power().then_some(()).ok_or(Stop::PowerLost)
    }

    fn has_power(&self) -> bool {
        self.with(|machine, state| state.boot(machine.name) == Some(self.boot))
    }

    fn print_if(&self, line: &str, holds: impl FnOnce(&'static str, &State) -> bool) -> String {
        match self.with(|machine, state| holds(machine.name, state)) {
            true => format!("{line}\n"),
            false => String::new(),
        }
    }

    fn with<T>(&self, using: impl FnOnce(&mut Machine, &mut State) -> T) -> T {
        self.machines.with(self.host, using)
    }
}

fn is_active(machine: &Machine, state: &State, unit: &str) -> bool {
    state.is_running(machine.name) && (unit != "docker-tcp.socket" || machine.loaded.contains_key(TCP_SOCKET))
}

/// Returns a line `KEY=BASE64` for each of these files that exists.
fn contents(machine: &Machine, files: &[(&str, &str)]) -> Vec<String> {
    let line = |(key, path): &(&str, &str)| Some(format!("{key}={}", STANDARD.encode(machine.read(path)?)));
    files.iter().filter_map(line).collect()
}

fn facts(machine: &Machine, state: &State, host: usize) -> String {
    let (name, address) = (machine.name, VirtualPool::address(host));
    let mut lines = vec![format!(
        "package_manager=apt\ndistribution=debian\ndistribution_version=12\narchitecture=x86_64\nkernel=6.1.0\n\
         hostname={name}\nuser=root\ngroups=root\nsystemd=yes\ncgroup_version=2\nmemory_kib=8388608\nipvs=yes\n\
         esp=yes\nprivate_address={address}\naddress={address}\ninterface={address}/24 1500\nroute=default\n\
         route=192.0.2.0/24\nssh_address={address}\nsudo=root"
    )];
    let free = if state.has_full_disk(name) { 0 } else { 40 << 20 };
    lines.push(format!("free_disk_kib={free}"));
    lines.extend((machine.package != Package::Missing).then(|| format!("docker_version={VERSION}")));
    let record = "/etc/hoist/daemon-settings.json";
    let is_listed = |path: &str| path.starts_with("/etc/systemd/") || [record, CA].contains(&path);
    for (path, file) in machine.files.iter().filter(|(path, _)| is_listed(path)) {
        let digest = hex::encode(Sha256::digest(&file.text));
        lines.push(format!("mode={} 0 {path}\ndigest={digest}  {path}", file.mode));
    }
    lines.extend(contents(
        machine,
        &[("daemon_json", DAEMON_JSON), ("daemon_settings", record)],
    ));
    lines.extend(machine.read(UNFINISHED).map(|_| "pending=yes".to_owned()));
    lines.extend(state.cluster_of(name).map(|_| "in_cluster=yes".to_owned()));
    lines.extend((machine.read(TCP_SOCKET)).map(|_| format!("listen={}", listen_address(&machine.files))));
    lines.extend((machine.read(FIRST_CONTAINER)).map(|record| format!("first_container={record}")));
    for unit in ["docker.service", "docker.socket", "docker-tcp.socket"] {
        let active = if is_active(machine, state, unit) { "" } else { "in" };
        let enabled = if machine.enabled_units.contains(unit) {
            "en"
        } else {
            "dis"
        };
        lines.push(format!("unit={unit} {active}active {enabled}abled"));
    }
    lines.join("\n")
}

fn read_trust(machine: &Machine, state: &State) -> String {
    let files = [
        ("record", RECORD),
        ("pool_key", POOL_KEY),
        ("operators", OPERATORS),
        ("ca", CA),
        ("certificate", CERTIFICATE),
    ];
    let mut lines = contents(machine, &files);
    if machine.files.keys().any(|path| path.starts_with("/etc/hoist/")) {
        lines.push("has_files=".to_owned());
    }
    let key = machine.read(KEY).map(|key| KeyPair::from_pem(key).unwrap());
    lines.extend(key.map(|key| format!("key={}", public_key(&key))));
    if let Some(cluster) = state.cluster_of(machine.name) {
        let mut node = CertificateParams::default();
        node.distinguished_name.push(DnType::OrganizationName, cluster);
        let node = node
            .self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
            .unwrap();
        lines.push(format!("node={}", STANDARD.encode(node.pem())));
    }
    lines.join("\n")
}

/// Returns a public key in the format of OpenSSH (RFC 5656, section 3.1).
fn public_key(key: &KeyPair) -> String {
    let head = b"\0\0\0\x13ecdsa-sha2-nistp256\0\0\0\x08nistp256\0\0\0\x41";
    let encoded = STANDARD.encode([head, key.public_key_raw()].concat());
    format!("ecdsa-sha2-nistp256 {encoded}")
}

fn cluster_nodes(host: &str, state: &mut State) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut ask = |target| state.send(host, "GET", target, &Value::Null).unwrap_or_default();
    let mut lines = vec![text(&ask("/info")["Swarm"]["NodeID"])];
    for node in ask("/nodes").as_array().into_iter().flatten() {
        let words = [&node["ID"], &node["Status"]["State"], &node["Status"]["Addr"]].map(text);
        lines.push(format!("{} {}", words.join(" "), node["Spec"]["Labels"]));
    }
    lines.join("\n")
}
