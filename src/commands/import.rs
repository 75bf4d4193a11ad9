//! Implements `hoist import`.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::diagnostics;
use crate::ui::output::Output;
use hoist_import::{ImportRequest, InputKind};

/// Convert a Heat template or a Rancher stack to a Compose file.
///
/// Properties without an equivalent cause warnings and become comments in the output. For a Rancher
/// stack, Hoist finds the second file in the folder of the first.
#[derive(Debug, Args)]
pub struct ImportArguments {
    /// Heat template with its environment files, or `docker-compose.yml` and `rancher-compose.yml`
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Format of the files [default: detected]
    #[arg(long, value_enum, value_name = "KIND")]
    from: Option<SourceFormat>,
    /// File with answers to the questions of a Rancher catalogue, as NAME=value lines or a YAML
    /// mapping
    #[arg(long, value_name = "FILE")]
    answers: Option<PathBuf>,
    /// Write to a file [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// The values of `--from`.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum SourceFormat {
    Heat,
    Rancher,
}

/// Reads the files and writes the Compose file.
pub fn import(arguments: ImportArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let here = &settings.environment.directory;
    let mut files = Vec::new();
    let text_of = |path: &PathBuf| project::read(here, path).map(|(_, text)| text);
    let named = match arguments.files.as_slice() {
        [path] => hoist_import::files_for(path, &|path| here.join(path).is_file()),
        several => several.to_vec(),
    };
    for file in named {
        let text = text_of(&file)?;
        files.push((file, text));
    }
    let answers = match &arguments.answers {
        Some(path) => Some((path.clone(), text_of(path)?)),
        None => None,
    };
    let folder = files
        .first()
        .and_then(|(file, _)| here.join(file).parent().map(Path::to_path_buf));
    let directory = folder.unwrap_or_else(|| here.clone());
    // The input chooses these paths, and reading a device or a pipe may never end.
    let read = |path: &Path| match std::fs::metadata(directory.join(path))?.is_file() {
        true => std::fs::read(directory.join(path)),
        false => Err(std::io::Error::other("not a regular file")),
    };
    let request = ImportRequest {
        files,
        from: arguments.from.map(|from| match from {
            SourceFormat::Heat => InputKind::Heat,
            SourceFormat::Rancher => InputKind::Rancher,
        }),
        directory: directory.clone(),
        read: &read,
        answers,
    };
    let imported = hoist_import::import(&request).map_err(CliError::Compose)?;
    diagnostics::report(output, &imported.warnings);
    match arguments.output.filter(|_| !settings.dry_run) {
        Some(path) => std::fs::write(here.join(&path), imported.text).map_err(CliError::unwritable(&path)),
        None => {
            output.exact(&imported.text);
            Ok(())
        }
    }
}
