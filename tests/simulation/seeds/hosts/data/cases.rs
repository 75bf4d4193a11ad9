//! Tests single stories about data, with what the commands say.

use std::sync::Arc;

use hoist::deploy::commands::down::{DownOptions, down};
use hoist::deploy::commands::{in_service, manage_hosts, plan_up, read_state, restore, survive, up};
use hoist::plan::UpOptions;
use hoist::plan::operations::in_service::{Decision, InService};
use hoist_engine::labels;
use serde_json::Value;

use super::DataScenario::{self, Chain, Containers, ProjectFolder, VolumeOnEachHost};
use super::markers::Markers;
use super::session::{EMPTY_POOL, Session, Step};
use crate::deploy;
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::{Ending, all_services};
use crate::seeds::files::HOSTS;
use crate::seeds::hosts::scenarios::Start;
use crate::seeds::{backups, observed};

pub(super) fn story(scenario: DataScenario, work: impl AsyncFnOnce(&mut Session)) {
    story_from(scenario.start(), scenario, work);
}

fn story_from(start: &Start, scenario: DataScenario, work: impl AsyncFnOnce(&mut Session)) {
    in_virtual_time(async {
        let mut session = Session::new(start, scenario, 1);
        Box::pin(work(&mut session)).await;
        assert_eq!(session.markers.problems, [""; 0]);
    });
}

#[track_caller]
pub(super) fn fails(ending: Ending, words: &str) {
    assert!(
        matches!(&ending, Ending::Failed(error) if error.contains(words)),
        "{ending:?}"
    );
}

#[track_caller]
pub(super) fn warns(session: &Session, words: &str) {
    assert!(session.warnings.concat().contains(words), "{:?}", session.warnings);
}

fn hosts_of_db(session: &Session) -> Vec<&'static str> {
    let all = session.machines.pool.with(|state| observed::containers(state, "shop"));
    all.iter()
        .filter(|found| found.is_running && found.service == "db")
        .map(|found| found.host)
        .collect()
}

fn starts(session: &Session) -> usize {
    session.machines.pool.with(|state| state.marker_reads().len())
}

/// Removes the records, which former versions have not written.
fn forget_records(session: &Session) {
    session.machines.pool.with(|state| {
        let configs = observed::of_cluster(state, &format!(r#"/configs?filters={{"label":["{}"]}}"#, labels::DATA));
        for config in configs.unwrap().as_array().unwrap() {
            let target = format!("/configs/{}", config["ID"].as_str().unwrap());
            state.send(HOSTS[0], "DELETE", &target, &Value::Null).unwrap();
        }
    });
}

/// Deploys two services on `./data` without pins and records, as former versions did.
async fn deploy_unpinned(session: &mut Session) {
    let services = "a: {<<: *all, volumes: [{type: bind, source: ./data, target: /two, x-shared: true}]},
  db: {<<: *all, volumes: ['./data:/one'], depends_on: [a]}";
    session.services = services.to_owned();
    session.succeed(&[Step::Up]).await;
    forget_records(session);
    session.services = services.replace(", x-shared: true", "");
}

#[test]
fn existing_services_are_pinned_where_they_run() {
    story_from(&EMPTY_POOL, ProjectFolder, async |session| {
        deploy_unpinned(session).await;
        let (before, project) = (starts(session), session.project());
        let pinning = session.command("up", async |operator| {
            up::up(project, operator, &UpOptions::default()).await
        });
        assert_eq!(pinning.await, Ending::Succeeded);
        assert_eq!(starts(session), before, "a replica has restarted");
        session.succeed(&[Step::Up, Step::Down, Step::Up]).await;
    });
}

#[test]
fn data_without_a_record_is_protected_too() {
    story_from(&EMPTY_POOL, ProjectFolder, async |session| {
        deploy_unpinned(session).await;
        let host = session.host_of_db();
        fails(
            session.run(Step::Remove(host)).await,
            "volume `./data` of project `shop`",
        );
        session.succeed(&[Step::Drain(host)]).await;
        warns(session, "service shop_db cannot leave");
        session.succeed(&[Step::Activate(host), Step::Down]).await;
        fails(
            session.run(Step::Up).await,
            "several hosts have their own data in `./data`",
        );
    });
    story(Chain, async |session| {
        forget_records(session);
        session.succeed(&[Step::Erase("lab-1"), Step::HostsUp]).await;
        fails(
            session.run(Step::Up).await,
            "volume `data` of service `files` was on host `lab-1`, which is gone",
        );
    });
}

#[test]
fn lost_data_is_named_and_restored_after_other_changes() {
    story(ProjectFolder, async |session| {
        fails(
            session.run(Step::Restore).await,
            "has data on lab-1, which this restore never replaces",
        );
        session.succeed(&[Step::Up, Step::Erase("lab-1")]).await;
        let lost = "volume `./data` of service `db` was on host `lab-1`, which is gone";
        fails(session.run(Step::Up).await, lost);
        fails(session.run(Step::Move("./data", "lab-2")).await, lost);
        let selection = all_services(session.project());
        session
            .command("ps", async |operator| {
                read_state::replicas(&selection, operator).await.map(drop)
            })
            .await;
        warns(session, lost);
        warns(
            session,
            "--volume ./data`, or start without the data with `hoist up --start-empty ./data`",
        );
        assert_eq!(hosts_of_db(session), [""; 0]);
        session.succeed(&[Step::Restore, Step::Restore]).await;
        assert_eq!(hosts_of_db(session), ["lab-1"]);
    });
}

#[test]
fn host_that_returns_after_a_restore_gets_no_replica() {
    story(Chain, async |session| {
        session.services = session.services.replace("*all,", "*all, command: [serve],");
        let options = UpOptions {
            in_service: Some(InService::default()),
            ..UpOptions::default()
        };
        let project = session.project();
        let upgrading = session.command("upgrade", async |operator| {
            up::up(Arc::clone(&project), operator, &options).await
        });
        assert_eq!(upgrading.await, Ending::Succeeded);
        session.power_off("lab-1").await;
        session.succeed(&[Step::Restore]).await;
        let rolling_back = session.command("rollback", async |operator| {
            in_service::decide(project, operator, Decision::RollBack, &[]).await
        });
        assert_eq!(rolling_back.await, Ending::Succeeded);
        session.succeed(&[Step::Down, Step::Up]).await;
        assert_eq!(hosts_of_db(session), ["lab-2"]);
        fails(
            session.run(Step::Move("data", "lab-1")).await,
            "already has another volume",
        );
    });
}

#[test]
fn machine_that_joins_again_keeps_its_services() {
    story(Chain, async |session| {
        let left = session
            .machines
            .pool
            .with(|state| state.send("lab-1", "POST", "/swarm/leave?force=1", &Value::Null));
        left.unwrap();
        observed::settle(&session.machines.pool).await;
        session.succeed(&[Step::HostsUp]).await;
        assert_eq!(hosts_of_db(session), ["lab-1"]);
        session.succeed(&[Step::Up]).await;
    });
}

#[test]
fn loss_of_all_hosts_is_no_first_deployment() {
    for scenario in DataScenario::ALL {
        story(scenario, async |session| {
            for host in HOSTS {
                session.machines.pool.with(|state| state.erase_host(host));
                session.markers.erase(host);
            }
            fails(session.run(Step::Up).await, "on host `lab-1`, which is gone");
            session.markers.give_up_erased(true);
            let project = session.project();
            let restoring = session.command("restore", async |operator| {
                backups::restore_own(&project, operator).await
            });
            assert_eq!(restoring.await, Ending::Succeeded, "{scenario:?}");
            session.succeed(&[Step::Up]).await;
        });
    }
}

#[test]
fn silent_host_is_not_taken_for_empty() {
    story(Containers, async |session| {
        let (project, unchecked) = (session.project(), "cannot check what would be deleted on host `lab-1`");
        session.power_off("lab-1").await;
        fails(
            session.run(Step::Scale(1)).await,
            "were on host `lab-1`, which is gone or down",
        );
        for (volumes, hosts) in [(true, false), (false, true)] {
            let mut options = DownOptions::default();
            (options.what.volumes, options.hosts) = (volumes, hosts);
            session.power_off("lab-1").await;
            let removal = session.command("down", async |operator| {
                down(Arc::clone(&project), operator, options).await
            });
            fails(removal.await, unchecked);
        }
        for host in HOSTS {
            session.power_off(host).await;
        }
        let removal = session.command("hosts down", async |operator| {
            manage_hosts::down(
                &project,
                operator,
                manage_hosts::HostRemoval::Alone {
                    volumes: false,
                    force: false,
                },
            )
            .await
        });
        fails(removal.await, unchecked);
        session.power_off("lab-1").await;
        session.succeed(&[Step::Down]).await;
        warns(
            session,
            "host `lab-1` does not answer, so its containers and volumes stay",
        );
        session.succeed(&[Step::Up]).await;
    });
}

#[test]
fn written_copies_of_spread_replicas_are_data() {
    story_from(&EMPTY_POOL, ProjectFolder, async |session| {
        // Former versions have spread such replicas.
        let mount = "{type: bind, source: ./data, target: /one, x-shared: true}";
        session.services = format!("db: {{<<: *all, volumes: [{mount}], deploy: {{replicas: 2}}}}");
        session.markers = Markers::new(2, &[]);
        session.succeed(&[Step::Up]).await;
        forget_records(session);
        session.services = session.services.replace(", x-shared: true", "");
        session.succeed(&[Step::Up, Step::Save]).await;
        let (hosts, project) = (hosts_of_db(session), session.project());
        assert_ne!(hosts[0], hosts[1]);
        fails(session.run(Step::Remove(hosts[1])).await, "volume `./data`");
        let reading = session.command("read", async |operator| {
            let listed = read_state::volumes(&project, operator).await?;
            assert_eq!(Vec::from_iter(listed.iter().map(|row| &*row.host)), hosts);
            assert_eq!(survive::model(&project, operator, None).await?.volumes.len(), 2);
            Ok(())
        });
        assert_eq!(reading.await, Ending::Succeeded);
        session.succeed(&[Step::Scale(1), Step::Scale(0), Step::Scale(1)]).await;
        let unused = HOSTS.into_iter().find(|host| !hosts.contains(host)).unwrap();
        session.succeed(&[Step::Remove(unused)]).await;
    });
}

#[test]
fn more_replicas_spread_only_if_they_cannot_write() {
    story(ProjectFolder, async |session| {
        session.succeed(&[Step::Scale(2), Step::Up]).await;
        assert_eq!(hosts_of_db(session), ["lab-1", "lab-1"]);
    });
    story_from(&EMPTY_POOL, ProjectFolder, async |session| {
        session.services = "db: {image: nginx, volumes: ['./site:/site']}".to_owned();
        session.succeed(&[Step::Up, Step::Scale(3)]).await;
        assert_eq!(hosts_of_db(session), ["lab-1"; 3]);
    });
    story_from(&EMPTY_POOL, ProjectFolder, async |session| {
        session.services = "db: {image: nginx, volumes: ['./site:/site:ro']}".to_owned();
        session.succeed(&[Step::Up, Step::Scale(3)]).await;
        assert_eq!(hosts_of_db(session), HOSTS);
    });
}

#[test]
fn each_replica_returns_to_the_volume_of_its_host() {
    story(VolumeOnEachHost, async |session| {
        session
            .succeed(&[
                Step::Scale(1),
                Step::Remove("lab-3"),
                Step::Scale(2),
                Step::Remove("lab-3"),
            ])
            .await;
        session
            .succeed(&[Step::UpWithout("lab-3"), Step::HostsUp, Step::Drain("lab-2")])
            .await;
        assert_eq!(hosts_of_db(session), ["lab-1"]);
        fails(
            session.run(Step::Scale(2)).await,
            "is on host `lab-2`, which is drained",
        );
        session.succeed(&[Step::Activate("lab-2")]).await;
        assert_eq!(hosts_of_db(session), ["lab-1", "lab-2"]);
    });
}

#[test]
fn plan_names_new_host_paths() {
    story(Containers, async |session| {
        let renamed = deploy::load_as("store", &session.file(None).replace("/srv/db", "/srv/new"));
        let planning = session.command("plan", async |operator| {
            let options = UpOptions {
                is_second_project: true,
                ..UpOptions::default()
            };
            let plan = plan_up::plan(&renamed, operator, &(&options).into(), |_| ()).await?;
            let notes = format!("{:?}", Vec::from_iter(plan.notes.iter().map(|note| &note.message)));
            assert!(
                notes.contains("`/srv/new` is created as an empty folder on lab-1"),
                "{notes}"
            );
            Ok(())
        });
        assert_eq!(planning.await, Ending::Succeeded);
    });
}

#[test]
fn recorded_backup_restores_an_implicit_volume() {
    story_from(&EMPTY_POOL, Chain, async |session| {
        session.services = "db: {<<: *all, volumes: [/one]}".to_owned();
        restore_recorded(session, 4).await;
        session.succeed(&[Step::Up, Step::Down, Step::Up]).await;
    });
}

/// Restores a pool from the recorded file of a format. Its replicas must find their markers.
async fn restore_recorded(session: &mut Session, format: u32) {
    let file = session.state.path().join(backups::FILE);
    let recorded = format!("tests/simulation/seeds/recorded_backups/format-{format}.age");
    std::fs::copy(recorded, &file).unwrap();
    let inventory = restore::check(&file, &backups::identities()).await.unwrap();
    assert_eq!(inventory.format, format);
    let project = session.project();
    let restoring = session.command("restore", async |operator| {
        backups::restore_own(&project, operator).await
    });
    assert_eq!(restoring.await, Ending::Succeeded);
    let reads = session.machines.pool.with(|state| state.marker_reads().to_vec());
    assert!(!reads.is_empty());
    session.markers = Markers::restored(&reads);
}

/// The files are the backups of [`DataScenario::start`]. That of format 1 is from a version without
/// pins.
#[test]
fn recorded_backups_restore_a_pool_or_a_volume() {
    for (format, scenario) in [(1, ProjectFolder), (2, Chain)] {
        story_from(&EMPTY_POOL, scenario, async |session| {
            restore_recorded(session, format).await;
            session
                .succeed(&[Step::Erase(session.host_of_db()), Step::Restore])
                .await;
            assert_eq!(hosts_of_db(session).len(), 1);
        });
    }
}

/// This seed interrupts a move, erases the former host, and restores the data onto that host.
#[test]
fn restore_ends_a_move_whose_original_is_lost() {
    assert_eq!(super::run(478).violations, []);
}

/// This seed interrupts a move of a path and a volume, and deletes the volume.
#[test]
fn move_continues_without_a_deleted_volume() {
    assert_eq!(super::run(1530).violations, []);
}

#[test]
fn no_waiting_replica_starts_on_an_empty_machine() {
    for (scenario, step) in [
        (ProjectFolder, Step::Scale(3)),
        (VolumeOnEachHost, Step::Drain("lab-2")),
    ] {
        story(scenario, async |session| {
            session.succeed(&[step, Step::Erase("lab-1")]).await;
            fails(session.run(Step::Up).await, "a new machine has its name");
        });
    }
}
