//! Resolves `extends`: merges a service over a service of the same document or of another file
//! (Compose Specification, *extends*).
//!
//! Paths in another file are relative to the directory of that file. [`super::merge`] merges the
//! two services.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::assemble::{Assembler, SetMerger};
use super::reset::Resets;
use super::source::Place;
use super::tree::{Mapping, Node, Value};
use super::{limits, merge, nearest, paths};

/// A file that services extend: its services in long form, and the resets of its last document.
pub struct Extended {
    services: Mapping,
    resets: Resets,
    name: String,
}

/// A service in a chain of `extends`; it extends the next service of the chain.
struct ExtendsLink {
    name: String,
    service: Node,
    /// The file that defines the service; `None` for the current document.
    file: Option<Rc<Extended>>,
}

/// The parsed `extends` of a service.
struct ExtendsTarget<'a> {
    service: &'a str,
    /// The position of the service name.
    place: &'a Place,
    file: Option<&'a Node>,
}

/// Replaces each service that has `extends` by the merged service.
pub fn apply(document: &mut Node, resets: &Resets, work: &mut SetMerger<'_>, assembler: &mut Assembler<'_>) {
    let Some(services) = document.get("services").and_then(Node::as_map) else {
        return;
    };
    if services.values().all(|entry| entry.value.get("extends").is_none()) {
        return;
    }
    let mut finished: HashMap<String, Node> = HashMap::new();
    for (name, entry) in services {
        if assembler.findings.is_too_large {
            return;
        }
        let mut chain = ExtendsResolver {
            services,
            resets,
            work,
            assembler,
        };
        chain.follow(name, &entry.value, &mut finished);
    }
    if let Some(services) = document.get_mut("services").and_then(Node::as_map_mut) {
        for (name, entry) in services.iter_mut() {
            if let Some(service) = finished.remove(name) {
                entry.value = service;
            }
        }
    }
}

struct ExtendsResolver<'c, 'w, 'a> {
    services: &'c Mapping,
    resets: &'c Resets,
    work: &'c mut SetMerger<'w>,
    assembler: &'c mut Assembler<'a>,
}

impl ExtendsResolver<'_, '_, '_> {
    /// Resolves a service and all services of the document that it extends. The search is
    /// iterative, so that a long chain cannot exhaust the stack.
    fn follow(&mut self, name: &str, service: &Node, finished: &mut HashMap<String, Node>) {
        let mut links: Vec<ExtendsLink> = Vec::new();
        let mut passed: HashSet<(Option<String>, String)> = HashSet::new();
        let mut link = ExtendsLink {
            name: name.to_owned(),
            service: service.clone(),
            file: None,
        };
        let mut merged = loop {
            if link.file.is_none()
                && let Some(service) = finished.get(&link.name)
            {
                break service.clone();
            }
            let Some(extends) = link.service.get("extends") else {
                break link.service.clone();
            };
            let Some(next) = self.next(&link, extends, &links, &mut passed) else {
                break broken(&link.service);
            };
            links.push(std::mem::replace(&mut link, next));
        };
        if link.file.is_none() {
            finished.entry(link.name).or_insert_with(|| merged.clone());
        }
        for link in links.into_iter().rev() {
            let name = link.file.is_none().then(|| link.name.clone());
            merged = self.merge_link(link, merged);
            if let Some(name) = name {
                finished.insert(name, merged.clone());
            }
        }
    }

    /// Returns the service that a link extends. Reports an invalid `extends` and returns `None`.
    fn next(
        &mut self,
        link: &ExtendsLink,
        extends: &Node,
        links: &[ExtendsLink],
        passed: &mut HashSet<(Option<String>, String)>,
    ) -> Option<ExtendsLink> {
        let reference = self.reference(&link.name, extends)?;
        let file = match reference.file {
            Some(path) => Some(self.file(path)?),
            None => link.file.clone(),
        };
        let known = file.as_ref().map_or(self.services, |file| &file.services);
        let Some(entry) = known.get(reference.service) else {
            self.unknown(&link.name, &reference, file.as_deref(), known);
            return None;
        };
        if !matches!(entry.value.value, Value::Map(_) | Value::Null | Value::Invalid) {
            let message = format!(
                "the service `{}` must be a mapping, not {}",
                reference.service,
                entry.value.kind()
            );
            self.assembler.findings.error(message, &entry.value.place);
            return None;
        }
        // The same test for cycles as in docker compose: the service and the file name that it
        // refers to.
        let step = match reference.file.and_then(Node::as_text) {
            Some(path) => (Some(path.to_owned()), link.name.clone()),
            None => (None, shown(link)),
        };
        if !passed.insert(step) {
            self.report_cycle(links, link, reference.place);
            return None;
        }
        Some(ExtendsLink {
            name: reference.service.to_owned(),
            service: entry.value.clone(),
            file,
        })
    }

    fn merge_link(&mut self, link: ExtendsLink, mut merged: Node) -> Node {
        if merged.is_invalid() {
            return merged;
        }
        if !limits::count(&merged, &link.service.place, self.assembler.findings) {
            return broken(&link.service);
        }
        // An empty base service adds nothing. docker compose keeps `extends` in this case.
        if merged.is_null() {
            return link.service;
        }
        let resets = link.file.as_ref().map_or(self.resets, |file| &file.resets);
        resets.apply_to_definition("services", &link.name, &mut merged);
        let key = link.service.place.clone();
        merge::definition("services", &mut merged, link.service, self.assembler.findings);
        merged.place = key;
        if let Some(service) = merged.as_map_mut() {
            service.shift_remove("extends");
        }
        merged
    }

    fn reference<'n>(&mut self, name: &str, extends: &'n Node) -> Option<ExtendsTarget<'n>> {
        let found = match &extends.value {
            Value::Text(service) => Some((service.as_str(), &extends.place)),
            Value::Map(mapping) => mapping
                .get("service")
                .and_then(|entry| Some((entry.value.as_text()?, &entry.value.place))),
            _ => None,
        };
        let Some((service, place)) = found else {
            if !extends.is_invalid() {
                let message = format!("`extends` of the service `{name}` needs `service`");
                let hint = "write `extends: {service: NAME}`";
                self.assembler.findings.error_hint(message, &extends.place, hint);
            }
            return None;
        };
        let file = extends.get("file").filter(|file| !file.is_null());
        if let Some(file) = file
            && file.as_text().is_none()
        {
            let message = format!("`file` must be a string, not {}", file.kind());
            self.assembler.findings.error(message, &file.place);
            return None;
        }
        Some(ExtendsTarget { service, place, file })
    }

    /// Returns the file that `extends` refers to. Each file is loaded once per set.
    fn file(&mut self, named: &Node) -> Option<Rc<Extended>> {
        if self.assembler.refuses_remote(named) {
            return None;
        }
        let written = named.as_text().unwrap_or_default();
        let folder = self.work.set.folder.clone();
        let path = PathBuf::from(paths::normal(&folder.join(written).display().to_string()));
        if let Some(known) = self.work.extended.get(&path) {
            return known.clone();
        }
        let loaded = self.load(&path, &folder, named).map(Rc::new);
        self.work.extended.insert(path, loaded.clone());
        loaded
    }

    fn load(&mut self, path: &Path, folder: &Path, named: &Node) -> Option<Extended> {
        let documents = self.assembler.read(path, "extended from", &named.place)?;
        let (tree, resets) = self.assembler.extended_file(documents, self.work);
        let name = self.assembler.shown(path);
        let mut tree = match tree {
            Some(tree) if tree.get("services").is_some() => tree,
            _ => {
                let message = format!("the file `{name}` has no services");
                self.assembler.findings.error(message, &named.place);
                return None;
            }
        };
        let relative = paths::relative(folder, path.parent().unwrap_or(Path::new("/")));
        self.assembler.resolve_paths(&mut tree, &relative, self.work.set);
        let services = tree.get_mut("services")?;
        let found = services.kind();
        match std::mem::replace(&mut services.value, Value::Null) {
            Value::Map(services) => Some(Extended {
                services: *services,
                resets,
                name,
            }),
            Value::Invalid => None,
            _ => {
                let message = format!("`services` must be a mapping, not {found}");
                self.assembler.findings.error(message, &services.place);
                None
            }
        }
    }

    fn unknown(&mut self, name: &str, reference: &ExtendsTarget<'_>, file: Option<&Extended>, known: &Mapping) {
        let other = reference.service;
        let message = match file {
            Some(file) => format!(
                "the service `{name}` extends `{other}`, which is not in `{}`",
                file.name
            ),
            None => format!("the service `{name}` extends `{other}`, which is not in this file"),
        };
        let hint = nearest::hint(other, known.keys().map(String::as_str));
        self.assembler
            .findings
            .error_optional_hint(message, reference.place, hint);
    }

    fn report_cycle(&mut self, links: &[ExtendsLink], last: &ExtendsLink, place: &Place) {
        let mut steps: Vec<String> = links.iter().map(shown).collect();
        steps.push(shown(last));
        let message = format!("`extends` cycle: {}", steps.join(" → "));
        self.assembler.findings.error(message, place);
    }
}

/// Returns the name of a link for messages.
fn shown(link: &ExtendsLink) -> String {
    match &link.file {
        Some(file) => format!("{} ({})", link.name, file.name),
        None => link.name.clone(),
    }
}

/// Returns a service marked as invalid, so that later stages report nothing more about it.
fn broken(service: &Node) -> Node {
    Node::new(Value::Invalid, service.place.clone())
}

#[cfg(test)]
mod tests;
