//! Someone with access to the Docker API of a pool plants and changes the objects that Hoist reads back.

use std::collections::BTreeMap;
use std::sync::Arc;

use hoist_engine::{ClientIdentity, Endpoint, Engine, labels};
use hoist_test_support::{LocalHost, Project};

use crate::security::{project, revisions};

const COMPOSE: &str = "
x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}
services:
  web:
    image: busybox:latest
    init: true
    command: [sleep, '1000']
    configs: [page]
    secrets: [token]
    deploy: {update_config: {monitor: 1s}}
configs: {page: {content: hello}}
secrets: {token: {file: token}}
";
const EVIL: &str = "services: {evil: {image: 'busybox:latest', init: true, command: [sleep, '1000']}}";

struct Pool {
    project: Project,
    host: LocalHost,
    /// The attacker's connection, which has no signer.
    engine: Engine,
    web: String,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn forged_objects_have_no_effect() {
    let project = project("forged");
    project.compose(COMPOSE);
    project.write("token", "first");
    project.hoist(&["up"]);
    let pool = Pool::of(project);
    planted_revision_is_not_deployed(&pool).await;
    copied_revision_is_ignored(&pool).await;
    planted_lock_blocks_nothing(&pool).await;
    planted_claim_is_neither_routed_nor_signed(&pool).await;
    pool.project.write("token", "second");
    pool.project.hoist(&["up", "--upgrade"]);
    migration_signs_without_restarts(&pool).await;
    replaced_definition_is_not_restored(&pool).await;
    rotated_secret_is_pruned(&pool).await;
    signed_revision_cannot_fetch_keys(&pool).await;
    changed_audit_record_is_noticed(&pool).await;
}

fn engine(project: &Project) -> Engine {
    let read = |file: &str| std::fs::read_to_string(project.keys().join(file)).unwrap();
    let identity = Arc::new(ClientIdentity {
        ca: read("ca.pem"),
        certificate: read("cert.pem"),
        key: read("key.pem"),
    });
    let endpoint = Endpoint::Tls {
        address: project.hosts().remove(0).address,
        port: 2376,
        identity,
    };
    Engine::new("lab-1", &endpoint).unwrap()
}

/// Signs all objects without a MAC, as a migration does, or an attacker with the pool key.
pub async fn sign_existing(project: &Project) -> Vec<String> {
    let key = hoist::bootstrap::pki::pool_key(&project.state().join("hoist"), &project.name);
    engine(project).sign_existing(&key.unwrap().unwrap()).await.unwrap()
}

impl Pool {
    fn of(project: Project) -> Pool {
        let host = project.hosts().remove(0);
        Pool {
            engine: engine(&project),
            web: format!("{}_web", project.name),
            project,
            host,
        }
    }

    fn names(&self, kind: &str) -> String {
        self.host.docker(&[kind, "ls", "--format", "{{.Name}}"])
    }

    fn revision(&self, number: u64) -> String {
        format!("hoist-revision-{}-{number}", self.project.name)
    }

    async fn plant_revision(&self, number: u64, compose: &str) {
        let own = BTreeMap::from([
            (labels::REVISION.to_owned(), self.project.name.clone()),
            (labels::REVISION_NUMBER.to_owned(), number.to_string()),
        ]);
        let content = revisions::forged(number, compose, 0);
        self.engine
            .create_config(&self.revision(number), &own, &content)
            .await
            .unwrap();
    }

    /// Changes the content of a config, and keeps its name and labels.
    async fn rewrite(&self, name: &str, from: &str, to: &str) {
        let found = self.engine.versioned_config(name).await.unwrap().unwrap();
        let content = String::from_utf8(found.content()).unwrap();
        assert!(content.contains(from), "{content}");
        self.engine.remove_config(name).await.unwrap();
        self.engine
            .create_config(name, &found.labels, content.replace(from, to).as_bytes())
            .await
            .unwrap();
    }

    async fn set_label(&self, key: &str, value: Option<&str>) {
        let changed = self.engine.modify_service(&self.web, |found| {
            let mut spec = found.spec.clone();
            match value {
                Some(value) => spec.labels.as_mut()?.insert(key.to_owned(), value.to_owned()),
                None => spec.labels.as_mut()?.remove(key),
            };
            Some(spec)
        });
        changed.await.unwrap();
    }

    fn definition(&self) -> String {
        self.host.inspect("service", &self.web)["Spec"].to_string()
    }
}

async fn planted_revision_is_not_deployed(pool: &Pool) {
    pool.plant_revision(2, EVIL).await;
    let result = pool.project.run(&["rollback", "--to", "2"]);
    assert_eq!(pool.names("service"), pool.web);
    assert!(result.exits(2).stderr.contains(&pool.revision(2)));
}

async fn copied_revision_is_ignored(pool: &Pool) {
    let found = pool.engine.versioned_config(&pool.revision(1)).await.unwrap().unwrap();
    pool.engine
        .create_config(&pool.revision(3), &found.labels, &found.content())
        .await
        .unwrap();
    pool.project.hoist(&["unlock"]);
    let left = pool.names("config");
    assert_eq!(
        [1, 2, 3].map(|number| left.contains(&pool.revision(number))),
        [true, false, false]
    );
}

async fn planted_lock_blocks_nothing(pool: &Pool) {
    let name = format!("hoist-lock-{}", pool.project.name);
    let labelled = BTreeMap::from([(labels::LOCK.to_owned(), pool.project.name.clone())]);
    for own in [labelled, BTreeMap::new()] {
        for command in [&["history", "prune"][..], &["unlock"]] {
            pool.engine.create_config(&name, &own, b"x").await.unwrap();
            assert!(pool.project.run(command).succeeds().stderr.contains(&name));
            assert!(!pool.names("config").contains(&name));
        }
    }
}

async fn planted_claim_is_neither_routed_nor_signed(pool: &Pool) {
    let claim = r#"[{"listen":80,"port":8000,"protocol":"http"}]"#;
    for command in [&["scale", "web=2"][..], &["unlock"]] {
        pool.set_label(labels::INGRESS, Some(claim)).await;
        assert!(pool.project.run(command).succeeds().stderr.contains(labels::INGRESS));
        assert_eq!(pool.names("service"), pool.web);
        assert!(!pool.definition().contains(labels::INGRESS));
    }
}

async fn migration_signs_without_restarts(pool: &Pool) {
    let tasks = || pool.host.docker(&["service", "ps", "--quiet", &pool.web]);
    let before = (tasks(), pool.definition(), pool.project.hoist(&["history"]));
    pool.set_label(labels::MAC, None).await;
    for label in [labels::REVISION, labels::PROJECT] {
        for mut found in pool.engine.versioned_configs(&[label]).await.unwrap() {
            found.labels.remove(labels::MAC);
            pool.engine.relabel_config(&found, &found.labels).await.unwrap();
        }
    }
    assert!(!pool.project.hoist(&["history"]).contains("applied"));
    assert!(
        sign_existing(&pool.project)
            .await
            .contains(&format!("service `{}`", pool.web))
    );
    assert_eq!(sign_existing(&pool.project).await, [""; 0]);
    assert!(!pool.project.run(&["ps"]).succeeds().stderr.contains("MAC"));
    assert_eq!((tasks(), pool.definition(), pool.project.hoist(&["history"])), before);
}

async fn replaced_definition_is_not_restored(pool: &Pool) {
    let kept = pool.engine.configs(&[labels::KEPT]).await.unwrap().remove(0);
    pool.rewrite(&kept.name, "\"1000\"", "\"6666\"").await;
    let result = pool.project.run(&["rollback", "web"]);
    assert!(!pool.definition().contains("\"6666\""));
    assert!(result.code != Some(0) && result.stderr.contains(&kept.name));
    pool.project.hoist(&["unlock"]);
    pool.project.hoist(&["up"]);
}

async fn rotated_secret_is_pruned(pool: &Pool) {
    pool.project.hoist(&["history", "prune", "--dry-run"]);
    assert_eq!(pool.names("secret").lines().count(), 2);
    pool.project.hoist(&["history", "prune"]);
    assert_eq!(pool.names("secret").lines().count(), 1);
    assert_eq!(pool.engine.configs(&[labels::REVISION]).await.unwrap().len(), 1);
    assert!(pool.project.hoist(&["plan"]).contains("nothing to do"));
}

/// Root on a host has the pool key.
async fn signed_revision_cannot_fetch_keys(pool: &Pool) {
    let (service, key) = (
        EVIL.replace("init: true", "secrets: [stolen]"),
        pool.project.keys().join("key.pem"),
    );
    pool.plant_revision(
        20,
        &format!("{service}\nsecrets: {{stolen: {{file: {}}}}}", key.display()),
    )
    .await;
    sign_existing(&pool.project).await;
    let result = pool.project.run(&["rollback", "--to", "20"]);
    assert!(!pool.names("secret").contains("stolen"));
    result.fails(9, &["key.pem"]);
}

async fn changed_audit_record_is_noticed(pool: &Pool) {
    pool.project.hoist(&["hosts", "label", "lab-1", "note=marker"]);
    let records = pool.project.hoist_json(&["audit", "--format", "json"]);
    for (command, result) in [
        ("up", "started"),
        ("up", "succeeded"),
        ("rollback --to 2", "failed"),
        ("unlock", "succeeded"),
        ("hosts label lab-1 note=…", "succeeded"),
    ] {
        let mut all = records.as_array().unwrap().iter();
        let found = all.find(|record| record["command"] == command && record["result"] == result);
        assert_eq!(found.expect(command)["fingerprint"].as_str().unwrap().len(), 64);
    }
    pool.rewrite("hoist-audit-2", "succeeded", "failed").await;
    pool.project
        .run(&["audit"])
        .fails(50, &["record 2 is missing or was changed"]);
}
