//! Samples of the reasons why a project cannot run on its hosts.

use super::{Sample, lines, pairs};
use crate::cli::CliError;
use hoist_deploy::DeployError;
use hoist_deploy::error::LocatedError;
use hoist_plan::PlanError;
use hoist_plan::hazard::{Acceptance, Hazard};
use hoist_plan::ingress::IngressError;
use hoist_plan::preflight::PreflightError;

pub fn plans() -> Vec<Sample> {
    samples!(
        PlanError,
        without_place,
        NoHost {
            service: "web".into(),
            reasons: pairs([
                ("lab-1", "`node.labels.disk == ssd` is not met"),
                ("lab-2", "is drained")
            ])
        },
        NoHostToRun {
            service: "db".into(),
            reasons: pairs([
                ("lab-1", "not selected by `--host`"),
                ("lab-2", "volume `data` is on another host")
            ])
        },
        HostsFull {
            service: "web".into(),
            placed: 1,
            replicas: Some(3),
            reasons: pairs([
                ("lab-1", "`max_replicas_per_node: 1` is reached"),
                ("lab-2", "has 128 MiB of memory left to reserve")
            ]),
        } | HostsFull {
            service: "agent".into(),
            placed: 1,
            replicas: None,
            reasons: pairs([("lab-2", "port 80/tcp is taken")])
        },
        Constraint {
            service: "web".into(),
            constraint: "node.role = worker".into()
        },
        TooFewHostsForPort {
            service: "web".into(),
            port: 80,
            replicas: 3,
            hosts: 1
        },
        EngineMix {
            conflict: "Docker 29.1.3 on web-1 exchanges no encrypted traffic with 29.9.0 on web-2".into()
        },
        NoEsp {
            hosts: vec!["web-2".into()],
            path: "x-pool.encrypt".into()
        },
        GlobalScaled {
            service: "agent".into(),
        },
        JobWithReplicas {
            service: "cleanup".into()
        },
        JobBeyondSwarm {
            service: "cleanup".into(),
            attribute: "privileged".into()
        },
        JobOnlyScheduled {
            service: "cleanup".into(),
            dependent: Some("report".into())
        },
        JobRunning {
            service: "cleanup".into(),
            run: "container `shop-cleanup-run-1a2b`".into()
        },
        JobScheduled {
            service: "cleanup".into()
        },
        JobScaled {
            service: "migrate".into()
        },
        VolumesApart {
            service: "db".into(),
            volumes: pairs([("data", "lab-1"), ("log", "lab-2")])
        },
        DataLost(hoist_plan::data::LostData {
            backup: None,
            service: "db".into(),
            volumes: vec!["./data".into()],
            host: "lab-2".into(),
            absence: hoist_plan::data::Absence::Gone
        }),
        DataAmbiguous {
            service: "db".into(),
            volume: "./data".into(),
            hosts: lines(["lab-1", "lab-2"])
        },
        SlotVolumesApart {
            service: "db".into(),
            volume: "data".into()
        },
        VolumeElsewhere {
            service: "db".into(),
            volume: "data".into(),
            host: "lab-1".into(),
            rule: "`node.labels.disk == ssd` is not met".into()
        },
        AffinityUnmet {
            service: "web".into(),
            who: "service `cache`".into()
        },
        VolumeMoveInterrupted {
            service: "db".into(),
            volume: "data".into(),
            from: "lab-1".into(),
            to: "lab-2".into()
        },
        DependencyCycle {
            path: lines(["web", "db", "web"])
        },
        RuntimeImpossible {
            service: "web".into(),
            reason: "Swarm services do not support `privileged`".into()
        },
        ForeignNetwork {
            key: "front".into(),
            name: "proxy".into()
        },
        PartnerMissing {
            service: "web".into(),
            partner: "vpn".into(),
            attribute: "network_mode",
            shared: "network namespace"
        },
        ExternalMissing {
            kind: "network",
            key: "front".into(),
            name: "proxy".into()
        },
        PathMissing {
            service: "web".into(),
            path: "/srv/site".into(),
            hosts: lines(["lab-1", "lab-2"])
        },
        Hazard(Box::new(Hazard {
            path: "volumes.data".into(),
            harm: "volume `data` of service `db` was deleted on lab-2, so it would start empty".into(),
            remedy: "restore it with `hoist backup restore data`".into(),
            acceptance: Some(Acceptance::Option {
                purpose: "to start without the data".into(),
                command: "hoist up --start-empty data".into()
            })
        })),
        Ingress(IngressError::NoPool { service: "web".into() }),
        Preflight(Box::new(PreflightError::ClusterNeedsIpv4 { key: "front".into() })),
    )
}

pub fn preflight() -> Vec<Sample> {
    samples!(
        PreflightError,
        |error: PreflightError| without_place(error.into()),
        EngineTooOld {
            service: "web".into(),
            path: "services.web.volumes.0.volume.subpath".into(),
            attribute: "volume.subpath".into(),
            needs: "26.1".into(),
            hosts: pairs([("lab-1", "20.10.24"), ("lab-3", "24.0.7")]),
            avoidable: true,
            otherwise: "mount the whole volume"
        } | EngineTooOld {
            service: "web".into(),
            path: "services.web.networks.default.gw_priority".into(),
            attribute: "gw_priority".into(),
            needs: "28.0".into(),
            hosts: pairs([("default", "27.5.1")]),
            avoidable: false,
            otherwise: "choose the default gateway themselves"
        },
        VolumeMissing {
            key: "data".into(),
            name: "shop-data".into(),
            hosts: lines(["lab-2"])
        },
        ObjectForContainers {
            service: "web".into(),
            kind: "secret",
            name: "token".into()
        },
        ServiceName {
            service: "web.1".into(),
            name: "shop_web.1".into(),
            reason: "it may contain only letters, digits, `-` and `_`"
        },
        NetworkName {
            key: "front".into(),
            name: "shop.front".into(),
            reason: "it may contain only letters, digits, `-` and `_`"
        },
        HostnameTooLong {
            service: "web".into(),
            length: 70
        },
        VolumeDriver {
            service: "db".into(),
            key: "data".into(),
            driver: "rexray".into()
        },
        NetworkDriver {
            key: "front".into(),
            driver: "macvlan".into()
        },
        AuxiliaryAddresses { key: "front".into() },
        LinkLocalAddresses {
            service: "web".into(),
            key: "front".into()
        },
        ClusterNeedsIpv4 { key: "front".into() },
        LocalNetwork {
            service: "web".into(),
            key: "front".into(),
            name: "proxy".into(),
            hosts: lines(["lab-1"])
        },
        Placeholder {
            service: "web".into(),
            path: "services.web.hostname".into(),
            placeholder: "{{.Task.Slot}}".into()
        },
        PortOfOrphan {
            service: "web".into(),
            index: 0,
            port: 8080,
            orphan: "site".into()
        },
        PortPublished {
            service: "web".into(),
            index: 0,
            port: 8080,
            protocol: "tcp",
            by: "blog_site".into()
        },
        TargetTwice {
            service: "web".into(),
            index: 1,
            target: 8000
        },
        SharedWithIngress {
            service: "web".into(),
            user: "log".into()
        },
        PartnerElsewhere {
            service: "log".into(),
            partner: "web".into(),
            host: "lab-2".into()
        },
        NamedReplicas {
            service: "web".into(),
            replicas: 2
        },
        RangeChanged {
            has: "10.0.0.0/8".into(),
            wanted: "10.128.0.0/16".into()
        },
        SubnetSizeChanged { has: 24, wanted: 20 },
        RangeFull {
            range: "10.64.0.0/18".into(),
            size: 20,
            free: 1,
            needed: 2
        },
        IngressNetworkFull {
            name: "ingress".into(),
            available: 253,
            needed: 254,
            uses: lines([
                "51 for replicas",
                "3 for the load balancers of hosts",
                "200 for other projects"
            ])
        },
        SubnetOverlaps {
            key: "front".into(),
            path: "networks.front".into(),
            subnet: "172.17.5.0/24".into(),
            other: "network `bridge` on lab-1 (172.17.0.0/16)".into()
        },
        SubnetTooSmall {
            key: "front".into(),
            available: 5,
            needed: 6,
            uses: lines(["4 for replicas", "2 for the load balancers of hosts"])
        },
        PortInUse {
            service: "web".into(),
            path: "services.web.ports.0".into(),
            port: 80,
            protocol: "tcp",
            holders: lines(["program `nginx` on lab-1"])
        },
        Platform {
            service: "web".into(),
            image: "shop-web".into(),
            platforms: lines(["linux/arm64"]),
            hosts: lines(["lab-1 is linux/amd64"])
        },
        DiskSpace {
            service: "web".into(),
            image: "shop-web".into(),
            mebibytes: Some(900),
            hosts: lines(["lab-1 has 120 MiB free"])
        },
    )
}

pub fn ingress() -> Vec<Sample> {
    let web = || "service `web` of project `shop`".to_owned();
    let blog = || "service `site` of project `blog`".to_owned();
    samples!(
        IngressError,
        |error| without_place(PlanError::Ingress(error)),
        Clash {
            what: "`http://shop.example.org/cart`".into(),
            one: web(),
            other: blog()
        } | Clash {
            what: "port 5432".into(),
            one: web(),
            other: blog()
        },
        RedirectClash {
            what: "`http://www.example.org`".into(),
            one: web(),
            other: blog()
        },
        Mixed {
            port: 443,
            first: "HTTP with TLS",
            one: web(),
            second: "TCP",
            other: blog()
        },
        Successor {
            what: "http://shop.example.org".into(),
            old: "shop-1".into(),
            new: "shop-2".into()
        },
        PortPublished {
            port: 80,
            service: "shop_web".into(),
            by: "blog_site".into()
        },
        NoPool { service: "web".into() },
        Containers {
            service: "web".into(),
            because: Some("privileged".into())
        } | Containers {
            service: "web".into(),
            because: None
        },
        Invalid {
            service: "shop_web".into(),
            reason: "`x-ingress[0].host` is malformed or too large".into()
        },
        WildcardWithoutZone {
            service: "web".into(),
            name: "*.example.org".into()
        },
        PathPattern {
            service: "api".into(),
            path: "/api/*".into()
        },
        ChallengePort {
            service: "shop_web".into(),
            by: "blog_nginx".into()
        },
        NoController {
            platform: "linux/riscv64".into()
        },
        ControllerNotBuilt {
            platform: "linux/amd64".into(),
            hint: "build it with `DOCKER_BUILDKIT=1 docker build --platform linux/amd64 --output …`".into()
        },
        ReservedNetwork {
            key: "front".into(),
            name: "hoist-ingress".into()
        },
        Unreadable {
            service: "shop_web".into(),
            reason: "missing field `listen` at line 1 column 20".into()
        },
    )
}

/// Returns the error without its location in the Compose file, so that only its text is shown.
fn without_place(error: PlanError) -> CliError {
    CliError::Deploy(DeployError::Plan(vec![LocatedError { error, place: None }]))
}
