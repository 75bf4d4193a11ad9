//! Tells the services that have left the Compose files from those that other files have added to the project.

use std::collections::BTreeSet;

use super::Revision;
use hoist_compose::Project;
use hoist_engine::jobs::BACKUP;

/// Returns the services that these files have deployed, and no others. `kept` are all revisions.
///
/// A wrong answer would remove a service of someone else. So a service stays an orphan if no revision shows its origin.
pub fn deployed_by(project: &Project, kept: &[Revision]) -> BTreeSet<String> {
    let (mut of_these_files, mut of_others) = (BTreeSet::new(), BTreeSet::new());
    for revision in kept {
        let services = if revision.is_from(project) {
            &mut of_these_files
        } else {
            &mut of_others
        };
        services.extend(revision.services_of_its_files().cloned());
    }
    &of_these_files - &of_others
}

impl Revision {
    /// Many files are called `compose.yaml`, and each clone is in another folder. So the names must be the same, and
    /// either the folder or a service.
    fn is_from(&self, project: &Project) -> bool {
        let stored = self.files.iter().map(|file| std::path::Path::new(file).file_name());
        let has_same_names = stored.eq(project.files.iter().map(|file| file.file_name()));
        let mut services = self.services_of_its_files();
        has_same_names
            && (project.directory == std::path::Path::new(&self.directory)
                || services.any(|name| name != BACKUP && project.services.contains_key(name)))
    }

    /// A command for single services also records those of other files that run, so only the named ones count.
    fn services_of_its_files(&self) -> impl Iterator<Item = &String> {
        let words: Vec<&str> = self.command.split(' ').collect();
        let applies_files = matches!(words[0], "up" | "promote" | "recover")
            && !words.iter().any(|word| matches!(*word, "--no-recreate" | "--no-start"));
        let is_named = move |name: &String| words[1..].contains(&name.as_str());
        let is_whole = !self.applied.services.keys().any(&is_named);
        let services = self.applied.services.keys();
        services.filter(move |name| applies_files && (is_whole || is_named(name)))
    }
}
