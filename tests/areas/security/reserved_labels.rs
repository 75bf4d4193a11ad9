//! A Compose file sets labels by which Hoist and Docker identify objects.

use crate::security::project;

/// Attributes of the service, and top-level sections. `LABEL` is on line 4 or 5 of the file.
const POSITIONS: [(&str, &str); 11] = [
    ("labels: {LABEL: x}", ""),
    ("labels: ['${NAME}=x']", ""),
    ("label_file: own.labels", ""),
    ("deploy: {labels: [LABEL]}", ""),
    ("build: {dockerfile_inline: FROM busybox, labels: [LABEL=x]}", ""),
    ("volumes: [{type: volume, target: /a, volume: {labels: [LABEL=x]}}]", ""),
    ("networks: [a]", "networks: {a: {labels: [LABEL=x]}}"),
    ("volumes: ['data:/a']", "volumes: {data: {labels: [LABEL=x]}}"),
    ("configs: [a]", "configs: {a: {content: a, labels: [LABEL=x]}}"),
    ("secrets: [a]", "secrets: {a: {environment: NAME, labels: [LABEL=x]}}"),
    ("init: true", "x-hosts: {lab: {local: {}, labels: [LABEL=x]}}"),
];

#[test]
fn reserved_label_is_refused_in_every_position() {
    let project = project("reserved");
    for label in ["dev.hoist.pre-stop", "com.docker.swarm.task.id", "Dev.Hoist.host"] {
        project.write("own.labels", &format!("{label}=x\n"));
        for (attribute, section) in POSITIONS {
            let image = if attribute.starts_with("build") {
                "init: true"
            } else {
                "image: busybox"
            };
            let file = format!("services:\n  web:\n    {image}\n    {attribute}\n{section}\n");
            project.compose(&file.replace("LABEL", label));
            let result = project.run_with(&[("NAME", label)], &["up"]);
            assert!(project.local_containers("web").is_empty(), "{file}");
            let place = format!("compose.yaml:{}:", if section.is_empty() { 4 } else { 5 });
            let messages = &result.exits(11).stderr;
            assert!(
                messages.contains("reserved prefix") && messages.contains(&place),
                "{result}"
            );
        }
    }
    assert!(project.hosts().is_empty());
    project.compose(
        "services: {web: {image: busybox, labels: [com.dockerish.a=b]}}\n\
         networks: {default: {driver_opts: {com.docker.network.driver.mtu: 1400}}}",
    );
    project.hoist(&["plan"]);
}
