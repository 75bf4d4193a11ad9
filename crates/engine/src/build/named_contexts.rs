//! Puts the images of `additional_contexts` into a Dockerfile. The classic builder and the BuildKit
//! of engine 20.10 have only one context.

use std::path::Path;

use hoist_compose::model::{Build, NamedContext};
use indexmap::IndexMap;
use sha2::{Digest, Sha256};

use super::context::read_dockerfile;

/// Returns the source of a context that Hoist must copy into an image. That includes archives on
/// all engines: as a named context, engine 26 does not unpack them, and engine 28 refuses them.
pub(super) fn to_copy(context: &NamedContext, has_named_contexts: bool) -> Option<&Path> {
    let NamedContext::Files(source) = context else {
        return None;
    };
    let text = source.to_string_lossy();
    let url = text.split_once('#').map_or(&*text, |(url, _)| url);
    let is_archive = (url.starts_with("http://") || url.starts_with("https://")) && !url.ends_with(".git");
    (is_archive || !has_named_contexts).then_some(source)
}

/// Returns the name of the image that holds the files of a context while `image` is built.
pub(super) fn image_name(image: &str, context: &str) -> String {
    let digest = Sha256::digest(format!("{image} {context}"));
    format!("hoist-build-context:{}", short_digest(&digest))
}

pub(super) fn short_digest(digest: &[u8]) -> String {
    digest.iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the additional contexts whose names [`replace`] does not find in the Dockerfile.
pub(super) fn unused(build: &Build) -> Vec<&String> {
    // The build reports a Dockerfile that cannot be read.
    let Ok(Some(dockerfile)) = read_dockerfile(build) else {
        return Vec::new();
    };
    let is_unused = |name: &&String| {
        let alone = IndexMap::from([((*name).clone(), NamedContext::Image(String::new()))]);
        replace(dockerfile.clone(), &alone) == dockerfile
    };
    build.additional_contexts.keys().filter(is_unused).collect()
}

/// Replaces the names of images in `FROM NAME`, `COPY --from=NAME` and `RUN --mount=from=NAME`. The
/// caller has replaced services and files with images.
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
                _ if word.starts_with("--") => name = source_in_option(&instruction, word),
                _ => name = (std::mem::take(&mut instruction) == "FROM").then_some((0, word)),
            }
            let context =
                name.and_then(|(_, name)| contexts.get(name.trim_end_matches(":latest")).or(contexts.get(name)));
            match name.zip(context) {
                Some(((start, name), NamedContext::Image(image))) => {
                    result.extend([&piece[..start], image.as_str(), &piece[start + name.len()..]]);
                }
                _ => result.push_str(piece),
            }
        }
        is_start = !line.trim_end().ends_with('\\');
    }
    result.into_bytes()
}

/// Returns the position and the name of the image or stage that an option reads from.
fn source_in_option<'a>(instruction: &str, option: &'a str) -> Option<(usize, &'a str)> {
    let before = match instruction {
        "COPY" => ["--from="].as_slice(),
        "RUN" => &["--mount=from=", ",from="],
        _ => &[],
    };
    let start = before
        .iter()
        .find_map(|before| Some(option.find(before)? + before.len()))?;
    Some((start, option[start..].split(',').next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_images_are_replaced() {
        let contexts = IndexMap::from([("base".to_owned(), NamedContext::Image("shop-base".to_owned()))]);
        let text = "# FROM base\nfrom --platform=a NAME AS b\nCOPY \\\n --from=NAME base /\nRUN echo \\\n FROM base\n\
            RUN --mount=from=NAME,target=/a --mount=type=bind,from=NAME ls --from=base\n";
        let replaced = replace(text.replace("NAME", "base").into_bytes(), &contexts);
        assert_eq!(String::from_utf8(replaced).unwrap(), text.replace("NAME", "shop-base"));
    }
}
