//! Deploys projects to a simulation with Hoist's own code: observe, plan, execute.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hoist::deploy::event::{Event, Events};
use hoist::deploy::hosts::preflight::Preflight;
use hoist::deploy::state::contents::Contents;
use hoist::deploy::steps::execute::execute;
use hoist::deploy::{DeployError, Deployment, Operator};
use hoist::hosts::UnknownHostKeys;
use hoist::hosts::openstack::CloudInputs;
use hoist::plan::resources::images;
use hoist::plan::{self, DownPlanOptions, Intent, Plan, PlanError, Situation, UpOptions};
use hoist_compose::{LoadRequest, Project, Stages};
use hoist_engine::error::cause_chain;
use hoist_engine::observation::PathContent;
use hoist_engine::{Endpoint, Engine, EngineError, Logins, observe};
use hoist_simulated_engine::Simulation;

/// Time limit for each service. Replicas of a simulation start at once, but the machine may be
/// busy.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(60);

/// Why a project was not deployed.
#[derive(Debug)]
pub enum Failure {
    Observe(EngineError),
    Plan(Vec<PlanError>),
    Execute(DeployError),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Observe(error) => f.write_str(&cause_chain(error)),
            Failure::Plan(errors) => errors.iter().try_for_each(|error| writeln!(f, "{error}")),
            Failure::Execute(DeployError::Steps { failed, .. }) => {
                let mut failed = failed.iter();
                failed.try_for_each(|step| writeln!(f, "{}: {}", step.subject, cause_chain(&step.error)))
            }
            Failure::Execute(DeployError::Plan(errors)) => {
                errors.iter().try_for_each(|one| writeln!(f, "{}", one.error))
            }
            Failure::Execute(error) => f.write_str(&cause_chain(error)),
        }
    }
}

/// Deploys the project `shop` with this Compose file. Returns the executed plan.
///
/// A deployment mostly waits, so a test should run several at once. If there are too many for the
/// processors, an engine does not answer within Hoist's time limit.
pub async fn up(simulation: &Simulation, compose: &str) -> Result<Plan, Failure> {
    up_with(simulation, compose, &UpOptions::default()).await
}

/// Deploys the project like `hoist up` with these options.
pub async fn up_with(simulation: &Simulation, compose: &str, options: &UpOptions) -> Result<Plan, Failure> {
    up_as(simulation, compose, options, &operator()).await
}

/// Deploys the project with this time limit for each step.
pub async fn up_within(simulation: &Simulation, compose: &str, service_timeout: Duration) -> Result<Plan, Failure> {
    let operator = Operator {
        service_timeout,
        ..operator()
    };
    up_as(simulation, compose, &UpOptions::default(), &operator).await
}

/// Deploys the project with these options and settings.
pub async fn up_as(
    simulation: &Simulation,
    compose: &str,
    options: &UpOptions,
    operator: &Operator,
) -> Result<Plan, Failure> {
    let project = Arc::new(load(compose));
    let contents = Arc::new(contents_of(&project));
    let builder = builder(simulation);
    let plan = try_plan(simulation, builder.as_ref(), &project, &contents, options).await?;
    let deployment = Deployment::new(project, operator, simulation.engines(), builder, contents);
    execute(&plan, &deployment).await.map_err(Failure::Execute)?;
    Ok(plan)
}

/// Removes the project like `hoist down`. Returns the warnings.
pub async fn down(simulation: &Simulation, compose: &str) -> Result<Vec<String>, Failure> {
    let project = Arc::new(load(compose));
    let observed = observe(&simulation.engines(), &project.name, &[], None).await;
    let plan = plan::down(
        &project,
        &observed.map_err(Failure::Observe)?,
        &DownPlanOptions::default(),
    );
    let warnings = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&warnings);
    let operator = Operator {
        service_timeout: Duration::from_secs(8),
        events: Events::new(move |event| {
            if let Event::Warning { message, .. } = event {
                heard.lock().unwrap().push(message);
            }
        }),
        ..operator()
    };
    let deployment = Deployment::new(project, &operator, simulation.engines(), None, Arc::default());
    execute(&plan, &deployment).await.map_err(Failure::Execute)?;
    Ok(warnings.lock().unwrap().clone())
}

/// Plans the deployment of the project without changing anything.
pub async fn plan(simulation: &Simulation, compose: &str) -> Plan {
    plan_with(simulation, builder(simulation).as_ref(), compose).await
}

/// Plans the deployment for an operator who has this engine.
pub async fn plan_with(simulation: &Simulation, builder: Option<&Engine>, compose: &str) -> Plan {
    let project = load(compose);
    let contents = contents_of(&project);
    let options = UpOptions::default();
    try_plan(simulation, builder, &project, &contents, &options)
        .await
        .unwrap()
}

/// Plans the deployment of the project, and checks the plan's requirements on the hosts.
pub async fn check(simulation: &Simulation, compose: &str) -> Result<(), Failure> {
    let (project, engines) = (load(compose), simulation.engines());
    let plan = plan(simulation, compose).await;
    let observed = observe(&engines, &project.name, &images::names(&project), None).await;
    let preflight = Preflight {
        operator: &operator(),
        engines: &engines,
        hosts: &[],
        builder: None,
    };
    let checked = preflight
        .check(&project, &observed.map_err(Failure::Observe)?, plan)
        .await;
    checked.map(drop).map_err(Failure::Execute)
}

async fn try_plan(
    simulation: &Simulation,
    builder: Option<&Engine>,
    project: &Project,
    contents: &Contents,
    options: &UpOptions,
) -> Result<Plan, Failure> {
    let names = images::names(project);
    let observed = observe(&simulation.engines(), &project.name, &names, builder).await;
    let mut observed = observed.map_err(Failure::Observe)?;
    // The containers of these tests write nothing.
    for record in observed
        .data_records
        .iter()
        .filter(|record| plan::data::is_path(&record.name))
    {
        let empty = record.holders.keys().map(|host| (host.clone(), PathContent::Empty));
        observed.paths.insert(record.name.clone(), empty.collect());
    }
    let situation = Situation {
        observed: &observed,
        builder: builder.map(|builder| builder.name.as_str()),
        configs: &contents.config_digests,
        secrets: &contents.secret_digests,
    };
    plan::up(project, situation, &Intent::from(options)).map_err(Failure::Plan)
}

/// Returns the engine of the operator's machine. Without a pool, it is the only one.
fn builder(simulation: &Simulation) -> Option<Engine> {
    let engines = simulation.engines();
    match engines.manager {
        Some(_) => None,
        None => engines.hosts.into_values().next(),
    }
}

fn load(compose: &str) -> Project {
    load_as("shop", compose)
}

pub fn load_as(name: &str, compose: &str) -> Project {
    load_from(Path::new("/srv/shop"), Path::new("compose.yaml"), name, compose)
}

/// Loads `compose` as the content of `file`, for a project in `directory`.
pub fn load_from(directory: &Path, file: &Path, name: &str, compose: &str) -> Project {
    let read = |_: &Path| Err(std::io::ErrorKind::NotFound.into());
    let request = LoadRequest {
        files: vec![(file.to_owned(), compose.to_owned())],
        directory: directory.to_owned(),
        name: Some(name.to_owned()),
        environment: ["PASSWORD", "KEY", "OTHER"]
            .map(|name| (name.to_owned(), format!("value of {name}")))
            .into_iter()
            .chain([("TOKEN".to_owned(), "token".to_owned())])
            .collect(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: Stages::default(),
        read: &read,
    };
    match hoist_compose::load(&request) {
        Ok(loaded) => loaded.project,
        Err(found) => panic!("{found:?}"),
    }
}

fn contents_of(project: &Project) -> Contents {
    Contents::read(project).unwrap().with_digests(b"key of the tests")
}

pub fn operator() -> Operator {
    let nowhere = PathBuf::from("/nonexistent/hoist-simulation");
    let socket = nowhere.join("docker.sock");
    Operator {
        user: "ann".to_owned(),
        machine: "desk".to_owned(),
        wait_for_lock: false,
        state: nowhere.clone(),
        runtime: nowhere.clone(),
        context: Ok(("default".to_owned(), Endpoint::Unix { socket })),
        docker_config: nowhere.clone(),
        credentials: Arc::new(Logins::new(nowhere.join("config.json"), None, |problem| {
            panic!("{problem}")
        })),
        build_environment: Default::default(),
        unknown_host_keys: UnknownHostKeys::Refuse,
        adopt: false,
        relay: false,
        ca_access: Default::default(),
        clouds: CloudInputs {
            ask_password: None,
            variables: BTreeMap::new(),
            directory: nowhere,
        },
        read_only: false,
        parallel: 24,
        ssh_timeout: SERVICE_TIMEOUT,
        service_timeout: SERVICE_TIMEOUT,
        events: Events::new(|_| {}),
        interrupt: Default::default(),
        audit: Default::default(),
        read_ahead: Default::default(),
    }
}
