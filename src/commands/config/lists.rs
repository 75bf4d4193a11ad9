//! Renders the parts that `hoist config` can print separately: names, one per line, and variables.
//!
//! Where the order of Docker Compose is random, the output is sorted by name.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::cli::error::CliError;
use hoist_compose::variables::Variable;
use hoist_compose::{Loaded, Project, print};

/// Returns one line for each name.
pub fn lines(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    names.into_iter().map(|name| format!("{}\n", name.as_ref())).collect()
}

/// Returns the keys of a section.
pub fn names_in(model: &Value, section: &str) -> String {
    lines(
        model[section]
            .as_object()
            .into_iter()
            .flat_map(|section| section.keys()),
    )
}

/// Returns the services, each one after its dependencies.
pub fn services(loaded: &Loaded) -> Result<String, CliError> {
    let mut printed = BTreeSet::new();
    let mut text = String::new();
    let names: BTreeSet<&str> = loaded
        .project
        .services
        .values()
        .filter(|own| own.job.is_none())
        .map(|own| own.name.as_str())
        .collect();
    for name in names {
        after_dependencies(&loaded.project, name, &mut printed, &mut text)?;
    }
    Ok(text)
}

fn after_dependencies<'p>(
    project: &'p Project,
    name: &'p str,
    printed: &mut BTreeSet<&'p str>,
    text: &mut String,
) -> Result<(), CliError> {
    if !printed.insert(name) {
        return Ok(());
    }
    let mut dependencies: Vec<_> = project.services[name].depends_on.iter().collect();
    dependencies.sort_by_key(|(name, _)| *name);
    for (dependency, how) in dependencies {
        if project.services.contains_key(dependency) {
            after_dependencies(project, dependency, printed, text)?;
        } else if how.required {
            return Err(CliError::Usage {
                message: format!("service `{name}` depends on `{dependency}`, which is not a service"),
                hint: None,
            });
        }
    }
    text.push_str(name);
    text.push('\n');
    Ok(())
}

/// Returns the `model` attribute of each model.
pub fn models(loaded: &Loaded) -> String {
    let data = loaded.canonical.yaml_data();
    let models = data["models"]
        .as_object()
        .into_iter()
        .flat_map(|models| models.values());
    lines(
        models
            .filter_map(|model| model["model"].as_str())
            .filter(|model| !model.is_empty()),
    )
}

/// Returns the image of each service.
pub fn images(project: &Project, separator: &str) -> String {
    let services: BTreeMap<_, _> = project.services.iter().collect();
    let images = services.into_values().map(|service| match &service.image {
        Some(image) if !image.is_empty() => image.clone(),
        _ => format!("{}{separator}{}", project.name, service.name),
    });
    let hooks = project.services.values().flat_map(|service| &service.pre_start);
    lines(images.chain(hooks.filter_map(|hook| hook.image.clone())))
}

/// Returns the variables for interpolation, including the project's name.
pub fn environment(variables: &BTreeMap<String, String>, project: &str) -> String {
    let mut variables = variables.clone();
    variables.insert("COMPOSE_PROJECT_NAME".to_owned(), project.to_owned());
    let mut entries: Vec<String> = variables
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    entries.sort_unstable();
    lines(entries)
}

/// Renders one row for each variable. Columns are three characters wider than their widest cell,
/// and have at least 20 characters.
pub fn variables_table(variables: &BTreeMap<String, Variable>) -> String {
    let header = ["NAME", "REQUIRED", "DEFAULT VALUE", "ALTERNATE VALUE"].map(str::to_owned);
    let row = |variable: &Variable| {
        let (default, alternate) = (variable.default.clone(), variable.alternate.clone());
        [variable.name.clone(), variable.required.to_string(), default, alternate]
    };
    let rows: Vec<[String; 4]> = std::iter::once(header).chain(variables.values().map(row)).collect();
    let width = |column: usize| {
        let widths = rows.iter().map(|row| row[column].chars().count() + 3);
        widths.max().unwrap_or_default().max(20)
    };
    let widths = [width(0), width(1), width(2)];
    let line = |[name, required, default, alternate]: &[String; 4]| {
        let [first, second, third] = widths;
        format!("{name:first$}{required:second$}{default:third$}{alternate}\n")
    };
    rows.iter().map(line).collect()
}

/// Renders the variables as JSON.
pub fn variables_json(variables: &BTreeMap<String, Variable>) -> String {
    let data = variables_data(variables, ["Name", "DefaultValue", "PresenceValue", "Required"]);
    // Like Docker Compose: two line breaks at the end, and an indentation of four spaces.
    format!("{}\n\n", indented_twice(&format!("{data:#}")))
}

/// Renders the variables as YAML. The indentation is four spaces, the default of Go's encoder.
pub fn variables_yaml(variables: &BTreeMap<String, Variable>) -> String {
    let data = variables_data(variables, ["name", "defaultvalue", "presencevalue", "required"]);
    indented_twice(&print::as_yaml(&data))
}

/// Returns an object for each variable, whose fields have these names.
fn variables_data(variables: &BTreeMap<String, Variable>, [name, default, alternate, required]: [&str; 4]) -> Value {
    let entry = |variable: &Variable| {
        json!({
            name: variable.name,
            default: variable.default,
            alternate: variable.alternate,
            required: variable.required,
        })
    };
    variables
        .iter()
        .map(|(key, variable)| (key.clone(), entry(variable)))
        .collect()
}

/// Doubles the indentation of each line.
fn indented_twice(text: &str) -> String {
    let line = |line: &str| {
        let spaces = line.len() - line.trim_start_matches(' ').len();
        format!("{}{line}", " ".repeat(spaces))
    };
    text.split_inclusive('\n').map(line).collect()
}
