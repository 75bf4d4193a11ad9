//! Defines the commands that run around the start and the stop of containers.

use indexmap::IndexMap;

/// An entry of `post_start` or `pre_stop`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hook {
    /// The program and its arguments. The loader splits a command line into words.
    pub command: Vec<String>,
    /// The user that runs the command. `None`: that of the container.
    pub user: Option<String>,
    /// Whether the command has access to all devices and capabilities of the host.
    pub privileged: bool,
    /// The directory in which the command runs. `None`: that of the container.
    pub working_dir: Option<String>,
    /// Added to the environment of the container. `None` is a variable without a value.
    pub environment: IndexMap<String, Option<String>>,
}

/// An entry of `pre_start`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PreStart {
    /// `None`: the image of the service.
    pub image: Option<String>,
    /// An empty command is that of the image.
    pub hook: Hook,
}
