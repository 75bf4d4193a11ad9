//! Saves a pool with two projects, loses it with all its files, and restores it onto other hosts.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::{Duration, Instant};

use age::secrecy::ExposeSecret;
use hoist_test_support::{LocalHost, Project, docker, isolated, run, send_signal, wait_for};
use serde_json::Value;

use crate::shared::projects::empty_project;

const SHOP: &str = "
x-tiny: &tiny {image: 'busybox:latest', init: true, command: [sleep, '3600']}
services:
  web:
    image: ${IMAGE}:${VERSION}
    build: {dockerfile_inline: \"FROM busybox\\nRUN mkdir /www && echo ${VERSION} >/www/index.html\\n\"}
    init: true
    command: [httpd, -f, -p, '8000', -h, /www]
    secrets: [token, shared]
    configs: [motto]
    volumes: ['./site:/site:ro', './web.conf:/web.conf:ro']
    x-ingress: {port: 8000, host: shop.example.org, tls: {cert: shop.pem, key: shop.key}}
  db:
    <<: *tiny
    volumes: ['data:/data', 'log:/log', '/etc/hostname:/host:ro']
  agent:
    <<: *tiny
    x-runtime: container
    secrets: [token]
    volumes: ['./uploads:/uploads']
volumes: {data: {}, log: {}}
configs: {motto: {file: motto.txt}}
secrets: {token: {file: token.txt}, shared: {external: true, name: shared}}
";

const BLOG: &str = "
services:
  page: {image: 'busybox:latest', init: true, command: [sleep, '3600'], volumes: ['posts:/posts']}
volumes: {posts: {}}
";

const FILL: &str = "cd /data && head -c 40000000 /dev/urandom >large && mkdir -m 750 sub && echo row >sub/a \
    && chown 70:71 sub/a && ln -s sub/a link && ln sub/a hard && echo line >/log/line";
const DESCRIBE: &str = "cd /data && sha256sum large sub/a /log/line && stat -c '%n %u %g %a %h %Y' * sub/a";

fn hosts(pool: &Project, group: &str, count: u32) -> String {
    let name = &pool.name;
    format!("x-pool: {{name: {name}}}\nx-hosts: {{{group}: {{count: {count}, local: {{image: hoist-test-host}}}}}}\n")
}

fn write_files(project: &Project, hosts: &str, version: &str, certificate: &(String, String)) {
    project.compose(&format!("{hosts}{SHOP}"));
    project.write("blog.yaml", &format!("{hosts}{BLOG}"));
    project.write("token.txt", &format!("token-of-version-{version}"));
    project.write("motto.txt", &format!("motto {version}"));
    project.write("site/css/a.css", "style");
    project.write("web.conf", "setting");
    project.write("shop.pem", &certificate.0);
    project.write("shop.key", &certificate.1);
}

/// Runs a script in the replica of a service, without Hoist.
#[track_caller]
fn inside_replica(pool: &Project, service: &str, script: &str) -> String {
    let filter = format!("label=com.docker.compose.service={service}");
    // A former replica can outlast the command that has replaced it.
    let ((host, id), _) = wait_for("one replica", Duration::from_secs(60), || {
        let ids = |host: LocalHost| (host.docker(&["ps", "--quiet", "--filter", &filter]), host);
        let mut all = Vec::from_iter(pool.hosts().into_iter().map(ids).filter(|(id, _)| !id.is_empty()));
        match (all.pop(), all.is_empty()) {
            (Some((id, host)), true) if !id.contains('\n') => Ok((host, id)),
            _ => Err(format!("`{service}` has none, or several")),
        }
    });
    host.docker(&["exec", &id, "sh", "-c", script])
}

fn on_all_hosts(pool: &Project, words: &[&str]) -> String {
    pool.hosts().iter().map(|host| host.docker(words)).collect()
}

/// Requests the page through the ingress of each host, and verifies the certificate.
fn pages(pool: &Project) -> Vec<String> {
    let page = |host: &LocalHost| {
        let mut curl = isolated(Command::new("curl"));
        curl.args(["--silent", "--show-error", "--max-time", "20", "--connect-to"]);
        curl.arg(format!("::{}:", host.address)).arg("--cacert");
        let result = run(curl.arg(pool.path("trusted.pem")).arg("https://shop.example.org/"));
        result.succeeds().stdout.trim().to_owned()
    };
    pool.hosts().iter().map(page).collect()
}

fn kill_when(project: &Project, words: &str, arguments: &[&str]) {
    let killed = project.act_when(words, arguments, |process| send_signal(process, "-KILL"));
    assert_eq!(killed.code, None, "{killed}");
}

#[test]
fn saved_pool_is_restored_onto_other_hosts() {
    let (mut old, mut new) = (empty_project("saved"), empty_project("restored"));
    let (shop, image) = (old.name.clone(), format!("{}-web", old.name));
    let created = rcgen::generate_simple_self_signed(["shop.example.org".to_owned()]).unwrap();
    let certificate = (created.cert.pem(), created.signing_key.serialize_pem());
    let key = age::pq::Identity::generate();
    new.write("backup.key", key.to_string().expose_secret());
    new.write("trusted.pem", &certificate.0);
    new.set("IMAGE", &image);
    old.set("IMAGE", &image);
    let lab = hosts(&old, "lab", 2);
    for version in ["1", "2"] {
        old.cleanup.image(&format!("{image}:{version}"));
        old.set("VERSION", version);
        write_files(&old, &lab, version, &certificate);
        if version == "1" {
            old.hoist(&["hosts", "up"]);
            old.write("shared", "external-secret");
            old.hosts()[0].docker(&["secret", "create", "shared", old.path("shared").to_str().unwrap()]);
        }
        old.hoist(&["up"]);
    }
    run(&mut old.command_of("blog", &["-f", "blog.yaml", "up"])).succeeds();
    inside_replica(&old, "db", FILL);
    inside_replica(&old, "page", "echo first >/posts/1");
    inside_replica(&old, "agent", "echo picture >/uploads/1");
    let data = inside_replica(&old, "db", DESCRIBE);

    // A killed save leaves a paused container and no file. The next one cleans up.
    let (file, recipient) = (new.path("pool.age"), key.to_public().to_string());
    let save = ["save", file.to_str().unwrap(), "-r", &recipient, "--format", "json"];
    let paused = ["ps", "--quiet", "--filter", "status=paused"];
    kill_when(&old, &format!("{shop}_data"), &save);
    assert!(!file.exists());
    assert_ne!(on_all_hosts(&old, &paused), "");
    let started = Instant::now();
    let saved = old.hoist_json(&save);
    println!(
        "saved {} bytes in {:.1?}",
        file.metadata().unwrap().len(),
        started.elapsed()
    );
    assert_eq!(on_all_hosts(&old, &paused), "");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!new.path("pool.age.partial").exists());
    assert!(
        !old.hosts()[0]
            .docker(&["service", "ls"])
            .contains("hoist-reads-secrets")
    );
    assert!(!saved.to_string().contains("token-of-version"));
    assert!(saved["not_saved"].to_string().contains("/etc/hostname"), "{saved}");
    // Two builds, and BusyBox once for three services.
    assert_eq!(saved["images"].as_array().unwrap().len(), 3, "{saved}");
    let schema = serde_json::from_str(include_str!("../../../docs/reference/schemas/backup.json")).unwrap();
    jsonschema::validate(&schema, &saved).unwrap();
    let restore = [
        "restore",
        "pool.age",
        "--identity",
        "backup.key",
        "--file",
        "spare.yaml",
    ];
    assert_eq!(
        new.hoist_json(&[&restore[..4], &["--check", "--format", "json"]].concat()),
        saved
    );
    let key_file = new.path("backup.key");
    old.run(&["restore", save[1], "-i", key_file.to_str().unwrap()])
        .fails(15, &["already has", "_data"]);

    // Everything is lost but the backup. A copy of one image remains for the last check.
    let kept_image = new.path("image.tar");
    docker(&["save", "--output", kept_image.to_str().unwrap(), &format!("{image}:2")]);
    old.hoist(&["hosts", "down", "--force"]);
    docker(&["rmi", &format!("{image}:1"), &format!("{image}:2")]);
    std::fs::remove_dir_all(old.folder()).unwrap();
    let spare = hosts(&new, "spare", 3);
    new.write("spare.yaml", &spare);
    let whole = std::fs::read(&file).unwrap();
    std::fs::write(&file, &whole[..whole.len() - 1]).unwrap();
    new.run(&restore).fails(9, &["not a complete backup"]);
    assert!(new.hosts().is_empty());
    std::fs::write(&file, &whole).unwrap();

    kill_when(&new, "copying", &restore);
    assert_eq!(new.hosts()[0].docker(&["service", "ls", "--quiet"]), "");
    kill_when(&new, "service web", &restore);
    let started = Instant::now();
    new.hoist(&restore);
    println!("completed the restore in {:.1?}", started.elapsed());
    assert_eq!(inside_replica(&new, "db", DESCRIBE), data);
    assert_eq!(inside_replica(&new, "page", "cat /posts/1"), "first");
    assert_eq!(pages(&new), ["2", "2", "2"]);
    let contents = "echo $(cat /run/secrets/token /run/secrets/shared /motto /site/css/a.css /web.conf)";
    let expected = |version| format!("token-of-version-{version}external-secretmotto {version}stylesetting");
    assert_eq!(inside_replica(&new, "web", contents), expected(2));
    assert_eq!(
        inside_replica(&new, "agent", "cat /uploads/1 /run/secrets/token"),
        "picture\ntoken-of-version-2"
    );

    // Another restore keeps what the services have written since.
    inside_replica(&new, "page", "echo second >/posts/1");
    let again = new.stderr_of(0, &restore);
    assert_eq!(again.matches("is restored already").count(), 2, "{again}");
    assert_eq!(inside_replica(&new, "page", "cat /posts/1"), "second");

    let of_shop = |words: &[&str]| {
        let result = run(&mut new.command_of(&shop, words));
        result.succeeds();
        result.stdout
    };
    let history: Value = serde_json::from_str(&of_shop(&["history", "--format", "json"])).unwrap();
    assert!(history.to_string().contains(saved["id"].as_str().unwrap()), "{history}");

    // The original files find nothing to change.
    docker(&["load", "--input", kept_image.to_str().unwrap()]);
    write_files(&new, &spare, "2", &certificate);
    let up = run(new.command_of(&shop, &["up"]).env("VERSION", "2"));
    assert!(up.succeeds().stderr.contains("nothing to change"), "{up}");
    let up = run(&mut new.command_of("blog", &["-f", "blog.yaml", "up"]));
    assert!(up.succeeds().stderr.contains("nothing to change"), "{up}");

    // A rollback needs none of them.
    for file in ["compose.yaml", "token.txt", "motto.txt", "shop.pem", "shop.key"] {
        std::fs::remove_file(new.path(file)).unwrap();
    }
    of_shop(&["rollback", "--to", "1", "--dry-run"]);
    of_shop(&["rollback", "--to", "1", "--former-secrets"]);
    assert_eq!(pages(&new), ["1", "1", "1"]);
    assert_eq!(inside_replica(&new, "web", contents), expected(1));
    assert_eq!(
        inside_replica(&new, "agent", "cat /run/secrets/token"),
        "token-of-version-1"
    );
    assert_eq!(inside_replica(&new, "db", DESCRIBE), data);
}
