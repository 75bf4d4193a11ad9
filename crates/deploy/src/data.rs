//! Observes and protects the [data on hosts](hoist_plan::data), and keeps its records.

pub(crate) mod backups;
pub mod guard;
pub mod on_host;
pub mod paths;
pub mod remembered;

// Former paths.
pub use crate::pool::lost_data::{lost, warn_of_lost};

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::operator::Operator;
use crate::state::known_projects;
use crate::state::revisions::Revisions;
use crate::steps::carry_over::delete_original;
use hoist_compose::Project;
use hoist_engine::error::Logged;
use hoist_engine::observation::{ObservedContainer, ObservedNode, ObservedVolume};
use hoist_engine::{Engine, EngineError, Engines, Observation, labels};
use hoist_plan::data::location::{DELETED_NODE, Location};
use hoist_plan::data::{self, DataSource, ReplicaCounts, implicit};
use hoist_plan::{DownPlanOptions, Intent};

/// Adds to an observation what the planner must know about data. Once a project has its records,
/// this needs no call.
pub(crate) async fn observe(
    project: &Project,
    operator: &Operator,
    engines: &Engines,
    intent: Option<&Intent>,
    observed: &mut Observation,
) -> Result<(), EngineError> {
    if !project.hosts.is_empty() {
        remembered::update(project, operator, observed);
        let mut unknown = ReplicaCounts::of(project, observed, intent).paths_to_examine(project, observed);
        unknown.extend(
            intent
                .iter()
                .flat_map(|intent| data::former_paths(project, observed, intent)),
        );
        paths::examine(&unknown, engines, observed).await?;
    }
    let is_own = |found: &ObservedVolume| found.labels.get(labels::PROJECT) == Some(&project.name);
    let is_deployed = !observed.services.is_empty() || !observed.containers.is_empty();
    if !is_deployed && observed.data_records.is_empty() && !observed.volumes.iter().any(is_own) {
        observed.same_folder = same_folder(project, operator, engines, observed).await?;
    }
    Ok(())
}

/// Returns the other projects of the same folder that have data for which this one gets new
/// volumes.
async fn same_folder(
    project: &Project,
    operator: &Operator,
    engines: &Engines,
    observed: &Observation,
) -> Result<BTreeMap<String, BTreeSet<String>>, EngineError> {
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let sources = data::of_project(project);
    let volumes = observed.volumes.iter().filter_map(|volume| {
        let (other, key) = (volume.labels.get(labels::PROJECT)?, volume.labels.get(labels::VOLUME)?);
        is_doubled(project, &sources, key, &volume.name).then(|| (other.clone(), key.clone()))
    });
    for (other, key) in volumes.chain(doubled_records(project, operator)) {
        found.entry(other).or_default().insert(key);
    }
    found.retain(|other, _| *other != project.name && !project.is_sibling(other));
    let mut with_containers = BTreeSet::new();
    if let Some(engine) = observed.engine.as_ref().and_then(|name| engines.hosts.get(name))
        && !found.is_empty()
    {
        // Docker Compose may have started the other project.
        let folder = format!("{}={}", labels::WORKING_DIRECTORY, project.directory.display());
        let containers = engine.containers(&[&folder]).await?.into_iter();
        with_containers.extend(containers.filter_map(|mut container| container.labels.remove(labels::PROJECT)));
    }
    let mut here = BTreeMap::new();
    for (other, keys) in found {
        let mut is_here = with_containers.contains(&other) || is_in_folder(project, operator, &other);
        // The machine of a pipeline remembers nothing.
        if !is_here && engines.manager.is_some() {
            let revisions = Revisions::of(&other, operator, engines).all().await.logged();
            is_here = (revisions.iter().flat_map(|all| all.last()))
                .any(|last| project.directory == Path::new(&last.directory));
        }
        if is_here {
            here.insert(other, keys);
        }
    }
    Ok(here)
}

/// Returns whether the project gets a volume or path of its own for this one of another project.
fn is_doubled(project: &Project, sources: &BTreeSet<DataSource>, key: &str, name: &str) -> bool {
    let is_implicit = || !project.hosts.is_empty() && implicit::is_key(project, key);
    sources.iter().any(|source| source.key == key && source.name != name) || is_implicit()
}

/// Returns projects with the keys of their data. By default, another name is another pool too, which only this machine
/// knows of.
fn doubled_records(project: &Project, operator: &Operator) -> Vec<(String, String)> {
    let sources = data::of_project(project);
    let mut records = remembered::of_all_pools(operator);
    records.retain(|record| !record.holders.is_empty() && is_doubled(project, &sources, &record.key, &record.name));
    records.into_iter().map(|record| (record.project, record.key)).collect()
}

fn is_in_folder(project: &Project, operator: &Operator, other: &str) -> bool {
    known_projects::recall(&operator.state, other).is_some_and(|known| known.directory == project.directory)
}

/// Returns whether this machine has deployed the project's folder with data under another name.
pub(crate) fn has_other_name(project: &Project, operator: &Operator) -> bool {
    let mut others = doubled_records(project, operator).into_iter().map(|(other, _)| other);
    others.any(|other| other != project.name && !project.is_sibling(&other) && is_in_folder(project, operator, &other))
}

/// Records which volumes exist by now, so that a later command notices if one is deleted.
pub(crate) async fn confirm_created(
    project: &Project,
    engines: &Engines,
    observed: &mut Observation,
) -> Result<(), EngineError> {
    let Some(manager) = &engines.manager else {
        return Ok(());
    };
    for index in 0..observed.data_records.len() {
        let record = &observed.data_records[index];
        let source = DataSource::of_record(record);
        if record.awaited && !Location::of(project, &source, observed).hosts_with_files().is_empty() {
            observed.data_records[index].awaited = false;
            manager.store_data_record(&observed.data_records[index]).await?;
        }
    }
    Ok(())
}

/// Returns the containers that mount a volume, a path or something in it, whether they run or not.
pub(crate) async fn users(engine: &Engine, name: &str) -> Result<Vec<ObservedContainer>, EngineError> {
    let mut all = engine.containers(&[]).await?;
    all.retain(|found| !found.is_helper() && found.details.mounts.iter().any(|own| data::contains(name, own)));
    Ok(all)
}

/// Records that an operator has deleted these volumes and paths with the machine of a node.
pub(crate) async fn record_deletion(
    manager: &Engine,
    node: &ObservedNode,
    names: &[String],
) -> Result<(), EngineError> {
    for mut record in manager.data_records(None).await? {
        if let Some(holder) = record.holders.get_mut(node.host_name())
            && holder.node == node.id
            && names.contains(&record.name)
        {
            DELETED_NODE.clone_into(&mut holder.node);
            manager.store_data_record(&record).await?;
        }
    }
    Ok(())
}

/// After `down`: removes the records of deleted volumes, and of paths in which no host has data.
/// With `--volumes`, data on hosts that are gone counts as deleted.
pub(crate) async fn forget_removed(
    project: &Project,
    operator: &Operator,
    engines: &Engines,
    mut observed: Observation,
    what: &DownPlanOptions,
) -> Result<(), EngineError> {
    let Some(manager) = &engines.manager else {
        return Ok(());
    };
    remembered::add(project, operator, &mut observed);
    let left = hoist_plan::left_running(project, &observed, what);
    let is_removed = |service: &String| what.is_chosen(service) && !left.contains(service.as_str());
    let mut unused = observed.data_records.clone();
    unused.retain(|record| {
        let mut services = record.holders.values().flat_map(|holder| &holder.services);
        services.all(is_removed) && (left.is_empty() || !record.holders.is_empty() && !record.spread)
    });
    let mut kept = observed.data_records.clone();
    for record in unused {
        let source = DataSource::of_record(&record);
        paths::examine([&source], engines, &mut observed).await?;
        let location = Location::of(project, &source, &observed);
        let has_no_data = if source.is_path() {
            let is_seen =
                |(host, holder): (&String, _)| location.is_unwritten(host) && location.absence(host, holder).is_none();
            let is_certain = record.holders.iter().all(is_seen) && observed.nodes().iter().all(|node| node.ready);
            location.hosts_with_files().is_empty() && (what.volumes || is_certain)
        } else {
            let is_in_file = (project.volumes.get(&record.key)).is_some_and(|volume| volume.name == record.name);
            what.volumes && (what.whole || is_in_file || implicit::is_key(project, &record.key))
        };
        if has_no_data {
            if let Some(original) = &record.carried_from
                && let Some(engine) = engines.hosts.get(&original.host)
                && observed.images.contains_key(&original.host)
            {
                delete_original(engine, original).await?;
            }
            manager.remove_data_record(&record).await?;
            kept.retain(|other| *other != record);
        }
    }
    remembered::store(project, operator, &kept);
    Ok(())
}
