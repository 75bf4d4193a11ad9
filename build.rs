//! Finds the Git commit of the sources, for `src/main.rs`.
//!
//! Cargo compiles the whole package and its tests again whenever this script runs. So it names the file
//! in which Git keeps the commit, if there is one. A new commit then compiles only `src/main.rs`.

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
    let branch = git(&["symbolic-ref", "HEAD"]).and_then(|name| git_file(&name));
    // `git gc` moves the file of a branch into `packed-refs`.
    let (file, watched): (PathBuf, &[&str]) = match branch.filter(|_| git_file("packed-refs").is_some()) {
        Some(file) => (file, &["HEAD", "packed-refs"]),
        None => {
            let file = Path::new(&env::var_os("OUT_DIR").unwrap_or_default()).join("commit");
            fs::write(&file, git(&["rev-parse", "--verify", "HEAD"]).unwrap_or_default())?;
            (file, &["HEAD", "refs/heads", "reftable"])
        }
    };
    println!("cargo::rustc-env=HOIST_COMMIT_FILE={}", file.display());
    println!("cargo::rerun-if-changed=build.rs");
    for path in watched.iter().filter_map(|name| git_file(name)) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    Ok(())
}
