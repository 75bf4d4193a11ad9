//! Resolves and checks the inputs of new servers before anything is created: image, flavor, zone,
//! boot volume, user data and login user.

use serde_json::Value;

use super::cloud_spec::{CloudSpec, named};
use super::error::CloudError;
use super::observed::Flavor;
use super::request::{CloudRequest, CloudService, TYPED_BOOT_VOLUME};
use super::server_settings;
use super::session::CloudSession;
use super::user_data::{ServerIdentity, user_data};
use hoist_compose::model::{CloudName, NamedBy, Openstack};

/// Size in GiB with space for the system and some images.
const USUAL_BOOT_VOLUME: u64 = 20;

/// The resolved inputs for the servers of one host group.
#[derive(Debug, Clone, PartialEq)]
pub struct GroupInputs {
    /// The image's id; `None` if the servers boot from an existing volume.
    pub image: Option<String>,
    pub flavor: String,
    pub size: Flavor,
    pub user: String,
    /// Size in GiB of a new boot volume.
    pub volume_size: Option<u64>,
    /// The content of the `user_data` file.
    pub user_data: Option<Vec<u8>>,
}

/// Resolves the inputs of a host group.
///
/// # Errors
///
/// A setting is missing, or the cloud lacks a resource that the file names. The error lists the
/// existing resources.
pub async fn find(session: &CloudSession, cloud_spec: &CloudSpec, group: &str) -> Result<GroupInputs, CloudError> {
    let settings = &cloud_spec.groups[group];
    let flavor = match &settings.flavor {
        Some(flavor) => self::flavor(session, flavor).await?,
        None => return Err(missing(group, "flavor")),
    };
    let existing = settings
        .boot_volume
        .as_ref()
        .and_then(|volume| volume.existing.as_ref());
    let image = match (&settings.image, existing) {
        (Some(image), _) => self::image(session, image).await?,
        (None, Some(_)) => Value::Null,
        (None, None) => return Err(missing(group, "image")),
    };
    let user = match &settings.user {
        Some(user) => user.clone(),
        None => usual_user(&image).ok_or_else(|| CloudError::Settings {
            group: group.to_owned(),
            message: "the login user of its image is unknown".into(),
            hint: "set `user: NAME` in `x-openstack`".into(),
        })?,
    };
    check_zones(session, settings).await?;
    let has_cinder = session.endpoint(CloudService::Volume).is_ok();
    if settings.boot_volume.is_some() && !has_cinder {
        return Err(CloudError::Settings {
            group: group.to_owned(),
            message: "`boot_volume` needs the volume service (Cinder), which the cloud does not have".into(),
            hint: "remove `boot_volume` to boot from the disk of the flavor".into(),
        });
    }
    if let Some(kind) = settings.boot_volume.as_ref().and_then(|volume| volume.kind.as_ref()) {
        volume_type(session, kind).await?;
        let mut probe = CloudRequest::get(CloudService::Compute, "flavors", "choose the type of a boot volume");
        probe.version = TYPED_BOOT_VOLUME;
        session.call(&probe.query("limit", "1")).await?;
    }
    let user_data = read_user_data(settings)?;
    // As long as a real Ed25519 key, so that the check of the length is right.
    let (private_key, public_key) = (&"x".repeat(450), &"x".repeat(100));
    encode_user_data(
        group,
        ServerIdentity {
            hostname: group,
            private_key,
            public_key,
        },
        user_data.as_deref(),
    )?;
    server_settings::metadata(cloud_spec, group)?;
    Ok(GroupInputs {
        volume_size: volume_size(settings, &image, &flavor, group)?.filter(|_| has_cinder),
        image: image["id"].as_str().map(str::to_owned),
        flavor: text(&flavor, "id").to_owned(),
        size: serde_json::from_value(flavor).map_err(|error| CloudError::answer("list flavors", error))?,
        user,
        user_data,
    })
}

/// Reads the file that `user_data` names.
///
/// # Errors
///
/// [`CloudError::File`].
pub fn read_user_data(settings: &Openstack) -> Result<Option<Vec<u8>>, CloudError> {
    let Some(path) = &settings.user_data else {
        return Ok(None);
    };
    std::fs::read(path)
        .map(Some)
        .map_err(|source| CloudError::file("reading the `user_data` file", path, source))
}

/// Returns the user data of one server of a group, encoded for Nova.
///
/// # Errors
///
/// The user's part is invalid, too long, or conflicts with Hoist's part.
pub fn encode_user_data(group: &str, identity: ServerIdentity<'_>, users: Option<&[u8]>) -> Result<String, CloudError> {
    user_data(identity, users).map_err(|reason| CloudError::Settings {
        group: group.to_owned(),
        message: format!("`user_data`: {reason}"),
        hint: "see \"User-data formats\" in the documentation of cloud-init".into(),
    })
}

/// Returns the name of a volume type.
///
/// # Errors
///
/// [`CloudError::Missing`] with the existing types.
pub async fn volume_type(session: &CloudSession, wanted: &str) -> Result<String, CloudError> {
    let request = CloudRequest::get(CloudService::Volume, "types", "list volume types");
    let all = session.list(&request, "volume_types").await?;
    let wanted = CloudName {
        text: wanted.to_owned(),
        by: NamedBy::Either,
    };
    Ok(text(named(&all, &wanted, "volume type", id_and_name)?, "name").to_owned())
}

/// Returns the available zones of a service; none if it does not tell them.
///
/// # Errors
///
/// The cloud does not answer.
pub async fn zones(session: &CloudSession, service: CloudService) -> Result<Vec<String>, CloudError> {
    let request = CloudRequest::get(service, "os-availability-zone", "list availability zones");
    let answer = session.call_if_offered(&request).await?;
    let all = answer["availabilityZoneInfo"].as_array().into_iter().flatten();
    let available = all.filter(|zone| zone["zoneState"]["available"] == true);
    Ok(available.map(|zone| text(zone, "zoneName").to_owned()).collect())
}

/// Fails if the cloud lacks a zone of a group.
///
/// # Errors
///
/// [`CloudError::Missing`] with the existing zones.
pub async fn check_zones(session: &CloudSession, settings: &Openstack) -> Result<(), CloudError> {
    // Administrators can write `ZONE:HOST`, also without a zone.
    let written = settings.zones.iter().chain(&settings.availability_zone);
    let wanted: Vec<&str> = written
        .filter_map(|zone| zone.split(':').next().filter(|name| !name.is_empty()))
        .collect();
    if wanted.is_empty() {
        return Ok(());
    }
    let known = zones(session, CloudService::Compute).await?;
    match wanted
        .into_iter()
        .map(str::to_owned)
        .find(|name| !known.is_empty() && !known.contains(name))
    {
        Some(name) => Err(CloudError::Missing {
            kind: "availability zone",
            name,
            known,
        }),
        None => Ok(()),
    }
}

fn missing(group: &str, key: &str) -> CloudError {
    CloudError::Settings {
        group: group.to_owned(),
        message: format!("`{key}` is missing"),
        hint: format!("set `{key}` in the group or in `x-openstack`"),
    }
}

pub fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_default()
}

fn id_and_name(value: &Value) -> (&str, &str) {
    (text(value, "id"), text(value, "name"))
}

async fn image(session: &CloudSession, wanted: &CloudName) -> Result<Value, CloudError> {
    let action = format!("find image `{wanted}`");
    // Without an operator, Glance takes the text before a colon for one.
    let name = if wanted.text.contains(':') {
        format!("eq:{wanted}")
    } else {
        wanted.text.clone()
    };
    let of_name = CloudRequest::get(CloudService::Image, "images", action.clone()).query("name", name);
    let ids = |images: &[Value]| Vec::from_iter(images.iter().map(|image| text(image, "id").to_owned()));
    if wanted.by != NamedBy::Id {
        let mut found = session.list(&of_name, "images").await?;
        found.retain(|image| image["status"] == "active");
        match found.len() {
            1 => return Ok(found.remove(0)),
            0 => {}
            count => {
                return Err(CloudError::Ambiguous {
                    kind: "image",
                    name: wanted.text.clone(),
                    count,
                    ids: ids(&found),
                });
            }
        }
    }
    if wanted.by != NamedBy::Name && is_id(&wanted.text) {
        let by_id = CloudRequest::get(CloudService::Image, format!("images/{wanted}"), action.clone());
        match session.call(&by_id).await {
            Err(error) if error.is_not_found() => {}
            other => return other,
        }
    }
    // Anyone can publish a community image under any name, so only an id selects one.
    for (key, value) in [("visibility", "community"), ("os_hidden", "true")] {
        if let Ok(found) = session.list(&of_name.clone().query(key, value), "images").await
            && !found.is_empty()
        {
            return Err(CloudError::Configuration {
                message: format!("image `{wanted}` exists only as a community image or a hidden one"),
                hint: format!("if you trust its owner, use the id: {}", ids(&found).join(", ")),
            });
        }
    }
    let all = session
        .list(&CloudRequest::get(CloudService::Image, "images", action), "images")
        .await?;
    Err(CloudError::Missing {
        kind: "image",
        name: wanted.text.clone(),
        known: all.iter().map(|image| text(image, "name").to_owned()).collect(),
    })
}

async fn flavor(session: &CloudSession, wanted: &CloudName) -> Result<Value, CloudError> {
    let request = CloudRequest::get(
        CloudService::Compute,
        "flavors/detail",
        format!("find flavor `{wanted}`"),
    );
    let all = session.list(&request, "flavors").await?;
    named(&all, wanted, "flavor", id_and_name).cloned()
}

/// Returns whether the text is a UUID: groups of 8, 4, 4, 4 and 12 hexadecimal digits.
fn is_id(text: &str) -> bool {
    let parts: Vec<&str> = text.split('-').collect();
    parts.iter().map(|part| part.len()).eq([8, 4, 4, 4, 12])
        && parts.iter().all(|part| part.chars().all(|c| c.is_ascii_hexdigit()))
}

/// Returns the default login user of a distribution's cloud images. Uses the image's properties
/// first and then its name.
pub fn usual_user(image: &Value) -> Option<String> {
    const USERS: &[(&str, &str)] = &[
        ("debian", "debian"),
        ("ubuntu", "ubuntu"),
        ("fedora", "fedora"),
        ("centos", "cloud-user"),
        ("rhel", "cloud-user"),
        ("rocky", "rocky"),
        ("alma", "almalinux"),
        ("opensuse", "opensuse"),
        ("sles", "sles"),
        ("arch", "arch"),
    ];
    if let Some(user) = ["image_original_user", "os_admin_user"]
        .iter()
        .find_map(|key| image[key].as_str().filter(|user| !["", "none"].contains(user)))
    {
        return Some(user.to_owned());
    }
    let description = [text(image, "os_distro"), text(image, "name")].map(str::to_lowercase);
    let known = |description: &String| {
        USERS
            .iter()
            // Whole words, since `aarch64` contains `arch`.
            .find(|(name, _)| {
                description
                    .split(|c: char| !c.is_alphanumeric())
                    .any(|word| word.starts_with(name))
            })
            .map(|(_, user)| (*user).to_owned())
    };
    description.iter().find_map(known)
}

fn volume_size(settings: &Openstack, image: &Value, flavor: &Value, group: &str) -> Result<Option<u64>, CloudError> {
    let disk = flavor["disk"].as_u64().unwrap_or(0);
    let volume = settings.boot_volume.as_ref();
    if volume.is_none() && disk > 0 {
        return match settings.root_disk {
            Some(least) if disk < u64::from(least) => Err(CloudError::Settings {
                group: group.to_owned(),
                message: format!("`root_disk` is {least} GiB, but the flavor's disk has only {disk} GiB"),
                hint: "choose a larger flavor, or boot from a volume: `boot_volume: {}`".into(),
            }),
            _ => Ok(None),
        };
    }
    if volume.is_some_and(|volume| volume.existing.is_some()) {
        return Ok(None);
    }
    let unpacked = image["virtual_size"].as_u64().unwrap_or(0).div_ceil(1 << 30);
    let least = image["min_disk"].as_u64().unwrap_or(0).max(unpacked);
    match volume.and_then(|volume| volume.size).map(u64::from) {
        Some(size) if size < least => Err(CloudError::Settings {
            group: group.to_owned(),
            message: format!("`boot_volume` has {size} GiB, but the image needs {least} GiB"),
            hint: "raise or remove its `size`".into(),
        }),
        Some(size) => Ok(Some(size)),
        None => Ok(Some(
            settings
                .root_disk
                .map_or(disk.max(USUAL_BOOT_VOLUME), u64::from)
                .max(least),
        )),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn login_user_is_derived_from_the_image() {
        let user = |image: Value| usual_user(&image);
        assert_eq!(
            user(json!({"os_distro": "debian", "name": "x"})).as_deref(),
            Some("debian")
        );
        assert_eq!(user(json!({"name": "Ubuntu 24.04"})).as_deref(), Some("ubuntu"));
        assert_eq!(
            user(json!({"name": "golden", "os_admin_user": "core"})).as_deref(),
            Some("core")
        );
        assert_eq!(user(json!({"name": "golden"})), None);
        assert_eq!(user(json!({"name": "golden-aarch64"})), None);
    }

    #[test]
    fn only_uuids_are_ids() {
        assert!(is_id("79f7bb5c-2b35-38dc-ceda-7d0794db547f"));
        assert!(!is_id("debian-12") && !is_id("79f7bb5c2b3538dcceda7d0794db547f"));
    }

    #[test]
    fn boot_volume_suits_the_flavor_and_the_image() {
        let size = |least, disk| {
            volume_size(
                &Openstack::default(),
                &json!({"min_disk": least}),
                &json!({"disk": disk}),
                "web",
            )
            .unwrap()
        };
        assert_eq!([size(3, 0), size(30, 0), size(3, 10)], [Some(20), Some(30), None]);
        let alma = json!({"os_distro": "centos", "image_original_user": "almalinux"});
        assert_eq!(usual_user(&alma).unwrap(), "almalinux");
    }
}
