//! Counts the further replicas of a Swarm service for which hosts have capacity, next to those of all projects.

use crate::placement::Reservation;
use hoist_engine::models::{EndpointPortConfig, EndpointPortConfigPublishModeEnum::HOST};
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedTask};

/// Returns their number, and what limits it. Counts no further than the number of `tasks`.
pub(super) fn for_replicas(
    service: &ObservedService,
    nodes: &[&ObservedNode],
    services: &[ObservedService],
    tasks: &[ObservedTask],
) -> (u64, Option<String>) {
    let template = service.spec.task_template.as_ref();
    let wanted = template.map(Reservation::of_task).unwrap_or_default();
    let most = template
        .and_then(|own| own.placement.as_ref()?.max_replicas)
        .filter(|most| *most > 0);
    let (mut free, mut limit) = (0, None);
    for node in nodes {
        let here = tasks
            .iter()
            .filter(|task| super::runs(task) && task.node_id.as_ref() == Some(&node.id));
        let mut users = Vec::from_iter(
            here.clone()
                .filter_map(|task| services.iter().find(|own| own.id == task.service_id)),
        );
        let mut reserved = Reservation::default();
        here.filter_map(|task| task.spec.as_deref())
            .for_each(|own| reserved.add(&Reservation::of_task(own)));
        while free < tasks.len() as u64 {
            let is_taken = |port: &&EndpointPortConfig| {
                let mut taken = users.iter().flat_map(|own| host_ports(own));
                taken.any(|own| (own.published_port, own.protocol) == (port.published_port, port.protocol))
            };
            let count = users.iter().filter(|own| own.id == service.id).count() as u64;
            let obstacle = if let Some(number) = host_ports(service).find(is_taken).and_then(|own| own.published_port) {
                format!("each replica publishes host port {number}, and no other host has it free")
            } else if let Some(most) = most.filter(|most| count >= most.unsigned_abs()) {
                format!("no capacity on the other hosts (`max_replicas_per_node: {most}`)")
            } else if let Err(reason) = reserved.check_capacity(node, &wanted) {
                format!("no capacity on the other hosts ({} {reason})", node.host_name())
            } else {
                free += 1;
                users.push(service);
                reserved.add(&wanted);
                continue;
            };
            limit.get_or_insert(obstacle);
            break;
        }
    }
    (free, limit)
}

fn host_ports(service: &ObservedService) -> impl Iterator<Item = &EndpointPortConfig> {
    let all = service
        .spec
        .endpoint_spec
        .iter()
        .flat_map(|own| own.ports.iter().flatten());
    all.filter(|port| port.publish_mode == Some(HOST) && port.published_port.is_some_and(|number| number > 0))
}
