//! Tests `install.sh` and `action.yml` against a server that has the files of a release.

use std::fs;
use std::path::Path;
use std::process::Command;

use hoist_test_support::{CommandResult, release_server, run};
use sha2::{Digest, Sha256};

use crate::packing::{packed, write_script};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Runs a script with only these variables. Programs in `home/tools` come first.
fn shell(home: &Path, script: &str, variables: &[(&str, &str)]) -> CommandResult {
    let path = format!("{}/tools:{}", home.display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("sh");
    command.env_clear().env("HOME", home).env("PATH", path);
    run(command.args(["-e", "-c", script]).envs(variables.iter().copied()))
}

#[test]
#[ignore = "needs curl and dpkg-deb: make test"]
fn release_is_installed_whole_or_not_at_all() {
    let mut files = packed();
    let line = |(name, content): (&String, &Vec<u8>)| format!("{}  {name}\n", hex::encode(Sha256::digest(content)));
    files.insert("SHA256SUMS".into(), String::from_iter(files.iter().map(line)).into());
    let (server, folder) = (release_server::serve(files), tempfile::tempdir().unwrap());
    let home = &folder.path().join("a user");
    fs::create_dir_all(home.join("tools")).unwrap();
    let releases = |owner: &str| format!("{server}/{owner}/hoist/releases");
    let install = |owner: &str, version: &str| {
        let variables = [("HOIST_RELEASES", &*releases(owner)), ("HOIST_VERSION", version)];
        shell(home, "sh <install.sh", &variables)
    };
    let files = || shell(home, "find \"$HOME/.local\" -mindepth 1 | sort", &[]).stdout;

    shell(home, "sh install.sh", &[]).fails(1, &["set HOIST_RELEASES"]);
    install("wrong", "").fails(1, &["does not have the checksum"]);
    install("cut", "").fails(1, &["cannot download", ".tar.gz"]);
    install("owner", "9.9.9").fails(1, &["cannot download", "v9.9.9/SHA256SUMS"]);
    for (system, machine, error) in [
        ("Linux", "riscv64", "no release for Linux on riscv64"),
        ("MINGW64_NT", "x86_64", "no release for MINGW64_NT"),
        ("Darwin", "arm64", "lists no archive for aarch64-macos"),
    ] {
        let uname = format!("if [ \"$1\" = -s ]; then echo {system}; else echo {machine}; fi");
        write_script(&home.join("tools/uname"), &uname);
        install("owner", "").fails(1, &[error]);
    }
    fs::remove_file(home.join("tools/uname")).unwrap();
    let good = [("HOIST_RELEASES", &*releases("owner"))];
    shell(home, "head -c -3 install.sh | sh", &good).exits(2);
    assert_eq!(files(), "");

    // The copy of a release knows its address.
    let published = format!("sed 's|^published=$|&{}|' install.sh | sh", releases("owner"));
    assert!(shell(home, &published, &[]).succeeds().stdout.contains("export PATH="));
    let installed = files();
    for file in [
        "bin/hoist\n",
        "lib/docker/cli-plugins/docker-hoist\n",
        "share/man/man1/hoist-up.1\n",
    ] {
        assert!(installed.contains(file), "{installed}");
    }
    install("wrong", VERSION).exits(1);
    install("owner", &format!("v{VERSION}")).succeeds();
    assert_eq!(files(), installed);
    let version = shell(home, "\"$HOME/.local/bin/hoist\" version --short", &[]);
    assert_eq!(version.stdout.trim(), VERSION);

    let action: serde_yaml::Value = serde_yaml::from_str(include_str!("../../action.yml")).unwrap();
    let (runner, paths) = (home.to_str().unwrap(), home.join("paths"));
    let variables = [
        ("HOIST_VERSION", VERSION),
        ("REPOSITORY", "owner/hoist"),
        ("GITHUB_SERVER_URL", &server),
        ("GITHUB_ACTION_PATH", env!("CARGO_MANIFEST_DIR")),
        ("GITHUB_PATH", paths.to_str().unwrap()),
        ("RUNNER_TEMP", runner),
    ];
    let step = action["runs"]["steps"][0]["run"].as_str().unwrap();
    shell(
        home,
        step,
        &[&variables[..], &[("HOIST_RELEASES", &releases("wrong"))]].concat(),
    )
    .exits(1);
    assert!(!paths.exists());
    shell(home, step, &variables).succeeds();
    assert!(
        Path::new(fs::read_to_string(paths).unwrap().trim())
            .join("hoist")
            .exists()
    );
}
