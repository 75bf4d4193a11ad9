//! Decides which values may be secret. Plans, progress and logs do not contain them.

use serde_json::Value;

/// Words in the name of an attribute, or in an argument of a command, that indicate a secret value.
const WORDS: [&str; 22] = [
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
    "sk",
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
    password_in_url(&text).is_some() || (text.contains([' ', '=', ':', ',']) && has_secret_word(&text))
}

/// The texts that would reveal some secrets: each line, and the value of a line `NAME=VALUE`.
#[doc(hidden)]
#[derive(Default)]
pub struct SecretValues {
    parts: Vec<String>,
    /// Values of variables. They count at any length, but only as the whole value of a variable.
    variables: Vec<String>,
}

impl SecretValues {
    /// Shorter texts occur by chance.
    pub const SHORTEST: usize = 6;

    /// Takes them from the contents of secrets.
    pub fn of<'a>(contents: impl IntoIterator<Item = &'a Vec<u8>>) -> Self {
        let mut all = Vec::new();
        for content in contents {
            for line in String::from_utf8_lossy(content).lines() {
                let value = line
                    .split_once('=')
                    .map_or("", |(_, value)| value.trim().trim_matches(['"', '\'']));
                all.extend([line.trim(), value].map(str::to_owned));
            }
        }
        all.retain(|text| text.len() >= Self::SHORTEST);
        all.sort_by_key(|text| std::cmp::Reverse(text.len()));
        SecretValues {
            parts: all,
            variables: Vec::new(),
        }
    }

    /// Returns the texts.
    pub fn into_parts(self) -> Vec<String> {
        self.parts
    }

    /// Adds the values of variables.
    pub fn with_variables<'a>(mut self, values: impl IntoIterator<Item = &'a String>) -> Self {
        self.variables.extend(values.into_iter().cloned());
        let lines = self.variables.iter().flat_map(|value| value.lines());
        self.parts
            .extend(lines.filter(|line| line.len() >= Self::SHORTEST).map(str::to_owned));
        self.parts.sort_by_key(|text| std::cmp::Reverse(text.len()));
        self
    }

    /// Returns whether the value of an attribute has one of them.
    pub fn are_in(&self, attribute: &str, text: &str) -> bool {
        // A value with special characters is shown as JSON.
        let json = |own: &String| Value::from(own.as_str()).to_string();
        let is_variable = attribute.starts_with("environment.") || attribute.starts_with("build.args.");
        // The user of a database is often called like its image or its project.
        let repository = text.rsplit('/').next().and_then(|name| name.split([':', '@']).next());
        let is_name = |own: &&String| attribute == "image" && repository.is_some_and(|name| name.contains(*own));
        self.parts
            .iter()
            .filter(|own| !is_name(own))
            .any(|own| text.contains(own) || text.contains(json(own).trim_matches('"')))
            || is_variable && self.variables.iter().any(|own| own == text || json(own) == text)
    }

    /// Returns a text without them.
    pub fn hide(&self, text: &str) -> String {
        self.parts
            .iter()
            .fold(text.to_owned(), |text, value| text.replace(value, "(hidden)"))
    }

    /// Hides both values of a difference if either has one of them.
    pub fn hide_in(&self, difference: &mut super::Difference) {
        let has = |text: &String| self.are_in(&difference.path, text);
        // No revision says where the variables of a failed change came from.
        let may_be_unknown = !self.variables.is_empty() && difference.path.starts_with("environment.");
        if let super::Values::Changed { old, new } = &difference.values
            && (old.iter().chain(new).any(has) || may_be_unknown && new.is_none())
        {
            difference.values = super::Values::hidden(old.is_some(), new.is_some());
        }
    }
}

fn seems_secret(value: &Value) -> bool {
    match value {
        Value::String(text) => password_in(text).is_some() || text.contains("PRIVATE KEY"),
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

/// Returns the password of a URL or of a connection string such as `Server=db;Password=x`.
pub fn password_in(text: &str) -> Option<&str> {
    let mut pairs = text
        .split([';', '&', '?', ' ', ','])
        .filter_map(|part| part.split_once('='));
    let of_pair = pairs.find(|(name, value)| !value.is_empty() && !name.contains('/') && has_secret_word(name));
    password_in_url(text).or(of_pair.map(|(_, value)| value))
}

/// Returns the password of `postgres://user:password@db`. People do not escape a `/` in it.
fn password_in_url(text: &str) -> Option<&str> {
    text.split("://").skip(1).find_map(|rest| {
        let (login, _) = rest.split(' ').next()?.rsplit_once('@')?;
        let (user, password) = login.split_once(':')?;
        let is_port = (password.split_once(['/', '?', '#'])).is_some_and(|(port, _)| port.parse::<u16>().is_ok());
        (!user.contains('/') && !is_port).then_some(password)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn value_like_the_name_of_an_image_leaves_that_visible() {
        let values = SecretValues::default().with_variables(&["postgres".to_owned(), "private.example".to_owned()]);
        assert!(!values.are_in("image", "postgres:17") && values.are_in("image", "private.example/postgres:17"));
        assert!(values.are_in("environment.URL", "pg://me:postgres@db"));
    }

    #[test]
    fn values_that_may_be_secret_are_recognised() {
        for (path, value) in [
            ("environment.POSTGRES_PASSWORD", json!("a")),
            ("environment.PGPASSWORD", json!("a")),
            ("environment.AWS_ACCESS_KEY_ID", json!("a")),
            ("environment.DATABASE_URL", json!("postgres://shop:hunter2@db/shop")),
            ("environment.CONN", json!("Server=db;Password=x")),
            ("environment.DB_URL", json!("mysql://db/shop?password=x")),
            ("environment.DB_URL", json!("mysql://shop:a/b@db/shop")),
            ("environment.STRIPE_SK", json!("a")),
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
            ("environment.URL", json!("http://example.org:8080/a@b")),
            ("command", json!(["sleep", "1"])),
            ("image", json!("registry.example.org:5000/web:2")),
        ] {
            assert!(!is_confidential(path, [&value]), "{path} {value}");
        }
    }
}
