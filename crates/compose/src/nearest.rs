//! Suggests known names for a mistyped one.

/// Returns the most similar name, or `None` if no name is similar enough.
pub fn nearest<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let limit = (typed.chars().count() / 3).clamp(1, 3);
    names
        .into_iter()
        .map(|name| (distance(typed, name), name))
        .filter(|(distance, _)| *distance <= limit)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

/// Returns the hint for a mistyped name: the most similar name, or all names if there are at most
/// 12.
pub(crate) fn hint<'a>(typed: &str, names: impl IntoIterator<Item = &'a str> + Clone) -> Option<String> {
    if let Some(name) = nearest(typed, names.clone()) {
        return Some(format!("did you mean `{name}`?"));
    }
    let names: Vec<String> = names.into_iter().map(|name| format!("`{name}`")).collect();
    match names.len() {
        1 => Some(format!("use {}", names[0])),
        2..=12 => Some(format!("use one of {}", names.join(", "))),
        _ => None,
    }
}

/// Returns the number of edits without regard to case. Swapped adjacent characters count as one.
pub(crate) fn distance(left: &str, right: &str) -> usize {
    strsim::osa_distance(&left.to_lowercase(), &right.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_name_finds_most_similar_name() {
        let names = ["image", "ports", "environment", "build"];
        assert_eq!(nearest("imgae", names), Some("image"));
        assert_eq!(nearest("port", names), Some("ports"));
        assert_eq!(nearest("enviroment", names), Some("environment"));
        assert_eq!(nearest("zzz", names), None);
    }
}
