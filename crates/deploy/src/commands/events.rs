//! Reads the events of a project's containers from all hosts.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use jiff::Timestamp;

use crate::commands::selection::{Selection, unless_failed};
use crate::error::DeployError;
use crate::operator::Operator;
use hoist_engine::activity::ContainerEvent;
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, EngineError, labels};

/// Time between two connections to a host.
const RETRY: Duration = Duration::from_secs(1);

/// Passes events to `show` as they arrive. If `until` has passed, they are sorted by time.
///
/// # Errors
///
/// As for [`Selection::find`], or a host does not answer when `until` is reached.
pub async fn read(
    selection: &Selection,
    operator: &Operator,
    since: Option<Timestamp>,
    until: Option<Timestamp>,
    show: impl Fn(&ContainerEvent),
) -> Result<(), DeployError> {
    let pool = selection.connect(operator).await?;
    selection.find(&pool).await?;
    // Engines keep only a few hundred events.
    let past = RefCell::new(Vec::new());
    let is_past = has_passed(until);
    let receive = |event: ContainerEvent| {
        let service = event.attributes.get(labels::SERVICE);
        if service.is_some_and(|service| selection.has_service(service)) && !labels::is_one_off(&event.attributes) {
            match is_past {
                true => past.borrow_mut().push(event),
                false => show(&event),
            }
        }
    };
    let label = selection.label();
    let engines = selection.engines(&pool).hosts;
    let read = |engine| read_host(engine, &label, operator, since, until, &receive);
    let outcomes = join_all(engines.values().map(read)).await;
    let mut past = past.take();
    past.sort_by_key(|event| event.at);
    past.iter().for_each(&show);
    unless_failed(outcomes.into_iter().filter_map(Result::err).collect())
}

/// Reads the events of one host. After a lost connection, continues after the last event.
async fn read_host(
    engine: &Engine,
    label: &str,
    operator: &Operator,
    mut since: Option<Timestamp>,
    until: Option<Timestamp>,
    receive: &impl Fn(ContainerEvent),
) -> Result<(), EngineError> {
    let started = Timestamp::now();
    let mut warned = false;
    loop {
        let mut events = engine.events_with_label(label, since, until);
        since.get_or_insert(started);
        while let Some(event) = events.next().await {
            match event {
                Ok(event) => {
                    warned = false;
                    since = event.at.checked_add(Duration::from_nanos(1)).ok();
                    receive(event);
                }
                Err(error) if has_passed(until) => return Err(error),
                Err(error) => {
                    if !std::mem::replace(&mut warned, true) {
                        let message = format!(
                            "waiting for the events of host `{}`: {}",
                            engine.name,
                            cause_chain(&error)
                        );
                        operator.events.warn(message);
                    }
                    break;
                }
            }
        }
        if has_passed(until) {
            return Ok(());
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Returns whether the time of `--until` is reached.
pub(super) fn has_passed(time: Option<Timestamp>) -> bool {
    time.is_some_and(|time| time <= Timestamp::now())
}
