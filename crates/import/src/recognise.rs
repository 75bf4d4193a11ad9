//! Detects the kind of the input files from their content, because templates can have any file
//! name.

use super::{heat, rancher};
use hoist_compose::source::Diagnostic;
use hoist_compose::tree::Node;

/// Kinds of input that can be imported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputKind {
    /// A Heat template (HOT or CloudFormation format) with its environment files.
    Heat,
    /// `docker-compose.yml` of version 1 or 2, with `rancher-compose.yml`.
    Rancher,
}

/// Keys for the version of a Heat template.
pub(crate) const HEAT: [&str; 3] = [
    "heat_template_version",
    "HeatTemplateFormatVersion",
    "AWSTemplateFormatVersion",
];

/// Returns the common kind of the files, or an error if they do not belong together.
pub(crate) fn kind(documents: &[Node]) -> Result<InputKind, Box<Diagnostic>> {
    const HINT: &str = "use `--from heat` or `--from rancher`";
    let kinds: Vec<Option<InputKind>> = documents.iter().map(kind_of).collect();
    if kinds.contains(&Some(InputKind::Heat)) {
        let is_stack = |(document, kind): &(&Node, &Option<InputKind>)| {
            **kind == Some(InputKind::Rancher) && !heat::is_environment(document)
        };
        if let Some((stack, _)) = documents.iter().zip(&kinds).find(is_stack) {
            let message = "cannot import a Rancher stack and a Heat template together: import them one by one";
            return Err(Box::new(Diagnostic::error(message, Some(stack.place.clone()))));
        }
        return Ok(InputKind::Heat);
    }
    if let Some(environment) = documents.iter().find(|document| heat::is_environment(document)) {
        let message = "a Heat environment file without its template";
        let found = Diagnostic::error(message, Some(environment.place.clone()));
        return Err(Box::new(found.hint("import it together with the Heat template")));
    }
    if kinds.contains(&Some(InputKind::Rancher)) {
        return Ok(InputKind::Rancher);
    }
    let place = documents.first().map(|document| document.place.clone());
    Err(Box::new(
        Diagnostic::error("neither a Heat template nor a Rancher stack", place).hint(HINT),
    ))
}

fn kind_of(document: &Node) -> Option<InputKind> {
    let mapping = document.as_map()?;
    if HEAT.iter().any(|key| mapping.contains_key(*key)) {
        return Some(InputKind::Heat);
    }
    let resources = document.get("resources").or_else(|| document.get("Resources"));
    let typed = |node: &Node| node.get("type").or_else(|| node.get("Type")).is_some();
    if let Some(resources) = resources.and_then(Node::as_map)
        && resources.values().any(|entry| typed(&entry.value))
    {
        return Some(InputKind::Heat);
    }
    if rancher::is_rancher_compose(document) {
        return Some(InputKind::Rancher);
    }
    let services = rancher::services_of(document)?;
    services
        .iter()
        .any(|(_, entry)| rancher::is_service(&entry.value))
        .then_some(InputKind::Rancher)
}
