//! Tests images that no registry has, on engines of different versions and image stores. The machine
//! `lab-3` is the operator's.

use std::sync::Arc;

use hoist::deploy::commands::down::{DownOptions, down};
use hoist::deploy::commands::summary::summary;
use hoist::deploy::commands::{history, plan_up, up};
use hoist::deploy::{DeployError, Operator};
use hoist::plan::{Intent, UpOptions};
use hoist_compose::Project;
use hoist_engine::{Endpoint, labels};
use hoist_simulated_engine::{Refusal, State, VirtualPool};
use serde_json::{Value, json};

use super::DataScenario;
use super::session::Session;
use crate::deploy::load_as;
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::Ending;
use crate::seeds::files::HOSTS;
use crate::seeds::hosts::machine::{File, TCP_SOCKET};
use crate::seeds::hosts::scenarios::BARE;

const DESK: &str = HOSTS[2];
const WEB: &str = "services: {web: {image: app, command: [serve], deploy: {mode: global}}}";
const JOB: &str = "jobs: {tick: {image: app, command: ['true'], triggers: {schedule: ['* * * * *']}}}";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Docker {
    Old,
    /// 29, after an upgrade.
    Classic,
    /// 29 on a new machine.
    Containerd,
}

struct Lab {
    session: Session,
    project: Arc<Project>,
}

/// Runs `work` with these engines on `lab-1`, `lab-2` and the operator's machine. That has the images
/// `app` and `own`, which is the controller's.
fn with_engines(engines: [Docker; 3], work: impl AsyncFnOnce(&mut Lab)) {
    let start = &*BARE;
    in_virtual_time(Box::pin(async {
        let session = Session::with_latency(start, DataScenario::Chain, 1, 1..=20);
        session.machines.pool.with(|state| {
            for (host, engine) in HOSTS.into_iter().zip(engines) {
                let version = if engine == Docker::Old { "1.41" } else { "1.55" };
                state.set_api_version(host, version).unwrap();
                if engine == Docker::Containerd {
                    state.use_containerd_store(host);
                }
            }
            state.start_engine(DESK);
        });
        let (mode, text) = ("644".to_owned(), "ListenStream=0.0.0.0:2375".to_owned());
        (session.machines).with(2, |machine, _| {
            machine.loaded.insert(TCP_SOCKET.to_owned(), File { mode, text })
        });
        let mut lab = Lab {
            project: session.project(),
            session,
        };
        lab.build("app");
        lab.build("own");
        Box::pin(work(&mut lab)).await;
    }));
}

impl Lab {
    fn send(&self, host: &str, method: &str, target: &str) -> Value {
        let sent = (self.session.machines.pool).with(|state| state.send(host, method, target, &Value::Null));
        sent.unwrap_or_else(|refusal| panic!("{host}: {method} {target}: {refusal}"))
    }

    fn build(&self, name: &str) {
        self.send(
            DESK,
            "POST",
            &format!("/images/create?fromSrc=-&repo={name}&tag=latest"),
        );
    }

    fn write(&mut self, hosts: usize, text: &str) {
        let hosts = Vec::from_iter((0..hosts).map(|index| json!({"host": VirtualPool::address(index)})));
        let pool = "x-pool: {name: lab, controller: {image: own}}";
        let file = format!("x-hosts: {{lab: {{ssh: {}}}}}\n{pool}\n{text}", json!(hosts));
        self.project = Arc::new(load_as("shop", &file));
    }

    /// Runs a command that must succeed without a warning about images.
    async fn run<T>(&mut self, work: impl AsyncFnOnce(Arc<Project>, &Operator) -> Result<T, DeployError>) -> T {
        let (project, mut result) = (Arc::clone(&self.project), None);
        let command = self.session.command("test", async |operator| {
            let (address, port) = (VirtualPool::address(2), 2375);
            let operator = Operator {
                context: Ok(("desk".to_owned(), Endpoint::Tcp { address, port })),
                ..operator.clone()
            };
            result = Some(Box::pin(work(project, &operator)).await?);
            Ok(())
        });
        assert_eq!(command.await, Ending::Succeeded);
        assert!(
            !self.session.warnings.concat().contains("image"),
            "{:?}",
            self.session.warnings
        );
        result.unwrap()
    }

    /// Deploys the file, and checks that nothing is left to do.
    async fn up(&mut self) {
        self.run(async |project, operator| up::up(project, operator, &UpOptions::default()).await)
            .await;
        let intent = Intent::from(&UpOptions::default());
        let plan = self
            .run(async |project, operator| plan_up::plan(&project, operator, &intent, |_| ()).await)
            .await;
        assert!(plan.steps.is_empty(), "{:#?}", plan.steps);
    }

    async fn problems(&mut self) -> Vec<String> {
        let summary = self
            .run(async |project, operator| summary(&project, operator).await)
            .await;
        let causes = summary.problems.into_iter().map(|problem| problem.cause);
        causes.filter(|cause| cause.contains("image")).collect()
    }

    fn containers(&self, host: &str, label: &str) -> Vec<Value> {
        let found = self.send(
            host,
            "GET",
            &format!("/containers/json?filters={}", json!({"label": [label]})),
        );
        found.as_array().unwrap().clone()
    }

    /// Returns the layers of an image, which are the same in both stores.
    fn layers(&self, host: &str, image: &str) -> Value {
        self.send(host, "GET", &format!("/images/{image}/json"))["RootFS"].take()
    }

    fn layers_of_web(&self, host: &str) -> Value {
        let [replica] = &self.containers(host, &format!("{}=web", labels::SERVICE))[..] else {
            panic!("{host} has not one replica");
        };
        self.layers(host, replica["ImageID"].as_str().unwrap())
    }

    fn image_of(&self, service: &str) -> String {
        let found = self.send(HOSTS[0], "GET", &format!("/services/{service}"));
        found["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    fn kept_images(&self, host: &str) -> Vec<String> {
        let keepers = self.containers(host, labels::KEEPS_IMAGE);
        let mut images = Vec::from_iter(
            keepers
                .iter()
                .map(|keeper| keeper["Image"].as_str().unwrap().to_owned()),
        );
        images.sort();
        images
    }

    fn assert_images_are_kept(&self) {
        let mut expected = ["shop_tick", "hoist-controller"].map(|service| self.image_of(service));
        expected.sort();
        for host in &HOSTS[..2] {
            assert_eq!(self.kept_images(host), expected, "{host}");
        }
    }

    fn remove_kept_images(&self, host: &str) {
        for keeper in self.containers(host, labels::KEEPS_IMAGE) {
            let [id, image] = ["Id", "ImageID"].map(|field| keeper[field].as_str().unwrap());
            self.send(host, "DELETE", &format!("/containers/{id}?force=1"));
            self.send(host, "DELETE", &format!("/images/{image}?force=1"));
        }
    }
}

#[test]
fn local_image_runs_with_each_pair_of_stores() {
    use Docker::{Classic, Containerd, Old};
    for (desk, hosts) in [
        (Old, Containerd),
        (Containerd, Old),
        (Containerd, Containerd),
        (Classic, Containerd),
    ] {
        with_engines([hosts, hosts, desk], async |lab| {
            let (status, message) = (404, "manifest unknown".to_owned());
            let unknown = Err(Refusal { status, message });
            (lab.session.machines.pool)
                .with(|state| state.answer_instead(DESK, "GET /distribution/*/json", usize::MAX, unknown));
            lab.write(1, WEB);
            for _ in 0..2 {
                lab.build("app");
                lab.up().await;
                assert_eq!(
                    lab.layers_of_web(HOSTS[0]),
                    lab.layers(DESK, "app"),
                    "{desk:?} to {hosts:?}"
                );
            }
        });
    }
}

#[test]
fn image_with_two_spellings_has_one_alias() {
    with_engines([Docker::Containerd, Docker::Containerd, Docker::Old], async |lab| {
        let services = "web: {image: app, command: [serve]}, worker: {image: 'app:latest', command: [work]}";
        lab.write(2, &format!("services: {{{services}}}"));
        lab.up().await;
        assert_eq!(lab.image_of("shop_web"), lab.image_of("shop_worker"));
    });
}

#[test]
fn host_with_the_other_store_joins_in_one_up() {
    with_engines([Docker::Old, Docker::Containerd, Docker::Old], async |lab| {
        let file = format!("{WEB}\n{JOB}");
        let first = lab.layers(DESK, "app");
        lab.write(1, &file);
        lab.up().await;
        lab.build("app");
        lab.up().await;
        lab.write(2, &file);
        lab.up().await;
        assert_eq!(lab.layers_of_web(HOSTS[1]), lab.layers(DESK, "app"));
        lab.assert_images_are_kept();

        // That revision names its image by the id of the first store.
        lab.run(async |project, operator| history::roll_back_to(project, operator, 1.into()).await)
            .await;
        assert_eq!(
            [HOSTS[0], HOSTS[1]].map(|host| lab.layers_of_web(host)),
            [first.clone(), first]
        );
    });
}

#[test]
fn alias_that_no_host_has_comes_from_this_machine() {
    with_engines([Docker::Containerd, Docker::Containerd, Docker::Old], async |lab| {
        lab.write(1, WEB);
        lab.up().await;
        let first = (lab.image_of("shop_web"), lab.layers(DESK, "app"));
        lab.build("app");
        lab.up().await;
        lab.send(HOSTS[0], "DELETE", &format!("/images/{}?force=1", first.0));
        lab.run(async |project, operator| history::roll_back_to(project, operator, 1.into()).await)
            .await;
        assert_eq!((lab.image_of("shop_web"), lab.layers_of_web(HOSTS[0])), first);
    });
}

#[test]
fn containers_return_to_an_image_that_no_registry_has() {
    with_engines([Docker::Containerd; 3], async |lab| {
        lab.session.machines.pool.with(State::reach_rate_limit);
        lab.write(1, &WEB.replace("app,", "app, x-runtime: container,"));
        let first = lab.layers(DESK, "app");
        lab.up().await;
        lab.build("app");
        lab.up().await;
        assert_ne!(lab.layers_of_web(HOSTS[0]), first);
        lab.run(async |project, operator| history::roll_back_to(project, operator, 1.into()).await)
            .await;
        assert_eq!(lab.layers_of_web(HOSTS[0]), first);
    });
}

#[test]
fn local_image_is_copied_while_no_registry_answers() {
    for policy in ["missing", "never"] {
        with_engines([Docker::Containerd; 3], async |lab| {
            lab.session.machines.pool.with(State::reach_rate_limit);
            lab.write(1, &WEB.replace("app,", &format!("app, pull_policy: {policy},")));
            lab.up().await;
            assert_eq!(lab.layers_of_web(HOSTS[0]), lab.layers(DESK, "app"));
        });
    }
}

#[test]
fn outage_of_a_registry_changes_no_image() {
    with_engines([Docker::Containerd; 3], async |lab| {
        lab.write(1, &WEB.replace("app,", "nginx,"));
        lab.up().await;
        let pulled = lab.image_of("shop_web");
        lab.build("nginx");
        lab.session.machines.pool.with(State::reach_rate_limit);
        lab.up().await;
        assert_eq!(lab.image_of("shop_web"), pulled);
    });
}

#[test]
fn missing_images_of_jobs_are_named_and_brought_back() {
    with_engines([Docker::Containerd, Docker::Containerd, Docker::Old], async |lab| {
        lab.write(2, &format!("services: {{web: {{image: nginx}}}}\n{JOB}"));
        lab.up().await;
        lab.assert_images_are_kept();
        lab.build("app");
        lab.up().await;
        lab.assert_images_are_kept();

        for is_on_this_machine in [true, false] {
            if !is_on_this_machine {
                lab.send(DESK, "DELETE", "/images/app");
            }
            lab.remove_kept_images(HOSTS[1]);
            let missing = ["the controller", "job `tick`"].map(|of| format!("the image of {of} is missing on lab-2"));
            assert_eq!(lab.problems().await, missing);
            lab.up().await;
            lab.assert_images_are_kept();
            assert_eq!(lab.problems().await, [""; 0]);
        }

        lab.run(async |project, operator| down(project, operator, DownOptions::default()).await)
            .await;
        assert_eq!([HOSTS[0], HOSTS[1]].map(|host| lab.kept_images(host).len()), [0, 0]);
    });
}
