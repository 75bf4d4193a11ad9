//! A pool for tests of scheduled jobs, backups and alerts.

use hoist_test_support::{CommandResult, LocalHost, Project, json, try_inside};
use serde_json::Value;

use super::servers::Webhooks;

/// A part of each password and each URL.
pub const SECRET: &str = "swordfish";

/// A project on local hosts, whose alerts go to this process.
pub struct Lab {
    pub project: Project,
    pub hooks: Webhooks,
    /// An address of this machine that the hosts reach.
    pub address: String,
    pub count: u8,
}

impl Lab {
    /// Each test needs its own `number`.
    pub fn new(test: &str, count: u8, number: u8) -> Lab {
        let project = Project::new(env!("CARGO_BIN_EXE_hoist"), test).removed_at_end();
        let address = crate::shared::ca::own_address(&project.cleanup, &format!("{}-servers", project.name), number);
        let hooks = Webhooks::start(&address);
        project.write("hook", &format!("{}/json/{SECRET}\n", hooks.url));
        project.write("password", SECRET);
        Lab {
            project,
            hooks,
            address,
            count,
        }
    }

    /// Writes the file. `text` follows the entries of `secrets`.
    pub fn write(&self, text: &str) {
        let (count, url) = (self.count, &self.hooks.url);
        self.project.compose(&format!(
            "x-hosts: {{lab: {{count: {count}, local: {{image: hoist-test-host}}}}}}
x-pool:
  notify: [{{secret: hook}}, {{url: '{url}/slack/{SECRET}', format: slack}}, {{url: '{url}/ntfy/{SECRET}', format: ntfy}}]
  heartbeat: {{url: '{url}/beat/{SECRET}'}}
secrets:
  hook: {{file: hook}}
  password: {{file: password}}
{text}"
        ));
    }

    /// Runs a command, whose output must have no secret.
    #[track_caller]
    pub fn run(&self, words: &str) -> CommandResult {
        let result = self.project.run(
            &Vec::from_iter(shlex::Shlex::new(words))
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>(),
        );
        assert!(!result.output().contains(SECRET));
        result
    }

    #[track_caller]
    pub fn hoist(&self, words: &str) -> String {
        self.run(words).succeeds().output()
    }

    pub fn list(&self, what: &str) -> Vec<Value> {
        json(&self.run(&format!("{what} ls --format json")).succeeds().stdout)
            .as_array()
            .unwrap()
            .clone()
    }

    pub fn job(&self, name: &str) -> Value {
        self.list("jobs").into_iter().find(|job| job["name"] == name).unwrap()
    }

    /// Searches labels, arguments, variables, configs, logs and messages.
    pub fn assert_no_secret(&self, hosts: &[LocalHost]) {
        let script = "for kind in service secret config; do docker $kind inspect $(docker $kind ls -q); done
            docker config inspect --pretty $(docker config ls -q)
            for id in $(docker ps -aq); do docker inspect $id; docker logs $id; done
            cat /proc/[0-9]*/cmdline; journalctl";
        let all = String::from_iter(hosts.iter().map(|host| try_inside(&host.id, script).output()))
            + &self.hooks.bodies("").concat();
        assert!(all.contains("dev.hoist.job.state") && all.contains("message 1 to webhook 1"));
        assert_eq!(all.lines().find(|line| line.contains(SECRET)), None);
    }
}
