//! Changes keys of `x-openstack`, and resources with the official client. `plan` names each
//! difference, and `up` removes it.

use std::time::Duration;

use hoist_test_support::{run, wait_for};
use serde_json::{Value, json};

use crate::shared::cloud::inside;
use crate::shared::lab::{Lab, STOPS_AT_DOCKER, name_server};

/// Settings that change in place: the key, its value as JSON, and what the plan says.
const IN_PLACE: &[(&str, &str, &str)] = &[
    ("metadata", r#"{"tier": "back"}"#, "metadata.tier: (not set) → back"),
    (
        "security_groups",
        r#"["extra"]"#,
        "security_groups: [hoist-trial] → [extra, hoist-trial]",
    ),
    ("port_security", "false", "port_security: true → false"),
    ("availability_zone", r#""nova""#, "availability_zone: (not set) → nova"),
    ("root_disk", "5", "root_disk: (not set) → 5"),
    ("allow", r#"["10.20.0.0/30"]"#, "22/tcp from 10.20.0.0/30"),
    ("publish_to", r#"["10.0.0.0/8"]"#, "8080/tcp from 10.0.0.0/8"),
    ("network.name", r#""shop""#, "network.name: app → shop"),
    ("network.dns", r#"["192.0.2.53"]"#, "] → [192.0.2.53]"),
    ("network.router.name", r#""edge""#, "network.router.name: trial → edge"),
    ("network.router", r#""spare""#, "network.router: trial → spare"),
    ("floating_ip", "false", "floating_ip: public → (not set)"),
];

/// Settings that need new servers.
const REPLACING: &[(&str, &str, &str)] = &[
    ("flavor", r#""m1.medium""#, "flavor: m1.small → m1.medium"),
    (
        "server_group",
        r#""soft-affinity""#,
        "server_group: soft-anti-affinity → soft-affinity",
    ),
    ("config_drive", "true", "config_drive: (not set) → true"),
    ("keypair", r#""ops""#, "keypair: (not set) → ops"),
    ("user_data", r#""./first-boot""#, "user_data: changed"),
    ("port", "2222", "port: 22 → 2222"),
];

/// Settings that need new servers, and are not applied here.
const ONLY_PLANNED: &[(&str, &str, &str)] = &[
    ("image", r#""debian-99""#, "image: debian-12 → debian-99"),
    ("availability_zone", r#""a""#, "availability_zone: nova → a"),
    ("root_disk", "900", " → 900"),
    ("boot_volume", r#"{"size": 5}"#, "boot_volume: (not set) → {size: 5,"),
    ("user", r#""admin""#, "user: debian → admin"),
];

const REFUSED: &[(&str, &str, &str)] = &[
    (
        "network",
        r#""spare""#,
        "`network` cannot change on an existing pool: app → spare",
    ),
    ("network.cidr", r#""10.30.0.0/24""#, "10.20.0.0/24 → 10.30.0.0/24"),
    ("network.router", "false", "`floating_ip` needs a router"),
    ("cloud", r#""lab-admin""#, "but `cloud` and `region` now select"),
    ("region", r#""Moon""#, "no `public` endpoint of Nova in region `Moon`"),
];

/// Commands of the official client, and what the plan says. `DETACH` takes all floating IPs off their
/// ports.
const DRIFT: &[(&str, &str)] = &[
    ("DETACH", "not attached to `web-1`"),
    (
        "port set --no-security-group trial-web-1",
        "security_groups: [] → [hoist-trial]",
    ),
    ("port set --disable trial-web-1", "admin_state_up: false → true"),
    (
        "server unset --property owner trial-web-1",
        "metadata.owner: (not set) → ann",
    ),
    ("security group rule delete RULE", "+ rule 2376/tcp from 10.20.0.1/32"),
    ("network set --name other app", "network.name: other → app"),
    (
        "DETACH\nrouter unset --external-gateway trial",
        "network.router.external: (not set) → public",
    ),
    (
        "DETACH\nrouter remove port trial trial-router",
        "+ router interface trial",
    ),
];

/// Drift that hides other drift, or takes long.
const MORE_DRIFT: &[(&str, &str)] = &[
    ("port delete trial-web-1", "+ port web-1"),
    ("server stop trial-web-1", "stopped, will be started"),
    (
        "server remove port trial-web-1 trial-web-1",
        "not attached to its server",
    ),
    (
        "DETACH\nport set --no-fixed-ip --fixed-ip ip-address=10.20.0.254 trial-web-2",
        "address: 10.20.0.254 → ",
    ),
    ("server delete --wait trial-web-2", "+ web-2"),
];

const FIRST_BOOT: &str = "#cloud-config
write_files: [{path: /etc/ssh/sshd_config.d/port.conf, content: \"Port 2222\\n\"}]
runcmd: [[systemctl, restart, ssh]]
";

const SERVICES: &str = "
services:
  page:
    image: busybox:latest
    init: true
    command: [httpd, -f, -p, '80', -h, /etc]
    ports: ['8080:80']
    deploy: {mode: global}
";

struct Pool {
    lab: Lab,
    /// Whether it has two hosts that serve a page, or one without Docker.
    serves: bool,
    /// The cloud before the pool was created.
    before: Value,
}

impl Pool {
    fn create(serves: bool) -> Pool {
        let lab = Lab::new();
        lab.cloud.typed(&format!(
            "security group create extra\nnetwork create spare\nrouter create --external-gateway public spare\n\
             keypair create --public-key {}/.ssh/id_ed25519.pub ops\n",
            lab.home().display()
        ));
        lab.write_file("project/first-boot", FIRST_BOOT);
        let pool = Pool {
            before: lab.cloud.inventory(),
            lab,
            serves,
        };
        pool.write(&[]);
        pool.up(&[]);
        pool
    }

    /// Writes the Compose file with these changes.
    fn write(&self, changes: &[(&str, &str, &str)]) {
        let mut settings = json!({
            "cloud": "lab", "image": "debian-12", "flavor": "m1.small", "floating_ip": "public",
            "network": {"name": "app", "cidr": "10.20.0.0/24", "dns": [name_server()], "router": {"external": "public"}},
            "allow": ["10.20.0.1/32"], "metadata": {"owner": "ann"}, "server_group": "soft-anti-affinity",
            "private_key_file": self.lab.home().join(".ssh/id_ed25519"),
        });
        for (path, value, _) in changes {
            *path.split('.').fold(&mut settings, |at, key| &mut at[key]) = serde_json::from_str(value).unwrap();
        }
        let count = if self.serves { 2 } else { 1 };
        let pool = match (self.serves, settings.get("port_security")) {
            (true, Some(_)) => "x-pool: {firewall: true, allow: [10.20.0.1/32]}",
            // Hoist removes a firewall only on request.
            (true, None) => "x-pool: {firewall: false}",
            (false, Some(_)) => "x-pool: {docker: {install: never}, firewall: true, allow: [10.20.0.1/32]}",
            (false, None) => STOPS_AT_DOCKER,
        };
        let hosts = format!("x-hosts: {{web: {{count: {count}, openstack: {{}}}}}}");
        self.lab.write_file(
            "project/compose.yaml",
            &format!("name: trial\nx-openstack: {settings}\n{hosts}\n{pool}{SERVICES}"),
        );
    }

    /// Runs `up` and returns its output. Afterwards, nothing differs and the hosts serve.
    fn up(&self, options: &[&str]) -> String {
        let output = if self.serves {
            self.lab.succeed(&[&["up"], options].concat())
        } else {
            self.lab.up_to_docker()
        };
        println!("{output}");
        let plan = self.lab.succeed(&["plan"]);
        assert!(
            !plan.contains("infrastructure") && !plan.contains("--replace-hosts"),
            "{plan}"
        );
        if self.serves {
            assert!(!plan.lines().any(|line| line == "hosts"), "{plan}");
            for address in self.addresses() {
                wait_for("the page", Duration::from_secs(60), || {
                    let result = run(inside("curl").args([
                        "--fail",
                        "--max-time",
                        "3",
                        &format!("http://{address}:8080/hostname"),
                    ]));
                    (result.code == Some(0)).then_some(()).ok_or(result.stderr)
                });
            }
        }
        output
    }

    fn addresses(&self) -> Vec<String> {
        let inventory = self.lab.cloud.inventory();
        let all = inventory["floating_ips"].as_array().unwrap().iter();
        all.map(|address| address["floating_ip_address"].as_str().unwrap().to_owned())
            .collect()
    }

    /// Returns the cloud's resources with names instead of ids, because recreated ones get new ids.
    fn state(&self) -> Vec<String> {
        let mut inventory = self.lab.cloud.inventory();
        for server in inventory["servers"].as_array_mut().unwrap() {
            let metadata = server["metadata"].as_object_mut().unwrap();
            metadata.shift_remove("hoist-host-key");
            metadata.shift_remove("hoist-next-host-key");
            metadata.sort_keys();
        }
        let all: Vec<&Value> = inventory
            .as_object()
            .unwrap()
            .values()
            .flat_map(|list| list.as_array().unwrap())
            .collect();
        let names = || {
            all.iter()
                .filter_map(|resource| resource["id"].as_str().zip(resource["name"].as_str()))
        };
        let named = |resource: &&Value| names().fold(resource.to_string(), |text, (id, name)| text.replace(id, name));
        let mut lines: Vec<String> = all.iter().map(named).collect();
        lines.sort();
        lines
    }

    fn plan_names_each_setting(&self) {
        for (changes, code, replaces) in [
            (IN_PLACE, 0, false),
            (REPLACING, 0, true),
            (ONLY_PLANNED, 0, true),
            (REFUSED, 27, false),
        ] {
            for change in changes {
                self.write(&[*change]);
                let plan = self.lab.hoist(&["plan"]).exits(code).output();
                assert!(plan.contains(change.2), "{change:?}: {plan}");
                assert_eq!(plan.contains("--replace-hosts"), replaces, "{change:?}: {plan}");
            }
        }
        self.write(&[]);
    }

    fn change_and_take_back(&self, changes: &[(&str, &str, &str)]) {
        let before = self.state();
        self.write(changes);
        let output = self.up(&[]);
        assert!(changes.iter().all(|change| output.contains(change.2)), "{changes:?}");
        assert_ne!(self.state(), before);
        self.write(&[]);
        self.up(&[]);
        match changes {
            // The hosts have new addresses.
            [("floating_ip", ..)] => assert_eq!(self.state().len(), before.len()),
            _ => assert_eq!(self.state(), before, "{changes:?}"),
        }
    }

    fn drift_is_reverted(&self, drift: &[(&str, &str)]) {
        let (cloud, before) = (&self.lab.cloud, self.state());
        let detach = self
            .addresses()
            .into_iter()
            .map(|address| format!("floating ip unset --port {address}"));
        let commands: Vec<&str> = drift.iter().map(|(command, _)| *command).collect();
        let mut commands = commands
            .join("\n")
            .replace("DETACH", &detach.collect::<Vec<_>>().join("\n"));
        if commands.contains("RULE") {
            let rules = cloud.ask(&["security", "group", "rule", "list", "hoist-trial"]);
            let rule = rules
                .as_array()
                .unwrap()
                .iter()
                .find(|rule| rule["Port Range"] == "2376:2376");
            commands = commands.replace("RULE", rule.unwrap()["ID"].as_str().unwrap());
        }
        // Only an administrator may delete a port that a server uses.
        match commands.starts_with("port delete") {
            true => cloud.administrate(&commands.split(' ').collect::<Vec<_>>()),
            false => cloud.typed(&format!("{commands}\n")),
        };
        // Nova stops servers and detaches ports in the background.
        wait_for(&commands, Duration::from_secs(60), || {
            let plan = self.lab.hoist(&["plan"]);
            drift
                .iter()
                .all(|(_, text)| plan.stdout.contains(text))
                .then_some(())
                .ok_or(plan.output())
        });
        self.up(&[]);
        assert_eq!(self.state(), before, "{commands}");
    }

    fn remove(self) {
        let output = self.lab.succeed(&["down", "--hosts"]);
        assert!(output.contains("network `app` removed"), "{output}");
        assert_eq!(self.lab.cloud.inventory(), self.before);
    }
}

#[test]
fn changed_settings_and_drift_are_named_and_applied() {
    let pool = Pool::create(false);
    pool.plan_names_each_setting();
    let together = IN_PLACE
        .iter()
        .filter(|(key, ..)| !["port_security", "network.router", "floating_ip"].contains(key));
    pool.change_and_take_back(&together.copied().collect::<Vec<_>>());
    pool.drift_is_reverted(DRIFT);
    pool.remove();
}

#[test]
#[ignore = "soak: one `up` for each setting"]
fn each_change_alone_is_applied_to_a_running_pool() {
    let pool = Pool::create(true);
    pool.plan_names_each_setting();
    IN_PLACE.chunks(1).for_each(|change| pool.change_and_take_back(change));
    pool.remove();
}

#[test]
#[ignore = "soak: one `up` for each drift"]
fn each_drift_alone_is_reverted_on_a_running_pool() {
    let pool = Pool::create(true);
    DRIFT
        .iter()
        .chain(MORE_DRIFT)
        .for_each(|drift| pool.drift_is_reverted(&[*drift]));
    pool.remove();
}

#[test]
fn replaced_hosts_keep_their_ports_and_floating_ips() {
    let pool = Pool::create(true);
    let before = pool.lab.cloud.inventory();
    pool.write(REPLACING);
    let plan: Value =
        serde_json::from_str(&pool.lab.hoist(&["plan", "--replace-hosts", "--format", "json"]).stdout).unwrap();
    let output = pool.up(&["--replace-hosts"]);
    assert!(
        output.contains(&format!("{} changes", plan["steps"].as_array().unwrap().len())),
        "{plan:#}"
    );
    // The leader has changed since the first new replica started.
    assert!(
        pool.addresses()
            .iter()
            .all(|address| output.contains(&format!(" {address}:8080")))
    );
    let after = pool.lab.cloud.inventory();
    assert_eq!(after["floating_ips"], before["floating_ips"]);
    assert_eq!(after["keypairs"], json!([{"name": "ops"}]));
    let [server, groups] = pool.lab.cloud.ask_all(["server show trial-web-1", "server group list"]);
    assert!(
        server["flavor"].to_string().contains("m1.medium") && server["key_name"] == "ops",
        "{server:#}"
    );
    assert!(
        groups[0]["Policy"] == "soft-affinity" && groups[1].is_null(),
        "{groups:#}"
    );
    pool.remove();
}
