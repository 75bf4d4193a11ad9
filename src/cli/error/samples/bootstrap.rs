//! Samples of errors while hosts are bootstrapped, join a cluster or recover one.

use super::{Sample, engine, lines, on_host};
use crate::bootstrap::BootstrapError;
use crate::bootstrap::pki::TrustError;
use crate::bootstrap::recovery::NoRecovery;
use crate::cli::CliError;
use hoist_deploy::DeployError;
use hoist_deploy::error::HostFailureCause;

pub fn bootstraps() -> Vec<Sample> {
    samples!(
        BootstrapError,
        |error| on_host(HostFailureCause::Bootstrap(error)),
        NoSsh {
            host: "web-2".into(),
            address: "10.0.0.6".into(),
            seconds: Some(120),
            reason: "connect to host 10.0.0.6 port 22: No route to host".into()
        } | NoSsh {
            host: "web-2".into(),
            address: "10.0.0.6".into(),
            seconds: None,
            reason: "the program `ssh` is not installed on this machine".into()
        },
        LoginRefused {
            host: "web-2".into(),
            address: "10.0.0.6".into(),
            reason: "debian@10.0.0.6: Permission denied (publickey).".into()
        },
        UnknownHostKey {
            host: "web-2".into(),
            address: "10.0.0.6".into(),
            reason: "No ED25519 host key is known for 10.0.0.6 and you have requested strict checking.".into(),
        },
        ChangedHostKey {
            host: "web-2".into(),
            address: "10.0.0.6".into(),
            reason: "Offending ED25519 key in /home/ann/.ssh/known_hosts:7".into(),
        },
        NoRoot {
            host: "web-2".into(),
            user: "debian".into(),
            reason: "sudo asks for a password".into()
        },
        Obstacle {
            host: "web-2".into(),
            reason: "4789/udp from web-1 does not arrive".into(),
            hint: "allow 4789/udp between all hosts, in their own firewalls and in that of their provider".into()
        },
        Unprotected {
            host: "web-2".into(),
            reason: "the new firewall rules lock this machine out, and were rolled back".into(),
            hint: "add the address of this machine to `x-pool.allow`; the host sees this machine as 203.0.113.9".into()
        },
        Unsupported {
            host: "web-2".into(),
            reason: "systemd is not running".into()
        },
        Install {
            host: "web-2".into(),
            attempts: 5,
            reason: "Failed to fetch http://packages.example.org/InRelease".into(),
            output: lines([
                "E: Failed to fetch http://packages.example.org/InRelease",
                "E: Some index files failed to download."
            ]),
        },
        DaemonJson {
            host: "web-2".into(),
            reason: "expected `,` or `}` at line 3 column 5".into()
        },
        Step {
            host: "web-2".into(),
            step: "starting Docker",
            reason: "nothing listens on port 2376".into(),
            output: lines(["Job for docker.service failed because the control process exited with error code."]),
        },
        FirstContainer {
            host: "web-2".into(),
            reason: "exited with code 1".into()
        } | FirstContainer {
            host: "web-2".into(),
            reason: "AppArmor enabled on system but the docker-default profile could not be loaded".into()
        },
        ApiUnreachable {
            host: "web-2".into(),
            address: "10.0.0.6".into(),
            port: 2376,
            reason: "no answer within 10 s, though the engine listens there".into(),
        },
        ApiOpen {
            host: "web-2".into(),
            address: "10.0.0.6".into(),
            port: 2376
        },
        Engine {
            host: "web-2".into(),
            action: "joining the cluster".into(),
            source: Box::new(engine::refused())
        },
        MustRejoin {
            host: "web-2".into(),
            reason: "its cluster certificate has expired".into(),
            alternative: None
        },
        NameTaken {
            host: "web-2".into(),
            address: "10.0.0.9".into(),
            holder: "10.0.0.6".into()
        },
        OtherName {
            host: "web-1".into(),
            address: "10.0.0.6".into(),
            name: "web-2".into()
        },
        Cluster {
            pool: "dev".into(),
            reason: "host `lab-1` manages a cluster of pool `test`".into()
        },
        AddressOverlap {
            pool: "dev".into(),
            reason: "the range 10.64.0.0/12 of `x-pool.networks` overlaps the network 10.64.7.0/24 of host `lab-2`"
                .into(),
            cluster_exists: false
        },
        Trust {
            pool: "dev".into(),
            problem: TrustError::NotEnrolled
        },
    )
}

pub fn identities() -> Vec<Sample> {
    samples!(
        TrustError,
        |error: TrustError| CliError::Bootstrap(error.of_pool("dev")),
        NotEnrolled {},
        NotApproved { generation: 2 },
        Revoked {
            name: "bob@laptop".into(),
            generation: 2
        },
        OtherCa {
            host: "lab-2".into(),
            own: 1,
            other: 2
        },
        NotRenewed {},
        CaExpired { expired: 1_777_889_472 },
        NoCaKey { generation: 2 },
        CaKeyLocked {
            reason: "the passphrase is wrong".into()
        },
        NotMigrated {},
        ForeignHost {
            host: "lab-2".into(),
            owner: "has files of unknown origin in /etc/hoist".into(),
            adoptable: true
        } | ForeignHost {
            host: "lab-2".into(),
            owner: "belongs to pool `test`".into(),
            adoptable: false
        },
        Tls {
            reasons: vec!["the certificate of lab-2 expired on 2026-05-04".into()]
        },
        Refused {
            reason: "no operator `bob` is enrolled on another machine".into(),
            hint: "run `hoist pki status` to list the operators"
        },
        Unusable {
            reason: "/home/ann/.local/state/hoist/pools/dev/trust.json is missing or damaged".into()
        },
    )
}

pub fn no_ssh() -> BootstrapError {
    BootstrapError::NoSsh {
        host: "lab-1".into(),
        address: "10.0.0.5".into(),
        seconds: Some(120),
        reason: "connect to host 10.0.0.5 port 22: Connection refused".into(),
    }
}

pub fn recoveries() -> Vec<Sample> {
    samples!(
        NoRecovery,
        |error| CliError::Deploy(DeployError::NoRecovery(error)),
        Locked { host: "lab-1".into() },
        NoState {
            host: "lab-4".into(),
            others: lines(["lab-1", "lab-2"])
        } | NoState {
            host: "lab-4".into(),
            others: Vec::new()
        },
        StateUnreachable {
            hosts: lines(["lab-2", "lab-3"])
        },
    )
}
