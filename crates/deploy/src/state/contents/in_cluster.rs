//! Reads contents from the cluster: for a backup, and for a rollback whose files are lost.

use hoist_compose::Project;
use hoist_compose::model::FileSource;

use super::Contents;
use crate::error::DeployError;
use hoist_engine::observation::ObservedObject;
use hoist_engine::{EngineError, Engines, labels};
use hoist_plan::operations::revision::Applied;
use hoist_plan::{ObjectKind, ingress};

/// Returns the contents of secrets in the same order. The caller must hold the project's lock.
pub async fn secrets(
    engines: &Engines,
    project: &str,
    wanted: &[&ObservedObject],
) -> Result<Vec<Vec<u8>>, DeployError> {
    let Some(manager) = engines.manager.as_ref().filter(|_| !wanted.is_empty()) else {
        return Ok(Vec::new());
    };
    let mut nodes = manager.nodes().await?;
    // A manager has all secrets anyway.
    nodes.sort_by_key(|node| !node.manager);
    let mut usable = nodes.iter().filter(|node| node.ready && node.active);
    let host = usable.find_map(|node| engines.hosts.get(node.host_name()));
    let host = host.ok_or_else(|| EngineError::Unreachable {
        engine: "the cluster".to_owned(),
        endpoint: "an active host".to_owned(),
        source: "no host can run the task that reads secrets".into(),
    })?;
    Ok(manager.secret_contents(host, project, wanted).await?)
}

/// Returns the contents that a revision needs, that this machine lacks or has `replaced`, and that the cluster has.
/// Certificates are those that the routes use now.
///
/// With `digests_only`, nothing starts in the cluster, and the result is only good for a plan.
pub(crate) async fn lost(
    former: &Project,
    applied: &Applied,
    replaced: &[(ObjectKind, String)],
    engines: &Engines,
    digests_only: bool,
) -> Result<Contents, DeployError> {
    let mut contents = Contents::default();
    let Some(manager) = &engines.manager else {
        return Ok(contents);
    };
    let is_lost = |kind: ObjectKind, key: &String, source: &FileSource| match source {
        _ if super::is_withheld(source) || replaced.contains(&(kind, key.clone())) => true,
        FileSource::File(path) => !path.exists(),
        FileSource::Environment { value, .. } => value.is_none(),
        _ => false,
    };
    let label = format!("{}={}", labels::PROJECT, former.name);
    for (key, name) in &applied.configs {
        if former
            .configs
            .get(key)
            .is_some_and(|config| is_lost(ObjectKind::Config, key, &config.source))
            && let Some(content) = manager.config_content(name).await?
        {
            contents.insert(ObjectKind::Config, key, content);
        }
    }
    let mut names = applied.secrets.clone();
    names.retain(|key, _| {
        former
            .secrets
            .get(key)
            .is_some_and(|secret| is_lost(ObjectKind::Secret, key, &secret.source))
    });
    let of_routes = super::routes::all(former).into_iter().filter(|secret| secret.is_lost());
    let certificates = Vec::from_iter(of_routes.map(|secret| secret.key));
    if names.is_empty() && certificates.is_empty() {
        return Ok(contents);
    }
    let in_use = ingress::certificates_in_use(&manager.services(&[&label]).await?);
    names.extend(in_use.into_iter().filter(|(key, _)| certificates.contains(key)));
    let own = manager.secrets(&[&label]).await?;
    let found = |(key, name)| Some((key, own.iter().find(|secret| secret.name == name)?));
    let mut wanted = Vec::new();
    for (key, secret) in names.into_iter().filter_map(found) {
        // Only containers need the content of a secret that exists.
        if !digests_only && !certificates.contains(&key) {
            wanted.push((key, secret));
        } else if let Some(digest) = secret.labels.get(labels::CONTENT_DIGEST) {
            contents.secret_digests.insert(key, digest.clone());
        }
    }
    let (keys, wanted): (Vec<String>, Vec<&ObservedObject>) = wanted.into_iter().unzip();
    for (key, content) in keys.iter().zip(secrets(engines, &former.name, &wanted).await?) {
        contents.insert(ObjectKind::Secret, key, content);
    }
    Ok(contents)
}
