//! Tests `tls: auto` with a real CA, and the options of routes.

mod app;
pub mod ca;
mod certificates;
mod clients;
mod dns;
mod routes;
mod streams;

use std::time::Duration;

use hoist_test_support::{LocalHost, Project, json, wait_for};
use serde_json::Value;

use ca::Ca;
pub use ca::curl;

/// Local hosts with a CA, and the service `web`.
struct Site {
    project: Project,
    ca: Ca,
    hosts: Vec<LocalHost>,
    count: u8,
    app: String,
}

impl Site {
    fn new(test: &str, count: u8, ca: impl FnOnce(&Project) -> Ca) -> Site {
        let project = Project::new(env!("CARGO_BIN_EXE_hoist"), test).removed_at_end();
        let ca = ca(&project);
        let mut site = Site {
            app: app::start(&project, &ca),
            project,
            ca,
            hosts: Vec::new(),
            count,
        };
        site.write("{port: 8001, host: shop.test, tls: auto}", "", "");
        site.project.hoist(&["hosts", "up"]);
        site.hosts = site.project.hosts();
        site
    }

    /// Writes the file, with further entries of `x-pool` and further lines.
    fn write(&self, routes: &str, pool: &str, more: &str) {
        let (Site { count, app, .. }, settings) = (self, self.ca.settings());
        self.project.compose(&format!(
            "x-hosts: {{lab: {{count: {count}, local: {{image: hoist-test-host}}}}}}\nx-pool: {{{settings}, {pool}}}\n\
             services:\n  web: {{{app}, deploy: {{replicas: {count}}}, x-ingress: {routes}}}\n{more}"
        ));
    }

    fn up(&self) -> String {
        self.project.run(&["up"]).succeeds().output()
    }

    fn status(&self) -> Value {
        json(&self.project.run(&["status", "--format", "json"]).stdout)
    }

    /// Waits until all hosts serve a name with a valid certificate. With no seconds, it asks once.
    #[track_caller]
    fn until_valid(&self, name: &str, seconds: u64) -> Duration {
        let ask = |host: &LocalHost| {
            let answer = curl(&self.project, &host.address, &format!("https://{name}/"), &["--fail"]);
            if answer.stderr.is_empty() {
                Ok(())
            } else {
                Err(answer.stderr)
            }
        };
        wait_for("a valid certificate", Duration::from_secs(seconds), || {
            self.hosts.iter().try_for_each(ask)
        })
        .1
    }
}

#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing in:\n{text}");
    }
}

#[track_caller]
pub fn until(what: &str, seconds: u64, holds: impl Fn() -> bool) {
    wait_for(what, Duration::from_secs(seconds), || {
        holds().then_some(()).ok_or_else(String::new)
    });
}

pub fn controller_on(host: &LocalHost) -> String {
    host.docker(&["ps", "--quiet", "--filter", "label=dev.hoist.system=controller"])
}
