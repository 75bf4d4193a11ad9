//! Provides the pool and the project of the mission, and inspects them without Hoist.

use std::cell::OnceCell;

use hoist::hosts::Host;
use hoist_test_support::{Project, get, inside, try_inside};

use crate::shared::bare_hosts;
use crate::shared::ca::Ca;

/// The definition of a service whose page is its name.
const SERVICE: &str = r#"
    image: busybox:latest
    init: true
    command:
      - sh
      - -c
      - |
        ${PREPARE:-true}
        echo started $$HOSTNAME
        echo SERVICE_NAME >/tmp/index.html
        exec httpd -f -p 8000 -h /tmp
    healthcheck: {test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8000/'], interval: 2s, retries: 10}
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: rollback}
    x-ingress: {port: 8000}
"#;

/// The hosts `site-1` and `site-2`, and a project with the service `blue` behind a route.
pub struct Site {
    pub project: Project,
    pub machines: [Host; 2],
    pub ca: Ca,
    deployment: OnceCell<()>,
}

impl Site {
    /// Boots two machines without Docker, and lets Hoist make a pool of them.
    pub fn on_bare_machines() -> Site {
        let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "mission").removed_at_end();
        // The machines are in another pool, so Hoist finds them only through the Compose file.
        let other_pool = format!("{}-metal", project.name);
        project.cleanup.pool(&other_pool);
        let provider = bare_hosts::provider(&project.path("machines"));
        let names = ["metal-1", "metal-2"].map(|name| (name, "hoist-test-host:bare"));
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let machines = runtime.block_on(bare_hosts::create(&provider, &other_pool, &names));
        for machine in &machines {
            try_inside(&machine.id, "dockerd --version").exits(127);
        }
        let site = Site {
            ca: Ca::start(&project, 220, 12, 3600),
            project,
            machines: machines.try_into().unwrap(),
            deployment: OnceCell::new(),
        };
        site.write_compose("blue");
        site.project.hoist(&["hosts", "up"]);
        site
    }

    /// Writes a Compose file whose only service has this name.
    pub fn write_compose(&self, service: &str) {
        let machines = bare_hosts::ssh_entries(&self.machines);
        let definition = SERVICE.replace("SERVICE_NAME", service);
        let pool = self.ca.settings();
        let text =
            format!("x-pool: {{{pool}}}\nx-hosts:\n  site:\n    ssh:\n{machines}services:\n  {service}:{definition}");
        self.project.compose(&text);
    }

    /// Returns the project. The first call deploys it.
    pub fn deployed(&self) -> &Project {
        self.deployment.get_or_init(|| drop(self.project.hoist(&["up"])));
        &self.project
    }

    /// Returns the names of the project's Swarm services, one in each line.
    pub fn services(&self) -> String {
        let filter = format!("label=com.docker.compose.project={}", self.project.name);
        let list = format!("docker service ls --format '{{{{.Name}}}}' --filter {filter}");
        inside(&self.machines[0].id, &list)
    }

    /// Returns the short ids of a service's running containers, which are their host names too.
    pub fn replicas_by_host(&self, service: &str) -> [Vec<String>; 2] {
        let list = format!("docker ps --quiet --filter label=com.docker.compose.service={service}");
        let ids = |machine: &Host| inside(&machine.id, &list).lines().map(str::to_owned).collect();
        self.machines.each_ref().map(ids)
    }

    /// Returns the sorted ids of [`Site::replicas_by_host`].
    pub fn replicas(&self, service: &str) -> Vec<String> {
        let mut ids = self.replicas_by_host(service).concat();
        ids.sort();
        ids
    }

    #[track_caller]
    pub fn assert_all_hosts_serve(&self, service: &str) {
        for machine in &self.machines {
            assert_serves(machine, service);
        }
    }
}

/// Asserts that the route leads to this service. It does not wait: a command that has succeeded
/// must leave a route that answers.
#[track_caller]
pub fn assert_serves(machine: &Host, service: &str) {
    // The router takes the replicas in turn.
    for _ in 0..4 {
        let page = get(&format!("{}:80", machine.login.address), "/");
        assert_eq!(page, Ok(format!("{service}\n")), "{}", machine.name);
    }
}
