//! Keeps one virtual address through planned work and faults of three local hosts.

use std::time::Duration;

use hoist_test_support::{LocalHost, Project, docker, get, inside, run_parts, try_inside, wait_for};

use crate::shared::load::{SLOW_PAGE, is_whole, loses_nothing, recovery};
use crate::shared::projects::project;

const ADDRESS: &str = "10.213.120.250";
const FILE: &str = "
x-hosts: {lab: {count: 3, local: {image: hoist-test-host}}}
x-pool:
  address: {virtual: 10.213.120.250}
  firewall: true
  allow: [10.213.120.1/32]";
const LIMIT: Duration = Duration::from_secs(120);

fn deployed() -> Project {
    let project = project("address", &format!("{FILE}{SLOW_PAGE}"));
    let output = project.run(&["up"]).succeeds().output();
    assert!(output.contains(&format!("http://{ADDRESS}")), "{output}");
    project
}

#[test]
#[ignore = "soak: each host in turn under load"]
fn reboots_and_replacements_lose_no_request() {
    let project = deployed();
    planned(&project, &["hosts", "patch", "--reboot"]);
    docker(&["tag", "hoist-test-host", "hoist-test-host:other"]);
    edit(&project, "image: hoist-test-host", "image: 'hoist-test-host:other'");
    planned(&project, &["up", "--replace-hosts"]);
}

#[test]
fn virtual_address_outlives_each_host() {
    run_parts(
        &deployed(),
        &[
            ("shown", commands_show_it_and_clients_keep_their_address),
            ("refused", unusable_addresses_change_nothing),
            ("hints", hints_bring_keepalived_back),
            ("listener", host_without_its_listener_gives_it_up),
            ("stray", other_hosts_forward_no_connection_to_it),
            ("killed", another_host_takes_it_from_a_killed_one),
            ("cut", one_holder_is_left_after_a_partition),
            ("removal", removal_loses_no_request),
            ("false", false_removes_it),
            ("alone", only_host_is_quiet_and_uses_the_folder_for_selinux),
        ],
    );
}

fn edit(project: &Project, old: &str, new: &str) {
    let text = std::fs::read_to_string(project.path("compose.yaml")).unwrap();
    assert!(text.contains(old), "{text}");
    project.compose(&text.replace(old, new));
}

fn holders(project: &Project, count: usize) -> Vec<LocalHost> {
    let found = wait_for("the holders", LIMIT, || {
        let mut all = project.hosts();
        all.retain(|host| try_inside(&host.id, "ip address").stdout.contains(ADDRESS));
        if all.len() == count {
            Ok(all)
        } else {
            Err(format!("{all:?}"))
        }
    });
    found.0
}

/// Waits until all hosts could hold the address, and returns the one that does.
fn holder(project: &Project) -> LocalHost {
    wait_for("a healthy pool", LIMIT, || {
        let status = project.run(&["status"]);
        let serve = project
            .hosts()
            .iter()
            .all(|host| try_inside(&host.id, "/etc/hoist/address-check").code == Some(0));
        (serve && is_whole(&status.stdout, project.hosts().len()))
            .then_some(())
            .ok_or(status.to_string())
    });
    holders(project, 1).remove(0)
}

fn commands_show_it_and_clients_keep_their_address(project: &Project) {
    assert_eq!(
        get(&format!("{ADDRESS}:80"), "/cgi-bin/client").unwrap().trim(),
        "10.213.120.1"
    );
    for (command, words) in [
        ("up", "nothing to change"),
        ("status", "at 10.213.120.250 is healthy"),
        ("hosts survive", "another host takes it"),
    ] {
        let output = project.run(&Vec::from_iter(command.split(' '))).succeeds().output();
        assert!(output.contains(words), "{output}");
    }
    assert!(!project.run(&["doctor"]).output().contains(ADDRESS));
}

fn unusable_addresses_change_nothing(project: &Project) {
    for (old, new, words) in [
        (
            ADDRESS,
            "10.213.121.9",
            "is not on its network, only on 10.213.120.0/24",
        ),
        ("250}", "1}", "answers on it"),
        ("250}", "255}", "the whole network"),
        ("address:", "# unset", "does not set `x-pool.address`"),
    ] {
        edit(project, old, new);
        let results = [project.run(&["plan"]), project.run(&["up"])];
        edit(project, new, old);
        results.iter().for_each(|result| _ = result.fails(27, &[words]));
    }
    holder(project);
}

fn hints_bring_keepalived_back(project: &Project) {
    project
        .hosts()
        .iter()
        .for_each(|host| drop(inside(&host.id, "systemctl stop hoist-address")));
    project
        .run(&["up", "--wait-timeout", "3"])
        .fails(27, &["no host holds"]);
    let status = project.run(&["status"]);
    assert!(
        status.code != Some(0) && status.stdout.contains("no host holds"),
        "{status}"
    );
    let findings = project.run(&["doctor"]).output();
    for host in project.hosts() {
        let hint = format!("hosts ssh {} sudo systemctl restart hoist-address", host.name);
        assert!(findings.contains(&hint), "{findings}");
        project.hoist(&Vec::from_iter(hint.split(' ')));
    }
    holder(project);
}

fn host_without_its_listener_gives_it_up(project: &Project) {
    let first = holder(project);
    loses_nothing("a port more and less", ADDRESS, || {
        for (old, new) in [
            ("}]", "}, {port: 8000, listen: 81}, {port: 8000, listen: 82}]"),
            (", {port: 8000, listen: 82}", ""),
        ] {
            edit(project, old, new);
            project.hoist(&["up"]);
        }
    });
    assert_eq!(holder(project).name, first.name);
    inside(&first.id, "docker pause $(docker ps -qf name=hoist-ingress-81)");
    wait_for("another holder", LIMIT, || {
        (holders(project, 1)[0].name != first.name)
            .then_some(())
            .ok_or(String::new())
    });
    // Each run of the check now waits for the listener.
    let waiting = inside(
        &first.id,
        "grep -lsaP '^timeout\\x005\\x00bash' /proc/[0-9]*/cmdline | wc -l",
    );
    assert!(waiting.trim().parse::<u8>().unwrap() <= 1, "{waiting} checks at once");
    inside(&first.id, "docker unpause $(docker ps -qf status=paused)");
    edit(project, ", {port: 8000, listen: 81}", "");
    project.hoist(&["up"]);
}

/// A client that has not yet heard of a move sends to a host without the address.
fn other_hosts_forward_no_connection_to_it(project: &Project) {
    let (holder, mut others) = (holder(project), project.hosts());
    others.retain(|host| host.name != holder.name);
    let connects_through = |host: &LocalHost| {
        let link = inside(&host.id, "cat /sys/class/net/eth0/address");
        let script = format!(
            "ip neigh replace {ADDRESS} dev eth0 lladdr {link}
             timeout 3 bash -c ': </dev/tcp/{ADDRESS}/80' && echo yes; ip neigh del {ADDRESS} dev eth0"
        );
        inside(&others[0].id, &script).contains("yes")
    };
    assert_eq!([&holder, &others[1]].map(connects_through), [true, false]);
}

fn planned(project: &Project, words: &[&str]) {
    holder(project);
    loses_nothing(&words.join(" "), ADDRESS, || {
        let output = project.run(words).succeeds().output();
        assert!(output.contains("has passed the address"), "{output}");
    });
}

fn another_host_takes_it_from_a_killed_one(project: &Project) {
    for round in 0..std::env::var("ROUNDS").map_or(1, |rounds| rounds.parse().unwrap()) {
        let (holder, is_holder) = (holder(project), round % 3 != 2);
        project.hoist(&["rebalance"]);
        let lost = project
            .hosts()
            .into_iter()
            .find(|host| (host.name == holder.name) == is_holder)
            .unwrap();
        // Without its link, a host closes no connection.
        inside(&lost.id, "ip link set eth0 down");
        std::thread::scope(|scope| {
            scope.spawn(|| docker(&["kill", &lost.id]));
            println!(
                "{} killed (holder: {is_holder}): first and all answers after {:?}",
                lost.name,
                recovery(ADDRESS)
            );
        });
        docker(&["start", &lost.id]);
    }
}

fn one_holder_is_left_after_a_partition(project: &Project) {
    let cut = holder(project);
    let rules = "INPUT -m iprange --src-range 10.213.120.2-10.213.120.9 -j DROP; iptables -I OUTPUT -m iprange --dst-range 10.213.120.2-10.213.120.9 -j DROP";
    inside(&cut.id, &format!("iptables -I {rules}"));
    holders(project, 2);
    std::thread::sleep(Duration::from_secs(15));
    inside(&cut.id, "iptables -D INPUT 1; iptables -D OUTPUT 1");
    holder(project);
    recovery(ADDRESS);
}

fn removal_loses_no_request(project: &Project) {
    planned(project, &["hosts", "rm", &holder(project).name]);
    edit(project, "count: 3", "count: 2");
    assert!(project.run(&["up"]).succeeds().output().contains("nothing to change"));
}

fn only_host_is_quiet_and_uses_the_folder_for_selinux(project: &Project) {
    let in_host = |script: &str| inside(&project.hosts()[0].id, script);
    for host in project.hosts() {
        inside(
            &host.id,
            "mkdir -p /usr/libexec/keepalived; rm -f /etc/hoist/address-check",
        );
    }
    project.compose(&format!("{FILE}{SLOW_PAGE}").replace("count: 3", "count: 1"));
    project.hoist(&["up"]);
    holders(project, 1);
    assert!(in_host("cat /etc/hoist/keepalived.conf").contains("script /usr/libexec/keepalived/"));
    let log = in_host("sleep 5; journalctl --unit hoist-address --since -4s");
    assert!(!log.contains("our IP address"), "{log}");
    holders(project, 1);
    project.hoist(&["status"]);
}

fn false_removes_it(project: &Project) {
    edit(project, &format!("{{virtual: {ADDRESS}}}"), "false");
    assert!(!project.run(&["up"]).succeeds().output().contains(ADDRESS));
    holders(project, 0);
    assert!(
        project
            .run(&["hosts", "survive"])
            .stdout
            .contains("visitors of a lost host")
    );
}
