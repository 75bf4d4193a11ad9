//! Finds the unset variables that would leave a blank value in the deployed project.

use super::model::Project;
use super::source::Diagnostic;

const CONSEQUENCE: &str = ": defaulting to a blank string";

/// An expression without a default whose variable is not set.
#[derive(Debug)]
pub(crate) struct UnsetUse {
    pub name: String,
    /// The top-level key that has the expression.
    pub section: String,
    /// The key below that one, such as the name of a service.
    pub entry: Option<String>,
}

pub(crate) fn message(name: &str) -> String {
    format!("the variable `{name}` is not set{CONSEQUENCE}")
}

/// Marks the warnings of those variables that more than inactive services and unused extensions have.
pub(crate) fn mark(warnings: &mut [Diagnostic], uses: &[UnsetUse], project: &Project) {
    for UnsetUse { name, section, entry } in uses {
        let is_inactive = matches!(section.as_str(), "services" | "jobs")
            && entry.as_ref().is_some_and(|entry| project.disabled.contains(entry));
        if is_inactive || project.extensions.contains_key(section) {
            continue;
        }
        let message = message(name);
        for warning in warnings.iter_mut().filter(|warning| warning.message == message) {
            let hint = || format!("set it, or write `${{{name}:-}}` if it may be empty");
            warning.instead_of_blank.get_or_insert_with(hint);
        }
    }
}

/// Takes the marked ones out of `warnings`, and returns them as errors.
pub fn as_errors(warnings: &mut Vec<Diagnostic>) -> Vec<Diagnostic> {
    let marked = warnings.extract_if(.., |warning| warning.instead_of_blank.is_some());
    let as_error = |mut warning: Diagnostic| {
        warning.message = warning.message.trim_suffix(CONSEQUENCE).to_owned();
        warning.hint = warning.instead_of_blank.take();
        warning.as_error()
    };
    marked.map(as_error).collect()
}

#[cfg(test)]
mod tests {
    use crate::{LoadRequest, Stages, load};

    #[test]
    fn only_variables_of_the_active_project_are_errors() {
        let text = "x-unused: $IN_EXTENSION
x-base: &base {image: 'app:${TAG}'}
services:
  debug: {image: $SHARED, profiles: [dev], command: $ONLY_DEV}
  web: {<<: *base, environment: {A: $SHARED, B: '${OPTIONAL:-}'}, env_file: web.env}";
        let request = LoadRequest {
            files: vec![("compose.yaml".into(), text.to_owned())],
            directory: "/shop".into(),
            name: None,
            environment: [].into(),
            profiles: Vec::new(),
            services: Vec::new(),
            stages: Stages::default(),
            read: &|_| Ok(b"URL=postgres://app:${PASSWORD}@db".to_vec()),
        };
        let mut warnings = load(&request).unwrap().warnings;
        let errors = super::as_errors(&mut warnings);
        let messages: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
        let expected = ["TAG", "SHARED", "PASSWORD"].map(|name| format!("the variable `{name}` is not set"));
        assert_eq!(messages, expected);
        assert!(errors[0].hint.as_ref().unwrap().contains("`${TAG:-}`"));
        assert_eq!(warnings.len(), 2);
    }
}
