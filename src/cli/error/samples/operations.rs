//! Samples of the reasons why a volume cannot move and why an upgrade cannot begin.

use super::{Sample, lines};
use crate::cli::CliError;
use crate::deploy::DeployError;
use crate::plan::operations::rolling::UpgradeError;
use crate::plan::operations::volume_move::VolumeMoveError;

pub fn volume_moves() -> Vec<Sample> {
    samples!(
        VolumeMoveError,
        |error| CliError::Deploy(DeployError::VolumeMove(error)),
        OneEngine { project: "shop".into() },
        NoSuchVolume {
            volume: "dta".into(),
            project: "shop".into(),
            known: lines(["data", "log"])
        } | NoSuchVolume {
            volume: "data".into(),
            project: "shop".into(),
            known: Vec::new()
        },
        NoSuchHost {
            host: "lab-9".into(),
            known: lines(["lab-1", "lab-2"])
        },
        Nowhere { volume: "data".into() },
        NotLocal { volume: "data".into() },
        Several {
            volume: "data".into(),
            hosts: lines(["lab-1", "lab-3"])
        },
        EveryHost {
            service: "agent".into(),
            volume: "data".into()
        },
        Unconfirmed { service: "db".into() },
        JobRunning {
            service: "backup".into()
        },
        HostUnfit {
            host: "lab-2".into(),
            reason: "is drained and accepts no replicas".into()
        },
        Excluded {
            service: "db".into(),
            host: "lab-2".into(),
            rule: "`node.labels.disk == ssd` is not met".into()
        },
        Taken {
            volume: "data".into(),
            host: "lab-2".into()
        },
        InUse {
            volume: "data".into(),
            host: "lab-1".into(),
            user: "container `backup`".into()
        },
        Differs {
            volume: "data".into(),
            host: "lab-2".into(),
            from: "lab-1".into()
        },
    )
}

pub fn upgrades() -> Vec<Sample> {
    samples!(
        UpgradeError,
        |error| CliError::Deploy(DeployError::Upgrade(error)),
        Same { service: "web".into() },
        NotRunning {
            service: "web".into(),
            running: lines(["db", "web2"])
        } | NotRunning {
            service: "web".into(),
            running: Vec::new()
        },
        Global {
            service: "agent".into()
        },
        Job {
            service: "migrate".into()
        },
        HostPort {
            old: "web".into(),
            new: "web2".into(),
            port: 80,
            needed: 4,
            hosts: 3
        },
        ClusterPort {
            old: "web".into(),
            new: "web2".into(),
            port: 80
        },
    )
}
