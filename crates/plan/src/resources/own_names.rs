//! Generates the names that Hoist adds to images: `hoist.invalid/PROJECT/REPOSITORY:TAG-SUFFIX`.
//!
//! Swarm tries to pull every image that a service names. The domain `invalid` never resolves
//! (RFC 6761), so no registry can supply an image under such a name.

use crate::digest;
use hoist_engine::ImageName;

const PREFIX: &str = "hoist.invalid/";

/// Returns whether Hoist has generated this name.
pub fn is_own(name: &str) -> bool {
    name.starts_with(PREFIX)
}

/// Returns whether Hoist has generated this name for a project.
pub fn is_of_project(name: &str, project: &str) -> bool {
    name.starts_with(&format!("{PREFIX}{}/", component(project)))
}

/// Returns the name of the build of an image for one of several platforms.
pub fn of_platform(project: &str, image: &ImageName, platform: &str) -> ImageName {
    generate(project, image, &component(platform))
}

/// Returns whether a name is a result of [`of_platform`]. The other names end with a digest.
pub fn is_of_platform(name: &str) -> bool {
    let suffix = name.rsplit('-').next().unwrap_or_default();
    is_own(name) && !(suffix.len() >= 12 && suffix.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns the name that stands for these builds together. On each host, it names the build for the
/// platform of this host. Another build results in another name, so Swarm replaces the replicas.
pub fn of_builds(project: &str, image: &ImageName, ids: &[&str]) -> ImageName {
    generate(project, image, &digits_of_builds(ids))
}

/// Returns whether a name is a result of [`of_builds`] for these ids.
pub fn is_of_builds(name: &str, ids: &[&str]) -> bool {
    is_own(name) && name.ends_with(&digits_of_builds(ids))
}

fn digits_of_builds(ids: &[&str]) -> String {
    digest::of(&ids)[..16].to_owned()
}

/// Returns the name that records that Hoist has brought an image to a host under the name `image`.
pub fn mark(project: &str, image: &ImageName, id: &str) -> ImageName {
    generate(project, image, &digits(id))
}

/// Returns whether a name is a [`mark`] of the image with this id.
pub fn is_mark(name: &str, id: &str) -> bool {
    is_own(name) && name.ends_with(&format!("-{}", digits(id)))
}

fn digits(id: &str) -> String {
    id.trim_start_matches("sha256:").chars().take(12).collect()
}

/// Returns whether `own` is the [`mark`] of some project for this name and id.
pub fn is_mark_of(own: &str, image: &ImageName, id: &str) -> bool {
    let project = own.strip_prefix(PREFIX).and_then(|path| path.split('/').next());
    project.is_some_and(|project| mark(project, image, id).as_str() == own)
}

fn generate(project: &str, image: &ImageName, suffix: &str) -> ImageName {
    let without_digest = image.as_str().split('@').next().unwrap_or_default();
    let listed = ImageName::parse(without_digest).reference();
    let (repository, tag) = listed.rsplit_once(':').unwrap_or((&listed, "latest"));
    // A tag has at most 128 characters.
    let tag: String = tag.chars().take(100).collect();
    let (project, repository) = (component(project), component(repository));
    ImageName::parse(&format!("{PREFIX}{project}/{repository}:{tag}-{suffix}"))
}

/// Converts a text to a valid part of an image's name. A whole name has at most 255 characters.
fn component(text: &str) -> String {
    let text: String = text.to_lowercase().chars().take(110).collect();
    let words = text.split(|character: char| !character.is_ascii_alphanumeric());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_belongs_to_one_name_and_one_image() {
        let image = ImageName::parse("example.org:5000/a/web:1.2");
        let own = mark("my_shop-", &image.with_digest("sha256:9"), "sha256:0123456789abcdef");
        assert_eq!(
            own.as_str(),
            "hoist.invalid/my-shop/example-org-5000-a-web:1.2-0123456789ab"
        );
        assert!(is_mark_of(own.as_str(), &image, "sha256:0123456789abcdef"));
        assert!(!is_mark_of(own.as_str(), &image, "sha256:1123456789abcdef"));
        let other = ImageName::parse("example.org:5000/a/web:backup");
        assert!(!is_mark_of(own.as_str(), &other, "sha256:0123456789abcdef"));
    }
}
