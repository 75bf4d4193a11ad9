//! Quotes the words of suggested commands.

/// Quotes a name for a shell. Names come from labels, and operators copy the commands.
pub fn word(name: &str) -> String {
    shlex::try_quote(name).map_or_else(|_| "''".to_owned(), Into::into)
}
