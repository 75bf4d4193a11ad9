//! Tests with servers as people rent them: on a network with other machines, and behind a limit on
//! logins.

mod addresses;
mod closed_ports;
mod developer;
mod logins;
mod quick_start;

use hoist::hosts::Host;
use hoist_test_support::{Project, docker, inside};

use crate::shared::bare_hosts;

/// Runs on all hosts, and answers on their port 8080.
const WEB: &str = "{image: busybox, init: true, command: [httpd, -f, -h, /etc], deploy: {mode: global}, \
                   ports: [{target: 80, published: 8080, mode: host}]}";
/// Counts the packets for the cluster that pass all firewalls, by their source.
const COUNTER: &str = "nft -f - <<END
table inet arrivals
delete table inet arrivals
table inet arrivals {
  set sources4 { type ipv4_addr . inet_proto; flags dynamic; }
  set sources6 { type ipv6_addr . inet_proto; flags dynamic; }
  chain count { add @sources4 { ip saddr . meta l4proto }; add @sources6 { ip6 saddr . meta l4proto }; }
  chain input {
    type filter hook input priority 100
    meta l4proto { tcp, udp } th dport { 2377, 4789, 7946 } jump count
    meta l4proto 50 jump count
  }
}
END";

struct Servers {
    project: Project,
    hosts: Vec<Host>,
    /// The name of their network.
    network: String,
}

impl Servers {
    fn create(test: &str, images: &[&str]) -> Servers {
        let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), test);
        let provider = format!("{}-provider", project.name);
        project.cleanup.pool(&provider);
        let names = Vec::from_iter((1..=images.len()).map(|number| format!("server-{number}")));
        let requests = Vec::from_iter(names.iter().map(String::as_str).zip(images.iter().copied()));
        let local = bare_hosts::provider(&project.path("../servers"));
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let hosts = runtime.block_on(bare_hosts::create(&local, &provider, &requests));
        project.configure_ssh("");
        Servers {
            project,
            hosts,
            network: format!("hoist-{provider}"),
        }
    }

    fn address(&self, host: usize) -> &str {
        &self.hosts[host].login.address
    }

    /// Returns another address of their network.
    fn spare_address(&self, last: u8) -> String {
        format!("{}.{last}", self.address(0).rsplit_once('.').unwrap().0)
    }

    #[track_caller]
    fn on(&self, host: usize, script: &str) -> String {
        inside(&self.hosts[host].id, script)
    }

    /// Writes a file with these groups, each with its hosts.
    fn write(&self, groups: &[(&str, &[Host])], pool: &str) {
        let group =
            |(name, hosts): &(&str, &[Host])| format!("  {name}:\n    ssh:\n{}", bare_hosts::ssh_entries(hosts));
        let groups = String::from_iter(groups.iter().map(group));
        (self.project).compose(&format!(
            "x-hosts:\n{groups}x-pool: {{{pool}}}\nservices: {{web: {WEB}}}\n"
        ));
    }

    /// Starts a machine on their network that is not in the pool.
    fn outsider(&self) -> String {
        let network = format!("--network={}", self.network);
        let label = format!("--label=dev.hoist.pool={}", self.network.trim_start_matches("hoist-"));
        let options = [
            "run",
            "--detach",
            "--cap-add=NET_ADMIN",
            "--sysctl=net.ipv6.conf.all.disable_ipv6=0",
        ];
        docker(
            &[
                &options[..],
                &[&network, &label, "--entrypoint=sleep", "hoist-test-host", "infinity"],
            ]
            .concat(),
        )
    }

    /// Sends TCP, UDP and ESP for the cluster from `source` in the container `sender` to `target` on a
    /// host. Returns how many of the three get through.
    fn arrivals(&self, sender: &str, source: &str, host: usize, target: &str) -> usize {
        self.on(host, COUNTER);
        inside(
            sender,
            &format!("perl - {source} {target} <<'END'\n{}END", include_str!("send.pl")),
        );
        let listed = self.on(host, "nft list table inet arrivals");
        listed.split([' ', '\t']).filter(|word| *word == source).count()
    }

    /// Returns the number of logins so far.
    fn logins(&self, host: usize) -> usize {
        let log = self.on(host, "journalctl --sync; journalctl --quiet --unit ssh");
        log.matches("Accepted publickey").count()
    }
}
