//! Runs `backup verify`: reads the whole repository, restores the newest snapshots to scratch volumes
//! of one host, and starts their services there on a network without a way out.

use std::sync::Arc;

use super::isolated::{IfUnwritten, Places};
use super::{Access, Snapshot, check_file, newest};
use crate::data::backups::await_run;
use crate::error::{DeployError, LocatedError};
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pipeline::{Command, Locking};
use crate::session::repository::scratch::{Scratch, interruptibly};
use crate::session::repository::{snapshots, spare_host};
use hoist_compose::Project;
use hoist_engine::jobs::VERIFY;
use hoist_engine::{Observation, models};
use hoist_plan::backups::{self, isolation};

/// Returns the snapshots on which the services have started.
///
/// # Errors
///
/// The repository is damaged, a volume has no backup, or a service does not become healthy.
pub async fn verify(project: &Arc<Project>, operator: &Operator) -> Result<Vec<Snapshot>, DeployError> {
    check_file(project)?;
    let work = async |lock: &Lock, operator: &Operator| {
        let command = Command::new(project, operator, None, VERIFY);
        let session = command.change_under(lock, &Access(Locking::First)).await?.session;
        let observed = session.observe().await?;
        let scratch = Scratch::on(&session, &spare_host(project, &observed)?)?;
        interruptibly(&session, run(&scratch, &observed)).await
    };
    Box::pin(lock::while_holding(&project.name, operator, VERIFY, work)).await
}

/// Warns of snapshots that restore, but may lack data.
async fn warn_of_gaps(scratch: &Scratch<'_>, snapshot: &Snapshot, all: &[Snapshot]) -> Result<(), DeployError> {
    let is_empty = |snapshot: &Snapshot| snapshot.bytes == Some(0);
    let is_unused = is_empty(snapshot) && snapshot.previous(all).is_none_or(is_empty);
    if is_unused && hoist_plan::data::implicit::is_key(&scratch.session.project, &snapshot.volume) {
        return Ok(());
    }
    let mut words = vec!["hoist-judge", &snapshot.id];
    words.extend(snapshot.previous(all).map(|own| own.id.as_str()));
    let ended = scratch.run_script(&words, Vec::new(), None).await?;
    let events = &scratch.context.events;
    snapshot.foreign_warning().into_iter().for_each(|own| events.emit(own));
    let Some(what) = hoist_engine::backups::warning(ended.code) else {
        return ended.output("measure the snapshot").map(drop);
    };
    events.warn_with(
        format!("the snapshot of volume `{}` {what}", snapshot.volume),
        "check that the service has its data there; `hoist backup ls` shows earlier sizes",
    );
    Ok(())
}

async fn run(scratch: &Scratch<'_>, observed: &Observation) -> Result<Vec<Snapshot>, DeployError> {
    let (session, project) = (scratch.session, &*scratch.session.project);
    // A backup that began before the lock may delete what is being read.
    await_run(&scratch.context, observed).await?;
    let (all, mut chosen) = (
        snapshots(scratch, observed, &scratch.session.project).await?,
        Vec::new(),
    );
    for source in backups::sources(project) {
        chosen.push((newest(&all, &source.key, None)?[0].clone(), source));
    }
    session.note(format!("reading the whole repository on {}", scratch.engine.name));
    scratch
        .restic(
            "confirm that the repository is whole",
            &["--no-lock", "check", "--read-data"],
            Vec::new(),
        )
        .await?;
    let (mut places, mut loads) = (Places::new(), Vec::new());
    for (snapshot, source) in &chosen {
        let place = if source.is_path() {
            format!("{}/{}", scratch.folder(), places.len())
        } else {
            scratch.volume(&source.name, None).await?
        };
        warn_of_gaps(scratch, snapshot, &all).await?;
        let load = scratch.fetch(snapshot, source, &place).await?;
        loads.extend(load);
        places.insert(source.name.clone(), place);
    }
    for load in &loads {
        scratch.load(load, &places, IfUnwritten::Fail).await?;
    }
    let network = scratch.name("");
    scratch
        .engine
        .create_network(models::NetworkCreateRequest {
            name: network.clone(),
            internal: Some(true),
            // Through an address of the host, containers would reach the ports that the project publishes.
            options: Some([("com.docker.network.bridge.inhibit_ipv4".to_owned(), "true".to_owned())].into()),
            labels: Some(scratch.labels()),
            ..Default::default()
        })
        .await?;
    for service in isolation::to_verify(project).map_err(|error| LocatedError::all(project, vec![error]))? {
        let (_, state) = scratch.start(service, &places, &network, None).await?;
        session.note(format!("on the backup, service `{}` {state}", service.name));
    }
    Ok(chosen.into_iter().map(|(snapshot, _)| snapshot).collect())
}
