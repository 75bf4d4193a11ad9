//! Accepts global options before or after the command.
//!
//! A command's own option wins: `logs -f` follows, and `run -p` publishes a port. clap cannot
//! express this, so global options move to the front before it parses the words.

use std::ffi::OsString;

use clap::{Arg, Command};

/// Returns the words with all global options before the command. The first word is the program.
pub fn with_globals_first(root: &Command, words: Vec<OsString>) -> Vec<OsString> {
    let mut words = words.into_iter().peekable();
    let mut globals: Vec<OsString> = words.next().into_iter().collect();
    let mut rest = Vec::new();
    let mut command: Option<&Command> = None;
    while let Some(word) = words.next() {
        let text = word.to_string_lossy().into_owned();
        if text == "--" {
            rest.push(word);
            break;
        }
        if text == "-" || !text.starts_with('-') {
            rest.push(word);
            let current = command.unwrap_or(root);
            match current.find_subcommand(&text) {
                Some(found) => command = Some(found),
                // The remaining words are those of another program, as in `exec web ls -f`.
                None if current.get_positionals().any(Arg::is_trailing_var_arg_set) => break,
                None => {}
            }
            continue;
        }
        let takes_policy = |option: &Arg| option.get_long() == Some("pull") && option.is_require_equals_set();
        if text == "--pull"
            && command.is_some_and(|command| command.get_arguments().any(takes_policy))
            && let Some(policy) = words.next_if(super::options::images::is_pull_policy)
        {
            rest.push(format!("--pull={}", policy.display()).into());
            continue;
        }
        let own = command.and_then(|command| next_word(command, root, &text));
        let (list, next) = match (own, next_word(root, root, &text)) {
            (None, Some(next)) => (&mut globals, next),
            (own, _) => (&mut rest, own.unwrap_or(NextWord::Other)),
        };
        let value = words.next_if(|value| match next {
            NextWord::Value => true,
            NextWord::OptionalValue => !value.to_string_lossy().starts_with('-'),
            NextWord::Other => false,
        });
        let is_missing = next == NextWord::Value && value.is_none();
        list.push(word);
        list.extend(value);
        if is_missing && own.is_none() {
            // The command must not become the value.
            return globals;
        }
    }
    globals.into_iter().chain(rest).chain(words).collect()
}

/// The meaning of the word after an option.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NextWord {
    Value,
    OptionalValue,
    Other,
}

/// Returns `None` if `word` is not an option of the command.
fn next_word(command: &Command, root: &Command, word: &str) -> Option<NextWord> {
    let after = |option: &Arg, has_value: bool| {
        if has_value || !option.get_action().takes_values() || option.is_require_equals_set() {
            NextWord::Other
        } else if option.get_num_args().is_some_and(|range| range.min_values() == 0) {
            NextWord::OptionalValue
        } else {
            NextWord::Value
        }
    };
    if let Some(long) = word.strip_prefix("--") {
        let name = long.split('=').next()?;
        let is_named = |option: &&Arg| {
            option.get_long() == Some(name) || option.get_all_aliases().is_some_and(|all| all.contains(&name))
        };
        return Some(after(command.get_arguments().find(is_named)?, long.contains('=')));
    }
    let mut letters = word.chars().skip(1);
    while let Some(letter) = letters.next() {
        // In `down -vy`, the global `-y` must not make `-v` global too.
        let option = command
            .get_arguments()
            .chain(root.get_arguments().filter(|option| option.is_global_set()))
            .find(|option| option.get_short() == Some(letter))?;
        if option.get_action().takes_values() && !option.is_require_equals_set() {
            return Some(after(option, letters.next().is_some()));
        }
        if letters.clone().next() == Some('=') {
            break;
        }
    }
    Some(NextWord::Other)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn global_letter_joins_those_of_a_command() {
        let root = crate::cli::Arguments::command();
        for (line, own) in [
            ("hoist down -vy", "volumes"),
            ("hoist down -yv", "volumes"),
            ("hoist rm -fy", "force"),
        ] {
            let words = super::with_globals_first(&root, line.split(' ').map(Into::into).collect());
            let matches = root.clone().try_get_matches_from(words).unwrap();
            assert!(
                matches.get_flag("yes") && matches.subcommand().unwrap().1.get_flag(own),
                "{line}"
            );
        }
    }
}
