//! Builds the body of `POST /servers` for a new server. Pure.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::apply::References;
use super::cloud_spec::CloudSpec;
use super::error::CloudError;
use super::group_inputs::{GroupInputs, encode_user_data};
use super::resource_creator::fields;
use super::user_data::ServerIdentity;
use super::{mark, server_settings};
use crate::HostRequest;
use crate::key_pair::KeyPair;
use hoist_compose::model::{BootVolume, ZONE_LABEL};

/// The inputs that all new servers of a run share.
#[derive(Debug)]
pub struct ServerInputs {
    pub cloud_spec: CloudSpec,
    pub references: References,
    /// Image, flavor and other resolved inputs of the host groups with new servers.
    pub group_inputs: BTreeMap<String, GroupInputs>,
    /// The keypair's name; `None` if there are no new servers.
    pub keypair: Option<String>,
}

/// Returns the error for a host that needs a server, but did not when the run began.
pub fn unplanned(request: &HostRequest) -> CloudError {
    CloudError::Configuration {
        message: format!(
            "the server of host `{}` was removed while this command ran",
            request.name
        ),
        hint: "run the same command again to create it".into(),
    }
}

/// Builds the body. `key` is the server's SSH host key.
///
/// # Errors
///
/// The run did not plan this server, or its user data or metadata are invalid.
pub fn body(server_inputs: &ServerInputs, request: &HostRequest, key: &KeyPair) -> Result<Value, CloudError> {
    let cloud_spec = &server_inputs.cloud_spec.groups[&request.group];
    let group_inputs = server_inputs.group_inputs.get(&request.group);
    let port = server_inputs.references.ports.get(&request.name);
    let (group_inputs, port) = group_inputs.zip(port).ok_or_else(|| unplanned(request))?;
    let identity = ServerIdentity {
        hostname: &request.name,
        private_key: &key.private,
        public_key: &key.public,
    };
    let user_data = encode_user_data(&request.group, identity, group_inputs.user_data.as_deref())?;
    let mut metadata = server_settings::metadata(&server_inputs.cloud_spec, &request.group)?;
    let own = [
        (mark::POOL, &request.pool),
        (mark::GROUP, &request.group),
        (mark::HOST, &request.name),
        (mark::HOST_KEY, &key.public),
        (mark::USER, &group_inputs.user),
        (mark::FLAVOR_NAME, &group_inputs.size.name),
    ];
    metadata.extend(own.map(|(key, value)| (key.to_owned(), value.clone())));
    metadata.extend(server_settings::addresses(port));
    let mut server = fields(json!({
        "name": mark::host_resource(&request.pool, &request.name),
        "flavorRef": group_inputs.flavor,
        "networks": [{"port": port.id}],
        "key_name": server_inputs.keypair,
        "user_data": user_data,
        "metadata": metadata,
        "tags": [mark::of_pool(&request.pool)],
    }));
    let by_default = group_inputs.volume_size.map(|_| BootVolume {
        size: None,
        kind: None,
        device: None,
        delete_on_termination: true,
        existing: None,
        name: None,
    });
    match cloud_spec.boot_volume.as_ref().or(by_default.as_ref()) {
        Some(volume) => drop(server.insert("block_device_mapping_v2".into(), json!([disk(volume, group_inputs)]))),
        None => drop(server.insert("imageRef".into(), json!(group_inputs.image))),
    }
    let chosen = request.labels.get(ZONE_LABEL).filter(|_| !cloud_spec.zones.is_empty());
    if let Some(zone) = chosen.or(cloud_spec.availability_zone.as_ref()) {
        server.insert("availability_zone".into(), zone.clone().into());
    }
    if let Some(drive) = cloud_spec.config_drive {
        server.insert("config_drive".into(), drive.into());
    }
    let mut body = json!({"server": server});
    if let Some(group) = server_inputs.references.server_groups.get(&request.group) {
        body["os:scheduler_hints"] = json!({"group": group});
    }
    Ok(body)
}

/// Returns the block device mapping of a server that boots from a volume.
fn disk(volume: &BootVolume, group_inputs: &GroupInputs) -> Value {
    let mut disk = fields(json!({
        "boot_index": 0, "destination_type": "volume", "delete_on_termination": volume.delete_on_termination,
    }));
    let mut put = |key: &str, value: Value| drop(disk.insert(key.to_owned(), value));
    match &volume.existing {
        Some(existing) => {
            put("source_type", "volume".into());
            put("uuid", existing.text.clone().into());
        }
        None => {
            put("source_type", "image".into());
            put("uuid", json!(group_inputs.image));
            put("volume_size", json!(group_inputs.volume_size));
        }
    }
    if let Some(kind) = &volume.kind {
        put("volume_type", kind.clone().into());
    }
    if let Some(device) = &volume.device {
        put("device_name", device.clone().into());
    }
    disk.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_compose::model::{CloudName, NamedBy};

    fn group_inputs() -> GroupInputs {
        GroupInputs {
            image: Some("image-id".into()),
            flavor: "flavor-id".into(),
            size: Default::default(),
            user: "debian".into(),
            volume_size: Some(20),
            user_data: None,
        }
    }

    #[test]
    fn new_boot_volume_is_created_from_the_image() {
        let volume = BootVolume {
            size: Some(20),
            kind: Some("ssd".into()),
            device: Some("vda".into()),
            delete_on_termination: true,
            existing: None,
            name: None,
        };
        assert_eq!(
            disk(&volume, &group_inputs()),
            json!({
                "boot_index": 0, "destination_type": "volume", "delete_on_termination": true,
                "source_type": "image", "uuid": "image-id", "volume_size": 20,
                "volume_type": "ssd", "device_name": "vda",
            })
        );
    }

    #[test]
    fn existing_boot_volume_is_used_unchanged() {
        let volume = BootVolume {
            size: None,
            kind: None,
            device: None,
            delete_on_termination: false,
            existing: Some(CloudName {
                text: "volume-id".into(),
                by: NamedBy::Id,
            }),
            name: None,
        };
        assert_eq!(
            disk(&volume, &group_inputs()),
            json!({
                "boot_index": 0, "destination_type": "volume", "delete_on_termination": false,
                "source_type": "volume", "uuid": "volume-id",
            })
        );
    }
}
