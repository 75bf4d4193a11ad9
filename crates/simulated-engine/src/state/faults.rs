//! Gives prepared answers to calls, for behaviour of real engines that depends on timing.

use serde_json::Value;

use super::State;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};

/// A prepared response that replaces the handler of a call.
#[derive(Debug, Clone)]
pub(super) struct InjectedFault {
    call: String,
    times: usize,
    answer: Result<Value, Refusal>,
}

impl State {
    /// Lets a host give this answer to the next `times` calls such as `POST /containers/*/start`.
    /// These calls change nothing. `task` stands for the start of a task in a virtual pool, which a refusal fails.
    pub fn answer_instead(&mut self, host: &str, call: &str, times: usize, answer: Result<Value, Refusal>) {
        if let Some(host) = self.hosts.get_mut(host) {
            let call = call.to_owned();
            host.faults.push(InjectedFault { call, times, answer });
        }
    }

    pub(super) fn prepared_answer(&mut self, host: usize, call: &ApiCall) -> Option<ApiResult> {
        let mut path = call.path.clone();
        *path.get_mut(1)? = "*".to_owned();
        self.prepared_for(host, &format!("{} /{}", call.method, path.join("/")))
    }

    pub(super) fn prepared_for(&mut self, host: usize, call: &str) -> Option<ApiResult> {
        let mut faults = self.hosts[host].faults.iter_mut();
        let fault = faults.find(|fault| fault.times > 0 && fault.call == call)?;
        fault.times -= 1;
        Some(fault.answer.clone().and_then(SimulatedResponse::ok))
    }
}
