//! Runs `backup restore --replace`:
//!
//! 1. Restore next to the live data, while the services run.
//! 2. Stop the services, [swap](super::swap), and start them.
//! 3. Move the replaced data to the repository.
//!
//! The hosts know how far each swap is, so the same command completes an interrupted one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::isolated::{IfUnwritten, Places};
use super::swap::{RestoredCopy, Swap, SwapState};
use super::{SnapshotChoice, check_file, named_source, note_source};
use crate::commands::lifecycle::Targets;
use crate::data::{self, paths};
use crate::error::{DeployError, LocatedError, UnattendedError};
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{self, Command, Planned};
use crate::session::Session;
use crate::session::repository::scratch::between_cleanups;
use crate::session::repository::{on_spare_host, open_or_create, snapshots};
use crate::step_context::engine_of;
use hoist_compose::Project;
use hoist_engine::{Observation, labels};
use hoist_plan::backups::replacement::{self, Affected};
use hoist_plan::backups::with_repository_of;
use hoist_plan::data::DataSource;
use hoist_plan::hazard::{Acceptance, Hazard};
use hoist_plan::{Plan, shell};

/// What a restore does.
#[derive(Debug, Default)]
pub struct RestorePlan {
    pub copies: Vec<RestoredCopy>,
    pub services: Affected,
    /// No snapshot gets the replaced data.
    pub deletes_replaced: bool,
}

/// What an operator asks to replace.
pub struct ReplaceRequest<'a> {
    /// Volumes or paths, by key or name.
    pub volumes: &'a [String],
    pub choice: &'a SnapshotChoice,
    /// Another environment with the snapshots, which is only read.
    pub from: Option<&'a Project>,
    /// `--delete-replaced`
    pub deletes_replaced: bool,
}

impl ReplaceRequest<'_> {
    fn origin(&self) -> String {
        let name = self
            .from
            .map(|source| source.environment.name.as_deref().unwrap_or("production"));
        name.map(|name| format!(" --from {name}")).unwrap_or_default()
    }

    /// Returns the hazard of a project without a repository for the replaced data.
    fn loss(&self, project: &Project) -> Hazard {
        let volumes: Vec<_> = self.volumes.iter().map(|word| shell::word(word)).collect();
        let mut command = format!("hoist backup restore {} --replace{}", volumes.join(" "), self.origin());
        command.extend(self.choice.at.map(|time| format!(" --at {time:.0}")));
        command.extend(
            self.choice
                .ids
                .iter()
                .map(|id| format!(" --snapshot {}", shell::word(id))),
        );
        let remedy = if project.environment.preview.is_some() {
            "a preview has no backups, so copy what you need with `hoist cp` first"
        } else {
            "give the project an `x-backup`, whose repository then keeps that data"
        };
        Hazard {
            path: "volumes".to_owned(),
            harm: format!(
                "project `{}` has no `x-backup`, so the replaced data would be deleted",
                project.name
            ),
            remedy: remedy.to_owned(),
            acceptance: Some(Acceptance::Option {
                purpose: "to delete it".to_owned(),
                command: format!("{command} --delete-replaced"),
            }),
        }
    }
}

/// Replaces the data of some volumes or paths, and waits for their services. A dry run only plans it.
///
/// # Errors
///
/// Before the swap, a failure leaves the data and the services as they are. It also fails if production is to get the
/// data of another environment, and nobody can be asked.
pub async fn replace(
    own: &Arc<Project>,
    operator: &Operator,
    request: &ReplaceRequest<'_>,
    is_dry_run: bool,
) -> Result<RestorePlan, DeployError> {
    let ReplaceRequest {
        volumes,
        choice,
        from,
        deletes_replaced,
    } = *request;
    from.map_or(Ok(()), check_file)?;
    let own = &hoist_plan::data::implicit::with_keys(own, volumes);
    let project = &from.map_or_else(|| Arc::clone(own), |source| Arc::new(with_repository_of(own, source)));
    let sources = volumes
        .iter()
        .map(|word| named_source(project, word))
        .collect::<Result<_, _>>()?;
    if own.backup.is_none() && !deletes_replaced {
        return Err(LocatedError::all(own, vec![request.loss(own).into()]));
    }
    let planner = Replacing {
        sources,
        choice,
        own,
        from,
        deletes_replaced,
    };
    if is_dry_run {
        return Ok(pipeline::dry_run(project, operator, &planner).await?.sequence);
    }
    let loss = if deletes_replaced { " --delete-replaced" } else { "" };
    let words = format!(
        "backup restore --replace {}{}{loss}",
        volumes.join(" "),
        request.origin()
    );
    let command = Command::new(project, operator, Some("backup restore"), &words);
    command.change(&planner).await.map(|()| RestorePlan::default())
}

struct Replacing<'a> {
    sources: BTreeSet<DataSource>,
    choice: &'a SnapshotChoice,
    /// The project with its own repository, if it has one. That of the session reads the one of `from`.
    own: &'a Arc<Project>,
    from: Option<&'a Project>,
    deletes_replaced: bool,
}

impl Planner for Replacing<'_> {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description::RESTORING)
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let mut examined = observed.clone();
            paths::examine(&self.sources, &session.pool.engines, &mut examined).await?;
            let risks = self.risks(session)?;
            let mut planned = self.planned(session, &examined).await?;
            if session.is_dry_run {
                risks.into_iter().for_each(|own| session.operator.events.warn(own));
            } else if !risks.is_empty() {
                let all = [risks, std::mem::take(&mut planned.outages)].concat();
                session
                    .operator
                    .confirm(&all, "Replace its data?", "the restore")
                    .await?;
            }
            Ok(planned.run_by(move |_, planned| async move {
                let keeper = if self.deletes_replaced {
                    None
                } else {
                    Some(session.of_variant(self.own)?)
                };
                data::backups::await_run(&session.step_context(), observed).await?;
                if let (Some(keeper), Some(_)) = (&keeper, self.from) {
                    Box::pin(open_or_create(keeper)).await?;
                }
                between_cleanups(session, Box::pin(run(session, keeper.as_ref(), &planned))).await?;
                self.from.iter().for_each(|source| note_source(session, source));
                Ok(planned.copies.len())
            }))
        })
    }
}

impl Replacing<'_> {
    /// Returns what the operator must agree to before the data of another environment comes. A script cannot give it to
    /// production, because it may only have lost its `--env`.
    fn risks(&self, session: &Session) -> Result<Vec<String>, DeployError> {
        let (Some(source), name) = (self.from, &self.own.name) else {
            return Ok(Vec::new());
        };
        let is_production = self
            .own
            .environment
            .name
            .as_deref()
            .is_none_or(|own| own == "production");
        let taken = is_production.then(|| format!("project `{name}` itself gets the data of `{}`", source.name));
        if let Some(risk) = taken
            .as_ref()
            .filter(|_| !session.is_dry_run && !session.operator.events.can_ask())
        {
            return Err(DeployError::Environment {
                message: format!("{risk}, and nobody can be asked"),
                hint: "run the command on a terminal; to fill an environment, put `--env NAME` before it".to_owned(),
            });
        }
        Ok(taken.into_iter().collect())
    }

    async fn planned(&self, session: &Session, observed: &Observation) -> Result<Planned<RestorePlan>, DeployError> {
        let (project, (scratch, listed_in)) = (&*session.project, on_spare_host(session).await?);
        let all = snapshots(&scratch, &listed_in, self.from.unwrap_or(project)).await?;
        let keys = Vec::from_iter(self.sources.iter().map(|own| own.key.as_str()));
        let (chosen, warnings) = self.choice.among(&all, &keys)?;
        warnings.into_iter().for_each(|own| session.operator.events.emit(own));
        let (mut copies, services) = (Vec::new(), Affected::by(project, observed, &self.sources));
        for source in &self.sources {
            let own = Vec::from_iter(chosen.iter().filter(|own| own.volume == source.key));
            let saved_on = Vec::from_iter(own.iter().map(|one| one.host.as_str()));
            let targets = replacement::targets(project, observed, source, &saved_on);
            if targets.is_empty() && self.from.is_some() {
                return Err(DeployError::Environment {
                    message: format!(
                        "no host that answers has volume `{}` of project `{}`",
                        source.key, project.name
                    ),
                    hint: "run `hoist up` first".to_owned(),
                });
            }
            if targets.is_empty() {
                return Err(UnattendedError::NothingToReplace {
                    volume: source.key.clone(),
                }
                .into());
            }
            for (index, host) in targets {
                let copy = RestoredCopy {
                    source: source.clone(),
                    snapshot: (*own[index]).clone(),
                    host,
                };
                if let Some(outer) = self
                    .sources
                    .iter()
                    .find(|other| *other != source && other.overlaps(&source.name))
                {
                    return Err(copy.refusal(format!("it overlaps `{}`; name only one of them", outer.key)));
                }
                check_users(session, &copy, &services.users).await?;
                copies.push(copy);
            }
        }
        let mut planned = Planned::new(
            Plan::default(),
            RestorePlan {
                copies,
                services,
                deletes_replaced: self.deletes_replaced,
            },
        );
        let Affected {
            users,
            restarting,
            routed,
        } = &planned.sequence.services;
        planned.outages = users
            .iter()
            .map(|name| format!("service `{name}` stops while its data is swapped"))
            .collect();
        (planned.services, planned.routes) = (users | restarting, routed.values().cloned().collect());
        Ok(planned)
    }
}

/// Fails if a container would continue with the replaced data. Those of `stopping` do not count.
async fn check_users(session: &Session, copy: &RestoredCopy, stopping: &BTreeSet<String>) -> Result<(), DeployError> {
    let mut users = data::users(engine_of(&session.pool.engines, &copy.host)?, &copy.source.name).await?;
    users.retain(|user| {
        let is_own = user.labels.get(labels::PROJECT) == Some(&session.project.name);
        // A backup is awaited, and a job may have ended by then.
        let ends =
            user.is_run() && !stopping.is_empty() || is_own && !user.is_one_off() && stopping.contains(user.service());
        user.is_running() && !ends && !user.labels.contains_key(labels::SCRATCH)
    });
    users.first().map_or(Ok(()), |user| {
        Err(copy.refusal(format!("container `{}` uses it", user.name)))
    })
}

/// `keeper`: the session whose repository gets the replaced data.
async fn run(session: &Session, keeper: Option<&Session>, planned: &RestorePlan) -> Result<(), DeployError> {
    let (mut swaps, mut states) = (Vec::new(), Vec::new());
    for copy in &planned.copies {
        let swap = Swap::open(session, copy).await?;
        states.push(swap.reset().await?);
        swaps.push(swap);
    }
    if states.iter().any(|state| *state != SwapState::NotBegun) {
        session.note("completing a restore that has begun earlier".to_owned());
    }
    let new = swaps
        .iter()
        .zip(&states)
        .filter(|(_, state)| **state == SwapState::NotBegun);
    let new = Vec::from_iter(new.map(|(swap, _)| swap));
    if let Err(error) = session
        .operator
        .unless_interrupted("the restore", fetch(&new))
        .await
        .flatten()
    {
        is_untouched(&swaps).await;
        return Err(error);
    }
    // Ctrl-C must not leave the services stopped.
    let operator = &Operator {
        interrupt: CancellationToken::new(),
        ..session.operator.clone()
    };
    let Affected { users, restarting, .. } = &planned.services;
    let swapping = async {
        if states.iter().any(|state| *state != SwapState::Swapped) {
            Targets::of_project(session, operator).await?.stop(users, None).await?;
            for swap in &swaps {
                check_users(session, swap.copy, &BTreeSet::new()).await?;
            }
        }
        for swap in &swaps {
            session.note(format!("swapping `{}` on {}", swap.copy.source.key, swap.copy.host));
            swap.swap().await?;
        }
        Ok::<_, DeployError>(())
    };
    let swapped = swapping.await;
    // Volumes that are used together are valid only together.
    if swapped.is_err() && !is_untouched(&swaps).await {
        operator
            .events
            .add_to_error("the services stay stopped until the same command completes the swap".to_owned());
        return swapped;
    }
    let starting = async {
        let targets = Targets::of_project(session, operator).await?;
        targets.start(users).await?;
        targets.restart(restarting, None).await
    };
    let started = starting.await;
    swapped?;
    // If the services fail with the backup, the way back matters most.
    let mut kept = Ok(());
    for swap in &swaps {
        kept = kept.and(swap.keep_replaced(keeper).await);
    }
    started.and(kept)
}

/// Writes the copies. A service that loads a dump sees only these, and none of the live data.
async fn fetch(swaps: &[&Swap<'_>]) -> Result<(), DeployError> {
    let (mut places, mut loads) = (BTreeMap::<&str, Places>::new(), Vec::new());
    for swap in swaps {
        let (place, load) = swap.fetch().await?;
        loads.extend(load.map(|load| (swap, load)));
        places
            .entry(&swap.copy.host)
            .or_default()
            .insert(swap.copy.source.name.clone(), place);
    }
    for (swap, load) in loads {
        swap.scratch
            .load(&load, &places[swap.copy.host.as_str()], IfUnwritten::Fail)
            .await?;
    }
    for swap in swaps {
        swap.flush().await?;
    }
    Ok(())
}

/// After a failure: removes the unused copies, and returns whether all data is known to be as before.
async fn is_untouched(swaps: &[Swap<'_>]) -> bool {
    let mut is_untouched = true;
    for swap in swaps {
        is_untouched &= matches!(swap.reset().await, Ok(SwapState::NotBegun));
    }
    is_untouched
}
