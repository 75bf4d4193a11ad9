//! Checks that each host answers the ingress routes and the ports of the routing mesh.
//!
//! A host asks itself, because firewalls may admit only some clients to published ports.

use std::collections::{BTreeMap, BTreeSet};

use super::examination::{Answer, ClusterState, Examination, Probe, ProbeKind, Request, has_ipvs, is_serving};
use super::{Check, Finding, Severity, for_service, hosts, on_manager, some_of, up};
use hoist_engine::labels;
use hoist_engine::models::{EndpointPortConfigProtocolEnum as Protocol, EndpointPortConfigPublishModeEnum as Mode};
use hoist_engine::observation::{ObservedIngress, ObservedService, TaskState};
use hoist_plan::ingress::{self, ClaimedRoute, RouteProtocol, automatic};

/// Warn this long before the certificate of a route expires. ACME clients renew earlier.
const WARN_BEFORE: i64 = 14 * 24 * 60 * 60;
/// The status of a router that has no replica for a route.
const NO_REPLICA: u16 = 503;

fn request(route: &ClaimedRoute) -> Request {
    let host = (route.hosts.first()).map_or_else(|| "localhost".to_owned(), |host| host.replace('*', "doctor"));
    match (route.protocol, route.has_tls()) {
        (_, true) => Request::Tls { host },
        (RouteProtocol::Tcp, false) => Request::Nothing,
        (RouteProtocol::Http, false) => {
            let path = route.path.clone().or_else(|| route.health.clone());
            let path = path.unwrap_or_else(|| "/".to_owned());
            Request::Http { host, path }
        }
    }
}

fn mesh_ports(service: &ObservedService) -> impl Iterator<Item = u16> {
    let ports = (service.spec.endpoint_spec.iter()).flat_map(|endpoint| endpoint.ports.iter().flatten());
    let of_mesh = ports.filter(|port| {
        port.publish_mode != Some(Mode::HOST) && !matches!(port.protocol, Some(Protocol::UDP | Protocol::SCTP))
    });
    of_mesh.filter_map(|port| u16::try_from(port.published_port?).ok().filter(|port| *port > 0))
}

pub(super) fn probes(examined: &Examination) -> Vec<Probe> {
    let Some(state) = examined.state() else {
        return Vec::new();
    };
    let serving: BTreeSet<&String> = (state.tasks.iter().filter(|task| is_serving(task)))
        .map(|task| &task.service_id)
        .collect();
    // The port, what to send, and whether the routing mesh publishes it.
    let mut published = Vec::new();
    for service in state.services.iter().filter(|service| serving.contains(&service.id)) {
        let claims = ingress::claims(std::slice::from_ref(service)).unwrap_or_default();
        let routes = claims.iter().flat_map(|claim| &claim.routes);
        published.extend(routes.map(|route| (service, route.listen, request(route), false)));
        published.extend(mesh_ports(service).map(|port| (service, port, Request::Nothing, true)));
    }
    let mut probes = Vec::new();
    for host in &examined.hosts {
        let is_active = examined.node(&host.name).is_some_and(|node| node.ready && node.active);
        let Some(address) = examined.address(host).filter(|_| is_active) else {
            continue;
        };
        let own = published
            .iter()
            .filter(|(.., mesh)| !mesh || has_ipvs(examined, &host.name));
        probes.extend(own.map(|(service, port, request, _)| Probe {
            host: host.name.clone(),
            kind: ProbeKind::Published {
                service: service.name.clone(),
                address,
                port: *port,
                request: request.clone(),
            },
        }));
    }
    probes
}

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let Some(state) = examined.state() else {
        return Vec::new();
    };
    let mut by_port: BTreeMap<(&str, u16), Vec<(&str, &Answer)>> = BTreeMap::new();
    for (probe, answer) in examined.results() {
        if let ProbeKind::Published { service, port, .. } = &probe.kind {
            by_port.entry((service, *port)).or_default().push((&probe.host, answer));
        }
    }
    let mut findings = automatic_certificates(state, examined.now);
    for service in &state.services {
        let name = service.name.as_str();
        if let Err(error) = ingress::claims(std::slice::from_ref(service)) {
            let (cause, command) = (format!("not checked: {error}"), up(examined, &service.labels));
            findings.push(Finding::new(Severity::Unknown, Check::Ingress, name, cause, command));
        }
        for ((_, port), answers) in by_port.range((name, 0)..=(name, u16::MAX)) {
            findings.extend(failures(examined, service, *port, answers));
            let dates = answers.iter().filter_map(|(_, answer)| match answer {
                Answer::Expires(time) => Some(*time),
                _ => None,
            });
            let (what, command) = (format!("the certificate at port {port}"), up(examined, &service.labels));
            let expiry = |expires| hosts::expiry(name, &what, expires, examined.now, WARN_BEFORE, &command);
            let routes = ClaimedRoute::of_spec(&service.spec);
            let has_own = routes
                .iter()
                .any(|route| route.listen == *port && route.certificate.is_some());
            findings.extend(dates.min().filter(|_| has_own).and_then(expiry));
        }
    }
    findings
}

/// Returns whether a probe has got the routers' answer for a service without replicas.
pub(super) fn has_no_replica(examined: &Examination, found: &ObservedService) -> bool {
    examined.results().any(|(probe, answer)| {
        matches!((&probe.kind, answer), (ProbeKind::Published { service, .. }, Answer::Status(NO_REPLICA)) if *service == found.name)
    })
}

/// Returns the problems of `tls: auto`, and a note with the next expiry.
fn automatic_certificates(state: &ClusterState, now: i64) -> Vec<Finding> {
    let found = ObservedIngress {
        acme: state.acme.clone(),
        ..ObservedIngress::among(state.services.clone(), state.tasks.clone())
    };
    let all = automatic::statuses(&found.services, &found, now);
    let problems = automatic::problems(&all, &found, &state.nodes).into_iter();
    let problems = problems.map(|one| Finding::of_problem(Check::Certificate, one));
    let sound = all.iter().filter(|one| one.problem().is_none());
    let next = sound
        .filter_map(|one| Some((one.expires?, &one.name)))
        .min()
        .map(|(time, name)| {
            let cause = format!("its certificate is the next to expire, at {time}");
            Finding::new(Severity::Note, Check::Certificate, name, cause, "hoist status")
        });
    problems.chain(next).collect()
}

fn failures(examined: &Examination, service: &ObservedService, port: u16, all: &[(&str, &Answer)]) -> Option<Finding> {
    let failed = all.iter().filter_map(|(host, answer)| match answer {
        Answer::Failed(reason) => Some((*host, reason.clone())),
        Answer::Status(NO_REPLICA) => Some((*host, format!("status {NO_REPLICA}"))),
        _ => None,
    });
    let failed: BTreeMap<&str, String> = failed.collect();
    let first = *failed.keys().next()?;
    let cause = format!(
        "port {port} does not serve it on {} ({})",
        some_of(failed.keys()),
        some_of(failed.values())
    );
    let finding = |command: String| {
        let finding = Finding::new(Severity::Error, Check::Ingress, &service.name, cause.clone(), command);
        finding.with_evidence(failed.keys().map(|host| format!("{host} {port}")))
    };
    let is_of_mesh = mesh_ports(service).any(|own| own == port);
    let is_refused = failed.values().any(|reason| reason.contains("refused"));
    let is_everywhere = all.iter().all(|(host, _)| failed.contains_key(host));
    let (state, listener) = (examined.state()?, format!("{}-{port}", ingress::NAME));
    let found = state.services.iter().find(|one| one.name == listener);
    let mut tasks = (state.tasks.iter()).filter(|task| found.is_some_and(|one| one.id == task.service_id));
    let is_starting = found.is_none() || tasks.any(|task| task.state < TaskState::Running);
    let project = service.labels.get(labels::PROJECT);
    let is_locked = state.locks.iter().any(|lock| lock.get(labels::LOCK) == project);
    Some(if is_starting && is_locked && !is_of_mesh {
        // `up` starts the listener of a port after the first service that uses the port.
        Finding {
            severity: Severity::Note,
            cause: format!("{cause}, because a running command has not started its listener yet"),
            ..finding("hoist doctor".to_owned())
        }
    } else if found.is_none() && !is_of_mesh {
        finding(up(examined, &service.labels))
    } else if is_refused && !is_of_mesh {
        finding(on_manager(
            examined,
            &format!("docker service update --force {listener}"),
        ))
    } else if is_everywhere {
        finding(for_service(examined, service, "logs --tail 50", "logs --tail 50"))
    } else {
        // A fault of another host has the same effect, so `--heal` does not act on this alone.
        Finding {
            cure: None,
            ..finding(String::new()).by_engine_restart(first)
        }
    })
}
