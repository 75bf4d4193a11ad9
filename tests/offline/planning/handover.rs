use super::*;

/// Returns the changed services in the order in which the plan changes them.
fn order(plan: &Plan) -> Vec<String> {
    let mut all = lines(plan);
    all.retain(|line| !line.starts_with("provide"));
    all.iter()
        .map(|line| line.split(':').next().unwrap().to_owned())
        .collect()
}

fn after(before: &str, changes: &[(&str, &str)], observed: Observation) -> Plan {
    let running = carried_out(observed.clone(), &up(&project(before), &observed));
    let text = changes
        .iter()
        .fold(before.to_owned(), |text, (old, new)| text.replace(old, new));
    up(&project(&text), &running)
}

#[test]
fn port_moves_to_another_service_in_one_run() {
    let before = "
services:
  api: {image: 'api:1'}
  web: {image: 'web:1', ports: ['8080:80']}
";
    let changes = [
        ("'web:1', ports: ['8080:80']", "'web:1'"),
        ("'api:1'", "'api:1', ports: ['8080:80']"),
    ];
    let plan = after(before, &changes, cluster(1));
    assert_eq!(order(&plan), ["update service web", "update service api"]);
    let position = |name: &str| lines(&plan).iter().position(|line| line.contains(name)).unwrap();
    let (web, api) = (position("update service web"), position("update service api"));
    assert!(plan.steps[api].after.contains(&web));
}

#[test]
fn service_stops_first_if_its_dependency_needs_its_port() {
    let before = "
services:
  api: {image: 'api:1'}
  web: {image: 'web:1', depends_on: [api], ports: ['8080:80']}
";
    let changes = [
        ("depends_on: [api], ports: ['8080:80']", "depends_on: [api]"),
        ("'api:1'", "'api:1', ports: ['8080:80']"),
    ];
    let plan = after(before, &changes, cluster(1));
    assert_eq!(
        order(&plan),
        ["remove service shop_web", "update service api", "update service web"]
    );
    assert_eq!(
        lines(&plan)[0],
        "remove service shop_web: `api` takes over its port 8080"
    );
}

#[test]
fn two_services_exchange_their_ports() {
    let before = "
services:
  one: {image: 'one:1', ports: ['8081:80']}
  two: {image: 'two:1', ports: ['8082:80']}
";
    let plan = after(before, &[("8081", "x"), ("8082", "8081"), ("x", "8082")], cluster(1));
    assert_eq!(order(&plan).len(), 3, "{:?}", lines(&plan));
    assert!(order(&plan)[0].starts_with("remove service"));
}
