//! Runs Debian's BIND. The pool's key can change `shop.test` and `spare.test`, but not `other.test`.
//! It also resolves names, with an empty root zone, so it asks no other server.

use std::collections::BTreeSet;

use hoist_test_support::{Project, docker, inside, try_inside};

use crate::shared::expect::until;

const IMAGE: &str = "hoist-test-bind";

pub struct NameServers {
    pub primary: String,
    /// The container of a second server for `spare.test`, which copies the zone only when it starts.
    pub secondary: String,
    address: String,
}

impl NameServers {
    /// Writes the key to the project's `dns.key`. `address` ends in `.1`, and the secondary gets `.10`.
    pub fn start(project: &Project, address: &str) -> NameServers {
        docker(&[
            "build",
            "--quiet",
            "--tag",
            IMAGE,
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/areas/shared/bind"),
        ]);
        let key = docker(&["run", "--rm", "--network=none", IMAGE, "tsig-keygen", "pool"]);
        project.write("dns.key", &key);
        let run = |role: &str, address: &str, script: String, zones: String| {
            let name = format!("{}-{role}", project.name);
            project.cleanup.container(&name);
            let script = format!(
                "cd /tmp; printf '%s\\n' '$TTL 60' '@ SOA ns admin 1 1d 1d 1w 1' '@ NS ns' 'ns A {address}' >root; {script}
                echo 'options {{ directory \"/tmp\"; listen-on {{ {address}; }}; listen-on-v6 {{ none; }}; notify no;
                  dnssec-validation no; allow-transfer {{ any; }}; allow-recursion {{ any; }}; }}; controls {{ }};
                  zone . {{ type primary; file \"root\"; }}; {zones}' >conf
                exec named -g -n 1 -c /tmp/conf"
            );
            docker(&[
                "run",
                "--detach",
                "--network=host",
                "--cap-add=NET_ADMIN",
                "--name",
                &name,
                IMAGE,
                "sh",
                "-c",
                &script,
            ]);
            until("BIND", 60, || {
                try_inside(&name, &format!("dig +short @{address} spare.test SOA"))
                    .stdout
                    .contains("admin")
            });
            name
        };
        let files = format!(
            "[ -e admin ] || {{ tsig-keygen admin >admin; tee shop spare <root >other
            printf '%s\\n' '@ NS ns2' 'ns2 A {address}0' >>spare; }}"
        );
        let zones = ["shop", "spare", "other"].map(|zone| {
            let grant = if zone == "other" { "" } else { "deny pool name locked.shop.test A; grant pool zonesub A AAAA TXT;" };
            format!("zone {zone}.test {{ type primary; file \"{zone}\"; update-policy {{ {grant} grant admin zonesub ANY; }}; }};")
        });
        NameServers {
            primary: run(
                "primary",
                address,
                files,
                format!("{key} include \"/tmp/admin\"; {}", zones.concat()),
            ),
            secondary: run(
                "secondary",
                &format!("{address}0"),
                format!(
                    "ip address replace {address}0/28 dev $(ip -brief address show to {address} | cut -d ' ' -f 1)"
                ),
                format!("zone spare.test {{ type secondary; primaries {{ {address}; }}; }};"),
            ),
            address: address.to_owned(),
        }
    }

    /// Runs a line of `nsupdate` as the administrator.
    pub fn update(&self, line: &str) {
        inside(
            &self.primary,
            &format!(
                "printf '%s\\n' 'server {}' '{line}' send | nsupdate -k /tmp/admin",
                self.address
            ),
        );
    }

    pub fn ask(&self, question: &str) -> BTreeSet<String> {
        inside(&self.primary, &format!("dig +short @{} {question}", self.address))
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// Returns the records of the pool's zones, without the serial numbers.
    pub fn records(&self) -> String {
        inside(
            &self.primary,
            &format!(
                "dig +noall +answer @{} shop.test AXFR spare.test AXFR | grep -v SOA | sort",
                self.address
            ),
        )
    }
}
