//! Reads the URLs of `x-pool.notify` and `x-pool.heartbeat`, and the token of `x-pool.metrics`, into the one
//! secret that the controller gets.

use super::{Contents, content_of};
use crate::error::DeployError;
use hoist_compose::model::{FileObject, FileSource, Notify, Project};
use hoist_engine::alerts::{self, Receivers, Webhook};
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
    let reason = "it is not one URL that starts with `https://` or `http://`".to_owned();
    alerts::is_url(&url).then_some(url).ok_or(DeployError::Content {
        kind: "URL",
        key,
        reason,
    })
}

impl Contents {
    pub(crate) fn with_receivers(mut self, project: &Project) -> Result<Contents, DeployError> {
        let mut sources = project
            .notify
            .webhooks
            .iter()
            .map(|(own, _)| own)
            .chain(&project.notify.heartbeat)
            .chain(&project.notify.metrics);
        let is_not_compared = project.encrypted.assumed.is_some() && sources.any(super::is_withheld);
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
