//! Tests the summary of a pool, and the output of `status` and the lists on 80 columns.

use std::sync::Arc;

use hoist::deploy::commands::selection::Selection;
use hoist::deploy::commands::summary::{Summary, summary};
use hoist::deploy::commands::{history, plan_up, read_state, up};
use hoist::deploy::hosts::pool;
use hoist::deploy::state::lock;
use hoist::plan::operations::in_service::InService;
use hoist::plan::{Intent, UpOptions};
use hoist::ui::tables::TERMINAL_WIDTH;
use hoist::ui::{self, tables};
use serde_json::Value;

use super::DataScenario;
use super::session::{EMPTY_POOL, Session, Step};
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::Ending;
use crate::seeds::hosts::scenarios::BARE;

const SERVICES: &str = "
  web: {image: 'registry.example.org/shop/web:1.4', deploy: {replicas: 2}, x-ingress: {port: 80}},
  migrate: {image: tools, command: [sh, -c, 'exit 0'], deploy: {mode: replicated-job}},
  agent: {image: agent, x-runtime: container, deploy: {mode: global}}";
const TIME: &str = "2026-05-04T10:11:12Z";

pub fn deployed(services: &str, work: impl AsyncFnOnce(&mut Session)) {
    let start = &*EMPTY_POOL;
    in_virtual_time(async {
        let mut session = Session::new(start, DataScenario::Chain, 1);
        session.services = services.to_owned();
        session.succeed(&[Step::Up]).await;
        Box::pin(work(&mut session)).await;
    });
}

pub async fn read<T>(
    session: &mut Session,
    work: impl AsyncFnOnce(Arc<hoist_compose::Project>, &hoist::deploy::Operator) -> T,
) -> T {
    let (project, mut result) = (session.project(), None);
    let reading = session.command("read", async |operator| {
        let operator = hoist::deploy::Operator {
            read_only: true,
            ..operator.clone()
        };
        result = Some(Box::pin(work(project, &operator)).await);
        Ok(())
    });
    assert_eq!(reading.await, Ending::Succeeded);
    result.unwrap()
}

pub async fn status(session: &mut Session) -> Summary {
    read(session, async |project, operator| {
        summary(&project, operator).await.unwrap()
    })
    .await
}

/// Returns the problems without the note about the version of the engines.
pub fn problems(summary: &Summary) -> Vec<String> {
    // The note about a failed change depends on the real time.
    let own = summary
        .problems
        .iter()
        .filter(|one| !one.cause.starts_with("Docker ") && !one.cause.contains("` has failed at "));
    own.map(|one| format!("{} {}: {}", one.severity.as_str(), one.subject, one.command))
        .collect()
}

pub fn all_of(project: &Arc<hoist_compose::Project>) -> Selection {
    Selection {
        project: Arc::clone(project),
        by_labels: true,
        services: vec![],
        hosts: vec![],
        index: None,
        one_offs: false,
    }
}

/// Returns `status`, `ps`, `history` and `hosts ls`, without real times.
async fn screens(session: &mut Session) -> String {
    let text = read(session, async |project, operator| {
        let mut summary = summary(&project, operator).await.unwrap();
        let (mut replicas, _) = read_state::replicas(&all_of(&project), operator).await.unwrap();
        let mut history = history::history(&project, operator).await.unwrap();
        let hosts = read_state::hosts(&project, operator).await.unwrap();
        replicas.retain(|row| row.is_current);
        let times = summary
            .revision
            .iter_mut()
            .chain(&mut history.revisions)
            .map(|one| &mut one.at);
        times
            .chain(history.failed.iter_mut().map(|one| &mut one.at))
            .for_each(|at| *at = TIME.to_owned());
        TERMINAL_WIDTH.sync_scope(Some(80), || {
            format!(
                "$ hoist status\n{}\n$ hoist ps\n{}\n$ hoist history\n{}\n$ hoist hosts ls\n{}",
                ui::status::render(&summary),
                ui::ps::table(&replicas, true, false),
                ui::history::table(&history),
                tables::hosts(&hosts)
            )
        })
    });
    let text = anstream::adapter::strip_str(&text.await).to_string();
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    text
}

#[test]
fn screens_fit_80_columns_healthy_and_in_trouble() {
    deployed(SERVICES, async |session| {
        let mut settings = insta::Settings::clone_current();
        settings.set_prepend_module_to_snapshot(false);
        let _settings = settings.bind_to_scope();
        insta::assert_snapshot!("healthy", screens(session).await);
        session.services += ", worker: {image: worker, command: [sh, -c, 'exit 3'], restart: 'no',\
            deploy: {update_config: {failure_action: pause}}}";
        assert!(matches!(session.run(Step::Up).await, Ending::Failed(_)));
        session.power_off("lab-3").await;
        insta::assert_snapshot!("trouble", screens(session).await);
    });
}

#[test]
fn change_in_progress_and_unconfirmed_upgrade_are_shown() {
    deployed(SERVICES, async |session| {
        let during = read(session, async |project, operator| {
            lock::while_holding("shop", operator, "scale web=9", async |lock, operator| {
                lock.take(&pool::reached(&project, operator).await?).await?;
                summary(&project, operator).await
            })
            .await
        });
        assert_eq!(during.await.unwrap().change.unwrap().command, "scale web=9");

        session.services = SERVICES.replace("web:1.4", "web:1.5");
        assert_eq!(status(session).await.differences.unwrap(), ["services.web"]);
        let (project, options) = (
            session.project(),
            UpOptions {
                in_service: Some(InService::default()),
                ..UpOptions::default()
            },
        );
        session
            .command("upgrade", async |operator| up::up(project, operator, &options).await)
            .await;
        let after = status(session).await;
        assert_eq!(problems(&after), ["note web: hoist confirm web"]);
        assert_eq!((after.change, after.differences), (None, Some(vec![])));
    });
}

#[test]
fn update_that_has_failed_halfway_is_a_warning() {
    deployed(SERVICES, async |session| {
        session.services = "web: {image: web, deploy: {replicas: 3}}".to_owned();
        session.succeed(&[Step::Up]).await;
        session.services = session.services.replace(
            "deploy: {",
            "command: [sh, -c, 'exit 3'], deploy: {update_config: {failure_action: pause}, ",
        );
        assert!(matches!(session.run(Step::Up).await, Ending::Failed(_)));
        let found = problems(&status(session).await);
        assert!(found.contains(&"warning web: hoist rollback".to_owned()), "{found:?}");
    });
}

#[test]
fn missing_service_ingress_and_leader_are_errors() {
    deployed(SERVICES, async |session| {
        let delete = |session: &Session, path: &str| {
            drop(
                session
                    .machines
                    .pool
                    .with(|state| state.send("lab-1", "DELETE", path, &Value::Null))
                    .unwrap(),
            )
        };
        delete(session, "/services/hoist-ingress-80");
        assert_eq!(problems(&status(session).await), ["error pool: hoist up"]);
        delete(session, "/services/shop_web");
        assert_eq!(problems(&status(session).await), ["error web: hoist up --wait web"]);
        session.machines.pool.kill_host("lab-2");
        session.machines.pool.kill_host("lab-3");
        tokio::time::sleep(std::time::Duration::from_secs(60)).await;
        let expected = [
            "error pool: hoist doctor",
            "error lab-2: hoist doctor",
            "error lab-3: hoist doctor",
        ];
        assert_eq!(problems(&status(session).await), expected);
    });
}

#[test]
fn installation_and_old_engines_are_named_once() {
    let start = &*BARE;
    in_virtual_time(async {
        let mut session = Session::new(start, DataScenario::Chain, 1);
        assert_eq!(problems(&status(&mut session).await), ["error pool: hoist up"]);
        for is_first in [true, false] {
            let intent = Intent::Apply(UpOptions::default());
            let plan = read(&mut session, async |project, operator| {
                plan_up::plan(&project, operator, &intent, |_| ()).await
            })
            .await;
            assert_eq!(
                ui::plan::render(&plan.unwrap()).contains("Docker will be installed"),
                is_first
            );
            session.succeed(&[Step::Up]).await;
            assert_eq!(session.warnings.concat().contains("out of support"), is_first);
        }
    });
}
