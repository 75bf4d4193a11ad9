//! Describes the packages and the boot of a host, as plain data for `hosts patch`.

/// What a host reports about its updates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PatchStatus {
    /// An id that changes with each boot.
    pub boot: String,
    /// The version of the running engine, or of the installed one if none runs.
    pub engine: String,
    /// Whether the engine runs with a replaced program or with former settings.
    pub needs_restart: bool,
    pub reboot_required: bool,
    /// The names of the packages that have an update, without those of the engine.
    pub updates: Vec<String>,
    /// The engine's package. `None` if the engine was installed in another way.
    pub installed: Option<Package>,
    /// The engines in the host's package sources. The newest version of each package comes first.
    pub offered: Vec<OfferedEngine>,
    /// Whether Docker's repository answers but is not among the sources yet.
    pub docker_repository: bool,
}

/// A version of a package, without its epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Package {
    pub name: String,
    pub version: String,
}

/// An engine that a host can install.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferedEngine {
    pub package: Package,
    /// Whether it is newer than the installed package.
    pub newer: bool,
}

impl PatchStatus {
    /// Returns the newest version of the installed engine package, if that is an update.
    pub fn engine_update(&self) -> Option<&str> {
        let installed = self.installed.as_ref()?;
        let mut own = self.offered.iter().filter(|one| one.package.name == installed.name);
        own.find(|one| one.newer).map(|one| one.package.version.as_str())
    }
}
