//! Tests jobs and other services that end, on two hosts that another test has created.

use hoist_test_support::{LocalHost, Project};

const SERVICES: &str = "
  import: {image: 'busybox:latest', command: [sh, -c, 'echo import; IMPORT'], deploy: {mode: replicated-job, replicas: 3}}
  sweep: {image: 'busybox:latest', command: [sh, -c, 'echo sweep'], deploy: {mode: global-job}}
  migrate:
    image: busybox:latest
    command: [sh, -c, 'echo migrate; MIGRATE']
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
  seed: {image: 'busybox:latest', command: [sh, -c, 'sleep 1'], restart: on-failure, deploy: {replicas: 2}}
  after:
    image: busybox:latest
    command: [sleep, '100000']
    init: true
    depends_on: {import: {condition: service_completed_successfully}}
";

/// `file` adds services to the pool's Compose file and returns the result.
pub fn jobs_run_again_only_if_changed(project: &Project, manager: &LocalHost, file: impl Fn(&str) -> String) {
    let write = |import: &str, migrate: &str| {
        let services = SERVICES.replace("IMPORT", import).replace("MIGRATE", migrate);
        project.compose(&file(&services));
    };
    let names = ["import", "sweep", "migrate", "seed"].map(|service| format!("{}_{service}", project.name));
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let runs = |names: &[&str]| {
        let listed = manager.docker(&[&["service", "ps", "--quiet", "--no-trunc"], names].concat());
        let mut ids: Vec<String> = listed.lines().map(str::to_owned).collect();
        ids.sort();
        ids
    };
    let status = |service: &str| {
        let name = format!("name={}_{service}", project.name);
        let format = "{{.Mode}} {{.Replicas}}";
        manager.docker(&["service", "ls", "--filter", &name, "--format", format])
    };

    write("sleep 1", "true");
    project.hoist(&["up"]);
    assert_eq!(status("import"), "replicated job 0/3 (3/3 completed)");
    assert_eq!(status("sweep"), "global job 0/0 (2/2 completed)");
    let first = runs(&names);
    assert_eq!(first.len(), 3 + 2 + 1 + 2);
    let again = project.run(&["up"]);
    assert!(again.stderr.contains("nothing to change"), "{again}");
    let scaled = project.run(&["scale", "import=5"]);
    scaled.exits(12);
    assert!(
        scaled.stderr.contains("`import` is a job and cannot be scaled"),
        "{scaled}"
    );
    assert_eq!(runs(&names), first);
    let shown = project.hoist(&["ps", "--all"]);
    assert!(
        shown.contains("import.3") && !project.hoist(&["ps"]).contains("import."),
        "{shown}"
    );

    let logged = project.hoist(&["logs", "import"]);
    for replica in ["import.1", "import.2", "import.3"] {
        assert!(logged.contains(replica), "{logged}");
    }

    // `up` fails if a job fails, and prints the last log lines. Without restarts, there is only one
    // attempt.
    write("exit 4", "exit 5");
    let failed = project.run(&["up"]);
    failed.exits(32);
    let messages = &failed.stderr;
    for (service, code) in [("import", 4), ("migrate", 5)] {
        let line = messages
            .lines()
            .find(|line| line.contains(&format!("error: service `{service}` did not complete")))
            .unwrap_or_else(|| panic!("{messages}"));
        assert!(line.ends_with(&format!("exited with code {code}")), "{line}");
        assert!(messages.contains(&format!("| {service}")), "{messages}");
    }
    assert_eq!(runs(&[names[2]]).len(), 2);

    // After the correction, only the failed jobs run again.
    write("sleep 1", "true");
    project.hoist(&["up"]);
    assert_eq!(status("import"), "replicated job 0/3 (3/3 completed)");
    let untouched = runs(&[names[1], names[3]]);
    assert!(untouched.len() == 4 && untouched.iter().all(|id| first.contains(id)));
    let again = project.run(&["up"]);
    assert!(again.stderr.contains("nothing to change"), "{again}");
}
