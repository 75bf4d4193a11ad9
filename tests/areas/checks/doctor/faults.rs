//! Defines faults as scripts for a local host.

use hoist_test_support::{LocalHost, Project};

pub struct Fault {
    pub plant: String,
    pub remove: String,
    pub words: Vec<String>,
}

impl Fault {
    /// `finding` is `CHECK SUBJECT: CAUSE`.
    pub fn is_named_by(&self, finding: &str) -> bool {
        self.words.iter().all(|words| finding.contains(words))
    }
}

/// Returns the faults of one round on `host`. Those of a path affect the packets from one of `others`.
pub fn all(project: &Project, host: &LocalHost, others: [&LocalHost; 2], round: usize) -> [Fault; 6] {
    [
        stale_address(project),
        full_disk(host),
        expired_certificate(project, host),
        skewed_clock(host, round),
        blocked_port(host, others[0], round),
        narrow_path(host, others[1]),
    ]
}

/// Gives the name of a service an address of no replica. All engines learn the record.
fn stale_address(project: &Project) -> Fault {
    let (network, name) = (
        format!("{}_default", project.name),
        format!("tasks.{}_page", project.name),
    );
    let image = "$(docker images --quiet busybox)";
    Fault {
        plant: format!("docker run -d --name stale --network {network} --network-alias {name} {image} sleep 600"),
        remove: "docker rm --force stale".to_owned(),
        words: vec!["dns lab-".to_owned(), format!("{name} has the stale address")],
    }
}

fn full_disk(host: &LocalHost) -> Fault {
    let path = "/var/lib/docker/volumes/full";
    Fault {
        plant: format!("mkdir {path} && mount -t tmpfs -o size=4m full {path} && ! cat /dev/zero >{path}/zeros"),
        remove: format!("umount {path} && rmdir {path}"),
        words: vec![format!("disk {}: the file system of {path} is full", host.name)],
    }
}

/// Replaces the file. The engine serves it after its next start.
pub fn expired_certificate(project: &Project, host: &LocalHost) -> Fault {
    let key = std::fs::read_to_string(project.keys().join("ca-key.pem")).unwrap();
    let sign = "
set -e
cd /etc/hoist/pki
cp server.pem /tmp/server.pem
openssl x509 -in /tmp/server.pem -x509toreq -key server-key.pem -copy_extensions copy |
  openssl x509 -req -copy_extensions copy -CA ca.pem -CAkey /tmp/ca-key.pem -set_serial 7 -days -1 >server.pem
";
    Fault {
        plant: format!("echo '{key}' >/tmp/ca-key.pem{sign}"),
        remove: "cat /tmp/server.pem >/etc/hoist/pki/server.pem".to_owned(),
        words: vec![format!(
            "certificate {}: the certificate of the engine expired",
            host.name
        )],
    }
}

/// Local hosts share the clock of this machine, so only the host's `date` is wrong.
fn skewed_clock(host: &LocalHost, round: usize) -> Fault {
    let (shift, direction) = [("+20", "ahead of"), ("-3600", "behind")][round % 2];
    let wrapper = format!("#!/bin/sh\nexec /bin/date -d \"{shift} seconds\" \"$@\"");
    Fault {
        plant: format!("echo '{wrapper}' >/usr/local/bin/date && chmod +x /usr/local/bin/date"),
        remove: "rm /usr/local/bin/date".to_owned(),
        words: vec![format!("clock {}: ", host.name), format!(" s {direction} that of")],
    }
}

fn dropping(other: &LocalHost, packets: &str, words: Vec<String>) -> Fault {
    let rule = format!("INPUT -s {} {packets} -j DROP", other.address);
    Fault {
        plant: format!("iptables -I {rule}"),
        remove: format!("iptables -D {rule}"),
        words,
    }
}

/// Open connections stay, so that the cluster is the same in the next round.
fn blocked_port(host: &LocalHost, other: &LocalHost, round: usize) -> Fault {
    let (port, protocol) = [(4789, "udp"), (2377, "tcp"), (7946, "udp"), (7946, "tcp")][round % 4];
    let only_new = if protocol == "tcp" { "--syn" } else { "" };
    let words = format!(
        "port {}: port {port}/{protocol} cannot be reached from {} (",
        host.name, other.name
    );
    dropping(other, &format!("-p {protocol} --dport {port} {only_new}"), vec![words])
}

fn narrow_path(host: &LocalHost, other: &LocalHost) -> Fault {
    let words = format!(
        "mtu {}: packets of 1500 bytes from {} do not arrive, but packets of 1400 bytes do",
        host.name, other.name
    );
    dropping(other, "-p udp --dport 4789 -m length --length 1401:65535", vec![words])
}
