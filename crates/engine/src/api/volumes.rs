//! Lists, creates and removes the volumes of one engine.

use std::collections::BTreeMap;

use bollard::query_parameters::RemoveVolumeOptions;
use serde::Deserialize;

use super::services::listing;
use crate::error::{EngineError, if_exists, unless_missing};
use crate::state::observation::ObservedVolume;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;
use crate::{labels, models};

/// The fields of the volume list that Hoist uses. bollard's model expects a list in `Status`, but
/// the API returns a map. With that model, one volume of a plugin would make the whole list
/// unreadable.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VolumeList {
    volumes: Option<Vec<VolumeEntry>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VolumeEntry {
    name: String,
    driver: String,
    labels: Option<BTreeMap<String, String>>,
    options: Option<BTreeMap<String, String>>,
    created_at: Option<String>,
    usage_data: Option<serde_json::Value>,
}

impl ObservedVolume {
    /// Returns whether this is the volume in which routers have their sockets. It has no data.
    #[doc(hidden)]
    pub fn is_of_ingress(&self) -> bool {
        self.labels.get(labels::SYSTEM).map(String::as_str) == Some(labels::SYSTEM_INGRESS)
    }
}

impl Engine {
    /// Lists volumes that have all these labels, each `key` or `key=value`, but not that of the ingress.
    pub async fn volumes(&self, labels: &[&str]) -> Result<Vec<ObservedVolume>, EngineError> {
        let target = listing("/volumes", &[("label", labels)]);
        let listed: VolumeList = self.get_json("list volumes", target).await?;
        Ok(listed
            .volumes
            .unwrap_or_default()
            .into_iter()
            .map(|volume| self.observed_volume(volume))
            .filter(|volume| !volume.is_of_ingress())
            .collect())
    }

    /// Returns the volume with this name; `None` if it does not exist.
    pub async fn volume(&self, name: &str) -> Result<Option<ObservedVolume>, EngineError> {
        let action = format!("inspect volume `{name}`");
        let target = RequestTarget::new(format!("/volumes/{name}"));
        let found = if_exists(self.get_json::<VolumeEntry>(&action, target).await)?;
        Ok(found.map(|volume| self.observed_volume(volume)))
    }

    /// Returns the bytes of each volume that the engine can measure, by name. It visits all their files.
    #[doc(hidden)]
    pub async fn volume_sizes(&self) -> Result<BTreeMap<String, u64>, EngineError> {
        let target = RequestTarget::new("/system/df").with("type", "volume");
        let listed: VolumeList = self.get_json("measure volumes", target).await?;
        let all = listed.volumes.into_iter().flatten();
        Ok(all
            .filter_map(|own| Some((own.name, own.usage_data?["Size"].as_u64()?)))
            .collect())
    }

    /// Creates a volume. An existing volume with the same name and driver stays unchanged,
    /// including its labels.
    pub async fn create_volume(&self, volume: models::VolumeCreateRequest) -> Result<(), EngineError> {
        let action = format!("create volume `{}`", volume.name.as_deref().unwrap_or("(unnamed)"));
        self.docker.create_volume(volume).await.map_err(self.failed(action))?;
        Ok(())
    }

    /// Removes a volume and its content. Fails while a container uses it. `force` makes the call
    /// succeed if the volume does not exist. Ended runs of jobs stay only for their logs, and go with it.
    pub async fn remove_volume(&self, name: &str, force: bool) -> Result<(), EngineError> {
        loop {
            let removed = self
                .docker
                .remove_volume(name, Some(RemoveVolumeOptions { force }))
                .await;
            let error = match removed.map_err(self.failed(format!("remove volume `{name}`"))) {
                Err(error) if error.is_in_use() => error,
                other => return other,
            };
            let users = self.containers_with_volume(name).await?;
            if users.is_empty()
                || !users
                    .iter()
                    .all(|user| user.is_run() && ["exited", "created"].contains(&user.state.as_str()))
            {
                return Err(error);
            }
            for user in users {
                unless_missing(self.remove_container(&user.id, false, true).await)?;
            }
        }
    }

    fn observed_volume(&self, volume: VolumeEntry) -> ObservedVolume {
        ObservedVolume {
            name: volume.name,
            host: self.name.clone(),
            driver: volume.driver,
            labels: volume.labels.unwrap_or_default(),
            options: volume.options.unwrap_or_default(),
            created: volume.created_at.unwrap_or_default(),
        }
    }
}
