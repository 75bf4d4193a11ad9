//! Defines the task of a backup's step.

use super::backup_steps::MUST_EXIST;
use super::steps::only_on;
use super::{Job, container_of, mount_of};
use crate::dump;
use hoist_engine::jobs::{self, BackupDefinition, DataCopy, JobState, Step};
use hoist_engine::{EngineError, backups, labels, models};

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

impl Job<'_> {
    /// Turns the task of the job into that of a step, if this is one of a backup.
    pub(super) async fn adapt_to(
        &self,
        step: &Step,
        state: &JobState,
        task: &mut models::TaskSpec,
    ) -> Result<(), EngineError> {
        let Some(copy) = step.copy.as_ref().or(step.captures.first()) else {
            return Ok(());
        };
        task.placement = only_on(format!("node.id == {}", copy.node));
        let container = task.container_spec.get_or_insert_default();
        let project = self.label(labels::PROJECT);
        let scratch = |target| mount(&backups::dump_volume(project), target, &[(labels::SCRATCH, "dump")]);
        let mut mounts = Vec::new();
        if let Some(dump) = &copy.dump
            && step.dumps
        {
            mounts.push(scratch(dump::FOLDER));
            let arguments = [dump::COMMAND, project, &dump.service, &dump.variable];
            self.run_controller(&arguments, mounts, container).await
        } else if let Some(moment) = step.moment
            && !step.captures.is_empty()
        {
            mounts.push(scratch(backups::SCRATCH));
            let attempt = moment.attempt.to_string();
            let mut arguments = vec![backups::CAPTURE, project, &attempt];
            for copy in &step.captures {
                mounts.push(self.data_mount(copy, &backups::captured_mount(&copy.name)).await?);
                arguments.push(&copy.name);
            }
            self.run_controller(&arguments, mounts, container).await
        } else {
            if step.moment.is_some() {
                mounts.extend([scratch(backups::SCRATCH), self.data_mount(copy, "/live/data").await?]);
                let variables = container.env.get_or_insert_default();
                let folder = backups::moment_folder(&copy.name);
                variables.push(format!("HOIST_MOMENT={}/{folder}", backups::MOMENT));
                variables.extend(copy.dump.is_some().then(|| format!("HOIST_DUMP={}", backups::SCRATCH)));
            } else {
                mounts.extend(copy.dump.is_some().then(|| scratch(dump::FOLDER)));
                mounts.push(self.data_mount(copy, "/backup/data").await?);
            }
            container.mounts = Some(mounts);
            self.run_restic(copy, state, container).await
        }
    }

    /// Runs this program in place of restic, with the engine of the host and without the repository's secrets.
    async fn run_controller(
        &self,
        arguments: &[&str],
        mut mounts: Vec<models::Mount>,
        container: &mut models::TaskSpecContainerSpec,
    ) -> Result<(), EngineError> {
        mounts.push(mount(dump::SOCKET, dump::SOCKET, &[]));
        container.mounts = Some(mounts);
        let controller = self.engine.service(crate::NAME).await?;
        container.image = controller.and_then(|service| container_of(&service)?.image.clone());
        let command = [crate::NAME].into_iter().chain(arguments.iter().copied());
        container.command = Some(command.map(str::to_owned).collect());
        container.secrets = None;
        container.user = Some("0:0".to_owned());
        Ok(())
    }

    async fn run_restic(
        &self,
        copy: &DataCopy,
        state: &JobState,
        container: &mut models::TaskSpecContainerSpec,
    ) -> Result<(), EngineError> {
        let project = self.label(labels::PROJECT);
        container.hostname = Some(backups::machine_name(project, &copy.node));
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
        if backup.may_be_empty.contains(&copy.name) {
            variables.push("HOIST_MAY_BE_EMPTY=yes".to_owned());
        }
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

    async fn data_mount(&self, copy: &DataCopy, target: &str) -> Result<models::Mount, EngineError> {
        let services = self.engine.services(&[&self.project_filter()]).await?;
        let mut data = mount(&copy.name, target, &[]);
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
