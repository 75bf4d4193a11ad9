//! Lists, creates, attaches and deletes Cinder volumes. Each change waits for its end, and can be
//! repeated after an interruption.
//!
//! The metadata of a volume names its pool, its project and its name on the engines.

mod cloud_volume;

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use cloud_volume::{BLANK, BORROWED, ID, NAME, PROJECT};
pub use cloud_volume::{CloudVolume, VolumeSurvey};

use super::quota::AddedUsage;
use super::request::{CloudRequest, CloudService};
use super::session::CloudSession;
use super::{CloudError, OpenstackProvider, group_inputs, mark, servers, survey};
use crate::Host;
use hoist_compose::model::cinder::CinderVolume;

const DETACH_LIMIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The volumes of one pool.
#[derive(Clone, Copy)]
pub struct Cinder<'a> {
    provider: &'a OpenstackProvider,
    session: &'a CloudSession,
}

impl OpenstackProvider {
    /// Returns the calls for volumes.
    ///
    /// # Errors
    ///
    /// The login fails.
    pub async fn cinder(&self) -> Result<Cinder<'_>, CloudError> {
        Ok(Cinder {
            provider: self,
            session: &self.creator().await?.session,
        })
    }
}

impl Cinder<'_> {
    /// Returns whether the cloud has a volume service.
    pub fn exists(self) -> bool {
        self.session.endpoint(CloudService::Volume).is_ok()
    }

    async fn list(self) -> Result<Vec<CloudVolume>, CloudError> {
        let request = CloudRequest::get(CloudService::Volume, "volumes/detail", "list volumes");
        survey::list(self.session, &request, "volumes").await
    }

    /// Lists the volumes of the cloud's project, and the servers of the pool.
    pub async fn survey(self) -> Result<VolumeSurvey, CloudError> {
        let zones = group_inputs::zones(self.session, CloudService::Volume);
        let (volumes, zones, hosts) = tokio::try_join!(self.list(), zones, self.provider.list_hosts())?;
        let servers = self.provider.listed.lock().await;
        let zones = servers.iter().filter_map(|server| {
            let zone = server.zone.clone().filter(|zone| zones.contains(zone))?;
            Some((server.recorded(mark::HOST)?.to_owned(), zone))
        });
        Ok(VolumeSurvey {
            pool: self.provider.cloud_spec.pool.clone(),
            volumes,
            hosts,
            zones: zones.collect(),
        })
    }

    /// Returns the name of a volume type, or fails with those that exist.
    pub async fn type_name(self, wanted: &str) -> Result<String, CloudError> {
        group_inputs::volume_type(self.session, wanted).await
    }

    /// Fails if the quotas are too small for this many more volumes and GiB.
    pub async fn check_quota(self, count: u64, size: u64) -> Result<(), CloudError> {
        let mut demand = AddedUsage::default();
        demand.add_volumes(count, size);
        demand.check(self.session).await
    }

    fn marks(self, name: &str) -> BTreeMap<&'static str, String> {
        let spec = &self.provider.cloud_spec;
        [
            (mark::POOL, spec.pool.clone()),
            (PROJECT, spec.project.clone()),
            (NAME, name.to_owned()),
            (BLANK, "true".to_owned()),
        ]
        .into()
    }

    pub async fn create(
        self,
        name: &str,
        wanted: &CinderVolume,
        zone: Option<&String>,
    ) -> Result<CloudVolume, CloudError> {
        let body = json!({"volume": {
            "name": name, "size": wanted.size, "volume_type": wanted.kind, "availability_zone": zone,
            "metadata": self.marks(name),
        }});
        let request = CloudRequest::post(CloudService::Volume, "volumes", body, format!("create volume `{name}`"));
        let find = || async {
            let mut all = self.list().await?.into_iter();
            let own = all.find(|volume| volume.name_in(&self.provider.cloud_spec.pool) == Some(name));
            Ok(own.map(|volume| json!({"volume": {"id": volume.id}})))
        };
        let created = self.session.create_billed(&request, find).await?;
        self.at_rest(super::resource_creator::id(&created["volume"], &request.action)?)
            .await
    }

    /// Marks an existing volume as used by the project. [`Self::remove`] then leaves it.
    pub async fn borrow(self, volume: &CloudVolume, name: &str) -> Result<(), CloudError> {
        let mut marks = self.marks(name);
        marks.insert(BORROWED, "true".to_owned());
        self.mark(volume, marks).await
    }

    /// Adds its id to the marks of a volume, which tells it from its copies.
    pub async fn mark_original(self, volume: &CloudVolume) -> Result<(), CloudError> {
        if volume.metadata.get(ID) == Some(&volume.id) {
            return Ok(());
        }
        self.mark(volume, BTreeMap::new()).await
    }

    async fn mark(self, volume: &CloudVolume, mut marks: BTreeMap<&str, String>) -> Result<(), CloudError> {
        marks.insert(ID, volume.id.clone());
        let (path, body) = (format!("volumes/{}/metadata", volume.id), json!({"metadata": marks}));
        let request = CloudRequest::post(CloudService::Volume, path, body, format!("mark volume `{volume}`"));
        self.session.create(&request, || async { Ok(None) }).await.map(drop)
    }

    /// Records that a volume has a file system, so that it is never formatted again.
    pub async fn mark_formatted(self, volume: &CloudVolume) -> Result<(), CloudError> {
        self.unmark(volume, &[BLANK]).await
    }

    async fn unmark(self, volume: &CloudVolume, keys: &[&str]) -> Result<(), CloudError> {
        for key in keys.iter().filter(|key| volume.metadata.contains_key(**key)) {
            let path = format!("volumes/{}/metadata/{key}", volume.id);
            let action = format!("mark volume `{volume}`");
            self.session.delete(CloudService::Volume, path, action).await?;
        }
        Ok(())
    }

    /// Stops the server of a host, and waits until the cloud confirms that.
    pub async fn power_off(self, host: &Host) -> Result<(), CloudError> {
        let provider = self.provider;
        servers::stop(
            provider.creator().await?,
            &host.name,
            provider.cloud_spec.first().timeout,
        )
        .await
    }

    pub async fn attach(self, volume: &CloudVolume, host: &Host) -> Result<CloudVolume, CloudError> {
        let (path, action) = (
            format!("servers/{}/os-volume_attachments", host.id),
            format!("attach volume `{volume}` to `{}`", host.name),
        );
        let request = CloudRequest::post(
            CloudService::Compute,
            path,
            json!({"volumeAttachment": {"volumeId": volume.id}}),
            action,
        );
        self.change(volume, &request, |now| now.server() == Some(&host.id))
            .await
    }

    pub async fn detach(self, volume: &CloudVolume, host: &Host) -> Result<CloudVolume, CloudError> {
        let path = format!("servers/{}/os-volume_attachments/{}", host.id, volume.id);
        let request = CloudRequest::delete(
            CloudService::Compute,
            path.clone(),
            format!("detach volume `{volume}` from `{}`", host.name),
        );
        let detached = self.change(volume, &request, |now| now.server().is_none()).await?;
        // Nova releases the volume in Cinder before it deletes its own record, and refuses it until then.
        let (request, deadline) = (
            CloudRequest::get(CloudService::Compute, path, request.action),
            Instant::now() + DETACH_LIMIT,
        );
        let polling = async {
            while self.session.call(&request).await.is_ok() && Instant::now() < deadline {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok(detached)
        };
        self.session.caller.wait(&request.action, polling).await
    }

    /// Grows a detached volume. Not all clouds can grow an attached one.
    pub async fn grow(self, volume: &CloudVolume, size: u64) -> Result<CloudVolume, CloudError> {
        let (path, body) = (
            format!("volumes/{}/action", volume.id),
            json!({"os-extend": {"new_size": size}}),
        );
        let request = CloudRequest::post(CloudService::Volume, path, body, format!("grow volume `{volume}`"));
        self.change(volume, &request, |now| now.size >= size).await
    }

    /// Deletes a detached volume. A borrowed one only loses its marks.
    pub async fn remove(self, volume: &CloudVolume) -> Result<(), CloudError> {
        if volume.is_borrowed() {
            return self
                .unmark(volume, &[mark::POOL, NAME, PROJECT, BLANK, BORROWED, ID])
                .await;
        }
        let request = CloudRequest::delete(
            CloudService::Volume,
            format!("volumes/{}", volume.id),
            format!("delete volume `{volume}`"),
        );
        match self.change(volume, &request, |_| false).await {
            Err(error) if error.is_not_found() => Ok(()),
            outcome => outcome.map(drop),
        }
    }

    /// Sends a call, and judges it by the state of the volume: its answer may be lost, or the call of
    /// an interrupted run may have come first.
    async fn change(
        self,
        volume: &CloudVolume,
        request: &CloudRequest,
        is_done: impl Fn(&CloudVolume) -> bool,
    ) -> Result<CloudVolume, CloudError> {
        let answer = self.session.call(request).await;
        let now = self.at_rest(&volume.id).await?;
        if is_done(&now) {
            return Ok(now);
        }
        answer?;
        Err(now.unusable(&format!("cannot {}", request.action)))
    }

    /// Waits until no operation runs on a volume, and fails if it is in an error state.
    pub async fn at_rest(self, id: &str) -> Result<CloudVolume, CloudError> {
        let request = CloudRequest::get(
            CloudService::Volume,
            format!("volumes/{id}"),
            format!("finish a change of volume {id}"),
        );
        let deadline = Instant::now() + self.provider.cloud_spec.first().timeout;
        let polling = async {
            loop {
                let found: Value = self.session.call(&request).await?;
                let now: CloudVolume = serde_json::from_value(found["volume"].clone())
                    .map_err(|error| CloudError::answer(&request.action, error))?;
                match (now.status.as_str(), now.server()) {
                    ("available", None) | ("in-use", Some(_)) => return Ok(now),
                    (other, _) if other.starts_with("error") || Instant::now() > deadline => {
                        return Err(now.unusable(&format!("cannot use volume `{now}`")));
                    }
                    _ => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
        };
        self.session.caller.wait(&request.action, polling).await
    }
}
