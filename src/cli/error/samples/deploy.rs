//! Samples of the errors of deployments and of changes of their hosts.

use super::{Sample, bootstrap, engine, lines, on_host, pairs};
use crate::bootstrap::recovery::NoRecovery;
use crate::cli::CliError;
use crate::hosts::HostError;
use hoist_deploy::DeployError;
use hoist_deploy::error::BackupError;
use hoist_deploy::error::UnattendedError;
use hoist_deploy::error::{HostFailure, HostFailureCause, LeaderLoss, LocatedError, StepError, StepFailure};
use hoist_deploy::holder::Holder;
use hoist_plan::PlanError;
use hoist_plan::operations::in_service::Decision;
use hoist_plan::operations::in_service::UpgradeState;
use hoist_plan::operations::rolling::{Scales, UpgradeError};
use hoist_plan::operations::volume_move::VolumeMoveError;
use hoist_test_support::compose_text;

pub fn deployments() -> Vec<Sample> {
    samples!(
        DeployError,
        CliError::Deploy,
        Hosts {
            failed: vec![
                HostFailure {
                    host: "lab-1".into(),
                    error: bootstrap::no_ssh().into()
                },
                HostFailure {
                    host: "lab-2".into(),
                    error: HostFailureCause::Interrupted
                },
            ],
            total: 3,
            then: Some(Box::new(unhealthy())),
        },
        Provider(HostError::NoLocalEngine(engine::not_running())),
        Cluster(bootstrap::no_ssh()),
        Plan(vec![located()]),
        VolumeMove(VolumeMoveError::Nowhere { volume: "data".into() }),
        Backup(BackupError::NoHost {
            volume: "shop_data".into()
        }),
        Unattended(UnattendedError::NotSetUp {
            project: "shop".into(),
            key: "x-backup"
        }) | Unattended(UnattendedError::NoAnswer {
            what: "started the backup".into()
        }) | Unattended(UnattendedError::RunFailed {
            job: "cleanup".into(),
            reason: "stopped at its time limit of 60 s".into()
        }) | Unattended(UnattendedError::NotDelivered {
            failures: vec!["webhook 1 of project `shop`: it answers with status 404".into()]
        }) | Unattended(UnattendedError::Restic {
            action: "list the backups".into(),
            output: "Fatal: wrong password or no key found".into()
        }) | Unattended(UnattendedError::NoSnapshot {
            volume: "data".into(),
            at: Some("2026-05-04T10:11:12Z".into())
        }) | Unattended(UnattendedError::NoRepository {
            repository: "s3:https://s3.example.org/shpo".into(),
            is_expected: true
        }) | Unattended(UnattendedError::UnclearSnapshot {
            volume: "data".into(),
            choices: vec![
                "snapshot 0a1b2c3d of 2026-05-04T00:00:00Z (pool `shop`, 0 B)".into(),
                "snapshot 4e5f6a7b of 2026-05-03T00:00:00Z (pool `shop`, 1.2 GB)".into()
            ]
        }) | Unattended(UnattendedError::UnknownSnapshot { id: "0a1b2c3d".into() })
            | Unattended(UnattendedError::NotLocal {
                volume: "dta".into(),
                known: vec!["data".into()]
            })
            | Unattended(UnattendedError::AlsoMissing {
                volume: "files".into(),
                all: "data files".into()
            })
            | Unattended(UnattendedError::OnlyInPlace { volume: "data".into() })
            | Unattended(UnattendedError::NothingToReplace { volume: "data".into() })
            | Unattended(UnattendedError::NotReplaced {
                volume: "data".into(),
                host: "lab-2".into(),
                reason: "container `shell` uses it".into()
            })
            | Unattended(UnattendedError::OtherSwap {
                volume: "data".into(),
                id: "4f2a91c0".into()
            })
            | Unattended(UnattendedError::NotInSnapshot {
                id: "4f2a91c0".into(),
                part: "dump".into()
            })
            | Unattended(UnattendedError::NoController)
            | Unattended(UnattendedError::OtherHost { host: "lab-2".into() })
            | Unattended(UnattendedError::Unusable {
                service: "db".into(),
                reason: "its `load` exited with code 3".into(),
                log: vec!["ERROR: syntax error".into()]
            }),
        Upgrade(UpgradeError::Same { service: "web".into() }),
        UpgradeStopped {
            old: "web".into(),
            new: "web2".into(),
            stands: Scales { old: 2, new: 1 },
            rolled_back: false,
            cause: Box::new(unhealthy())
        } | UpgradeStopped {
            old: "web".into(),
            new: "web2".into(),
            stands: Scales { old: 3, new: 0 },
            rolled_back: true,
            cause: Box::new(unhealthy())
        },
        NotUpgraded {
            service: "web".into(),
            decision: Decision::Resume,
            state: Some(UpgradeState::Upgraded),
            runs: true
        } | NotUpgraded {
            service: "web".into(),
            decision: Decision::Cancel,
            state: Some(UpgradeState::Paused),
            runs: true
        } | NotUpgraded {
            service: "web".into(),
            decision: Decision::Confirm,
            state: Some(UpgradeState::RollingBack),
            runs: true
        } | NotUpgraded {
            service: "web".into(),
            decision: Decision::RollBack,
            state: None,
            runs: true
        } | NotUpgraded {
            service: "web".into(),
            decision: Decision::RollBack,
            state: None,
            runs: false
        },
        Steps {
            failed: vec![
                StepFailure {
                    subject: "network `shop_default`".into(),
                    error: engine::refused().into()
                },
                StepFailure {
                    subject: "service `web`".into(),
                    error: StepError::Cancelled { service: "web".into() }
                },
            ],
            skipped: lines(["service `db`", "service `cache`"]),
        },
        Engine(engine::refused()),
        NoBuilder {
            image: "shop-web".into(),
            source: engine::not_running()
        },
        NoSuchBuilder {
            service: "web".into(),
            builder: "lba".into(),
            source: Box::new(hoist_engine::EngineError::Context {
                context: "lba".into(),
                reason: "it does not exist".into()
            })
        },
        Image {
            image: "shop-web".into(),
            reason: "its builder for linux/arm64 is not available: the pool has no running host for `arm`".into(),
            hint: "start the builder, or choose another one with `--on` or `x-build.on`"
        },
        OtherProjectLocked { project: "blog".into() },
        Environment {
            message: "project `shop-staging` is not deployed".into(),
            hint: "run `hoist --env staging up` first".into()
        },
        NewerFormat {
            place: "the pool",
            format: "2".into()
        },
        Content {
            kind: "secret",
            key: "token".into(),
            reason: "the environment variable `TOKEN` is not set".into()
        } | Content {
            kind: "revision",
            key: "shop-12".into(),
            reason: "invalid gzip header".into()
        },
        NotRunning {
            service: "web".into(),
            index: Some(3)
        },
        NotCreated { service: "web".into() },
        NoContainers { project: "shop".into() },
        PlacedBySwarm { service: "web".into() },
        PreStopFailed {
            hooks: vec!["web hook exited with status 1".into()]
        },
        NoSuchService {
            service: "wbe".into(),
            project: "shop".into(),
            known: lines(["db", "web"])
        },
        NoCertificate {
            names: lines(["shop.example.org"])
        },
        AuditBroken {
            pool: "dev".into(),
            faults: lines(["record 7 is missing or was changed"])
        },
        NoSuchRevision {
            project: "shop".into(),
            number: 9,
            known: vec![1, 2, 3]
        } | NoSuchRevision {
            project: "shop".into(),
            number: 1,
            known: Vec::new()
        },
        Interrupted {
            unfinished: lines(["service `db`", "service `web`"])
        },
        Locked {
            project: "shop".into(),
            holder: Box::new(Holder::example())
        },
        LockLost {
            project: "shop".into(),
            to: None,
            unfinished: lines(["service `web`"])
        } | LockLost {
            project: "shop".into(),
            to: Some(Box::new(Holder::example())),
            unfinished: lines(["service `web`"])
        },
        NoHosts { pool: "dev".into() },
        NotReady {
            pool: "dev".into(),
            reasons: pairs([("lab-1", "no answer"), ("lab-2", "stopped")])
        } | NotReady {
            pool: "dev".into(),
            reasons: Vec::new()
        },
        NoLeader {
            pool: "dev".into(),
            hosts: pairs([("lab-1", "manager without a leader"), ("lab-2", "no answer")]),
            loss: LeaderLoss::HostsUnreachable
        } | NoLeader {
            pool: "dev".into(),
            hosts: pairs([("lab-1", "manager, waiting for a leader")]),
            loss: LeaderLoss::Election
        } | NoLeader {
            pool: "dev".into(),
            hosts: pairs([("lab-1", "locked")]),
            loss: LeaderLoss::Locked
        } | NoLeader {
            pool: "dev".into(),
            hosts: pairs([("lab-1", "manager without a leader"), ("lab-2", "worker")]),
            loss: LeaderLoss::ManagersGone
        },
        NoRecovery(NoRecovery::Locked { host: "lab-1".into() }),
        PoolInUse {
            pool: "dev".into(),
            projects: lines(["blog", "shop-staging"]),
            removals: lines(["hoist --env staging down"])
        },
        ServicesLeft {
            project: "shop".into(),
            services: lines(["cache"])
        },
        Unchecked {
            hosts: pairs([("lab-2", "no answer")])
        },
        HostsHoldData {
            hosts: pairs([
                ("lab-1", "removing it deletes volume `shop_data`"),
                (
                    "lab-2",
                    "its volumes cannot be listed (no answer within 10 s), so it may have data"
                )
            ])
        },
        NotApplied {
            attributes: lines([
                "service `web`: its engine did not apply an attribute: blkio_config.weight: (not set) → 200"
            ])
        },
        NoGroups { project: "shop".into() },
        DrillOnCluster { engine: "shop".into() },
        Drill {
            reason: "service `web` has no replica to kill".into()
        },
        WholePool { pool: "dev".into() },
        LabelReserved {
            host: "lab-1".into(),
            key: "dev.hoist.pool".into(),
            reason: "is reserved for Hoist".into()
        } | LabelReserved {
            host: "lab-1".into(),
            key: "disk".into(),
            reason: "is set in the file, so the next `hoist up` would undo this change; edit `x-hosts.lab.labels`"
                .into(),
        },
        Silent {
            silent: vec![engine::not_running()]
        },
        EngineRefused {
            version: "29".into(),
            refusal: hoist_deploy::error::EngineRefusal::OtherInFile { version: "28.*".into() }
        },
        NoSuchHost {
            host: "lab-9".into(),
            pool: "dev".into(),
            known: lines(["lab-1", "lab-2"])
        } | NoSuchHost {
            host: "lab-1".into(),
            pool: "dev".into(),
            known: Vec::new()
        },
    )
}

fn unhealthy() -> DeployError {
    DeployError::Steps {
        failed: vec![StepFailure {
            subject: "service `web2`".into(),
            error: StepError::Unhealthy {
                service: "web2".into(),
                reason: "its healthcheck fails".into(),
                log: Vec::new(),
            },
        }],
        skipped: Vec::new(),
    }
}

/// Returns a planning error with its location in a Compose file.
fn located() -> LocatedError {
    let text = "services:
  web:
    image: nginx:1.27
    deploy:
      placement:
        constraints: [node.role = worker]
";
    let error = PlanError::Constraint {
        service: "web".into(),
        constraint: "node.role = worker".into(),
    };
    let project = compose_text::loaded(text).project;
    let place = error.path().and_then(|path| project.places.nearest(&path).cloned());
    LocatedError { error, place }
}

pub fn host_changes() -> Vec<Sample> {
    samples!(
        HostFailureCause,
        on_host,
        Provider(HostError::NotInFile { host: "web-3".into() }),
        Bootstrap(bootstrap::no_ssh()),
        NotEmpty {
            host: "lab-2".into(),
            reason: "still waiting after 600 s: 1 replica still runs".into()
        } | NotEmpty {
            host: "lab-2".into(),
            reason: "its replicas do not start on other hosts (service shop_web: task: non-zero exit (1))".into()
        },
        ReplicasDoNotFit {
            host: "lab-2".into(),
            service: "shop_web".into(),
            running: 1,
            wanted: 2,
            reason: "no suitable node (insufficient resources on 1 node)".into()
        },
        ServerLogin {
            error: Box::new(hoist_bootstrap::BootstrapError::NoSsh {
                host: "lab-2".into(),
                address: "198.51.100.7".into(),
                seconds: Some(120),
                reason: "Connection timed out".into()
            }),
            hint: "check that `allow` (203.0.113.7/32) has the address from which this machine reaches it".into(),
            console: lines(["lab-2 login:"])
        },
        NotUpdated {
            host: "lab-2".into(),
            reason: "host `lab-3` does not answer, and at most 1 host may be unavailable at the same time \
                     (`x-pool.host_updates.max_unavailable`)"
                .into(),
        },
        NotRecovered {
            hosts: lines(["lab-1", "lab-2"]),
            reason: "service shop_web has 1 of 2 replicas running (after 600 s)".into()
        },
        HoldsData {
            host: "lab-2".into(),
            blocker: "removing it deletes volume `shop_data`".into()
        },
        OnlyHost { host: "lab-1".into() },
        Interrupted {},
    )
}
