//! Puts the images of `additional_contexts` into a Dockerfile. The classic builder has only one
//! context.

use hoist_compose::model::NamedContext;
use indexmap::IndexMap;

/// Replaces the names of images in `FROM NAME` and `COPY --from=NAME`. The caller has replaced
/// services with their images.
pub(super) fn replace(dockerfile: Vec<u8>, contexts: &IndexMap<String, NamedContext>) -> Vec<u8> {
    if contexts.is_empty() {
        return dockerfile;
    }
    let mut result = String::new();
    // The instruction whose first argument has not been read yet.
    let mut instruction = String::new();
    let mut is_start = true;
    for line in String::from_utf8_lossy(&dockerfile).split_inclusive('\n') {
        if line.trim().is_empty() || line.trim_start().starts_with('#') {
            result.push_str(line);
            continue;
        }
        for piece in line.split_inclusive(char::is_whitespace) {
            let word = piece.trim_end();
            let mut name = None;
            match word {
                "" | "\\" => {}
                _ if std::mem::take(&mut is_start) => instruction = word.to_uppercase(),
                _ if word.starts_with("--") => name = word.strip_prefix("--from=").filter(|_| instruction == "COPY"),
                _ => name = (std::mem::take(&mut instruction) == "FROM").then_some(word),
            }
            match name.and_then(|name| {
                Some((
                    name,
                    contexts.get(name.trim_end_matches(":latest")).or(contexts.get(name))?,
                ))
            }) {
                Some((name, NamedContext::Image(image))) => {
                    result.extend([&word[..word.len() - name.len()], image.as_str(), &piece[word.len()..]]);
                }
                _ => result.push_str(piece),
            }
        }
        is_start = !line.trim_end().ends_with('\\');
    }
    result.into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_images_are_replaced() {
        let contexts = IndexMap::from([("base".to_owned(), NamedContext::Image("shop-base".to_owned()))]);
        let text = "# FROM base\nfrom --platform=a NAME AS b\nCOPY \\\n --from=NAME base /\nRUN echo \\\n FROM base\n";
        let replaced = replace(text.replace("NAME", "base").into_bytes(), &contexts);
        assert_eq!(String::from_utf8(replaced).unwrap(), text.replace("NAME", "shop-base"));
    }
}
