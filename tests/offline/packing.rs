//! Tests the archive and the Debian package that `make dist` makes of a program. Takes the debug build
//! instead of a release build.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Returns the files that `setup/release/pack` makes.
pub fn packed() -> BTreeMap<String, Vec<u8>> {
    // Starts the debug build, which would take long to compress.
    let (built, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let program = &built.path().join("hoist");
    write_script(program, &format!("exec '{}' \"$@\"", env!("CARGO_BIN_EXE_hoist")));
    let output = Command::new("setup/release/pack")
        .args([program.as_path(), "LICENSE-MIT".as_ref(), folder.path()])
        .env("SOURCE_DATE_EPOCH", "1700000000")
        .output()
        .unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let files = fs::read_dir(folder.path()).unwrap().map(Result::unwrap);
    files
        .map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap()))
        .collect()
}

pub fn write_script(path: &Path, text: &str) {
    fs::write(path, format!("#!/bin/sh\n{text}\n")).unwrap();
    fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
}

/// Returns what a command prints about a file with the given content.
fn listed(command: &[&str], content: &[u8]) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), content).unwrap();
    let output = Command::new(command[0])
        .args(&command[1..])
        .arg(file.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs dpkg-deb: make test"]
fn packages_are_complete_and_reproducible() {
    let files = packed();
    assert!(files == packed(), "the second run made other bytes");

    let find = |ending: &str| files.iter().find(|(name, _)| name.ends_with(ending)).unwrap().1;
    let archive = listed(&["tar", "--list", "--gzip", "--file"], find(".tar.gz"));
    let package = listed(&["dpkg-deb", "--contents"], find(".deb"));
    for (in_archive, in_package) in [
        ("bin/hoist", "./usr/bin/hoist"),
        (
            "lib/docker/cli-plugins/docker-hoist",
            "./usr/lib/docker/cli-plugins/docker-hoist -> ../../../bin/hoist",
        ),
        ("share/man/man1/hoist-up.1", "./usr/share/man/man1/hoist-up.1.gz"),
        (
            "/share/bash-completion/completions/hoist",
            "./usr/share/bash-completion/completions/hoist",
        ),
        (
            "/share/zsh/site-functions/_hoist",
            "./usr/share/zsh/vendor-completions/_hoist",
        ),
        (
            "/share/fish/vendor_completions.d/hoist.fish",
            "./usr/share/fish/vendor_completions.d/hoist.fish",
        ),
        (
            "share/hoist/skills/hoist/SKILL.md",
            "./usr/share/hoist/skills/hoist/SKILL.md",
        ),
        ("LICENSE-MIT", "./usr/share/doc/hoist/copyright"),
        ("LICENSE-THIRD-PARTY", "./usr/share/doc/hoist/LICENSE-THIRD-PARTY.gz"),
    ] {
        assert!(
            archive.lines().any(|line| line.ends_with(in_archive)),
            "{in_archive} is missing: {archive}"
        );
        assert!(
            package.lines().any(|line| line.ends_with(in_package)),
            "{in_package} is missing: {package}"
        );
    }
    let field = listed(
        &["dpkg-deb", "--show", "--showformat=${Version} ${Depends}"],
        find(".deb"),
    );
    assert_eq!(field, concat!(env!("CARGO_PKG_VERSION"), " openssh-client"));
}
