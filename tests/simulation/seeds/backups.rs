//! Runs `save` and `restore` for the scenarios, and checks what is special about them.

use std::path::Path;
use std::sync::{Arc, LazyLock};

use age::secrecy::ExposeSecret;
use hoist::deploy::commands::restore;
use hoist::deploy::commands::save::{self, SaveOptions};
use hoist::deploy::state::backup_file::{Identities, Recipients};
use hoist::deploy::{DeployError, Operator};
use hoist_compose::Project;
use hoist_simulated_engine::State;
use serde_json::json;

use super::aged_pool::{WITH_SHOP, prepare, run_all, run_all_in, state_directory};
use super::commands::{Command, Ending};
use super::files::{File, Shop};
use super::observed::{self, Summary};
use super::scenarios::Scenario;

/// The name of the backup in the state directory of an operator.
pub const FILE: &str = "pool.age";

/// Each byte of this key is 0x42. The recorded backups are encrypted for it.
static KEY: LazyLock<age::x25519::Identity> = LazyLock::new(|| {
    "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX"
        .parse()
        .unwrap()
});

/// A backup of [`WITH_SHOP`] that has met no faults.
pub static REFERENCE: LazyLock<Backup> = LazyLock::new(|| {
    let (state, mut summary) = (state_directory(), Summary::new());
    prepare(&WITH_SHOP, async |pool| {
        run_all_in(pool, state.path(), &[(File::Shop(Shop::default()), Command::Save)]).await;
        summary = summarize(state.path()).await.unwrap();
    });
    let bytes = std::fs::read(state.path().join(FILE)).unwrap();
    Backup { bytes, summary }
});

pub struct Backup {
    bytes: Vec<u8>,
    summary: Summary,
}

pub fn identities() -> Identities {
    Identities::of_file(KEY.to_string().expose_secret()).unwrap()
}

pub async fn save(project: &Project, operator: &Operator) -> Result<(), DeployError> {
    let recipients = Recipients::of_keys(&[KEY.to_public().to_string()]).unwrap();
    let path = operator.state.join(FILE);
    let saving = save::save(project, operator, &path, recipients, SaveOptions::default());
    saving.await.map(drop)
}

/// Restores [`REFERENCE`].
pub async fn restore(project: &Project, operator: &Operator) -> Result<(), DeployError> {
    std::fs::write(operator.state.join(FILE), &REFERENCE.bytes).unwrap();
    restore_own(project, operator).await
}

/// Restores some volumes of the operator's last backup.
pub async fn restore_volumes(
    project: &Arc<Project>,
    operator: &Operator,
    volumes: &[String],
) -> Result<(), DeployError> {
    let (path, identities) = (operator.state.join(FILE), identities());
    let restoring = restore::restore_volumes(project, operator, &path, &identities, volumes);
    restoring.await.map(drop)
}

/// Restores the operator's last backup.
pub async fn restore_own(project: &Project, operator: &Operator) -> Result<(), DeployError> {
    let (path, identities) = (operator.state.join(FILE), identities());
    let restoring = restore::restore(project, operator, &path, &identities);
    restoring.await.map(drop)
}

/// Verifies the backup of an operator, and describes its content.
async fn summarize(state: &Path) -> Result<Summary, DeployError> {
    let inventory = restore::check(&state.join(FILE), &identities()).await?;
    let mut all = Summary::from([("not saved".to_owned(), json!(inventory.not_saved))]);
    for project in &inventory.projects {
        let numbers: Vec<u64> = project.revisions.iter().map(|revision| revision.number).collect();
        all.insert(format!("revisions of {}", project.name), json!(numbers));
        for (name, service) in &project.current.applied.services {
            all.insert(format!("service {name}"), json!(service));
        }
        for object in project.configs.iter().chain(&project.secrets) {
            all.insert(object.name.clone(), String::from_utf8_lossy(&object.content).into());
        }
    }
    for volume in &inventory.volumes {
        all.insert(format!("volume {}", volume.name), json!(volume.archive));
    }
    for image in &inventory.images {
        all.insert(format!("image {}", image.id), json!(inventory.streams[image.stream]));
    }
    Ok(all)
}

/// Describes what is wrong with the file after a `save`. It must be complete if it exists, and it
/// must exist after a success.
pub async fn problem_of_file(state: &Path, ending: &Ending) -> Option<String> {
    if *ending != Ending::Succeeded && !state.join(FILE).exists() {
        return None;
    }
    match summarize(state).await {
        Ok(found) => observed::difference(&found, &REFERENCE.summary),
        Err(error) => Some(error.to_string()),
    }
}

/// The seeds compare with runs without faults, so this checks those runs.
#[test]
fn restored_pool_equals_the_saved_one() {
    let (saved, restoring) = (Scenario::Save.prepared(), Scenario::Restore.prepared());
    let ids = |state: &mut State| Vec::from_iter(observed::containers(state, "shop").into_iter().map(|found| found.id));
    prepare(&restoring.before, async |pool| {
        run_all(pool, &[(restoring.file, Command::Restore)]).await;
        let restored = pool.with(ids);
        run_all(pool, &[(saved.file, Command::Up)]).await;
        assert_eq!(pool.with(ids), restored, "the next `up` has replaced containers");
    });
    // The revision of the restore displaces the oldest one, which has a config of its own.
    let oldest = observed::content(saved.revisions_after.values().next().unwrap());
    let mut expected = saved.after.clone();
    expected.remove(&format!("config {}", oldest["configs"]["page"].as_str().unwrap()));
    // As after a rollback, containers name their image by its digest.
    let untagged = |(title, value): (String, _)| (title.replace("of worker:1.0", "of worker"), value);
    let expected = expected.into_iter().map(untagged).collect();
    assert_eq!(observed::difference(&restoring.after, &expected), None);
    assert!(REFERENCE.summary.values().any(|value| value == "value of PASSWORD"));
    assert_eq!(REFERENCE.summary["not saved"], json!([]));
}
