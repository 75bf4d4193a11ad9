//! Defines the reasons why `hosts patch` refuses an engine version.

/// The reason why `--engine` changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EngineRefusal {
    #[error("the file sets `x-pool.docker.version: {version}`, so the next `hoist up` would undo the change")]
    OtherInFile { version: String },
    #[error("the file sets `x-pool.docker.install: never`")]
    InstallNever,
    #[error("Docker on host `{host}` was not installed from a package that Hoist knows")]
    NoPackage { host: String },
    #[error("host `{host}` has the newer version {installed}")]
    Downgrade { host: String, installed: String },
    #[error("the package sources of host `{host}` have only these versions: {offered}")]
    NotOffered { host: String, offered: String },
}

impl EngineRefusal {
    /// Returns what the operator can do.
    pub fn hint(&self) -> &'static str {
        match self {
            EngineRefusal::OtherInFile { .. } => "change or remove `x-pool.docker.version` first",
            EngineRefusal::InstallNever | EngineRefusal::NoPackage { .. } => {
                "install Docker yourself, then run `hoist hosts patch --reboot` to start it host by host"
            }
            EngineRefusal::Downgrade { .. } => {
                "use `--allow-downgrade` on one host first; an older engine may not read the data of a newer one"
            }
            EngineRefusal::NotOffered { .. } => {
                "choose one of them, or give the host a package source that has the version"
            }
        }
    }
}
