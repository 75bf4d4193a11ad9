//! Selects the images that `x-pool.prune` and `hoist image prune` remove from a host.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::own_names;
use hoist_compose::model::ImagePruning;
use hoist_engine::ImageName;
use hoist_engine::image_list::ListedImage;

/// Returns whether Hoist has brought an image for a project, and has given it all of its tags.
pub fn is_brought(image: &ListedImage) -> bool {
    let (own, others): (Vec<&String>, Vec<&String>) = image.tags.iter().partition(|tag| own_names::is_own(tag));
    let is_marked = |tag: &&String| {
        let name = ImageName::parse(tag);
        own.iter().any(|own| own_names::is_mark_of(own, &name, &image.id))
    };
    !own.is_empty() && others.iter().all(is_marked)
}

/// Returns the images to remove among those that Hoist has brought to one host, each with the time
/// since it arrived. `needed` has the ids of those that must stay.
pub fn select<'a>(
    brought: &'a [(ListedImage, Duration)],
    needed: &BTreeSet<String>,
    rule: ImagePruning,
) -> Vec<&'a ListedImage> {
    let mut newest_first: Vec<&(ListedImage, Duration)> = brought.iter().collect();
    newest_first.sort_by_key(|(_, age)| *age);
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    let mut old = Vec::new();
    for (image, age) in newest_first {
        // Each of these stands for one repository of one project.
        let own = image.tags.iter().filter(|tag| own_names::is_own(tag));
        let repositories: BTreeSet<&str> = own.filter_map(|tag| Some(tag.rsplit_once(':')?.0)).collect();
        // Without the latest build for a platform, the next `up` would build again.
        let mut is_recent = image.tags.iter().any(|tag| own_names::is_of_platform(tag));
        for repository in repositories {
            let count = counts.entry(repository).or_default();
            is_recent |= *count < rule.keep;
            *count += 1;
        }
        if !is_recent && *age >= rule.older_than && !needed.contains(&image.id) {
            old.push(image);
        }
    }
    old
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    /// Returns an image with the marks of these projects and names.
    fn image(label: &str, marks: &[(&str, &str)], tags: &[&str]) -> ListedImage {
        let digits = crate::digest::of(&label);
        let marks = marks.iter();
        let marks = marks.map(|(project, name)| own_names::mark(project, &ImageName::parse(name), &digits).to_string());
        ListedImage {
            id: digits.clone(),
            digests: vec![label.to_owned()],
            tags: marks.chain(tags.iter().map(|tag| (*tag).to_owned())).collect(),
            ..ListedImage::default()
        }
    }

    #[test]
    fn image_with_a_tag_of_someone_else_is_not_brought() {
        let web = [("shop", "web:1")];
        assert!(is_brought(&image("1", &web, &[])));
        assert!(is_brought(&image("1", &web, &["web:1"])));
        assert!(!is_brought(&image("1", &web, &["web:1", "web:backup"])));
        assert!(!is_brought(&image("1", &[], &["web:1"])));
        assert!(!is_brought(&image("1", &[], &[])));
    }

    #[test]
    fn newest_young_and_needed_images_stay() {
        let for_386 = own_names::of_platform("shop", &ImageName::parse("web:5"), "linux/386");
        let brought = [
            (image("foreign", &[], &[for_386.as_str()]), 60 * DAY),
            (image("oldest", &[("shop", "web:1")], &[]), 30 * DAY),
            (image("newest", &[("shop", "web:5")], &[]), DAY),
            (image("needed", &[("shop", "web:2")], &[]), 20 * DAY),
            (image("second", &[("shop", "web:4")], &[]), 2 * DAY),
            (image("third", &[("shop", "web:3")], &[]), 10 * DAY),
            (image("shared", &[("shop", "web:0"), ("blog", "web:0")], &[]), 40 * DAY),
            (image("other", &[("shop", "db:1")], &[]), 50 * DAY),
        ];
        let removed = |keep, days: u32| {
            let older_than = days * DAY;
            let old = select(
                &brought,
                &[crate::digest::of(&"needed")].into(),
                ImagePruning { keep, older_than },
            );
            old.iter()
                .map(|image| image.digests[0].as_str())
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(removed(3, 7), "oldest");
        assert_eq!(removed(1, 7), "third oldest");
        assert_eq!(removed(1, 0), "second third oldest");
        assert_eq!(removed(0, 35), "shared other");
    }
}
