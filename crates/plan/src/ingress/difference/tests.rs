//! Tests the ingress steps of plans.

use std::collections::BTreeMap;

use super::*;
use crate::ingress::{claims, system};
use crate::{self as plan, Intent, Plan, Situation, UpOptions};
use hoist_engine::observation::ObservedNode;
use hoist_engine::{labels, models};
use hoist_test_support::compose_text::loaded;

fn file(services: &str) -> String {
    format!("name: shop\nx-hosts: {{lab: {{count: 1, local: {{}}}}}}\nservices:\n{services}")
}

const WEB: &str = "  web: {image: 'shop:1', x-ingress: {port: 8000, host: shop.example.org, drain: 45s}}\n";

fn node() -> ObservedNode {
    ObservedNode {
        id: "node".to_owned(),
        name: "lab-1".to_owned(),
        labels: [(labels::IPVS.to_owned(), "false".to_owned())].into(),
        manager: true,
        leader: true,
        ready: true,
        active: true,
        address: "10.0.0.1".to_owned(),
        engine_version: "26.1".to_owned(),
        operating_system: "linux".to_owned(),
        architecture: "x86_64".to_owned(),
        version: 1,
        ..ObservedNode::default()
    }
}

/// Returns a cluster in which these services run.
fn observation(project: &str, specs: &[models::ServiceSpec]) -> Observation {
    let mut observed = Observation {
        cluster: Some(Cluster {
            id: "c".to_owned(),
            nodes: vec![node()],
        }),
        ..Observation::default()
    };
    for spec in specs {
        let service = ObservedService {
            id: format!("id-of-{}", spec.name.clone().unwrap()),
            name: spec.name.clone().unwrap(),
            labels: spec.labels.clone().unwrap().into_iter().collect(),
            version: 1,
            replicas: Some(1),
            update_state: None,
            update_message: None,
            spec: spec.clone(),
        };
        observed.ingress.services.push(service.clone());
        if service.labels[labels::PROJECT] == project {
            observed.services.push(service);
        }
    }
    observed
}

fn up(text: &str, observed: &Observation, intent: impl Into<Intent>) -> Result<Plan, Vec<String>> {
    let none = BTreeMap::new();
    let situation = Situation {
        observed,
        builder: None,
        configs: &none,
        secrets: &none,
    };
    plan::up(&loaded(text).project, situation, &intent.into())
        .map_err(|errors| errors.iter().map(ToString::to_string).collect())
}

fn spec(plan: &Plan) -> models::ServiceSpec {
    let found = plan.steps.iter().find_map(|step| match &step.action {
        Action::CreateService { service } | Action::UpdateService { service, .. } => Some(service.spec.clone()),
        _ => None,
    });
    found.unwrap()
}

fn settled(plan: &Plan) -> Option<&IngressPlan> {
    plan.steps.iter().find_map(|step| match &step.action {
        Action::SettleIngress { ingress } => Some(ingress),
        _ => None,
    })
}

#[test]
fn first_route_adds_network_and_label_then_the_ingress() {
    let plan = up(&file(WEB), &observation("shop", &[]), &UpOptions::default()).unwrap();
    let networks: Vec<&str> = (plan.steps.iter())
        .filter_map(|step| match &step.action {
            Action::CreateNetwork { network } => Some(network.name.as_str()),
            _ => None,
        })
        .collect();
    assert_eq!(networks, ["shop_default", &network_of("shop")]);
    let last = plan.steps.last().unwrap();
    let Action::SettleIngress { ingress } = &last.action else {
        panic!("{last:?}")
    };
    assert_eq!(ingress.change, IngressChange::Create);
    assert_eq!(ingress.ports, [80]);
    assert_eq!(ingress.routes, ["http://shop.example.org → web:8000"]);
    assert!(
        last.after
            .iter()
            .any(|before| matches!(plan.steps[*before].action, Action::CreateService { .. }))
    );

    let spec = spec(&plan);
    assert_eq!(
        spec.labels.as_ref().unwrap()[labels::INGRESS],
        r#"[{"port":8000,"listen":80,"protocol":"http","hosts":["shop.example.org"],"drain":45}]"#
    );
    let update = spec.update_config.unwrap();
    assert_eq!(
        update.order,
        Some(models::ServiceSpecUpdateConfigOrderEnum::START_FIRST)
    );
    let template = spec.task_template.unwrap();
    let networks: Vec<Option<String>> = template.networks.unwrap().into_iter().map(|one| one.target).collect();
    assert!(networks.contains(&Some(network_of("shop"))));
    assert_eq!(template.container_spec.unwrap().stop_grace_period, Some(45_000_000_000));
}

#[test]
fn scaling_keeps_the_declared_routes() {
    let spec = spec(&up(&file(WEB), &observation("shop", &[]), &UpOptions::default()).unwrap());
    let mut observed = observation("shop", std::slice::from_ref(&spec));
    let claims = claims(&observed.ingress.services).unwrap();
    for planned in system(&claims, 1).unwrap().unwrap().services() {
        let mut service = observed.services[0].clone();
        (service.id, service.name) = (planned.service.clone(), planned.service.clone());
        service.labels = planned.spec.labels.clone().unwrap().into_iter().collect();
        observed.ingress.system.push(service);
    }
    let scale = Intent::Scale {
        replicas: [("web".to_owned(), 3)].into(),
        no_deps: false,
    };
    let plan = up(&file(WEB), &observed, scale).unwrap();
    let step = plan.steps.iter().find_map(|step| match &step.action {
        Action::UpdateService { service, .. } => Some(service),
        _ => None,
    });
    let kept = step.unwrap().spec.labels.clone().unwrap();
    assert_eq!(kept[labels::INGRESS], spec.labels.unwrap()[labels::INGRESS]);
    // The observation has no tasks, so the only reason is that the ingress is not ready.
    let reason = plan
        .steps
        .iter()
        .find(|step| matches!(step.action, Action::SettleIngress { .. }));
    assert_eq!(reason.unwrap().reason.text, "not ready on every host");
}

#[test]
fn removing_a_project_keeps_routes_of_other_projects() {
    let spec = |name: &str| {
        let text = file(WEB)
            .replace("name: shop", &format!("name: {name}"))
            .replace("shop.example", &format!("{name}.example"));
        spec(&up(&text, &observation(name, &[]), &UpOptions::default()).unwrap())
    };
    let mut observed = observation("shop", &[spec("shop"), spec("cafe")]);
    observed.ingress.system.push(observed.services[0].clone());
    let (plan, _) = settle_without(&BTreeSet::from(["shop_web"]), &observed).unwrap();
    assert_eq!((plan.change, plan.ports), (IngressChange::Change, vec![80]));
    observed
        .ingress
        .services
        .retain(|service| service.labels[labels::PROJECT] == "shop");
    let (plan, _) = settle_without(&BTreeSet::from(["shop_web"]), &observed).unwrap();
    assert_eq!((plan.change, plan.ports), (IngressChange::Remove, Vec::new()));
}

#[test]
fn route_conflict_with_another_project_is_rejected() {
    let cafe = file(WEB).replace("name: shop", "name: cafe");
    let running = spec(&up(&cafe, &observation("cafe", &[]), &UpOptions::default()).unwrap());
    let refused = up(&file(WEB), &observation("shop", &[running]), &UpOptions::default()).unwrap_err();
    assert_eq!(
        refused,
        [
            "`x-ingress`: `http://shop.example.org` is claimed by service `web` of project `cafe` and by service `web` of project `shop`"
        ]
    );
}

#[test]
fn published_port_conflicts_with_ingress_port() {
    let text =
        file("  web: {image: 'shop:1', x-ingress: {port: 8000}}\n  old: {image: 'shop:0', ports: ['80:8000']}\n");
    assert_eq!(
        up(&text, &observation("shop", &[]), &UpOptions::default()).unwrap_err(),
        ["`x-ingress`: service `shop_web` listens on host port 80, but service `shop_old` publishes it"]
    );
}

#[test]
fn ingress_requires_a_pool_and_a_swarm_service() {
    let alone = "name: shop\nservices:\n".to_owned() + WEB;
    let engine = Observation {
        engine: Some("here".to_owned()),
        ..Observation::default()
    };
    assert_eq!(
        up(&alone, &engine, &UpOptions::default()).unwrap_err(),
        ["service `web`: `x-ingress` requires a pool of hosts, but the file has no `x-hosts`"]
    );
    let text = file("  web: {image: 'shop:1', privileged: true, x-ingress: {port: 8000}}\n");
    assert_eq!(
        up(&text, &observation("shop", &[]), &UpOptions::default()).unwrap_err(),
        [
            "service `web`: `x-ingress` requires a Swarm service, but this service runs as containers, because Swarm services do not support `privileged`"
        ]
    );
}

#[test]
fn service_with_port_or_volume_keeps_default_update_order() {
    for more in ["ports: ['8080:8000']", "volumes: ['data:/data']"] {
        let text = file(&WEB.replace("image: 'shop:1'", &format!("image: 'shop:1', {more}"))) + "volumes: {data: {}}\n";
        let plan = up(&text, &observation("shop", &[]), &UpOptions::default()).unwrap();
        assert!(settled(&plan).is_some());
        assert_eq!(spec(&plan).update_config.unwrap().order, None, "{more}");
    }
}

#[test]
fn changed_route_updates_service_and_ingress() {
    let first = up(&file(WEB), &observation("shop", &[]), &UpOptions::default()).unwrap();
    let observed = observation("shop", &[spec(&first)]);
    let moved = WEB.replace("shop.example.org", "store.example.org");
    let plan = up(&file(&moved), &observed, &UpOptions::default()).unwrap();
    let reason = plan.steps.iter().find_map(|step| match &step.action {
        Action::UpdateService { service, .. } if service.service == "web" => Some(step.reason.text.as_str()),
        _ => None,
    });
    assert_eq!(
        reason,
        Some("x-ingress[0].host: [shop.example.org] → [store.example.org]")
    );
    assert_eq!(settled(&plan).unwrap().routes, ["http://store.example.org → web:8000"]);
}

#[test]
fn renamed_service_gets_route_before_old_one_is_removed() {
    let first = up(&file(WEB), &observation("shop", &[]), &UpOptions::default()).unwrap();
    let observed = observation("shop", &[spec(&first)]);
    let renamed = file(&WEB.replace("web:", "site:"));
    let conflict = up(&renamed, &observed, &UpOptions::default()).unwrap_err();
    assert!(conflict[0].contains("is claimed by service `site`"), "{conflict:?}");
    let options = UpOptions {
        remove_orphans: true,
        ..UpOptions::default()
    };
    let plan = up(&renamed, &observed, &options).unwrap();
    let last: Vec<&plan::Step> = plan.steps.iter().rev().take(4).collect();
    let [after, removal, before, created] = last[..] else {
        panic!("{plan:?}")
    };
    assert!(matches!(created.action, Action::CreateService { .. }), "{created:?}");
    assert!(matches!(removal.action, Action::RemoveService { .. }), "{removal:?}");
    let leaving = |step: &plan::Step| match &step.action {
        Action::SettleIngress { ingress } => ingress.leaving.iter().cloned().collect::<Vec<_>>(),
        _ => panic!("{step:?}"),
    };
    assert_eq!((leaving(before), leaving(after)), (vec!["shop_web".to_owned()], vec![]));
    let index = plan.steps.len() - 4;
    assert!(before.after.contains(&index) && removal.after.contains(&(index + 1)));
    assert!(after.after.contains(&(index + 2)));
}

#[test]
fn pull_refreshes_listeners_only_with_force_recreate() {
    for (pull, force_recreate, expected) in [
        (false, true, ImageRefresh::None),
        (true, false, ImageRefresh::Routers),
        (true, true, ImageRefresh::All),
    ] {
        let mut options = UpOptions {
            force_recreate,
            ..UpOptions::default()
        };
        options.images.pull = pull;
        let plan = up(&file(WEB), &observation("shop", &[]), &options).unwrap();
        assert_eq!(settled(&plan).unwrap().refresh, expected);
    }
}

#[test]
fn routers_join_project_network_before_service_leaves_shared() {
    let mut former = spec(&up(&file(WEB), &observation("shop", &[]), &UpOptions::default()).unwrap());
    former.task_template.as_mut().unwrap().networks.as_mut().unwrap()[1].target = Some("shared".to_owned());
    let mut observed = observation("shop", &[former]);
    observed.networks.push(hoist_engine::observation::ObservedNetwork {
        id: "shared".to_owned(),
        name: "hoist-ingress".to_owned(),
        ..Default::default()
    });
    let plan = up(&file(WEB), &observed, &UpOptions::default()).unwrap();
    let update = plan
        .steps
        .iter()
        .find(|step| matches!(step.action, Action::UpdateService { .. }));
    let mut before = update.unwrap().after.iter().map(|index| &plan.steps[*index].action);
    assert!(before.any(|action| matches!(action, Action::SettleIngress { .. })));
}

const AUTOMATIC: &str = "  web: {image: 'shop:1', x-ingress: {port: 8000, host: shop.example.org, tls: auto}}\n";

fn on_machines(services: &str) -> String {
    file(services).replace("count: 1, local: {}", "ssh: [192.0.2.1]")
}

fn first_up(text: &str) -> Result<Plan, Vec<String>> {
    up(text, &observation("shop", &[]), &UpOptions::default())
}

fn has_note(plan: &Plan, text: &str) -> bool {
    plan.notes.iter().any(|note| note.message.contains(text))
}

#[test]
fn labels_keep_their_recorded_formats() {
    let label = |services| spec(&first_up(&on_machines(services)).unwrap()).labels.unwrap()[labels::INGRESS].clone();
    assert_eq!(
        label(WEB),
        r#"[{"port":8000,"listen":80,"protocol":"http","hosts":["shop.example.org"],"drain":45}]"#
    );
    let second = concat!(
        r#"{"format":2,"routes":[{"port":8000,"listen":443,"protocol":"http","hosts":["shop.example.org"],"#,
        r#""automatic_tls":true,"issuer":{"directory":"https://acme-v02.api.letsencrypt.org/directory","#,
        r#""email":null,"ca":null}}]}"#
    );
    assert_eq!(label(AUTOMATIC), second);
}

#[test]
fn local_hosts_call_no_public_ca() {
    for pool in ["", "x-pool: {acme: {directory: 'https://public.example.org'}}"] {
        let plan = first_up(&(file(AUTOMATIC) + pool)).unwrap();
        assert!(!settled(&plan).unwrap().needs_program && has_note(&plan, "self-signed"));
        assert!(
            settled(&first_up(&(on_machines(AUTOMATIC) + pool)).unwrap())
                .unwrap()
                .needs_program
        );
    }
}

#[test]
fn obstacles_on_port_80_are_named() {
    let with = |more: &str| first_up(&(on_machines(AUTOMATIC) + more));
    let narrow = "x-pool: {firewall: true, allow: [192.0.2.0/24], publish_to: [192.0.2.0/24]}";
    assert_eq!(
        ["", narrow].map(|more| has_note(&with(more).unwrap(), "locks the CA out")),
        [false, true]
    );
    let hides = |route| {
        has_note(
            &with(&format!("  b: {{image: b, x-ingress: {{port: 1, {route}}}}}")).unwrap(),
            "does not redirect",
        )
    };
    assert_eq!(
        ["", "host: '*.example.org'", "host: b.org", "path: /b"].map(hides),
        [true, true, false, false]
    );
    for other in ["ports: ['80:80']", "x-ingress: {port: 80, protocol: tcp}"] {
        assert!(with(&format!("  b: {{image: b, {other}}}")).unwrap_err()[0].contains("`tls: auto`"));
    }
}

#[test]
fn path_with_a_star_is_refused() {
    let errors = first_up(&file("  web: {image: a, x-ingress: {port: 80, path: /api/*}}")).unwrap_err();
    assert!(errors[0].contains("`*` is no wildcard"), "{errors:?}");
}

#[test]
fn loss_of_an_own_certificate_is_announced() {
    let own = spec(&first_up(&on_machines(&AUTOMATIC.replace("auto", "{cert: a.pem}"))).unwrap());
    let plan = up(
        &on_machines(AUTOMATIC),
        &observation("shop", &[own]),
        &UpOptions::default(),
    )
    .unwrap();
    assert!(settled(&plan).unwrap().outages[0].starts_with("clients refuse shop.example.org"));
}
