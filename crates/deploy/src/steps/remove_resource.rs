//! Removes networks, volumes, configs and secrets once they are unused. Keeps those that something
//! else uses.
//!
//! The plan chooses the resources and already omits those that are known to be in use.

use std::time::Duration;

use tokio::time::Instant;

use crate::error::StepError;
use crate::event::{ResourceKind, ResourceProgress};
use crate::step_context::StepContext;
use hoist_engine::error::Logged;
use hoist_engine::observation::{ObservedContainer, ObservedService};
use hoist_engine::{Engine, EngineError, labels};

/// Interval between two attempts.
const PAUSE: Duration = Duration::from_millis(150);
/// How long an engine may need to release the resources of a removed container. If the resource is
/// still in use after this time, its user is determined.
const LETTING_GO: Duration = Duration::from_secs(3);
/// Interval between two attempts after that time.
const LONG_PAUSE: Duration = Duration::from_secs(1);
/// How long to wait if nothing uses a volume. An engine releases the volumes of a container after it
/// has stopped listing the container.
const UNUSED: Duration = Duration::from_secs(20);

/// Removes a network of one engine or of the whole cluster.
pub(crate) async fn network(context: &StepContext, host: Option<&str>, name: &str, id: &str) -> Result<(), StepError> {
    let (engine, what) = match host {
        Some(host) => (context.engine(host)?, RemovableResource::Network { id }),
        None => (context.manager()?, RemovableResource::ClusterNetwork { id }),
    };
    remove(context, engine, what, name).await
}

/// Removes a volume and its data.
pub(crate) async fn volume(context: &StepContext, host: &str, name: &str) -> Result<(), StepError> {
    remove(context, context.engine(host)?, RemovableResource::Volume { name }, name).await
}

/// Removes an anonymous volume, unless another container uses it (`volumes_from`). `mount` is its
/// name in messages: `CONTAINER:PATH`.
pub(crate) async fn anonymous_volume(
    context: &StepContext,
    host: &str,
    name: &str,
    mount: &str,
) -> Result<(), StepError> {
    match context.engine(host)?.remove_volume(name, false).await {
        Ok(()) => context
            .events
            .resource(ResourceKind::Volume, mount, ResourceProgress::Removed),
        Err(error) if error.is_in_use() || error.is_not_found() => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

#[derive(Clone, Copy)]
enum RemovableResource<'a> {
    Network { id: &'a str },
    ClusterNetwork { id: &'a str },
    Volume { name: &'a str },
}

impl RemovableResource<'_> {
    async fn remove(self, engine: &Engine) -> Result<(), EngineError> {
        match self {
            RemovableResource::Network { id } => engine.remove_network(id).await,
            RemovableResource::ClusterNetwork { id } => match engine.remove_network(id).await {
                // A manager without a leader says so too. The list of nodes waits for one.
                Err(error) if error.is_not_found() => {
                    engine.nodes().await?;
                    engine.remove_network(id).await
                }
                other => other,
            },
            RemovableResource::Volume { name } => engine.remove_volume(name, false).await,
        }
    }

    /// Returns the users of the resource. All users that this plan removes are already gone.
    async fn users(self, context: &StepContext, engine: &Engine) -> Result<Users, EngineError> {
        let containers = match self {
            RemovableResource::Network { id } => engine.containers_on_network(id).await?,
            RemovableResource::Volume { name } => engine.containers_with_volume(name).await?,
            RemovableResource::ClusterNetwork { id } => return users_in_cluster(context, engine, id).await,
        };
        let name = |container: &ObservedContainer| format!("container `{}`", container.name);
        if let Some(user) = containers.iter().find(|container| stays(container)) {
            return Ok(Users::Staying(name(user)));
        }
        Ok(match (containers.first(), self) {
            (Some(container), _) => Users::Leaving(name(container)),
            (None, RemovableResource::Volume { .. }) => Users::None { timeout: UNUSED },
            // An engine releases the endpoints of a container before it removes the container. But
            // old engines can miscount them (moby#42119), and then keep the network until they
            // restart.
            (None, _) => Users::None { timeout: LETTING_GO },
        })
    }
}

/// Returns the users of a network of the cluster. Swarm itself names only the id of a task.
async fn users_in_cluster(context: &StepContext, manager: &Engine, id: &str) -> Result<Users, EngineError> {
    let (services, tasks) = tokio::try_join!(manager.services(&[]), manager.tasks(&[]))?;
    // After a paused update, only old replicas may have the network.
    let is_user = |service: &&ObservedService| {
        let mut own = tasks.iter().filter(|task| task.service_id == service.id);
        service.networks().any(|network| network == id)
            || service
                .update_state
                .as_deref()
                .is_some_and(|state| state.ends_with("paused"))
                && own.any(|task| task.may_run() && !task.is_stopping() && task.joins(id))
    };
    if let Some(service) = services.iter().find(is_user) {
        return Ok(Users::Staying(format!("service `{}`", service.name)));
    }
    if tasks
        .iter()
        .any(|task| task.may_run() && !task.is_stopping() && task.joins(id))
    {
        return Ok(Users::Unknown);
    }
    // A container holds the network through a task of its own, which the list lacks.
    let nodes = manager.nodes().await?;
    let (mut silent, mut leaving) = (None, None);
    for node in &nodes {
        let host = node.host_name();
        let containers = match context.engine(host) {
            Ok(engine) if node.ready => engine.containers_on_network(id).await.logged(),
            _ => None,
        };
        let Some(containers) = containers else {
            silent = Some(host);
            continue;
        };
        let name = |found: &ObservedContainer| format!("container `{}` on {host}", found.name);
        if let Some(user) = containers.iter().find(|found| stays(found)) {
            return Ok(Users::Staying(name(user)));
        }
        leaving = leaving.or(containers.first().map(name));
    }
    Ok(match (leaving, silent) {
        (Some(user), _) => Users::Leaving(user),
        (None, Some(host)) => Users::Unseen(host.to_owned()),
        (None, None) => Users::None { timeout: UNUSED },
    })
}

/// The users of a resource that cannot be removed.
enum Users {
    /// A user that is not about to be removed.
    Staying(String),
    /// A user that is stopping.
    Leaving(String),
    /// Nothing uses it. Waiting longer than `timeout` is useless.
    None {
        timeout: Duration,
    },
    /// It can only be on this host, which does not answer.
    Unseen(String),
    Unknown,
}

async fn remove(
    context: &StepContext,
    engine: &Engine,
    what: RemovableResource<'_>,
    name: &str,
) -> Result<(), StepError> {
    let kind = match what {
        RemovableResource::Volume { .. } => ResourceKind::Volume,
        RemovableResource::Network { .. } | RemovableResource::ClusterNetwork { .. } => ResourceKind::Network,
    };
    let report_progress = |progress| context.events.resource(kind, name, progress);
    report_progress(ResourceProgress::Removing);
    let wait = |user: &str| report_progress(ResourceProgress::InUse { by: user.to_owned() });
    match remove_once_unused(context, || what.remove(engine), || what.users(context, engine), wait).await? {
        RemovalOutcome::Removed => report_progress(ResourceProgress::Removed),
        RemovalOutcome::Used(user) => report_progress(ResourceProgress::Kept {
            reason: format!("{user} uses it"),
        }),
        RemovalOutcome::Held => {
            report_progress(ResourceProgress::Kept {
                reason: "its engine does not release it".to_owned(),
            });
            context.events.warn_with(
                format!("{} does not remove `{name}`, although nothing uses it", engine.name),
                "restart this Docker Engine, and run the command again",
            );
        }
    }
    Ok(())
}

/// Returns whether a container will continue to exist. The cluster may still be removing replicas,
/// and an engine may still be removing a container.
fn stays(user: &ObservedContainer) -> bool {
    !user.labels.contains_key(labels::TASK) && !["removing", "dead"].contains(&user.state.as_str())
}

/// Removes an object that stopping replicas may still use. Retries while the engine reports it as
/// in use.
pub(crate) async fn remove_when_unused<F, Removing>(context: &StepContext, remove: F) -> Result<(), StepError>
where
    F: FnMut() -> Removing,
    Removing: Future<Output = Result<(), EngineError>>,
{
    let unknown = || std::future::ready(Ok(Users::Unknown));
    let removing = remove_once_unused(context, remove, unknown, |_| {});
    context
        .events
        .awaiting("the last user of a volume, config or secret to end", removing)
        .await
        .map(drop)
}

/// The outcome of a removal.
enum RemovalOutcome {
    Removed,
    /// The object stays, because this uses it.
    Used(String),
    /// The object stays, because the engine does not release it.
    Held,
}

/// Removes an object like [`remove_when_unused`], unless something else uses it permanently, or the
/// engine does not release it. `wait` gets each user that has to stop first.
async fn remove_once_unused<Removing, Search>(
    context: &StepContext,
    mut remove: impl FnMut() -> Removing,
    users: impl Fn() -> Search,
    wait: impl Fn(&str),
) -> Result<RemovalOutcome, StepError>
where
    Removing: Future<Output = Result<(), EngineError>>,
    Search: Future<Output = Result<Users, EngineError>>,
{
    let started = Instant::now();
    let (mut awaited, mut was_unused) = (String::new(), false);
    loop {
        match remove().await {
            Ok(()) => return Ok(RemovalOutcome::Removed),
            Err(error) if error.is_not_found() => return Ok(RemovalOutcome::Removed),
            Err(error) if error.is_in_use() && started.elapsed() < context.timeout => {}
            Err(error) => return Err(error.into()),
        }
        if started.elapsed() < LETTING_GO {
            context.pause(PAUSE).await?;
            continue;
        }
        match users().await? {
            Users::Staying(user) => return Ok(RemovalOutcome::Used(user)),
            // The last user may have gone since the last attempt.
            Users::None { .. } if !was_unused => was_unused = true,
            Users::None { timeout } if started.elapsed() > timeout.min(context.timeout / 2) => {
                return Ok(RemovalOutcome::Held);
            }
            Users::Unseen(host) if started.elapsed() > UNUSED.min(context.timeout / 2) => {
                return Ok(RemovalOutcome::Used(format!(
                    "something on {host}, which does not answer,"
                )));
            }
            Users::Leaving(user) if user != awaited => {
                wait(&user);
                awaited = user;
            }
            Users::Leaving(_) | Users::None { .. } | Users::Unseen(_) | Users::Unknown => {}
        }
        context.pause(LONG_PAUSE).await?;
    }
}
