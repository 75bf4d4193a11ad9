//! Splits Rust source text into words, `::` and single punctuation marks.

/// Returns the tokens of a file, without comments, strings and character literals.
pub fn of(mut text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    loop {
        text = text.trim_start();
        let Some(first) = text.chars().next() else {
            return tokens;
        };
        if let Some(rest) = after_comment(text).or_else(|| after_literal(text)) {
            text = rest;
            continue;
        }
        let length = if is_word(text) {
            text.find(|next| !is_letter(next)).unwrap_or(text.len())
        } else if text.starts_with("::") {
            2
        } else {
            first.len_utf8()
        };
        tokens.push(&text[..length]);
        text = &text[length..];
    }
}

/// Returns whether a token is a name, a keyword or a number.
pub fn is_word(token: &str) -> bool {
    token.starts_with(is_letter)
}

fn is_letter(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn after<'a>(text: &'a str, end: &str) -> &'a str {
    text.split_once(end).map_or("", |(_, rest)| rest)
}

fn after_comment(text: &str) -> Option<&str> {
    match text.get(..2)? {
        "//" => Some(after(text, "\n")),
        "/*" => Some(after(text, "*/")),
        _ => None,
    }
}

fn after_literal(text: &str) -> Option<&str> {
    if let Some(raw) = text.strip_prefix('r').or_else(|| text.strip_prefix("br")) {
        let quoted = raw.trim_start_matches('#');
        let hashes = &raw[..raw.len() - quoted.len()];
        return Some(after(quoted.strip_prefix('"')?, &format!("\"{hashes}")));
    }
    let mut rest = text.chars();
    let quote = rest.next().filter(|first| matches!(first, '"' | '\''))?;
    let is_lifetime = quote == '\'' && !text.starts_with("'\\") && text.chars().nth(2) != Some('\'');
    if is_lifetime {
        return None;
    }
    while let Some(next) = rest.next().filter(|next| *next != quote) {
        if next == '\\' {
            rest.next();
        }
    }
    Some(rest.as_str())
}
