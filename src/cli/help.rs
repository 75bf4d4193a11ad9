//! Arranges the help: commands in groups, and options with the commands that use them.
//!
//! The result only renders help. The command line is parsed without it, so every global option works
//! with every command.

use clap::{Command, CommandFactory};

use super::Arguments;
use crate::ui::text;

const WIDTH: usize = 80;

/// The title of each group, its everyday commands, and those that `-h` only names.
const GROUPS: [(&str, &str, &str); 7] = [
    (
        "Deploy",
        "init up plan scale down",
        "start stop restart create kill pause unpause rm build pull push watch",
    ),
    (
        "Observe",
        "status ps logs ui",
        "traffic jobs doctor monitor stats top events port images ls wait",
    ),
    (
        "Work in containers",
        "exec run",
        "cp forward attach debug export commit",
    ),
    (
        "Upgrade",
        "upgrade rollback",
        "promote confirm cancel resume history diff",
    ),
    ("Hosts", "hosts", "volumes image rebalance context"),
    (
        "Protect",
        "backup save ci",
        "viewer restore notify recover drill pki audit unlock",
    ),
    ("Other", "config", "import completion man version help"),
];

/// The global options that only some commands use, with those commands.
const SCOPES: [(&str, &str); 7] = [
    ("strict all_resources", "up,plan,create,config"),
    ("compatibility", "up,plan,create,scale,run,build,config"),
    (
        "yes",
        "up,down,create,scale,rm,promote,upgrade,rollback,restore,recover,hosts up,hosts drain,hosts patch,hosts rm,\
         pki migrate,volumes move,backup restore",
    ),
    (
        "parallel",
        "up,down,create,scale,start,stop,restart,build,pull,push,upgrade,rollback,restore",
    ),
    (
        "no_relay",
        "up,create,scale,watch,promote,upgrade,rollback,restore,image push",
    ),
    ("adopt", "up,restore,hosts up,hosts trust,pki rotate,pki migrate"),
    (
        "accept_new_host_keys ssh_timeout",
        "up,plan,promote,restore,recover,doctor,hosts up,hosts ssh,hosts trust,hosts patch",
    ),
];

/// The commands that change nothing. The help of all others shows `--dry-run`.
const READING: &str = "wait,status,ps,top,stats,traffic,events,port,images,ls,logs,image ls,hosts ls,hosts survive,\
    pki status,volumes ls,diff,audit,jobs ls,backup ls,viewer ls,plan,config,completion,version";

/// The global options that only `--help` shows.
const RARE: [&str; 6] = [
    "project_directory",
    "env_files",
    "profiles",
    "progress",
    "ansi",
    "log_file",
];

/// Returns the commands as the help and the manual pages show them.
pub fn command() -> Command {
    let mut root = Arguments::command();
    let mut changing = paths(&root);
    changing.retain(|path| !READING.split(',').any(|own| own == path));
    for (options, users) in SCOPES.into_iter().chain([("dry_run", &*changing.join(","))]) {
        for id in options.split(' ') {
            let option = root
                .get_arguments()
                .find(|option| option.get_id() == id)
                .expect("a global option");
            let option = option.clone().global(false).help_heading(None).display_order(900);
            root = users
                .split(',')
                .fold(root, |root, path| with_option(root, path, &option));
            root = root.mut_arg(id, |option| option.hide(true));
        }
    }
    root = RARE
        .iter()
        .fold(root, |root, id| root.mut_arg(id, |option| option.hide_short_help(true)));
    let (short, long) = (groups(&root, false), groups(&root, true));
    let heading = heading(&root, "Global options");
    let template =
        format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{{before-help}}{heading}\n{{options}}{{after-help}}");
    root.before_help(short).before_long_help(long).help_template(template)
}

/// Returns the commands that have no subcommands, such as `up` and `hosts rm`.
fn paths(parent: &Command) -> Vec<String> {
    let of_one = |one: &Command| match one.has_subcommands() {
        true => Vec::from_iter(paths(one).iter().map(|rest| format!("{} {rest}", one.get_name()))),
        false => vec![one.get_name().to_owned()],
    };
    parent.get_subcommands().flat_map(of_one).collect()
}

fn with_option(command: Command, path: &str, option: &clap::Arg) -> Command {
    let (name, rest) = path.split_once(' ').unwrap_or((path, ""));
    if !name.is_empty() {
        assert!(command.find_subcommand(name).is_some(), "no command `{name}`");
        // `mut_subcommand` would change the order.
        command.mut_subcommands(|one| {
            if one.get_name() == name {
                with_option(one, rest, option)
            } else {
                one
            }
        })
    } else if command.get_arguments().any(|own| own.get_long() == option.get_long()) {
        command
    } else {
        command.arg(option)
    }
}

fn heading(root: &Command, title: &str) -> String {
    let style = root.get_styles().get_header();
    format!("{style}{title}:{style:#}")
}

fn groups(root: &Command, describes_all: bool) -> String {
    let literal = root.get_styles().get_literal();
    let row = |name: &str, about: &str| {
        let lines = text::wrap(about, WIDTH - 14).join(&format!("\n{:14}", ""));
        format!("\n  {literal}{name:12}{literal:#}{lines}")
    };
    let described = |name: &str| match root.find_subcommand(name).and_then(Command::get_about) {
        Some(about) => row(name, &about.to_string()),
        None => row(name, "Print the help of a command"),
    };
    let group = |(title, everyday, others): (&str, &str, &str)| {
        let rest = if describes_all {
            others.split(' ').map(described).collect()
        } else {
            row("", &format!("Also: {}", others.replace(' ', ", ")))
        };
        heading(root, title) + &String::from_iter(everyday.split(' ').map(described)) + &rest
    };
    GROUPS.map(group).join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn help(line: &str) -> String {
        command()
            .term_width(WIDTH)
            .try_get_matches_from(line.split(' '))
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn each_command_is_in_one_group() {
        let mut root = command();
        root.build();
        let mut names = Vec::from_iter(
            root.get_subcommands()
                .filter(|one| !one.is_hide_set())
                .map(Command::get_name),
        );
        let mut grouped = Vec::from_iter(
            GROUPS
                .iter()
                .flat_map(|(_, first, rest)| first.split(' ').chain(rest.split(' '))),
        );
        names.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, names);
    }

    #[test]
    fn short_help_fits_60_lines_of_80_columns() {
        let short = help("hoist -h");
        assert!(
            short.lines().count() <= 60 && short.lines().all(|line| line.len() <= WIDTH),
            "{short}"
        );
    }

    #[test]
    fn each_option_has_one_name_in_the_help_and_keeps_its_others() {
        for command in [
            "hosts rm",
            "hosts down",
            "restore",
            "backup restore",
            "pki rotate",
            "unlock",
        ] {
            assert!(
                help(&format!("hoist {command} -h")).contains("  --dry-run"),
                "{command}"
            );
        }
        assert!(!help("hoist ps --help").contains("--dry-run"));
        for (command, twin, value) in [
            ("up", "--confirm-upgrade", ""),
            ("up", "--rollback", ""),
            ("upgrade a b", "--timeout", "90s"),
            ("hosts drain a", "--timeout", "90"),
            ("hosts rm a", "-t", "90"),
            ("hosts patch --os", "--timeout", "90"),
        ] {
            assert!(
                !help(&format!("hoist {command} --help")).contains(&format!("  {twin}")),
                "{twin}"
            );
            let line = format!("hoist {command} {twin} {value}");
            Arguments::command()
                .try_get_matches_from(line.split_whitespace())
                .unwrap();
        }
        for line in [
            "hoist up -dy --wait-timeout 90",
            "hoist down -vy --wait-timeout 1m30s",
            "hoist hosts drain a --yes --wait-timeout 2m --ssh-timeout 30",
            "hoist upgrade a b --wait-timeout 90",
            "hoist status --format table",
            "hoist ps --format text",
        ] {
            Arguments::command().try_get_matches_from(line.split(' ')).unwrap();
        }
    }

    #[test]
    fn option_stands_with_its_commands_and_works_with_all() {
        let shows = ["hoist --help", "hoist ps --help", "hoist up -h", "hoist pki rotate -h"]
            .map(|line| help(line).contains("  --adopt"));
        assert_eq!(shows, [false, false, true, true]);
        assert!(
            Arguments::command()
                .try_get_matches_from(["hoist", "ps", "--adopt"])
                .is_ok()
        );
    }
}
