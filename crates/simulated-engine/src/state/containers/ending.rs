//! Decides how a command ends, from its words. No command really runs.

use std::path::Path;

use jiff::SignedDuration;

/// Returns the exit code of a command that ends by itself; `None` if it runs until it is stopped.
///
/// These commands end: `true`, `false`, `echo`, `printf`, `test`, and a shell whose script ends with
/// one of them or with `exit`. A list of backups finds no repository.
pub(super) fn exit_code<'a>(command: impl IntoIterator<Item = &'a str>) -> Option<i64> {
    let words: Vec<&str> = command.into_iter().collect();
    let program = words
        .first()
        .map(|path| Path::new(path).file_name().unwrap_or_default())?;
    match (program.to_str()?, words.as_slice()) {
        ("sh", [.., "hoist-list", _]) => Some(10),
        ("true" | "echo" | "printf" | "test", _) => Some(0),
        ("false", _) => Some(1),
        ("exit", [_, code, ..]) => Some(code.parse().unwrap_or(2)),
        ("exit", _) => Some(0),
        ("sh" | "bash" | "ash", [_, option, script, ..]) if option.starts_with('-') && option.ends_with('c') => {
            // The result of a script with several `exit` commands depends on its commands.
            if script.matches("exit ").count() > 1 {
                return None;
            }
            let last = script.split([';', '\n']).flat_map(|part| part.split("&&"));
            let last = last.map(str::trim).filter(|part| !part.is_empty()).last()?;
            exit_code(last.split_whitespace())
        }
        _ => None,
    }
}

/// Returns how long the `sleep` commands of a shell script take together.
pub(super) fn sleep_time<'a>(command: impl IntoIterator<Item = &'a str>) -> SignedDuration {
    let parts = command.into_iter().flat_map(|word| word.split([';', '\n', '&']));
    let seconds = parts.filter_map(|part| part.trim().strip_prefix("sleep ")?.parse().ok());
    let durations = seconds.filter_map(|seconds| SignedDuration::try_from_secs_f64(seconds).ok());
    durations.fold(SignedDuration::ZERO, SignedDuration::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::exit_code;

    #[test]
    fn only_certain_commands_end_by_themselves() {
        assert_eq!(exit_code(["/bin/true"]), Some(0));
        assert_eq!(exit_code(["sh", "-c", "echo migrated; exit 3"]), Some(3));
        assert_eq!(exit_code(["sh", "-ec", "echo a && false"]), Some(1));
        assert_eq!(exit_code(["sh", "-c", "exit 1; sleep 600"]), None);
        assert_eq!(exit_code(["sh", "-c", "test -e a && exit 0; exit 1"]), None);
        assert_eq!(exit_code(["httpd", "-f"]), None);
        assert_eq!(exit_code(["sh"]), None);
    }
}
