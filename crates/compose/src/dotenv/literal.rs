//! Writes variables from another format as an environment file that gives exactly their values.

/// The first line of such a file. It overrides `format: raw`, which cannot express a line break.
const HEAD: &str = "# Hoist has quoted these values.\n";

/// Returns the text of the file.
///
/// # Errors
///
/// Returns the first name that an environment file cannot have.
pub fn literal<'a>(variables: impl IntoIterator<Item = (&'a str, String)>) -> Result<String, &'a str> {
    let mut text = HEAD.to_owned();
    for (name, value) in variables {
        if name.is_empty() || !name.chars().all(super::is_name_character) {
            return Err(name);
        }
        let escapes = [
            ("\\", r"\\"),
            ("\"", "\\\""),
            ("$", r"\$"),
            ("\n", r"\n"),
            ("\r", r"\r"),
        ];
        let value = (escapes.iter()).fold(value, |value, (plain, escape)| value.replace(plain, escape));
        text += &format!("{name}=\"{value}\"\n");
    }
    Ok(text)
}

/// Returns whether [`literal`] has written a text.
pub fn is_literal(text: &str) -> bool {
    text.starts_with(HEAD)
}
