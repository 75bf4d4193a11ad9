//! A pool for tests of routes and certificates.

use std::time::Duration;

use hoist_test_support::{LocalHost, Project, json, wait_for};
use serde_json::Value;

use super::app;
use super::ca::{Ca, curl};

/// Local hosts with a CA, and the service `web`.
pub struct Site {
    pub project: Project,
    pub ca: Ca,
    pub hosts: Vec<LocalHost>,
    pub count: u8,
    pub app: String,
}

impl Site {
    pub fn new(test: &str, count: u8, ca: impl FnOnce(&Project) -> Ca) -> Site {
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
    pub fn write(&self, routes: &str, pool: &str, more: &str) {
        let (Site { count, app, .. }, settings) = (self, self.ca.settings());
        self.project.compose(&format!(
            "x-hosts: {{lab: {{count: {count}, local: {{image: hoist-test-host}}}}}}\nx-pool: {{{settings}, {pool}}}\n\
             services:\n  web: {{{app}, deploy: {{replicas: {count}}}, x-ingress: {routes}}}\n{more}"
        ));
    }

    pub fn up(&self) -> String {
        self.project.run(&["up"]).succeeds().output()
    }

    /// Runs an `up` that deploys, but gets no certificate.
    pub fn up_without_certificate(&self) -> String {
        self.project
            .run(&["up"])
            .fails(34, &["no valid certificate for"])
            .output()
    }

    pub fn status(&self) -> Value {
        json(&self.project.run(&["status", "--format", "json"]).stdout)
    }

    /// Waits until all hosts serve a name with a valid certificate. With no seconds, it asks once.
    #[track_caller]
    pub fn until_valid(&self, name: &str, seconds: u64) -> Duration {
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
