//! Samples of the errors of single steps of a plan.

use super::{Sample, engine, lines};
use crate::cli::CliError;
use hoist_deploy::DeployError;
use hoist_deploy::error::{RestoredReplicas, StepError, StepFailure};
use hoist_engine::EngineError;
use hoist_plan::ingress::IngressError;

pub fn steps() -> Vec<Sample> {
    samples!(
        StepError,
        of_web,
        Engine(engine::refused())
            | Engine(EngineError::Build {
                image: "shop-web".into(),
                reason: "The command '/bin/sh -c make' returned a non-zero code: 2".into(),
                output: lines(["make: *** No targets specified and no makefile found.  Stop."]),
            }),
        ServiceFailed {
            service: "web".into(),
            reason: "a replica on `lab-1` exited with code 3".into(),
            log: log()
        },
        DependencyFailed {
            service: "db".into(),
            reason: "container shop-db-1 is unhealthy".into(),
            log: log()
        },
        FileConflict {
            name: "./data/shop.db".into(),
            host: "lab-2".into(),
            on_host: "/var/lib/hoist-projects/shop/files/tree/data/shop.db".into()
        },
        NetworkKept {
            network: "shop_back".into(),
            host: "lab-2".into()
        },
        NetworkNotAllocated {
            network: "shop_back".into()
        },
        PreStartFailed {
            service: "web".into(),
            index: 0,
            reason: "exited with code 1".into(),
            log: log()
        },
        NotCompleted {
            service: "migrate".into(),
            reason: "a replica on `lab-1` exited with code 1".into(),
            log: log()
        },
        PortTaken {
            service: "web".into(),
            host: Some("lab-1".into()),
            reason: "listen tcp4 0.0.0.0:80: bind: address already in use".into()
        } | PortTaken {
            service: "web".into(),
            host: None,
            reason: "Bind for 0.0.0.0:80 failed: port is already allocated".into()
        },
        Unhealthy {
            service: "db".into(),
            reason: "its healthcheck fails".into(),
            log: lines(["healthcheck: exit code 2: no response"])
        },
        RouteFailed {
            service: "web".into(),
            reason: "GET /healthz is answered with status 500".into(),
            log: lines(["no connection to the database"])
        },
        WaitsForData(hoist_plan::data::LostData {
            backup: None,
            service: "db".into(),
            volumes: vec!["./data".into()],
            host: "lab-2".into(),
            absence: hoist_plan::data::Absence::Down
        }),
        NoAddress { service: "web".into() },
        NoHost {
            service: "web".into(),
            reason: "no suitable node (insufficient resources on 2 nodes)".into()
        },
        ImageMissing {
            image: "shop/web:9".into(),
            service: "web".into(),
            reason: "manifest unknown".into()
        } | ImageMissing {
            image: format!("sha256:{}", "1f2e3d4c".repeat(8)),
            service: "web".into(),
            reason: "it is in no registry, and this machine no longer has it".into()
        } | ImageMissing {
            image: "nginx".into(),
            service: "web".into(),
            reason: "the rate limit of Docker Hub is reached (toomanyrequests: …)".into()
        },
        Glance {
            image: "glance://web".into(),
            reason: "the download on web-1 does not match the checksum in Glance".into(),
            hint: Some("run the same command again; if it fails again, store the image again".into())
        },
        TimedOut {
            service: "web".into(),
            seconds: 600,
            last: "1 of 2 replicas run".into(),
            log: Vec::new()
        },
        UpdateStopped {
            service: "web".into(),
            reason: "its healthcheck fails; 2 of 3 replicas run the previous version".into(),
            log: log(),
            next_commands: true,
        } | UpdateStopped {
            service: "web".into(),
            reason: "a replica exited with code 3; 2 of 3 replicas run the previous version".into(),
            log: log(),
            next_commands: false
        },
        FailsRequests {
            service: "web".into(),
            figures: "the new version answered 40 of 200 requests (20.0 %) with 5xx, the previous one 0 of 1000 requests (0 %)".into(),
            runs: RestoredReplicas { up: 3, wanted: 3, checked: true },
        },
        RestoredFails {
            service: "web".into(),
            figures: "the new version answered 64 of 200 requests (32.0 %) with 5xx, the previous one 0 of 1000 requests (0 %)".into(),
            restored: "it has answered 40 of 40 requests (100.0 %) with 5xx".into(),
        },
        RolledBack {
            service: "web".into(),
            reason: "a replica exited with code 3".into(),
            log: log(),
            runs: RestoredReplicas {
                up: 3,
                wanted: 3,
                checked: true
            },
        } | RolledBack {
            service: "web".into(),
            reason: "its healthcheck fails".into(),
            log: Vec::new(),
            runs: RestoredReplicas {
                up: 1,
                wanted: 3,
                checked: false
            },
        },
        Cancelled { service: "web".into() },
        PreviousVersionLost {
            service: "web".into(),
            unreadable: None
        } | PreviousVersionLost {
            service: "web".into(),
            unreadable: serde_json::from_str::<u8>("").err()
        },
        Ingress(IngressError::Unreadable {
            service: "shop_web".into(),
            reason: "missing field `listen` at line 1 column 20".into()
        }),
        Interrupted {},
    )
}

fn of_web(error: StepError) -> CliError {
    let subject = "service `web`".to_owned();
    CliError::Deploy(DeployError::Steps {
        failed: vec![StepFailure { subject, error }],
        skipped: Vec::new(),
    })
}

fn log() -> Vec<String> {
    lines(["cannot open /etc/shop.toml: No such file or directory"])
}
