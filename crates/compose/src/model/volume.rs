//! Defines the top-level volumes, and decides which of them have their data on one host.

use indexmap::IndexMap;

/// The types of file systems (`type` of the driver `local`) whose data other machines provide. All
/// hosts that mount them have the same files.
const NETWORK_FILE_SYSTEMS: [&str; 11] = [
    "nfs",
    "nfs4",
    "cifs",
    "smb3",
    "ceph",
    "glusterfs",
    "lustre",
    "beegfs",
    "afs",
    "gfs2",
    "ocfs2",
];

/// A top-level volume (Compose Specification, *volumes*).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Volume {
    /// The name in the engine: `name`, or else `PROJECT_KEY`; for an external volume, the key.
    pub name: String,
    /// Whether the volume exists independently of the project. It is then neither created nor
    /// deleted with it.
    pub external: bool,
    /// The volume driver. `None`: the default of the engine, `local`.
    pub driver: Option<String>,
    /// The options of the driver, such as `type`, `o` and `device` for `local`.
    pub driver_opts: IndexMap<String, String>,
    /// Labels of the volume.
    pub labels: IndexMap<String, String>,
    /// `x-shared`: whether several replicas are meant to write to the volume.
    pub shared: bool,
    /// What `driver: cinder` asks of the cloud. The other fields then say how engines mount it.
    pub cinder: Option<super::cinder::CinderVolume>,
}

impl Volume {
    /// Returns whether the data is on a single host. Services that use the volume must stay there.
    ///
    /// This is the case for the driver `local`, also if it binds a folder (`o: bind`) or mounts a
    /// block device or a `tmpfs`, but not if it mounts a network file system or a Cinder volume.
    pub fn is_local(&self) -> bool {
        let file_system = self.driver_opts.get("type").map(String::as_str);
        self.driver.as_deref().unwrap_or("local") == "local"
            && !super::cinder::is_device(self.driver_opts.get("device"))
            && !file_system.is_some_and(|name| NETWORK_FILE_SYSTEMS.contains(&name))
    }
}

#[cfg(test)]
mod tests {
    use super::Volume;

    #[test]
    fn only_network_file_systems_and_plugins_are_not_local() {
        let volume = |driver: Option<&str>, options: &[(&str, &str)]| Volume {
            driver: driver.map(str::to_owned),
            driver_opts: (options.iter())
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
            ..Volume::default()
        };
        let bind = [("type", "none"), ("o", "bind"), ("device", "/srv/data")];
        let disk = [("type", "ext4"), ("device", "/dev/vdb")];
        let memory = [("type", "tmpfs"), ("device", "tmpfs"), ("o", "size=64m")];
        let nfs = [("type", "nfs"), ("o", "addr=10.0.0.9"), ("device", ":/export")];
        let share = [("type", "cifs"), ("device", "//10.0.0.9/share")];
        for driver in [None, Some("local")] {
            for options in [&[][..], &bind, &disk, &memory] {
                assert!(volume(driver, options).is_local(), "{options:?}");
            }
            for options in [&nfs[..], &share] {
                assert!(!volume(driver, options).is_local(), "{options:?}");
            }
        }
        assert!(!volume(Some("rexray"), &[]).is_local());
    }
}
