//! Implements `hoist man`.

use std::path::PathBuf;

use clap::Args;
use clap_mangen::Man;

use crate::cli::error::CliError;
use crate::cli::help;
use crate::ui::output::Output;

/// Print the manual page of a command.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hoist man up | man -l -                          show the page of `hoist up`
  hoist man --directory ~/.local/share/man/man1    install all pages")]
pub struct ManArguments {
    /// Command, such as `up` or `hosts ls`
    #[arg(value_name = "COMMAND", conflicts_with = "directory")]
    command: Vec<String>,
    /// Write the pages of all commands to this folder
    #[arg(long, value_name = "PATH")]
    directory: Option<PathBuf>,
}

/// Prints one page, or writes all.
pub fn man(arguments: ManArguments, is_dry_run: bool, output: &Output) -> Result<(), CliError> {
    let mut command = without_help(help::command());
    command.build();
    if let Some(directory) = arguments.directory {
        if is_dry_run {
            return crate::cli::dry_run::show(
                [format!("+ a page for each command in {}", directory.display())],
                output,
            );
        }
        return std::fs::create_dir_all(&directory)
            .and_then(|()| clap_mangen::generate_to(command, &directory))
            .map_err(CliError::unwritable(&directory));
    }
    for name in &arguments.command {
        let Some(found) = command.find_subcommand(name) else {
            return Err(CliError::Usage {
                message: format!("no command `{}`", arguments.command.join(" ")),
                hint: Some("run `hoist --help` to list the commands".to_owned()),
            });
        };
        command = found.clone();
    }
    let mut page = Vec::new();
    Man::new(command).render(&mut page).expect("a vector accepts all bytes");
    output.data(&String::from_utf8_lossy(&page));
    Ok(())
}

/// Removes the `help` commands, which would repeat every page under another name.
fn without_help(command: clap::Command) -> clap::Command {
    command.disable_help_subcommand(true).mut_subcommands(without_help)
}
