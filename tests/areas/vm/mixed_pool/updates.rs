//! Tests `hosts patch` with real reboots, and next to Debian's `unattended-upgrades`.

use std::process::Command;

use hoist_test_support::{run, wait_for};

use super::{Pool, Undo, finding, host_settings};
use crate::shared::load::Load;
use crate::vm::machines::{BOOT_ID, Machine};
use crate::vm::{PUBLISHED, ROUTED, WAIT_LIMIT};

/// Offers the engine of `/srv/packages`, and begins to install it as Debian's daily timer would.
/// During the pause, it holds the lock of dpkg.
const UPGRADE: &str = r#"
set -e
cd /srv/packages
printf '%s\nFilename: ./engine.deb\nSize: %s\nSHA256: %s\n' "$(dpkg-deb --field engine.deb)" \
  "$(stat -c %s engine.deb)" "$(sha256sum engine.deb | cut -d ' ' -f 1)" >Packages
cat >/etc/apt/apt.conf.d/90test <<'END'
Unattended-Upgrade::Origins-Pattern { "site="; };
DPkg::Pre-Invoke { "touch /run/upgrading; sleep 20"; };
END
apt-get -q update
systemd-run --unit upgrade unattended-upgrade --verbose
"#;

/// Makes the machine reboot by itself when an update requires it.
const REBOOT_AUTOMATICALLY: &str = r#"
printf '%s\n' 'APT::Periodic::Unattended-Upgrade "1";' 'Unattended-Upgrade::Automatic-Reboot "true";' >/etc/apt/apt.conf.d/90reboot
systemctl unmask apt-daily-upgrade.timer && systemctl enable apt-daily-upgrade.timer
"#;

pub fn unattended_upgrades_leave_the_engine_running(pool: &Pool) {
    automatic_reboots_are_reported(pool);
    let machine = &pool.machines.all[1];
    let engine = || machine.root("systemctl show --property MainPID --value docker.service");
    let due = || {
        let check = ["hosts", "patch", "--check", "--format", "json", &machine.name];
        pool.project.hoist_json(&check)[0].clone()
    };
    let before = engine();
    machine.root(UPGRADE);
    wait_for("the lock of dpkg", WAIT_LIMIT, || {
        machine.try_root("test -e /run/upgrading")
    });
    assert_eq!(due()["os_updates"], serde_json::json!([]));
    wait_for("the upgrade", WAIT_LIMIT, || {
        machine.try_root("! systemctl is-active upgrade")
    });
    machine.root("dpkg-query --show docker.io | grep +update1");
    assert_eq!(engine(), before);
    assert_eq!(due()["engine_needs_restart"], true);
    assert!(pool.up().succeeds().stderr.contains("nothing to change"));

    pool.run(&["hosts", "patch", "--engine", "20.10", &machine.name])
        .succeeds();
    assert_ne!(engine(), before);
    assert_eq!(due()["engine_needs_restart"], false);
    pool.wait_until_healthy();
}

fn automatic_reboots_are_reported(pool: &Pool) {
    let machines = &pool.machines.all;
    let undo = "rm -f /etc/apt/apt.conf.d/*reboot*; systemctl mask apt-daily-upgrade.timer";
    let _undo: Vec<Undo> = machines.iter().map(|one| Undo(one, undo.to_owned())).collect();
    machines
        .iter()
        .for_each(|machine| _ = machine.root(REBOOT_AUTOMATICALLY));
    let findings = pool.findings();
    for machine in machines {
        let command = finding(&findings, "updates", &machine.name, "unattended-upgrades")["command"].as_str();
        run_line(pool, command.unwrap());
    }
    assert_eq!(pool.findings(), Vec::<serde_json::Value>::new());
}

/// Runs a command line of `hoist doctor` in a shell.
fn run_line(pool: &Pool, line: &str) {
    let hoist = pool.project.command(&[]);
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("hoist() {{ \"$0\" \"$@\"; }}; {line}")]);
    shell.arg(hoist.get_program()).current_dir(pool.project.folder());
    let variables = hoist.get_envs().filter_map(|(name, value)| Some((name, value?)));
    run(shell.env_clear().envs(variables)).succeeds();
}

pub fn hosts_reboot_under_load(pool: &Pool) {
    let machines = &pool.machines.all;
    let boots = || -> Vec<String> { machines.iter().map(|machine| machine.root(BOOT_ID)).collect() };
    let before = boots();
    let loads = [PUBLISHED, ROUTED].map(|port| {
        let address = |machine: &Machine| format!("{}:{port}", machine.address);
        Load::with_failover(&machines.iter().map(address).collect::<Vec<_>>(), 10)
    });
    let patched = pool.run(&["hosts", "patch", "--reboot"]);
    let [mesh, route] = loads.map(Load::end);
    for (name, tally) in [("mesh", &mesh), ("route", &route)] {
        let (kept, all) = (tally.failures_of_kept, tally.requests);
        println!(
            "{name}: {} + {kept} of {all} failed: {:#?}",
            tally.failures - kept,
            tally.reasons
        );
    }
    patched.succeeds();
    assert!(before.iter().zip(boots()).all(|(before, after)| *before != after));
    host_settings::firewall_admits_only_allowed_addresses(pool);
    pool.wait_until_healthy();
    assert_eq!(route.failures, 0);
}
