//! Finds and removes the resources of a test on the engine of this machine.

use std::sync::Mutex;

use crate::docker::{docker, try_docker};

/// Removes resources when dropped, also if the test fails. Resources that no longer exist are no
/// error.
#[derive(Debug, Default)]
pub struct Cleanup {
    /// Filters for containers, volumes and networks.
    filters: Mutex<Vec<String>>,
    named: Mutex<Vec<(Kind, String)>>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Container,
    Volume,
    Network,
    Image,
}

/// The commands that remove each kind of resource. Containers come first, because they use the
/// others.
const REMOVALS: [(Kind, &[&str]); 4] = [
    (Kind::Container, &["rm", "--force", "--volumes"]),
    (Kind::Volume, &["volume", "rm", "--force"]),
    (Kind::Network, &["network", "rm"]),
    (Kind::Image, &["image", "rm", "--force"]),
];

/// The commands that list the resources with a label.
const LISTS: [(Kind, &[&str]); 3] = [
    (Kind::Container, &["ps", "--all", "--quiet", "--filter"]),
    (Kind::Volume, &["volume", "ls", "--quiet", "--filter"]),
    (Kind::Network, &["network", "ls", "--quiet", "--filter"]),
];

impl Cleanup {
    /// Adds the containers, volumes and networks that have a label when the test ends.
    pub fn label(&self, label: &str) -> &Cleanup {
        self.filters.lock().unwrap().push(format!("label={label}"));
        self
    }

    /// Adds the local hosts of a pool, with their volumes and network.
    pub fn pool(&self, pool: &str) -> &Cleanup {
        self.filters.lock().unwrap().push(pool_filter(pool));
        self
    }

    /// Adds a container.
    pub fn container(&self, name: &str) -> &Cleanup {
        self.add(Kind::Container, name)
    }

    /// Adds a volume.
    pub fn volume(&self, name: &str) -> &Cleanup {
        self.add(Kind::Volume, name)
    }

    /// Adds a network.
    pub fn network(&self, name: &str) -> &Cleanup {
        self.add(Kind::Network, name)
    }

    /// Adds an image.
    pub fn image(&self, name: &str) -> &Cleanup {
        self.add(Kind::Image, name)
    }

    fn add(&self, kind: Kind, name: &str) -> &Cleanup {
        self.named.lock().unwrap().push((kind, name.to_owned()));
        self
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        let (filters, named) = (self.filters.get_mut().unwrap(), self.named.get_mut().unwrap());
        if std::thread::panicking() {
            filters.iter().for_each(|filter| print_journals(filter));
        }
        for (kind, remove) in REMOVALS {
            let of_kind = named.iter().filter(|(known, _)| *known == kind);
            let mut names: Vec<String> = of_kind.map(|(_, name)| name.clone()).collect();
            for (_, list) in LISTS.iter().filter(|(known, _)| *known == kind) {
                for filter in &*filters {
                    let listed = try_docker(&[list, &[filter.as_str()][..]].concat());
                    // A second panic would hide the first one.
                    if !std::thread::panicking() {
                        listed.succeeds();
                    }
                    names.extend(listed.stdout.lines().map(str::to_owned));
                }
            }
            // Engine 20.10 can hang if containers of one network stop together:
            // docs/reference/engines.md.
            let at_once = if kind == Kind::Container { 1 } else { usize::MAX };
            for names in names.chunks(at_once) {
                let names: Vec<&str> = names.iter().map(String::as_str).collect();
                let _may_be_missing = try_docker(&[remove, &names].concat());
            }
        }
    }
}

/// Prints why engines have stopped, and their last warnings, on the local hosts that match a filter.
/// The journals are removed with the hosts, and a rare failure may not occur again.
#[expect(clippy::print_stdout, reason = "the test harness collects this output")]
fn print_journals(filter: &str) {
    let filters = ["--filter", filter, "--filter", "label=dev.hoist.host"];
    let hosts = try_docker(&[&["ps", "--format", "{{.Names}}"][..], &filters].concat());
    let script = "date; cat /proc/loadavg; journalctl --unit docker.service --unit containerd.service |
        grep -E 'systemd.1.:|panic|fatal|level=(warning|error)' | grep -v 'kernel parameter' | tail -n 40 | cut -c -300";
    for host in hosts.stdout.lines() {
        let journal = try_docker(&["exec", host, "timeout", "20", "sh", "-c", script]);
        println!("journal of {host}:\n{}", journal.output());
    }
}

/// Lists the local hosts of a pool with their volumes and network: ids of containers and networks,
/// and names of volumes.
#[track_caller]
pub fn pool_resources(pool: &str) -> Vec<String> {
    let filter = pool_filter(pool);
    let lists = LISTS.map(|(_, list)| docker(&[list, &[filter.as_str()][..]].concat()));
    let names = lists.iter().flat_map(|list| list.lines());
    names.map(str::to_owned).collect()
}

fn pool_filter(pool: &str) -> String {
    format!("label=dev.hoist.pool={pool}")
}
