//! Shows with small source trees what each check accepts and what it reports.

use crate::architecture::{Sources, imports, names, rules};

/// Returns a tree with these files below `src/`, and with empty parent modules where they are missing.
fn tree(files: &[(&str, &str)]) -> Sources {
    let mut sources = Sources::from([("src/lib.rs".to_owned(), String::new())]);
    for (file, text) in files {
        if let Some((folder, _)) = file.split_once('/') {
            sources.entry(format!("src/{folder}/mod.rs")).or_default();
        }
        sources.insert(format!("src/{file}"), (*text).to_owned());
    }
    sources
}

fn cycles(files: &[(&str, &str)]) -> String {
    let cycles = rules::cycles(&imports::between_files(&tree(files)), "src/deploy/");
    cycles.join("; ").replace("src/deploy/", "")
}

#[test]
fn every_form_of_import_closes_a_cycle() {
    let cases = [
        ("use super::a::A;", true),
        ("use crate::deploy::a;", true),
        ("use crate::{deploy::{c::C, a::{self as other},}, std};", true),
        ("use super::a::*;", true),
        ("use super::Exported;", true),
        ("use crate::deploy; fn f() { deploy::Exported::new() }", true),
        (
            "fn f<'a>(_: &'a str) { g('\"', '\\'', crate::deploy::a::f::<u8>()) }",
            true,
        ),
        ("mod tests { use super::super::a::A; }", true),
        ("mod tests { fn f() {} } use super::a::A;", true),
        ("use crate::deploy::*; fn f() { a::f() }", true),
        ("use super::c::C;", false),
        ("use other::a::A;", false),
        ("mod tests { use super::a::A; }", false),
        ("// super::a::A\n/* super::a::A */", false),
        (
            r##"const A: [&str; 2] = ["\" super::a::A", r#"" super::a::A"#];"##,
            false,
        ),
    ];
    for (text, is_cycle) in cases {
        let found = cycles(&[
            ("deploy/mod.rs", "pub use a::A as Exported;"),
            ("deploy/a.rs", "use super::b::B;"),
            ("deploy/b.rs", text),
            ("deploy/c.rs", ""),
        ]);
        assert_eq!(found, if is_cycle { "a.rs -> b.rs -> a.rs" } else { "" }, "{text}");
    }
}

#[test]
fn only_a_parent_may_form_a_cycle_with_its_children() {
    // The texts of `a.rs`, `a/x.rs`, `a/y.rs` and `b.rs`.
    let cases = [
        (["use x::X;", "use super::A;", "", ""], ""),
        (["use x::X;", "use super::y::Y;", "use super::A;", ""], ""),
        (
            ["", "use super::y::Y;", "use super::x::X;", ""],
            "a/x.rs -> a/y.rs -> a/x.rs",
        ),
        (
            ["use x::X;", "use crate::deploy::b::B;", "", "use super::a::A;"],
            "a.rs -> a/x.rs -> b.rs -> a.rs",
        ),
    ];
    for (texts, expected) in cases {
        let files = ["deploy/a.rs", "deploy/a/x.rs", "deploy/a/y.rs", "deploy/b.rs"];
        let files: Vec<_> = files.into_iter().zip(texts).collect();
        assert_eq!(cycles(&files), expected, "{texts:?}");
    }
}

#[test]
fn imports_upwards_are_reported() {
    let cases = [("cli", "ui", true), ("ui", "ui", true), ("ui", "cli", false)];
    for (from, to, is_allowed) in cases {
        let text = format!("use crate::{to}::b::B;");
        let sources = tree(&[(&format!("{from}/a.rs"), &text), (&format!("{to}/b.rs"), "")]);
        let found = rules::against_layers(&imports::between_files(&sources));
        let expected = (!is_allowed).then(|| format!("src/{from}/a.rs -> src/{to}/b.rs"));
        assert_eq!(found, Vec::from_iter(expected));
    }
}

#[test]
fn plurals_are_reported_only_in_the_same_folder() {
    let cases = [
        ("host.rs", "hosts.rs", 1),
        ("host.rs", "hosts/mod.rs", 1),
        ("batch.rs", "batches.rs", 1),
        ("policy.rs", "policies.rs", 1),
        ("a/host.rs", "b/hosts.rs", 0),
        ("host.rs", "host_paths.rs", 0),
    ];
    for (one, other, expected) in cases {
        let found = names::plural_siblings(&tree(&[(one, ""), (other, "")]));
        assert_eq!(found.len(), expected, "{one}, {other}");
    }
}

#[test]
fn long_names_are_reported_only_for_tests() {
    let cases = [
        ("#[test]", 60, 0),
        ("#[test]", 61, 1),
        ("#[tokio::test(start_paused = true)] #[ignore] async", 61, 1),
        ("#[test] fn short() {} #[cfg(test)]", 61, 0),
    ];
    for (before, length, expected) in cases {
        let text = format!("{before} fn {}() {{}}", "a".repeat(length));
        let found = names::long_test_names(&tree(&[("a.rs", &text)]));
        assert_eq!(found.len(), expected, "{text}");
    }
}
