//! Finds import cycles, and imports that contradict the layers.

use std::collections::{BTreeSet, VecDeque};

use crate::architecture::imports::{Imports, module_of};

/// The modules of `src/`, from the lowest layer to the highest. The layers below them are crates,
/// whose manifests say what they may use.
const LAYERS: [&[&str]; 4] = [
    &["ui", "open_files"],
    &["cli", "commands"],
    &["public_paths"],
    &["main"],
];

/// Returns the imports that lead to a higher layer.
pub fn against_layers(imports: &Imports) -> Vec<String> {
    let layer = |module| {
        let layer = LAYERS.iter().position(|names| names.contains(&module));
        layer.unwrap_or_else(|| panic!("add `{module}` to `LAYERS` and to docs/internals/architecture.md"))
    };
    let is_allowed = |&(from, to): &(_, _)| match (module_of(from).first(), module_of(to).first()) {
        (Some(&from), Some(&to)) => layer(from) >= layer(to),
        _ => true,
    };
    let refused = pairs(imports).filter(|pair| !is_allowed(pair));
    refused.map(|(from, to)| format!("{from} -> {to}")).collect()
}

/// The folders and top files of `crates/deploy/src/`, from the lowest to the highest.
const IN_DEPLOY: &str = "event timing polling holder error operator controller_program state builders step_context \
    wait steps data pool lock hosts session pipeline commands lib";

/// Returns the imports of that crate that lead to a higher folder.
pub fn upward_in_deploy(imports: &Imports) -> Vec<String> {
    let rank = |file: &str| {
        let name = file.split(['/', '.']).nth(3).unwrap();
        IN_DEPLOY
            .split(' ')
            .position(|own| own == name)
            .unwrap_or_else(|| panic!("add `{name}` to `IN_DEPLOY`"))
    };
    // Each change needs the value in this file, and only its parent may make one.
    let upward = pairs(imports).filter(|(from, to)| rank(from) < rank(to) && !to.ends_with("lock/held.rs"));
    upward.map(|(from, to)| format!("{from} -> {to}")).collect()
}

/// Returns the import cycles with a file in `folder`.
///
/// A module and its children may use each other. A cycle is therefore allowed if one of its files is
/// the parent or an ancestor of all the others.
pub fn cycles(imports: &Imports, folder: &str) -> Vec<String> {
    let mut cycles = BTreeSet::new();
    for (from, to) in pairs(imports).filter(|(from, _)| from.starts_with(folder)) {
        let (one, other) = (module_of(from), module_of(to));
        let contains_both = |file: &str| one.starts_with(&module_of(file)) && other.starts_with(&module_of(file));
        if let Some(mut cycle) = shortest_chain(imports, to, from, contains_both) {
            let first = (0..cycle.len()).min_by_key(|index| cycle[*index]).unwrap();
            cycle.rotate_left(first);
            cycle.push(cycle[0]);
            cycles.insert(cycle.join(" -> "));
        }
    }
    cycles.into_iter().collect()
}

fn pairs<'a>(imports: &Imports<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    imports
        .iter()
        .flat_map(|(from, used)| used.iter().map(move |to| (*from, *to)))
}

/// Returns the shortest chain of imports from one file to another, without excluded files.
fn shortest_chain<'a>(
    imports: &Imports<'a>,
    start: &'a str,
    end: &str,
    is_excluded: impl Fn(&str) -> bool,
) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::new();
    let mut chains = VecDeque::from([vec![start]]);
    while let Some(chain) = chains.pop_front() {
        let last = chain[chain.len() - 1];
        if !seen.insert(last) || is_excluded(last) {
            continue;
        }
        if last == end {
            return Some(chain);
        }
        chains.extend(imports[last].iter().map(|next| [&chain[..], &[next]].concat()));
    }
    None
}
