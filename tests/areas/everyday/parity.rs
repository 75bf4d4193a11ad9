//! Walks the help of Docker Compose, and checks that Hoist has or refuses each command and option.
//! With `HOIST_WRITE_DOCS=1`, writes the table of `docs/reference/differences.md`.

use clap::{Command, CommandFactory};
use hoist::cli::{Arguments, refusals};
use hoist_test_support::{Project, run};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/differences.md");
const HEAD: &str = "| command | options that Hoist has | refused |\n|---|---|---|\n";

/// An option of Docker Compose.
struct Flag {
    long: String,
    short: Option<char>,
    takes_value: bool,
}

fn help(project: &Project, command: Option<&str>) -> String {
    let words: Vec<&str> = command.into_iter().chain(["--help"]).collect();
    run(&mut crate::shared::one_engine::docker_compose(project, &words))
        .succeeds()
        .stdout
        .clone()
}

/// Reads lines such as `  -t, --timeout int   Text`.
fn flags(help: &str) -> Vec<Flag> {
    let flags = help.lines().filter_map(|line| {
        let mut words = line.get(6..)?.strip_prefix("--")?.split("  ").next()?.split(' ');
        Some(Flag {
            long: words.next()?.to_owned(),
            short: line.chars().nth(3).filter(char::is_ascii_alphabetic),
            takes_value: words.next().is_some(),
        })
    });
    flags.collect()
}

fn has(command: &Command, flag: &Flag) -> bool {
    command.get_arguments().any(|own| {
        let mut names = own
            .get_all_aliases()
            .unwrap_or_default()
            .into_iter()
            .chain(own.get_long());
        names.any(|name| name == flag.long)
            && flag.short.is_none_or(|short| own.get_short() == Some(short))
            && match flag.takes_value {
                true => own.get_action().takes_values(),
                false => !own.get_action().takes_values() || own.is_require_equals_set(),
            }
    })
}

/// Returns the reason that the program itself gives.
fn refusal(project: &Project, command: &str, option: Option<&str>) -> Option<&'static str> {
    let reason = refusals::find(command, option)?.reason;
    let words: Vec<&str> = [command].into_iter().chain(option).collect();
    let printed = project.stderr_of(2, &words);
    assert!(
        printed.contains(reason) && printed.contains(&words.join(" ")),
        "{printed}"
    );
    Some(reason)
}

#[test]
fn every_command_and_option_is_present_or_refused() {
    let project = crate::shared::one_engine::project("parity", "");
    let mut root = Arguments::command();
    root.build();
    let overview = help(&project, None);
    let listed = overview.split_once("Commands:\n").unwrap().1.lines();
    let commands: Vec<&str> = listed
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next())
        .collect();
    assert_eq!(commands.len(), 35, "{overview}");

    let (mut table, mut missing) = (HEAD.to_owned(), Vec::new());
    for command in [None].into_iter().chain(commands.into_iter().map(Some)) {
        let name = command.unwrap_or("hoist");
        let Some(own) = command.map_or(Some(&root), |command| root.find_subcommand(command)) else {
            match refusal(&project, name, None) {
                Some(reason) => table += &format!("| `{name}` | | the command: {reason} |\n"),
                None => missing.push(name.to_owned()),
            }
            continue;
        };
        let (mut present, mut refused) = (Vec::new(), indexmap::IndexMap::<_, String>::new());
        for flag in flags(&help(&project, command)) {
            let long = format!("--{}", flag.long);
            match refusal(&project, name, Some(&long)) {
                Some(reason) => *refused.entry(reason).or_default() += &format!(" `{long}`"),
                None if has(own, &flag) => present.push(format!("`{long}`")),
                None => missing.push(format!("{name} {long}")),
            }
        }
        let refused: Vec<String> = refused
            .iter()
            .map(|(reason, flags)| format!("{flags}: {reason}"))
            .collect();
        table += &format!("| `{name}` | {} |{} |\n", present.join(" "), refused.join(";"));
    }
    assert!(missing.is_empty(), "neither present nor refused: {missing:#?}");

    let page = std::fs::read_to_string(PAGE).unwrap();
    let fresh = page.split(HEAD).next().unwrap().to_owned() + &table;
    match std::env::var_os("HOIST_WRITE_DOCS") {
        Some(_) => std::fs::write(PAGE, fresh).unwrap(),
        None => assert!(
            page == fresh,
            "docs/reference/differences.md is out of date: run `make parity-table`"
        ),
    }
}
