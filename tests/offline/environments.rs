//! Checks which files, names and pool `--env` gives a project.

use hoist_test_support::Project;
use serde_json::{Value, json};

const WEB: &str = "services: {web: {image: busybox}}\n";

fn shop(files: &[(&str, &str)]) -> Project {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "env");
    project.name = "shop".to_owned();
    files.iter().for_each(|(name, text)| project.write(name, text));
    project
}

fn config(project: &Project, name: &str) -> Value {
    project.hoist_json(&["--env", name, "config", "--format", "json"])
}

#[test]
fn files_of_the_environment_lie_over_the_others() {
    let project = shop(&[
        (
            "compose.yaml",
            "services: {web: {image: busybox, env_file: [a.env, b.env], environment: {URL: $URL, KEPT: $KEPT}}}",
        ),
        ("compose.override.yaml", "services: {web: {user: developer}}"),
        ("compose.staging.yml", "services: {web: {hostname: stage}}"),
        (".env", "HOST=live\nURL=https://$HOST\nKEPT=yes"),
        (".env.staging", "HOST=test.$HOST"),
        ("a.env", "DB=live\nDSN=pg://$DB"),
        ("a.staging.env", "DB=test"),
        ("b.env", "B=live"),
        ("b.env.staging", "B=test"),
    ]);
    let (own, plain) = (config(&project, "staging"), config(&project, ""));
    let shown = |all: &Value| {
        json!([
            all["name"],
            all["services"]["web"]["user"],
            all["services"]["web"]["hostname"]
        ])
    };
    assert_eq!(
        [shown(&own), shown(&plain)],
        [
            json!(["shop-staging", null, "stage"]),
            json!(["shop", "developer", null])
        ]
    );
    assert_eq!(
        own["services"]["web"]["environment"],
        json!({"URL": "https://test.live", "KEPT": "yes", "DB": "test", "DSN": "pg://test", "B": "test"})
    );
    assert_eq!(plain["services"]["web"]["environment"]["DSN"], "pg://live");
    let by_variable = project.run_with(
        &[("HOIST_ENV", "staging")],
        &["-f", "compose.yaml", "config", "--format", "json"],
    );
    assert_eq!(hoist_test_support::json(&by_variable.stdout), own);
}

#[test]
fn mistakes_name_the_environments_and_reach_no_project() {
    let project = shop(&[
        ("compose.yaml", WEB),
        ("compose.staging.yaml", WEB),
        (".env.qa", ""),
        (".env.example", ""),
    ]);
    project
        .run(&["--env", "stagin", "down"])
        .fails(2, &["`compose.stagin.yaml` or `.env.stagin`", "files: qa, staging;"]);
    project
        .run(&["--env", "../x", "up", "--wait"])
        .fails(2, &["lower-case"]);
    project
        .run(&["promote", "staging", "production"])
        .fails(2, &["no environment `production`"]);
    project.run(&["--env", "qa", "promote", "qa"]).fails(2, &["the same"]);
    project
        .run(&["exec", "--env", "qa", "web", "true"])
        .fails(1, &["before the command"]);
    project
        .run(&["--env", "qa", "config", "--hash", "wbe"])
        .fails(2, &["`hoist --env qa config --services`"]);
}

#[test]
fn pool_is_shared_unless_the_environment_names_other_hosts() {
    let pool = "x-pool: {name: main, address: {virtual: 10.0.0.9}, heartbeat: {url: 'https://example.org'}}";
    let (ssh, local) = (
        "{a: {ssh: ['${HOST:-one}']}}",
        "{a: {count: '${N:-3}', local: {}}, b: {local: {}}}",
    );
    for (hosts, file, variables, own_hosts) in [
        (ssh, WEB, "", None),
        (ssh, "x-hosts: {a: {ssh: [one]}}", "", None),
        (ssh, "x-hosts: {b: {ssh: [two]}}\nx-pool: {name: main}", "", None),
        (local, WEB, "N=1", None),
        (ssh, WEB, "HOST=two", Some(json!({"a": {"ssh": ["two"]}}))),
        (
            ssh,
            "x-hosts: {b: {ssh: [two]}}",
            "",
            Some(json!({"b": {"ssh": ["two"]}})),
        ),
        (
            local,
            "x-hosts: {a: {ssh: [two]}}",
            "",
            Some(json!({"a": {"ssh": ["two"]}})),
        ),
        (
            local,
            "x-hosts: {a: {count: 1}}",
            "",
            Some(json!({"a": {"count": 1, "local": {}}})),
        ),
    ] {
        let base = format!("{WEB}x-hosts: {hosts}\n{pool}");
        let own = config(
            &shop(&[
                ("compose.yaml", &base),
                ("compose.qa.yaml", file),
                (".env.qa", variables),
            ]),
            "qa",
        );
        assert_eq!(own["x-hoist-environment"]["shares_pool"], own_hosts.is_none(), "{own}");
        match own_hosts {
            Some(hosts) => assert_eq!([&own["x-hosts"], &own["x-pool"]], [&hosts, &json!({"name": "main-qa"})]),
            None => assert_eq!(own["x-pool"]["name"], "main"),
        }
    }
}

#[test]
fn built_images_networks_and_secrets_are_its_own() {
    let file = "
services:
  web: {image: 'host:5000/shop', build: {context: ., tags: ['shop:1']}, networks: [back, proxy], secrets: [key]}
  worker: {image: 'host:5000/shop:latest'}
  db: {image: postgres, x-ingress: [{port: 80, host: live.test}]}
networks: {back: {name: back}, proxy: {external: true}}
secrets: {key: {x-command: pass production}}";
    let project = shop(&[
        ("compose.yaml", file),
        (
            "compose.qa.yaml",
            "secrets: {key: {environment: KEY}}\nservices: {db: {x-ingress: [{port: 80, host: qa.test}]}}",
        ),
    ]);
    let own = config(&project, "qa");
    let images = ["web", "worker", "db"].map(|name| own["services"][name]["image"].as_str().unwrap());
    assert_eq!(
        images,
        ["host:5000/shop:latest-qa", "host:5000/shop:latest-qa", "postgres"]
    );
    assert_eq!(own["services"]["web"]["build"]["tags"], json!(["shop:1-qa"]));
    assert_eq!(
        ["back", "proxy"].map(|key| &own["networks"][key]["name"]),
        ["back-qa", "proxy"]
    );
    let text = project.hoist(&["--env", "qa", "config"]);
    assert_eq!(
        ["pass production", "live.test", "qa.test"].map(|part| text.contains(part)),
        [false, false, true]
    );
}

#[test]
fn pool_reads_an_override_file_only_on_request() {
    const HOSTS: &str = "x-hosts: {lab: {local: {}}}\n";
    let developer = "services: {web: {user: developer}}\n";
    for (in_file, in_override, variables, is_read) in [
        ("", "", "", true),
        (HOSTS, "", "", false),
        ("", HOSTS, "", true),
        (HOSTS, HOSTS, "", true),
        (HOSTS, "", "COMPOSE_FILE=compose.yaml:compose.override.yaml", true),
    ] {
        let project = shop(&[
            ("compose.yaml", &format!("{in_file}{WEB}")),
            ("compose.override.yaml", &format!("{in_override}{developer}")),
            (".env", variables),
        ]);
        assert_eq!(
            config(&project, "")["services"]["web"]["user"].is_string(),
            is_read,
            "{in_file}/{in_override}"
        );
    }
}
