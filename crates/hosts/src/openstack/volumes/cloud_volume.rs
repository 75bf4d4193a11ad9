//! Describes the volumes of a cloud, and finds those of a file among them. Pure.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;

use crate::Host;
use crate::openstack::{CloudError, mark};
use hoist_compose::model::cinder::{self, CinderVolume};

pub const PROJECT: &str = "hoist-project";
/// The name of the volume on the engines.
pub const NAME: &str = "hoist-volume";
/// The id of the volume itself. The restore of a Cinder backup copies all marks to another one.
pub const ID: &str = "hoist-id";
/// Hoist has not yet seen a file system on the volume.
pub const BLANK: &str = "hoist-blank";
/// The volume existed before the project took it.
pub const BORROWED: &str = "hoist-borrowed";

/// A volume of Cinder (Block Storage API v3).
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct CloudVolume {
    pub id: String,
    name: Option<String>,
    pub(super) status: String,
    /// In GiB.
    pub size: u64,
    pub volume_type: Option<String>,
    pub availability_zone: Option<String>,
    multiattach: bool,
    attachments: Vec<VolumeAttachment>,
    pub(super) metadata: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct VolumeAttachment {
    server_id: Option<String>,
}

impl fmt::Display for CloudVolume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name.as_ref().filter(|name| !name.is_empty()).unwrap_or(&self.id))
    }
}

impl CloudVolume {
    /// Returns the id of the server that it is attached to.
    pub fn server(&self) -> Option<&str> {
        self.attachments
            .first()
            .map(|own| own.server_id.as_deref().unwrap_or_default())
    }

    /// Returns its name on the engines of a pool; `None` if it does not belong there.
    pub fn name_in(&self, pool: &str) -> Option<&str> {
        let is_copy = self.metadata.get(ID).is_some_and(|id| *id != self.id);
        if is_copy { None } else { self.marked_name(pool) }
    }

    fn marked_name(&self, pool: &str) -> Option<&str> {
        let name = self.metadata.get(NAME).filter(|name| cinder::is_name(name))?;
        (self.metadata.get(mark::POOL)? == pool).then_some(name)
    }

    pub fn project(&self) -> Option<&str> {
        self.metadata.get(PROJECT).map(String::as_str)
    }

    pub fn is_blank(&self) -> bool {
        self.metadata.contains_key(BLANK)
    }

    pub fn is_borrowed(&self) -> bool {
        self.metadata.contains_key(BORROWED)
    }

    /// Returns whether the cloud could not create it. It has no data then.
    pub fn never_worked(&self) -> bool {
        self.is_blank() && !self.is_borrowed() && self.status == "error"
    }

    pub(super) fn unusable(&self, what: &str) -> CloudError {
        CloudError::Configuration {
            message: format!("{what}: it is in state `{}`", self.status),
            hint: format!(
                "run the same command again; if it fails again, ask the cloud's operator about volume {}",
                self.id
            ),
        }
    }
}

/// The volumes of a cloud's project, and the servers of one pool.
#[derive(Debug, Clone, Default)]
pub struct VolumeSurvey {
    pub pool: String,
    pub volumes: Vec<CloudVolume>,
    pub hosts: Vec<Host>,
    /// The zone of each host for which Cinder has a zone of the same name. Others take any volume.
    pub zones: BTreeMap<String, String>,
}

impl VolumeSurvey {
    /// Returns the volumes of the pool with their names on the engines.
    pub fn own(&self) -> impl Iterator<Item = (&str, &CloudVolume)> {
        self.volumes
            .iter()
            .filter_map(|volume| Some((volume.name_in(&self.pool)?, volume)))
    }

    /// Fails if several volumes have the marks of this one, as a copy without `hoist-id` has.
    pub fn check_unique(&self, name: &str) -> Result<(), CloudError> {
        let ids = Vec::from_iter(
            self.own()
                .filter(|(own, volume)| *own == name && !volume.never_worked())
                .map(|(_, volume)| volume.id.as_str()),
        );
        if ids.len() < 2 {
            return Ok(());
        }
        Err(CloudError::Configuration {
            message: format!("volume `{name}` matches several volumes: {}", ids.join(", ")),
            hint: format!("run `openstack volume unset --property {NAME} ID` for each that must stay"),
        })
    }

    /// Returns the host that a volume is attached to.
    ///
    /// # Errors
    ///
    /// Another server has it.
    pub fn holder(&self, volume: &CloudVolume) -> Result<Option<&Host>, CloudError> {
        let Some(server) = volume.server() else { return Ok(None) };
        let host = self.hosts.iter().find(|host| host.id == server);
        host.map(Some).ok_or_else(|| CloudError::Configuration {
            message: format!("volume `{volume}` is attached to server {server}, which is no host of the pool"),
            hint: format!(
                "unmount it there, and run `openstack server remove volume {server} {}`",
                volume.id
            ),
        })
    }

    /// Returns the volume that the file means; `None` if it has to be created.
    ///
    /// # Errors
    ///
    /// It is not certain which volume has the data, or it cannot become what the file asks for.
    pub fn find(&self, name: &str, wanted: &CinderVolume) -> Result<Option<&CloudVolume>, CloudError> {
        let refuse = |message: String, hint: String| {
            Err(CloudError::Configuration {
                message: format!("volume `{name}` {message}"),
                hint,
            })
        };
        let mut found: Vec<&CloudVolume> = self
            .own()
            .filter(|(own, _)| *own == name)
            .map(|(_, volume)| volume)
            .collect();
        let other = found
            .iter()
            .find(|own| wanted.id.as_ref().is_some_and(|id| *id != own.id));
        if let Some(CloudVolume { id, .. }) = other {
            return refuse(
                format!("is {id} so far, but `driver_opts.id` names another"),
                "give the other volume another key or `name` in the file".to_owned(),
            );
        }
        if found.is_empty() {
            found.extend(self.volumes.iter().filter(|volume| match &wanted.id {
                Some(id) => volume.id == *id,
                // A restored copy takes the place of its deleted original.
                None if volume.marked_name(&self.pool) == Some(name) => true,
                None => volume.id == name || volume.name.as_deref() == Some(name),
            }));
        }
        let volume = match (&found[..], wanted.size.filter(|_| wanted.id.is_none())) {
            ([one], _) => *one,
            ([], Some(_)) => return Ok(None),
            ([], None) => {
                let hint =
                    "name an existing one with `name` or `driver_opts.id`, or set only `driver_opts.size` to create it";
                return refuse("does not exist in the cloud".to_owned(), hint.to_owned());
            }
            _ => {
                let ids = Vec::from_iter(found.iter().map(|volume| volume.id.as_str())).join(", ");
                let hint = format!("set `driver_opts.id`, and remove the property `{NAME}` from the others");
                return refuse(format!("matches several volumes: {ids}"), hint);
            }
        };
        let id = &volume.id;
        if let Some((pool, other)) = volume.metadata.get(mark::POOL).zip(volume.metadata.get(NAME))
            && (pool.as_str(), other.as_str()) != (&self.pool, name)
        {
            let hint = format!(
                "set another `name`; to take it over, detach it and run `openstack volume unset --property {NAME} {id}`"
            );
            return refuse(format!("is used by pool `{pool}` as `{other}`"), hint);
        }
        if volume.multiattach {
            let hint = "use a `type` without multiattach: two hosts would destroy its file system";
            return refuse("can be attached to several servers".to_owned(), hint.to_owned());
        }
        self.holder(volume).map(|_| Some(volume))
    }
}
