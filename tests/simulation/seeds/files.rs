//! The Compose files of the scenarios.

use hoist_simulated_engine::VirtualPool;

pub const HOSTS: [&str; 3] = ["lab-1", "lab-2", "lab-3"];
/// The replicas of `web`, a Swarm service.
pub const WEB: u64 = 3;
/// The replicas of `worker`, which runs as containers.
pub const WORKERS: u64 = 2;

const HOOKS: &str = "
    post_start: [command: ['true']]
    pre_stop: [command: ['true']]";
const JOBS: &str = "
  migrate: {image: tools, command: [sh, -c, 'sleep 4; true'], deploy: {mode: replicated-job}}
  fill: {image: tools, command: [sh, -c, 'sleep 2; true'], x-runtime: container, restart: 'no'}";
const NEEDS_JOBS: &str = "
    depends_on:
      migrate: {condition: service_completed_successfully}
      fill: {condition: service_completed_successfully}";
const ROUTE: &str = "
    x-ingress: {port: 8000, host: shop.example.org}";
const FAILING_ROUTE: &str = "
    environment: {STATUS: 500}
    x-ingress: {port: 8000, host: shop.example.org, health: /healthz}";
const SLOW_ROUTE: &str = "
    command: [sh, -c, 'sleep 6; nginx']
    x-ingress: {port: 8000, host: shop.example.org, health: /healthz}";
const OTHER_ROUTES: &str = "
    x-ingress: [{port: 8000, host: www.example.org}, {port: 9000, protocol: tcp}]";
/// A global service with a port on each host.
pub const AGENT: &str = "
  agent:
    image: agent:1.0
    stop_grace_period: 1s
    ports: [{target: 9100, published: 9100, mode: host}]
    deploy: {mode: global}";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum File {
    /// Another project on the same pool.
    Blog,
    Shop(Shop),
    /// The project `shop` with the usual hosts and this text.
    Services(&'static str),
    /// The project `shop` with this text.
    Text(&'static str),
}

/// A version of the project `shop`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Shop {
    /// The tag of the images of `web` and `worker`, and the content of a config.
    pub version: u32,
    /// A label of the service `web`. A new one restarts nothing, but gives a revision.
    pub release: u32,
    pub stops_first: bool,
    /// The file has the service `next` in place of `web`.
    pub has_next: bool,
    pub health: Health,
    pub addition: Addition,
    /// The file has no hosts.
    pub on_one_engine: bool,
}

/// The healthchecks of `web` and `worker`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Health {
    #[default]
    Unchecked,
    /// A failed update would be rolled back.
    Passes,
    /// The update fails, and is rolled back.
    Fails,
    /// The update fails, and is paused.
    FailsAndPauses,
}

/// What a file has in addition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Addition {
    #[default]
    Nothing,
    /// `post_start` and `pre_stop` of `worker`.
    Hooks,
    /// A Swarm job and a container that `web` waits for until they have completed.
    Jobs,
    /// An HTTP route to `web`.
    Route,
    /// The same route with a check, which `web` fails.
    FailingRoute,
    /// The same route with a check, which `web` passes some seconds after its start.
    SlowRoute,
    /// Another HTTP route, and one for a TCP port.
    OtherRoutes,
    /// The service [`AGENT`].
    Agent,
}

impl File {
    pub fn project(self) -> &'static str {
        match self {
            File::Blog => "blog",
            File::Shop(_) | File::Services(_) | File::Text(_) => "shop",
        }
    }

    pub fn is_on_one_engine(self) -> bool {
        matches!(self, File::Shop(shop) if shop.on_one_engine)
    }

    pub fn is_never_healthy(self) -> bool {
        matches!(self, File::Shop(shop) if shop.health == Health::Fails || shop.addition == Addition::FailingRoute)
    }

    pub fn text(self) -> String {
        let machine = |host| format!("{{host: {0}, private_address: {0}}}", VirtualPool::address(host));
        let machines: Vec<String> = (0..HOSTS.len()).map(machine).collect();
        let services = match self {
            File::Blog => "services: {blog: {image: 'ghost:5', stop_grace_period: 1s}}".to_owned(),
            File::Shop(shop) if shop.on_one_engine => return shop.services(),
            File::Shop(shop) => shop.services(),
            File::Services(text) => text.to_owned(),
            File::Text(text) => return text.to_owned(),
        };
        format!(
            "x-hosts: {{lab: {{ssh: [{}]}}}}
x-pool: {{name: lab, managers: 3, encrypt: false, firewall: false, docker: {{api: insecure-tcp}}}}
{services}",
            machines.join(", ")
        )
    }
}

impl Shop {
    fn services(self) -> String {
        let Shop { version, release, .. } = self;
        let web = if self.has_next { "next" } else { "web" };
        let order = if self.stops_first { "stop-first" } else { "start-first" };
        let update = format!("{{parallelism: 1, order: {order}, monitor: 500ms}}");
        let check = |test| format!("\n    healthcheck: {{test: [CMD, '{test}'], interval: 2s, retries: 1}}");
        let (check, on_failure) = match self.health {
            Health::Unchecked => (String::new(), ""),
            Health::FailsAndPauses => (check(false), "failure_action: pause, "),
            health => (check(health == Health::Passes), "failure_action: rollback, "),
        };
        let forward = update.replace('{', &format!("{{{on_failure}"));
        let (needs_db, db_check) = match self.on_one_engine {
            true => (
                "\n    depends_on: {db: {condition: service_healthy}}",
                "\n    healthcheck: {test: [CMD, 'true'], interval: 2s}",
            ),
            false => ("", ""),
        };
        let (of_worker, of_web, services) = match self.addition {
            Addition::Nothing => ("", "", ""),
            Addition::Hooks => (HOOKS, "", ""),
            Addition::Jobs => ("", NEEDS_JOBS, JOBS),
            Addition::Route => ("", ROUTE, ""),
            Addition::FailingRoute => ("", FAILING_ROUTE, ""),
            Addition::SlowRoute => ("", SLOW_ROUTE, ""),
            Addition::OtherRoutes => ("", OTHER_ROUTES, ""),
            Addition::Agent => ("", "", AGENT),
        };
        format!(
            "services:{services}
  {web}:
    image: nginx:1.{version}{check}{needs_db}{of_web}
    configs: [page]
    stop_grace_period: 1s
    deploy: {{replicas: {WEB}, labels: {{release: '{release}'}}, update_config: {forward}, rollback_config: {update}}}
  worker:
    image: worker:1.{version}{check}{of_worker}
    x-runtime: container
    restart: unless-stopped
    stop_grace_period: 1s
    deploy: {{replicas: {WORKERS}, update_config: {forward}, rollback_config: {update}}}
  db:
    image: postgres:17{db_check}
    volumes: ['data:/data']
    secrets: [password]
    stop_grace_period: 1s
volumes: {{data: {{}}}}
configs: {{page: {{content: version {version}}}}}
secrets: {{password: {{environment: PASSWORD}}}}
"
        )
    }
}
