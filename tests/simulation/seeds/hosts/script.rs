//! Recognises the scripts that Hoist sends to hosts, and reads their variables.

macro_rules! provision {
    ($path:literal) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/provision/", $path))
    };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    FirstBoot,
    Facts,
    ReadTrust,
    WriteTrust,
    CreateKey,
    Release,
    ReadSettings,
    CloseLater,
    Close,
    WriteFiles,
    Install,
    Activate,
    Listening,
    FirstContainer,
    ClusterNodes,
    ClusterState,
    Restart,
    Usage,
    Firewall,
    Rules,
    Boot,
    Status,
    Reboot,
    HostKey,
    Volume,
    True,
}

/// The name of each script in traces and planned faults, and its text.
const KNOWN: [(Kind, &str, &str); 27] = [
    (Kind::CloseLater, "close-later", provision!("close-machine-later.sh")),
    (Kind::Close, "close", provision!("close-machine.sh")),
    (
        Kind::ReadSettings,
        "read-settings",
        "[ ! -e /etc/docker/daemon.json ] || cat /etc/docker/daemon.json",
    ),
    (Kind::FirstBoot, "first-boot", provision!("first-boot.sh")),
    (Kind::Facts, "facts", provision!("facts.sh")),
    (Kind::ReadTrust, "read-trust", provision!("pki/read-trust.sh")),
    (Kind::WriteTrust, "write-trust", provision!("pki/write-trust.sh")),
    (Kind::CreateKey, "create-key", provision!("pki/create-key.sh")),
    (Kind::Release, "release", provision!("pki/release.sh")),
    (Kind::WriteFiles, "write-files", provision!("write-files.sh.j2")),
    (Kind::Install, "install-docker", provision!("install-docker.apt.sh.j2")),
    (Kind::Activate, "activate", provision!("activate.sh.j2")),
    (Kind::Listening, "listening", provision!("listening.sh.j2")),
    (
        Kind::FirstContainer,
        "first-container",
        provision!("first-container.sh.j2"),
    ),
    (Kind::ClusterNodes, "cluster-nodes", provision!("cluster-nodes.sh")),
    (Kind::ClusterState, "cluster-state", provision!("cluster-state.sh")),
    (Kind::Usage, "usage", provision!("usage.sh")),
    (Kind::Firewall, "firewall", provision!("firewall/change.sh")),
    (Kind::Rules, "rules", provision!("firewall/state.sh")),
    (Kind::Boot, "boot", provision!("patch/boot.sh")),
    (Kind::Status, "status", provision!("patch/status.sh")),
    (Kind::Reboot, "reboot", provision!("patch/reboot.sh")),
    (
        Kind::Restart,
        "restart",
        "systemctl reset-failed docker.service; systemctl restart docker.service",
    ),
    (Kind::HostKey, "host-key", provision!("replace-host-key.sh")),
    (Kind::Volume, "volume", provision!("volumes/prepare.sh")),
    (Kind::Volume, "volume", provision!("volumes/release.sh")),
    (Kind::True, "true", "true"),
];

/// A script as Hoist has sent it.
#[derive(Debug)]
pub struct Script {
    pub kind: Kind,
    pub name: &'static str,
    text: String,
}

impl Script {
    /// Recognises a file by its first line if that is its own, and a single command by its whole text.
    ///
    /// # Panics
    ///
    /// The simulated hosts do not know the script.
    pub fn of(text: &str) -> Script {
        let known = KNOWN.iter().find(|(.., known)| match known.split_once('\n') {
            Some((first_line, _)) if first_line.contains("shellcheck") => text.contains(known),
            Some((first_line, _)) => text.contains(first_line),
            None => text == *known,
        });
        let Some(&(kind, name, _)) = known else {
            panic!("simulated hosts do not know this script:\n{text}");
        };
        let text = text.to_owned();
        Script { kind, name, text }
    }

    /// Returns the value of the first assignment to a variable.
    pub fn variable(&self, name: &str) -> String {
        let mut words = shlex::Shlex::new(&self.text);
        let value = words.find_map(|word| Some(word.strip_prefix(name)?.strip_prefix('=')?.to_owned()));
        value.unwrap_or_else(|| panic!("`{}` has no variable `{name}`", self.name))
    }

    /// Returns the words after the first occurrence of `text`.
    pub fn words_after(&self, text: &str) -> impl Iterator<Item = String> {
        let parts = self.text.split_once(text);
        let (_, rest) = parts.unwrap_or_else(|| panic!("`{}` does not contain {text:?}", self.name));
        shlex::Shlex::new(rest)
    }

    pub fn contains(&self, text: &str) -> bool {
        self.text.contains(text)
    }
}

#[test]
#[should_panic(expected = "do not know this script")]
fn unknown_script_fails_the_test() {
    Script::of(provision!("forget-cluster.sh"));
}
