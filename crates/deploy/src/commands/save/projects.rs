//! Saves the revisions, configs, secrets and mounted files of one project.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{Saving, not_read};
use crate::commands::save_file::inventory::{SavedObject, SavedProject, SavedSource};
use crate::data::paths;
use crate::error::DeployError;
use crate::event::ResourceKind;
use crate::state::contents::in_cluster;
use crate::state::revisions::{self, Revisions};
use crate::steps::bind_copies::saved_copy;
use hoist_compose::Project;
use hoist_compose::model::MountKind;
use hoist_engine::observation::ObservedObject;
use hoist_engine::{ImageName, Observation, labels, observe};
use hoist_plan::data;
use hoist_plan::operations::revision::{self, AppliedService, Digests, Revision};
use hoist_plan::preflight::external;
use hoist_plan::resources::project_files;
use hoist_plan::swarm::runtime::{self, Runtime};
use hoist_plan::swarm::stopped;
use hoist_plan::{ObjectKind, ingress};

impl Saving<'_> {
    /// Returns the project as it runs. `None` if it has no revision that could define it.
    pub(super) async fn save_project(&mut self, name: &str) -> Result<Option<(Project, Observation)>, DeployError> {
        let stored = Revisions::of(name, self.operator, self.engines);
        let (kept, failed) = tokio::try_join!(stored.all(), stored.failed())?;
        let Some(last) = kept.last() else {
            self.leave_out(format!("project `{name}`: it has no revision; `hoist up` creates one"));
            return Ok(None);
        };
        let load = |revision: &Revision| {
            let base = Project {
                name: name.to_owned(),
                directory: revision.directory.clone().into(),
                ..self.member.clone()
            };
            revisions::load(&base, revision)
        };
        // A container knows only the id of its image, which is valid for one platform and in no registry.
        let exact = last
            .applied
            .services
            .values()
            .filter_map(|service| service.image.as_deref());
        let exact: Vec<ImageName> = exact.map(ImageName::parse).collect();
        let mut observed = observe(self.engines, name, &exact, None).await?;
        let none = BTreeMap::new();
        let digests = Digests {
            configs: &none,
            secrets: &none,
        };
        let (of_last, mut services) = (load(last)?, revision::running(&observed));
        if self.skips_hosts {
            add_unseen_containers(&mut services, &of_last, last);
        }
        // The last revision lacks the services of the project's other Compose files.
        let applied = revision::applied_with(&of_last, services, digests, &kept, &|_| false);
        let current = Revision {
            applied: applied.map_err(|reason| not_read(&format!("project `{name}`"), &reason))?,
            ..last.clone()
        };
        let project = load(&current)?;
        self.name_anonymous_volumes(&project, &observed);
        let (mut external_configs, mut external_secrets) = (BTreeSet::new(), BTreeSet::new());
        // A revision that no longer loads cannot be rolled back to, but it stays in the history.
        for former in kept.iter().filter_map(|former| load(former).ok()) {
            let names = |kind| external::object_names(&former, kind).into_iter().map(str::to_owned);
            external_configs.extend(names(ObjectKind::Config));
            external_secrets.extend(names(ObjectKind::Secret));
        }
        let mut saved = SavedProject {
            name: name.to_owned(),
            certificates: ingress::certificates_in_use(&observed.services),
            configs: self.configs(&observed, &external_configs).await?,
            secrets: self.secrets(name, &observed, &external_secrets).await?,
            files: Vec::new(),
            revisions: kept,
            failed,
            current,
        };
        check_complete(&saved, &project)?;
        paths::examine(&data::of_project(&project), self.engines, &mut observed).await?;
        self.note_omissions(&saved, &project, &observed);
        let with_data = self.data_paths(&project, &observed);
        for (source, writable) in project_files::sources(&project) {
            let path = project_files::on_host(name, &source);
            let mut records = observed.data_records.iter();
            // Data is saved with the volumes. No other copy may stand in for it.
            if with_data.iter().any(|(own, _)| own.name == path)
                || records.any(|own| own.name == path && !own.spread && !own.holders.is_empty())
            {
                continue;
            }
            let may_differ = writable && !observed.paths.contains_key(&path);
            let copy = self.save_source(&project, &observed, &source, may_differ).await?;
            saved.files.extend(copy);
        }
        self.inventory.projects.push(saved);
        Ok(Some((project, observed)))
    }

    async fn configs(
        &self,
        observed: &Observation,
        external: &BTreeSet<String>,
    ) -> Result<Vec<SavedObject>, DeployError> {
        let mut all = Vec::new();
        for found in observed.configs.iter().filter(|found| has_content(found)) {
            let content = self.manager.config_content(&found.id).await?;
            all.extend(content.map(|content| object(&found.name, &found.labels, false, content)));
        }
        for name in external {
            let found = self.manager.external_config(name).await?;
            all.extend(found.map(|found| object(name, &found.labels, true, found.content())));
        }
        Ok(all)
    }

    async fn secrets(
        &self,
        project: &str,
        observed: &Observation,
        external: &BTreeSet<String>,
    ) -> Result<Vec<SavedObject>, DeployError> {
        let is_own =
            |found: &ObservedObject| has_content(found) && observed.secrets.iter().any(|own| own.id == found.id);
        let all = self.manager.secrets(&[]).await?;
        let wanted = all
            .iter()
            .filter(|found| is_own(found) || external.contains(&found.name));
        let wanted: Vec<&ObservedObject> = wanted.collect();
        let contents = in_cluster::secrets(self.engines, project, &wanted).await?;
        let saved = wanted.into_iter().zip(contents);
        let saved = saved.map(|(found, content)| object(&found.name, &found.labels, !is_own(found), content));
        Ok(saved.collect())
    }

    /// Saves the copy of one host, preferably of one where a replica mounts it.
    async fn save_source(
        &mut self,
        project: &Project,
        observed: &Observation,
        source: &Path,
        may_differ: bool,
    ) -> Result<Option<SavedSource>, DeployError> {
        let shown = format!("`{}` of project `{}`", project_files::shown(source), project.name);
        let replicas = observed.replicas.iter().chain(&observed.containers);
        let users = replicas.filter(|found| {
            let mut mounts = (project.services.get(found.service()).into_iter()).flat_map(|service| &service.mounts);
            found.is_running() && mounts.any(|mount| project_files::copied(project, mount).as_deref() == Some(source))
        });
        let users: BTreeSet<&String> = users.map(|found| &found.host).collect();
        let mut engines: Vec<_> = self.engines.hosts.values().collect();
        engines.sort_by_key(|engine| !users.contains(&engine.name));
        let several = engines.len() > 1;
        for engine in engines {
            let Some((folder, entries)) = saved_copy::open(engine, &project.name, source).await? else {
                continue;
            };
            let path = project_files::on_host(&project.name, source);
            let archive = (self.save_archive(ResourceKind::Path, &path, saved_copy::pack(&folder, source))).await;
            let closed = folder.close().await;
            let archive = archive?;
            closed?;
            if may_differ && several {
                self.leave_out(format!(
                    "what containers wrote to {shown} on other hosts than {}",
                    engine.name
                ));
            }
            return Ok(Some(SavedSource {
                path: source.to_owned(),
                host: engine.name.clone(),
                entries,
                archive,
            }));
        }
        self.leave_out(format!("{shown}: no host has a complete copy that Hoist manages"));
        Ok(None)
    }

    fn note_omissions(&mut self, saved: &SavedProject, project: &Project, observed: &Observation) {
        let of = |service: &str| format!("service `{service}` of project `{}`", project.name);
        for lost in data::lost(project, observed) {
            self.leave_out(format!("data of project `{}`: {lost}", project.name));
        }
        for (name, running) in revision::running(observed) {
            let mut defined = saved
                .revisions
                .iter()
                .filter_map(|kept| kept.applied.services.get(&name));
            if !project.services.contains_key(&name) {
                self.leave_out(format!("{}: no revision defines it", of(&name)));
            } else if !defined.any(|then| then.has_definition_of(&running)) {
                self.leave_out(format!("the last change of {}: it has no revision", of(&name)));
            }
        }
        for found in &observed.services {
            let name = found.labels.get(labels::SERVICE).unwrap_or(&found.name);
            if stopped::is_stopped(found) {
                self.leave_out(format!("the stop of {}: a restore starts it", of(name)));
            }
            if found.labels.contains_key(labels::UPGRADED) {
                self.leave_out(format!(
                    "the unconfirmed upgrade of {}: a restore confirms it",
                    of(name)
                ));
            }
        }
        for service in project.services.values() {
            for mount in &service.mounts {
                if let (MountKind::Bind { source, .. }, None) = (&mount.kind, project_files::copied(project, mount))
                    && (source.contains("{{") || !observed.paths.contains_key(&hoist_compose::normal_path(source)))
                {
                    self.leave_out(format!(
                        "`{source}` of {}: it is a path of the hosts",
                        of(&service.name)
                    ));
                }
            }
        }
        for network in project.networks.values().filter(|network| network.external) {
            self.leave_out(format!(
                "network `{}`: it is external in project `{}`",
                network.name, project.name
            ));
        }
    }
}

/// Fails if a restore would lack a content that a running service needs.
fn check_complete(saved: &SavedProject, project: &Project) -> Result<(), DeployError> {
    let applied = &saved.current.applied;
    let configs = applied.configs.values().map(|name| (name, &saved.configs));
    let secrets = applied.secrets.values().chain(saved.certificates.values());
    let mut needed = configs.chain(secrets.map(|name| (name, &saved.secrets)));
    match needed.find(|(name, objects)| !objects.iter().any(|object| object.name == **name)) {
        None => Ok(()),
        Some((name, _)) => {
            let reason = format!("the cluster no longer has `{name}`; `hoist up` creates it");
            Err(not_read(&format!("project `{}`", project.name), &reason).into())
        }
    }
}

/// Returns false for the configs in which Hoist keeps its own state.
fn has_content(found: &ObservedObject) -> bool {
    found.labels.contains_key(labels::CONTENT_DIGEST)
}

fn object(name: &str, all: &BTreeMap<String, String>, external: bool, content: Vec<u8>) -> SavedObject {
    let mut own = all.clone();
    own.retain(|label, _| !labels::is_reserved(label));
    SavedObject {
        name: name.to_owned(),
        labels: own,
        external,
        content,
    }
}

/// Takes the numbers of containers from the last revision. The cluster does not know containers, so
/// those of a skipped host would be missing after a restore.
fn add_unseen_containers(services: &mut BTreeMap<String, AppliedService>, project: &Project, last: &Revision) {
    for (name, stored) in &last.applied.services {
        let defined = project.services.get(name);
        if defined.is_some_and(|service| !matches!(runtime::of(project, service), Ok(Runtime::Service))) {
            let seen = services.entry(name.clone()).or_insert_with(|| stored.clone());
            seen.replicas = seen.replicas.max(stored.replicas);
        }
    }
}
