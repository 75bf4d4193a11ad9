//! Loads a project: runs the stages in the order of docker compose and collects their findings.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::assemble::{Assembler, ComposeFile, FileSet};
use super::findings::Findings;
use super::model::Project;
use super::overlay::{Derivation, Overlay};
use super::source::{Diagnostic, Severity, Source};
use super::support::{self, UsedAttribute};
use super::tree::{Mapping, Node, Put, Value};
use super::typed::ProjectContext;
use super::typed::read::entries;
use super::{
    checks, defaults, environment, interpolate, limits, names, output, parse, paths, private_files, profiles,
    reserved_labels, selection, typed, unset, values,
};

pub use super::request::{FileReader, LoadRequest, Stages};

/// A loaded project and its findings.
#[derive(Debug)]
pub struct Loaded {
    /// The active services and the resources that they use.
    pub project: Project,
    /// Findings with the severity [`Severity::Warning`].
    pub warnings: Vec<Diagnostic>,
    /// The canonical project, for `hoist config`.
    pub canonical: output::Canonical,
    /// The profiles of all services, active or not, in alphabetical order.
    pub profiles: Vec<String>,
    /// Features that Hoist cannot run as written: errors for commands that deploy.
    pub refused: Vec<Diagnostic>,
    /// The attributes that active services use, and how Hoist supports each.
    pub support: Vec<UsedAttribute>,
}

impl Loaded {
    /// Returns all warnings. Includes the findings in `refused`, as warnings.
    pub fn notices(&self) -> Vec<Diagnostic> {
        let refused = self.refused.iter().cloned().map(|mut found| {
            found.severity = Severity::Warning;
            found
        });
        self.warnings.iter().cloned().chain(refused).collect()
    }
}

/// The merged files as data, without profiles and typed values, for `config --no-interpolate`.
#[derive(Debug)]
pub struct LoadedModel {
    /// Findings with the severity [`Severity::Warning`].
    pub warnings: Vec<Diagnostic>,
    tree: Node,
}

impl LoadedModel {
    /// Returns the merged files as YAML.
    pub fn yaml(&self) -> String {
        output::plain_yaml(&self.tree)
    }

    /// Returns the merged files as JSON.
    pub fn json(&self) -> String {
        output::plain_json(&self.tree)
    }

    /// Returns the merged files as data, with the keys of every mapping in alphabetical order.
    pub fn data(&self) -> serde_json::Value {
        let mut data = crate::jobs::as_written(self.tree.to_json());
        data.sort_all_objects();
        data
    }
}

/// Loads a project.
///
/// # Errors
///
/// Returns all errors of the files, sorted by file and position. A stage does not run if errors of
/// an earlier stage would make its findings meaningless.
pub fn load(request: &LoadRequest<'_>) -> Result<Loaded, Vec<Diagnostic>> {
    load_in(request, None)
}

/// Does the same as [`load`] for an environment.
#[doc(hidden)]
pub fn load_in(request: &LoadRequest<'_>, overlay: Option<&Overlay>) -> Result<Loaded, Vec<Diagnostic>> {
    let mut findings = Findings::default();
    let mut secret_values = Vec::new();
    let mut unusable = Findings::default();
    let loaded = run(request, overlay, &mut secret_values, &mut findings, &mut unusable);
    for found in std::mem::take(&mut unusable.warnings) {
        findings.push(found);
    }
    // A valid project can still use features that Hoist cannot run.
    let right = loaded.is_some() && findings.errors.is_empty();
    findings.refused.append(&mut unusable.refused);
    for found in unusable.errors {
        if right {
            findings.refused.push(found);
        } else {
            findings.push(found);
        }
    }
    if let Some(loaded) = &loaded {
        unset::mark(&mut findings.warnings, &findings.unset, &loaded.project);
    }
    finish(request, &secret_values, &mut findings);
    match loaded {
        Some(loaded) if findings.errors.is_empty() => Ok(Loaded {
            warnings: findings.warnings,
            refused: findings.refused,
            ..loaded
        }),
        _ => Err(findings.errors),
    }
}

/// Loads the merged files as data. Does not apply profiles and does not check references.
///
/// # Errors
///
/// As [`load`].
pub fn load_model(request: &LoadRequest<'_>) -> Result<LoadedModel, Vec<Diagnostic>> {
    load_model_in(request, None)
}

/// Does the same as [`load_model`] for an environment.
#[doc(hidden)]
pub fn load_model_in(request: &LoadRequest<'_>, overlay: Option<&Overlay>) -> Result<LoadedModel, Vec<Diagnostic>> {
    let mut findings = Findings::default();
    let merged = merged(request, overlay, &mut findings);
    let secret_values = merged.as_ref().map(MergedFiles::secrets).unwrap_or_default();
    finish(request, &secret_values, &mut findings);
    match merged {
        Some(mut merged) if findings.errors.is_empty() => {
            defaults::fill_modes(&mut merged.tree);
            Ok(LoadedModel {
                warnings: findings.warnings,
                tree: merged.tree,
            })
        }
        _ => Err(findings.errors),
    }
}

fn finish(request: &LoadRequest<'_>, secret_values: &[String], findings: &mut Findings) {
    findings.redact(secret_values);
    let files: Vec<String> = request
        .files
        .iter()
        .map(|(name, _)| name.display().to_string())
        .collect();
    findings.sort(&files);
}

/// The merged files with their defaults.
struct MergedFiles<'a> {
    derivation: Option<Derivation<'a>>,
    tree: Node,
    name: String,
    variables: BTreeMap<String, String>,
    /// Variables from the `.env` files of included sets that secrets refer to.
    outside: BTreeMap<String, String>,
    relative_sources: Vec<PathBuf>,
    uses: Vec<UsedAttribute>,
}

/// Returns the merged files and their name without an environment. Their errors do not concern it.
fn without(overlay: &Overlay, request: &LoadRequest<'_>) -> Option<(Node, String)> {
    let base = LoadRequest {
        files: request.files[..overlay.base_files].to_vec(),
        directory: request.directory.clone(),
        name: overlay.base_name.clone(),
        environment: overlay.base_variables.clone(),
        profiles: Vec::new(),
        services: Vec::new(),
        ..*request
    };
    merged(&base, None, &mut Findings::default()).map(|own| (own.tree, own.name))
}

fn merged<'a>(
    request: &LoadRequest<'_>,
    overlay: Option<&'a Overlay>,
    findings: &mut Findings,
) -> Option<MergedFiles<'a>> {
    let mut files = parsed(request, findings)?;
    let mut name = project_name(request, &files, findings);
    let derivation = overlay.map(|own| Derivation::begin(own, without(own, request), &mut files));
    if let Some(derivation) = &derivation {
        name = derivation.name(name);
    }
    let mut variables = request.environment.clone();
    variables.insert("COMPOSE_PROJECT_NAME".to_owned(), name.clone());
    let set = FileSet {
        base: request.directory.clone(),
        folder: request.directory.clone(),
        variables,
        including: Vec::new(),
        is_own: true,
    };
    let mut assembler = Assembler {
        request,
        findings,
        outside: BTreeMap::new(),
        relative_sources: Vec::new(),
    };
    let mut tree = assembler.assemble(files, &set)?;
    let (outside, relative_sources) = (assembler.outside, assembler.relative_sources);
    if tree.as_map()?.is_empty() {
        empty(request, findings);
        return None;
    }
    let uses = support::uses(&tree, request.stages.all_attributes_listed);
    if let Some(derivation) = &derivation {
        derivation.finish(&mut tree, &request.environment, findings);
    }
    if request.stages.normalization {
        set_name(&mut tree, &name);
        defaults::imply(&mut tree, &name);
        // Without interpolation, docker compose does not fill in values either.
        let none = BTreeMap::new();
        let known = if request.stages.interpolation {
            &set.variables
        } else {
            &none
        };
        environment::fill_unset(&mut tree, known);
    }
    Some(MergedFiles {
        derivation,
        tree,
        name,
        variables: set.variables,
        outside,
        relative_sources,
        uses,
    })
}

fn run(
    request: &LoadRequest<'_>,
    overlay: Option<&Overlay>,
    secret_values: &mut Vec<String>,
    findings: &mut Findings,
    unusable: &mut Findings,
) -> Option<Loaded> {
    let merged = merged(request, overlay, findings)?;
    *secret_values = merged.secrets();
    let MergedFiles {
        derivation,
        mut tree,
        name,
        mut variables,
        outside,
        relative_sources,
        uses,
    } = merged;
    tree.set_default("services", Value::map(Mapping::default()));
    let mut private_files = private_files::in_tree(&tree);
    crate::backup::add_job(&mut tree, request.stages.only_reads_backups, findings);
    values::convert(&mut tree, findings);
    let backup = crate::backup::read(&tree, findings);
    let profiles = profiles::all(&tree);
    let mut disabled = profiles::choose(&mut tree, &request.profiles);
    if request.stages.consistency {
        checks::check(&tree, &disabled, findings);
        checks::share_scale(&mut tree);
    }
    selection::enable(&mut tree, &mut disabled, request);
    let unneeded = selection::unneeded(&tree, request);
    let mut inherited = Vec::new();
    if request.stages.environment_resolution {
        let is_required = |service: &str| request.stages.env_files_required && !unneeded.contains(service);
        inherited = environment::resolve(
            &mut tree,
            &variables,
            derivation.as_ref(),
            request.read,
            is_required,
            findings,
        );
    }
    environment::resolve_labels(&mut tree, request.read, findings);
    selection::select(&mut tree, &mut disabled, request, findings);
    reserved_labels::check(&tree, findings, unusable);
    if request.stages.container_names {
        checks::container_names(&tree, |service| !unneeded.contains(service), findings);
    }
    set_name(&mut tree, &name);
    for (name, value) in outside {
        variables.entry(name).or_insert(value);
    }
    let frame = ProjectContext {
        name,
        directory: request.directory.clone(),
        files: request.files.iter().map(|(file, _)| file.clone()).collect(),
        variables: &variables,
    };
    let tree = Arc::new(tree);
    let mut project = typed::project(Arc::clone(&tree), &disabled, frame, findings, unusable);
    crate::backup::complete(&mut project, backup);
    limits::check_replicas(&project, &tree, findings);
    if let Some(derivation) = &derivation {
        derivation.guard_preview(&project, &tree, findings);
        inherited.extend(derivation.inherited_variables(&tree, &variables));
        project.environment.inherited_variables = inherited;
        project.environment.inherited_secrets = derivation.inherited_secrets(&tree, &project);
        private_files.extend(derivation.private_files_of_base());
    }
    private_files.extend(private_files::keys(&project));
    project.private_files = private_files;
    for source in relative_sources {
        let relative = paths::relative(&project.directory, &source);
        if relative.starts_with("..") && !project.hosts.is_empty() {
            (project.canonical.outer_sources).insert(source.display().to_string(), relative);
        }
    }
    let support = supported(uses, &project, findings);
    Some(Loaded {
        canonical: project.canonical.clone(),
        project,
        warnings: Vec::new(),
        profiles,
        refused: Vec::new(),
        support,
    })
}

/// Returns the attributes that active services use, and adds the findings about them.
fn supported(uses: Vec<UsedAttribute>, project: &Project, findings: &mut Findings) -> Vec<UsedAttribute> {
    let takes_part = |found: &UsedAttribute| {
        !found.is_of_services() || found.is_of_service(|name| project.services.contains_key(name))
    };
    let uses: Vec<UsedAttribute> = uses.into_iter().filter(takes_part).collect();
    for finding in uses.iter().filter_map(UsedAttribute::finding) {
        match finding.severity {
            Severity::Error => findings.refused.push(finding),
            Severity::Warning => findings.push(finding),
        }
    }
    uses
}

/// Parses the files of the request. Returns `None` if a file is not valid YAML or all are empty.
fn parsed(request: &LoadRequest<'_>, findings: &mut Findings) -> Option<Vec<ComposeFile>> {
    let mut files = Vec::new();
    let mut whole = true;
    for (name, text) in &request.files {
        let source = Arc::new(Source::new(name.display().to_string(), text.as_str()));
        match parse::parse(&source) {
            Ok(documents) => files.push(ComposeFile {
                path: located(request, name),
                documents,
            }),
            Err(found) => {
                findings.push(*found);
                whole = false;
            }
        }
    }
    if request.files.is_empty() {
        findings.push(Diagnostic::error("no Compose file to load", None));
    } else if whole && files.iter().all(|file| file.documents.is_empty()) {
        empty(request, findings);
        whole = false;
    }
    (whole && !files.is_empty()).then_some(files)
}

fn empty(request: &LoadRequest<'_>, findings: &mut Findings) {
    let names = request.files.iter();
    let names: Vec<String> = names.map(|(name, _)| format!("`{}`", name.display())).collect();
    findings.push(Diagnostic::error(format!("{} is empty", names.join(" and ")), None));
}

/// Returns the path of a requested file. An `include` of the same file is detected by this path.
fn located(request: &LoadRequest<'_>, name: &Path) -> PathBuf {
    let folder = name.parent().unwrap_or(Path::new(""));
    let inside = match name.file_name() {
        Some(file) if request.directory.ends_with(folder) => request.directory.join(file),
        _ => request.directory.join(name),
    };
    PathBuf::from(paths::normal(&inside.display().to_string()))
}

/// Returns the name of the request, of the last document with a `name`, or of the directory.
fn project_name(request: &LoadRequest<'_>, files: &[ComposeFile], findings: &mut Findings) -> String {
    const HINT: &str = "use lower-case letters, digits, dashes and underscores, and start with a letter or digit";
    if let Some(name) = &request.name {
        if !names::is_project_name(name) {
            let message = format!("invalid project name `{name}`");
            findings.push(Diagnostic::error(message, None).hint(HINT));
        }
        return name.clone();
    }
    let named = |document: &Node| document.get("name").filter(|name| name.as_text() != Some("")).cloned();
    let last = files.iter().flat_map(|file| &file.documents).rev().find_map(named);
    if let Some(node) = last
        && let Some(text) = node.scalar_text()
    {
        let lookup = |name: &str| request.environment.get(name).cloned();
        // The interpolation stage reports errors in this text.
        let text = if request.stages.interpolation {
            interpolate::substitute(&text, &lookup, &mut |_| {})
                .map_or_else(|_| String::new(), |text| text.into_owned())
        } else {
            text.clone()
        };
        let name = if request.stages.normalization {
            names::normalized(&text)
        } else {
            text
        };
        if !name.is_empty() {
            return name;
        }
        if files
            .iter()
            .filter_map(|file| file.documents.first())
            .any(|document| named(document).is_some())
        {
            findings.error_hint("invalid project name", &node.place, HINT);
            return String::new();
        }
    }
    names::from_directory(&request.directory).unwrap_or_else(|| {
        let message = "cannot derive a project name from the name of the project directory";
        findings.push(Diagnostic::error(message, None).hint("set one with `-p`, or with `name` in the Compose file"));
        String::new()
    })
}

impl MergedFiles<'_> {
    /// Returns the values of secrets from the environment. Messages must not contain them.
    fn secrets(&self) -> Vec<String> {
        entries(&self.tree, "secrets")
            .filter_map(|(_, entry)| {
                let name = entry.value.get("environment")?.as_text()?;
                self.variables.get(name).or_else(|| self.outside.get(name))
            })
            .cloned()
            .collect()
    }
}

fn set_name(tree: &mut Node, name: &str) {
    let place = tree.place.clone();
    if let Some(root) = tree.as_map_mut() {
        let node = Node::new(Value::Text(name.to_owned()), place);
        match root.get_mut("name") {
            Some(entry) => entry.value.value = node.value,
            None => root.put("name", node),
        }
    }
}

#[cfg(test)]
mod tests;
