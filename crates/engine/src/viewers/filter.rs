//! Answers the calls of a viewer.
//!
//! It asks the engine in its own words, reduces each object to listed fields, and only then applies the viewer's
//! conditions. So no condition can test a guess at a hidden value.

mod labels;
mod logs;
mod objects;
mod stored;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use serde_json::{Value, json};

use super::call::{Call, Kind, Wanted};
use super::fields::{change, items, pick, text, up_to_values};
use super::{Access, ONLY_READS};
use crate::api::inherited_labels::holds;
use crate::api::services::listing;
use crate::api::signing::Signer;
use crate::error::EngineError;
use crate::state::labels as label;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;

const INFO: &str = "SystemTime Swarm.NodeID|NodeAddr|LocalNodeState|ControlAvailable|Error Swarm.RemoteManagers.Addr
    Swarm.Cluster.ID";
const STATS: &str = "cpu_stats|precpu_stats.system_cpu_usage|online_cpus cpu_stats|precpu_stats.cpu_usage.total_usage
    memory_stats.usage|limit memory_stats.stats.total_inactive_file|inactive_file networks.*.rx_bytes|tx_bytes
    blkio_stats.io_service_bytes_recursive.op|value pids_stats.current";
/// The labels whose values the engine may compare, because a viewer gets them with each object.
const OPEN: [&str; 8] = [
    label::PROJECT,
    label::SYSTEM,
    label::TASK_SERVICE_NAME,
    label::REVISION,
    label::FAILED_CHANGE,
    label::LOCK,
    label::DATA,
    label::RUN,
];

/// What a viewer gets for a call.
pub enum Answer {
    /// A status and its body.
    Json(u16, Value),
    /// The frames of a log.
    Log(BoxStream<'static, Bytes>),
}

impl Answer {
    /// Returns an error in the form of an engine.
    pub fn refusal(status: u16, message: &str) -> Answer {
        Answer::Json(status, json!({"message": message}))
    }

    fn missing() -> Answer {
        Answer::refusal(404, "no such object")
    }
}

/// Stands between one viewer and the engine of a host.
pub struct Filter {
    engine: Engine,
    signer: Arc<Signer>,
    /// `None`: all.
    project: Option<String>,
}

impl Filter {
    /// A viewer has no pool key, so the filter verifies the MACs for it.
    pub fn new(engine: Engine, pool_key: &[u8], project: Option<String>) -> Filter {
        let signer = Signer::new(pool_key, |_| ());
        engine.sign_with(&signer);
        Filter {
            engine,
            signer,
            project,
        }
    }

    /// Returns the answer, which may be a refusal of the engine.
    ///
    /// # Errors
    ///
    /// The engine does not answer.
    pub async fn answer(&self, call: Option<Call>, access: &Access) -> Result<Answer, EngineError> {
        let Some(call) = call else {
            return Ok(Answer::refusal(403, ONLY_READS));
        };
        match self.carry_out(call, access).await {
            Err(EngineError::Call {
                status: Some(status),
                message,
                ..
            }) => Ok(Answer::refusal(status, &message)),
            // A message about an answer that cannot be read may quote it.
            Err(EngineError::Call { action, .. }) => Ok(Answer::refusal(500, &format!("the host cannot {action}"))),
            Err(EngineError::NoQuorum { message, .. }) => Ok(Answer::refusal(503, &message)),
            outcome => outcome,
        }
    }

    async fn carry_out(&self, call: Call, access: &Access) -> Result<Answer, EngineError> {
        let found = match call {
            Call::Access => Some(json!(access)),
            Call::Ping => Some(self.engine.ping().await.map(|()| json!("OK"))?),
            Call::Info => Some(pick(&self.get(RequestTarget::new("/info")).await?, INFO)),
            Call::Swarm => {
                let cluster = self.get(RequestTarget::new("/swarm")).await?;
                Some(pick(&cluster, "ID|DefaultAddrPool|SubnetSize"))
            }
            Call::List(Kind::Volumes, wanted) => Some(json!({"Volumes": self.list(Kind::Volumes, &wanted).await?})),
            Call::List(kind, wanted) => Some(json!(self.list(kind, &wanted).await?)),
            Call::One(kind, name) => {
                let mut all = self.list(kind, &Wanted::default()).await?.into_iter();
                all.find(|own| own["ID"] == name || own["Spec"]["Name"] == name)
            }
            Call::Image => None,
            Call::Container(id) => match self.container(&id).await? {
                Some(found) => Some(self.state_of(&id, &found).await?),
                None => None,
            },
            Call::Stats(id, at_once) if self.container(&id).await?.is_some() => {
                let target = RequestTarget::new(format!("/containers/{id}/stats")).with("stream", "0");
                Some(pick(&self.get(target.with_flag("one-shot", at_once)).await?, STATS))
            }
            Call::Stats(..) => None,
            Call::Logs(id, lines) => {
                let found = self.container(&id).await?.filter(logs::is_readable);
                return Ok(found.map_or_else(Answer::missing, |found| Answer::Log(self.log(&id, &found, &lines))));
            }
        };
        Ok(found.map_or_else(Answer::missing, |own| Answer::Json(200, own)))
    }

    async fn get(&self, target: RequestTarget) -> Result<Value, EngineError> {
        self.engine.get_json("read an answer of its engine", target).await
    }

    /// Lists whole objects. They may lack some of the labels.
    async fn whole(&self, path: &str, labels: &[String]) -> Result<Value, EngineError> {
        self.get(listing(path, &[("label", &open(labels))])).await
    }

    /// Returns whether the viewer may see a project, or objects without one.
    fn sees(&self, project: Option<&str>) -> bool {
        self.project.is_none() || self.project.as_deref() == project
    }

    async fn list(&self, kind: Kind, wanted: &Wanted) -> Result<Vec<Value>, EngineError> {
        let mut all = match kind {
            Kind::Nodes => Vec::from_iter(items(&self.whole("/nodes", &[]).await?).map(|own| self.node(own))),
            Kind::Services => self.services(&wanted.labels).await?,
            Kind::Tasks => return self.tasks(wanted).await,
            Kind::Configs => self.configs(&wanted.labels).await?,
            Kind::Secrets => self.secrets().await?,
            Kind::Networks => self.networks().await?,
            Kind::Volumes => self.volumes().await?,
            Kind::Containers => self.containers(("label", &open(&wanted.labels))).await?,
            Kind::Images => self.images().await?,
        };
        all.retain(|own| meets(own, wanted));
        Ok(all)
    }

    async fn container(&self, id: &str) -> Result<Option<Value>, EngineError> {
        let mut all = self.containers(("id", &[id])).await?.into_iter();
        Ok(all.find(|own| own["Id"] == id))
    }

    /// Of the output of healthchecks, a viewer gets only its own services in a router's list.
    async fn state_of(&self, id: &str, listed: &Value) -> Result<Value, EngineError> {
        let whole = self.get(RequestTarget::new(format!("/containers/{id}/json"))).await?;
        let mut own = pick(
            &whole,
            "Id State.Status|Running|ExitCode|OOMKilled|Error|StartedAt|FinishedAt HostConfig.RestartPolicy.Name",
        );
        change(&mut own, "/State/Error", up_to_values);
        if let Some(routes) = self.routes_of(listed) {
            let last = items(&whole["State"]["Health"]["Log"]).last();
            let words = last
                .into_iter()
                .flat_map(|check| text(&check["Output"]).split_whitespace());
            let is_own = |word: &&str| word.split_once('=').is_some_and(|(name, _)| routes.has_service(name));
            own["State"]["Health"] = json!({"Log": [{"Output": Vec::from_iter(words.filter(is_own)).join(" ")}]});
        }
        Ok(own)
    }

    /// Returns the host names of the viewer's routes, and the wildcards that cover them.
    async fn host_names(&self) -> Result<BTreeSet<String>, EngineError> {
        let mut routed = self.engine.services(&[label::INGRESS]).await?;
        routed.retain(|own| self.sees(own.labels.get(label::PROJECT).map(String::as_str)));
        let names = crate::dns::names(routed.iter().filter_map(|own| own.labels.get(label::INGRESS)));
        Ok(&names | &names.iter().map(|own| crate::acme::wildcard_of(own)).collect())
    }
}

fn open(labels: &[String]) -> Vec<&str> {
    let keys = labels
        .iter()
        .map(|own| (own, own.split_once('=').map_or(&**own, |(key, _)| key)));
    let is_open = |(own, key): &(&String, &str)| OPEN.contains(key) || *own == label::TRAFFIC;
    keys.filter(is_open).map(|(own, _)| own.as_str()).collect()
}

fn meets(object: &Value, wanted: &Wanted) -> bool {
    let spec = object.get("Spec").unwrap_or(object);
    let labels = serde_json::from_value(spec["Labels"].clone()).unwrap_or_default();
    wanted.labels.iter().all(|own| holds(&labels, own))
        && (wanted.names.is_empty() || wanted.names.iter().any(|own| text(&spec["Name"]).starts_with(own)))
}
