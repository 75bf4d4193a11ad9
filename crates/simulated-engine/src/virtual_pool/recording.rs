//! Records the changes that clients make, and repeats them on another pool.
//!
//! A recording consists of calls of the Engine API, so it stays valid when the clients or the
//! simulation change. Its first calls alone give the state that a killed client leaves.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::VirtualPool;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;

/// A client waited for tasks between its calls. They may be slower in a repetition, so each pause
/// lasts this many times as long.
const SLOWER: u32 = 3;

pub(super) struct Recording {
    calls: Vec<Value>,
    last: Instant,
}

impl VirtualPool {
    /// Returns the output of `work`, and the successful calls in that time that are no queries.
    pub async fn record<T>(&self, work: impl Future<Output = T>) -> (T, Vec<Value>) {
        self.run().recording = Some(Recording {
            calls: Vec::new(),
            last: Instant::now(),
        });
        let output = work.await;
        let recording = self.run().recording.take();
        (output, recording.map(|recording| recording.calls).unwrap_or_default())
    }

    pub(super) fn add_to_recording(&self, host: usize, call: &ApiCall, answer: &SimulatedResponse) {
        let mut run = self.run();
        let is_query = matches!(call.method.as_str(), "GET" | "HEAD");
        let Some(recording) = run.recording.as_mut().filter(|_| !is_query) else {
            return;
        };
        let pause = std::mem::replace(&mut recording.last, Instant::now()).elapsed();
        let mut recorded = json!({
            "pause": pause.as_secs_f64(), "host": host, "method": call.method, "target": call.target,
            "id": created_id(answer),
        });
        match call.json() {
            Ok(body) => recorded["body"] = body,
            Err(_) => recorded["bytes"] = STANDARD.encode(&call.body).into(),
        }
        recording.calls.push(recorded);
    }

    /// Repeats calls from [`VirtualPool::record`]. New objects get their recorded ids, because the
    /// contents of others may name them.
    ///
    /// # Errors
    ///
    /// An engine refuses a call, or gives an object another id.
    pub async fn replay(&self, calls: &[Value]) -> Result<(), Refusal> {
        for recorded in calls {
            let pause = Duration::from_secs_f64(recorded["pause"].as_f64().unwrap_or_default());
            sleep(pause * SLOWER).await;
            let failed = |reason| Refusal::failed(format!("{}: {reason}", recorded.text("target")));
            let answer = self.repeat(recorded).await;
            if created_id(&answer.map_err(|refusal| failed(refusal.message))?) != recorded["id"].as_str() {
                return Err(failed("the object has another id".to_owned()));
            }
        }
        Ok(())
    }

    async fn repeat(&self, recorded: &Value) -> ApiResult {
        let host = usize::try_from(recorded.number("host")).unwrap_or_default();
        let body = match &recorded["body"] {
            Value::Null => STANDARD.decode(recorded.text("bytes")).unwrap_or_default(),
            body => body.to_string().into_bytes(),
        };
        let (method, target) = (recorded.text("method"), recorded.text("target"));
        let call = self.with(|state| {
            let mut call = ApiCall::new(method, target, body.into(), state.changes());
            if let Some((object, _)) = target.split_once("/update?version=") {
                let found = state.send(&self.0.hosts[host], "GET", object, &Value::Null)?;
                call.replace_parameter("version", &found["Version"]["Index"].to_string());
            }
            state.reserve_id(recorded["id"].as_str());
            Ok(call)
        })?;
        self.0.shared.answer(host, &call).await
    }
}

fn created_id(answer: &SimulatedResponse) -> Option<&str> {
    match answer {
        SimulatedResponse::Json(201, body) => body["ID"].as_str().or(body["Id"].as_str()),
        _ => None,
    }
}
