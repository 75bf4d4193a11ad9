//! Reads the URLs, tokens and keys of `x-pool` into the one secret that the controller gets.

use super::{Contents, content_of};
use crate::error::DeployError;
use hoist_compose::model::{DnsZone, FileObject, FileSource, Notify, Project};
use hoist_engine::acme::ExternalAccount;
use hoist_engine::alerts::{self, Receivers, Webhook};
use hoist_engine::dns::Access;
use hoist_plan::ObjectKind;
use hoist_plan::controller::RECEIVERS;

fn text(kind: &'static str, key: &str, source: &FileSource) -> Result<String, DeployError> {
    let object = FileObject {
        name: String::new(),
        external: false,
        source: source.clone(),
        labels: Default::default(),
    };
    Ok(
        String::from_utf8_lossy(&content_of(kind, key, &object)?.unwrap_or_default())
            .trim()
            .to_owned(),
    )
}

fn token(source: &FileSource) -> Result<String, DeployError> {
    let (kind, key) = ("token", "x-pool.metrics".to_owned());
    let token = text(kind, &key, source)?;
    let reason = "it needs 16 or more ASCII characters and no space; make one with `openssl rand -hex 16`".to_owned();
    let is_valid = token.len() >= 16 && token.bytes().all(|byte| byte.is_ascii_graphic());
    is_valid
        .then_some(token)
        .ok_or(DeployError::Content { kind, key, reason })
}

fn url(key: String, source: &FileSource) -> Result<String, DeployError> {
    let url = text("URL", &key, source)?;
    let reason = "it is not one URL that starts with `https://` or `http://`";
    alerts::is_url(&url)
        .then_some(url)
        .ok_or(DeployError::content("URL", key, reason))
}

fn access((index, zone): (usize, &DnsZone)) -> Result<Access, DeployError> {
    let (kind, key) = ("key", format!("x-pool.dns[{index}].secret"));
    let secret = zone
        .secret
        .as_ref()
        .map(|source| text(kind, &key, source))
        .transpose()?;
    let access = Access {
        zone: zone.name.clone(),
        provider: zone.provider.clone(),
        server: zone.server.clone(),
        secret,
    };
    hoist_controller::dns::provider(&access).map_err(|reason| DeployError::Content { kind, key, reason })?;
    Ok(access)
}

fn external_account(project: &Project) -> Result<Option<ExternalAccount>, DeployError> {
    let (Some((id, source)), Some(directory)) =
        (&project.notify.external_account, &project.pool.ingress.acme_directory)
    else {
        return Ok(None);
    };
    let (kind, key) = ("key", "x-pool.acme.external_account.secret".to_owned());
    let value = text(kind, &key, source)?;
    hoist_controller::external_account::key(&value).map_err(|reason| DeployError::content(kind, key, reason))?;
    Ok(Some(ExternalAccount {
        directory: directory.clone(),
        id: id.clone(),
        key: value,
    }))
}

impl Contents {
    pub(crate) fn with_receivers(mut self, project: &Project) -> Result<Contents, DeployError> {
        let is_not_compared =
            project.encrypted.assumed.is_some() && project.notify.clone().sources().any(|own| super::is_withheld(own));
        if is_not_compared || project.notify == Notify::default() || project.hosts.is_empty() {
            return Ok(self);
        }
        let webhooks = project
            .notify
            .webhooks
            .iter()
            .enumerate()
            .map(|(index, (source, format))| {
                Ok(Webhook {
                    name: format!("webhook {} of project `{}`", index + 1, project.name),
                    url: url(format!("x-pool.notify[{index}]"), source)?,
                    format: format.clone(),
                })
            });
        let receivers = Receivers {
            pool: project.pool.name.clone(),
            webhooks: webhooks.collect::<Result<_, DeployError>>()?,
            zones: project
                .notify
                .zones
                .iter()
                .enumerate()
                .map(access)
                .collect::<Result<_, _>>()?,
            external_account: external_account(project)?,
            metrics: project.notify.metrics.as_ref().map(token).transpose()?,
            heartbeat: project
                .notify
                .heartbeat
                .as_ref()
                .map(|source| url("x-pool.heartbeat".to_owned(), source))
                .transpose()?,
        };
        self.insert(
            ObjectKind::Secret,
            RECEIVERS,
            serde_json::json!(receivers).to_string().into_bytes(),
        );
        Ok(self)
    }
}
