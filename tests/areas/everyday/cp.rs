//! Tests `cp`, `export` and `commit` on one engine.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;

use hoist_test_support::{docker, run};

#[test]
fn files_are_copied_exported_and_committed() {
    let project = crate::shared::one_engine::project(
        "cp",
        "services: {web: {image: busybox, init: true, command: sleep 1000, scale: 2}}",
    );
    let attempt = |line: &str| project.run(&line.split(' ').collect::<Vec<_>>());
    let hoist = |line: &str| attempt(line).succeeds().stdout.clone();
    let read = |file: &str| fs::read_to_string(project.path(file)).unwrap();
    hoist("up -d");
    project.write("site/css/a", "A");
    std::os::unix::fs::symlink("css/a", project.path("site/link")).unwrap();
    for paths in [
        "site web:/new",
        "site web:/tmp",
        "site/. web:tmp",
        "-L site/link web:/b",
    ] {
        hoist(&format!("cp {paths}"));
    }
    project.write("stream.tar", &hoist("cp web:/new/. -"));
    run(project
        .command(&["cp", "-", "web:/home"])
        .stdin(File::open(project.path("stream.tar")).unwrap()))
    .succeeds();
    assert_eq!(
        hoist("exec --index 2 web cat /new/link /tmp/site/css/a /tmp/css/a /b /home/link"),
        "AAAAA"
    );

    hoist("exec web chmod 4750 /b");
    for (paths, file) in [
        ("web:/new out", "out/link"),
        ("web:/new out", "out/new/css/a"),
        ("web:/new/css/. out", "out/a"),
        ("-L web:/new/link .", "link"),
        ("web:/b ./c:d", "c:d"),
        ("web:/ root", "root/b"),
    ] {
        hoist(&format!("cp {paths}"));
        assert_eq!(read(file), "A", "{paths}");
    }
    assert_eq!(
        project.path("c:d").metadata().unwrap().permissions().mode() & 0o7777,
        0o750
    );
    for (paths, reason) in [
        ("site web:/b", "cannot replace a file"),
        ("web:/new link", "cannot replace a file"),
        ("link web:/none/", "folder does not exist"),
        ("web:/b none/", "folder does not exist"),
        ("web:/none .", "source does not exist"),
        ("web:/new/link planted", "symbolic link"),
        ("web:/a web:/b", "one on this machine"),
    ] {
        attempt(&format!("cp --index 1 {paths}")).fails(1, &[reason]);
    }

    // A link from the first copy must not lead the second one outside.
    hoist("exec web ln -s ../site /new/trap");
    hoist("cp web:/new/. out");
    hoist("cp --index 2 out/css/. web:/new/trap");
    attempt("cp --index 2 web:/new/. out").fails(1, &["trap"]);
    assert!(!project.path("site/a").exists());

    hoist("export -o web.tar web");
    let mut archive = tar::Archive::new(File::open(project.path("web.tar")).unwrap());
    assert!(
        archive
            .entries()
            .unwrap()
            .any(|entry| entry.unwrap().path().unwrap().ends_with("new/css/a"))
    );

    let image = format!("{}:1", project.name);
    project.cleanup.image(&image);
    project.hoist(&[
        "commit", "-a", "Ann", "-m", "why", "-c", "USER 5", "-p=false", "web", &image,
    ]);
    let format = "{{.Author}} {{.Comment}} {{.Config.User}} {{.Config.Cmd}}";
    assert_eq!(
        docker(&["inspect", "--format", format, &image]).trim(),
        "Ann why 5 [sleep 1000]"
    );
}
