//! Tests the keys of `x-openstack` that correspond to flags of docker-machine's OpenStack driver,
//! and checks the resulting server.

use serde_json::Value;

use crate::shared::lab::{Lab, STOPS_AT_DOCKER};

/// Sets all of these keys except the credentials and the address of the cloud. Those come from
/// environment variables.
const COMPOSE: &str = "
name: trial
x-openstack:
  region: RegionOne
  interface: internal
  insecure: false
  availability_zone: nova
  image: {id: IMAGE}
  flavor: {name: m1.small}
  keypair: operators
  private_key_file: ./operators-key
  user_data: ./first-boot.yaml
  network: {name: legacy, subnet: legacy}
  security_groups: [intranet, {name: monitoring}]
  floating_ip: public
  ip_version: 4
  user: debian
  port: 2222
  timeout: 3m
  config_drive: true
  metadata: {owner: web-team, tier: front}
  server_group: {name: apart}
  root_disk: 10
  allow: [10.77.0.1/32]
x-hosts: {web: {openstack: {}}}
services: {page: {image: registry.invalid/page}}
";

const FIRST_BOOT: &str = "#cloud-config
write_files:
  - {path: /etc/ssh/sshd_config.d/port.conf, content: \"Port 2222\\n\"}
runcmd:
  - [systemctl, restart, ssh]
";

/// Creates a network with a router and the other existing resources that the Compose file names.
fn prepare(lab: &Lab) {
    let cloud = &lab.cloud;
    let public = lab.home().join(".ssh/id_ed25519.pub");
    cloud.typed(&format!(
        "network create legacy
        subnet create --network legacy --subnet-range 10.77.0.0/24 legacy
        router create --external-gateway public legacy
        router add subnet legacy legacy
        security group create intranet
        security group create monitoring
        server group create --policy anti-affinity apart
        keypair create --public-key {} operators\n",
        public.display()
    ));
    let [image] = cloud.ask_all(["image show debian-12"]);
    let compose = COMPOSE.replace("IMAGE", image["id"].as_str().unwrap());
    lab.write_file("project/compose.yaml", &format!("{compose}{STOPS_AT_DOCKER}\n"));
    lab.write_file("project/first-boot.yaml", FIRST_BOOT);
    // Move the login key to the path in the Compose file, so that it is in no default location.
    let (key, target) = (
        lab.home().join(".ssh/id_ed25519"),
        lab.home().with_file_name("project/operators-key"),
    );
    std::fs::rename(key, target).unwrap();
}

#[test]
fn openstack_settings_are_applied_to_server() {
    let mut lab = Lab::new();
    prepare(&lab);
    let before = lab.cloud.inventory();
    lab.unset("OS_CLIENT_CONFIG_FILE");
    for (name, value) in [
        ("OS_AUTH_URL", "http://127.0.0.1:5000/v3"),
        ("OS_USERNAME", "demo"),
        ("OS_PASSWORD", "lab"),
        ("OS_PROJECT_NAME", "demo"),
        ("OS_USER_DOMAIN_NAME", "Default"),
        ("OS_PROJECT_DOMAIN_NAME", "Default"),
    ] {
        lab.set(name, value);
    }
    lab.up_to_docker();

    let cloud = &lab.cloud;
    let [server, apart, rules] = cloud.ask_all([
        "server show trial-web-1",
        "server group list --long",
        "security group rule list hoist-trial --ingress",
    ]);
    assert_eq!(server["OS-EXT-AZ:availability_zone"], "nova");
    assert!(
        server["image"].as_str().unwrap().starts_with("debian-12 "),
        "{server:#}"
    );
    assert!(server["flavor"].to_string().contains("m1.small"), "{server:#}");
    assert_eq!(server["key_name"], "operators");
    assert_eq!(server["config_drive"], "True", "{server:#}");
    let properties = server["properties"].as_object().unwrap();
    assert_eq!([&properties["owner"], &properties["tier"]], ["web-team", "front"]);
    let addresses: Vec<&Value> = server["addresses"]["legacy"].as_array().unwrap().iter().collect();
    assert_eq!(
        addresses.len(),
        2,
        "expected a fixed and a floating address: {server:#}"
    );
    let groups = server["security_groups"].to_string();
    for group in ["intranet", "monitoring", "hoist-trial"] {
        assert!(groups.contains(group), "{groups}");
    }
    assert!(
        apart[0]["Members"].to_string().contains(server["id"].as_str().unwrap()),
        "{apart}"
    );
    let range = |port: &str| {
        rules
            .as_array()
            .unwrap()
            .iter()
            .any(|rule| rule["Port Range"] == format!("{port}:{port}"))
    };
    assert!(range("2222") && range("2376") && !range("22"), "{rules:#}");

    // Hoist neither changes nor removes existing resources that the file names.
    lab.succeed(&["down", "--hosts"]);
    assert_eq!(lab.cloud.inventory(), before);
}

#[test]
fn application_credentials_and_tokens_are_accepted() {
    let mut lab = Lab::with("x-hosts: {web: {openstack: {}}}\nservices: {page: {image: busybox}}\n");
    let listed = |lab: &Lab| {
        let hosts = lab.hoist(&["hosts", "ls", "--format", "json"]);
        assert_eq!(
            hosts.succeeds().stdout.trim(),
            "[]",
            "the login succeeds, and there are no hosts"
        );
    };
    listed(&lab);
    let name = format!("hoist-{}", std::process::id());
    let credential = lab.cloud.ask(&["application", "credential", "create", &name]);
    let clouds = |auth: &str| format!("clouds:\n  lab:\n    region_name: RegionOne\n    {auth}\n");
    lab.write_file(
        "project/clouds.yaml",
        &clouds("auth_type: v3applicationcredential\n    auth: {auth_url: 'http://127.0.0.1:5000/v3'}"),
    );
    lab.write_file(
        "project/secure.yaml",
        &format!(
            "clouds: {{lab: {{auth: {{application_credential_id: {}, application_credential_secret: {}}}}}}}\n",
            credential["ID"], credential["Secret"]
        ),
    );
    lab.unset("OS_CLIENT_CONFIG_FILE");
    listed(&lab);
    lab.cloud.openstack(&["application", "credential", "delete", &name]);
    let messages = lab.fail(&["hosts", "ls"]);
    let refused = "OpenStack refuses the login with `lab`";
    assert!(messages.contains(refused), "{messages}");

    let token = lab.cloud.ask(&["token", "issue"]);
    let auth = format!(
        "auth_type: token\n    auth: {{auth_url: 'http://127.0.0.1:5000/v3', token: {}, project_name: demo, project_domain_name: Default}}",
        token["id"]
    );
    lab.write_file("project/clouds.yaml", &clouds(&auth));
    lab.write_file("project/secure.yaml", "clouds: {}\n");
    listed(&lab);
}
