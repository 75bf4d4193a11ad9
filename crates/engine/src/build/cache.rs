//! Parses the entries of `cache_from` and `cache_to` (Compose Specification, *build*).

use std::collections::HashMap;

/// A source or destination of the build cache.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cache {
    /// Such as `registry` or `inline`.
    pub(super) kind: String,
    pub(super) attributes: HashMap<String, String>,
}

impl Cache {
    /// Parses `NAME` or `type=TYPE[,KEY=VALUE]`.
    pub(super) fn parse(text: &str) -> Cache {
        let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
        let mut attributes: HashMap<_, _> = pairs
            .map(|(key, value)| (key.trim().to_lowercase(), value.to_owned()))
            .collect();
        if attributes.is_empty() {
            attributes.insert("ref".to_owned(), text.to_owned());
        }
        let kind = attributes.remove("type").unwrap_or_else(|| "registry".to_owned());
        Cache { kind, attributes }
    }

    /// Returns the image, if the cache is in one.
    pub(super) fn image(mut self) -> Option<String> {
        self.attributes.remove("ref").filter(|_| self.kind == "registry")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_alone_is_a_cache_in_a_registry() {
        assert_eq!(Cache::parse("shop:1"), Cache::parse("type=registry,ref=shop:1"));
        assert_eq!(Cache::parse("shop:1").image().unwrap(), "shop:1");
        assert_eq!(Cache::parse("type=s3,ref=x").image(), None);
    }
}
