//! Defines Cinder volumes, and how engines and the cluster see them.
//!
//! The host of a volume has a link to its device, and its node has a label. The driver `local`
//! mounts the link, and the services of the volume require the label. So no definition of a service
//! names a host, and no other host can start it on an empty folder.

/// The folder of a host with the links, each named as its volume.
pub const DEVICES: &str = "/var/lib/hoist-volumes/";

/// The start of a node label, which ends with the name of the volume.
pub const LABEL: &str = "dev.hoist.volume.";

/// The value of that label.
pub const ATTACHED: &str = "attached";

/// The `driver_opts` of a volume with `driver: cinder`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CinderVolume {
    /// In GiB. `None`: the volume must exist.
    pub size: Option<u64>,
    /// `type`. `None`: the default of the cloud.
    pub kind: Option<String>,
    /// An existing volume. `None`: the one that has the name of this volume.
    pub id: Option<String>,
}

/// Returns whether a name is fit for a volume, a file and a label.
pub fn is_name(name: &str) -> bool {
    (2..=200).contains(&name.len())
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
}

/// Returns whether the option `device` of a volume stands for a Cinder volume.
pub fn is_device(device: Option<&String>) -> bool {
    device.is_some_and(|device| device.starts_with(DEVICES))
}

/// Returns the node label of a volume.
pub fn label(volume: &str) -> String {
    format!("{LABEL}{volume}")
}

/// Returns the constraint that keeps a service with a volume.
pub fn constraint(volume: &str) -> String {
    format!("node.labels.{} == {ATTACHED}", label(volume))
}

/// Returns the volume of a [`constraint`]; `None` for any other.
pub fn of_constraint(constraint: &str) -> Option<&str> {
    constraint
        .strip_prefix("node.labels.")?
        .strip_prefix(LABEL)?
        .split(' ')
        .next()
}

/// Returns the names of the volumes that a service mounts.
pub fn of_service(service: &super::Service) -> impl Iterator<Item = &str> {
    service.deploy.constraints.iter().filter_map(|text| of_constraint(text))
}
