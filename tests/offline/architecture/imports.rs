//! Finds out which files of a crate use which other files.
//!
//! A file uses another one if a `use` declaration or a path in its code leads to an item that the
//! other file defines. Re-exports are followed. Method calls have no path, so they are not seen.

use std::collections::{BTreeMap, BTreeSet};

use crate::architecture::{Sources, tokens};

/// The files that each file uses.
pub type Imports<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// The segments of a path. The path of a module starts below `crate`.
type Path<'a> = Vec<&'a str>;

/// A file, or a `mod` block in it.
#[derive(Default)]
struct Module<'a> {
    file: &'a str,
    /// The paths of `use` declarations, by the name that they introduce.
    names: BTreeMap<&'a str, Path<'a>>,
    /// The paths of `use` declarations that end with `*`.
    globs: Vec<Path<'a>>,
    /// All paths, in declarations and in code.
    paths: Vec<Path<'a>>,
}

#[derive(Default)]
struct Crate<'a> {
    modules: BTreeMap<Path<'a>, Module<'a>>,
}

/// What a path leads to.
enum Target<'a> {
    Module(Path<'a>),
    /// An item that this module defines.
    ItemOf(Path<'a>),
}

pub fn between_files(sources: &Sources) -> Imports<'_> {
    let mut all = Crate::default();
    for (file, text) in sources {
        all.add_file(file, &tokens::of(text));
    }
    let mut imports = Imports::new();
    for (name, module) in &all.modules {
        let targets = module.paths.iter().filter_map(|path| all.resolve(name, path));
        let files = targets.map(|(Target::Module(name) | Target::ItemOf(name))| all.modules[&name].file);
        let others = files.filter(|file| *file != module.file);
        imports.entry(module.file).or_default().extend(others);
    }
    imports
}

/// Returns the path of the module that a file of `src/` contains.
pub fn module_of(file: &str) -> Path<'_> {
    let (_, below_src) = file.split_once("src/").unwrap();
    let segments = below_src.trim_end_matches(".rs").split('/');
    segments.filter(|name| !matches!(*name, "mod" | "lib")).collect()
}

impl<'a> Crate<'a> {
    fn add_file(&mut self, file: &'a str, mut rest: &[&'a str]) {
        let mut name = module_of(file);
        // For each open brace, whether it starts a module.
        let mut braces = Vec::new();
        loop {
            let module = self.modules.entry(name.clone()).or_default();
            module.file = file;
            rest = match rest {
                [] => return,
                ["mod", inner, "{", rest @ ..] => {
                    name.push(inner);
                    braces.push(true);
                    rest
                }
                ["{", rest @ ..] => {
                    braces.push(false);
                    rest
                }
                ["}", rest @ ..] => {
                    if braces.pop().unwrap_or_else(|| panic!("{file} has unbalanced braces")) {
                        name.pop();
                    }
                    rest
                }
                // The path of a visibility is not an import.
                ["pub", "(", "in", rest @ ..] => split_path(rest).1,
                ["use", rest @ ..] => module.add_use_tree(&[], rest),
                [first, "::", ..] if tokens::is_word(first) => {
                    let (path, rest) = split_path(rest);
                    module.paths.push(path);
                    rest
                }
                [_, rest @ ..] => rest,
            };
        }
    }

    /// Follows a path that is written in the module `from`. Returns `None` for other crates.
    fn resolve(&self, from: &[&'a str], path: &[&'a str]) -> Option<Target<'a>> {
        let mut target = Target::Module(from.to_vec());
        for (index, segment) in path.iter().enumerate() {
            let Target::Module(module) = &target else { break };
            target = match *segment {
                "crate" => Target::Module(Vec::new()),
                "self" => continue,
                "super" => Target::Module(module.split_last()?.1.to_vec()),
                name if self.declares(module, name) => self.follow(module, name)?,
                name if index == 0 => self.through_globs(module, name)?,
                _ => Target::ItemOf(module.clone()),
            };
        }
        Some(target)
    }

    /// Returns whether a module has a child or an import with this name.
    fn declares(&self, module: &[&'a str], name: &'a str) -> bool {
        self.modules.contains_key(&[module, &[name]].concat()) || self.modules[module].names.contains_key(name)
    }

    /// Follows a name that a module declares.
    fn follow(&self, module: &[&'a str], name: &'a str) -> Option<Target<'a>> {
        let child = [module, &[name]].concat();
        if self.modules.contains_key(&child) {
            return Some(Target::Module(child));
        }
        // `use retry::retry;` starts with another crate, not with the name that it introduces.
        let path = self.modules[module].names.get(name).filter(|path| path[0] != name)?;
        self.resolve(module, path)
    }

    /// Follows a name that a module gets from a declaration such as `use super::*;`.
    fn through_globs(&self, module: &[&'a str], name: &'a str) -> Option<Target<'a>> {
        let globs = self.modules[module].globs.iter();
        let mut own = globs.filter(|glob| matches!(glob[0], "crate" | "super"));
        own.find_map(|glob| match self.resolve(module, glob)? {
            Target::Module(other) => self.follow(&other, name),
            Target::ItemOf(_) => None,
        })
    }
}

impl<'a> Module<'a> {
    /// Adds the paths of a tree such as `a::{self, b as c, d::*}`, and returns the tokens after it.
    fn add_use_tree<'t>(&mut self, prefix: &[&'a str], tokens: &'t [&'a str]) -> &'t [&'a str] {
        let (own, rest) = split_path(tokens);
        let mut path = [prefix, &own].concat();
        if own == ["self"] && !prefix.is_empty() {
            path.pop();
        }
        let Some(&last) = path.last() else { return rest };
        let (name, rest) = match rest {
            ["::", "{", ..] => {
                let mut rest = &rest[1..];
                while !matches!(rest, ["}", ..] | [",", "}", ..]) {
                    rest = self.add_use_tree(&path, &rest[1..]);
                }
                return &rest[if rest[0] == "," { 2 } else { 1 }..];
            }
            ["::", "*", rest @ ..] | ["*", rest @ ..] => {
                self.globs.push(path.clone());
                ("*", rest)
            }
            ["as", name, rest @ ..] => (*name, rest),
            _ => (last, rest),
        };
        self.names.insert(name, path.clone());
        self.paths.push(path);
        rest
    }
}

/// Returns the path at the start of `tokens`, and the tokens after it.
fn split_path<'a, 't>(tokens: &'t [&'a str]) -> (Path<'a>, &'t [&'a str]) {
    let (mut path, mut rest) = match tokens {
        [first, rest @ ..] if tokens::is_word(first) => (vec![*first], rest),
        _ => return (Vec::new(), tokens),
    };
    while let ["::", next, after @ ..] = rest
        && tokens::is_word(next)
    {
        path.push(next);
        rest = after;
    }
    (path, rest)
}
