//! Remembers which requests a command sends to a pool before it changes anything, so that its next
//! run can send them all at once ([`ReadAhead`]).

use super::json_file;
use crate::operator::Operator;
use hoist_compose::Project;
use hoist_engine::read_ahead::{ReadAhead, Reads};

/// Runs `work`, which connects to the project's pool and observes it. `command` is one word.
pub(crate) async fn reading_ahead<T>(
    command: &str,
    project: &Project,
    operator: &Operator,
    work: impl AsyncFnOnce(&Operator) -> T,
) -> T {
    let pool = operator.certificate_store(&project.pool.name).folder().to_owned();
    let path = pool
        .join("first-reads")
        .join(format!("{}.{command}.json", project.name));
    let expected: Reads = json_file::read(&path).unwrap_or_default();
    let operator = Operator {
        read_ahead: ReadAhead::expecting(expected.clone()),
        ..operator.clone()
    };
    let outcome = Box::pin(work(&operator)).await;
    let asked = operator.read_ahead.end();
    if asked != expected
        && !asked.is_empty()
        && pool.is_dir()
        && let Err(error) = json_file::write(&path, &asked)
    {
        tracing::debug!(%error, "the next command does not read ahead");
    }
    outcome
}
