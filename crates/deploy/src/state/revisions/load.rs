//! Loads the project of a revision.
//!
//! Root on a host has the pool key and can sign a revision. A revision therefore must not make this
//! machine build, log in anywhere, or send files that are not part of the project.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::error::DeployError;
use crate::state::contents::Contents;
use crate::state::contents::is_withheld;
use crate::state::contents::routes;
use hoist_compose::model::{FileSource, MountKind};
use hoist_compose::reserved_labels::is_reserved;
use hoist_compose::{LoadRequest, Project, Stages};
use hoist_engine::local_files::below;
use hoist_plan::ObjectKind;
use hoist_plan::operations::revision::Revision;
use hoist_plan::resources::project_files;

/// Loads a canonical project that stands for the revision with this number.
pub(crate) fn of_text(project: &Project, text: String, number: u64) -> Result<Project, DeployError> {
    let request = LoadRequest {
        files: vec![(PathBuf::from(format!("revision {number}")), text)],
        directory: project.directory.clone(),
        name: Some(project.name.clone()),
        environment: BTreeMap::new(),
        // A revision contains only services that were active, so enable all profiles.
        profiles: vec!["*".to_owned()],
        services: Vec::new(),
        stages: Stages::default(),
        // `include`, `extends`, `env_file` and `label_file` are resolved before a revision is
        // stored.
        read: &|_| Err(std::io::Error::other("a revision must not refer to other files")),
    };
    let loaded = hoist_compose::load(&request).map_err(|found| {
        let messages: Vec<&str> = found.iter().map(|finding| finding.message.as_str()).collect();
        DeployError::content("revision", number, messages.join("; "))
    })?;
    Ok(loaded.project)
}

/// Loads the project of a revision, with the hosts of the current Compose file.
pub fn load(project: &Project, revision: &Revision) -> Result<Project, DeployError> {
    let mut former = of_text(project, revision.applied.project.clone(), revision.number)?;
    former.encrypted.values = &revision.decrypted | &project.encrypted.values;
    former.environment.known.clone_from(&project.environment.known);
    former.files = project.files.clone();
    former.commit.clone_from(&revision.commit);
    former.supplied.clone_from(&revision.supplied);
    former.private_files.clone_from(&project.private_files);
    former.hosts.clone_from(&project.hosts);
    former.hosts_part.clone_from(&project.hosts_part);
    former.pool = project.pool.clone();
    former.openstack.clone_from(&project.openstack);
    // Revisions do not store the values of secrets, and their commands never run.
    for (all, now) in [
        (&mut former.configs, &project.configs),
        (&mut former.secrets, &project.secrets),
    ] {
        for (key, object) in all.iter_mut() {
            if let Some(now) = now.get(key)
                && (matches!(object.source, FileSource::Environment { .. }) || is_withheld(&object.source))
            {
                object.source.clone_from(&now.source);
            }
        }
    }
    for service in former.services.values_mut() {
        service.separator = project
            .services
            .values()
            .next()
            .map(|now| now.separator)
            .unwrap_or_default();
        // The images were built already, and the revision names them.
        service.image = Some(service.image_name(&former.name));
        service.build = None;
        // The operator who deployed it may have the project in another folder.
        for mount in service.mounts.iter_mut().filter(|_| !project.hosts.is_empty()) {
            if let MountKind::Bind { source, .. } = &mut mount.kind
                && let Some(inner) = project_files::inside(Path::new(&revision.directory), source)
            {
                *source = below(&project.directory, inner).display().to_string();
            }
        }
    }
    let backups = former.backup.iter_mut();
    for source in backups.flat_map(|own| {
        own.skipped
            .iter_mut()
            .chain(own.dumps.iter_mut().map(|dump| &mut dump.volume))
    }) {
        if let Some(inner) = project_files::inside(Path::new(&revision.directory), source) {
            *source = below(&project.directory, inner).display().to_string();
        }
    }
    // Former versions have stored these sources as paths of the hosts, but the data is in the copy
    // now.
    for relative in project.canonical.outer_sources.values() {
        let path = hoist_compose::normal_path(&format!("{}/{}", revision.directory, relative.display()));
        former
            .canonical
            .outer_sources
            .entry(path)
            .or_insert_with(|| relative.clone());
    }
    drop_reserved_labels(&mut former);
    Ok(former)
}

/// Drops labels that former versions accepted. Hoist would sign them as its own.
fn drop_reserved_labels(project: &mut Project) {
    let services = project.services.values_mut();
    let all = services
        .flat_map(|service| [&mut service.labels, &mut service.deploy.labels])
        .chain(project.networks.values_mut().map(|network| &mut network.labels))
        .chain(project.volumes.values_mut().map(|volume| &mut volume.labels))
        .chain(project.configs.values_mut().map(|config| &mut config.labels))
        .chain(project.secrets.values_mut().map(|secret| &mut secret.labels));
    for labels in all {
        labels.retain(|label, _| !is_reserved(label));
    }
}

/// Checks the files that a revision from a cluster would send to the hosts. Each one must be named
/// by the current project, or be in its directory and neither hidden nor in the `state` directory.
/// The files of `known` contents are not read.
pub fn check_files(
    former: &Project,
    project: &Project,
    known: &Contents,
    state: &Path,
    number: u64,
) -> Result<(), DeployError> {
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let (named, directory, state) = (
        files(project, &Contents::default()),
        real(&project.directory),
        real(state),
    );
    let is_visible = |inner: &Path| inner.iter().all(|part| !part.as_encoded_bytes().starts_with(b"."));
    for file in files(former, known).into_iter().filter(|file| !named.contains(file)) {
        let target = real(file);
        if target.starts_with(&state) || !target.strip_prefix(&directory).is_ok_and(is_visible) {
            let reason = format!(
                "it would send {} to the hosts; to allow that, pass a Compose file that uses this file with `-f`",
                file.display()
            );
            return Err(DeployError::content("revision", number, reason));
        }
    }
    Ok(())
}

/// Returns the files with the contents of configs, secrets and certificates, except `known` ones.
fn files<'a>(project: &'a Project, known: &Contents) -> Vec<&'a PathBuf> {
    let mut all = Vec::new();
    for (kind, objects) in [
        (ObjectKind::Config, &project.configs),
        (ObjectKind::Secret, &project.secrets),
    ] {
        let of_services = objects
            .iter()
            .filter(|(key, _)| kind == ObjectKind::Config || !routes::is_only_for_logins(project, key));
        for (key, object) in of_services {
            if let (FileSource::File(path), false) = (&object.source, known.has(kind, key)) {
                all.push(path);
            }
        }
    }
    for secret in routes::all(project) {
        if !known.has(ObjectKind::Secret, &secret.key) {
            all.extend(secret.files());
        }
    }
    all
}
