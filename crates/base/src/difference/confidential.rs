//! Decides which values may be secret. Plans, progress and logs do not contain them.

use serde_json::Value;

/// Words in the name of an attribute, or in an argument of a command, that indicate a secret value.
const WORDS: [&str; 21] = [
    "auth",
    "authorization",
    "bearer",
    "credential",
    "credentials",
    "dsn",
    "jwt",
    "key",
    "keys",
    "pass",
    "passphrase",
    "passwd",
    "password",
    "private",
    "pw",
    "pwd",
    "salt",
    "secret",
    "secrets",
    "token",
    "webhook",
];

/// Returns whether an attribute may have a secret value, by its name and its values.
pub fn is_confidential<'a>(path: &str, values: impl IntoIterator<Item = &'a Value>) -> bool {
    (has_secret_word(path) && path != "private_address") || values.into_iter().any(seems_secret)
}

/// Returns whether a text, such as a command or a configuration file, may contain a secret value.
pub fn mentions_secret(text: &str) -> bool {
    // In JSON, the letter of an escape would become part of the next word.
    let text = text.replace("\\n", " ").replace("\\t", " ");
    has_password_in_url(&text) || (text.contains([' ', '=', ':', ',']) && has_secret_word(&text))
}

fn seems_secret(value: &Value) -> bool {
    match value {
        Value::String(text) => has_password_in_url(text) || text.contains("PRIVATE KEY"),
        // An argument such as `--password=x`, or an option that another argument follows.
        Value::Array(items) => items.iter().any(|item| {
            let argument = item.as_str().filter(|text| text.starts_with('-') || text.contains('='));
            argument.is_some_and(has_secret_word) || seems_secret(item)
        }),
        Value::Object(fields) => fields
            .iter()
            .any(|(key, value)| has_secret_word(key) || seems_secret(value)),
        _ => false,
    }
}

fn has_secret_word(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let mut words = lower.split(|letter: char| !letter.is_ascii_alphanumeric());
    words.any(|word| {
        let whole = WORDS.contains(&word);
        // Names without separators: `apikey`, `PGPASSWORD`, `requirepass`.
        let ends = [
            "pass",
            "password",
            "passwd",
            "secret",
            "token",
            "apikey",
            "accesskey",
            "privatekey",
            "secretkey",
        ];
        whole || ends.iter().any(|end| word.ends_with(end))
    })
}

/// Returns whether the text has a URL with a password: `postgres://user:password@db`.
fn has_password_in_url(text: &str) -> bool {
    text.split("://").skip(1).any(|rest| {
        let url_authority = rest.split(['/', '?', '#', ' ']).next().unwrap_or_default();
        let login = url_authority.rsplit_once('@').map(|(login, _)| login);
        login.is_some_and(|login| login.contains(':'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_that_may_be_secret_are_recognised() {
        for (path, value) in [
            ("environment.POSTGRES_PASSWORD", json!("a")),
            ("environment.PGPASSWORD", json!("a")),
            ("environment.AWS_ACCESS_KEY_ID", json!("a")),
            ("environment.DATABASE_URL", json!("postgres://shop:hunter2@db/shop")),
            ("logging.options.splunk-token", json!("a")),
            ("command", json!(["redis-server", "--requirepass", "a"])),
            ("command", json!(["server", "--api-token=a"])),
            ("command", json!(["sh", "-c", "curl https://me:pw@example.org"])),
        ] {
            assert!(is_confidential(path, [&value]), "{path} {value}");
        }
        for (path, value) in [
            ("environment.MODE", json!("fast")),
            ("environment.KEYBOARD", json!("de")),
            ("environment.URL", json!("http://example.org/a@b:c")),
            ("command", json!(["sleep", "1"])),
            ("image", json!("registry.example.org:5000/web:2")),
        ] {
            assert!(!is_confidential(path, [&value]), "{path} {value}");
        }
    }
}
