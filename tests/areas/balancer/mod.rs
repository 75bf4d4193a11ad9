//! Serves a pool through one address of Octavia, with each of its providers.

use std::time::Duration;

use hoist_test_support::{get, run_parts, wait_for};
use serde_json::Value;

use crate::shared::cloud::count;
use crate::shared::lab::Lab;
use crate::shared::load::{SLOW_PAGE, is_whole, loses_nothing, recovery};

/// This machine, as the lab sees it.
const CLIENT: &str = "10.201.0.1";

fn pool(settings: &str, hosts: usize) -> Lab {
    let lab = Lab::with(&format!(
        "  {settings}\nx-hosts: {{web: {{count: {hosts}, openstack: {{}}}}}}\n\
         x-pool: {{address: {{load_balancer: {{floating_ip: 'public'}}}}}}{SLOW_PAGE}"
    ));
    lab.cloud.start_octavia();
    lab
}

fn balancers(lab: &Lab) -> Vec<Value> {
    lab.cloud.ask(&["loadbalancer", "list"]).as_array().unwrap().clone()
}

fn address(lab: &Lab) -> String {
    let existing = lab.cloud.inventory();
    let all = |kind: &str| existing[kind].as_array().unwrap().iter();
    let port = all("ports").find(|port| port["device_owner"] == "Octavia").unwrap();
    let own = all("floating_ips").find(|own| own["port_id"] == port["id"]).unwrap();
    own["floating_ip_address"].as_str().unwrap().to_owned()
}

fn assert_served(lab: &Lab, port: u16) {
    let address = format!("{}:{port}", address(lab));
    let (client, _) = wait_for("the page", Duration::from_secs(10), || get(&address, "/cgi-bin/client"));
    assert_eq!(client.trim(), CLIENT);
}

fn kill_up_at(lab: &Lab, moment: &str) {
    let mut running = lab.begin(&["up"]);
    assert!(
        running.read_until(|line| line.contains(moment)),
        "{moment}: {}",
        running.wait()
    );
    running.kill();
    lab.hoist(&["unlock"]);
}

#[test]
fn amphora_outlives_each_host() {
    let lab = pool("publish_to: [10.201.0.0/30]", 3);
    lab.says(
        &["plan"],
        &["load balancer", "trial-balancer", "hoist-trial:80", "web-3:80"],
    );
    kill_up_at(&lab, "balancer listener `");
    lab.cloud.faults(&[
        "octavia POST /healthmonitors 502 after",
        "octavia POST /members 409 before",
    ]);
    lab.says(&["up"], &[&format!("http://{}", address(&lab))]);
    assert_eq!((balancers(&lab).len(), lab.cloud.faults_left()), (1, String::new()));
    assert_served(&lab, 80);
    lab.says(&["up"], &["nothing to change"]);
    run_parts(
        &lab,
        &[
            ("routes", listeners_follow_the_routes),
            ("repair", manual_changes_are_named_and_reverted),
            ("failure", failed_change_stops_a_drain_and_closes_no_port),
            ("killed", monitor_takes_a_killed_host_out),
            ("removal", removal_loses_no_request),
        ],
    );
    lab.remove_all();
    assert!(balancers(&lab).is_empty());
}

fn listeners_follow_the_routes(lab: &Lab) {
    lab.edit("{port: 8000}", "{port: 8000}, {port: 8000, listen: 81}");
    lab.says(&["plan"], &["hoist-trial:81"]);
    lab.succeed(&["up"]);
    assert_served(lab, 81);
    lab.edit(", {port: 8000, listen: 81}", "");
    lab.says(
        &["up"],
        &[
            "balancer listener `hoist-trial:81` removed",
            "balancer pool `hoist-trial:81` removed",
        ],
    );
    let listener = lab.cloud.ask(&["loadbalancer", "listener", "show", "hoist-trial:80"]);
    assert!(
        listener["allowed_cidrs"].to_string().contains("10.201.0.0/30"),
        "{listener}"
    );
}

fn manual_changes_are_named_and_reverted(lab: &Lab) {
    let before = address(lab);
    for (change, command, words) in [
        (
            "loadbalancer member set --wait --disable hoist-trial:80 web-2:80",
            "doctor",
            "`web-2:80` needs a change",
        ),
        (&format!("floating ip unset --port {before}"), "status", "not attached"),
        ("loadbalancer delete --wait --cascade hoist-trial", "status", "is gone"),
    ] {
        lab.cloud.openstack(&Vec::from_iter(change.split(' ')));
        let output = lab.hoist(&[command]).output();
        assert!(output.contains(words) && output.contains("hoist hosts up"), "{output}");
        lab.succeed(&["hosts", "up"]);
        assert_served(lab, 80);
        lab.says(&["status"], &[&before]);
    }
}

fn failed_change_stops_a_drain_and_closes_no_port(lab: &Lab) {
    let listener = || {
        let own = lab.cloud.ask(&["loadbalancer", "listener", "show", "hoist-trial:80"]);
        (own["id"].clone(), own["provisioning_status"].clone())
    };
    let before = listener();
    lab.cloud.switch("failing-members");
    let refusal = lab.fail(&["hosts", "drain", "web-2"]);
    assert!(
        refusal.contains("`web-2:80`: Octavia has left it in state ERROR"),
        "{refusal}"
    );
    lab.cloud.switch("");
    let status = lab.fail(&["status"]);
    assert!(
        status.contains("port 80 is in state ERROR") && !status.contains("drain"),
        "{status}"
    );
    loses_nothing("up after a failed change", &address(lab), || {
        lab.says(&["up"], &["in state ERROR"])
    });
    assert_eq!(listener(), before);
    lab.says(&["up"], &["nothing to change"]);
}

fn planned(lab: &Lab, words: &[&str]) {
    loses_nothing(&words.join(" "), &address(lab), || {
        lab.says(words, &["admin_state_up: true → false"])
    });
}

fn monitor_takes_a_killed_host_out(lab: &Lab) {
    let (address, existing) = (address(lab), lab.cloud.inventory());
    for round in 0..std::env::var("ROUNDS").map_or(1, |rounds| rounds.parse().unwrap()) {
        lab.succeed(&["rebalance"]);
        let server = existing["servers"][round % 3]["id"].as_str().unwrap();
        lab.cloud.call_hook("detach", server);
        lab.cloud.crash(server);
        println!(
            "a server is killed: first and all answers after {:?}",
            recovery(&address)
        );
        lab.cloud.call_hook("attach", server);
        lab.cloud.call_hook("start", server);
        wait_for("the host", Duration::from_secs(180), || {
            let status = lab.hoist(&["status"]);
            is_whole(&status.stdout, 3).then_some(()).ok_or(status.to_string())
        });
    }
}

fn removal_loses_no_request(lab: &Lab) {
    planned(lab, &["hosts", "rm", "web-3"]);
    lab.edit("count: 3", "count: 2");
    lab.says(&["up"], &["nothing to change"]);
}

#[test]
#[ignore = "soak: many kills, and each host in turn under load"]
fn reboots_and_replacements_lose_no_request() {
    let lab = pool("publish_to: [10.201.0.0/30]", 3);
    for moment in [
        "network `trial-balancer`",
        "router interface `trial-balancer`",
        "load balancer `",
        "balancer listener `",
        "balancer member `",
    ] {
        kill_up_at(&lab, moment);
    }
    lab.succeed(&["up"]);
    assert_eq!(balancers(&lab).len(), 1);
    assert_served(&lab, 80);
    planned(&lab, &["hosts", "patch", "--reboot"]);
    lab.edit("m1.small", "m1.medium");
    planned(&lab, &["up", "--replace-hosts"]);
    lab.remove_all();
}

/// Returns its id. The lab keeps it from test to test.
fn standby_flavor(lab: &Lab) -> Value {
    let find = || lab.cloud.ask(&["loadbalancer", "flavor", "list"])[0]["id"].clone();
    if find().is_null() {
        for kind in [
            r#"flavorprofile create --provider amphora --flavor-data {"loadbalancer_topology":"ACTIVE_STANDBY"}"#,
            "flavor create --flavorprofile standby",
        ] {
            let command = format!("loadbalancer {kind} --name standby");
            lab.cloud.administrate(&Vec::from_iter(command.split(' ')));
        }
    }
    find()
}

#[test]
fn ovn_serves_hosts_behind_a_bastion_at_a_named_address() {
    let lab = pool("bastion: true", 2);
    lab.cloud.switch("only-ovn");
    let named = lab.cloud.ask(&["floating", "ip", "create", "public"]);
    let named = named["floating_ip_address"].as_str().unwrap();
    for (old, new, words) in [
        ("'public'", "198.51.100.1", "no floating IP `198.51.100.1`"),
        (
            "'public'",
            "'public', provider: amphora",
            "no balancer provider `amphora`",
        ),
        ("'public'", "'public', flavor: huge", "no balancer flavor `huge`"),
        ("cloud: lab", "cloud: lab\n  region: RegionTwo", "has no Octavia"),
    ] {
        lab.edit(old, new);
        lab.hoist(&["up"]).fails(27, &[words]);
        lab.edit(new, old);
    }
    assert_eq!(count(&lab.cloud.inventory(), "networks"), 0);
    lab.edit("'public'", named);
    lab.cloud.switch("default-ovn");
    lab.cloud.faults(&["octavia POST /loadbalancers 502 after"]);
    lab.says(&["up"], &[&format!("http://{named}")]);
    assert_served(&lab, 80);
    assert_eq!(
        Vec::from_iter(balancers(&lab).iter().map(|own| &own["provider"])),
        ["ovn"]
    );
    assert_eq!(count(&lab.cloud.inventory(), "floating_ips"), 2);
    planned(&lab, &["hosts", "drain", "web-2"]);
    loses_nothing("hosts activate", named, || {
        lab.says(&["hosts", "activate", "web-2"], &["false → true"])
    });
    wait_for("both members", Duration::from_secs(20), || {
        let members = lab
            .cloud
            .ask(&["loadbalancer", "member", "list", "hoist-trial:80"])
            .to_string();
        (members.matches("ONLINE").count() == 2).then_some(()).ok_or(members)
    });
    lab.edit(named, &format!("{named}, provider: amphora"));
    lab.hoist(&["up"])
        .fails(27, &["`provider` and `flavor` of the load balancer cannot change"]);
    lab.edit(
        &format!("{{load_balancer: {{floating_ip: {named}, provider: amphora}}}}"),
        "false",
    );
    lab.says(&["up"], &["load balancer `hoist-trial` removed"]);
    // A pool that serves gets a balancer later.
    let flavor = standby_flavor(&lab);
    lab.edit(
        "address: false",
        &format!("address: {{load_balancer: {{floating_ip: {named}, provider: amphora, flavor: standby}}}}"),
    );
    lab.says(&["plan"], &["the listener of port 80 is replaced"]);
    lab.succeed(&["hosts", "up"]);
    assert!(lab.fail(&["status"]).contains("does not expect the load balancer"));
    lab.succeed(&["up"]);
    assert_eq!(
        lab.cloud.ask(&["loadbalancer", "show", "hoist-trial"])["flavor_id"],
        flavor
    );
    lab.succeed(&["rollback", "--to", "1"]);
    assert_served(&lab, 80);
    lab.succeed(&["down", "--hosts"]);
    lab.cloud.openstack(&["floating", "ip", "delete", named]);
    assert!(lab.cloud.is_empty());
}

#[test]
fn init_offers_the_balancer_and_names_the_cost_of_uploads() {
    let lab = pool("", 0);
    lab.write_file(
        "project/compose.yaml",
        &format!("{SLOW_PAGE}    volumes: ['media:/media']\nvolumes: {{media: {{}}}}\n"),
    );
    lab.says(
        &["init", "--openstack", "lab", "--dry-run"],
        &["The cloud has load balancers"],
    );
    let mut terminal =
        crate::shared::terminal::Terminal::start(lab.command_in("project", &["init", "--openstack", "lab"]));
    terminal
        .shows("Flavor [")
        .answer("")
        .shows("DNS resolvers")
        .answer("")
        .shows("may reach SSH")
        .answer("");
    terminal
        .shows("Number of servers")
        .answer("3")
        .shows("One address")
        .answer("");
    terminal.shows("all 3 replicas").exits(0);
    lab.says(&["plan"], &["load balancer", "all 3 replicas"]);
}
