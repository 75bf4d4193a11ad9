//! Checks the invariant `OnlyExpiredGo`: no stop and no removal by expiry hits a project that is no expired preview.

use std::collections::BTreeSet;
use std::sync::Arc;

use hoist::deploy::commands::{previews, up};
use hoist::plan::UpOptions;
use hoist_compose::Project;
use hoist_engine::previews::Preview;
use hoist_simulated_engine::{Fault, Faults};
use serde_json::Value;

use super::{Lab, deployed};
use crate::deploy::load_as;
use crate::seeds::commands::Ending;
use crate::seeds::files::HOSTS;
use crate::seeds::hosts::scenarios::run_command;
use crate::seeds::observed::{items, of_cluster};

const DB: &str = "db: {<<: *all, volumes: ['data:/data']}";
/// Each may be a preview or a plain environment.
const NAMES: [&str; 3] = ["preview-a", "preview-ab", "preview-b"];

impl Lab {
    fn environment(&self, name: &str, is_preview: bool) -> Arc<Project> {
        let settings = if is_preview {
            "{expires: 1000w, limit: 9, share_pool: true}"
        } else {
            "null"
        };
        let file = self
            .session
            .file(None)
            .replace("name: lab", "name: lab, controller: {image: own}");
        let derived =
            format!("x-hoist-environment: {{name: {name}, of: shop, shares_pool: true, preview: {settings}}}");
        Arc::new(load_as(&format!("shop-{name}"), &format!("{file}\n{derived}")))
    }

    async fn deploy(&mut self, name: &str, is_preview: bool) -> Ending {
        let project = self.environment(name, is_preview);
        let work = async |operator: &_| up::up(project, operator, &UpOptions::default()).await;
        self.session
            .command(&format!("up of {name}, preview: {is_preview}"), work)
            .await
    }

    async fn sweep(&mut self) -> Ending {
        let work = async |operator: &_| previews::remove_expired(&self.project, operator, false).await.map(drop);
        self.session.command("down --expired", work).await
    }

    /// Ends the time of a preview. Returns whether it is one.
    async fn expire(&self, name: &str) -> bool {
        let work = self.connected(async |engine| {
            let mut all = engine.previews().await.unwrap().into_iter();
            let (own, _) = all.find(|(own, _)| own.environment == name)?;
            engine.store_preview(&Preview { expires: 0, ..own }).await.unwrap();
            Some(())
        });
        work.await.unwrap().is_some()
    }

    /// Returns the wanted replicas of a project's service, and whether a host has its volume.
    fn parts(&self, project: &str) -> (Option<u64>, bool) {
        self.world.pool.with(|state| {
            let service = of_cluster(state, &format!("/services/{project}_db")).unwrap();
            let has_volume = |host| {
                state
                    .send(host, "GET", &format!("/volumes/{project}_data"), &Value::Null)
                    .is_ok()
            };
            (
                service["Spec"]["Mode"]["Replicated"]["Replicas"].as_u64(),
                HOSTS.into_iter().any(has_volume),
            )
        })
    }

    fn mentions(&self, project: &str) -> bool {
        let lists = ["/configs", "/networks", "/services"]
            .map(|list| items(self.world.pool.with(|state| of_cluster(state, list)).unwrap()));
        let is_audit = |object: &&Value| {
            object["Spec"]["Name"]
                .as_str()
                .is_some_and(|name| name.starts_with("hoist-audit"))
        };
        lists
            .iter()
            .flatten()
            .filter(|own| !is_audit(own))
            .any(|own| own.to_string().contains(project))
    }
}

#[test]
fn expiry_hits_only_expired_previews() {
    let (seeds, mut removals) = (
        std::env::var("SEEDS").map_or(3, |count| count.parse::<u64>().unwrap().div_ceil(10)),
        0,
    );
    for seed in 0..seeds {
        deployed(seed, DB, "", async |lab| {
            let (mut random, mut protected) = (fastrand::Rng::with_seed(seed), BTreeSet::from(["shop".to_owned()]));
            for _ in 0..8 {
                let (name, is_preview) = (NAMES[random.usize(..3)], random.u8(..4) > 0);
                let project = format!("shop-{name}");
                if random.bool() && lab.expire(name).await {
                    protected.remove(&project);
                }
                let kinds = vec![Fault::Kill, Fault::Error, Fault::CutAfter, Fault::Delay];
                lab.world.pool.inject(Faults {
                    kinds,
                    one_in: 12,
                    limit: random.usize(..3),
                    ..Faults::default()
                });
                let had_volume = lab.parts(&project).1;
                match random.u8(..5) {
                    0 => drop(lab.sweep().await),
                    1 => lab.control(30).await,
                    _ if lab.deploy(name, is_preview).await == Ending::Succeeded => {
                        protected.insert(project.clone());
                    }
                    _ => {}
                }
                lab.world.pool.repair();
                removals += usize::from(had_volume && !lab.parts(&project).1);
                for name in &protected {
                    let trace = || lab.world.pool.trace().join("\n");
                    assert_eq!(
                        lab.parts(name),
                        (Some(1), true),
                        "seed {seed} violates OnlyExpiredGo for {name}:\n{}",
                        trace()
                    );
                }
            }
            let mut expired = Vec::new();
            for name in NAMES {
                expired.extend(lab.expire(name).await.then(|| format!("shop-{name}")));
            }
            assert_eq!(lab.sweep().await, Ending::Succeeded, "seed {seed}");
            removals += expired.len();
            for name in &protected {
                assert_eq!(lab.parts(name).1, !expired.contains(name), "seed {seed}: {name}");
            }
            assert!(
                expired.iter().all(|name| !lab.mentions(&format!("{name}\""))),
                "seed {seed}"
            );
        });
    }
    assert!(removals > 0);
}

#[test]
fn no_project_changes_between_preview_and_environment() {
    deployed(1, DB, "", async |lab| {
        for (name, is_preview, message) in [
            ("preview-a", false, "is no preview"),
            ("preview-b", true, "is a preview"),
        ] {
            assert_eq!(lab.deploy(name, is_preview).await, Ending::Succeeded);
            let ending = lab.deploy(name, !is_preview).await;
            assert!(
                matches!(&ending, Ending::Failed(text) if text.contains(message)),
                "{ending:?}"
            );
        }
        assert!(lab.expire("preview-b").await && !lab.expire("preview-a").await);
        lab.control(30).await;
        assert_eq!(
            ["shop-preview-a", "shop-preview-b"].map(|name| lab.parts(name)),
            [(Some(1), true), (Some(0), true)]
        );
    });
}

#[test]
fn preview_that_is_renewed_during_a_removal_stays() {
    for delay in [0, 100, 300, 1000] {
        deployed(delay, DB, "", async |lab| {
            assert_eq!(lab.deploy("preview-a", true).await, Ending::Succeeded);
            assert!(lab.expire("preview-a").await);
            let (machines, state, project) = (
                &lab.session.machines,
                lab.session.state.path(),
                lab.environment("preview-a", true),
            );
            let renewal = run_command("ann", "up", machines, state, async |operator| {
                up::up(project, operator, &UpOptions::default()).await
            });
            let removal = run_command("bob", "down --expired", machines, state, async |operator| {
                tokio::time::sleep(std::time::Duration::from_millis(delay)).await;
                previews::remove_expired(&lab.project, operator, false).await.map(drop)
            });
            let ((renewed, _), _, ()) = tokio::join!(Box::pin(renewal), Box::pin(removal), lab.control(30));
            assert_eq!(
                (renewed, lab.parts("shop-preview-a")),
                (Ending::Succeeded, (Some(1), true)),
                "after {delay} ms"
            );
        });
    }
}
