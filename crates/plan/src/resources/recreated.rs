//! Plans the recreation of networks and volumes that differ from the Compose file. An engine cannot
//! change them, so their users stop first.
//!
//! A network is recreated automatically. A volume needs an option that names the loss of its data.

use std::collections::BTreeMap;

use super::networks::{self, Overlay};
use super::{anonymous_volumes, encryption, mtu, volumes};
use crate::operations::orphans;
use crate::plan_builder::{PlanBuilder, StepId};
use crate::preflight::placeholders;
use crate::running_service::RunningService;
use crate::{Action, Reason, VolumePlan, comparison, data, engine_types};
use hoist_compose::model::{Service, Volume};
use hoist_engine::labels;
use hoist_engine::observation::{ObservedContainer, ObservedNetwork, ObservedVolume};

/// Plans the removal of the networks that differ from the file. Returns the removal steps by
/// network key.
///
/// A network stays as it is if a service uses it that this run does not change.
pub(crate) fn remove_networks(builder: &mut PlanBuilder<'_>, chosen: &[&Service]) -> BTreeMap<String, StepId> {
    let (project, observed) = (builder.project(), builder.observed());
    let mut removed = BTreeMap::new();
    if builder.intent().keeps_definitions() {
        return removed;
    }
    for (key, network) in project.networks.iter().filter(|(_, network)| !network.external) {
        let is_own = |found: &&ObservedNetwork| {
            found.name == network.name
                && found.host.as_deref() == observed.target().engine()
                && found.labels.get(labels::PROJECT) == Some(&project.name)
        };
        let Some(found) = observed.networks.iter().find(is_own) else {
            continue;
        };
        // Never recreate a network only for the default encryption or MTU, because that would stop
        // its services.
        let overlay = Overlay::of(builder).map(|Overlay { encrypt, mtu }| Overlay {
            encrypt: match project.pool.encrypt {
                Some(_) => encrypt,
                None => encryption::is_encrypted(&found.definition),
            },
            mtu: mtu::to_keep(project, found, mtu),
        });
        let wanted = networks::request(project, key, network, overlay);
        let differences = comparison::network::differences(&found.definition, &wanted);
        if differences.is_empty() {
            continue;
        }
        let path = format!("networks.{key}");
        let users = users(builder, |running| connects(running, found));
        let is_chosen = |user: &&String| chosen.iter().any(|service| service.name == **user);
        if let Some(other) = users.iter().find(|user| !is_chosen(user)) {
            let message = format!(
                "network `{key}` differs from the file and stays as it is, because this command does not change \
                 `{other}`, which uses it"
            );
            builder.note_differences(message, path, differences);
            continue;
        }
        let mut after = Vec::new();
        let mut disconnect = Vec::new();
        for user in &users {
            after.extend(builder.stop_swarm_service(user, &format!("uses network `{key}`, which is recreated")));
            let running = RunningService::of(observed, user);
            let is_connected = |container: &&&ObservedContainer| container.networks.contains_key(&found.name);
            let connected = running.containers.iter().filter(is_connected);
            disconnect.extend(connected.map(|container| (container.host.clone(), container.id.clone())));
        }
        let action = networks::removal(found, disconnect);
        removed.insert(key.clone(), builder.push(action, after, differences));
    }
    removed
}

/// Plans the removal of networks that have another name in the file now, after all services use the
/// new ones.
pub(crate) fn remove_renamed_networks(builder: &mut PlanBuilder<'_>) {
    let (project, observed) = (builder.project(), builder.observed());
    if builder.intent().keeps_definitions() || !builder.intent().named().is_empty() {
        return;
    }
    let after = builder.after_services();
    for found in &observed.networks {
        let key = found.labels.get(labels::NETWORK);
        let is_own = found.host.as_deref() == observed.target().engine()
            && found.labels.get(labels::PROJECT) == Some(&project.name);
        let renamed = key.filter(|_| is_own).and_then(|key| project.networks.get(key));
        let Some(network) = renamed.filter(|network| network.name != found.name) else {
            continue;
        };
        let action = networks::removal(found, Vec::new());
        builder.push(action, after.clone(), format!("its name is now `{}`", network.name));
    }
}

/// Adds a note for each volume that has another name in the file now, because its data stays in the
/// former one. On a pool, that is a hazard instead.
pub(crate) fn note_renamed_volumes(builder: &mut PlanBuilder<'_>) {
    let (project, observed) = (builder.project(), builder.observed());
    if observed.target().is_cluster() {
        return;
    }
    for found in &observed.volumes {
        let is_own = found.labels.get(labels::PROJECT) == Some(&project.name);
        let key = found.labels.get(labels::VOLUME).filter(|_| is_own);
        let renamed = key.and_then(|key| Some((key, project.volumes.get(key)?)));
        let Some((key, volume)) = renamed.filter(|(key, _)| volumes::instances(project, key, observed).is_empty())
        else {
            continue;
        };
        let message = format!(
            "volume `{key}` is now called `{}` and starts empty; its data stays in volume `{}` on {}",
            volume.name, found.name, found.host
        );
        builder.note(message, Some(format!("volumes.{key}.name")));
    }
}

/// Returns whether a running service is connected to a network.
fn connects(running: &RunningService<'_>, network: &ObservedNetwork) -> bool {
    let is_this = |name: &str| name == network.id || name == network.name;
    let mut containers = running.containers.iter();
    running.service.is_some_and(|service| service.networks().any(is_this))
        || containers.any(|container| container.networks.contains_key(&network.name))
}

/// Returns the running services of the project that match, including those that are not in the
/// file.
fn users(builder: &PlanBuilder<'_>, uses: impl Fn(&RunningService<'_>) -> bool) -> Vec<String> {
    let observed = builder.observed();
    let services = observed.services.iter().map(|found| &found.labels);
    let containers = observed.containers.iter().map(|found| &found.labels);
    let names = services.chain(containers).filter_map(|own| own.get(labels::SERVICE));
    let mut names: Vec<String> = names.cloned().collect();
    names.sort_unstable();
    names.dedup();
    names.retain(|name| uses(&RunningService::of(observed, name)));
    names
}

/// Plans the recreation of volumes that differ from the file, if the operator asked for it.
/// Otherwise adds a note for each.
pub(crate) fn recreate_volumes(builder: &mut PlanBuilder<'_>, chosen: &[&Service]) {
    let (project, observed) = (builder.project(), builder.observed());
    if builder.intent().keeps_definitions() {
        return;
    }
    let is_used = |key: &String| {
        chosen
            .iter()
            .any(|service| volumes::mounted(service).contains(&key.as_str()))
    };
    for (key, volume) in project
        .volumes
        .iter()
        .filter(|(key, volume)| !volume.external && is_used(key))
    {
        let own = volumes::instances(project, key, observed)
            .into_iter()
            .filter(|found| found.labels.get(labels::PROJECT) == Some(&project.name));
        for found in own {
            let differences = comparison::volume::differences(found, &as_expanded(volume, found));
            let intent = builder.intent();
            let is_renewed = volume.labels.get(labels::IMPLICIT).is_some_and(|service| {
                // If a replica has an anonymous volume instead, the option means that one.
                intent.renews_volumes()
                    && intent.replaces_all(service)
                    && anonymous_volumes::with_data(observed, service).is_empty()
            });
            if differences.is_empty() && !is_renewed {
                continue;
            }
            let path = format!("volumes.{key}");
            let is_given_up = has_other_driver(volume, found) && intent.gives_up(&data::of_volume(project, key));
            if !(intent.recreates_volumes() || is_given_up || is_renewed) {
                let message = format!(
                    "volume `{key}` on {} differs from the file and stays as it is, because it has data; \
                     `hoist up --recreate-volumes` deletes the volume with its data and creates it again",
                    found.host
                );
                builder.note_differences(message, path, differences);
                continue;
            }
            let removed = stop_users(builder, key, &volume.name);
            let action = Action::RemoveVolume {
                name: found.name.clone(),
                host: found.host.clone(),
            };
            let reason = if is_renewed {
                Reason::from("requested")
            } else {
                differences.into()
            };
            let removed = builder.push(action, removed, reason);
            if has_placeholders(volume) {
                // Only Swarm can expand the placeholders. It creates the volume when the replica
                // starts.
                builder.before_all_services(removed);
                continue;
            }
            let request = engine_types::volume_request(project, key, volume, observed.target().is_cluster());
            let volume = Box::new(VolumePlan {
                name: found.name.clone(),
                host: found.host.clone(),
                request,
            });
            let created = builder.push(Action::CreateVolume { volume }, vec![removed], "recreated");
            builder.before_all_services(created);
        }
    }
}

/// Returns whether the file keeps the data of a volume elsewhere than its engine does.
pub(crate) fn has_other_driver(volume: &Volume, found: &ObservedVolume) -> bool {
    let differences = comparison::volume::differences(found, &as_expanded(volume, found));
    differences
        .iter()
        .any(|difference| difference.path.starts_with("driver"))
}

fn has_placeholders(volume: &Volume) -> bool {
    let mut texts = (volume.driver_opts.values())
        .chain(volume.labels.values())
        .chain([&volume.name]);
    texts.any(|text| placeholders::first(text).is_some())
}

/// Returns the definition of a volume with its placeholders as Swarm expanded them.
fn as_expanded(volume: &Volume, found: &ObservedVolume) -> Volume {
    let mut expanded = volume.clone();
    for (wanted, has) in [
        (&mut expanded.driver_opts, &found.options),
        (&mut expanded.labels, &found.labels),
    ] {
        for (key, text) in wanted {
            if let Some(value) = has.get(key).filter(|value| placeholders::expands_to(text, value)) {
                text.clone_from(value);
            }
        }
    }
    expanded
}

/// Plans the removal of everything that mounts a volume, and returns the steps.
fn stop_users(builder: &mut PlanBuilder<'_>, key: &str, volume: &str) -> Vec<StepId> {
    let users = users(builder, |running| {
        let mut containers = running.containers.iter().flat_map(|container| &container.volumes);
        running
            .service
            .is_some_and(|service| orphans::volumes_of(service).any(|name| name == volume))
            || containers.any(|mounted| mounted.name == volume)
    });
    let because = format!("uses volume `{key}`, which is recreated");
    let steps = users.iter().flat_map(|user| stop_service(builder, user, &because));
    steps.collect()
}

/// Plans the removal of all replicas of a service, once, and returns the steps. Later steps start
/// it again.
pub(crate) fn stop_service(builder: &mut PlanBuilder<'_>, service: &str, because: &str) -> Vec<StepId> {
    let mut steps = builder.stop_swarm_service(service, because);
    for container in RunningService::of(builder.observed(), service).containers {
        steps.extend(builder.remove_container(container, because));
    }
    steps
}
