//! Makes the local paths in a project absolute.

use std::path::{Path, PathBuf};

use super::tree::{Node, Value};

/// The directory that relative paths start from, and the home directory for `~`.
pub struct Base<'a> {
    pub directory: &'a Path,
    pub home: Option<&'a str>,
}

impl Base<'_> {
    /// Returns the absolute path, without `.` and `..`. Paths that are already absolute stay
    /// unchanged.
    pub fn absolute(&self, text: &str) -> PathBuf {
        if let Some(home) = self.home
            && let Some(rest) = text.strip_prefix('~')
        {
            return PathBuf::from(normal(&format!("{home}/{rest}")));
        }
        if text.starts_with('/') {
            return PathBuf::from(text);
        }
        let joined = self.directory.join(text);
        match joined.to_str() {
            Some(text) => PathBuf::from(normal(text)),
            None => joined,
        }
    }

    fn fix(&self, node: Option<&mut Node>) {
        let Some(node) = node else { return };
        if let Some(text) = node.as_text().filter(|text| !text.is_empty()) {
            node.value = Value::Text(self.absolute(text).display().to_string());
        }
    }

    /// Makes a host path absolute. Windows paths stay unchanged, because the host can be a Windows
    /// machine.
    fn fix_host(&self, node: Option<&mut Node>) {
        let Some(node) = node else { return };
        if let Some(text) = node.as_text().filter(|text| !is_windows_absolute(text)) {
            node.value = Value::Text(self.absolute(text).display().to_string());
        }
    }

    /// Makes a build context absolute, unless the builder fetches it from a remote location.
    fn fix_context(&self, node: Option<&mut Node>) {
        if node.as_ref().and_then(|node| node.as_text()).is_some_and(is_remote) {
            return;
        }
        self.fix(node);
    }
}

/// Returns whether a build context is not a local path.
pub fn is_remote(context: &str) -> bool {
    let elsewhere = ["service:", "git@", "github.com/"];
    context.contains("://") || elsewhere.iter().any(|prefix| context.starts_with(prefix))
}

/// Returns whether a path is an absolute Windows path: `C:\data` or `\\host\share`.
fn is_windows_absolute(path: &str) -> bool {
    let bytes = path.as_bytes();
    let drive =
        bytes.len() > 2 && bytes[0].is_ascii_alphabetic() && bytes[1] == b':' && matches!(bytes[2], b'/' | b'\\');
    drive || path.starts_with("\\\\")
}

/// Returns the sources of bind mounts that are still relative, as [`resolve`] will write them.
pub fn relative_sources(project: &Node, base: &Base<'_>) -> Vec<PathBuf> {
    let services = project.get("services").and_then(Node::as_map).into_iter().flatten();
    let mounts = services.filter_map(|(_, service)| service.value.get("volumes")?.as_list());
    let binds = mounts
        .flatten()
        .filter(|mount| mount.get("type").and_then(Node::as_text) == Some("bind"));
    let sources = binds.filter_map(|mount| mount.get("source")?.as_text());
    let relative = sources.filter(|text| !text.starts_with(['/', '~']) && !is_windows_absolute(text));
    relative.map(|text| base.absolute(text)).collect()
}

/// Makes the paths of the merged tree absolute.
pub fn resolve(project: &mut Node, base: &Base<'_>) {
    for service in project.values_mut("services") {
        self::service(service, base);
    }
    for kind in ["configs", "secrets"] {
        for object in project.values_mut(kind) {
            base.fix_host(object.get_mut("file"));
        }
    }
    for volume in project.values_mut("volumes") {
        bound_volume(volume, base);
    }
}

fn service(service: &mut Node, base: &Base<'_>) {
    if let Some(extends) = service.get_mut("extends") {
        base.fix(extends.get_mut("file"));
    }
    if let Some(build) = service.get_mut("build") {
        base.fix_context(build.get_mut("context"));
        for context in build.values_mut("additional_contexts") {
            base.fix_context(Some(context));
        }
        for key in build.values_mut("ssh") {
            base.fix_host(Some(key));
        }
    }
    for file in service.items_mut("env_file") {
        base.fix(file.get_mut("path"));
    }
    for file in service.items_mut("label_file") {
        base.fix(Some(file));
    }
    for mount in service.items_mut("volumes") {
        if mount.get("type").and_then(Node::as_text) == Some("bind") {
            base.fix_host(mount.get_mut("source"));
        }
    }
    if let Some(develop) = service.get_mut("develop") {
        for watch in develop.items_mut("watch") {
            base.fix(watch.get_mut("path"));
        }
    }
}

/// Makes the path of a volume absolute if the volume is a bind mount (`driver: local`, `o: bind`).
fn bound_volume(volume: &mut Node, base: &Base<'_>) {
    let text = |node: Option<&Node>| node.and_then(Node::as_text).map(str::to_owned);
    if text(volume.get("driver")).as_deref() != Some("local") {
        return;
    }
    if let Some(options) = volume.get_mut("driver_opts")
        && text(options.get("o")).as_deref() == Some("bind")
    {
        base.fix_host(options.get_mut("device"));
    }
}

/// Returns the relative path between two directories without access to the disk. Both must be
/// absolute, or relative to the same directory.
pub fn relative(from: &Path, to: &Path) -> PathBuf {
    let (from, to) = (normal(&from.display().to_string()), normal(&to.display().to_string()));
    let parts = |path: &str| -> Vec<String> {
        let parts = path.split('/').filter(|part| !part.is_empty() && *part != ".");
        parts.map(str::to_owned).collect()
    };
    let (from, to) = (parts(&from), parts(&to));
    let shared = from.iter().zip(&to).take_while(|(left, right)| left == right).count();
    let up = std::iter::repeat_n("..", from.len() - shared);
    let components: Vec<&str> = up.chain(to[shared..].iter().map(String::as_str)).collect();
    PathBuf::from(if components.is_empty() {
        ".".to_owned()
    } else {
        components.join("/")
    })
}

/// Removes `.`, `..` and duplicate slashes from a path without access to the disk.
pub fn normal(path: &str) -> String {
    let rooted = path.starts_with('/');
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => {
                parts.pop();
            }
            ".." if rooted => {}
            part => parts.push(part),
        }
    }
    let joined = parts.join("/");
    match (rooted, joined.is_empty()) {
        (true, _) => format!("/{joined}"),
        (false, true) => ".".to_owned(),
        (false, false) => joined,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_paths_become_absolute() {
        let base = Base {
            directory: Path::new("/srv/app"),
            home: Some("/home/ann"),
        };
        let absolute = |text| base.absolute(text).display().to_string();
        assert_eq!(absolute("./data"), "/srv/app/data");
        assert_eq!(absolute("../up/./x//y/"), "/srv/up/x/y");
        assert_eq!(absolute("/etc/../x"), "/etc/../x");
        assert_eq!(absolute("~"), "/home/ann");
        assert_eq!(absolute("~/x"), "/home/ann/x");
        assert_eq!(absolute("~bob"), "/home/ann/bob");
        assert_eq!(absolute("."), "/srv/app");
    }

    #[test]
    fn remote_build_contexts_are_recognized() {
        assert!(is_remote("https://github.com/x/y.git#main"));
        assert!(is_remote("git@host:x.git"));
        assert!(!is_remote("./x"));
    }
}
