//! Runs scenarios that take time on a simulated and on a real cluster, and compares what they show.
//!
//! A file of scenarios has the form of [`super::calls`]. A line `SCENARIO NAME` begins a scenario,
//! and `@own` stands for its name. Besides calls of the API, there are these lines:
//!
//! | line | effect |
//! |---|---|
//! | `CREATE SERVICE {settings}`, `UPDATE …`, `ROLLBACK SERVICE` | changes the service `@own-SERVICE`: see [`super::settings`] |
//! | `SHOW VIEW ARGUMENTS` | compares a view of the cluster: see [`super::views`] |
//! | `VIA HOST` | sends further calls to the host with this index |
//! | `STOP HOST`, `START HOST`, `ISOLATE HOST`, `CONNECT HOST` | changes the power or the network of a host |
//!
//! The simulation runs first. Before each view, it lets two minutes pass. Its results must be the
//! same with several seeds, so no view depends on the outcome of a race. The real cluster must then reach
//! each view and keep it for a while, however slow it is.

use std::time::{Duration, Instant};

use hoist_simulated_engine::{State, comparable};
use jiff::SignedDuration;
use serde_json::{Value, json};

use super::calls::{Call, calls, resolved};
use super::real_cluster::RealCluster;
use super::settings::{apply, new_service};
use super::views::views;

const SEEDS: u64 = 8;
const SIMULATED_WAIT: SignedDuration = SignedDuration::from_secs(120);
const TIME_LIMIT: Duration = Duration::from_secs(180);
/// How long a real cluster must keep a view, so that it is more than a transitional state.
const STEADY: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(260);

pub struct Scenario {
    name: String,
    calls: Vec<Call>,
}

/// The engines of a real or a simulated cluster.
pub trait Cluster {
    fn hosts(&self) -> usize;
    /// Returns the answer, or the status and the message of an error.
    fn call(&mut self, host: usize, method: &str, path: &str, body: &Value) -> Result<Value, (u16, String)>;
    fn change_host(&mut self, host: usize, change: &str);
    /// Lets some time pass.
    fn wait(&mut self);
}

struct SimulatedCluster {
    state: State,
    hosts: Vec<String>,
}

impl Cluster for SimulatedCluster {
    fn hosts(&self) -> usize {
        self.hosts.len()
    }

    fn call(&mut self, host: usize, method: &str, path: &str, body: &Value) -> Result<Value, (u16, String)> {
        let answer = self.state.send(&self.hosts[host], method, path, body);
        answer.map_err(|refusal| (refusal.status, refusal.message))
    }

    fn change_host(&mut self, host: usize, change: &str) {
        match change {
            "STOP" => self.state.stop_host(&self.hosts[host]),
            "START" => self.state.start_host(&self.hosts[host]),
            _ => self.state.isolate_host(&self.hosts[host], change == "ISOLATE"),
        }
    }

    fn wait(&mut self) {
        self.state.set_time(self.state.now() + SIMULATED_WAIT);
    }
}

/// Reads the scenarios of a file.
pub fn scenarios(text: &str) -> Vec<Scenario> {
    let scenario = |text: &str| {
        let (name, lines) = text.split_once('\n').unwrap();
        Scenario {
            name: name.to_owned(),
            calls: calls(&lines.replace("@own", name)),
        }
    };
    text.split("\nSCENARIO ").skip(1).map(scenario).collect()
}

impl Scenario {
    /// Returns the first difference between the clusters. `hosts` are the names of the simulated ones.
    #[expect(clippy::print_stdout, reason = "the test prints the time of each scenario")]
    pub fn compare(&self, real: &RealCluster, simulated: &State, hosts: &[String]) -> Result<(), String> {
        let simulate = |seed: u64| {
            let (mut state, hosts) = (simulated.clone(), hosts.to_vec());
            state.run_in_time(seed);
            self.run(&mut SimulatedCluster { state, hosts }, None)
        };
        let expected = simulate(0)?;
        for seed in 1..SEEDS {
            let results = simulate(seed)?;
            if let Some((one, other)) = expected.iter().zip(&results).find(|(one, other)| one != other) {
                return Err(format!("{}: seed 0 shows {one}, seed {seed} shows {other}", self.name));
            }
        }
        let began = Instant::now();
        self.run(&mut { real }, Some(&expected))?;
        let last = expected.last().unwrap();
        println!(
            "{}: equal after {:.1?}; last result: {last}",
            self.name,
            began.elapsed()
        );
        Ok(())
    }

    /// Returns the result of each line. Stops at the first one that is not as expected.
    fn run(&self, cluster: &mut dyn Cluster, expected: Option<&[Value]>) -> Result<Vec<Value>, String> {
        let (mut results, mut services, mut via) = (Vec::new(), Vec::new(), 0);
        for (index, call) in self.calls.iter().enumerate() {
            let expected = expected.map(|expected| &expected[index]);
            let service = format!("{}-{}", self.name, call.path);
            let result = match call.method.as_str() {
                "SHOW" => {
                    let show = |cluster: &mut dyn Cluster| views(cluster, via, &self.name, &call.path, &call.body);
                    steady_view(cluster, show, expected)
                }
                "VIA" => {
                    via = call.path.parse().unwrap();
                    Value::Null
                }
                "STOP" | "START" | "ISOLATE" | "CONNECT" => {
                    cluster.change_host(call.path.parse().unwrap(), &call.method);
                    Value::Null
                }
                "CREATE" => {
                    let mut spec = new_service(&service);
                    apply(&mut spec, &call.body);
                    services.push(service);
                    outcome(cluster.call(via, "POST", "/services/create", &spec))
                }
                "UPDATE" | "ROLLBACK" => outcome(update(cluster, via, &service, call)),
                method => {
                    let mut read = |path: &str| cluster.call(via, "GET", path, &Value::Null).unwrap_or_default();
                    let path = resolved(&mut read, &call.path, &call.path);
                    let body = serde_json::from_str(&resolved(&mut read, &path, &call.body)).unwrap_or_default();
                    outcome(cluster.call(via, method, &path, &body))
                }
            };
            if let Some(expected) = expected.filter(|expected| **expected != result) {
                let line = format!("step {}, {} {}", index + 1, call.method, call.path);
                return Err(format!(
                    "{}: {line}\n  real:      {result}\n  simulated: {expected}",
                    self.name
                ));
            }
            results.push(result);
        }
        for service in services {
            // The scenario itself may have removed it.
            let _ = cluster.call(via, "DELETE", &format!("/services/{service}"), &Value::Null);
        }
        Ok(results)
    }
}

/// Returns a view when it has been as expected for a while, or after the time limit.
fn steady_view(cluster: &mut dyn Cluster, show: impl Fn(&mut dyn Cluster) -> Value, expected: Option<&Value>) -> Value {
    let (began, mut equal_since) = (Instant::now(), None);
    loop {
        cluster.wait();
        let shown = show(cluster);
        let is_done = match expected {
            None => true,
            Some(expected) if *expected == shown => equal_since.get_or_insert_with(Instant::now).elapsed() >= STEADY,
            Some(_) => {
                equal_since = None;
                began.elapsed() > TIME_LIMIT
            }
        };
        if is_done {
            return shown;
        }
    }
}

/// Waits between two views of a real cluster.
pub fn pause() {
    std::thread::sleep(POLL);
}

/// Changes a service. The cluster changes its version too, whenever the state of an update changes.
fn update(cluster: &mut dyn Cluster, via: usize, service: &str, call: &Call) -> Result<Value, (u16, String)> {
    loop {
        let mut current = cluster.call(via, "GET", &format!("/services/{service}"), &Value::Null)?;
        let mut path = format!("/services/{service}/update?version={}", current["Version"]["Index"]);
        match call.method.as_str() {
            "ROLLBACK" => path.push_str("&rollback=previous"),
            _ => apply(&mut current["Spec"], &call.body),
        }
        match cluster.call(via, "POST", &path, &current["Spec"]) {
            Err((_, message)) if message.contains("out of sequence") => {}
            answer => return answer,
        }
    }
}

/// Returns whether a call has succeeded, or its error without ids.
pub fn outcome(answer: Result<Value, (u16, String)>) -> Value {
    match answer {
        Ok(_) => json!("done"),
        Err((status, message)) => comparable(&json!({"status": status, "message": message})),
    }
}
