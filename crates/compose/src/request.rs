//! Defines the input of a load: the files, the settings of the caller, and the stages to run.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

/// Returns the bytes of a file. The caller chooses the source, such as a disk or a table in a test.
/// For a directory, the function must fail with [`io::ErrorKind::IsADirectory`].
pub type FileReader<'a> = dyn Fn(&Path) -> io::Result<Vec<u8>> + 'a;

/// The input of a load. The caller resolves all values; the loader has no other source.
pub struct LoadRequest<'a> {
    /// The Compose files in merge order: the name for messages, and the text.
    pub files: Vec<(PathBuf, String)>,
    /// The absolute path of the directory that relative paths are resolved against.
    pub directory: PathBuf,
    /// The name from `-p` or `COMPOSE_PROJECT_NAME`. `None`: `name:` of the files, or the directory
    /// name.
    pub name: Option<String>,
    /// The variables for interpolation: the process environment merged over `.env`.
    pub environment: BTreeMap<String, String>,
    /// The profiles from `--profile` and `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
    /// The selected services, by name or shell pattern; empty means all. A service that is selected
    /// by name also activates its profiles.
    pub services: Vec<String>,
    /// The stages to run. The default is all.
    pub stages: Stages,
    /// Reads the files that Compose files refer to in `env_file`, `extends` and `include`.
    pub read: &'a FileReader<'a>,
}

/// The stages that a request can skip, like the flags of `docker compose config`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stages {
    /// Whether variables are replaced by their values.
    pub interpolation: bool,
    /// Whether the default network, names and dependencies that the project implies are added.
    pub normalization: bool,
    /// Whether relative paths become absolute.
    pub path_resolution: bool,
    /// Whether `env_file` and variables without a value are resolved.
    pub environment_resolution: bool,
    /// Whether references between services and to resources are checked.
    pub consistency: bool,
    /// Whether container names that two services share are reported.
    pub container_names: bool,
    /// Whether networks, volumes, configs, secrets and models that no service uses are removed.
    pub unused_left_out: bool,
    /// Whether services that the request neither names nor needs are removed.
    pub unnamed_left_out: bool,
    /// Whether an unreadable `env_file` of a requested service is an error.
    pub env_files_required: bool,
    /// Whether all attributes are listed with their support, or only those that may cause a warning.
    pub all_attributes_listed: bool,
    /// Whether the job of the backups gets the secrets of `x-backup.read_only`, if the file has that key.
    pub only_reads_backups: bool,
}

impl Default for Stages {
    fn default() -> Self {
        Stages {
            interpolation: true,
            normalization: true,
            path_resolution: true,
            environment_resolution: true,
            consistency: true,
            container_names: true,
            unused_left_out: true,
            unnamed_left_out: true,
            env_files_required: true,
            all_attributes_listed: true,
            only_reads_backups: false,
        }
    }
}
