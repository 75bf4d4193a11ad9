//! Reads and changes records in Designate, which keeps the values of one name and type as a set.

use std::time::Duration;

use serde_json::{Value, json};

use super::request::{CloudRequest, CloudService::Dns};
use super::session::CloudSession;
use super::{CloudError, OpenstackProvider};
use hoist_engine::dns::{Record, TTL};

/// The seconds in which the name servers must have a change.
const LIMIT: u32 = 120;

/// A zone in the cloud.
pub struct CloudZone<'a> {
    session: &'a CloudSession,
    /// That of its sets.
    path: String,
}

impl OpenstackProvider {
    /// Finds a zone of the project.
    pub async fn zone(&self, name: &str) -> Result<CloudZone<'_>, CloudError> {
        let session = &self.creator().await?.session;
        let request = CloudRequest::get(Dns, "zones", "list zones").query("name", format!("{name}."));
        let all = session.list(&request, "zones").await?;
        let id = all
            .first()
            .and_then(|own| own["id"].as_str())
            .ok_or_else(|| CloudError::Configuration {
                message: format!("Designate has no zone `{name}` in this project"),
                hint: format!("run `openstack zone create --email ADDRESS {name}.`"),
            })?;
        Ok(CloudZone {
            session,
            path: format!("zones/{id}/recordsets"),
        })
    }
}

fn values(set: &Value) -> Vec<&str> {
    set["records"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect()
}

impl CloudZone<'_> {
    /// Returns the sets of a name, once the name servers have their last change.
    async fn sets(&self, name: &str) -> Result<Vec<Value>, CloudError> {
        let whole = format!("{name}.");
        let request = CloudRequest::get(Dns, &self.path, format!("list the records of {name}")).query("name", &whole);
        for _ in 0..LIMIT {
            let mut all = self.session.list(&request, "recordsets").await?;
            // The filter reads `*` and `_` as patterns. Each change of the zone makes its SOA pending.
            all.retain(|own| own["name"].as_str().is_some_and(|own| own.eq_ignore_ascii_case(&whole)));
            all.retain(|own| Record::KINDS.iter().any(|kind| own["type"] == *kind));
            if all.iter().all(|own| own["status"] == "ACTIVE") {
                return Ok(all);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(CloudError::NoAnswer {
            action: request.action,
            reason: format!("they are not ACTIVE after {LIMIT} s"),
        })
    }

    /// Returns the records of exactly this name.
    pub async fn records(&self, name: &str) -> Result<Vec<Record>, CloudError> {
        let mut all = Vec::new();
        for set in self.sets(name).await? {
            all.extend(
                values(&set)
                    .into_iter()
                    .map(|own| Record::new(name, set["type"].as_str().unwrap_or_default(), own)),
            );
        }
        Ok(all)
    }

    /// Adds or removes records in their order, and waits for the name servers. Other values of their sets stay.
    pub async fn set(&self, records: &[Record], exist: bool) -> Result<(), CloudError> {
        for own in records.chunk_by(|one, other| (&one.name, &one.kind) == (&other.name, &other.kind)) {
            let Record { name, kind, .. } = &own[0];
            let find = || async { Ok(self.sets(name).await?.into_iter().find(|set| set["type"] == *kind)) };
            let (set, action) = (
                find().await?.unwrap_or_default(),
                format!("change the records of {name}"),
            );
            let mut all = Vec::from_iter(values(&set).into_iter().map(str::to_owned));
            all.retain(|value| !own.contains(&Record::new(name, kind, value)));
            all.extend(own.iter().filter(|_| exist).map(Record::content));
            match (
                set["id"].as_str().map(|id| format!("{}/{id}", self.path)),
                all.is_empty(),
            ) {
                (None, true) => {}
                (None, false) => {
                    let body = json!({"name": format!("{name}."), "type": kind, "ttl": TTL, "records": all});
                    self.session
                        .create(&CloudRequest::post(Dns, &self.path, body, action), find)
                        .await?;
                }
                (Some(path), true) => self.session.delete(Dns, path, action).await?,
                (Some(path), false) => drop(
                    self.session
                        .call(&CloudRequest::put(Dns, path, json!({"records": all}), action))
                        .await?,
                ),
            }
            self.sets(name).await?;
        }
        Ok(())
    }
}
