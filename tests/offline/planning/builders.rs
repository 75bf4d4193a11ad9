//! Tests `x-build`: the choice of builders and platforms, and plans for builds of several platforms.

use super::*;
use hoist::plan::resources::builders::{self, Builder};
use hoist::plan::resources::own_names;
use hoist_engine::observation::ObservedBuild;

const HOSTS: &str = "x-hosts: {lab: {count: 2, local: {}}, arm: {local: {}}}\n";

fn mixed() -> Vec<ObservedNode> {
    let mut all = [("lab-1", "lab"), ("lab-2", "lab"), ("arm-1", "arm")]
        .map(|(name, group)| node(name, &[(labels::GROUP, group)]));
    all[2].architecture = "aarch64".to_owned();
    all.into()
}

fn web(attributes: &str) -> Project {
    project(&format!(
        "{HOSTS}services: {{web: {{x-build: {{on: shop}}, {attributes}}}}}"
    ))
}

#[test]
fn builder_is_a_host_of_the_platform_if_there_is_one() {
    let (project, mut nodes) = (web("build: ."), mixed());
    let hosts =
        |nodes: &[ObservedNode], name, platform| Builder::named(&project, name).hosts(nodes, platform).join(" ");
    assert_eq!(hosts(&nodes, "shop", "linux/arm64/v8"), "arm-1");
    assert_eq!(hosts(&nodes, "shop", "linux/amd64"), "lab-1 lab-2");
    assert_eq!(hosts(&nodes, "lab", "linux/arm64"), "lab-1 lab-2");
    assert_eq!(hosts(&nodes, "lab-2", "linux/amd64"), "lab-2");
    nodes[0].ready = false;
    assert_eq!(hosts(&nodes, "lab", "linux/amd64"), "lab-2");
    assert_eq!(Builder::named(&project, "lab-9"), Builder::Host("lab-9"));
    assert_eq!(Builder::named(&project, "ci-1"), Builder::Context("ci-1"));
}

#[test]
fn only_the_platforms_of_eligible_hosts_are_built() {
    let needed = |attributes| {
        let project = web(attributes);
        let needed = builders::needed_platforms(&project, &project.services["web"], &mixed());
        let parts = needed
            .iter()
            .map(|(platform, hosts)| format!("{platform} {}", hosts.join(" ")));
        parts.collect::<Vec<_>>().join(", ")
    };
    assert_eq!(needed("build: ."), "linux/amd64 lab-1 lab-2, linux/arm64 arm-1");
    let on_arm = "build: ., deploy: {placement: {constraints: [node.platform.arch == aarch64]}}";
    assert_eq!(needed(on_arm), "linux/arm64 arm-1");
    let listed = "build: {context: ., platforms: [linux/arm64/v8, linux/s390x]}";
    assert_eq!(needed(listed), "linux/arm64/v8 arm-1");
    assert_eq!(needed("build: ., platform: linux/s390x"), "linux/s390x ");
}

#[test]
fn image_is_foreign_only_if_a_host_cannot_run_the_usual_build() {
    let foreign = |own: &str, default: Option<&str>, attributes: &str| {
        let mut project = project(&format!(
            "{HOSTS}services: {{base: {{build: .}}, web: {{{attributes}}}}}"
        ));
        project.default_platform = default.map(str::to_owned);
        builders::is_foreign(&project, &project.services["web"], &mixed(), own)
    };
    let on_lab = "deploy: {placement: {constraints: [node.platform.arch == x86_64]}}";
    let built_for_lab = format!("build: ., {on_lab}");
    assert!(foreign("linux/amd64", None, "build: ."));
    assert!(foreign("linux/arm64", None, &built_for_lab));
    assert!(!foreign("linux/amd64", None, &built_for_lab));
    assert!(!foreign("linux/386", None, &built_for_lab));
    let derived = format!("build: {{context: ., additional_contexts: {{base: 'service:base'}}}}, {on_lab}");
    assert!(foreign("linux/amd64", None, &derived));

    assert!(foreign("linux/amd64", Some("linux/386"), &built_for_lab));
    assert!(!foreign("linux/amd64", Some("linux/x86_64"), "build: ."));
    for chosen in [
        "image: nginx",
        "build: ., platform: linux/amd64",
        "build: {context: ., platforms: [linux/amd64]}",
        "build: ., x-build: {on: local}",
    ] {
        assert!(!foreign("linux/arm64", Some("linux/386"), chosen), "{chosen}");
    }
}

#[test]
fn pruning_is_on_unless_the_pool_turns_it_off() {
    let rule = |pool: &str| {
        let rule = project(&format!("{HOSTS}x-pool: {pool}\nservices: {{}}")).pool.prune;
        rule.map(|rule| (rule.keep, rule.older_than.as_secs() / 3600))
    };
    assert_eq!(rule("{}"), Some((3, 7 * 24)));
    assert_eq!(rule("{prune: false}"), None);
    assert_eq!(rule("{prune: true}"), Some((3, 7 * 24)));
    assert_eq!(rule("{prune: {}}"), Some((3, 7 * 24)));
    assert_eq!(rule("{prune: {keep: 0, older_than: 2d}}"), Some((0, 48)));
}

#[test]
fn service_is_built_where_its_additional_context_is() {
    let project = project(&format!(
        "{HOSTS}services:
          base: {{build: ., x-build: {{on: arm}}}}
          web: {{build: {{context: ., additional_contexts: {{base: 'service:base'}}}}}}
          other: {{build: .}}"
    ));
    assert_eq!(builders::name_of(&project, &project.services["web"]), Some("arm"));
    assert_eq!(builders::name_of(&project, &project.services["other"]), None);
}

#[test]
fn hosts_without_the_name_of_all_builds_get_their_build() {
    let (project, image) = (web("build: ."), ImageName::parse("shop-web"));
    let exact = own_names::of_builds("shop", &image, &["sha256:1", "sha256:2"]);
    let mut observed = cluster(3);
    let build = ObservedBuild {
        exact: Some(exact.clone()),
        ..ObservedBuild::default()
    };
    observed.builds.insert(image.clone(), build);
    let found = |id: &str| ObservedImage {
        id: id.to_owned(),
        digest: None,
    };
    // On lab-2, the name of the file still belongs to an older build.
    for (host, named) in [("lab-1", "sha256:1"), ("lab-2", "sha256:0")] {
        let images = [(exact.clone(), found("sha256:1")), (image.clone(), found(named))];
        observed.images.insert(host.to_owned(), images.into());
    }
    let mut seen = Vec::new();
    for step in up(&project, &observed).steps {
        match step.action {
            Action::BuildImage { .. } => seen.push("build".to_owned()),
            Action::ProvideImage { hosts, .. } => seen.extend(hosts),
            Action::CreateService { service } => seen.push(service.exact_image.unwrap().to_string()),
            _ => {}
        }
    }
    assert_eq!(seen, ["lab-2", "lab-3", exact.as_str()]);
}
