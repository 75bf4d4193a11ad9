//! Samples of the reasons why a volume move, an upgrade or a backup is impossible.

use super::{Sample, lines};
use crate::cli::CliError;
use hoist_deploy::DeployError;
use hoist_deploy::error::BackupError;
use hoist_plan::operations::rolling::UpgradeError;
use hoist_plan::operations::volume_move::VolumeMoveError;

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
        Lost(hoist_plan::data::LostData {
            backup: None,
            service: "db".into(),
            volumes: vec!["./data".into()],
            host: "lab-2".into(),
            absence: hoist_plan::data::Absence::Replaced
        }),
        UserStays {
            service: "web".into(),
            volume: "./data".into()
        },
        Link {
            path: "/srv/data".into(),
            host: "lab-2".into()
        },
        Bound {
            volume: "shop_media".into(),
            host: "lab-1".into(),
            folder: "/srv/media".into()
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
        NoWayBack {
            old: "db".into(),
            volume: "data".into()
        },
        ClusterPort {
            old: "web".into(),
            new: "web2".into(),
            port: 80
        },
    )
}

pub fn backups() -> Vec<Sample> {
    samples!(
        BackupError,
        |error| CliError::Deploy(DeployError::Backup(error)),
        Unwritable {
            path: "pool.age".into(),
            reason: "No space left on device (os error 28)".into()
        },
        Sealed {
            path: "pool.age".into(),
            reason: "it was saved for another key or passphrase".into()
        },
        Damaged {
            path: "pool.age".into(),
            reason: "decryption error".into()
        },
        HostsMissing {
            hosts: lines(["lab-2"])
        },
        NotRead {
            what: "volume `shop_data`".into(),
            reason: "container `shop-db-1` began to run while it was read".into()
        },
        NotSaved {
            volume: "dta".into(),
            known: lines(["./uploads", "data"])
        },
        NotLost {
            volume: "data".into(),
            host: "lab-1".into()
        },
        Occupied {
            pool: "spare".into(),
            existing: lines(["volume `shop_data` on lab-1", "project `shop`"])
        },
        NoHost {
            volume: "shop_data".into()
        },
        Differs {
            what: "volume `shop_data`".into(),
            host: "lab-1".into()
        },
    )
}
