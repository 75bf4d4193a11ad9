//! Changes a zone through version 4 of Cloudflare's API.
//!
//! A user has 1,200 calls in five minutes, the dashboard included, and then none for five more.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::records::Edit;
use super::{Answer, Provider};
use hoist_engine::dns::{Record, TTL};
use hoist_engine::error::cause_chain;

pub(super) const API: &str = "https://api.cloudflare.com/client/v4";

const PAGE: usize = 5000;

pub(super) struct Cloudflare {
    client: reqwest::Client,
    api: String,
    zone: String,
    token: String,
    /// That of the zone's records.
    path: OnceCell<String>,
    /// The calls that are not sent again for now, each with the end of that and its error. `None`: any call.
    refused: Mutex<BTreeMap<Option<Edit>, (Instant, String)>>,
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
            refused: Mutex::default(),
        })
    }

    fn check(&self, change: &Option<Edit>) -> Result<(), String> {
        let mut refused = self.refused.lock();
        refused.retain(|_, (until, _)| *until > Instant::now());
        refused.get(change).map_or(Ok(()), |(_, error)| Err(error.clone()))
    }

    async fn call(&self, path: &str, query: &[(&str, &str)], body: Option<Value>) -> Result<Value, String> {
        self.check(&None)?;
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
        let pause = answer
            .headers()
            .get("retry-after")
            .and_then(|own| own.to_str().ok()?.parse().ok());
        let mut answer: Value = serde_json::from_slice(&answer.bytes().await.map_err(silent)?).unwrap_or_default();
        if answer["success"] == true {
            return Ok(answer["result"].take());
        }
        let reason = answer["errors"][0]["message"].as_str().unwrap_or("no details");
        let error = format!("Cloudflare answers {status} for zone `{}`: {reason}", self.zone);
        if status == 429 {
            let until = Instant::now() + Duration::from_secs(pause.unwrap_or(300).min(600));
            self.refused.lock().insert(None, (until, error.clone()));
        }
        Err(error)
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

    /// Returns the records of the whole zone.
    async fn records(&self) -> Result<Vec<Value>, String> {
        let mut all = Vec::new();
        for page in 1.. {
            let (size, page) = (PAGE.to_string(), page.to_string());
            let listed = self
                .call(self.path().await?, &[("per_page", &size), ("page", &page)], None)
                .await?;
            let listed = listed.as_array().ok_or("Cloudflare answers with no list of records")?;
            all.extend(
                listed
                    .iter()
                    .filter(|own| Record::KINDS.iter().any(|kind| own["type"] == *kind))
                    .cloned(),
            );
            if listed.len() < PAGE {
                break;
            }
        }
        Ok(all)
    }

    async fn edit(&self, add: &[Record], remove: &[Record]) -> Result<(), String> {
        let existing = self.records().await?;
        let new = add.iter().filter(|own| existing.iter().all(|one| record(one) != **own));
        let posts = Vec::from_iter(new.map(|own| {
            // The user may have turned the proxy on for this name.
            let proxied = existing.iter().any(|one| one["name"] == own.name && one["proxied"] == true);
            json!({"name": own.name, "type": own.kind, "content": own.content(), "proxied": proxied, "ttl": if proxied { 1 } else { TTL }})
        }));
        let gone = existing.iter().filter(|own| remove.contains(&record(own)));
        let deletes = Vec::from_iter(gone.map(|own| json!({"id": own["id"]})));
        // In one batch, the removals would come first, and reach the name servers one by one.
        for (key, all) in [("posts", posts), ("deletes", deletes)] {
            if !all.is_empty() {
                self.call(&format!("{}/batch", self.path().await?), &[], Some(json!({key: all})))
                    .await?;
            }
        }
        Ok(())
    }
}

impl Provider for Cloudflare {
    fn read<'a>(&'a self, name: &'a str) -> Answer<'a, Vec<Record>> {
        Box::pin(async move {
            Ok(self
                .records()
                .await?
                .iter()
                .map(record)
                .filter(|own| own.name == name)
                .collect())
        })
    }

    fn list(&self) -> Answer<'_, Option<Vec<Record>>> {
        Box::pin(async { Ok(Some(self.records().await?.iter().map(record).collect())) })
    }

    fn change<'a>(&'a self, add: &'a [Record], remove: &'a [Record]) -> Answer<'a, ()> {
        Box::pin(async move {
            let change = Some([add.to_vec(), remove.to_vec()]);
            self.check(&change)?;
            self.edit(add, remove).await.inspect_err(|error| {
                // However many are refused, together they take about a quarter of the calls.
                let mut refused = self.refused.lock();
                let until = Instant::now() + Duration::from_secs(10 + 4 * refused.len() as u64);
                refused.insert(change, (until, error.clone()));
            })
        })
    }
}
