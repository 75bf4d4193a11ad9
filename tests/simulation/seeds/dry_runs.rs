//! Compares what a dry run announces with what the command then changes on the engines.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use hoist::deploy::commands::{
    down, history, in_service, manage_hosts, move_volume, plan_up, rebalance, rolling_upgrade,
};
use hoist::deploy::{DeployError, Operator};
use hoist::plan::operations::in_service::Decision;
use hoist::plan::{Action, Plan};
use hoist_engine::labels;
use hoist_simulated_engine::{State, VirtualPool};
use serde_json::{Value, json};

use super::commands::{self, Command, Invocation, web_to_next};
use super::files::HOSTS;
use super::observed::{items, of_cluster, text};
use super::whole_change::{Calls, Printed};

const INGRESS: &str = "the ingress";

/// What a dry run has announced, by titles such as `service web`.
#[derive(Default)]
struct Announced {
    /// Each of these must change.
    certain: BTreeSet<String>,
    /// These change only if they need to, such as a service that the command waits for.
    possible: BTreeSet<String>,
    printed: Printed,
}

/// A dry run, and the objects at its time.
pub struct DryRun {
    announced: Result<Announced, DeployError>,
    before: BTreeMap<String, Vec<Value>>,
    has_changed_objects: bool,
    own_calls: Option<String>,
    later_calls: Calls,
}

impl DryRun {
    /// Returns `None` if the command is not one of the pipeline, or has no dry run.
    pub async fn of(invocation: &Invocation, pool: &VirtualPool, state: &Path) -> Option<DryRun> {
        let (before, operator) = (pool.with(objects), invocation.operator(state));
        let (planning, calls) = (Box::pin(announced(invocation, &operator)), Calls::of(pool));
        let announced = pool.client("dry run").run(planning).await?.transpose()?;
        Some(DryRun {
            announced,
            has_changed_objects: without_tasks(before.clone()) != without_tasks(pool.with(objects)),
            before,
            own_calls: calls.in_dry_run(),
            later_calls: Calls::of(pool),
        })
    }

    /// Describes the calls of the dry run, and those since then that lack a printed step or the lock.
    pub fn outside_plan(&self) -> Option<String> {
        let outside = || self.later_calls.outside(&self.announced.as_ref().ok()?.printed);
        self.own_calls
            .clone()
            .or_else(outside)
            .or(self.later_calls.without_lock())
    }

    /// Describes how the changes since the dry run differ from it.
    pub fn difference(&self, pool: &VirtualPool) -> Option<String> {
        let Announced { certain, possible, .. } = match &self.announced {
            _ if self.has_changed_objects => return Some("the dry run has changed objects".to_owned()),
            Ok(announced) => announced,
            Err(error) => return Some(format!("the dry run has failed: {error}")),
        };
        let (before, after) = (&self.before, pool.with(objects));
        // A config or secret goes with the last revision that needs it.
        let is_pruned =
            |title: &str| title.starts_with("object ") && !after.contains_key(title) && !certain.contains(title);
        // An engine creates a volume for the first replica that mounts it.
        let is_implied =
            |title: &String| title.starts_with("volume ") && !before.contains_key(title) && !certain.contains(title);
        let titles = before.keys().chain(after.keys());
        let changed =
            titles.filter(|title| before.get(*title) != after.get(*title) && !is_pruned(title) && !is_implied(title));
        // The step for the ingress removes the network of a project without routes, and its own volume.
        let is_of_ingress = |title: &&String| {
            (title.starts_with("network hoist-ingress") || *title == "volume hoist-ingress")
                && !after.contains_key(*title)
                && possible.contains(INGRESS)
                && !certain.contains(*title)
        };
        let changed: BTreeSet<String> = changed.filter(|title| !is_of_ingress(title)).cloned().collect();
        let (unplanned, left) = (&(&changed - certain) - possible, certain - &changed);
        (!unplanned.is_empty() || !left.is_empty()).then(|| format!("not planned: {unplanned:?}; not done: {left:?}"))
    }
}

async fn announced(invocation: &Invocation, operator: &Operator) -> Result<Option<Announced>, DeployError> {
    let (project, command) = (commands::project(invocation.file), invocation.command);
    let decide = async |decision| {
        let planned = in_service::planned(&project, operator, decision, &[]).await?;
        Ok::<_, DeployError>((planned.plan, planned.services))
    };
    let only_steps = |plan| (plan, BTreeSet::new());
    let (plan, services) = match (command, command.intent()) {
        (_, Some(intent)) => only_steps(plan_up::plan(&project, operator, &intent, |_| {}).await?),
        (Command::RollbackTo(number), _) => only_steps(history::planned(&project, operator, number.into()).await?),
        (Command::Down | Command::DownWithImages, _) => {
            only_steps(down::plan(&project, operator, &command.down_options()).await?)
        }
        (Command::Confirm, _) => decide(Decision::Confirm).await?,
        (Command::Rollback, _) => decide(Decision::RollBack).await?,
        (Command::Resume, _) => decide(Decision::Resume).await?,
        (Command::Upgrade | Command::UpgradeAndCleanUp, _) => {
            let planned = rolling_upgrade::planned(&project, operator, &web_to_next(command)).await?;
            (planned.plan, planned.services)
        }
        (Command::Rebalance, _) => (
            Plan::default(),
            rebalance::planned(&project, operator, &[]).await?.services,
        ),
        (Command::MoveVolume(host), _) => {
            let planned = move_volume::planned(&project, operator, "data", host).await?;
            let mut announced = Announced::default();
            announced
                .possible
                .extend(planned.services.iter().map(|name| format!("service {name}")));
            announced
                .possible
                .extend(planned.volumes.iter().map(|one| format!("volume {}", one.name)));
            announced.printed.sequence.extend(planned.services);
            return Ok(Some(announced));
        }
        (Command::Drain(host), _) => {
            let planned = manage_hosts::planned_drain(&project, operator, &[host.to_owned()]).await?;
            let moves = planned.sequence.iter().flat_map(|(_, effects)| &effects.moves);
            let own = moves.filter_map(|one| Some(one.service.strip_prefix("shop_")?.to_owned()));
            let services = own.chain(planned.services).collect();
            (planned.plan, services)
        }
        (Command::Activate(host), _) => {
            let plan = manage_hosts::NodeRequest::Activate(&[host.to_owned()])
                .planned(&project, operator)
                .await?;
            let mut announced = Announced {
                printed: Printed::of(&plan),
                ..Announced::default()
            };
            // Swarm starts the replicas of global services.
            announced.possible.insert("service agent".to_owned());
            return Ok(Some(announced));
        }
        _ => return Ok(None),
    };
    let mut announced = of_steps(&plan);
    if !services.is_empty() {
        // Routes follow their services.
        announced.possible.insert(INGRESS.to_owned());
    }
    announced
        .certain
        .extend(services.iter().map(|name| format!("service {name}")));
    announced.printed = Printed::of(&plan);
    announced.printed.sequence = services;
    Ok(Some(announced))
}

fn of_steps(plan: &Plan) -> Announced {
    let mut all = Announced::default();
    for step in &plan.steps {
        let title = match &step.action {
            Action::AwaitService { service, .. } => {
                all.possible.insert(format!("service {}", service.service));
                continue;
            }
            Action::AwaitDependency { .. } => continue,
            Action::RemoveService { name, .. } if name.starts_with("hoist-trial-") => format!("service {name}"),
            Action::CreateNetwork { network } => format!("network {}", network.name),
            Action::RemoveNetwork { name, .. } => format!("network {name}"),
            Action::CreateVolume { volume } => format!("volume {}", volume.name),
            Action::RemoveVolume { name, .. } => format!("volume {name}"),
            Action::CreateObject { object } => format!("object {}", object.name),
            Action::RemoveObject { name, .. } if name.starts_with("shop_") => format!("object {name}"),
            Action::SettleIngress { .. } => {
                all.possible.insert(INGRESS.to_owned());
                continue;
            }
            other => match other.service() {
                Some(service) => format!("service {service}"),
                None => continue,
            },
        };
        all.certain.insert(title);
    }
    all
}

/// Swarm itself replaces tasks that fail.
fn without_tasks(mut all: BTreeMap<String, Vec<Value>>) -> BTreeMap<String, Vec<Value>> {
    for (_, values) in all.iter_mut().filter(|(title, _)| title.starts_with("service ")) {
        values.retain(|value| !value.is_string());
    }
    all
}

/// Returns what commands change of `shop` and the ingress, by title.
fn objects(state: &mut State) -> BTreeMap<String, Vec<Value>> {
    let mut all: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    let mut add = |title, value| all.entry(title).or_default().push(value);
    let mut of_swarm = |target| items(of_cluster(state, target).unwrap_or_default());
    let mut with_tasks = BTreeMap::new();
    for found in of_swarm("/services") {
        let (spec, name) = (&found["Spec"], text(&found["Spec"]["Name"]));
        match name.strip_prefix("shop_") {
            Some(own) => {
                add(format!("service {own}"), spec.clone());
                with_tasks.insert(text(&found["ID"]), own.to_owned());
            }
            None if name.starts_with("hoist-ingress") => add(INGRESS.to_owned(), spec.clone()),
            None if name.starts_with("hoist-trial-") => add(format!("service {name}"), spec.clone()),
            None => {}
        }
    }
    for task in of_swarm("/tasks")
        .iter()
        .filter(|task| task["DesiredState"] == "running")
    {
        if let Some(own) = with_tasks.get(&text(&task["ServiceID"])) {
            add(format!("service {own}"), task["ID"].clone());
        }
    }
    for found in ["/configs", "/secrets"].into_iter().flat_map(&mut of_swarm) {
        let name = text(&found["Spec"]["Name"]);
        if name.starts_with("shop_") {
            add(format!("object {name}"), found["ID"].clone());
        }
    }
    for found in of_swarm("/networks")
        .iter()
        .filter(|found| text(&found["Name"]).contains("shop_"))
    {
        add(format!("network {}", text(&found["Name"])), found["Id"].clone());
    }
    for host in HOSTS {
        let mut ask = |target: &str| state.send(host, "GET", target, &Value::Null).unwrap_or_default();
        for found in items(ask("/containers/json?all=1")) {
            let own = &found["Labels"];
            if own[labels::PROJECT] == "shop" && own[labels::TASK].is_null() {
                let title = format!("service {}", text(&own[labels::SERVICE]));
                // A job that runs again has exited both before and afterwards.
                let last_run = (found["State"] == "exited")
                    .then(|| ask(&format!("/containers/{}/json", text(&found["Id"])))["State"]["StartedAt"].take());
                add(title, json!([found["Id"], found["Names"], found["State"], last_run]));
            }
        }
        for found in items(ask("/volumes")["Volumes"].take()) {
            add(format!("volume {}", text(&found["Name"])), host.into());
        }
    }
    all.values_mut().for_each(|values| values.sort_by_key(Value::to_string));
    all
}
