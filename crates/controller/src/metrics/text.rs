//! Writes the metrics in Prometheus's text format 0.0.4.

use std::collections::BTreeMap;

use crate::alerts::problems::View;
use crate::traffic::Recorded;
use hoist_engine::acme::{ROUTERS, Wanted};
use hoist_engine::observation::ObservedNode;
use hoist_engine::traffic::{MINUTE, Route, samples};
use hoist_engine::{health, labels};

type Labels<'a> = [(&'a str, &'a str)];

/// The lines of each metric, which must stand together.
#[derive(Default)]
struct Families(BTreeMap<&'static str, String>);

impl Families {
    fn add(&mut self, [kind, name, help]: [&'static str; 3], suffix: &str, own: &Labels, value: f64) {
        let escaped = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        let own = Vec::from_iter(own.iter().map(|(label, text)| format!("{label}=\"{}\"", escaped(text))));
        let heading = || format!("# HELP hoist_{name} {help}\n# TYPE hoist_{name} {kind}\n");
        *self.0.entry(name).or_insert_with(heading) += &format!("hoist_{name}{suffix}{{{}}} {value}\n", own.join(","));
    }

    fn gauge(&mut self, name: &'static str, help: &'static str, own: &Labels, value: f64) {
        self.add(["gauge", name, help], "", own, value);
    }

    fn route(&mut self, route: &Route, recorded: &Recorded) {
        let counts = recorded.totals.get(&route.key).copied().unwrap_or_default();
        let own = [
            ("project", &*route.project),
            ("service", &route.service),
            ("route", &route.name),
        ];
        if !route.is_http {
            return self.add(
                ["counter", "route_connections_total", "Connections of a TCP route."],
                "",
                &own,
                counts.requests() as f64,
            );
        }
        let other = counts.requests().saturating_sub(counts.refused() + counts.failed());
        for (code, count) in [("other", other), ("4xx", counts.refused()), ("5xx", counts.failed())] {
            let family = ["counter", "route_requests_total", "Requests that have ended."];
            self.add(family, "", &[&own[..], &[("code", code)]].concat(), count as f64);
        }
        let family = ["histogram", "route_response_seconds", "Time until a replica's headers."];
        for (bound, count) in counts.within() {
            let text = (bound / 1000.0).to_string().replace("inf", "+Inf");
            self.add(family, "_bucket", &[&own[..], &[("le", &text)]].concat(), count as f64);
            if bound.is_infinite() {
                self.add(family, "_count", &own, count as f64);
            }
        }
    }

    fn host(&mut self, node: &ObservedNode, recorded: &Recorded, now: i64) {
        let own = &[("host", node.host_name())];
        self.gauge("host_up", "1 if the host is ready.", own, node.ready.into());
        let series = recorded.history().and_then(|own| own.hosts.get(node.host_name()));
        let Some((_, usage)) = series.and_then(|all| all.range(now - samples::SILENCE - MINUTE..).next_back()) else {
            return;
        };
        let (load, memory, disk) = (usage.load(), usage.memory(), usage.disk());
        self.gauge("host_load1", "Load average of a minute.", own, load.0);
        self.gauge("host_processors", "Number of processors.", own, load.1);
        self.gauge("host_memory_used_bytes", "Memory that is not available.", own, memory.0);
        self.gauge("host_memory_size_bytes", "All memory.", own, memory.1);
        self.gauge("host_disk_used_bytes", "Used part of the engine's disk.", own, disk.0);
        self.gauge("host_disk_size_bytes", "Size of the engine's disk.", own, disk.1);
    }

    fn jobs(&mut self, view: &View) {
        for state in view.states.iter().filter(|own| !own.schedule.is_empty()) {
            // Prometheus has a label `job` of its own.
            let own = &[("project", &*state.project), ("name", &state.job)];
            if let Some(run) = &state.last {
                self.gauge(
                    "job_last_run_timestamp_seconds",
                    "Start of the last ended run.",
                    own,
                    run.started as f64,
                );
                self.gauge(
                    "job_last_run_success",
                    "1 if it has succeeded.",
                    own,
                    run.error().is_none().into(),
                );
            }
            for (volume, time) in &state.saved {
                self.gauge(
                    "backup_last_success_timestamp_seconds",
                    "Start of the last complete backup.",
                    &[own[0], ("volume", volume)],
                    *time as f64,
                );
            }
        }
    }
}

pub(super) fn render(view: &View, recorded: &Recorded, wanted: &[Wanted], now: i64) -> String {
    let mut all = Families::default();
    view.routes.iter().for_each(|route| all.route(route, recorded));
    view.hosts().for_each(|node| all.host(node, recorded, now));
    all.jobs(view);
    for service in &view.services {
        let (verdict, label) = (health::judge(service, view.facts(now)), |name| {
            service.labels.get(name).map(String::as_str)
        });
        let own = &[
            ("project", label(labels::PROJECT).unwrap_or_default()),
            ("service", label(labels::SERVICE).unwrap_or(&service.name)),
        ];
        let missing = if verdict.is_stopped {
            0
        } else {
            verdict.wanted.saturating_sub(verdict.ready)
        };
        all.gauge(
            "service_ready_replicas",
            "Replicas that are ready.",
            own,
            verdict.ready as f64,
        );
        all.gauge(
            "service_missing_replicas",
            "Replicas that should be ready too.",
            own,
            missing as f64,
        );
    }
    let routers = view.services.iter().find(|own| own.name == ROUTERS);
    for name in wanted.iter().flat_map(|own| &own.names) {
        let served = routers.and_then(|own| view.certificates.mounted(name, &own.spec));
        let expires = served
            .filter(|own| own.directory.is_some())
            .map_or(0, |own| own.expires);
        all.gauge(
            "certificate_expiry_timestamp_seconds",
            "End of the served certificate; 0 without one.",
            &[("name", name)],
            expires as f64,
        );
    }
    all.0.into_values().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use hoist_engine::acme::Certificate;
    use hoist_engine::observation::ObservedService;

    #[test]
    fn certificates_and_backups_have_times_and_names_stay_text() {
        let file = json!({"Name": hoist_engine::acme::file_of("a.test")});
        let mut view = View::default();
        let spec = from_value(
            json!({"TaskTemplate": {"ContainerSpec": {"Secrets": [{"SecretName": "served", "File": file}]}}}),
        )
        .unwrap();
        view.services.push(ObservedService {
            name: ROUTERS.into(),
            spec,
            ..Default::default()
        });
        view.certificates
            .certificates
            .extend([("newer", 9), ("served", 5)].map(|(secret, expires)| Certificate {
                secret: secret.into(),
                name: "a.test".into(),
                directory: Some("ca".into()),
                expires,
                ..Default::default()
            }));
        view.states
            .push(from_value(json!({"project": "shop", "schedule": "@daily", "saved": {"/a\"\n": 7}})).unwrap());
        let wanted = from_value(json!({"issuer": {"directory": "ca"}, "names": ["a.test", "b.test"]})).unwrap();
        let text = render(&view, &Recorded::default(), &[wanted], 0);
        for end in [
            r#"{name="a.test"} 5"#,
            r#"{name="b.test"} 0"#,
            r#"{project="shop",volume="/a\"\n"} 7"#,
        ] {
            assert!(text.contains(&format!("_timestamp_seconds{end}\n")), "{text}");
        }
    }
}
