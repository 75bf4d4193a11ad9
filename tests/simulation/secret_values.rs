//! Tests which values plans and diffs print, and which secrets an environment gets.

use hoist_simulated_engine::Simulation;
use hoist_test_support::Project;

use crate::calls::on_one_engine;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_values_of_a_compose_file_are_printed() {
    let simulation = Simulation::one_engine("engine").await;
    let project = on_one_engine(&simulation, "values");
    let write = |version: u8, moved: &str| {
        project.compose(&format!(
            "services: {{web: {{image: 'web:$TAG', command: [serve, $WORD], env_file: web.env,
               environment: [MODE=mode-{version}, PASSED, 'PART=a/$WORD', 'MOVED={moved}']}}}}"
        ));
        project.write(
            ".env",
            &format!("TAG={version}\nWORD=marker-{version}\nPASSED=marker-{version}"),
        );
        project.write("web.env", &format!("STRIPE=marker-{version}"));
    };
    write(1, "$WORD");
    project.hoist(&["up"]);
    write(2, "plain");
    let plan = project.hoist(&["plan"]);
    assert!(
        plan.contains("mode-1 → mode-2") && plan.contains("web:1 → web:2"),
        "{plan}"
    );
    assert!(
        project
            .hoist(&["plan", "--show-values"])
            .contains("marker-1 → marker-2")
    );
    for words in [
        "plan",
        "plan --format json",
        "diff",
        "up",
        "diff 1 2",
        "rollback --to 1 --dry-run",
    ] {
        let output = project.run(&words.split(' ').collect::<Vec<_>>()).succeeds().output();
        assert!(
            output.contains("STRIPE") && !output.contains("marker"),
            "{words}: {output}"
        );
    }
    assert!(project.hoist(&["diff", "1", "2", "--show-values"]).contains("marker-2"));
}

/// Returns the error of a plan for staging; an empty text if there is none.
fn refusal(project: &Project) -> String {
    let result = project.run(&["--env", "staging", "plan"]);
    assert!(
        matches!(result.code, Some(0 | 12)) && !result.output().contains("marker"),
        "{result}"
    );
    let lines = result.stderr.lines().filter(|line| line.contains("error:"));
    lines.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn environment_inherits_no_secret_variable() {
    let simulation = Simulation::one_engine("engine").await;
    let project = on_one_engine(&simulation, "inherit");
    let url = "PW=marker\nHOST=a\nURL=pg://app:$PW@$HOST/shop";
    for (base, own, is_refused) in [
        ("KEY=marker", "", true),
        ("KEY=marker", "KEY=other", false),
        ("KEY=marker", "KEY=${KEY}", false),
        ("URL=https://example.org\nTOKEN_TTL=60\nKEY=", "", false),
        ("DATABASE_URL=pg://db.example.org/shop", "", true),
        ("DATABASE_URL=pg://web/shop", "", false),
        (url, "PW=other", false),
        (url, "HOST=b\nPW=${PW}", true),
    ] {
        for (attribute, file) in [
            ("environment: [KEY, URL, DATABASE_URL, TOKEN_TTL]", ".env"),
            ("env_file: a", "a"),
        ] {
            for name in [".env", ".env.staging"] {
                project.write(name, "");
            }
            project.compose(&format!("services: {{web: {{image: web, {attribute}}}}}"));
            project.write(file, base);
            project.write(&format!("{file}.staging"), own);
            assert_eq!(!refusal(&project).is_empty(), is_refused, "{file}: {base} with {own}");
        }
    }
    project.compose("services: {web: {image: web, environment: {KEY: $KEY}}}");
    project.write(".env", "KEY=marker\nUNUSED_TOKEN=marker");
    assert!(refusal(&project).contains("would get `KEY` from `.env`"));
    project
        .run(&["--env", "staging", "run", "web"])
        .fails(1, &["would get `KEY`"]);
    (project.run_with(&[("KEY", "other")], &["--env", "staging", "plan"])).succeeds();
    project.write("compose.staging.yaml", "services: {web: {environment: {KEY: other}}}");
    assert_eq!(refusal(&project), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn environment_inherits_no_source_of_a_secret() {
    let simulation = Simulation::one_engine("engine").await;
    let project = on_one_engine(&simulation, "sources");
    project.write(".env", "DB=marker\nFILE=db.txt");
    project.write("db.txt", "marker");
    project.write("other.txt", "other");
    for (source, own_file, own_variables, is_refused) in [
        ("file: db.txt", "", "", true),
        ("file: db.txt", "db: {}", "", false),
        ("file: db.txt", "db: {file: other.txt}", "", false),
        ("file: $FILE", "", "FILE=other.txt", false),
        ("environment: DB", "", "", true),
        ("environment: DB", "", "DB=other", false),
        ("file: db.txt", "db: {environment: DB}", "", true),
        ("x-command: 'false'", "", "", true),
    ] {
        project.compose(&format!(
            "services: {{web: {{image: web, secrets: [db]}}}}\nsecrets: {{db: {{{source}}}}}"
        ));
        project.write("compose.staging.yaml", &format!("secrets: {{{own_file}}}"));
        project.write(".env.staging", own_variables);
        assert_eq!(
            refusal(&project).contains("secret `db`"),
            is_refused,
            "{source} with {own_file}{own_variables}"
        );
    }
}
