//! Fields that Swarm services and containers have in common, and the names of the Compose file.

use serde_json::Value;

use super::attributes::{FieldRule, flag, ignored, value};
use super::shown::FieldUnit;
use hoist_compose::model::Project;
use hoist_engine::labels;
use hoist_engine::observation::ObservedNetwork;

/// The fields of a `Mount`.
pub(super) const MOUNT: &[FieldRule] = &[
    ignored("Target"),
    value("Type", "type"),
    value("Source", "source"),
    value("ReadOnly", "read_only"),
    ignored("Consistency"),
    value("BindOptions.Propagation", "bind.propagation").or(&["\"rprivate\"", "\"\""]),
    value("BindOptions.CreateMountpoint", "bind.create_host_path"),
    flag("BindOptions.NonRecursive", "bind.recursive", "disabled"),
    flag("BindOptions.ReadOnlyNonRecursive", "bind.recursive", "writable"),
    flag("BindOptions.ReadOnlyForceRecursive", "bind.recursive", "readonly"),
    value("VolumeOptions.NoCopy", "volume.nocopy"),
    value("VolumeOptions.Subpath", "volume.subpath"),
    // These apply only when a volume is created. The module `volume` compares volumes.
    ignored("VolumeOptions.Labels"),
    ignored("VolumeOptions.DriverConfig"),
    value("TmpfsOptions.SizeBytes", "tmpfs.size").unit(FieldUnit::Bytes),
    value("TmpfsOptions.Mode", "tmpfs.mode").unit(FieldUnit::Mode),
];

/// The fields of an entry of `Ulimits`.
pub(super) const ULIMIT: &[FieldRule] = &[ignored("Name"), value("Soft", "soft"), value("Hard", "hard")];

pub(super) fn mount_path(mount: &Value) -> String {
    mount["Target"].as_str().unwrap_or_default().to_owned()
}

pub(super) fn name(item: &Value) -> String {
    item["Name"].as_str().unwrap_or_default().to_owned()
}

/// Normalises capabilities: engines report `CAP_NET_ADMIN` for `net_admin`.
pub(super) fn name_capabilities(capabilities: &mut Option<Vec<String>>) {
    for capability in capabilities.iter_mut().flatten() {
        let upper = capability.to_ascii_uppercase();
        *capability = upper.trim_prefix("CAP_").to_owned();
    }
}

/// Finds the names of the Compose file.
#[derive(Clone, Copy)]
pub(super) struct ComposeNames<'a> {
    pub project: &'a Project,
    /// The existing networks.
    pub networks: &'a [ObservedNetwork],
}

impl ComposeNames<'_> {
    /// Returns the key of a network in the file, by its name in the engine. A network that had
    /// another name before has a label with its key. Networks of others keep their names.
    pub(super) fn network_key(self, name: &str) -> String {
        let own = self.project.networks.iter().find(|(_, network)| network.name == name);
        if let Some((key, _)) = own {
            return key.clone();
        }
        let existing = self.networks.iter().find(|network| network.name == name);
        let label = existing.and_then(|network| network.labels.get(labels::NETWORK));
        label.map_or(name, String::as_str).to_owned()
    }
}

/// Returns a function that checks whether the files have an attribute of this section.
pub(super) fn is_in_file(project: &Project, section: String) -> impl Fn(&str) -> bool {
    let places = project.places.clone();
    move |attribute| places.has(&format!("{section}.{attribute}"))
}
