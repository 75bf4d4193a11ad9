//! Names images that are stored in Glance, the image service of OpenStack.

use sha2::{Digest, Sha256};

/// The start of `image` for such an image.
pub const SCHEME: &str = "glance://";
/// The registry in its name on engines. No name below `.invalid` can exist (RFC 2606), so an engine
/// that lacks the image cannot pull another one instead.
pub const REGISTRY: &str = "glance.invalid/";
/// Maximum number of characters that a repository keeps of a name.
const LONGEST: usize = 100;

/// Returns the repository under which engines have the image with this name in Glance.
///
/// Glance accepts any text as a name. If it is no valid repository, a digest keeps it apart from
/// similar names.
pub fn repository(name: &str) -> String {
    let lowercase = name.to_ascii_lowercase();
    let words = lowercase.split(|c: char| !c.is_ascii_alphanumeric());
    let mut words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    if !name.is_empty() && name.len() <= LONGEST && words.join("-") == name {
        return format!("{REGISTRY}{name}");
    }
    while words.join("-").len() > LONGEST {
        words.pop();
    }
    let digest = Sha256::digest(name);
    let digits: String = digest[..6].iter().map(|byte| format!("{byte:02x}")).collect();
    let words = if words.is_empty() { vec!["image"] } else { words };
    format!("{REGISTRY}{}.{digits}", words.join("-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_name_and_build_are_errors() {
        let errors = crate::testing::errors("services: {a: {image: 'glance://'}, b: {image: 'glance://b', build: .}}");
        assert!(errors[0].contains("names no image") && errors[1].contains("cannot have `build`"));
    }

    #[test]
    fn different_names_get_different_valid_repositories() {
        assert_eq!(repository("shop-web"), "glance.invalid/shop-web");
        let names = ["shop/web:1", "Shop Web 1", "shop--web-1"].map(repository);
        assert!(names.iter().all(|name| name.starts_with("glance.invalid/shop-web-1.")));
        assert!(names[0] != names[1] && names[1] != names[2]);
        assert!(repository("ü").starts_with("glance.invalid/image."));
        assert!(repository(&"a".repeat(255)).len() < 128);
    }
}
