//! Gives the build contexts of a project a `.dockerignore`, so that `COPY .` takes no secret into an image.

use std::collections::BTreeSet;
use std::path::Path;

use super::compose_file::create;
use crate::cli::error::CliError;
use crate::cli::fetch::shown_path;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_engine::Ignore;

/// Later environments add files to `.env.*`.
const USUAL: &str = "# No image gets these files, because they may hold secrets.\n.git\n**/.env\n**/.env.*\n";

/// Writes the file into each context in the project's folder that has none.
pub fn write_missing(project: &Project, output: &Output) -> Result<(), CliError> {
    let builds = project.services.values().filter_map(|service| service.build.as_ref());
    let contexts: BTreeSet<&Path> = builds.map(|build| build.context.as_path()).collect();
    for context in contexts {
        let path = context.join(".dockerignore");
        if context.starts_with(&project.directory) && context.is_dir() && !path.exists() {
            create(&path, &text(project, context)).map_err(CliError::unwritable(&path))?;
            output.remark(&format!("Wrote `{}`.", shown_path(&path, &project.directory)));
        }
    }
    Ok(())
}

fn text(project: &Project, context: &Path) -> String {
    let usual = Ignore::parse(USUAL).expect("these patterns are valid");
    let inside = (project.private_files.iter()).filter_map(|file| file.strip_prefix(context).ok()?.to_str());
    let others = inside.filter(|name| !usual.excludes(name));
    others.fold(USUAL.to_owned(), |text, name| text + &Ignore::literal(name) + "\n")
}
