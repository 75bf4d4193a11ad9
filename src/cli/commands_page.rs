//! Generates `docs/reference/commands.md` from the help texts, so that they are reviewed as text.

use clap::Command;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/commands.md");
const HEAD: &str = "# Commands

`make docs` generates this page from the help texts. `hoist COMMAND --help` prints the same text with
the global options, and `hoist man COMMAND` its manual page.
";

/// Appends the help of a command and of its subcommands. The global options are the same for all
/// commands, so only the first text has them.
fn describe(command: &mut Command, name: &str, page: &mut String) {
    let help = command.render_long_help().to_string();
    let own = match help.split_once("\nGlobal options:\n") {
        Some((own, global)) if name != "hoist" => {
            // Examples follow the options.
            let after = global.split_once("\n\n").filter(|(_, after)| !after.starts_with(' '));
            format!(
                "{own}{}",
                after.map_or(String::new(), |(_, after)| format!("\n{after}"))
            )
        }
        _ => help,
    };
    page.push_str(&format!("\n## {name}\n\n```text\n{}\n```\n", own.trim_end()));
    for subcommand in command
        .get_subcommands_mut()
        .filter(|command| command.get_name() != "help" && !command.is_hide_set())
    {
        describe(subcommand, &format!("{name} {}", subcommand.get_name()), page);
    }
}

/// Compares the page with the help texts. With `HOIST_WRITE_DOCS=1`, as `make docs` sets it, writes
/// the page.
#[test]
fn page_is_up_to_date() {
    let mut command = super::help::command().term_width(100);
    command.build();
    let mut fresh = HEAD.to_owned();
    describe(&mut command, "hoist", &mut fresh);
    if std::env::var_os("HOIST_WRITE_DOCS").is_some() {
        std::fs::write(PAGE, &fresh).expect("the page can be written");
    }
    let current = std::fs::read_to_string(PAGE).unwrap_or_default();
    assert!(
        current == fresh,
        "docs/reference/commands.md is out of date: run `make docs`"
    );
}
