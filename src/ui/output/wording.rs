//! Adapts all messages to the command: hints name its environment, and fetched secrets are hidden.

use std::sync::PoisonError;

use super::Output;

impl Output {
    /// Returns the output of a command with this value of `--env`.
    pub(crate) fn naming(self, environment: Option<&str>) -> Output {
        Output {
            environment: environment.map(Into::into),
            ..self
        }
    }

    /// Keeps these values out of all further output.
    pub(crate) fn hide<'a>(&self, values: impl IntoIterator<Item = &'a String>) {
        let mut hidden = self.hidden.write().unwrap_or_else(PoisonError::into_inner);
        *hidden = std::mem::take(&mut *hidden).with_variables(values);
    }

    /// Returns a command for the environment, unless it has options that choose a project.
    pub(crate) fn command(&self, command: &str) -> String {
        match (&self.environment, command.strip_prefix("hoist ")) {
            (Some(name), Some(rest)) if !rest.starts_with('-') => format!("hoist --env {name} {rest}"),
            _ => command.to_owned(),
        }
    }

    pub(crate) fn agreeing(self, agrees_to_all: bool) -> Self {
        Output { agrees_to_all, ..self }
    }

    pub(crate) fn question(&self, question: &str) -> String {
        let start = self.environment.as_ref().map(|name| format!("Environment `{name}`: "));
        let option = "(`--yes` answers all questions, also about data)";
        format!("{}{question} {option} [y/N]", start.unwrap_or_default())
    }

    pub(super) fn without_secrets(&self, text: &str) -> String {
        self.hidden.read().unwrap_or_else(PoisonError::into_inner).hide(text)
    }

    /// Returns a text of Hoist's own as it is shown. Its commands stand in backticks.
    pub(crate) fn worded(&self, text: &str) -> String {
        let text = self.without_secrets(text);
        match text.split_once('`').filter(|_| self.environment.is_some()) {
            Some((first, rest)) => rest
                .split('`')
                .fold(first.to_owned(), |all, part| all + "`" + &self.command(part)),
            None => text,
        }
    }
}
