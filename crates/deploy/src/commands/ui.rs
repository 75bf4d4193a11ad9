//! Reads the summaries of all projects of a pool or an engine again and again, for `hoist ui`.

mod load;
mod replicas;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};

pub use self::load::{HostLoad, LoadMeter};
pub use self::replicas::{LiveReplica, ReplicaCondition};
use crate::commands::lists::HostStatus;
use crate::commands::projects::without_file;
use crate::commands::status::{self, Details};
use crate::commands::traffic;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::{Pool, PoolSurvey};
use hoist_compose::Project;
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, Observation, labels, observe};
use hoist_plan::problem::{Problem, Severity};
use hoist_plan::shell::word;
use hoist_plan::swarm::replicas::Replicas;

/// All projects at one time.
pub struct Overview {
    /// That of the file is the first.
    pub projects: Vec<Details>,
    /// On one engine, that engine.
    pub hosts: Vec<HostStatus>,
    /// Each with its project, the most urgent first. Those of the pool appear once.
    pub problems: Vec<(String, Problem)>,
}

impl Overview {
    /// Returns the engines that have figures of routes and hosts.
    pub fn traffic_sources(&self, pool: &Pool) -> Option<hoist_engine::Engines> {
        traffic::sources(&pool.engines, &self.projects[0].observed)
    }

    /// Adds the problems that these figures show.
    pub fn add_traffic(&mut self, figures: &hoist_engine::traffic::Figures) {
        for (index, Details { summary, observed, .. }) in self.projects.iter_mut().enumerate() {
            let (name, found) = (&summary.project, traffic::of_routes(figures, observed));
            let found = match index {
                0 => [traffic::of_hosts(figures, observed), found].concat(),
                _ => found.into_iter().map(|one| for_other_project(one, name)).collect(),
            };
            self.problems
                .extend(found.iter().map(|one| (name.clone(), one.clone())));
            summary.problems.extend(found);
        }
        self.problems
            .sort_by_key(|(_, problem)| std::cmp::Reverse(problem.severity));
    }

    /// Adds the warning that no new [`Connection`] can be opened.
    pub fn note_old_connection(&mut self, reason: &str) {
        let problem = Problem::new(
            Severity::Warning,
            "pool",
            format!("the list of hosts is not updated: {reason}"),
            "hoist hosts ls",
        );
        let place = self
            .problems
            .partition_point(|(_, one)| one.severity > problem.severity);
        self.problems
            .insert(place, (self.projects[0].summary.project.clone(), problem));
    }
}

/// Open connections to the engines. New hosts and addresses need new ones.
pub struct Connection {
    survey: Option<PoolSurvey>,
    /// The projects that have containers. The cluster does not know these.
    with_containers: BTreeSet<String>,
}

impl Connection {
    /// Asks the provider for the hosts, and connects to them.
    pub fn open<'a>(
        project: &'a Project,
        operator: &'a Operator,
    ) -> BoxFuture<'a, Result<Arc<Connection>, DeployError>> {
        Box::pin(async move {
            let (survey, mut with_containers) = (status::survey(project, operator).await?, BTreeSet::new());
            if let Ok(pool) = status::pool_of(project, operator, survey.as_ref()) {
                let (containers, _) =
                    observe::containers_by_engine(&pool.engines, &[labels::PROJECT, labels::SERVICE]).await;
                let own = containers
                    .into_iter()
                    .filter(|found| !found.labels.contains_key(labels::TASK));
                with_containers.extend(own.filter_map(|mut found| found.labels.remove(labels::PROJECT)));
            }
            Ok(Arc::new(Connection {
                survey,
                with_containers,
            }))
        })
    }

    /// Returns the engines, unless the cluster has no leader.
    pub fn pool(&self, project: &Project, operator: &Operator) -> Result<Pool, DeployError> {
        status::pool_of(project, operator, self.survey.as_ref())
    }

    /// Reads all projects. Another project that cannot be read is a problem, and no error.
    pub fn read<'a>(
        &'a self,
        project: &'a Project,
        operator: &'a Operator,
    ) -> BoxFuture<'a, Result<Overview, DeployError>> {
        Box::pin(async move {
            let own = status::read(project, operator, self.survey.as_ref()).await?;
            let in_cluster = own
                .observed
                .other_services
                .iter()
                .filter_map(|found| found.labels.get(labels::PROJECT));
            let names = BTreeSet::from_iter(
                in_cluster
                    .chain(&self.with_containers)
                    .filter(|name| **name != project.name),
            );
            let others = Vec::from_iter(names.into_iter().map(|name| without_file(name, project)));
            let answers = join_all(
                others
                    .iter()
                    .map(|other| status::read(other, operator, self.survey.as_ref())),
            )
            .await;
            let mut problems = Vec::from_iter(
                own.summary
                    .problems
                    .iter()
                    .map(|one| (project.name.clone(), one.clone())),
            );
            if let Some(manager) = self.survey.as_ref().and_then(|survey| survey.engines.manager.as_ref()) {
                let foreign = of_foreign_services(manager, &own.observed).await?;
                problems.extend(foreign.into_iter().map(|one| (project.name.clone(), one)));
            }
            let (hosts, mut projects) = (hosts(&own), vec![own]);
            for (Project { name, .. }, answer) in others.iter().zip(answers) {
                let mut found = match &answer {
                    // It has been removed since the connection was opened.
                    Ok(details) if details.rows.is_empty() && details.observed.services.is_empty() => continue,
                    Ok(details) => details.summary.problems.clone(),
                    Err(error) => vec![Problem::new(
                        Severity::Unknown,
                        "project",
                        cause_chain(error),
                        "hoist status",
                    )],
                };
                let is_of_pool =
                    |one: &Problem| one.subject == "pool" || hosts.iter().any(|host| host.name == one.subject);
                found.retain(|one| !(is_of_pool(one) && projects[0].summary.problems.contains(one)));
                problems.extend(
                    found
                        .into_iter()
                        .map(|one| (name.clone(), for_other_project(one, name))),
                );
                projects.extend(answer);
            }
            problems.sort_by_key(|(_, problem)| std::cmp::Reverse(problem.severity));
            Ok(Overview {
                projects,
                hosts,
                problems,
            })
        })
    }
}

/// Names the Swarm services of no project, such as those of `docker stack deploy`, with their replicas.
async fn of_foreign_services(manager: &Engine, observed: &Observation) -> Result<Vec<Problem>, DeployError> {
    let is_known = |key: &String| key == labels::PROJECT || key.starts_with(labels::OWN);
    let foreign = observed
        .other_services
        .iter()
        .filter(|found| !found.labels.keys().any(is_known));
    let tasks = manager
        .tasks_of(&Vec::from_iter(foreign.clone().map(|found| found.id.as_str())))
        .await?;
    let problems = foreign.map(|found| {
        let now = Replicas::of(&found.spec, tasks.iter().filter(|task| task.service_id == found.id));
        let (ready, wanted) = (
            now.running + now.completed,
            found.replicas.unwrap_or(now.current.max(1)),
        );
        let severity = match ready {
            _ if ready >= wanted => Severity::Note,
            0 => Severity::Error,
            _ => Severity::Warning,
        };
        let cause = format!("{ready} of {wanted} replicas are ready; Hoist has not deployed this service");
        let command = format!(
            "hoist hosts ssh {} sudo docker service ps {}",
            word(&manager.name),
            word(&found.name)
        );
        Problem::new(severity, &found.name, cause, command)
    });
    Ok(problems.collect())
}

/// With `-p`, a command that applies a file would give the other project the file of this one.
fn for_other_project(mut problem: Problem, name: &str) -> Problem {
    match problem.command.split(' ').nth(1) {
        Some("logs" | "ps" | "start" | "unpause" | "unlock") => {
            problem.command = problem
                .command
                .replacen("hoist", &format!("hoist -p {}", word(name)), 1)
        }
        _ => problem.cause += "; run the command in the folder of that project, with its `--env` if it has one",
    }
    problem
}

fn hosts(own: &Details) -> Vec<HostStatus> {
    let Some(engine) = &own.observed.engine else {
        return own.summary.hosts.clone();
    };
    vec![HostStatus {
        name: engine.clone(),
        group: String::new(),
        provider: "Docker context".to_owned(),
        address: String::new(),
        role: "engine".to_owned(),
        state: "ready".to_owned(),
        engine_version: own
            .observed
            .engine_version
            .iter()
            .map(|own| own.version.as_str())
            .collect(),
        labels: Vec::new(),
        replicas: own.rows.iter().filter(|row| row.is_ready()).count() as u64,
    }]
}
