//! Defines configs and secrets.

use std::path::PathBuf;

use indexmap::IndexMap;

/// A top-level config or secret (Compose Specification, *configs* and *secrets*).
#[derive(Clone, PartialEq)]
pub struct FileObject {
    /// The name in the engine: `name`, or else `PROJECT_KEY`; for an external object, the key.
    pub name: String,
    /// Whether the object exists independently of the project. It is then neither created nor
    /// deleted with it.
    pub external: bool,
    /// Where the content comes from.
    pub source: FileSource,
    /// Labels of the config or secret.
    pub labels: IndexMap<String, String>,
}

/// The source of the content. Its `Debug` output does not contain the content.
#[derive(Clone, PartialEq)]
pub enum FileSource {
    /// The cluster has the content already, or gets it from a driver.
    External,
    /// `file`: an absolute path. The loader does not read the file.
    File(PathBuf),
    /// `content` after interpolation; configs only.
    Content(String),
    /// `environment`: a variable of the request.
    Environment {
        /// The name of the variable.
        variable: String,
        /// `None`: the variable is not set.
        value: Option<String>,
    },
    /// `x-command`: a program and its arguments; secrets only. The loader does not run it.
    Command(Vec<String>),
    /// What the caller of the loader has got from a command, an encrypted file or a pipe.
    Fetched(Vec<u8>),
}

// `Debug` must not print the values of secrets.
impl std::fmt::Debug for FileSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            FileSource::External => f.write_str("External"),
            FileSource::Command(_) => f.write_str("Command"),
            FileSource::Fetched(_) => f.write_str("Fetched"),
            FileSource::File(path) => write!(f, "File({})", path.display()),
            FileSource::Content(text) => write!(f, "Content({} bytes)", text.len()),
            FileSource::Environment { variable, .. } => write!(f, "Environment({variable})"),
        }
    }
}

impl std::fmt::Debug for FileObject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "FileObject({}, {:?})", self.name, self.source)
    }
}

/// A reference of a service to a config or secret, in long form.
#[derive(Debug, Clone, PartialEq)]
pub struct FileReference {
    /// A key of [`super::Project::configs`] or [`super::Project::secrets`].
    pub source: String,
    /// The absolute path in the container.
    pub target: String,
    /// The id of the user that owns the file. `None`: the default of the engine, 0.
    pub uid: Option<String>,
    /// The id of the group that owns the file. `None`: the default of the engine, 0.
    pub gid: Option<String>,
    /// The file mode, such as `0o440`. `None`: the default of the engine, `0o444`.
    pub mode: Option<u32>,
}
