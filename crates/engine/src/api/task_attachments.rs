//! Lists the addresses that the cluster has assigned to tasks. The engine must be a manager.
//!
//! The model of a task lacks the ids of its networks: it expects `Id`, but engines send `ID`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde_json::Value;

use crate::error::EngineError;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;

type Addresses = BTreeMap<String, BTreeMap<String, Ipv4Addr>>;

impl Engine {
    /// Returns the IPv4 addresses of all tasks, by task id and then by network id.
    pub async fn task_attachments(&self) -> Result<Addresses, EngineError> {
        self.attachments(RequestTarget::new("/tasks")).await
    }

    /// Does the same as [`Self::task_attachments`] for the service with this id.
    pub async fn task_addresses(&self, service: &str) -> Result<Addresses, EngineError> {
        let filters = serde_json::json!({"service": [service]}).to_string();
        self.attachments(RequestTarget::new("/tasks").with("filters", &filters))
            .await
    }

    async fn attachments(&self, target: RequestTarget) -> Result<Addresses, EngineError> {
        let tasks: Vec<Value> = self.get_json("list the addresses of tasks", target).await?;
        let of_task = |task: &Value| {
            let attachments = task["NetworksAttachments"].as_array()?.iter();
            Some((
                task["ID"].as_str()?.to_owned(),
                attachments.filter_map(address).collect(),
            ))
        };
        Ok(tasks.iter().filter_map(of_task).collect())
    }
}

fn address(attachment: &Value) -> Option<(String, Ipv4Addr)> {
    let mut addresses = attachment["Addresses"].as_array()?.iter();
    let address = addresses.find_map(|address| address.as_str()?.split('/').next()?.parse().ok())?;
    Some((attachment["Network"]["ID"].as_str()?.to_owned(), address))
}
