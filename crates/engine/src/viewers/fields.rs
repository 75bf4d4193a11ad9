//! Copies listed fields, so that one that an engine or Hoist adds stays closed.

use serde_json::Value;

use super::HIDDEN;

/// Copies the fields at these paths, which spaces separate.
///
/// A path has keys between dots. `a|b` is either key, `*` is any, and a list stands for its items. A path must end at a
/// number, a text or the like: of an object at its end, only `{}` is left.
pub(super) fn pick(from: &Value, paths: &str) -> Value {
    below(from, &Vec::from_iter(paths.split_whitespace())).unwrap_or_default()
}

fn below(from: &Value, paths: &[&str]) -> Option<Value> {
    match from {
        Value::Array(items) => Some(items.iter().filter_map(|item| below(item, paths)).collect()),
        Value::Object(entries) => {
            let copy = |(key, value): (&String, &Value)| {
                let rests = Vec::from_iter(paths.iter().filter(|path| !path.is_empty()).filter_map(|path| {
                    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
                    first.split('|').any(|own| own == key || own == "*").then_some(rest)
                }));
                Some((key.clone(), below(value, rests.first().map(|_| &rests)?)?))
            };
            Some(entries.iter().filter_map(copy).collect())
        }
        Value::Null => Some(Value::Null),
        plain => paths.contains(&"").then(|| plain.clone()),
    }
}

/// Returns the items of a list, and none for anything else.
pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

/// Returns a text, and an empty one for anything else.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Changes the text at a JSON pointer, if there is one.
pub(super) fn change(object: &mut Value, pointer: &str, new: impl FnOnce(&str) -> String) {
    if let Some(Value::String(own)) = object.pointer_mut(pointer) {
        *own = new(own);
    }
}

/// Returns an error up to the first word that may be a value. Engines quote commands, and write options as `name=value`.
pub(super) fn up_to_values(error: &str) -> String {
    let may_be_value = |word: &&str| word.contains(['"', '\'', '=', '@']);
    let words = Vec::from_iter(error.split(' ').take_while(|word| !may_be_value(word)));
    let start = words.join(" ");
    if start.len() == error.len() {
        return start;
    }
    let causes = ["not found in $PATH", "no such file or directory", "permission denied"];
    let cause = causes.iter().find(|own| error[start.len()..].contains(*own));
    format!(
        "{start} {HIDDEN}{}",
        String::from_iter(cause.map(|own| format!(": {own}")))
    )
}

/// Returns the start of one of Hoist's errors, which names what has failed. Commands and their output follow it.
pub(super) fn up_to_details(error: &str) -> String {
    let third_quote = error.match_indices('`').nth(2).map(|(place, _)| place);
    match third_quote
        .into_iter()
        .chain(error.find(": "))
        .chain(error.find('\n'))
        .min()
    {
        Some(end) => up_to_values(&format!("{}: {HIDDEN}", error[..end].trim_end())),
        None => up_to_values(error),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_that_are_not_listed_stay_behind() {
        let all = json!({"a": [{"b": 1, "c": 2}], "grown": {"new": 3}, "map": {"k": {"d": 4, "e": 5}}, "f": 6, "g": 7});
        assert_eq!(
            pick(&all, "a.b grown map.*.d|x f.deeper"),
            json!({"a": [{"b": 1}], "grown": {}, "map": {"k": {"d": 4}}})
        );
    }

    #[test]
    fn errors_end_before_values() {
        for (error, expected) in [
            ("task: non-zero exit (1)", "task: non-zero exit (1)"),
            (
                "failed: exec: \"/s3cret\": stat /s3cret: no such file or directory: unknown",
                "failed: exec: (hidden): no such file or directory",
            ),
            (
                "mount //nas:/x, data: user=ann,password=s3cret",
                "mount //nas:/x, data: (hidden)",
            ),
        ] {
            assert_eq!(up_to_values(error), expected);
        }
        for (error, expected) in [
            (
                "service `web` is not healthy: s3cret",
                "service `web` is not healthy: (hidden)",
            ),
            ("`post_start` `s3cret` exited with 1", "`post_start`: (hidden)"),
            ("interrupted", "interrupted"),
        ] {
            assert_eq!(up_to_details(error), expected);
        }
    }
}
