//! Runs the controller's schedules and alerts in virtual time, on what `up` has deployed.

mod alerts;
mod dependencies;
mod health;
mod old_routers;
mod plans;
mod previews;
mod processors;
mod releases;
mod retention;
mod schedules;
mod waits;

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use hoist::deploy::commands::up;
use hoist::deploy::hosts::pool;
use hoist::plan::UpOptions;
use hoist_compose::Project;
use hoist_controller::outside::{Outside, Request};
use hoist_engine::Engine;
use hoist_engine::acme::{Issuer, Wanted};
use hoist_engine::alerts::{Receivers, Webhook};
use hoist_simulated_engine::VirtualPool;
use serde_json::Value;

use super::DataScenario;
use super::session::{EMPTY_POOL, Session};
use crate::deploy::load_as;
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::Ending;
use crate::seeds::hosts::connections::run_as;

/// The webhook and the heartbeat.
struct World {
    pool: VirtualPool,
    /// What the webhook answers.
    status: Cell<u16>,
    messages: RefCell<Vec<Value>>,
    beats: Cell<u64>,
}

impl Outside for World {
    fn now(&self) -> i64 {
        self.pool.now().as_second()
    }

    async fn send(&self, request: Request) -> Result<u16, String> {
        match request.body {
            None => self.beats.set(self.beats.get() + 1),
            Some(body) if self.status.get() == 200 => {
                self.messages.borrow_mut().push(serde_json::from_str(&body).unwrap())
            }
            Some(_) => {}
        }
        Ok(self.status.get())
    }
}

/// Keeps a failed release from going back.
const STAYS: &str = "deploy: {update_config: {failure_action: pause}}";

struct Lab {
    session: Session,
    project: Arc<Project>,
    world: World,
    clients: Cell<u32>,
}

/// Deploys the entries of `services`, and more lines of the file.
fn deployed(seed: u64, services: &str, more: &str, work: impl AsyncFnOnce(&mut Lab)) {
    let start = &*EMPTY_POOL;
    in_virtual_time(Box::pin(async {
        let session = Session::with_latency(start, DataScenario::Chain, seed, 1..=20);
        let world = World {
            pool: session.machines.pool.clone(),
            status: 200.into(),
            messages: RefCell::default(),
            beats: 0.into(),
        };
        let mut lab = Lab {
            project: session.project(),
            session,
            world,
            clients: 0.into(),
        };
        lab.write(services, more);
        assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
        Box::pin(work(&mut lab)).await;
    }));
}

async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

impl Lab {
    /// A line `#ENTRY` of `more` is an entry of `x-pool`.
    fn write(&mut self, services: &str, more: &str) {
        services.clone_into(&mut self.session.services);
        let entry = more.lines().find_map(|line| line.strip_prefix('#')).unwrap_or_default();
        let file = self
            .session
            .file(None)
            .replace("name: lab", &format!("name: lab, controller: {{image: own}}, {entry}"));
        self.project = Arc::new(load_as("shop", &format!("{file}\n{more}")));
    }

    async fn up(&mut self, options: UpOptions) -> Ending {
        self.session
            .command("up", async |operator| {
                up::up(Arc::clone(&self.project), operator, &options).await
            })
            .await
    }

    /// Runs a new process that has the key of the pool. `None` if a fault ends it.
    async fn connected<T>(&self, work: impl AsyncFnOnce(&Engine) -> T) -> Option<T> {
        let name = format!("client{}", self.clients.replace(self.clients.get() + 1));
        let operator = crate::seeds::commands::operator(self.session.state.path());
        let work = async { Some(work(&pool::reached(&self.project, &operator).await.ok()?.engines.manager?).await) };
        run_as(&name, &self.session.machines, Box::pin(work)).await.flatten()
    }

    /// Runs a new controller for some seconds, and kills it.
    async fn control(&self, seconds: u64) {
        let webhook = Webhook {
            name: "chat".to_owned(),
            url: String::new(),
            format: "json".to_owned(),
        };
        let receivers = [Receivers {
            metrics: None,
            zones: Vec::new(),
            external_account: None,
            pool: "lab".to_owned(),
            webhooks: vec![webhook],
            heartbeat: Some(String::new()),
        }];
        let issuer = Issuer {
            directory: String::new(),
            email: None,
            ca: None,
        };
        let wanted = [Wanted {
            issuer,
            names: vec!["shop.test".to_owned()],
        }];
        self.connected(async |engine| {
            let running = Box::pin(hoist_controller::watch::run(engine, &receivers, &wanted, &self.world));
            tokio::time::timeout(Duration::from_secs(seconds), running)
                .await
                .unwrap_err();
        })
        .await;
    }

    /// Asserts the starts of the messages since the last call, apart from those about deployments.
    #[track_caller]
    fn assert_sent(&self, starts: &[&str]) {
        let all = self
            .world
            .messages
            .take()
            .into_iter()
            .filter(|one| one["event"] != "deployment");
        let all = Vec::from_iter(all.map(|one| {
            ["event", "state", "text"]
                .map(|key| one[key].as_str().unwrap())
                .join(": ")
        }));
        assert!(
            all.len() == starts.len() && all.iter().zip(starts).all(|(one, start)| one.starts_with(start)),
            "{all:#?}"
        );
    }

    /// Changes the program of a Swarm service without Hoist.
    fn set_command(&self, service: &str, program: &str) {
        self.world.pool.with(|state| {
            let mut found = state
                .send("lab-1", "GET", &format!("/services/{service}"), &Value::Null)
                .unwrap();
            let path = format!("/services/{service}/update?version={}", found["Version"]["Index"]);
            found["Spec"]["TaskTemplate"]["ContainerSpec"]["Command"] = [program].into();
            found["Spec"]["UpdateConfig"] = serde_json::json!({"FailureAction": "continue"});
            state.send("lab-1", "POST", &path, &found["Spec"]).unwrap();
        });
    }

    /// Returns the number of containers of a job that have started.
    fn runs(&self) -> usize {
        self.world
            .pool
            .with(|state| state.marker_reads().iter().filter(|read| read.target == "/job").count())
    }
}
