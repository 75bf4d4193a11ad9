//! Chooses the nodes of tasks (SwarmKit: `manager/scheduler`).

use std::collections::BTreeMap;

use serde_json::Value;

use super::constraints::NodeConstraint;
use super::nodes::SimulatedNode;
use super::tasks::SimulatedTask;
use crate::fields::Fields;
use crate::state::State;
use crate::state::containers::PROCESSORS;
use crate::state::system::MEMORY;

/// The filter that rejects a node for a task, in the order in which Swarm applies the filters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SchedulingFilter {
    Unavailable,
    Resources,
    Constraints,
    Platform,
    Port,
    Replicas,
}

impl SchedulingFilter {
    /// Returns Swarm's message for a number of rejected nodes.
    fn explain(self, nodes: usize) -> String {
        let s = if nodes == 1 { "" } else { "s" };
        match self {
            SchedulingFilter::Unavailable => format!("{nodes} node{s} not available for new tasks"),
            SchedulingFilter::Resources => format!("insufficient resources on {nodes} node{s}"),
            SchedulingFilter::Constraints => format!("scheduling constraints not satisfied on {nodes} node{s}"),
            SchedulingFilter::Platform => format!("unsupported platform on {nodes} node{s}"),
            SchedulingFilter::Port => format!("host-mode port already in use on {nodes} node{s}"),
            SchedulingFilter::Replicas => "max replicas per node limit exceed".to_owned(),
        }
    }
}

impl State {
    /// Returns whether a node satisfies the constraints of a task template.
    pub(super) fn satisfies(&self, id: &str, node: &SimulatedNode, template: &Value) -> bool {
        let constraints = template["Placement"].texts("Constraints");
        constraints
            .filter_map(|text| NodeConstraint::parse(text).ok())
            .all(|constraint| {
                let label = |prefix: &str| {
                    let (start, name) = constraint.key.split_at_checked(prefix.len())?;
                    start.eq_ignore_ascii_case(prefix).then_some(name)
                };
                match constraint.key.to_ascii_lowercase().as_str() {
                    "node.id" => constraint.accepts(id),
                    "node.hostname" => constraint.accepts(self.hostname(node)),
                    "node.ip" => constraint.accepts(&node.address()),
                    "node.role" => constraint.accepts(node.spec.text("Role")),
                    "node.platform.os" => constraint.accepts("linux"),
                    "node.platform.arch" => constraint.accepts(&self.hosts[node.host].architecture),
                    _ => match (label("node.labels."), label("engine.labels.")) {
                        (Some(name), _) => constraint.accepts(node.spec["Labels"].text(name)),
                        (None, Some(_)) => constraint.accepts(""),
                        (None, None) => false,
                    },
                }
            })
    }

    /// Returns the node with the fewest tasks of a service among those that are eligible for a new
    /// task.
    ///
    /// # Errors
    ///
    /// Explains why no node is eligible, as Swarm does.
    pub(super) fn choose_node(&self, service: &str, template: &Value, ports: &[Value]) -> Result<String, String> {
        let Some(cluster) = &self.cluster else {
            return Err("no suitable node".to_owned());
        };
        let mut obstacles: BTreeMap<SchedulingFilter, usize> = BTreeMap::new();
        let mut fitting = Vec::new();
        for (id, node) in &cluster.nodes {
            match self.obstacle(id, node, service, template, ports) {
                Some(obstacle) => *obstacles.entry(obstacle).or_default() += 1,
                None => fitting.push((id, node)),
            }
        }
        let spread = template["Placement"].items("Preferences").first();
        let descriptor = spread.map_or("", |preference| preference["Spread"].text("SpreadDescriptor"));
        let label = |node: &SimulatedNode| match descriptor.strip_prefix("node.labels.") {
            Some(name) => node.spec["Labels"].text(name).to_owned(),
            None => String::new(),
        };
        let tasks = |own: &dyn Fn(&str) -> bool| {
            let active = cluster
                .tasks
                .values()
                .filter(|task| task.is_active() && task.service == service);
            active.filter(|task| task.node.as_deref().is_some_and(own)).count()
        };
        // Each service begins with another node. Swarm would compare the numbers of all tasks, but
        // then the placement would depend on the order in which services are created.
        let name = cluster.services[service].spec.text("Name");
        let first = name
            .bytes()
            .fold(0, |sum: usize, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        let load = |id: &String, node: &SimulatedNode| {
            let group = label(node);
            let same_group = |other: &str| cluster.nodes.get(other).is_some_and(|other| label(other) == group);
            let itself = |other: &str| other == id;
            let turn = (node.host + first) % cluster.nodes.len();
            (tasks(&same_group), tasks(&itself), turn)
        };
        match fitting.into_iter().min_by_key(|(id, node)| load(id, node)) {
            Some((id, _)) => Ok(id.clone()),
            None => {
                let mut obstacles: Vec<(SchedulingFilter, usize)> = obstacles.into_iter().collect();
                obstacles.sort_by_key(|(_, nodes)| std::cmp::Reverse(*nodes));
                let reasons = obstacles.iter().map(|(obstacle, nodes)| obstacle.explain(*nodes));
                let reasons: Vec<String> = reasons.collect();
                Err(format!("no suitable node ({})", reasons.join("; ")))
            }
        }
    }

    /// Checks the node that a task of a global service is meant for.
    pub(super) fn check_node(&self, id: &str, task: &SimulatedTask) -> Result<(), String> {
        let obstacle = match self.formed().nodes.get(id) {
            Some(node) => self.obstacle(id, node, &task.service, &task.template, &task.ports),
            None => Some(SchedulingFilter::Unavailable),
        };
        obstacle.map_or(Ok(()), |obstacle| Err(obstacle.explain(1)))
    }

    fn obstacle(
        &self,
        id: &str,
        node: &SimulatedNode,
        service: &str,
        template: &Value,
        ports: &[Value],
    ) -> Option<SchedulingFilter> {
        let cluster = self.cluster.as_ref()?;
        let placement = &template["Placement"];
        let here = || {
            // A task holds its resources and ports until it has ended.
            let assigned = cluster.tasks.values().filter(|task| task.may_run());
            assigned.filter(|task| task.node.as_deref() == Some(id))
        };
        let reserved = |template: &Value, name: &str| template["Resources"]["Reservations"].number(name);
        let exceeds = |name: &str, total: i64| {
            let wanted = reserved(template, name);
            let used: i64 = here().map(|task| reserved(&task.template, name)).sum();
            wanted > 0 && wanted + used > total
        };
        let offers = |wanted: &Value| {
            let wanted = &wanted["DiscreteResourceSpec"];
            let offered = self.hosts[node.host].resources.get(wanted.text("Kind")).copied();
            offered.unwrap_or_default() >= wanted.number("Value")
        };
        let generic = template["Resources"]["Reservations"].items("GenericResources");
        let takes = |port: &&Value| port.text("PublishMode") == "host" && port.number("PublishedPort") > 0;
        let same = |one: &Value, other: &Value| {
            one["PublishedPort"] == other["PublishedPort"] && one["Protocol"] == other["Protocol"]
        };
        let port_taken = ports
            .iter()
            .filter(takes)
            .any(|port| here().any(|task| task.ports.iter().filter(takes).any(|taken| same(port, taken))));
        let most = placement.number("MaxReplicas");
        let own = here()
            .filter(|task| task.is_wanted() && task.service == service)
            .count();
        let platforms = placement.items("Platforms");
        let runs_here = |platform: &Value| {
            ["", "linux"].contains(&platform.text("OS"))
                && ["", "x86_64", "amd64"].contains(&platform.text("Architecture"))
        };
        let obstacles = [
            (!node.is_available(), SchedulingFilter::Unavailable),
            (
                exceeds("NanoCPUs", PROCESSORS * 1_000_000_000)
                    || exceeds("MemoryBytes", MEMORY)
                    || !generic.iter().all(offers),
                SchedulingFilter::Resources,
            ),
            (!self.satisfies(id, node, template), SchedulingFilter::Constraints),
            (
                !platforms.is_empty() && !platforms.iter().any(runs_here),
                SchedulingFilter::Platform,
            ),
            (port_taken, SchedulingFilter::Port),
            (
                most > 0 && own >= usize::try_from(most).unwrap_or(usize::MAX),
                SchedulingFilter::Replicas,
            ),
        ];
        obstacles
            .into_iter()
            .find_map(|(holds, obstacle)| holds.then_some(obstacle))
    }
}
