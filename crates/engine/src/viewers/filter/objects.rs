//! Lists the fields that a viewer gets of nodes, services, tasks, containers, networks, volumes and images.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Filter, meets};
use crate::api::services::is_empty;
use crate::error::EngineError;
use crate::state::{acme, labels};
use crate::viewers::HIDDEN;
use crate::viewers::call::Wanted;
use crate::viewers::fields::{change, items, pick, text, up_to_values};

const NODE: &str = "ID Version.Index Spec.Role|Availability Status.State|Addr ManagerStatus.Leader|Reachability|Addr
    Description.Hostname Description.Platform.Architecture|OS Description.Resources.NanoCPUs|MemoryBytes
    Description.Engine.EngineVersion";
const SERVICE: &str = "ID Version.Index UpdateStatus.State|Message Spec.Name
    Spec.Mode.*.Replicas|MaxConcurrent|TotalCompletions Spec.UpdateConfig.Parallelism|Order Spec.EndpointSpec.Mode
    Spec.EndpointSpec.Ports.Protocol|TargetPort|PublishedPort|PublishMode
    Endpoint.Ports.Protocol|TargetPort|PublishedPort|PublishMode";
const TEMPLATE: &str = "ForceUpdate ContainerSpec.Image ContainerSpec.Mounts.Type|Source|Target|ReadOnly
    Resources.Limits|Reservations.NanoCPUs|MemoryBytes RestartPolicy.Condition|Delay|MaxAttempts|Window
    Placement.Constraints|MaxReplicas";
const TASK: &str = "ID|ServiceID|NodeID|Slot|DesiredState|CreatedAt Status.State|Timestamp|Message|Err
    Status.ContainerStatus.ContainerID|ExitCode Status.PortStatus.Ports.Protocol|TargetPort|PublishedPort|PublishMode
    NetworksAttachments.Addresses NetworksAttachments.Network.ID";
const CONTAINER: &str = "Id|Names|Image|ImageID|Created|State|Status Ports.IP|PrivatePort|PublicPort|Type
    Mounts.Type|Name|Source|Destination|Driver|RW";
/// On a replica: changes with the parts of its definition that are left out.
const REST: &str = "dev.hoist.rest";

fn project_of(labels: &Value) -> Option<&str> {
    labels[labels::PROJECT].as_str()
}

/// Tasks and their service leave out different empty fields.
fn without_empty(value: &Value) -> Value {
    match value {
        Value::Object(entries) => {
            let filled = entries.iter().filter(|(_, own)| !is_empty(own));
            json!(BTreeMap::from_iter(filled.map(|(key, own)| (key, without_empty(own)))))
        }
        Value::Array(all) => all.iter().map(without_empty).collect(),
        plain => plain.clone(),
    }
}

impl Filter {
    pub(super) fn node(&self, whole: &Value) -> Value {
        let mut own = pick(whole, NODE);
        own["Spec"]["Labels"] = self.labels_of_node(&whole["Spec"]["Labels"]);
        own
    }

    /// Every viewer sees the services of the pool itself, since its own depend on them.
    pub(super) async fn services(&self, wanted: &[String]) -> Result<Vec<Value>, EngineError> {
        let mut all = Vec::new();
        for whole in items(&self.whole("/services", wanted).await?) {
            let (spec, mut own) = (&whole["Spec"], pick(whole, SERVICE));
            let (labels, template) = (self.signer.verified_labels(spec), &spec["TaskTemplate"]);
            let is_of_pool = labels.get(labels::SYSTEM).is_some() && project_of(&labels).is_none();
            if !is_of_pool && !self.sees(project_of(&labels)) {
                continue;
            }
            change(&mut own, "/UpdateStatus/Message", up_to_values);
            own["Spec"]["Labels"] = self.labels(&labels);
            own["Spec"]["TaskTemplate"] = self.template(&whole["ID"], template);
            if labels[labels::SYSTEM] == labels::SYSTEM_INGRESS {
                let container = &mut own["Spec"]["TaskTemplate"]["ContainerSpec"];
                self.add_ingress(&template["ContainerSpec"], container).await?;
            }
            all.push(own);
        }
        Ok(all)
    }

    /// Adds the load balancer that a listener expects, and the viewer's certificates that the routers have.
    async fn add_ingress(&self, whole: &Value, own: &mut Value) -> Result<(), EngineError> {
        own["Env"] = json!(Vec::from_iter(
            items(&whole["Env"]).filter(|one| text(one).starts_with("BALANCER="))
        ));
        if items(&whole["Secrets"]).next().is_some() {
            let files = BTreeSet::from_iter(self.host_names().await?.iter().map(|name| acme::file_of(name)));
            let used = items(&whole["Secrets"]).filter(|one| files.contains(text(&one["File"]["Name"])));
            own["Secrets"] = used.map(|one| pick(one, "SecretName File.Name")).collect();
        }
        Ok(())
    }

    fn template(&self, service: &Value, whole: &Value) -> Value {
        let (mut own, container) = (pick(whole, TEMPLATE), &whole["ContainerSpec"]);
        let mut rest = whole.as_object().cloned().unwrap_or_default();
        // `ObservedTask::is_of` ignores these.
        rest.retain(|key, _| key != "Runtime" && key != "Placement");
        let mut labels = self.labels(&container["Labels"]);
        labels[REST] = json!(
            self.signer
                .disguise(&format!("{service}{}", without_empty(&rest.into())))
        );
        own["ContainerSpec"]["Labels"] = labels;
        if let Some(kind) = container["Healthcheck"]["Test"][0].as_str() {
            let kind = if kind == "NONE" { kind } else { HIDDEN };
            own["ContainerSpec"]["Healthcheck"] = json!({"Test": [kind]});
        }
        own
    }

    /// The conditions on labels are about the services.
    pub(super) async fn tasks(&self, wanted: &Wanted) -> Result<Vec<Value>, EngineError> {
        let (mut services, tasks) =
            tokio::try_join!(self.services(&wanted.labels), self.whole("/tasks", &wanted.labels))?;
        let is_named = |own: &Value| {
            wanted
                .services
                .iter()
                .any(|name| own["ID"] == *name || own["Spec"]["Name"] == *name)
        };
        services.retain(|own| meets(own, wanted) && (wanted.services.is_empty() || is_named(own)));
        let reduce = |whole: &Value| {
            let service = services.iter().find(|own| own["ID"] == whole["ServiceID"])?;
            let mut own = pick(whole, TASK);
            change(&mut own, "/Status/Err", up_to_values);
            change(&mut own, "/Status/Message", up_to_values);
            own["Spec"] = self.template(&service["ID"], &whole["Spec"]);
            // Routers are on the networks of all projects.
            if !self.sees(project_of(&service["Spec"]["Labels"])) {
                own["NetworksAttachments"] = json!([]);
            }
            Some(own)
        };
        Ok(items(&tasks).filter_map(reduce).collect())
    }

    pub(super) async fn containers(&self, wanted: (&str, &[&str])) -> Result<Vec<Value>, EngineError> {
        let reduce = |whole: &Value| {
            let (mut own, routes) = (pick(whole, CONTAINER), self.routes_in(&whole["Labels"]));
            if routes.is_none() && !self.sees(project_of(&whole["Labels"])) {
                return None;
            }
            own["Command"] = json!(HIDDEN);
            own["Labels"] = self.labels(&whole["Labels"]);
            match routes {
                Some(routes) => routes.describe(&whole["Labels"], &mut own["Labels"]),
                None => own["NetworkSettings"] = pick(&whole["NetworkSettings"], "Networks.*.IPAddress"),
            }
            Some(own)
        };
        let all = self.engine.whole_containers(wanted).await?;
        Ok(all.iter().filter_map(reduce).collect())
    }

    fn with_labels(&self, whole: &Value, fields: &str) -> Value {
        let mut own = pick(whole, fields);
        own["Labels"] = self.labels(&whole["Labels"]);
        own
    }

    pub(super) async fn networks(&self) -> Result<Vec<Value>, EngineError> {
        let all = self.whole("/networks", &[]).await?;
        let own = items(&all).filter(|own| self.sees(project_of(&own["Labels"])));
        Ok(own.map(|own| self.with_labels(own, "Id|Name|Scope|Driver")).collect())
    }

    /// An external volume has no label of the project that uses it.
    pub(super) async fn volumes(&self) -> Result<Vec<Value>, EngineError> {
        let (all, containers) = tokio::try_join!(self.whole("/volumes", &[]), self.containers(("label", &[])))?;
        let mounts = containers.iter().flat_map(|own| items(&own["Mounts"]));
        let is_own = |own: &&Value| match project_of(&own["Labels"]) {
            None if mounts.clone().any(|mount| mount["Name"] == own["Name"]) => true,
            project => self.sees(project),
        };
        let own = items(&all["Volumes"]).filter(is_own);
        Ok(own.map(|own| self.with_labels(own, "Name|Driver|CreatedAt")).collect())
    }

    /// Only the images with a [keeper](crate::keepers) or in use by the viewer's containers, and only Hoist's names.
    pub(super) async fn images(&self) -> Result<Vec<Value>, EngineError> {
        let (all, containers) = tokio::try_join!(self.engine.all_images(), self.engine.containers(&[]))?;
        let is_own = |name: &String| {
            let project = self.project.as_ref().map(|own| own.replace('_', "-") + "/");
            let starts = ["pool/hoist-", project.as_deref().unwrap_or_default()];
            (name.strip_prefix("hoist.invalid/")).is_some_and(|rest| starts.iter().any(|own| rest.starts_with(own)))
        };
        let reduce = |image: &crate::image_list::ListedImage| {
            let names = Vec::from_iter(image.tags.iter().filter(|name| is_own(name)));
            let is_used = containers.iter().filter(|own| own.image_id == image.id).any(|own| {
                own.labels.contains_key(labels::KEEPS_IMAGE)
                    || self.sees(own.labels.get(labels::PROJECT).map(|own| &**own))
            });
            (is_used || !names.is_empty()).then(|| {
                json!({"Id": image.id, "RepoTags": names, "RepoDigests": [], "ParentId": "", "Created": 0, "Size": 0,
                    "SharedSize": 0, "Containers": 0, "Labels": {}})
            })
        };
        Ok(all.iter().filter_map(reduce).collect())
    }
}
