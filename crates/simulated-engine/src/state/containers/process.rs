//! The life of a container's process in time: healthchecks, its end, restarts and stops (moby:
//! `daemon/health.go`, `daemon/stop.go`, `restartmanager`).

use std::ops::RangeInclusive;

use jiff::SignedDuration;

use super::ending::{exit_code, sleep_time};
use super::{KILLED, RunState, SimulatedHealth};
use crate::call::Refusal;
use crate::fields::Fields;
use crate::state::State;
use crate::state::timeline::DueChange;
use crate::version::ApiVersion;

/// How long a short command or a healthcheck runs, and how long a process takes to end after a
/// signal, in milliseconds.
const BRIEF: RangeInclusive<i64> = 20..=250;
const HEALTH_INTERVAL: SignedDuration = SignedDuration::from_secs(30);
const HEALTH_START_INTERVAL: SignedDuration = SignedDuration::from_secs(5);
const HEALTH_RETRIES: i32 = 3;
/// How long HAProxy takes to finish short requests.
const SOFT_STOP: SignedDuration = SignedDuration::from_secs(8);
const FIRST_RESTART_DELAY: SignedDuration = SignedDuration::from_millis(100);
const LONGEST_RESTART_DELAY: SignedDuration = SignedDuration::from_secs(60);
/// The time between the stop signal and `SIGKILL`, unless a container or a call names another.
pub(in crate::state) const GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(10);

#[derive(Debug, Clone, Copy)]
pub(in crate::state) enum ProcessChange {
    /// The command ends by itself with this code.
    Exit(i64),
    /// The healthcheck has its result.
    Health,
    /// The restart policy starts the container again.
    Restart,
    /// The process ends because of a signal.
    Stop,
}

impl State {
    /// Schedules the changes of a process that has just started.
    pub(super) fn begin_process(&mut self, host: usize, id: &str) {
        let now = self.clock(host);
        self.hosts[host].containers[id].write_log(now);
        let container = &self.hosts[host].containers[id];
        let exit = exit_code(container.command()).map(|code| (code, sleep_time(container.command())));
        let health = container.checked().map(|result| {
            let check = &container.config["Healthcheck"];
            let interval = check.duration("Interval").unwrap_or(HEALTH_INTERVAL);
            let start_period = check.duration("StartPeriod");
            let retries = i32::try_from(check.number("Retries"))
                .ok()
                .filter(|retries| *retries > 0);
            match (result, start_period) {
                (SimulatedHealth::Healthy, Some(_)) if self.hosts[host].api >= ApiVersion::V1_44 => {
                    check.duration("StartInterval").unwrap_or(HEALTH_START_INTERVAL)
                }
                (SimulatedHealth::Healthy, _) => interval,
                _ => start_period.unwrap_or_default() + interval * retries.unwrap_or(HEALTH_RETRIES),
            }
        });
        if let Some((code, delay)) = exit {
            self.schedule_process(host, id, delay, ProcessChange::Exit(code));
        }
        if let Some(delay) = health {
            self.schedule_process(host, id, delay, ProcessChange::Health);
        }
    }

    /// Sends the stop signal to a running container. Only HAProxy and a process under an init process
    /// handle it; any other is killed after the grace period.
    pub(in crate::state) fn begin_stop(&mut self, host: usize, id: &str, grace_period: SignedDuration) {
        let container = &mut self.hosts[host].containers[id];
        if std::mem::replace(&mut container.is_stopping, true) {
            return;
        }
        let delay = match container.host_config.flag("Init") || container.state == RunState::Restarting {
            true => SignedDuration::ZERO,
            false if container.config.text("StopSignal") == "SIGUSR1" && !self.has_streams => {
                grace_period.min(SOFT_STOP)
            }
            false => grace_period,
        };
        self.measure_ready(host, id);
        self.schedule_process(host, id, delay, ProcessChange::Stop);
    }

    fn schedule_process(&mut self, host: usize, id: &str, delay: SignedDuration, change: ProcessChange) {
        let due = DueChange::Process {
            host,
            container: id.to_owned(),
            start: self.hosts[host].containers[id].starts,
            change,
        };
        let delay = delay + self.duration(BRIEF);
        self.schedule(delay, due);
    }

    pub(in crate::state) fn change_process(&mut self, host: usize, id: &str, start: u64, change: ProcessChange) {
        let container = self.hosts[host].containers.get_mut(id);
        let Some(container) = container.filter(|found| found.starts == start && found.is_running()) else {
            return;
        };
        match change {
            ProcessChange::Stop => self.end(host, id, None),
            ProcessChange::Health if self.holds_health || container.state == RunState::Restarting => {}
            ProcessChange::Health => {
                container.health = container.checked();
                let action = match container.health {
                    Some(SimulatedHealth::Healthy) => "health_status: healthy",
                    _ => "health_status: unhealthy",
                };
                self.record_event(host, id, action);
                self.tell_task(host, id);
            }
            ProcessChange::Exit(code) => self.exit(host, id, code),
            ProcessChange::Restart if container.is_stopping => {}
            ProcessChange::Restart => {
                let restarts = container.restarts;
                container.state = RunState::Exited;
                // The container records why it cannot start.
                let _ = self.run(host, id);
                self.hosts[host].containers[id].restarts = restarts;
            }
        }
    }

    /// Kills the process of a container without the engine, so that its restart policy applies.
    ///
    /// # Errors
    ///
    /// There is no such host or container.
    pub fn kill_process(&mut self, host: &str, container: &str) -> Result<(), Refusal> {
        let host = self.hosts.get_index_of(host);
        let host = host.ok_or_else(|| Refusal::not_found("no such host"))?;
        let id = self.container_id(host, container)?;
        self.schedule_process(host, &id, SignedDuration::ZERO, ProcessChange::Exit(KILLED));
        Ok(())
    }

    /// Ends a process with a code, and applies the restart policy of its container.
    fn exit(&mut self, host: usize, id: &str, code: i64) {
        let container = &self.hosts[host].containers[id];
        let policy = &container.host_config["RestartPolicy"];
        let restarts = match (policy.text("Name"), policy.number("MaximumRetryCount")) {
            _ if container.is_stopping => false,
            ("always" | "unless-stopped", _) => true,
            ("on-failure", limit) => code != 0 && (limit == 0 || container.restarts < limit),
            _ => false,
        };
        self.end(host, id, Some(code));
        if restarts {
            let container = &mut self.hosts[host].containers[id];
            let delay = FIRST_RESTART_DELAY * (1_i32 << container.restarts.min(10));
            container.state = RunState::Restarting;
            container.restarts += 1;
            self.schedule_process(host, id, delay.min(LONGEST_RESTART_DELAY), ProcessChange::Restart);
        }
    }

    /// Lets the node check the task of a container that has changed.
    pub(super) fn tell_task(&mut self, host: usize, id: &str) {
        if let Some(task) = self.hosts[host].containers[id].task().map(str::to_owned) {
            self.wake_task(&task);
        }
    }
}
