//! Tests revisions: `history`, `diff` and `rollback --to`. A rollback restores images, environment,
//! numbers of replicas, configs, secrets and the set of services.

use hoist_test_support::{LocalHost, Project, docker};
use serde_json::Value;

use crate::shared::projects::empty_project;

/// `page` is built from the project folder. Its image contains the file `version`.
const DOCKERFILE: &str = "FROM busybox:latest\nCOPY version /version\n";
const TINY: &str = "init: true, command: [sleep, '1000']";

struct Revisions(Vec<Value>);

impl Revisions {
    fn of(project: &Project) -> Revisions {
        let listed = project.hoist_json(&["history", "--format", "json"]);
        let mut rows = listed.as_array().unwrap().clone();
        rows.reverse();
        Revisions(rows)
    }

    fn last(&self) -> String {
        self.0.last().unwrap()["revision"].to_string()
    }

    fn column(&self, what: &str) -> Vec<String> {
        let words = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        self.0.iter().map(|row| words(&row[what])).collect()
    }
}

/// Asserts that the output of `hoist diff` contains each of these lines.
fn assert_has_lines(difference: &str, lines: &[&str]) {
    for line in lines {
        assert!(
            difference.lines().any(|found| found == *line),
            "`{line}`:\n{difference}"
        );
    }
}

fn image(container: &Value) -> String {
    container["Image"].as_str().unwrap().to_owned()
}

fn environment(container: &Value) -> String {
    container["Config"]["Env"].to_string()
}

#[test]
fn rollback_to_revision_restores_project() {
    let project = empty_project("back");
    let write = |version: &str, mood: &str, others: &str| {
        project.write("Dockerfile", DOCKERFILE);
        project.write("version", version);
        project.compose(&format!(
                "services:\n  page: {{build: ., {TINY}, environment: {{MOOD: {mood}}}}}\n  crowd: {{image: busybox, {TINY}}}\n{others}"
            ),
        );
    };
    assert_eq!(
        project.hoist_json(&["history", "--format", "json"]),
        Value::Array(Vec::new())
    );
    write("one", "calm", "");
    project.hoist(&["up"]);
    project.hoist(&["up"]);
    let first = project.local_containers("page");
    let crowd = project.local_containers("crowd")[0]["Id"].clone();

    write("two", "merry", &format!("  late: {{image: busybox, {TINY}}}\n"));
    project.hoist(&["up", "--build"]);
    project.hoist(&["scale", "page=3"]);
    assert_eq!(project.local_containers("page").len(), 3);
    assert_ne!(image(&project.local_containers("page")[0]), image(&first[0]));

    // An `up` without changes creates no revision.
    let revisions = Revisions::of(&project);
    assert_eq!(revisions.column("revision"), ["1", "2", "3"]);
    assert_eq!(revisions.column("command"), ["up", "up --build", "scale page=3"]);
    assert_eq!(
        revisions.column("changed"),
        ["[\"crowd\",\"page\"]", "[\"late\",\"page\"]", "[\"page\"]"]
    );
    assert_has_lines(
        &project.hoist(&["diff", "1", "2"]),
        &[
            "service page",
            "- environment.MOOD: calm",
            "+ environment.MOOD: merry",
            "service late",
            "+ image: busybox",
        ],
    );
    assert_has_lines(
        &project.hoist(&["diff", "2", "3"]),
        &["- (replicas): 1", "+ (replicas): 3"],
    );
    assert!(project.hoist(&["diff"]).starts_with("no differences"));
    write("two", "wild", "");
    assert_has_lines(
        &project.hoist(&["diff"]),
        &[
            "+++ the current file",
            "- environment.MOOD: merry",
            "+ environment.MOOD: wild",
            "- image: busybox",
        ],
    );

    let before = project.local_containers("page");
    let planned = project.hoist(&["rollback", "--to", "1", "--dry-run"]);
    for words in ["-page-1 ", "-page-3 ", "-late-1 ", "1 service up to date"] {
        assert!(planned.contains(words), "{words}: {planned}");
    }
    let ids = |containers: &[Value]| containers.iter().map(|found| found["Id"].clone()).collect::<Vec<_>>();
    assert_eq!(
        ids(&project.local_containers("page")),
        ids(&before),
        "a dry run changes nothing"
    );
    project.hoist(&["rollback", "--to", "1"]);
    let back = project.local_containers("page");
    assert_eq!(back.len(), 1);
    assert_eq!(image(&back[0]), image(&first[0]));
    assert!(environment(&back[0]).contains("MOOD=calm"), "{}", environment(&back[0]));
    assert_eq!(project.local_containers("late").len(), 0);
    assert_eq!(
        project.local_containers("crowd")[0]["Id"],
        crowd,
        "an unchanged container is kept"
    );
    let revisions = Revisions::of(&project);
    assert_eq!(revisions.column("command")[3], "rollback --to 1");
    assert!(project.hoist(&["diff", "1", "4"]).starts_with("no differences"));
    let unknown = project.run(&["rollback", "--to", "9"]);
    assert!(unknown.exits(2).stderr.contains("has no revision 9"), "{unknown}");

    // Hoist keeps the last ten revisions.
    for number in ["2", "1", "2", "1", "2", "1", "2", "1"] {
        project.hoist(&["scale", &format!("crowd={number}")]);
    }
    let kept: Vec<String> = (3..=12).map(|number| number.to_string()).collect();
    assert_eq!(Revisions::of(&project).column("revision"), kept);
    project.hoist(&["down"]);
    assert_eq!(Revisions::of(&project).column("revision"), Vec::<String>::new());
    docker(&["rmi", "--force", &image(&first[0]), &format!("{}-page", project.name)]);
}

/// Tests the same on a pool that another test has created. `down` leaves no configs or secrets in
/// the cluster.
pub fn check_on_pool(project: &Project, host: &LocalHost) {
    let write = |version: &str, mood: &str| {
        project.write("Dockerfile", DOCKERFILE);
        project.write("version", version);
        project.write("note", &format!("note of {version}"));
        project.write("token", &format!("token of {version}"));
        project.compose(&format!(
            "x-hosts: {{lab: {{count: 1, local: {{image: hoist-test-host}}}}}}
services:
  page: {{build: ., {TINY}, environment: {{MOOD: {mood}}}, configs: [note], secrets: [token]}}
  still: {{image: busybox:latest, {TINY}}}
configs: {{note: {{file: ./note}}}}
secrets: {{token: {{file: ./token}}}}
"
        ));
    };
    let page = || host.inspect("service", &format!("{}_page", project.name))["Spec"].clone();
    let container = || page()["TaskTemplate"]["ContainerSpec"].clone();
    let inside = || {
        let ids = host.running("page");
        host.docker(&["exec", &ids[0], "cat", "/version", "/note", "/run/secrets/token"])
    };
    write("one", "calm");
    project.hoist(&["up", "--remove-orphans"]);
    let first = Revisions::of(project).last();
    let (image, still) = (container()["Image"].clone(), host.running("still"));
    assert_eq!(inside(), "onenote of onetoken of one");

    write("two", "merry");
    project.hoist(&["up", "--build"]);
    project.hoist(&["scale", "page=2"]);
    assert_eq!(inside(), "twonote of twotoken of two");
    assert_ne!(container()["Image"], image);
    let difference = project.hoist(&["diff", &first]);
    assert_has_lines(
        &difference,
        &[
            "- environment.MOOD: calm",
            "+ environment.MOOD: merry",
            "config note",
            "secret token",
        ],
    );
    assert!(!difference.contains("token of"), "{difference}");

    project.hoist(&["rollback", "--to", &first]);
    assert_eq!(inside(), "onenote of onetoken of two");
    project.hoist(&["rollback", "--to", &first, "--former-secrets"]);
    assert_eq!(container()["Image"], image);
    assert!(container()["Env"].to_string().contains("MOOD=calm"));
    assert_eq!(page()["Mode"]["Replicated"]["Replicas"], 1);
    assert_eq!(inside(), "onenote of onetoken of one");
    assert_eq!(host.running("still"), still, "an unchanged container is kept");
    let last = Revisions::of(project).last();
    assert!(project.hoist(&["diff", &first, &last]).starts_with("no differences"));

    // `up` applies the current Compose file again.
    project.hoist(&["up"]);
    assert_eq!(inside(), "twonote of twotoken of two");
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    project.hoist(&["down"]);
    let configs = host.docker(&["config", "ls", "--format", "{{.Name}}"]);
    assert!(
        configs.lines().all(|name| name.starts_with("hoist-audit-")),
        "{configs}"
    );
    assert_eq!(host.docker(&["secret", "ls", "--quiet"]), "");
    docker(&[
        "rmi",
        "--force",
        image.as_str().unwrap(),
        &format!("{}-page", project.name),
    ]);
}
