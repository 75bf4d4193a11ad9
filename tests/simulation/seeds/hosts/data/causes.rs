//! Tests that commands name a host that fails, and count their questions to registries.

use std::time::Duration;

use hoist::deploy::commands::up;
use hoist::plan::UpOptions;

use super::DataScenario::ProjectFolder;
use super::cases::{fails, story, warns};
use super::session::Step;
use crate::seeds::files::HOSTS;

#[test]
fn host_that_answers_ssh_has_not_lost_its_data() {
    story(ProjectFolder, async |session| {
        let host = session.host_of_db();
        // The cluster has not noticed yet, so the command sees no reason to start the engine.
        session.machines.pool.with(|state| state.stop_engine(host));
        let ending = session.run(Step::Scale(1)).await;
        fails(ending, &format!("is on host `{host}`, which runs, but"));
    });
}

#[test]
fn host_that_dies_during_a_deployment_is_named() {
    story(ProjectFolder, async |session| {
        let host = HOSTS.into_iter().rfind(|host| *host != session.host_of_db()).unwrap();
        session.services += ", everywhere: {<<: *all, deploy: {mode: global}}";
        let (project, pool) = (session.project(), session.machines.pool.clone());
        let start = pool.trace().len();
        let kill = async {
            while !pool.trace()[start..]
                .iter()
                .any(|call| call.contains("POST /services/create"))
            {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            pool.kill_host(host);
        };
        session
            .command("up", async |operator| {
                let options = UpOptions::default();
                tokio::join!(up::up(project, operator, &options), kill).0
            })
            .await;
        warns(session, &format!("host `{host}` has stopped answering"));
    });
}

#[test]
fn registry_is_asked_once_for_an_image() {
    story(ProjectFolder, async |session| {
        let start = session.machines.pool.trace().len();
        session.succeed(&[Step::Up]).await;
        let calls = session.machines.pool.trace().split_off(start);
        let questions: Vec<&String> = calls.iter().filter(|call| call.contains("/distribution/")).collect();
        assert_eq!(questions.len(), 1, "{questions:#?}");
    });
}
