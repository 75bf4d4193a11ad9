//! Defines the task of a backup's step, and reads its result.

use super::steps::only_on;
use super::{Job, container_of, mount_of};
use crate::dump;
use hoist_engine::jobs::{self, BackupDefinition, DataCopy, JobState, Step};
use hoist_engine::{EngineError, backups, labels, models};

/// An option that no volume can have. An engine creates each missing volume that a task mounts, and
/// reads the options only then.
const MUST_EXIST: &str = "hoist-must-exist";
/// Whatever `keep` says, the backups from before a mistake stay until it may be noticed.
const KEEP_RECENT: &str = "--keep-within=48h";

fn mount(source: &str, target: &str, own: &[(&str, &str)]) -> models::Mount {
    let labels = Some(
        own.iter()
            .map(|&(label, value)| (label.to_owned(), value.to_owned()))
            .collect(),
    );
    let is_path = source.starts_with('/');
    models::Mount {
        typ: Some(if is_path {
            models::MountType::BIND
        } else {
            models::MountType::VOLUME
        }),
        source: Some(source.to_owned()),
        target: Some(target.to_owned()),
        volume_options: (!is_path).then(|| models::MountVolumeOptions {
            labels,
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Returns the options of `restic forget`; none if it must not run.
fn retention(backup: &BackupDefinition, state: &JobState) -> Vec<String> {
    if backup.keep.is_empty() || state.current.as_ref().is_some_and(|run| run.by_hand) {
        return Vec::new();
    }
    let keep = backup
        .keep
        .iter()
        .map(|(period, number)| format!("--keep-{period}={number}"));
    keep.chain([KEEP_RECENT.to_owned()]).collect()
}

/// Replaces the error of a step that has ended with what it means for a backup.
pub(super) fn explain(step: &mut Step, state: &JobState) {
    let Some(copy) = step.copy.as_ref().filter(|_| !step.dumps) else {
        return;
    };
    if step.exit_code.and_then(backups::warning).is_some() {
        step.error = None;
    } else if step.exit_code == Some(backups::NO_REPOSITORY) {
        step.error = Some(format!("the repository does not exist; {}", backups::REPOSITORY_HINT));
    } else if step.error.as_ref().is_some_and(|error| error.contains(MUST_EXIST)) {
        if state.saved.contains_key(&copy.key) {
            step.error = Some(format!("it no longer exists on host `{}`", copy.host));
        } else {
            // No replica has created it yet, as with a job before its first run.
            (step.copy, step.error) = (None, None);
        }
    }
}

impl Job<'_> {
    /// Turns the task of the job into that of a step.
    pub(super) async fn adapt_to(
        &self,
        copy: &DataCopy,
        dumps: bool,
        state: &JobState,
        task: &mut models::TaskSpec,
    ) -> Result<(), EngineError> {
        task.placement = only_on(format!("node.id == {}", copy.node));
        let (project, container) = (self.label(labels::PROJECT), task.container_spec.get_or_insert_default());
        let scratch = mount(
            &backups::dump_volume(project),
            dump::FOLDER,
            &[(labels::SCRATCH, "dump")],
        );
        let mounts = container
            .mounts
            .insert(Vec::from_iter(copy.dump.as_ref().map(|_| scratch)));
        if let Some(dump) = copy.dump.as_ref().filter(|_| dumps) {
            mounts.push(mount(dump::SOCKET, dump::SOCKET, &[]));
            container.image = self
                .engine
                .service(crate::NAME)
                .await?
                .and_then(|own| container_of(&own)?.image.clone());
            container.command = Some(
                [crate::NAME, dump::COMMAND, project, &dump.service, &dump.variable]
                    .map(str::to_owned)
                    .into(),
            );
            (container.secrets, container.user) = (None, Some("0:0".to_owned()));
            return Ok(());
        }
        mounts.push(self.data_mount(copy).await?);
        let backup = self.definition.backup.clone().unwrap_or_default();
        let mut tags = vec![
            jobs::tag("project", project),
            jobs::tag("volume", &copy.key),
            jobs::tag("pool", &backup.pool),
            // Two pools can have one name.
            jobs::tag("cluster", &self.engine.cluster_id().await?),
        ];
        tags.extend(copy.is_one_of_several.then(|| jobs::tag("copy", &copy.host)));
        // Each project has the script of the version that has deployed it, so the arguments never change.
        let variables = container.env.get_or_insert_default();
        variables.push(format!("HOIST_VOLUME={}", copy.key));
        variables.push(format!("HOIST_FORMER={}", tags.join(",")));
        variables.extend(state.expects_repository().then(|| "HOIST_MUST_EXIST=1".to_owned()));
        // Retention works on snapshots with equal tags. A volume that starts empty, here or on another
        // machine, must not push out the backups of its former data.
        let generation = state.generations.get(&copy.key).map_or(0, |own| own.number);
        tags.push(jobs::tag("generation", &generation.to_string()));
        tags.extend((!backup.remote.contains(&copy.name)).then(|| jobs::tag("node", &copy.node)));
        let is_loaded = copy.dump.as_ref().is_some_and(|dump| dump.is_loaded);
        let kind = if is_loaded { "loaded" } else { "files" };
        let arguments = ["hoist-save", &copy.host, &tags.join(","), kind].map(str::to_owned);
        container.args = Some([arguments.to_vec(), retention(&backup, state)].concat());
        Ok(())
    }

    async fn data_mount(&self, copy: &DataCopy) -> Result<models::Mount, EngineError> {
        let services = self.engine.services(&[&self.project_filter()]).await?;
        let mut data = mount(&copy.name, "/backup/data", &[]);
        data.read_only = Some(true);
        let Some(options) = &mut data.volume_options else {
            return Ok(data);
        };
        // Such a volume only says where the data is. If this step is the first to mount it on a host,
        // it must do so as the services would.
        let names_device = |own: &&models::MountVolumeOptions| {
            let mut all = own.driver_config.iter().flat_map(|driver| &driver.options);
            all.any(|own| own.contains_key("device"))
        };
        let of_services = services
            .iter()
            .find_map(|own| mount_of(own, &copy.name)?.volume_options.as_ref());
        match of_services.filter(names_device) {
            Some(own) => {
                *options = models::MountVolumeOptions {
                    subpath: None,
                    ..own.clone()
                }
            }
            None => {
                options.driver_config.get_or_insert_default().options =
                    Some([(MUST_EXIST.to_owned(), String::new())].into())
            }
        }
        Ok(data)
    }
}
