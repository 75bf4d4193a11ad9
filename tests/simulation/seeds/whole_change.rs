//! Checks that the printed plan is the whole change: each changing call belongs to one of its steps or to the lock and
//! the records, is made under the lock, and a dry run makes none.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use hoist::plan::Plan;
use hoist_engine::labels;
use hoist_simulated_engine::{Change, State, VirtualPool};
use serde_json::Value;

use super::files::HOSTS;
use super::observed::{items, of_cluster, text};

/// The scripts that only read.
const READING: &str =
    "login first-boot facts read-trust listening cluster-nodes cluster-state usage rules boot status true";

/// The lists of the cloud, and what a plan calls their resources.
const KINDS: [(&str, &str); 15] = [
    ("networks", "network"),
    ("subnets", "subnet"),
    ("routers", "router"),
    ("interfaces", "router interface"),
    ("ports", "port"),
    ("floatingips", "floating IP"),
    ("security-groups", "security group"),
    ("security-group-rules", "rule"),
    ("loadbalancers", "load balancer"),
    ("listeners", "balancer listener"),
    ("pools", "balancer pool"),
    ("members", "balancer member"),
    ("healthmonitors", "health monitor"),
    ("recordsets", "DNS record"),
    ("volumes", "Cinder volume"),
];

/// What a call changes.
#[derive(Debug, Clone, PartialEq)]
enum Subject {
    /// It only asks: a process in a router, or a container that lists a path.
    Nothing,
    /// A lock, a ticket for it, or an audit record. A command that cannot get the lock writes these too.
    Lock,
    /// Revisions, the versions before upgrades, the places of data, and the storage format.
    Record,
    /// A service of a project or one of its containers, by its name in the file.
    Service(String),
    /// A network, a volume, a config or a secret of a project.
    Object(String),
    /// A part of the ingress, the controller, or a keeper of images.
    System,
    Image,
    Host,
    /// What commands tell the controller about DNS.
    Dns,
    Cloud(&'static str, String),
}

struct Call {
    text: String,
    subject: Subject,
    has_lock: bool,
}

/// The changing calls that operators send while this value lives.
pub struct Calls(Arc<Mutex<Vec<Call>>>);

/// What a dry run has printed.
#[derive(Default)]
pub struct Printed {
    /// As in the JSON of `hoist plan`.
    steps: Vec<Value>,
    notes: String,
    /// The services of a sequence, which its command prints in a form of its own.
    pub sequence: BTreeSet<String>,
}

impl Calls {
    pub fn of(pool: &VirtualPool) -> Calls {
        let all = Arc::<Mutex<Vec<Call>>>::default();
        let wanted = Arc::downgrade(&all);
        // A new cluster can hold a lock once its hosts have joined.
        let mut is_forming = false;
        pool.observe(move |state, change| {
            is_forming = (is_forming || change.call == "POST /swarm/init") && !change.name.starts_with("hoist-lock-");
            if let Some(all) = wanted
                .upgrade()
                .filter(|_| !change.is_done && change.client != "controller")
            {
                all.lock().unwrap().push(Call {
                    text: format!("{} {}", change.call, change.name),
                    subject: subject(state, change),
                    has_lock: is_forming || has_lock(state, change.client),
                });
            }
        });
        Calls(all)
    }

    fn describe(&self, what: &str, is_wrong: impl Fn(&Call) -> bool) -> Option<String> {
        let all = self.0.lock().unwrap();
        let wrong = all
            .iter()
            .filter(|call| call.subject != Subject::Nothing && is_wrong(call));
        let wrong = BTreeSet::from_iter(wrong.map(|call| format!("{} ({:?})", call.text, call.subject)));
        (!wrong.is_empty()).then(|| format!("{what}: {wrong:?}"))
    }

    /// Describes the calls if they were those of a dry run.
    pub fn in_dry_run(&self) -> Option<String> {
        self.describe("in a dry run", |_| true)
    }

    pub fn without_lock(&self) -> Option<String> {
        self.describe("without the lock", |call| {
            call.subject != Subject::Lock && !call.has_lock
        })
    }

    pub fn outside(&self, plan: &Printed) -> Option<String> {
        let outside = self.describe("outside the plan", |call| !plan.covers(&call.subject));
        let steps = plan
            .steps
            .iter()
            .map(|step| [&step["action"], &step["kind"], &step["name"]].map(text).join(" "));
        outside.map(|calls| format!("{calls}, which has {:?} and {:?}", Vec::from_iter(steps), plan.sequence))
    }
}

/// Only a cluster with a leader can show a lock.
fn has_lock(state: &mut State, client: &str) -> bool {
    let holds = |name| {
        let lock = of_cluster(state, &format!("/configs/hoist-lock-{name}"));
        lock.is_none_or(|lock| lock["Spec"]["Labels"][labels::LOCK_USER] == client)
    };
    ["shop", labels::LOCK_OF_POOL].into_iter().any(holds) || state.leader().is_none()
}

fn subject(state: &mut State, Change { call, name, .. }: Change<'_>) -> Subject {
    let words = Vec::from_iter(call.split([' ', '/']).filter(|word| !word.is_empty()));
    let mut find = |list: &str, id: &str| {
        let mut answers = HOSTS
            .iter()
            .map(|host| state.send(host, "GET", &format!("/{list}/{id}"), &Value::Null));
        answers.find_map(Result::ok).unwrap_or_default()
    };
    match words[..] {
        ["SSH", script] if READING.split(' ').any(|own| own == script) => Subject::Nothing,
        ["SSH", "volume"] => Subject::Cloud("Cinder volume", String::new()),
        ["SSH", _] | [_, "nodes" | "swarm", ..] | ["CLOUD", _, "servers"] => Subject::Host,
        ["CLOUD", _, list] => {
            let (_, kind) = KINDS.into_iter().find(|(own, _)| *own == list).unwrap();
            Subject::Cloud(kind, name.to_owned())
        }
        [_, "exec", ..] | [_, "containers", _, "exec" | "wait"] => Subject::Nothing,
        [_, "images" | "build", ..] => Subject::Image,
        [_, list, "create"] => by_name(list, name),
        [_, "containers", id, ..] => {
            let found = find("containers", &format!("{id}/json"));
            let name = text(&found["Name"]);
            if name.starts_with("/hoist-folder-") && words[0] != "DELETE" {
                return Subject::System;
            }
            by_name("containers", name.trim_start_matches('/'))
        }
        [method, list, id, ..] => {
            let found = find(list, id);
            let name = found["Name"].as_str().or(found["Spec"]["Name"].as_str());
            match (method, list, by_name(list, name.unwrap_or_default())) {
                // It goes with the last revision that needs it.
                ("DELETE", "configs" | "secrets", Subject::Object(_)) => Subject::Record,
                (.., subject) => subject,
            }
        }
        _ => panic!("what does `{call}` change?"),
    }
}

fn by_name(list: &str, name: &str) -> Subject {
    let is_workload = ["services", "containers"].contains(&list);
    match Vec::from_iter(name.split(['-', '_', '.']))[..] {
        // The call finds nothing.
        [""] => Subject::Nothing,
        // It changes something only if it starts or gets files.
        ["hoist", "folder", ..] => Subject::Nothing,
        ["hoist", "lock" | "queue" | "audit", ..] => Subject::Lock,
        [
            "hoist",
            "revision" | "before" | "failed" | "data" | "format" | "moved" | "paused",
            ..,
        ] => Subject::Record,
        ["hoist", "dns"] => Subject::Dns,
        ["hoist", "trial", _, service, ..] if is_workload => Subject::Service(service.to_owned()),
        ["hoist", ..] => Subject::System,
        // A container has its temporary name.
        [_, "shop", service, ..] | [_, service, ..] if is_workload => Subject::Service(service.to_owned()),
        _ => Subject::Object(name.to_owned()),
    }
}

impl Printed {
    pub fn of(plan: &Plan) -> Printed {
        let mut json: Value = serde_json::from_str(&hoist::ui::plan::render_json(plan)).unwrap();
        Printed {
            steps: items(json["steps"].take()),
            notes: json["notes"].to_string(),
            sequence: BTreeSet::new(),
        }
    }

    fn has(&self, field: &str, values: &[&str]) -> bool {
        self.steps.iter().any(|step| values.contains(&&*text(&step[field])))
    }

    fn covers(&self, subject: &Subject) -> bool {
        // Replicas, their volumes, the members of the balancer and addresses in DNS move with a host.
        let moves = self.has("kind", &["host", "cluster"]);
        let has_volumes = self.has("kind", &["Cinder volume"]);
        let has_services = !self.sequence.is_empty() || self.has("kind", &["service", "container", "hook"]);
        let has_records = self.has("kind", &["DNS record"]) || self.notes.contains("DNS records are checked");
        match subject {
            Subject::Nothing | Subject::Lock | Subject::Record => true,
            Subject::Service(name) => {
                let is_named = self.has("name", &[name]) || self.has("service", &[name]);
                is_named || self.sequence.contains(name) || moves || has_volumes
            }
            // A sequence plans each of its steps anew.
            Subject::Object(name) => self.has("name", &[name]) || has_services || moves,
            Subject::System => has_services || moves || self.has("kind", &["ingress", "controller", "keeper"]),
            Subject::Image => {
                let is_named = self.has("kind", &["image", "ingress", "controller"]) || self.notes.contains("image `");
                is_named || has_services || moves
            }
            Subject::Host => moves || has_volumes || self.has("kind", &["load balancer"]),
            Subject::Dns => has_records || moves,
            Subject::Cloud("DNS record", name) if name.contains("_hoist") => has_records || moves,
            Subject::Cloud("port", name) if name.ends_with("-router") => self.has("kind", &["router interface"]),
            Subject::Cloud("port", name) => self.has("name", &[name, &name["lab-".len()..]]),
            Subject::Cloud(kind, name) => {
                let is_it = |step: &Value| step["kind"] == *kind && (name.is_empty() || step["name"] == *name);
                self.steps.iter().any(is_it)
                    || moves && ["balancer member", "DNS record", "Cinder volume"].contains(kind)
            }
        }
    }
}
