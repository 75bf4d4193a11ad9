//! Defines how the image of a service is built or pulled.

use std::path::PathBuf;

use indexmap::IndexMap;

use super::Ulimit;

/// Build settings (Compose Specification, *build*). Each field has the name of its attribute.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Build {
    /// The absolute path of the directory that the builder reads. Remote contexts, such as the URL
    /// of a Git repository, stay as written.
    pub context: PathBuf,
    /// Relative to the context. `None`: `dockerfile_inline` is set instead.
    pub dockerfile: Option<String>,
    /// The content of the Dockerfile, instead of a file.
    pub dockerfile_inline: Option<String>,
    /// Build arguments. Those without a value have that of the environment, or are removed. `None`
    /// occurs only without [`Stages::normalization`](crate::Stages::normalization).
    pub args: IndexMap<String, Option<String>>,
    /// The stage of the Dockerfile to build. `None`: the last one.
    pub target: Option<String>,
    /// Labels of the image.
    pub labels: IndexMap<String, String>,
    /// The network for `RUN` instructions, such as `host` or `none`. `None`: the default of the
    /// builder.
    pub network: Option<String>,
    /// Host names and their addresses, for `RUN` instructions.
    pub extra_hosts: Vec<(String, String)>,
    /// Names of the image in addition to that of the service.
    pub tags: Vec<String>,
    /// Whether the builder ignores its cache.
    pub no_cache: bool,
    /// The stages that are built without the cache.
    pub no_cache_filter: Vec<String>,
    /// Whether the builder pulls base images that it already has.
    pub pull: bool,
    /// The size of `/dev/shm` for `RUN` instructions, in bytes. `None`: the default of the builder.
    pub shm_size: Option<u64>,
    /// The platforms to build for, such as `linux/arm64`. Empty: that of the service or of the
    /// builder.
    pub platforms: Vec<String>,
    /// Images or other sources whose layers the builder can reuse.
    pub cache_from: Vec<String>,
    /// Where the builder exports its cache, such as `type=inline`.
    pub cache_to: Vec<String>,
    /// Images and files by the name that they have in the Dockerfile.
    pub additional_contexts: IndexMap<String, NamedContext>,
    /// Keys of [`Project::secrets`](super::Project::secrets), by their id in the Dockerfile.
    pub secrets: IndexMap<String, String>,
    /// The absolute path of an SSH key or of an agent's socket, by its id in the Dockerfile.
    /// `None`: the agent of the environment.
    pub ssh: IndexMap<String, Option<PathBuf>>,
    /// What `RUN` instructions may do, such as `network.host`. Contains `security.insecure` if the
    /// build is `privileged`.
    pub entitlements: Vec<String>,
    /// The limits of `RUN` instructions.
    pub ulimits: IndexMap<String, Ulimit>,
    /// The options of the provenance attestation, such as `mode=max`. `None`: no attestation.
    pub provenance: Option<String>,
    /// The options of the SBOM attestation. `None`: no attestation.
    pub sbom: Option<String>,
    /// The memory limit of `RUN` instructions in bytes. Only the command line sets it.
    pub memory: Option<u64>,
}

impl Build {
    /// Converts a value of `provenance` or `sbom`, which is a boolean or a list of options.
    pub fn attestation(value: &str) -> Option<String> {
        match value.to_ascii_lowercase().as_str() {
            "" | "false" | "0" => None,
            "true" | "1" => Some(String::new()),
            _ => Some(value.to_owned()),
        }
    }
}

/// A value of `additional_contexts`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NamedContext {
    /// `service:NAME`: the image that this service builds.
    Service(String),
    /// `docker-image://NAME`.
    Image(String),
    /// `oci-layout://PATH[:TAG][@DIGEST]`. A relative path starts at the directory of the project.
    Layout(String),
    /// The absolute path of a folder, or the URL of a Git repository or an archive.
    Files(PathBuf),
}

/// When an image is pulled (Compose Specification, *pull_policy*).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PullPolicy {
    /// Before every deployment, even if the engine has the image.
    Always,
    /// The engine must have the image.
    Never,
    /// If the engine does not have the image: `missing` or `if_not_present`.
    Missing,
    /// If the engine does not have the image, or pulled it at least this long ago: `daily`,
    /// `weekly`, `every_…`, or `refresh` with `pull_refresh_after`.
    Refresh(std::time::Duration),
    /// The image is built, not pulled.
    Build,
}
