//! Finds names of files and tests that are hard to tell apart or to read.

use std::collections::BTreeSet;

use crate::architecture::{Sources, tokens};

const LONGEST_TEST_NAME: usize = 60;

/// Returns the modules of one folder whose names differ only by a plural.
pub fn plural_siblings(sources: &Sources) -> Vec<String> {
    let modules: BTreeSet<&str> = sources
        .keys()
        .map(|file| file.trim_end_matches(".rs").trim_end_matches("/mod"))
        .collect();
    let mut pairs = Vec::new();
    for module in &modules {
        let with_ies = module.strip_suffix('y').map(|stem| format!("{stem}ies"));
        let plurals = [format!("{module}s"), format!("{module}es")]
            .into_iter()
            .chain(with_ies);
        let existing = plurals.filter(|plural| modules.contains(plural.as_str()));
        pairs.extend(existing.map(|plural| format!("{module}, {plural}")));
    }
    pairs
}

/// Returns the test functions whose names are too long, with their files.
pub fn long_test_names(sources: &Sources) -> Vec<String> {
    let mut names = Vec::new();
    for (file, text) in sources {
        let mut is_test = false;
        for window in tokens::of(text).windows(4) {
            match window {
                ["#", "[", "test", "]"] | ["[", "tokio", "::", "test"] => is_test = true,
                ["fn", name, ..] if is_test => {
                    is_test = false;
                    if name.len() > LONGEST_TEST_NAME {
                        names.push(format!("{file}: {name}"));
                    }
                }
                _ => {}
            }
        }
    }
    names
}
