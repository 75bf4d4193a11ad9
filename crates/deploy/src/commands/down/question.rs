//! Lists the data that `down --volumes` deletes on a pool, and asks an operator at a terminal.

use std::collections::BTreeMap;

use crate::error::DeployError;
use crate::step_context::StepContext;
use hoist_engine::error::Logged;
use hoist_engine::jobs::{self, JobState};
use hoist_engine::{Observation, labels};
use hoist_hosts::{ResourceAction, ResourceChange};
use hoist_plan::{Action, Note, Plan};

/// `in_cloud`: the changes of Cinder volumes, with their GiB. `losses`: what is deleted with the hosts.
pub(super) async fn ask(
    context: &StepContext,
    observed: &Observation,
    plan: &Plan,
    in_cloud: &[(ResourceChange, u64)],
    losses: &[Note],
) -> Result<(), DeployError> {
    let project = &context.project;
    let line = |name: &String, label: Option<&String>, place: String| {
        let in_file = project.volumes.iter().find(|(_, own)| own.name == *name);
        let key = in_file.map(|(key, _)| key).or(label).unwrap_or(name);
        let saved = JobState::last_backup(&observed.unattended.states, &project.name, [key]);
        format!(
            "volume `{key}` is deleted: {place}; {}",
            jobs::backup_age(saved, jiff::Timestamp::now().as_second())
        )
    };
    let (mut lines, mut sizes) = (Vec::new(), BTreeMap::new());
    for step in &plan.steps {
        let (Action::RemoveVolume { name, host } | Action::RemoveAnonymousVolume { name, host, .. }) = &step.action
        else {
            continue;
        };
        let found = observed
            .volumes
            .iter()
            .find(|own| own.name == *name && own.host == *host);
        // The data on a device, such as a Cinder volume or a share, does not go with the engine's volume.
        if found.is_some_and(|own| own.labels.contains_key(labels::SCRATCH) || own.options.contains_key("device")) {
            continue;
        }
        if !sizes.contains_key(host) {
            sizes.insert(
                host,
                context.engine(host)?.volume_sizes().await.logged().unwrap_or_default(),
            );
        }
        let size = sizes[host]
            .get(name)
            .map_or("an unknown size".to_owned(), |bytes| hoist_base::size::of(*bytes));
        lines.push(line(
            name,
            found.and_then(|own| own.labels.get(labels::VOLUME)),
            format!("{size} on {host}"),
        ));
    }
    let deleted = in_cloud.iter().filter(|(own, _)| own.change == ResourceAction::Remove);
    lines.extend(deleted.map(|(own, size)| line(&own.name, None, format!("{size} GiB in Cinder"))));
    lines.extend(losses.iter().map(|own| own.message.clone()));
    context
        .operator
        .confirm(&lines, "Delete this data?", "the deletion of data")
        .await
}
