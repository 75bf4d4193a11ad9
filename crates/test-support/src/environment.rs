//! Gives the programs that tests start a defined environment, so that results do not depend on the
//! settings of the user who runs the tests.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

/// The only variables that programs inherit.
///
/// The installation of Docker on hosts needs none: the package sources are part of the base images.
const INHERITED: [&str; 2] = [
    // `hoist` starts `ssh` and `ssh-keygen`.
    "PATH", // Tests create their own folders there, too.
    "TMPDIR",
];

/// Language, time zone and terminal: plain English text of 100 columns without colours.
const FIXED: [(&str, &str); 5] = [
    ("COLUMNS", "100"),
    ("LANG", "C.UTF-8"),
    ("NO_COLOR", "1"),
    ("TERM", "dumb"),
    ("TZ", "UTC"),
];

/// Creates the folder of a new user, for [`isolate`].
pub fn user_folder() -> TempDir {
    // On macOS, the path has a symbolic link, and programs print it resolved.
    let parent = std::env::temp_dir().canonicalize().unwrap();
    // Hoist creates sockets in this folder, and the path of a socket must be short.
    let folder = tempfile::Builder::new().prefix("hoist-").tempdir_in(parent).unwrap();
    for part in ["home", "run"] {
        std::fs::create_dir(folder.path().join(part)).unwrap();
    }
    folder
}

/// Replaces the environment of a command by a defined one. Call this before you set variables.
///
/// The home, state and runtime folders are `home`, `state` and `run` in the user's folder. The
/// settings of Docker, OpenStack and other programs are empty, because their default locations are
/// in the home folder.
pub fn isolate<'a>(command: &'a mut Command, user: &Path) -> &'a mut Command {
    let inherited = INHERITED
        .iter()
        .filter_map(|name| Some((name, std::env::var_os(name)?)));
    command
        .env_clear()
        .envs(inherited)
        .envs(FIXED)
        // Most tests need an `up` that returns when the services are healthy.
        .env("HOIST_WAIT", "true")
        .env("HOME", user.join("home"))
        .env("XDG_STATE_HOME", user.join("state"))
        .env("XDG_RUNTIME_DIR", user.join("run"))
}

thread_local! {
    /// The user of [`isolated`]. Each test runs in its own thread, and the folder is removed when
    /// the thread ends.
    static USER: TempDir = user_folder();
}

/// Isolates a program that keeps no state between commands, such as `docker`. See [`isolate`].
pub fn isolated(mut command: Command) -> Command {
    USER.with(|user| {
        isolate(&mut command, user.path());
    });
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_inherit_only_listed_variables() {
        assert!(std::env::var_os("CARGO_MANIFEST_DIR").is_some());
        let result = crate::run(&mut isolated(Command::new("env")));
        let mut names: Vec<&str> = result
            .succeeds()
            .stdout
            .lines()
            .filter_map(|line| Some(line.split_once('=')?.0))
            .filter(|name| *name != "TMPDIR")
            .collect();
        names.sort_unstable();
        let expected = [
            "COLUMNS",
            "HOIST_WAIT",
            "HOME",
            "LANG",
            "NO_COLOR",
            "PATH",
            "TERM",
            "TZ",
            "XDG_RUNTIME_DIR",
            "XDG_STATE_HOME",
        ];
        assert_eq!(names, expected);
    }
}
