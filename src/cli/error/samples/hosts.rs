//! Samples of errors of the host providers.

use std::time::Duration;

use super::{Sample, denied, engine, lines, not_found, on_host};
use crate::cli::CliError;
use crate::hosts::HostError;
use crate::hosts::openstack::CloudError;
use hoist_deploy::DeployError;
use hoist_deploy::error::HostFailureCause;
use hoist_engine::EngineError;

pub fn providers() -> Vec<Sample> {
    samples!(
        HostError,
        |error| on_host(HostFailureCause::Provider(error)),
        NoLocalEngine(engine::not_running()),
        ContainersUnreachable {
            reason: "Docker Desktop runs them in a virtual machine"
        },
        Local {
            host: "lab-1".into(),
            action: "creating its container".into(),
            source: Box::new(no_space("create container `dev-lab-1`"))
        },
        LocalPool {
            pool: "dev".into(),
            action: "removing its volumes".into(),
            source: Box::new(no_space("list volumes"))
        },
        BaseImage {
            image: "debian:31".into(),
            source: Box::new(EngineError::Image {
                engine: "default".into(),
                image: "debian:31".into(),
                reason: "manifest unknown".into()
            }),
        },
        Dns {
            reason: "shop.example.org: this pool has not made the record `shop.example.org. A 192.0.2.7`".into(),
            hint: "delete that record, and the pool adds its own within a minute".into()
        },
        Address {
            address: "192.0.2.50".into(),
            reason: "host `web-1` is not on its network, only on 10.0.0.0/24".into(),
            hint: "choose a free address of a network that all hosts are on".into()
        },
        StoppedAtBoot {
            host: "lab-1".into(),
            output: lines([
                "Failed to create control group inotify object: Too many open files",
                "Exiting PID 1..."
            ])
        },
        State {
            action: "writing",
            path: "/home/ann/.local/state/hoist/pools/dev/id_ed25519".into(),
            source: denied()
        },
        Program {
            program: "ssh-keygen".into(),
            reason: "No such file or directory (os error 2)".into()
        },
        Unrecorded {
            pool: "dev".into(),
            resources: lines(["container `hoist-dev-lab-4`"])
        },
        NotInFile { host: "web-3".into() },
        Cloud(Box::new(CloudError::Ambiguous {
            kind: "network",
            name: "app".into(),
            count: 2,
            ids: vec!["6f1c2a9e".into(), "b04d77c3".into()]
        })),
        Unsupported {
            group: "web".into(),
            provider: "openstack"
        },
    )
}

fn no_space(action: &str) -> EngineError {
    EngineError::Call {
        engine: "default".into(),
        action: action.into(),
        status: Some(500),
        message: "write /var/lib/docker/tmp: no space left on device".into(),
    }
}

pub fn clouds() -> Vec<Sample> {
    samples!(
        CloudError,
        |error| CliError::Deploy(DeployError::Provider(HostError::from(error))),
        Configuration {
            message: "no `clouds.yaml` found for cloud `lab`".into(),
            hint: "set `OS_CLIENT_CONFIG_FILE` to its path".into()
        },
        Settings {
            group: "web".into(),
            message: "`flavor` is missing".into(),
            hint: "set `flavor` in the group or in `x-openstack`".into()
        },
        Fixed {
            key: "network.cidr",
            old: "10.20.0.0/24".into(),
            new: "10.30.0.0/24".into()
        },
        Login {
            cloud: "lab".into(),
            reason: "The request you have made requires authentication.".into()
        },
        NoAnswer {
            action: "list servers".into(),
            reason: "operation timed out".into()
        },
        Refused {
            action: "create server `dev-web-3`".into(),
            status: 403,
            message: "Quota exceeded for cores: Requested 4, but already used 18 of 20 cores".into()
        } | Refused {
            action: "create security group `dev`".into(),
            status: 403,
            message: "Policy doesn't allow create_security_group to be performed.".into()
        },
        NotListening {
            service: "Keystone",
            url: "https://cloud.example.org:5000/v3".into()
        },
        Interrupted {
            action: "list servers".into()
        },
        Quota {
            shortages: lines(["instances: 3 needed, 1 of 10 free", "cores: 12 needed, 2 of 20 free"])
        },
        Answer {
            action: "list flavors".into(),
            reason: "missing field `flavors`".into()
        },
        Missing {
            kind: "flavor",
            name: "m9.huge".into(),
            known: lines(["m1.small", "m1.large"])
        },
        Ambiguous {
            kind: "image",
            name: "debian-12".into(),
            count: 2,
            ids: vec!["3e57d0b1".into(), "c9a48f26".into()]
        },
        ServerFault {
            server: "dev-web-1".into(),
            fault: "No valid host was found.".into()
        },
        NeverActive {
            server: "dev-web-1".into(),
            status: "BUILD (spawning)".into(),
            waited: Duration::from_secs(600)
        },
        File {
            action: "reading",
            path: "/home/ann/shop/user-data.yaml".into(),
            source: not_found()
        },
    )
}
