//! Tests commands that change the hosts of a pool while services run: create, drain, label, replace
//! and remove.

use hoist_test_support::{LocalHost, Project, docker, inside, pool_resources};
use serde_json::Value;

use crate::hosts::membership::leader_host_is_removed_and_recreated;
use crate::shared::managers::leading_host;
use crate::shared::projects::project;
use crate::shared::replicas::{fewest_running, running};

fn compose(count: u32, image: &str) -> String {
    format!(
        "
x-hosts:
  lab:
    count: {count}
    local: {{image: \"{image}\"}}
    labels: {{tier: front}}
x-tiny: &tiny
  image: busybox:latest
  command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
  stop_grace_period: 2s
services:
  store:
    <<: *tiny
    volumes: [data:/data]
    deploy: {{placement: {{constraints: [node.hostname == lab-1]}}}}
  page:
    <<: *tiny
    deploy: {{replicas: 3}}
volumes:
  data:
"
    )
}

/// Lists the name, status, availability and role of each node.
fn nodes(host: &LocalHost) -> Vec<String> {
    let listed = host.docker(&[
        "node",
        "ls",
        "--format",
        "{{.Hostname}} {{.Status}} {{.Availability}} {{if .ManagerStatus}}manager{{else}}worker{{end}}",
    ]);
    let mut nodes: Vec<String> = listed.lines().map(str::to_owned).collect();
    nodes.sort_unstable();
    nodes
}

#[test]
fn host_commands_work_while_services_run() {
    let project = project("managed", &compose(3, "hoist-test-host"));

    let planned = project.hoist(&["plan"]);
    for expected in ["network hoist-t-managed", "key pools/", "+ lab-3", "+ page"] {
        assert!(planned.contains(expected), "{planned}");
    }

    // `hosts up` creates hosts, but no services.
    project.hoist(&["hosts", "up"]);
    let hosts = project.hosts();
    assert_eq!(hosts.len(), 3);
    let all_managers = ["lab-1", "lab-2", "lab-3"].map(|name| format!("{name} Ready Active manager"));
    assert_eq!(nodes(&hosts[0]), all_managers);
    assert_eq!(hosts[0].docker(&["service", "ls", "--quiet"]), "");
    let listed = project.hoist_json(&["hosts", "ls", "--format", "json"]);
    let states: Vec<(&Value, &Value, &Value)> = (listed.as_array().unwrap().iter())
        .map(|row| (&row["name"], &row["address"], &row["state"]))
        .collect();
    for (row, host) in states.iter().zip(&hosts) {
        assert_eq!(
            (row.0, row.1, row.2),
            (&host.name.clone().into(), &host.address.clone().into(), &"ready".into())
        );
    }
    let planned = project.hoist(&["plan"]);
    assert!(
        !planned.contains("network hoist-") && !planned.contains("lab-3\n"),
        "{planned}"
    );
    project.hoist(&["up"]);

    host_labels_are_editable_unless_set_in_file(&project, &hosts);
    drain_keeps_all_replicas_running(&project, &hosts);
    ps_lists_all_replicas_if_one_engine_is_blocked(&project, &hosts);
    pool_in_use_is_not_removed(&project, &hosts);
    leader_host_is_removed_and_recreated(&project);

    // With one host fewer, Hoist removes the surplus host. Two hosts have only one manager.
    project.compose(&compose(2, "hoist-test-host"));
    assert!(project.hoist(&["plan"]).contains("- lab-3"));
    project.hoist(&["up"]);
    let left = nodes(leading_host(&project.hosts()));
    assert_eq!(left.len(), 2, "{left:?}");
    assert_eq!(
        left.iter().filter(|node| node.ends_with("manager")).count(),
        1,
        "{left:?}"
    );
    assert_eq!(project.hosts().len(), 2);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    // Hoist removes a host with data only with `--force`. This works even if the host is the only
    // manager.
    let volume = format!("{}_data", project.name);
    let refused = project.stderr_of(15, &["hosts", "rm", "lab-1"]);
    assert!(
        refused.contains(&format!("host `lab-1`: removing it deletes volume `{volume}`")),
        "{refused}"
    );
    assert_eq!(project.hosts().len(), 2);
    let removed = project.stderr_of(0, &["hosts", "rm", "--force", "lab-1"]);
    assert!(
        removed.contains("the file sets `count: 2` for group `lab`"),
        "{removed}"
    );
    let hosts = project.hosts();
    assert_eq!(hosts.len(), 1);
    assert_eq!(nodes(&hosts[0]), ["lab-2 Ready Active manager"]);
    let heartbeat = "--format={{.Swarm.Cluster.Spec.Dispatcher.HeartbeatPeriod}}";
    assert_eq!(hosts[0].docker(&["info", heartbeat]), "2s");
    assert_eq!(running(&hosts, "page"), 3);

    hosts_are_replaced_only_on_request(&project);

    let refused = project.stderr_of(14, &["hosts", "down"]);
    assert!(refused.contains(&format!("still runs `{}`", project.name)), "{refused}");
    project.hoist(&["hosts", "down", "--force"]);
    assert_eq!(pool_resources(&project.name), [""; 0]);
}

fn host_labels_are_editable_unless_set_in_file(project: &Project, hosts: &[LocalHost]) {
    project.hoist(&["hosts", "label", "lab-2", "disk=ssd"]);
    let label = |name: &str| {
        let format = format!("{{{{index .Spec.Labels \"{name}\"}}}}");
        hosts[0].docker(&["node", "inspect", "--format", &format, "lab-2"])
    };
    assert_eq!((label("disk").as_str(), label("tier").as_str()), ("ssd", "front"));
    let listed = project.hoist_json(&["hosts", "ls", "--format", "json"]);
    assert_eq!(listed[1]["labels"], serde_json::json!(["disk=ssd", "tier=front"]));
    assert!(
        project
            .stderr_of(0, &["hosts", "label", "lab-2", "disk=ssd"])
            .contains("nothing to change")
    );
    let refused = project.stderr_of(2, &["hosts", "label", "lab-2", "tier=back"]);
    assert!(refused.contains("x-hosts.lab.labels"), "{refused}");
    project.hoist(&["hosts", "label", "lab-2", "disk-"]);
    assert_eq!((label("disk").as_str(), label("tier").as_str()), ("", "front"));
    // Hoist updates the labels of nodes when the Compose file changes.
    project.compose(&compose(3, "hoist-test-host").replace("tier: front", "tier: back"));
    assert!(project.hoist(&["plan"]).contains("labels.tier: front → back"));
    let messages = project.stderr_of(0, &["hosts", "up"]);
    assert!(messages.contains("3 changes"), "{messages}");
    assert_eq!(label("tier"), "back");
    project.compose(&compose(3, "hoist-test-host"));
    project.hoist(&["hosts", "up"]);
}

fn drain_keeps_all_replicas_running(project: &Project, hosts: &[LocalHost]) {
    let mut messages = String::new();
    let fewest = fewest_running(hosts, "page", || {
        messages = project.stderr_of(0, &["hosts", "drain", "lab-1"]);
    });
    assert!(fewest >= 3, "{fewest} of 3 replicas ran");
    assert!(
        messages.contains(&format!(
            "service {}_store cannot leave `lab-1` and stops there: its volumes are on this host",
            project.name
        )),
        "{messages}"
    );
    assert_eq!(hosts[0].docker(&["ps", "--quiet"]), "");
    assert_eq!(nodes(&hosts[1])[0], "lab-1 Ready Drain manager");
    assert_eq!(running(&hosts[1..], "page"), 3);
    let replicas = ["service", "ls", "--format", "{{.Name}} {{.Replicas}}"];
    assert!(
        hosts[1]
            .docker(&replicas)
            .contains(&format!("{}_page 3/3", project.name))
    );
    let listed = project.hoist_json(&["hosts", "ls", "--format", "json"]);
    assert_eq!(listed[0]["state"], "drained");

    project.hoist(&["hosts", "activate", "lab-1"]);
    assert_eq!(nodes(&hosts[1])[0], "lab-1 Ready Active manager");
    project.hoist(&["up"]);
    assert_eq!(hosts[0].running("store").len(), 1);
}

fn ps_lists_all_replicas_if_one_engine_is_blocked(project: &Project, hosts: &[LocalHost]) {
    let rule = |action: &str| {
        let rule = format!("iptables -{action} INPUT -p tcp --dport 2376 -j REJECT --reject-with tcp-reset");
        inside(&hosts[1].id, &rule);
    };
    rule("I");
    let output = project.run(&["ps", "--format", "json"]);
    rule("D");
    output.exits(35);
    assert_eq!(output.json_lines().len(), 4, "{output}");
    assert!(
        output.stderr.contains("lab-2") && output.stderr.contains(&hosts[1].address),
        "{output}"
    );
    assert_eq!(project.ps(&[]).len(), 4);
}

fn pool_in_use_is_not_removed(project: &Project, hosts: &[LocalHost]) {
    let service = [
        "service",
        "create",
        "--quiet",
        "--detach",
        "--replicas",
        "0",
        "--no-resolve-image",
    ];
    let blog = [
        "--name",
        "blog_web",
        "--label",
        "com.docker.compose.project=blog",
        "busybox",
    ];
    hosts[0].docker(&[&service[..], &blog[..]].concat());
    let refused = project.stderr_of(14, &["hosts", "down"]);
    assert!(
        refused.contains(&format!("still runs `blog`, `{}`", project.name)),
        "{refused}"
    );
    let refused = project.stderr_of(14, &["down", "--hosts"]);
    assert!(refused.contains("still runs `blog`\n"), "{refused}");
    // A rejected command does not stop any project.
    assert_eq!(running(hosts, "page"), 3);
    assert_eq!(project.hosts().len(), 3);
    hosts[0].docker(&["service", "rm", "blog_web"]);
}

fn hosts_are_replaced_only_on_request(project: &Project) {
    // The same image under another name counts as another image.
    let other = "hoist-test-host:other";
    docker(&["tag", "hoist-test-host", other]);
    project.compose(&compose(2, other));
    let before = project.hosts();
    let planned = project.hoist(&["plan"]);
    let difference = format!("image: hoist-test-host → {other}");
    assert!(planned.contains(&difference), "{planned}");
    assert!(planned.contains("volume `data` starts empty on lab-1"), "{planned}");
    assert!(!planned.contains("~ lab-2"), "{planned}");
    assert!(project.hoist(&["plan", "--replace-hosts"]).contains("~ lab-2"));

    project.hoist(&["up", "--replace-hosts"]);
    let hosts = project.hosts();
    let bases: Vec<String> = (hosts.iter())
        .map(|host| {
            docker(&[
                "inspect",
                "--format",
                "{{index .Config.Labels \"dev.hoist.base\"}}",
                &host.id,
            ])
        })
        .collect();
    assert_eq!(bases, [other, other]);
    assert_ne!(before[0].id, hosts[1].id);
    let left = nodes(
        if hosts[0].docker(&["info", "--format", "{{.Swarm.ControlAvailable}}"]) == "true" {
            &hosts[0]
        } else {
            &hosts[1]
        },
    );
    assert_eq!(left.len(), 2, "{left:?}");
    assert_eq!(
        left.iter()
            .filter(|node| node.ends_with("Ready Active manager"))
            .count(),
        1,
        "{left:?}"
    );
    assert_eq!(running(&hosts, "page"), 3);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}
