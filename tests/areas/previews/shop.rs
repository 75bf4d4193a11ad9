//! Runs a shop in production, and its staging on a second pool, with BIND, Pebble and a repository.

use std::collections::BTreeSet;
use std::path::Path;

use hoist_test_support::{CommandResult, LocalHost, Project, inside};
use serde_json::Value;

use crate::shared::ca::{Ca, curl};
use crate::shared::name_servers::NameServers;
use crate::shared::servers::Webhooks;
use crate::shared::sftp::sftp;

const SECRET: &str = "swordfish";

pub struct Shop {
    pub project: Project,
    pub ca: Ca,
    pub dns: NameServers,
    pub hooks: Webhooks,
    /// Those of staging and the previews.
    pub hosts: Vec<LocalHost>,
}

impl Shop {
    pub fn new(test: &str, number: u8) -> Shop {
        let project = Project::new(env!("CARGO_BIN_EXE_hoist"), test).removed_at_end();
        let pool = format!("{}-staging", project.name);
        project
            .cleanup
            .pool(&pool)
            .label(&format!("com.docker.compose.project={pool}"))
            .image(&format!("{pool}-web"))
            .image(&format!("{}-web", project.name));
        let ca = Ca::of_company(&project, number);
        let (dns, hooks) = (NameServers::start(&project, &ca.address), Webhooks::start(&ca.address));
        project.copy_folder(Path::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/areas/previews/shop"
        )));
        let file = std::fs::read_to_string(project.path("compose.yaml")).unwrap();
        project.compose(&format!("{file}x-pool: {{{}}}\n", ca.settings()));
        project.write("password", SECRET);
        let repository = sftp(&project, &ca.address);
        project.write(
            ".env",
            &format!("REPOSITORY={repository}\nPOOL={pool}\nHOOK={}/json\n", hooks.url),
        );
        let mut shop = Shop {
            project,
            ca,
            dns,
            hooks,
            hosts: Vec::new(),
        };
        shop.hoist("staging", "up");
        shop.hosts = LocalHost::of_pool(&pool, &pool, &shop.project.keys().with_file_name(&pool));
        shop
    }

    pub fn words<'a>(&self, env: &'a str, words: &'a str) -> Vec<&'a str> {
        if env.starts_with("preview") {
            let name = format!("{}-{env}", self.project.name);
            self.project
                .cleanup
                .label(&format!("com.docker.compose.project={name}"))
                .image(&format!("{name}-web"));
        }
        ["--env", env].into_iter().chain(words.split(' ')).collect()
    }

    #[track_caller]
    pub fn run(&self, env: &str, words: &str) -> CommandResult {
        let result = self.project.run(&self.words(env, words));
        assert!(!result.output().contains(SECRET));
        result
    }

    #[track_caller]
    pub fn hoist(&self, env: &str, words: &str) -> String {
        self.run(env, words).succeeds().output()
    }

    #[track_caller]
    pub fn sql(&self, env: &str, text: &str) -> String {
        let words = ["--env", env, "exec", "db", "psql", "-Atc", text];
        self.project.hoist(&words).trim().to_owned()
    }

    /// Adds orders and replaces the photo.
    pub fn sell(&self, env: &str, count: u32, photo: &str) {
        self.sql(env, &format!("insert into orders select generate_series(1, {count})"));
        let script = format!("echo {photo} >/www/uploads/photo");
        self.project.hoist(&["--env", env, "exec", "web", "sh", "-c", &script]);
    }

    /// Returns the number of orders and the photo, or the error. The certificate must be valid.
    pub fn page(&self, env: &str) -> String {
        let domain = if env == "staging" {
            "shop.test"
        } else {
            "preview.shop.test"
        };
        let url = format!("https://{env}.{domain}/cgi-bin/rows");
        curl(&self.project, &self.hosts[1].address, &url, &["--fail"]).output()
    }

    pub fn previews(&self) -> Vec<Value> {
        let all = self.project.hoist_json(&["ls", "--format", "json"]);
        all.as_array()
            .unwrap()
            .iter()
            .filter_map(|own| own.get("Preview"))
            .cloned()
            .collect()
    }

    /// Returns all that the hosts and the zone have of previews. The wildcard certificate stays, and has no such name.
    pub fn traces(&self) -> BTreeSet<String> {
        let script = r"
            if docker node ls >/dev/null 2>&1; then
              for kind in service secret config; do docker $kind ls --format '{{.Name}} {{.Labels}}' 2>/dev/null || docker $kind ls; done
            fi
            docker ps -a --format '{{.Names}}'; docker volume ls -q; docker network ls --format '{{.Name}}'; ls /var/lib/hoist-projects
            docker image inspect --format '{{.RepoTags}} {{json .Config}}' $(docker images -q) | tr ' ' '\n'";
        let all =
            String::from_iter(self.hosts.iter().map(|host| inside(&host.id, script) + "\n")) + &self.dns.records();
        all.lines()
            .filter(|line| line.contains("preview-"))
            .map(str::to_owned)
            .collect()
    }
}
