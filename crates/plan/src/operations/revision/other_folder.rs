//! Makes revisions comparable that were deployed from different folders.

use std::path::Path;

use serde_json::Value;

use super::{Applied, Revision};
use hoist_compose::{Project, plain_yaml};

impl Revision {
    /// Returns the content with the paths of `text`, the YAML of `project`, where only the project's
    /// folder differs. Without a pool the folder matters, because containers mount it.
    pub fn as_seen_from(&self, project: &Project, text: &str) -> Applied {
        let mut applied = self.applied.clone();
        let folders = (Path::new(&self.directory), project.directory.as_path());
        // The comparison reports invalid YAML.
        if !project.hosts.is_empty()
            && folders.0 != folders.1
            && let (Ok(mut old), Ok(new)) = (plain_yaml("revision", &applied.project), plain_yaml("project", text))
        {
            take_paths(&mut old, &new, folders);
            applied.project = if old == new { text.to_owned() } else { old.to_string() };
        }
        applied
    }
}

fn take_paths(old: &mut Value, new: &Value, folders: (&Path, &Path)) {
    match (old, new) {
        (Value::Object(old), _) => old
            .iter_mut()
            .for_each(|(key, old)| take_paths(old, &new[key], folders)),
        (Value::Array(old), Value::Array(new)) => old
            .iter_mut()
            .zip(new)
            .for_each(|(old, new)| take_paths(old, new, folders)),
        (Value::String(old), Value::String(new)) => {
            let is_same = |(from, to): (&Path, &Path)| {
                Path::new(old)
                    .strip_prefix(from)
                    .is_ok_and(|inner| to.join(inner) == Path::new(new))
            };
            if folders.0.ancestors().zip(folders.1.ancestors()).any(is_same) {
                old.clone_from(new);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_paths_that_moved_with_the_project_are_taken() {
        let mut old = json!({"paths": ["/a/shop", "/a/shop/x", "/a/shared", "/a/shop/old", "/etc"]});
        let new = json!({"paths": ["/ci/1/src", "/ci/1/src/x", "/ci/1/shared", "/ci/1/src/new", "/srv"]});
        take_paths(&mut old, &new, (Path::new("/a/shop"), Path::new("/ci/1/src")));
        assert_eq!(
            old["paths"],
            json!(["/ci/1/src", "/ci/1/src/x", "/ci/1/shared", "/a/shop/old", "/etc"])
        );
    }
}
