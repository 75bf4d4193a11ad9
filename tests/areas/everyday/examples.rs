//! Runs the larger examples of `compose-examples` on one pool.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use hoist_test_support::{get, isolated, json, run, wait_for};

use crate::everyday::pool::{self, Pool, PoolProject};

/// Has characters that SQL, PHP and the shell treat specially.
const PASSWORD: &str = r#"it's "a" \ $secret"#;
const LIMIT: Duration = Duration::from_secs(90);

#[test]
fn examples_work_on_three_hosts() {
    pool::run(&[
        ("wordpress", wordpress),
        ("python-worker", python_worker),
        ("monitoring", monitoring),
    ]);
}

/// Deploys an example, and returns it with an address of its published service.
fn deployed(pool: &Pool, example: &str) -> (PoolProject, String) {
    let mut project = pool.project(example, "");
    // The hosts of the shared pool replace those of the example.
    std::fs::rename(project.path("compose.yaml"), project.path("compose.override.yaml")).unwrap();
    project.copy_folder(
        &Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("compose-examples")
            .join(example),
    );
    project.set("DB_PASSWORD", PASSWORD);
    project.set("ADMIN_PASSWORD", PASSWORD);
    project.set("METRICS_TOKEN", "token-of-the-example");
    for image in project.hoist(&["config", "--images"]).lines() {
        project.cleanup.image(image);
    }
    let printed = project.stderr_of(0, &["up"]);
    let (_, addresses) = printed.split_once(" answers on ").expect("`up` prints an address");
    let address = addresses.split([',', '\n']).next().unwrap().to_owned();
    (project, address)
}

fn curl(address: &str, path: &str, options: &[&str]) -> String {
    let mut curl = isolated(Command::new("curl"));
    curl.args(["--silent", "--max-time", "60", "--noproxy", "*"])
        .args(options);
    run(curl.arg(format!("http://{address}{path}")))
        .succeeds()
        .stdout
        .clone()
}

fn wordpress(pool: &Pool) {
    let (project, address) = deployed(pool, "wordpress");
    let has_post = || get(&address, "/").unwrap().contains("Hello world!");
    assert!(has_post());
    let form = [
        "--include",
        "--data",
        "log=admin",
        "--data-urlencode",
        &format!("pwd={PASSWORD}"),
    ];
    let login = curl(&address, "/wp-login.php", &form);
    assert!(login.contains("Set-Cookie: wordpress_logged_in_"), "{login}");

    let dump = run(&mut project.command(&["exec", "-T", "db", "mariadb-dump", "wordpress"]));
    project.write("backup.sql", &dump.succeeds().stdout);
    project.hoist(&["exec", "db", "mariadb", "wordpress", "-e", "DELETE FROM wp_posts"]);
    assert!(!has_post());
    let backup = File::open(project.path("backup.sql")).unwrap();
    run(project
        .command(&["exec", "-T", "db", "mariadb", "wordpress"])
        .stdin(backup))
    .succeeds();
    assert!(has_post());
    project.hoist(&["cp", "wordpress:/var/lib/wordpress/wp-content/uploads", "uploads"]);
    assert!(project.path("uploads").is_dir());
}

fn python_worker(pool: &Pool) {
    let (project, address) = deployed(pool, "python-worker");
    assert_eq!(
        json(&curl(&address, "/texts", &["--data", "text=one two three"]))["id"],
        1
    );
    wait_for("the worker", LIMIT, || {
        let text = get(&address, "/texts/1")?;
        if json(&text)["words"] == 3 { Ok(()) } else { Err(text) }
    });
    let applied = project.hoist(&["exec", "db", "psql", "app", "-Atc", "TABLE migrations"]);
    assert_eq!(applied, "001-texts.sql\n");
    assert_eq!(
        project.hoist(&["run", "--rm", "migrate"]),
        "the database is up to date\n"
    );
}

fn monitoring(pool: &Pool) {
    let (project, address) = deployed(pool, "monitoring");
    let login = format!("admin:{PASSWORD}");
    let shows = |path: &str, words: &[&str]| {
        wait_for(path, LIMIT, || {
            let text = curl(&address, path, &["--user", &login]);
            if words.iter().all(|word| text.contains(word)) {
                Ok(())
            } else {
                Err(text)
            }
        })
    };
    let query = "/api/v1/query?query=node_uname_info";
    shows(query, &["lab-1", "lab-2", "lab-3"]);
    shows("/api/v1/query?query=hoist_service_missing_replicas", &["node-exporter"]);
    assert!(get(&address, query).unwrap_err().contains("401"));

    project.write(
        "config/alerts.yml",
        "groups: [{name: new, rules: [{alert: Added, expr: up == 0}]}]",
    );
    project.hoist(&["up"]);
    project.hoist(&["kill", "-s", "HUP", "prometheus"]);
    shows("/api/v1/rules", &["Added"]);

    // The metrics would outlive `down`.
    project.compose("services: {none: {image: busybox, scale: 0}}");
    project.hoist(&["up", "--remove-orphans"]);
}
