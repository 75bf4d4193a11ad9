//! Lists the commands and options of Docker Compose that Hoist does not have, with the reasons.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ErrorKind};

/// A command, or some of its options.
pub struct UnsupportedUsage {
    pub command: &'static str,
    /// Empty means the whole command.
    pub options: &'static [&'static str],
    pub reason: &'static str,
    pub hint: &'static str,
}

/// All refusals. `docs/reference/differences.md` is generated from them.
pub const REFUSALS: &[UnsupportedUsage] = &[
    UnsupportedUsage {
        command: "bridge",
        options: &[],
        reason: "it converts projects for Kubernetes, and Hoist deploys to Docker Engines",
        hint: "run `docker compose bridge` on the same files",
    },
    UnsupportedUsage {
        command: "build",
        options: &["--builder"],
        reason: "Hoist uses the BuildKit of a Docker Engine, not the builders of Buildx",
        hint: "choose a host or a Docker context with `--on`, or build with `docker compose build`",
    },
    UnsupportedUsage {
        command: "publish",
        options: &[],
        reason: "Hoist reads Compose files from this machine, not from registries",
        hint: "run `docker compose publish` on the same files, or `hoist push` for the images",
    },
];

/// Returns the refusal of a command or of one of its options.
pub fn find(command: &str, option: Option<&str>) -> Option<&'static UnsupportedUsage> {
    let covers = |options: &[&str]| options.is_empty() || option.is_some_and(|option| options.contains(&option));
    REFUSALS
        .iter()
        .find(|refusal| refusal.command == command && covers(refusal.options))
}

/// Replaces the error about an unknown word with the reason, if Docker Compose knows the word.
pub(super) fn explain(root: &Command, words: &[OsString], error: clap::Error) -> clap::Error {
    let context_value = |kind| error.get(kind).map(ToString::to_string);
    let (command, option) = match error.kind() {
        ErrorKind::InvalidSubcommand => (context_value(ContextKind::InvalidSubcommand), None),
        ErrorKind::UnknownArgument => {
            let matches = root
                .clone()
                .ignore_errors(true)
                .try_get_matches_from(words)
                .unwrap_or_default();
            (
                matches.subcommand_name().map(str::to_owned),
                context_value(ContextKind::InvalidArg),
            )
        }
        _ => return error,
    };
    let Some(UnsupportedUsage {
        command, reason, hint, ..
    }) = command.and_then(|command| find(&command, option.as_deref()))
    else {
        return error;
    };
    let option = option.map(|option| format!(" {option}")).unwrap_or_default();
    clap::Error::raw(
        error.kind(),
        format!("`{command}{option}` is not supported: {reason}\n  hint: {hint}\n"),
    )
}
