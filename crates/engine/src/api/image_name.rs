//! Parses image names, and converts them to the form in which engines list them.
//!
//! The rules are those of `distribution/reference`, as far as they affect this form.

use std::borrow::Borrow;
use std::fmt;
use std::hash::{Hash, Hasher};

/// An image's name as it was written, with its parts.
///
/// Two names are equal if they are written the same.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ImageName {
    written: String,
    parts: Parts,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Parts {
    /// `sha256:` and 64 hexadecimal digits.
    Id(String),
    /// A name in a registry, with its defaults filled in.
    Named {
        /// Such as `docker.io` or `localhost:5000`.
        registry: String,
        /// Includes `library/` for Docker's official images.
        path: String,
        /// Such as `latest` or `1.27`.
        tag: Option<String>,
        /// `sha256:…`
        digest: Option<String>,
    },
}

impl ImageName {
    /// Parses a name. An invalid name results in one that no engine has.
    pub fn parse(name: &str) -> ImageName {
        ImageName {
            written: name.to_owned(),
            parts: Parts::parse(name),
        }
    }

    /// Returns the name as it was written.
    pub fn as_str(&self) -> &str {
        &self.written
    }

    /// Returns whether the name is the id of an image, which no registry can resolve.
    pub fn is_id(&self) -> bool {
        matches!(self.parts, Parts::Id(_))
    }

    /// Returns the name with this digest instead of its own: `nginx:1.27@sha256:…`.
    #[must_use]
    pub fn with_digest(&self, digest: &str) -> ImageName {
        let name = self.written.split_once('@').map_or(&*self.written, |(name, _)| name);
        ImageName::parse(&format!("{name}@{digest}"))
    }

    /// Returns whether the name contains a digest.
    pub fn has_digest(&self) -> bool {
        matches!(self.parts, Parts::Named { digest: Some(_), .. })
    }

    /// Returns whether an image with this exact name, such as `nginx:1.27@sha256:…`, can be the one
    /// that `name` stands for.
    pub fn is_of(&self, name: &ImageName) -> bool {
        match (&self.parts, &name.parts) {
            (
                Parts::Named {
                    registry,
                    path,
                    tag,
                    digest,
                },
                Parts::Named {
                    registry: of_registry,
                    path: of_path,
                    tag: of_tag,
                    digest: of_digest,
                },
            ) => {
                let default = || Some("latest".to_owned());
                let same_tag = digest.is_some() && tag.is_none()
                    || tag.clone().or_else(default) == of_tag.clone().or_else(default);
                let same_digest = of_digest.is_none() || digest == of_digest;
                (registry, path) == (of_registry, of_path) && same_digest && (same_tag || of_digest.is_some())
            }
            (Parts::Id(one), Parts::Id(other)) => one == other,
            _ => false,
        }
    }

    /// Returns the registry of the image; `None` for an id.
    pub(crate) fn registry(&self) -> Option<&str> {
        match &self.parts {
            Parts::Id(_) => None,
            Parts::Named { registry, .. } => Some(registry),
        }
    }

    /// Returns the repository within its registry, such as `library/nginx`; `None` for an id.
    pub(crate) fn path(&self) -> Option<&str> {
        match &self.parts {
            Parts::Id(_) => None,
            Parts::Named { path, .. } => Some(path),
        }
    }

    /// Returns the name without tag and digest, as engines show it: `nginx`, `bitnami/redis`,
    /// `localhost:5000/a/b`.
    pub fn repository(&self) -> Option<String> {
        match &self.parts {
            Parts::Id(_) => None,
            Parts::Named { registry, path, .. } if registry == "docker.io" => {
                Some(path.trim_prefix("library/").to_owned())
            }
            Parts::Named { registry, path, .. } => Some(format!("{registry}/{path}")),
        }
    }

    /// Returns the name as engines list it: the id, `repository@digest` or `repository:tag`. With a
    /// digest, the tag is ignored. The default tag is `latest`.
    pub fn reference(&self) -> String {
        match (&self.parts, self.repository()) {
            (
                Parts::Named {
                    digest: Some(digest), ..
                },
                Some(repository),
            ) => format!("{repository}@{digest}"),
            (Parts::Named { tag, .. }, Some(repository)) => {
                format!("{repository}:{}", tag.as_deref().unwrap_or("latest"))
            }
            (Parts::Id(id), _) => id.clone(),
            (Parts::Named { .. }, None) => String::new(),
        }
    }

    /// Returns the value for `tag` in pull and tag calls: the digest, or the tag, or `latest`.
    pub(crate) fn tag_or_digest(&self) -> &str {
        match &self.parts {
            Parts::Id(_) => "",
            Parts::Named {
                digest: Some(digest), ..
            } => digest,
            Parts::Named { tag, .. } => tag.as_deref().unwrap_or("latest"),
        }
    }
}

impl fmt::Display for ImageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.written)
    }
}

impl Hash for ImageName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.written.hash(state);
    }
}

/// Maps with image names as keys can be searched by text.
impl Borrow<str> for ImageName {
    fn borrow(&self) -> &str {
        &self.written
    }
}

impl Parts {
    fn parse(name: &str) -> Parts {
        if let Some(id) = image_id(name) {
            return Parts::Id(id);
        }
        let (rest, digest) = match name.split_once('@') {
            Some((rest, digest)) => (rest, Some(digest.to_owned())),
            None => (name, None),
        };
        let after_slash = rest.rfind('/').map_or(0, |slash| slash + 1);
        let (rest, tag) = match rest[after_slash..].rfind(':') {
            Some(colon) => {
                let colon = after_slash + colon;
                (&rest[..colon], Some(rest[colon + 1..].to_owned()))
            }
            None => (rest, None),
        };
        let (registry, path) = match rest.split_once('/') {
            Some((first, path)) if is_registry(first) => (first, path),
            _ => ("docker.io", rest),
        };
        let registry = if registry == "index.docker.io" {
            "docker.io"
        } else {
            registry
        };
        let path = if registry == "docker.io" && !path.contains('/') {
            format!("library/{path}")
        } else {
            path.to_owned()
        };
        Parts::Named {
            registry: registry.to_owned(),
            path,
            tag,
            digest,
        }
    }
}

fn image_id(name: &str) -> Option<String> {
    let digits = name.trim_prefix("sha256:");
    let is_id = digits.len() == 64 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_id.then(|| format!("sha256:{digits}"))
}

/// Returns whether the first part of a name is a registry: `a.example` in `a.example/b`, but not
/// `a` in `a/b`.
fn is_registry(first: &str) -> bool {
    first == "localhost" || first.contains(['.', ':']) || first.chars().any(|letter| letter.is_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_names_are_normalized_as_engines_list_them() {
        let digest = "sha256:".to_owned() + &"ab".repeat(32);
        for (name, reference) in [
            ("nginx", "nginx:latest".to_owned()),
            ("nginx:latest", "nginx:latest".into()),
            ("library/nginx", "nginx:latest".into()),
            ("docker.io/nginx:1.27", "nginx:1.27".into()),
            ("docker.io/library/nginx:latest", "nginx:latest".into()),
            ("index.docker.io/library/nginx", "nginx:latest".into()),
            ("bitnami/redis", "bitnami/redis:latest".into()),
            ("docker.io/bitnami/redis:7", "bitnami/redis:7".into()),
            ("localhost/a", "localhost/a:latest".into()),
            ("localhost:5000/a/b:1", "localhost:5000/a/b:1".into()),
            ("localhost:5000/a", "localhost:5000/a:latest".into()),
            ("registry.example/a/b/c", "registry.example/a/b/c:latest".into()),
            (&format!("nginx@{digest}"), format!("nginx@{digest}")),
            (&format!("nginx:1.27@{digest}"), format!("nginx@{digest}")),
            (
                &format!("localhost:5000/a:1@{digest}"),
                format!("localhost:5000/a@{digest}"),
            ),
            (&digest, digest.clone()),
            (&"ab".repeat(32), digest.clone()),
        ] {
            assert_eq!(ImageName::parse(name).reference(), reference, "{name}");
        }
    }

    #[test]
    fn registry_defaults_to_docker_hub_and_ids_have_none() {
        assert_eq!(ImageName::parse("nginx").registry(), Some("docker.io"));
        assert_eq!(ImageName::parse("a/b").registry(), Some("docker.io"));
        assert_eq!(
            ImageName::parse("localhost:5000/a/b:1").registry(),
            Some("localhost:5000")
        );
        assert_eq!(ImageName::parse(&format!("sha256:{}", "0".repeat(64))).registry(), None);
    }

    #[test]
    fn tag_defaults_to_latest_and_digest_takes_precedence() {
        assert_eq!(ImageName::parse("nginx").tag_or_digest(), "latest");
        assert_eq!(ImageName::parse("nginx:1").tag_or_digest(), "1");
        assert_eq!(ImageName::parse("nginx:1@sha256:aa").tag_or_digest(), "sha256:aa");
    }

    #[test]
    fn digest_replaces_the_one_that_the_name_has() {
        for name in ["nginx:1", "nginx:1@sha256:aa"] {
            assert_eq!(
                ImageName::parse(name).with_digest("sha256:bb").as_str(),
                "nginx:1@sha256:bb"
            );
        }
    }
}
