//! Runs random sequences of backups, deletions, moves, lost hosts and kills. The newest snapshot of
//! all data that a volume has had must stay.

use std::collections::BTreeMap;
use std::sync::Arc;

use hoist::deploy::commands::down::{DownOptions, down};
use hoist::deploy::commands::move_volume::move_volume;
use hoist::plan::UpOptions;
use hoist_engine::jobs::BACKUP;
use hoist_simulated_engine::{Fault, Faults, MarkerRead};

use super::super::session::Step;
use super::{Lab, deployed};
use crate::seeds::commands::Ending;
use crate::seeds::files::HOSTS;
use crate::seeds::hosts::scenarios::run_command;

const SERVICES: &str = "db: {<<: *all, volumes: ['data:/two']}";
const SETTINGS: &str = "secrets: {key: {file: /etc/passwd}}
x-backup: {repository: 's3:store.test/shop', password: key, schedule: '* * * * *', keep: {last: 1},
  pause: false}";

/// Replays the backups as restic would if days lay between them. Returns how many generations of data
/// have a snapshot.
fn assert_nothing_lost(reads: &[MarkerRead]) -> usize {
    // Data is known by its first marker.
    let (mut first_markers, mut snapshots) = (BTreeMap::new(), Vec::new());
    for read in reads {
        let data = read.found.map(|marker| first_markers[&marker]);
        first_markers.extend(read.written.map(|marker| (marker, data.unwrap_or(marker))));
        if let [_, _, tags, _, forget @ ..] = &read.arguments[..] {
            assert!(forget.is_empty() || forget.contains(&"--keep-within=48h".to_owned()));
            let lost = snapshots
                .iter()
                .find(|(own, saved)| *own == tags && Some(*saved) != data);
            assert!(forget.is_empty() || lost.is_none(), "{read:?} pushes out {lost:?}");
            snapshots.extend(data.map(|data| (tags, data)));
        }
    }
    snapshots.dedup_by_key(|(_, data)| *data);
    snapshots.len()
}

/// Deploys backups whose steps read the marker of the data, and take ten seconds.
fn with_backups(seed: u64, work: impl AsyncFnOnce(&mut Lab)) {
    deployed(seed, SERVICES, SETTINGS, async |lab| {
        let job = &mut Arc::make_mut(&mut lab.project).services[BACKUP];
        job.entrypoint = Some(["sh", "-c", "sleep 10; true"].map(str::to_owned).into());
        job.labels.insert("simulation.markers".to_owned(), "on".to_owned());
        assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
        lab.control(5).await;
        work(lab).await;
    });
}

impl Lab {
    /// Runs `down --volumes` with these services, or else `volumes move`, while a backup runs.
    async fn during_backup(&self, removed: Option<&[&str]>) -> Ending {
        let (session, project) = (&self.session, Arc::clone(&self.project));
        let to = HOSTS.into_iter().find(|host| *host != session.host_of_db()).unwrap();
        // Simulated engines cannot load an image from another one.
        let pull = "/images/create?fromImage=db&tag=0";
        self.world
            .pool
            .with(|state| state.send(to, "POST", pull, &serde_json::Value::Null))
            .unwrap();
        self.wait_until(1, 60).await;
        self.control(2).await;
        let user = format!("operator{}", self.clients.get());
        let command = run_command(
            &user,
            "a change",
            &session.machines,
            session.state.path(),
            async |operator| {
                let Some(services) = removed else {
                    return move_volume(project, operator, "data", to).await;
                };
                let mut options = DownOptions::default();
                options.what.volumes = true;
                options.what.services = services.iter().map(|&name| name.to_owned()).collect();
                down(project, operator, options).await
            },
        );
        let late_controller = async {
            super::pass(20).await;
            self.control(20).await;
        };
        tokio::join!(Box::pin(command), Box::pin(late_controller)).0.0
    }

    async fn back_up(&self) -> usize {
        self.control(2).await;
        self.wait_until(1, 60).await;
        self.control(20).await;
        self.world.pool.with(|state| assert_nothing_lost(state.marker_reads()))
    }
}

#[test]
fn deletion_and_move_wait_for_the_backup() {
    with_backups(1, async |lab| {
        for removed in [None, Some(&["db"][..])] {
            assert_eq!(lab.during_backup(removed).await, Ending::Succeeded);
            let last = lab.world.pool.with(|state| {
                state
                    .marker_reads()
                    .iter()
                    .rfind(|read| read.written.is_none())
                    .cloned()
            });
            assert!(last.unwrap().found.is_some());
            assert_eq!(lab.state().await.last.unwrap().error(), None);
        }
    });
}

#[test]
fn newest_snapshot_of_all_data_stays() {
    let mut generations = 0;
    let seeds = std::env::var("SEEDS").map_or(3, |count| count.parse::<u64>().unwrap().div_ceil(10));
    for seed in 0..seeds {
        with_backups(seed, async |lab| {
            let mut random = fastrand::Rng::with_seed(seed);
            lab.back_up().await;
            for _ in 0..3 {
                let mut options = UpOptions::default();
                match random.u8(..4) {
                    0 => drop(lab.during_backup(Some(&[])).await),
                    1 => drop(lab.during_backup(Some(&["db"])).await),
                    2 => drop(lab.during_backup(None).await),
                    _ => {
                        lab.session.run(Step::Erase(lab.session.host_of_db())).await;
                        options.start_empty = vec!["data".to_owned()];
                    }
                }
                lab.world.pool.inject(Faults {
                    kinds: vec![Fault::Kill],
                    one_in: 10,
                    limit: 1,
                    ..Faults::default()
                });
                lab.up(options.clone()).await;
                assert_eq!(lab.up(options).await, Ending::Succeeded, "seed {seed}");
                generations = generations.max(lab.back_up().await);
            }
        });
    }
    assert!(generations > 1, "no sequence has saved a recreated volume");
}
