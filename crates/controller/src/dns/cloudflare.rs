//! Changes a zone through version 4 of Cloudflare's API.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tokio::sync::OnceCell;

use super::{Answer, Provider};
use hoist_engine::dns::{Record, TTL};
use hoist_engine::error::cause_chain;

pub(super) const API: &str = "https://api.cloudflare.com/client/v4";

pub(super) struct Cloudflare {
    client: reqwest::Client,
    api: String,
    zone: String,
    token: String,
    /// That of the zone's records.
    path: OnceCell<String>,
}

fn record(listed: &Value) -> Record {
    let [name, kind, value] = ["name", "type", "content"].map(|key| listed[key].as_str().unwrap_or_default());
    Record::new(name, kind, value)
}

impl Cloudflare {
    pub(super) fn new(api: &str, zone: &str, token: &str) -> Result<Cloudflare, String> {
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("it is not one API token of Cloudflare".to_owned());
        }
        let client = crate::outside::client().map_err(|error| cause_chain(&error))?;
        Ok(Cloudflare {
            client,
            api: api.to_owned(),
            zone: zone.to_owned(),
            token: token.to_owned(),
            path: OnceCell::new(),
        })
    }

    async fn call(&self, path: &str, query: &[(&str, &str)], body: Option<Value>) -> Result<Value, String> {
        let url = reqwest::Url::parse_with_params(&format!("{}/{path}", self.api), query)
            .map_err(|error| error.to_string())?;
        let request = match body {
            Some(body) => self
                .client
                .post(url)
                .header("content-type", "application/json")
                .body(body.to_string()),
            None => self.client.get(url),
        };
        let silent =
            |error: reqwest::Error| format!("Cloudflare does not answer: {}", cause_chain(&error.without_url()));
        let answer = request.bearer_auth(&self.token).send().await.map_err(silent)?;
        let status = answer.status();
        let mut answer: Value = serde_json::from_slice(&answer.bytes().await.map_err(silent)?).unwrap_or_default();
        if answer["success"] == true {
            return Ok(answer["result"].take());
        }
        let reason = answer["errors"][0]["message"].as_str().unwrap_or("no details");
        Err(format!(
            "Cloudflare answers {status} for zone `{}`: {reason}",
            self.zone
        ))
    }

    async fn path(&self) -> Result<&String, String> {
        let find = || async {
            let all = self.call("zones", &[("name", &self.zone)], None).await?;
            let id = all[0]["id"]
                .as_str()
                .ok_or_else(|| format!("Cloudflare shows this token no zone `{}`", self.zone))?;
            Ok(format!("zones/{id}/dns_records"))
        };
        self.path.get_or_try_init(find).await
    }

    async fn list(&self, name: &str) -> Result<Vec<Value>, String> {
        let all = self
            .call(self.path().await?, &[("name.exact", name), ("per_page", "5000")], None)
            .await?;
        let all = all
            .as_array()
            .ok_or("Cloudflare answers with no list of records")?
            .iter();
        Ok(all
            .filter(|own| record(own).name == name && Record::KINDS.iter().any(|kind| own["type"] == *kind))
            .cloned()
            .collect())
    }
}

impl Provider for Cloudflare {
    fn read<'a>(&'a self, name: &'a str) -> Answer<'a, Vec<Record>> {
        Box::pin(async move { Ok(self.list(name).await?.iter().map(record).collect()) })
    }

    fn change<'a>(&'a self, add: &'a [Record], remove: &'a [Record]) -> Answer<'a, ()> {
        Box::pin(async move {
            let (names, mut existing) = (
                BTreeSet::from_iter(add.iter().chain(remove).map(|own| &own.name)),
                Vec::new(),
            );
            for name in names {
                existing.extend(self.list(name).await?);
            }
            let new = add.iter().filter(|own| existing.iter().all(|one| record(one) != **own));
            let posts = Vec::from_iter(new.map(|own| {
                // The user may have turned the proxy on for this name.
                let proxied = existing.iter().any(|one| one["name"] == own.name && one["proxied"] == true);
                json!({"name": own.name, "type": own.kind, "content": own.content(), "proxied": proxied, "ttl": if proxied { 1 } else { TTL }})
            }));
            let deletes = Vec::from_iter(
                existing
                    .iter()
                    .filter(|own| remove.contains(&record(own)))
                    .map(|own| json!({"id": own["id"]})),
            );
            // In one batch, the removals would come first, and reach the name servers one by one.
            for (key, all) in [("posts", posts), ("deletes", deletes)] {
                if !all.is_empty() {
                    self.call(&format!("{}/batch", self.path().await?), &[], Some(json!({key: all})))
                        .await?;
                }
            }
            Ok(())
        })
    }
}
