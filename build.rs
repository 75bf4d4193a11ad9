//! Finds the Git commit of the sources, for `src/main.rs`.
//!
//! Cargo compiles the whole package and its tests again whenever this script runs. So it names Git's log of
//! `HEAD`, whose last line has the commit. A new commit then compiles only `src/main.rs`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

/// Returns `None` without Git, and for sources that only lie in the folder of another repository.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .arg("--git-dir=.git")
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

fn git_file(name: &str) -> Option<PathBuf> {
    Path::new(&git(&["rev-parse", "--git-path", name])?).canonicalize().ok()
}

fn main() -> io::Result<()> {
    let commit = git(&["rev-parse", "--verify", "HEAD"]).unwrap_or_default();
    let is_current = |log: &PathBuf| {
        let text = fs::read_to_string(log).unwrap_or_default();
        text.lines().last().and_then(|line| line.get(41..81)) == Some(&commit)
    };
    let (log, watched): (PathBuf, &[&str]) = match git_file("logs/HEAD").filter(is_current) {
        // The script runs again if the repository is gone.
        Some(log) => (log, &["config"]),
        None => {
            let log = Path::new(&env::var_os("OUT_DIR").unwrap_or_default()).join("log");
            fs::write(&log, format!("{commit:.40} {commit}\n"))?;
            (log, &["HEAD", "refs/heads", "reftable"])
        }
    };
    println!("cargo::rustc-env=HOIST_GIT_LOG={}", log.display());
    println!("cargo::rerun-if-changed=build.rs");
    for path in watched.iter().filter_map(|name| git_file(name)) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    Ok(())
}
