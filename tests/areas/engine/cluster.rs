//! Tests the cluster API on a temporary engine, which is the only node.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt;
use hoist_engine::cluster::{ClusterSettings, SwarmState};
use hoist_engine::nodes::{Availability, NodeChange};
use hoist_engine::observation::{ObservedNetwork, ObservedService, TaskState};
use hoist_engine::services::ServiceChange;
use hoist_engine::{
    Credentials, Engine, EngineError, Engines, ImageName, LogOptions, Progress, labels, models, observe, wait_until,
};

use crate::engine::busybox::build_busybox;
use crate::engine::engines::{Daemon, engine_at};

const PROJECT: &str = "hoist-engine-test";
const LABEL: &str = "com.docker.compose.project=hoist-engine-test";

fn project_labels() -> BTreeMap<String, String> {
    [(labels::PROJECT, PROJECT), (labels::SERVICE, "web")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

fn spec(script: &str, replicas: i64) -> models::ServiceSpec {
    models::ServiceSpec {
        name: Some("hoist-engine-test_web".into()),
        labels: Some(project_labels().into_iter().collect()),
        mode: Some(models::ServiceSpecMode {
            replicated: Some(models::ServiceSpecModeReplicated {
                replicas: Some(replicas),
            }),
            ..models::ServiceSpecMode::default()
        }),
        task_template: Some(models::TaskSpec {
            container_spec: Some(models::TaskSpecContainerSpec {
                image: Some("hoist-engine-test:1".into()),
                args: Some(vec!["sh".into(), "-c".into(), script.to_owned()]),
                labels: Some(project_labels().into_iter().collect()),
                stop_grace_period: Some(1_000_000),
                ..models::TaskSpecContainerSpec::default()
            }),
            ..models::TaskSpec::default()
        }),
        update_config: Some(models::ServiceSpecUpdateConfig {
            monitor: Some(200_000_000),
            ..models::ServiceSpecUpdateConfig::default()
        }),
        rollback_config: Some(models::ServiceSpecRollbackConfig {
            monitor: Some(200_000_000),
            ..models::ServiceSpecRollbackConfig::default()
        }),
        ..models::ServiceSpec::default()
    }
}

async fn until_running(engine: &Engine, count: usize) {
    wait_until(Duration::from_secs(60), Duration::from_millis(100), || async {
        let tasks = engine.tasks(&[LABEL]).await?;
        let running = |task: &&_| {
            let task: &hoist_engine::observation::ObservedTask = task;
            task.state == TaskState::Running && task.desired_state == TaskState::Running
        };
        Ok::<_, EngineError>(if tasks.iter().filter(running).count() == count {
            Progress::Ready(())
        } else {
            Progress::Pending(format!("{tasks:?}"))
        })
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_services_are_created_and_observed() {
    let daemon = Daemon::start("hoist-engine-test-cluster").await;
    let engine = daemon.engine("here");
    assert_eq!(engine.swarm_state().await.unwrap(), SwarmState::Inactive);
    let node = engine.init_cluster("127.0.0.1", "127.0.0.1:2377", None).await.unwrap();
    assert!(matches!(
        engine.swarm_state().await.unwrap(),
        SwarmState::Manager { cluster_id, node_id, .. } if node_id == node && !cluster_id.is_empty()
    ));
    let tokens = engine.join_tokens().await.unwrap();
    assert!(tokens.worker.starts_with("SWMTKN-") && tokens.manager != tokens.worker);
    let settings = ClusterSettings {
        heartbeat_period: Some(Duration::from_secs(1)),
        task_history_limit: Some(2),
        ..ClusterSettings::default()
    };
    assert!(engine.tune_cluster(&settings).await.unwrap());
    assert!(!engine.tune_cluster(&settings).await.unwrap());

    let change = NodeChange {
        availability: Some(Availability::Active),
        set_labels: [("tier".to_owned(), "web".to_owned())].into(),
        ..NodeChange::default()
    };
    assert!(engine.change_node(&node, &change).await.unwrap());
    assert!(!engine.change_node(&node, &change).await.unwrap());
    let nodes = engine.nodes().await.unwrap();
    assert!(nodes[0].ready && nodes[0].active && nodes[0].leader && nodes[0].labels["tier"] == "web");

    let config = engine
        .create_config("hoist-engine-test", &project_labels(), b"content")
        .await
        .unwrap();
    let twice = engine
        .create_config("hoist-engine-test", &project_labels(), b"other")
        .await
        .unwrap_err();
    assert!(twice.is_conflict(), "{twice:?}");
    assert_eq!(engine.config_content(&config).await.unwrap().unwrap(), b"content");
    assert!(engine.config_content("absent").await.unwrap().is_none());
    let existing = engine
        .existing_configs(&["hoist-engine-test", "hoist-engine", "absent"])
        .await;
    assert_eq!(existing.unwrap(), ["hoist-engine-test".to_owned()].into());
    engine
        .create_secret("hoist-engine-test", &project_labels(), b"secret")
        .await
        .unwrap();
    let overlay = models::NetworkCreateRequest {
        name: "hoist-engine-test".into(),
        driver: Some("overlay".into()),
        attachable: Some(true),
        labels: Some(project_labels().into_iter().collect()),
        ..models::NetworkCreateRequest::default()
    };
    engine.create_network(overlay).await.unwrap();

    build_busybox(&engine, "hoist-engine-test:1").await;
    let script = "echo hello; echo wrong >&2; sleep 600";
    let id = engine
        .create_service(spec(script, 2), &Credentials::default())
        .await
        .unwrap();
    until_running(&engine, 2).await;

    check_observation(&engine).await;
    read_logs(&engine, &id).await;
    change_twice_at_once(&engine, &id).await;

    engine.remove_service(&id).await.unwrap();
    assert!(engine.service(&id).await.unwrap().is_none());
    engine.remove_config(&config).await.unwrap();
    engine.remove_secret("hoist-engine-test").await.unwrap();
    engine.leave_cluster(true).await.unwrap();
    assert_eq!(engine.swarm_state().await.unwrap(), SwarmState::Inactive);
    let error = engine.services(&[]).await.unwrap_err();
    assert!(
        matches!(error, EngineError::Call { status: Some(503), .. }),
        "{error:?}"
    );
}

async fn check_observation(engine: &Engine) {
    let ghost = engine_at("ghost", "/nonexistent/hoist-engine-test".into());
    let engines = Engines {
        manager: Some(engine.clone()),
        hosts: [("ghost".to_owned(), ghost), ("here".to_owned(), engine.clone())]
            .into_iter()
            .collect(),
    };
    assert_eq!(engines.find_manager().await.unwrap().name, "here");
    let images = [ImageName::parse("hoist-engine-test:1")];
    let observation = observe(&engines, PROJECT, &images, None).await.unwrap();
    assert_eq!(observation.unreachable[0].0, "ghost");
    assert_eq!(observation.services[0].replicas, Some(2));
    assert_eq!(observation.tasks.len(), 2);
    assert!(
        observation.containers.is_empty(),
        "containers of tasks must not be listed"
    );
    assert_eq!((observation.configs.len(), observation.secrets.len()), (1, 1));
    // The observation also has networks of other projects, because a Compose file can name external
    // ones.
    let own = |network: &&ObservedNetwork| network.labels.contains_key(labels::PROJECT);
    let own: Vec<_> = observation.networks.iter().filter(own).collect();
    assert_eq!((own.len(), own[0].host.as_ref()), (1, None));
    assert!(observation.images["here"].contains_key(&images[0]) && !observation.images.contains_key("ghost"));
    assert_eq!(observation.cluster.unwrap().nodes.len(), 1);
    for task in &observation.tasks {
        assert_eq!(
            (task.exit_code, task.message.as_deref(), task.image.as_str()),
            (None, None, images[0].as_str())
        );
        assert!(task.slot.is_some() && task.container_id.is_some() && task.since > 1.7e9);
    }
}

async fn read_logs(engine: &Engine, id: &str) {
    let options = LogOptions {
        timestamps: true,
        ..LogOptions::default()
    };
    let label = format!("com.docker.swarm.service.id={id}");
    let mut lines = Vec::new();
    for container in engine.containers(&[&label]).await.unwrap() {
        let own: Vec<_> = engine.container_logs(&container, &options).try_collect().await.unwrap();
        lines.extend(own);
    }
    let mut seen: Vec<_> = lines
        .iter()
        .map(|line| (line.source.as_str(), line.stderr, line.text.as_str()))
        .collect();
    seen.sort_unstable();
    assert_eq!(
        seen,
        [
            ("web.1", false, "hello"),
            ("web.1", true, "wrong"),
            ("web.2", false, "hello"),
            ("web.2", true, "wrong")
        ]
    );
    assert!(
        lines
            .iter()
            .all(|line| line.host == engine.name && line.timestamp.is_some())
    );
}

/// Changes the number of replicas while another change of the same service happens.
async fn change_twice_at_once(engine: &Engine, id: &str) {
    let scaled = |found: &ObservedService, replicas| {
        let mut spec = found.spec.clone();
        spec.mode.as_mut().unwrap().replicated.as_mut().unwrap().replicas = Some(replicas);
        Some(spec)
    };
    let read = &AtomicU32::new(0);
    let change = |found: ObservedService| async move {
        let times = read.fetch_add(1, Ordering::Relaxed);
        if times == 0 {
            let label = |found: &ObservedService| {
                let mut spec = found.spec.clone();
                let labels = spec.labels.get_or_insert_default();
                labels.insert("changed".to_owned(), "meanwhile".to_owned());
                Some(spec)
            };
            engine.modify_service(id, label).await?;
        }
        Ok::<_, EngineError>(scaled(&found, 1))
    };
    let changed = engine.try_modify_service(id, &Credentials::default(), change).await;
    let Ok(ServiceChange::Changed(before)) = changed else {
        panic!("the service was not changed: {changed:?}");
    };
    assert_eq!((before.replicas, read.load(Ordering::Relaxed)), (Some(2), 2));
    until_running(engine, 1).await;
    let updated = engine.service(id).await.unwrap().unwrap();
    assert_eq!(updated.replicas, Some(1));
    assert_eq!(updated.labels.get("changed").map(String::as_str), Some("meanwhile"));
    let unchanged = engine.modify_service(id, |_| None).await;
    assert!(matches!(unchanged, Ok(ServiceChange::Unchanged)), "{unchanged:?}");
    let missing = engine.modify_service("no-such-service", |found| scaled(found, 2)).await;
    assert!(matches!(missing, Ok(ServiceChange::Missing)), "{missing:?}");
}
