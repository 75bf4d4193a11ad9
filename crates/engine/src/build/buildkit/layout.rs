//! Reads and writes folders in the OCI Image Layout: caches of `type=local`, and contexts with
//! `oci-layout://`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::transport::registry::OCI_INDEX;

const INDEX: &str = "index.json";
/// The annotation with the tag of an entry.
const TAG: &str = "org.opencontainers.image.ref.name";
pub(super) const DEFAULT_TAG: &str = "latest";

/// A folder with `index.json` and `blobs`.
#[derive(Debug, Clone)]
pub(super) struct Layout(pub(super) PathBuf);

impl Layout {
    /// Returns the path of a blob; `None` if the text is no digest, and so could be any path.
    pub(super) fn blob(&self, digest: &str) -> Option<PathBuf> {
        let digits = digest.strip_prefix("sha256:")?;
        let is_valid = digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_valid.then(|| self.blobs().join(digits))
    }

    fn blobs(&self) -> PathBuf {
        self.0.join("blobs/sha256")
    }

    /// Returns the digest for a tag. Without one, it is that of `latest` or of the only entry.
    pub(super) fn resolve(&self, tag: Option<&str>) -> io::Result<String> {
        let (entries, wanted) = (self.entries()?, tag.unwrap_or(DEFAULT_TAG));
        let tagged = entries.iter().find(|entry| entry["annotations"][TAG] == wanted);
        let only = entries.first().filter(|_| tag.is_none() && entries.len() == 1);
        let digest = tagged.or(only).and_then(|entry| entry["digest"].as_str());
        let missing = || io::Error::other(format!("`{INDEX}` has no tag `{wanted}`"));
        digest.map(str::to_owned).ok_or_else(missing)
    }

    fn entries(&self) -> io::Result<Vec<Value>> {
        let index: Value = serde_json::from_slice(&fs::read(self.0.join(INDEX))?)?;
        Ok(index["manifests"].as_array().cloned().unwrap_or_default())
    }

    /// Creates the folder, unless it exists.
    pub(super) fn create(&self) -> io::Result<()> {
        fs::create_dir_all(self.blobs())?;
        fs::write(self.0.join("oci-layout"), r#"{"imageLayoutVersion":"1.0.0"}"#)
    }

    /// Returns a file that disappears unless it gets its final name.
    pub(super) fn temporary_file(&self) -> io::Result<NamedTempFile> {
        let readable = fs::Permissions::from_mode(0o644);
        tempfile::Builder::new().permissions(readable).tempfile_in(&self.0)
    }

    /// Gives a tag to the manifest with this descriptor, and keeps the other tags.
    pub(super) fn tag(&self, tag: &str, descriptor: &str) -> io::Result<()> {
        let mut descriptor: serde_json::Map<String, Value> = serde_json::from_str(descriptor)?;
        descriptor.insert("annotations".to_owned(), json!({TAG: tag}));
        // Several builds can share the folder.
        let lock = File::open(&self.0)?;
        lock.lock()?;
        let mut entries = match self.entries() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            other => other?,
        };
        entries.retain(|entry| entry["annotations"][TAG] != tag);
        entries.push(descriptor.into());
        let index = json!({"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": entries});
        let mut file = self.temporary_file()?;
        file.write_all(index.to_string().as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(self.0.join(INDEX))?;
        Ok(())
    }
}

/// Splits `PATH[:TAG][@DIGEST]`.
pub(super) fn split_reference(text: &str) -> (&Path, Option<&str>, Option<&str>) {
    let (rest, digest) = match text.rfind("@sha256:") {
        Some(position) => (&text[..position], Some(&text[position + 1..])),
        None => (text, None),
    };
    match rest.rsplit_once(':') {
        Some((path, tag)) if !tag.contains('/') => (Path::new(path), Some(tag), digest),
        _ => (Path::new(rest), None, digest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_have_a_path_a_tag_and_a_digest() {
        assert_eq!(split_reference("a:b/c@d"), (Path::new("a:b/c@d"), None, None));
        let all = (Path::new("/a"), Some("1"), Some("sha256:2"));
        assert_eq!(split_reference("/a:1@sha256:2"), all);
    }

    #[test]
    fn tag_replaces_only_its_own_entry() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout(folder.path().to_owned());
        let tag = |tag, digest| layout.tag(tag, &json!({"digest": digest}).to_string()).unwrap();
        tag("a", "1");
        assert_eq!(layout.resolve(None).unwrap(), "1");
        tag("b", "2");
        tag("a", "3");
        assert_eq!(["a", "b"].map(|tag| layout.resolve(Some(tag)).unwrap()), ["3", "2"]);
        assert!(layout.resolve(None).is_err());
    }
}
