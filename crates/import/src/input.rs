//! Finds and parses the input files, and renders those that are templates of Rancher.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hoist_compose::parse::{self, ForeignYaml};
use hoist_compose::source::{Diagnostic, Source};
use hoist_compose::tree::Node;

use crate::conversion::Conversion;
use crate::rancher::templates::Renderer;
use crate::{ImportRequest, InputKind, heat, recognise, template};

/// The parsed files.
pub(crate) struct Input {
    pub documents: Vec<Node>,
    /// Variables that template actions have used.
    pub rendered: BTreeSet<String>,
}

enum InputFile {
    Yaml(Result<ForeignYaml, Box<Diagnostic>>),
    GoTemplate(Arc<Source>),
}

/// Returns the files to import for a path: both files of a Rancher stack if the path is one of them
/// or their directory, otherwise the path itself.
pub fn files_for(path: &Path, is_file: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
    const DOCKER: &[&str] = &["docker-compose", "compose"];
    const RANCHER: &[&str] = &["rancher-compose"];
    let find = |folder: &Path, stems: &[&str]| {
        let names = |stem| ["yml", "yaml", "yml.tpl", "yaml.tpl"].map(|end| folder.join(format!("{stem}.{end}")));
        stems.iter().flat_map(names).find(|name| is_file(name))
    };
    let first = find(path, DOCKER)
        .or_else(|| find(path, RANCHER))
        .unwrap_or_else(|| path.to_owned());
    let other = match first.file_prefix().and_then(|stem| stem.to_str()) {
        Some(stem) if DOCKER.contains(&stem) => RANCHER,
        Some(stem) if RANCHER.contains(&stem) => DOCKER,
        _ => &[],
    };
    let second = first.parent().and_then(|folder| find(folder, other));
    std::iter::once(first).chain(second).collect()
}

/// Parses the files of a request. An empty file is an error only if all files are empty.
pub(crate) fn read(request: &ImportRequest<'_>, conversion: &mut Conversion) -> Result<Input, Vec<Diagnostic>> {
    let files: Vec<InputFile> = request
        .files
        .iter()
        .map(|(name, text)| InputFile::new(name, text, request.from))
        .collect();
    let previews =
        |renderer: &Renderer| -> Vec<Node> { files.iter().filter_map(|file| file.preview(renderer)).collect() };
    let mut renderer = Renderer::new(&previews(&Renderer::default()), request.answers.as_ref());
    // A question for a password can be in a branch that only the answers select.
    while renderer.hide_passwords(&previews(&renderer)) {}
    let (mut documents, mut errors) = (Vec::new(), Vec::new());
    for file in files {
        let parsed = match file {
            InputFile::Yaml(parsed) => parsed,
            InputFile::GoTemplate(source) => renderer.parse(&source, conversion),
        };
        match parsed {
            Ok(parsed) if parsed.documents.len() > 1 => {
                let message = "a template or a stack must be a single YAML document";
                errors.push(Diagnostic::error(message, Some(parsed.documents[1].place.clone())));
            }
            Ok(parsed) => {
                conversion
                    .warnings
                    .extend(parsed.overridden.into_iter().map(|one| one.warning));
                documents.extend(parsed.documents);
            }
            Err(found) => errors.push(*found),
        }
    }
    if documents.is_empty() && errors.is_empty() {
        let names = request.files.iter().map(|(name, _)| name.display());
        errors.extend(names.map(|name| Diagnostic::error(format!("`{name}` is empty"), None)));
    }
    match errors.is_empty() {
        true => Ok(Input {
            documents,
            rendered: renderer.used,
        }),
        false => Err(errors),
    }
}

impl InputFile {
    fn new(name: &Path, text: &str, from: Option<InputKind>) -> InputFile {
        let source = Arc::new(Source::new(
            name.display().to_string(),
            heat::without_secrets(name, text),
        ));
        let parsed = parse::parse_foreign(&source);
        let Some(action) = template::action(name, &source.text, parsed.as_ref().err().map(Box::as_ref)) else {
            return InputFile::Yaml(parsed);
        };
        let written = &source.text[action.start..action.start + action.length];
        let is_heat = from == Some(InputKind::Heat) || recognise::HEAT.iter().any(|key| text.contains(key));
        if written.starts_with("{{") && !is_heat {
            return InputFile::GoTemplate(source);
        }
        let message = format!("`{written}` is a template action: the file is not YAML until it is rendered");
        let hint = "render the file first; Hoist renders only the Go templates of Rancher stacks";
        InputFile::Yaml(parsed.map_err(|_| Box::new(Diagnostic::error(message, Some(action)).hint(hint))))
    }

    /// Returns the document for reading its questions, which can be in a template themselves.
    fn preview(&self, renderer: &Renderer) -> Option<Node> {
        match self {
            InputFile::Yaml(parsed) => parsed.as_ref().ok()?.documents.first().cloned(),
            InputFile::GoTemplate(source) => renderer
                .clone()
                .parse(source, &mut Conversion::default())
                .ok()?
                .documents
                .pop(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::files_for;

    #[test]
    fn both_files_of_a_stack_are_found() {
        let (docker, rancher) = ("shop/docker-compose.yml.tpl", "shop/rancher-compose.yml");
        let found = |path: &str| {
            files_for(Path::new(path), &|path| {
                [docker, rancher].map(Path::new).contains(&path)
            })
        };
        assert_eq!(found(rancher), [rancher, docker].map(PathBuf::from));
        assert_eq!(found(docker), [docker, rancher].map(PathBuf::from));
        assert_eq!(found("shop"), [docker, rancher].map(PathBuf::from));
        assert_eq!(found("shop/stack.yml"), [PathBuf::from("shop/stack.yml")]);
    }
}
