//! Installs the files of `make dist` from a local server.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use hoist_test_support::{release_server, run};

use super::{VERSION, dist};

/// Returns the processor of an ELF file, by its number.
fn machine_of(content: &[u8]) -> &'static str {
    match content[18] {
        62 => "x86_64",
        183 => "aarch64",
        other => panic!("processor {other}"),
    }
}

#[test]
fn each_archive_and_package_has_both_controllers() {
    let files = fs::read_dir(dist()).unwrap().map(Result::unwrap);
    let files = files.map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap()));
    let server = release_server::serve(BTreeMap::from_iter(files));
    for (machine, debian, other) in [("x86_64", "amd64", "aarch64"), ("aarch64", "arm64", "x86_64")] {
        let home = tempfile::tempdir().unwrap();
        let install = |owner: &str| {
            let script =
                format!("uname() {{ if [ $1 = -m ]; then echo {machine}; else echo Linux; fi; }}; . ./install.sh");
            let mut shell = Command::new("sh");
            shell.args(["-c", &script]).env("HOIST_PREFIX", home.path().join("usr"));
            run(shell.env("HOIST_RELEASES", format!("{server}/{owner}/hoist/releases")))
        };
        install("wrong").fails(1, &["does not have the checksum"]);
        install("cut").fails(1, &["cannot download"]);
        assert_eq!(fs::read_dir(home.path().join("usr")).unwrap().count(), 0);
        install("owner").succeeds();

        let package = dist().join(format!("hoist_{VERSION}_{debian}.deb"));
        let unpacked = home.path().join("package");
        run(Command::new("dpkg-deb").arg("--extract").args([&package, &unpacked])).succeeds();
        for prefix in [home.path().join("usr"), unpacked.join("usr")] {
            let programs = [
                "bin/hoist",
                "bin/hoist-controller",
                &format!("lib/hoist/hoist-controller-{other}"),
            ];
            let machines = programs.map(|path| machine_of(&fs::read(prefix.join(path)).unwrap()));
            assert_eq!(machines, [machine, machine, other]);
            let version = run(Command::new(prefix.join("bin/hoist")).arg("version"));
            assert!(
                version
                    .succeeds()
                    .stdout
                    .starts_with(&format!("Hoist version {VERSION}\ncommit "))
            );
        }
    }
}
