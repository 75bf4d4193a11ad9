//! Tests that commands name a host that fails, and count their questions to registries.

use std::time::Duration;

use hoist::deploy::Operator;
use hoist::deploy::commands::up;
use hoist::plan::UpOptions;
use hoist_simulated_engine::VirtualPool;

use super::DataScenario::ProjectFolder;
use super::cases::{fails, story, warns};
use super::session::{Session, Step};
use crate::seeds::commands::Ending;
use crate::seeds::files::HOSTS;

/// Runs `up`, and starts a fault when the first call with these words arrives.
async fn up_with_fault(session: &mut Session, call: &str, fault: impl FnOnce(&VirtualPool)) -> Ending {
    let (project, pool) = (session.project(), session.machines.pool.clone());
    let start = pool.trace().len();
    let disturb = async {
        while !pool.trace()[start..].iter().any(|line| line.contains(call)) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        fault(&pool);
    };
    let options = UpOptions::default();
    let work = async |operator: &Operator| tokio::join!(up::up(project, operator, &options), disturb).0;
    session.command("up", work).await
}

#[test]
fn host_that_answers_ssh_has_not_lost_its_data() {
    story(ProjectFolder, async |session| {
        let host = session.host_of_db();
        session.services += ", new: {<<: *all}";
        // An engine that had stopped before the command would be started by it.
        let stop = |pool: &VirtualPool| pool.with(|state| state.stop_engine(host));
        let ending = up_with_fault(session, "GET /services", stop).await;
        fails(ending, &format!("is on host `{host}`, which runs, but"));
    });
}

#[test]
fn host_that_dies_during_a_deployment_is_named() {
    story(ProjectFolder, async |session| {
        let host = HOSTS.into_iter().rfind(|host| *host != session.host_of_db()).unwrap();
        session.services += ", everywhere: {<<: *all, deploy: {mode: global}}";
        up_with_fault(session, "POST /services/create", |pool| pool.kill_host(host)).await;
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
