//! Provides the cloud of the OpenStack lab: its official client, faults, delayed builds, and the
//! log of API calls.

use std::cell::RefCell;
use std::fs;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use hoist_test_support::{isolated, run};
use serde_json::Value;

/// The network namespace of the lab.
const NAMESPACE: &str = "lab";
/// A client address that no `allow` setting includes.
pub const OUTSIDER: &str = "203.0.113.9";
const SERVICES: [&str; 4] = ["keystone", "nova", "neutron", "glance"];

pub struct Cloud {
    pub state: PathBuf,
    inventories: RefCell<Child>,
}

impl Drop for Cloud {
    fn drop(&mut self) {
        let inventories = self.inventories.get_mut();
        drop(inventories.stdin.take());
        let _ended = inventories.wait();
    }
}

impl Cloud {
    /// Starts the lab if necessary, and removes all resources of the project.
    pub fn empty() -> Cloud {
        // These scripts install packages, so they keep the package sources and proxies that the
        // user's environment sets.
        let lab = lab();
        run(&mut Command::new(lab.join("hosts/prepare"))).succeeds();
        let mut up = Command::new(lab.join("up"));
        up.env("LAB_HOOK", lab.join("hosts/booted-host"));
        run(up.env("LAB_NETNS", NAMESPACE)).succeeds();
        run(Command::new(lab.join("uplink")).arg("up").env("LAB_NETNS", NAMESPACE)).succeeds();
        let outsider = format!("{OUTSIDER}/32");
        run(Command::new("ip").args(["-n", NAMESPACE, "address", "replace", &outsider, "dev", "lo"])).succeeds();
        let cache = std::env::var_os("XDG_CACHE_HOME").map_or_else(
            || Path::new(&std::env::var_os("HOME").unwrap()).join(".cache"),
            PathBuf::from,
        );
        let state = cache.join("hoist/openstack-lab/state");
        for file in ["faults", "hold", "switches", "harm"] {
            fs::remove_file(state.join(file)).ok();
        }
        let inventories = Command::new(lab.join("inventory"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let cloud = Cloud {
            state,
            inventories: RefCell::new(inventories),
        };
        if !cloud.is_empty() {
            run(&mut Command::new(lab.join("clear"))).succeeds();
        }
        cloud.upload_image("debian-12");
        cloud
    }

    /// Starts the service that this variable of the lab stands for.
    pub fn start_optional(&self, variable: &str) {
        let mut up = Command::new(lab().join("up"));
        up.env("LAB_HOOK", lab().join("hosts/booted-host"));
        run(up.envs([("LAB_NETNS", NAMESPACE), (variable, "1")])).succeeds();
    }

    /// Starts Octavia too, and gives this machine a route to the floating IPs for as long as the uplink exists.
    pub fn start_octavia(&self) {
        self.start_optional("LAB_OCTAVIA");
        for route in [
            "-n lab route replace unreachable 198.51.100.0/24",
            "route replace 198.51.100.0/24 via 10.201.0.2",
        ] {
            run(Command::new("ip").args(route.split(' '))).succeeds();
        }
    }

    /// Uploads the image for servers, unless the lab already has it.
    fn upload_image(&self, name: &str) {
        let mark = self.state.join(format!("has-{name}"));
        // The version of `HOSTS_DOCKER` with which `hosts/prepare` has made the image.
        let engine = fs::read(self.state.with_file_name("debian.squashfs.engine")).unwrap_or_default();
        if fs::read(&mark).is_ok_and(|uploaded| uploaded == engine) {
            return;
        }
        let images = self.openstack(&["image", "list", "-f", "value", "-c", "Name"]);
        if images.lines().any(|there| there == name) {
            self.openstack(&["image", "delete", name]);
        }
        let file = self.state.with_file_name("debian.squashfs");
        let format = ["--disk-format", "raw", "--container-format", "bare"];
        let about = ["--property", "os_distro=debian", name];
        let create = ["image", "create", "--file", file.to_str().unwrap()];
        self.openstack(&[&create[..], &format, &about].concat());
        fs::write(mark, engine).unwrap();
    }

    fn command(&self, cloud: &str) -> Command {
        let client = self.state.with_file_name("venv").join("bin/openstack");
        let mut command = inside(client.to_str().unwrap());
        command
            .env("OS_CLIENT_CONFIG_FILE", self.state.join("clouds.yaml"))
            .env("OS_CLOUD", cloud);
        command
    }

    /// Runs the official client as the project's user and returns its output.
    pub fn openstack(&self, arguments: &[&str]) -> String {
        run(self.command("lab").args(arguments)).succeeds().stdout.clone()
    }

    /// Runs the official client and parses its output as JSON.
    pub fn ask(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.openstack(&[arguments, &["-f", "json"]].concat())).unwrap()
    }

    /// Runs several commands with one login of the official client. Returns the parsed output of
    /// each.
    pub fn ask_all<const N: usize>(&self, commands: [&str; N]) -> [Value; N] {
        let lines: Vec<String> = commands.iter().map(|command| format!("{command} -f json\n")).collect();
        let printed = self.typed(&lines.concat());
        let answers = serde_json::Deserializer::from_str(&printed).into_iter();
        let answers: Vec<Value> = answers.map(Result::unwrap).collect();
        answers
            .try_into()
            .unwrap_or_else(|answers| panic!("{commands:?}: {answers:#?}"))
    }

    /// Passes these lines to the interactive mode of the official client and returns its output.
    /// The exit code does not show whether the commands succeeded.
    pub fn typed(&self, lines: &str) -> String {
        self.typed_by("lab", lines)
    }

    fn typed_by(&self, cloud: &str, lines: &str) -> String {
        let mut client = self
            .command(cloud)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        client.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
        String::from_utf8(client.wait_with_output().unwrap().stdout).unwrap()
    }

    /// Runs the official client as the cloud's administrator and returns its output.
    pub fn administrate(&self, arguments: &[&str]) -> String {
        run(self.command("lab-admin").args(arguments)).succeeds().stdout.clone()
    }

    /// Lists the project's resources by kind.
    pub fn inventory(&self) -> Value {
        let mut child = self.inventories.borrow_mut();
        writeln!(child.stdin.as_mut().unwrap()).unwrap();
        let mut line = String::new();
        // Each request returns exactly one line, so the temporary buffer loses no data.
        BufReader::new(child.stdout.as_mut().unwrap())
            .read_line(&mut line)
            .unwrap();
        serde_json::from_str(&line).unwrap()
    }

    pub fn is_empty(&self) -> bool {
        let inventory = self.inventory();
        let kinds = inventory.as_object().unwrap();
        kinds.values().all(|list| list.as_array().unwrap().is_empty())
    }

    /// Sets faults for the next API calls of Hoist. `tests/openstack-lab/README.md` describes the
    /// format.
    pub fn faults(&self, lines: &[&str]) {
        let text = String::from_iter(lines.iter().map(|line| format!("{line}\n")));
        fs::write(self.state.join("faults"), text).unwrap();
    }

    /// Makes the cloud differ as `tests/openstack-lab/README.md` describes.
    pub fn switch(&self, words: &str) {
        fs::write(self.state.join("switches"), words).unwrap();
    }

    /// Kills a server. Nova still reports it as ACTIVE.
    pub fn crash(&self, server: &str) {
        self.call_hook("crash", server);
    }

    /// Runs an action of `hosts/booted-host` without Nova.
    pub fn call_hook(&self, action: &str, server: &str) {
        let mut hook = inside(lab().join("hosts/booted-host").to_str().unwrap());
        run(hook.arg(action).arg(self.state.join("nova/instances").join(server))).succeeds();
    }

    /// Does the same as [`Cloud::typed`] as the cloud's administrator.
    pub fn typed_by_admin(&self, lines: &str) -> String {
        self.typed_by("lab-admin", lines)
    }

    /// Returns the faults that no API call has triggered.
    pub fn faults_left(&self) -> String {
        fs::read_to_string(self.state.join("faults")).unwrap_or_default()
    }

    /// Keeps new servers in the state BUILD until the returned guard is dropped.
    pub fn hold(&self) -> Hold {
        let file = self.state.join("hold");
        fs::write(&file, "").unwrap();
        Hold(file)
    }

    /// Records API calls from now on.
    pub fn watch(&self) -> Calls {
        let logs = SERVICES.map(|service| (service, self.state.join(format!("log/{service}.calls"))));
        Calls(logs.map(|(service, log)| {
            let length = fs::metadata(&log).map_or(0, |file| file.len());
            (service, log, length)
        }))
    }
}

/// Keeps new servers in the state BUILD until dropped.
pub struct Hold(PathBuf);

impl Drop for Hold {
    fn drop(&mut self) {
        fs::remove_file(&self.0).ok();
    }
}

/// API calls since a point in time: the service, its log file, and the length of the log at that
/// time.
pub struct Calls([(&'static str, PathBuf, u64); 4]);

impl Calls {
    /// Returns the API calls of Hoist, such as `nova GET /servers/detail?…`.
    pub fn of_hoist(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (service, log, from) in &self.0 {
            let Ok(mut file) = fs::File::open(log) else { continue };
            let mut text = String::new();
            file.seek(SeekFrom::Start(*from)).unwrap();
            file.read_to_string(&mut text).unwrap();
            let own = text.lines().filter_map(|line| line.strip_suffix(" hoist"));
            all.extend(own.map(|line| format!("{service} {line}")));
        }
        all
    }
}

fn lab() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/openstack-lab")
}

/// Returns an isolated command that runs in the network namespace of the lab.
pub fn inside(program: &str) -> Command {
    let mut command = isolated(Command::new("nsenter"));
    command.arg(format!("--net=/run/netns/{NAMESPACE}")).arg(program);
    command
}

/// Returns the sorted names of all resources of one kind.
pub fn names(inventory: &Value, kind: &str) -> Vec<String> {
    let list = inventory[kind].as_array().unwrap();
    let mut names: Vec<String> = list
        .iter()
        .map(|resource| resource["name"].as_str().unwrap().to_owned())
        .collect();
    names.sort();
    names
}

/// Returns the number of resources of one kind.
pub fn count(inventory: &Value, kind: &str) -> usize {
    inventory[kind].as_array().unwrap().len()
}

/// Asserts that each resource names its pool in its description or tags, or in its name if Nova
/// supports neither.
///
/// Neutron sets tags in a separate call. The last resource of a killed run may therefore have only
/// the description.
#[track_caller]
pub fn assert_marked(inventory: &Value, pool: &str) {
    let mark = format!("hoist-pool={pool}");
    for (kind, resource) in resources(inventory) {
        let tagged = || {
            resource["tags"]
                .as_array()
                .unwrap()
                .contains(&Value::from(mark.as_str()))
        };
        let marked = is_named(kind, resource, pool).unwrap_or_else(|| {
            resource["description"].as_str().and_then(|text| text.split(' ').next()) == Some(&mark) || tagged()
        });
        assert!(marked, "{kind}: {resource}");
    }
}

/// Asserts that each resource has the pool's tag, or the pool in its name if Nova supports no tags.
#[track_caller]
pub fn assert_tagged(inventory: &Value, pool: &str) {
    let tag = Value::from(format!("hoist-pool={pool}"));
    for (kind, resource) in resources(inventory) {
        let tagged = || resource["tags"].as_array().unwrap().contains(&tag);
        assert!(
            is_named(kind, resource, pool).unwrap_or_else(tagged),
            "{kind}: {resource}"
        );
    }
}

fn resources(inventory: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let kinds = inventory.as_object().unwrap().iter();
    kinds.flat_map(|(kind, list)| {
        list.as_array()
            .unwrap()
            .iter()
            .map(|resource| (kind.as_str(), resource))
    })
}

/// Returns whether the name contains the pool, or `None` if the kind of resource supports tags.
fn is_named(kind: &str, resource: &Value, pool: &str) -> Option<bool> {
    let name = resource["name"].as_str().unwrap();
    matches!(kind, "keypairs" | "server_groups").then(|| name.starts_with(&format!("hoist-{pool}-")))
}
