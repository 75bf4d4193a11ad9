//! Tests plans for jobs and other services that end, and when they run again.

use hoist::plan::operations::volume_move::{VolumeMoveError, volume_move};

use super::*;

const JOB: &str = "
services:
  migrate:
    image: shop:1
    command: [migrate]
    deploy: {mode: replicated-job, replicas: 2, update_config: {order: start-first}, rollback_config: {parallelism: 1}}
";

/// A service whose replicas do not restart after exit code 0.
const ONE_SHOT: &str = "
services:
  seed: {image: 'shop:1', restart: on-failure, deploy: {replicas: 2}}
";

/// Returns the observation after all tasks of a service have ended with this exit code.
fn ended(mut observed: Observation, service: &str, code: i64) -> Observation {
    let id = format!("id-{service}");
    for task in observed.tasks.iter_mut().filter(|task| task.service_id == id) {
        task.state = if code == 0 {
            TaskState::Complete
        } else {
            TaskState::Failed
        };
        task.desired_state = TaskState::Shutdown;
        task.exit_code = Some(code);
    }
    observed
}

fn after(text: &str, before: Observation) -> Observation {
    let plan = up(&project(text), &before);
    carried_out(before, &plan)
}

#[test]
fn job_has_completions_and_no_update_config() {
    let plan = up(&project(JOB), &cluster(3));
    let spec = spec_of(&plan, "migrate");
    let mode = serde_json::json!(spec.mode);
    let job = serde_json::json!({"ReplicatedJob": {"MaxConcurrent": 2, "TotalCompletions": 2}});
    assert_eq!(mode, job);
    assert!(spec.update_config.is_none() && spec.rollback_config.is_none());
    let global = JOB.replace("replicated-job, replicas: 2", "global-job");
    let plan = up(&project(&global), &cluster(3));
    let spec = spec_of(&plan, "migrate");
    assert_eq!(serde_json::json!(spec.mode), serde_json::json!({"GlobalJob": {}}));
    assert!(spec.update_config.is_none());
}

#[test]
fn job_with_limited_attempts_is_replicated_service() {
    for policy in ["{condition: none}", "{condition: on-failure, max_attempts: 2}"] {
        let limited = JOB.replace("replicas: 2,", &format!("replicas: 2, restart_policy: {policy},"));
        let plan = up(&project(&limited), &cluster(3));
        let spec = spec_of(&plan, "migrate");
        let mode = serde_json::json!({"Replicated": {"Replicas": 2}});
        assert_eq!(serde_json::json!(spec.mode), mode, "{policy}");
        let update = spec.update_config.as_ref().unwrap();
        let continues = Some(models::ServiceSpecUpdateConfigFailureActionEnum::CONTINUE);
        assert_eq!((update.parallelism, update.failure_action), (Some(0), continues));
    }
}

#[test]
fn completed_services_run_again_only_if_changed() {
    for (text, service) in [(JOB, "migrate"), (ONE_SHOT, "seed")] {
        let done = ended(after(text, cluster(3)), service, 0);
        let again = up(&project(text), &done);
        assert_eq!(lines(&again), Vec::<String>::new(), "{service}");
        assert_eq!(again.unchanged, [service]);
        // An additional host does not change the service.
        let grown = Observation {
            cluster: cluster(4).cluster,
            ..done.clone()
        };
        assert_eq!(lines(&up(&project(text), &grown)), Vec::<String>::new(), "{service}");
        let changed = up(&project(&text.replace("shop:1", "shop:2")), &done);
        assert!(lines(&changed).contains(&format!("update service {service}: image: shop:1 → shop:2")));
        let more = up(&project(&text.replace("replicas: 2", "replicas: 3")), &done);
        assert!(lines(&more).contains(&format!("update service {service}: deploy.replicas: 2 → 3")));
    }
}

#[test]
fn running_job_is_awaited() {
    let running = after(JOB, cluster(3));
    assert_eq!(
        lines(&up(&project(JOB), &running)),
        ["await service migrate: not all replicas run"]
    );
}

#[test]
fn failed_service_without_restarts_runs_again() {
    let text = ONE_SHOT.replace("on-failure", "'no'");
    let failed = ended(after(&text, cluster(3)), "seed", 1);
    let plan = up(&project(&text), &failed);
    assert!(
        lines(&plan).contains(&"update service seed: last run failed".to_owned()),
        "{:?}",
        lines(&plan)
    );
    let spec = spec_of(&plan, "seed");
    assert_eq!(spec.task_template.as_ref().unwrap().force_update, Some(1));
}

#[test]
fn stopped_service_with_healthcheck_runs_again() {
    let text = ONE_SHOT.replace("replicas: 2}", "replicas: 2}, healthcheck: {test: [CMD, 'true']}");
    let stopped = ended(after(&text, cluster(3)), "seed", 0);
    let plan = up(&project(&text), &stopped);
    assert!(
        lines(&plan).contains(&"update service seed: not running".to_owned()),
        "{:?}",
        lines(&plan)
    );
}

#[test]
fn changed_mode_recreates_the_service() {
    let job = JOB.replace(
        ", update_config: {order: start-first}, rollback_config: {parallelism: 1}",
        "",
    );
    let running = after(&job, cluster(3));
    let plan = up(&project(&job.replace("replicated-job", "replicated")), &running);
    assert!(
        lines(&plan).contains(&"update service migrate: deploy.mode: replicated-job → replicated".to_owned()),
        "{:?}",
        lines(&plan)
    );
}

#[test]
fn started_job_cannot_be_scaled() {
    let refused = |before: Observation| {
        let begun = after(JOB, before);
        try_up(&project(JOB), &begun, scale("migrate", 3)).unwrap_err()
    };
    for before in [cluster(3), one_engine()] {
        let errors = refused(before);
        assert!(
            matches!(&errors[..], [PlanError::JobScaled { service }] if service == "migrate"),
            "{errors:?}"
        );
    }
    // `up --scale` can change the number, because it runs the job again.
    let up_with = UpOptions {
        services: vec!["migrate".to_owned()],
        scale: BTreeMap::from([("migrate".to_owned(), 3)]),
        ..UpOptions::default()
    };
    let done = ended(after(JOB, cluster(3)), "migrate", 0);
    let plan = try_up(&project(JOB), &done, &up_with).unwrap();
    assert!(lines(&plan).contains(&"update service migrate: deploy.replicas: 2 → 3".to_owned()));
}

#[test]
fn completed_containers_restart_only_if_configured() {
    let plan_after = |rest: &str, status: &str| {
        let text = format!("services: {{seed: {{image: 'shop:1', {rest}}}}}");
        let mut observed = after(&text, one_engine());
        for container in &mut observed.containers {
            container.state = "exited".to_owned();
            container.status = format!("Exited ({status}) 2 minutes ago");
        }
        lines(&up(&project(&text), &observed))
    };
    let start = ["start container shop-seed-1: not running"];
    for ends in [
        "restart: 'no'",
        "restart: on-failure",
        "deploy: {restart_policy: {condition: on-failure}}",
        "deploy: {restart_policy: {condition: none}}",
        "deploy: {mode: replicated-job}",
    ] {
        assert_eq!(plan_after(ends, "0"), Vec::<String>::new(), "{ends}");
        assert_eq!(plan_after(ends, "1"), start, "{ends}");
    }
    for restarts in ["init: true", "restart: always", "restart: 'no', ports: ['80']"] {
        assert_eq!(plan_after(restarts, "0"), start, "{restarts}");
    }
}

#[test]
fn volume_of_running_job_cannot_be_moved() {
    let text = "
services: {import: {image: 'shop:1', volumes: ['data:/data'], deploy: {mode: replicated-job}}}
volumes: {data: {}}
";
    let mut running = after(text, cluster(3));
    running.volumes.push(ObservedVolume {
        name: "shop_data".to_owned(),
        host: "lab-1".to_owned(),
        driver: "local".to_owned(),
        labels: BTreeMap::new(),
        created: String::new(),
        options: BTreeMap::new(),
    });
    let moved = |observed: &Observation| volume_move(&project(text), observed, &[], "data", "lab-2");
    let refused = moved(&running).unwrap_err();
    assert!(matches!(refused, VolumeMoveError::JobRunning { .. }), "{refused}");
    let mut done = ended(running, "import", 0);
    assert!(moved(&done).is_ok());
    // If the volume has moved to another host, the completed job does not run again.
    done.volumes[0].host = "lab-2".to_owned();
    assert_eq!(lines(&up(&project(text), &done)), Vec::<String>::new());
}
