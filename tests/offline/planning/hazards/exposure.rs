//! Tests what a file may give to the internet, and which files a release may come from.

use super::*;

const SERVERS: &str = "x-hosts: {lab: {ssh: [a, b, c]}}";

/// Returns the harms of the first deployment of a whole file.
fn harms(text: &str) -> Vec<String> {
    let project = project(text);
    let hazards = hazard::of_files(&project, project.services.values());
    hazards.into_iter().map(|hazard| hazard.harm).collect()
}

#[test]
fn private_servers_are_known_by_image_or_port() {
    for (service, kind) in [
        ("image: shop, ports: ['15432:5432']", Some("database")),
        ("image: 'redis:8', ports: ['6379']", Some("cache")),
        ("image: 'bitnami/mariadb:11', ports: ['7000:7000']", Some("database")),
        ("image: 'rabbitmq:4-management', ports: ['80:8080']", Some("broker")),
        ("build: ., ports: ['5678:5678']", Some("debugger")),
        ("image: n8nio/n8n, ports: ['5678:5678']", None),
        ("image: shop, ports: ['5432:8000']", None),
        ("image: postgres, ports: ['0.0.0.0:5432:5432']", None),
        ("image: postgres, ports: ['127.0.0.1:5432:5432']", None),
    ] {
        let found = harms(&format!("{SERVERS}\nservices: {{one: {{{service}}}}}"));
        assert_eq!(found.len(), kind.iter().len(), "{service}: {found:?}");
        assert!(found.iter().all(|harm| harm.contains(kind.unwrap())), "{found:?}");
    }
}

#[test]
fn publish_to_and_local_hosts_allow_the_port() {
    let cloud = "x-hosts: {lab: {openstack: {image: a, flavor: b}}}";
    for (pool, refusals) in [
        (String::new(), 0),
        ("x-hosts: {lab: {local: {}}}".to_owned(), 0),
        (cloud.to_owned(), 1),
        (format!("{cloud}\nx-openstack: {{publish_to: [0.0.0.0/0]}}"), 0),
        (
            format!("{SERVERS}\nx-pool: {{firewall: true, allow: [192.0.2.0/24]}}"),
            1,
        ),
        (
            format!("{SERVERS}\nx-pool: {{firewall: true, allow: [192.0.2.0/24], publish_to: [192.0.2.0/24]}}"),
            0,
        ),
    ] {
        let text = format!("{pool}\nservices: {{db: {{image: postgres, ports: ['5432:5432']}}}}");
        assert_eq!(harms(&text).len(), refusals, "{pool}");
    }
}

#[test]
fn open_port_is_reported_and_blocks_only_a_change() {
    let services = |settings: &str| format!("services: {{db: {{image: shop, ports: ['5432:5432'], {settings}}}}}");
    let on_servers = |settings: &str| project(&format!("{SERVERS}\n{}", services(settings)));
    let pool = Pool::with(&services(""));
    let [problem] = hazard::problems(&on_servers(""), &pool.0).try_into().unwrap();
    assert!(problem.cause.contains("`hoist forward db 5432`"), "{}", problem.cause);
    try_up(&on_servers(""), &pool.0, &UpOptions::default()).unwrap();
    let stop = Intent::Scale {
        replicas: [("db".to_owned(), 0)].into(),
        no_deps: false,
    };
    try_up(&on_servers("user: nobody"), &pool.0, stop).unwrap();
    let errors = try_up(&on_servers("user: nobody"), &pool.0, &UpOptions::default()).unwrap_err();
    assert!(errors[0].to_string().contains("open to the internet"), "{}", errors[0]);
}

#[test]
fn login_needs_tls_or_a_trusted_proxy() {
    for (route, pool, refusals) in [
        ("", "", 1),
        ("tls: auto", "", 0),
        ("", "x-pool: {ingress: {trusted_proxies: [192.0.2.0/24]}}", 0),
    ] {
        let web = format!("image: shop, x-ingress: {{port: 80, host: a.test, basic_auth: users, {route}}}");
        let text = format!("{SERVERS}\n{pool}\nservices: {{web: {{{web}}}}}\nsecrets: {{users: {{file: users}}}}");
        assert_eq!(harms(&text).len(), refusals, "{route}{pool}");
    }
}

#[test]
fn release_without_the_former_override_file_is_refused() {
    let mut pool = Pool::with("services: {web: {image: shop, environment: {DEBUG: 1}}}");
    pool.0.deployed_files = ["/a/compose.yaml", "/a/compose.override.yaml"]
        .map(str::to_owned)
        .into();
    let mut project = file("services: {web: {image: shop}}");
    try_up(&project, &pool.0, &UpOptions::default()).unwrap();
    project.unread_override = Some(project.directory.join("compose.override.yaml"));
    let errors = try_up(&project, &pool.0, &UpOptions::default()).unwrap_err();
    assert!(
        errors[0].to_string().contains("`compose.override.yaml` too"),
        "{}",
        errors[0]
    );
}

#[test]
fn project_itself_does_not_join_its_production() {
    let mut pool = Pool::new();
    let mut project = file("services: {web: {image: shop}}");
    let mut production = Pool::with("services: {web: {image: shop}}").0.services.remove(0);
    production.name = "production_web".to_owned();
    (production.labels).insert(labels::PROJECT.to_owned(), format!("{}-production", project.name));
    pool.0.other_services.push(production);
    project.environment.known = vec!["production".to_owned()];
    let errors = try_up(&project, &pool.0, &UpOptions::default()).unwrap_err();
    assert!(
        errors[0].to_string().contains("next to its environment"),
        "{}",
        errors[0]
    );
    let named = UpOptions {
        is_second_project: true,
        ..UpOptions::default()
    };
    try_up(&project, &pool.0, &named).unwrap();
}
