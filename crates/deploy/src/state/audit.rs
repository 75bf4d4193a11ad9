//! Records in the cluster who runs which changing command, and its result.
//!
//! A command writes one record before it changes the cluster and one at its end, so that a killed
//! command is recorded too. [`chain`] stores and verifies the records.

use std::sync::Arc;
use std::time::Duration;

use sha2::{Digest, Sha256};

use self::chain::AuditChain;
use super::digest_key;
use crate::error::DeployError;
use crate::operator::Operator;
pub use crate::operator::running::Audit;
use crate::operator::running::AuditedCommand;
use hoist_bootstrap::Tunnel;
use hoist_compose::Project;
use hoist_engine::Engines;
pub use hoist_engine::audit::{self as chain, AuditRecord};
use hoist_engine::error::cause_chain;
use hoist_plan::digest;

/// Time limit for writing a record.
const LIMIT: Duration = Duration::from_secs(10);
/// The same limit after Ctrl-C.
const INTERRUPTED_LIMIT: Duration = Duration::from_secs(3);

/// Runs `work`, a changing command that uses `operator`, and records its start and its result in the
/// cluster that it connects to. `command` must contain no value that may be secret.
///
/// # Errors
///
/// The errors of `work`. A record that cannot be written is a warning, because a damaged cluster
/// could not be repaired otherwise.
pub async fn recorded<T>(
    project: &str,
    operator: &Operator,
    command: &str,
    work: impl Future<Output = Result<T, DeployError>>,
) -> Result<T, DeployError> {
    let work = Box::pin(work);
    recorded_if_changing(project, operator, command, async {
        begin(operator).await;
        work.await
    })
    .await
}

/// Does the same as [`recorded`], but only if `work` calls [`begin`] or fails.
pub(crate) async fn recorded_if_changing<T>(
    project: &str,
    operator: &Operator,
    command: &str,
    work: impl Future<Output = Result<T, DeployError>>,
) -> Result<T, DeployError> {
    let mut running = operator.audit.0.lock().await;
    let is_part_of_another = running.is_some();
    running.get_or_insert_with(|| AuditedCommand {
        project: project.to_owned(),
        text: command.to_owned(),
        changes: false,
        started: false,
        of_preview: false,
        commit: None,
        chain: None,
        tunnels: Vec::new(),
    });
    drop(running);
    let outcome = work.await;
    let ended = operator.audit.0.lock().await.take_if(|_| !is_part_of_another);
    let may_write = !matches!(outcome, Err(DeployError::NewerFormat { .. }));
    if let Some(command) = ended.filter(|command| may_write && (command.changes || outcome.is_err())) {
        let result = match &outcome {
            Ok(_) => "succeeded",
            Err(DeployError::Interrupted { .. } | DeployError::LockLost { .. }) => "interrupted",
            Err(_) => "failed",
        };
        let failure = outcome.as_ref().err().filter(|_| result == "failed");
        command.write(operator, result, failure.map(DeployError::summary)).await;
    }
    outcome
}

/// Writes the only record of a command that accesses containers, such as `exec`. A second record
/// with its result would delay its end.
pub(crate) async fn record_access(project: &Project, operator: &Operator, engines: &Engines, text: String) {
    let pool = project.pool.name.as_str();
    let can_sign = || digest_key::of(&operator.state, Some(pool)).is_ok_and(|key| !key.is_empty());
    let manager = engines.manager.clone().filter(|_| can_sign());
    let mut command = AuditedCommand {
        project: project.name.clone(),
        text,
        changes: true,
        started: false,
        of_preview: project.environment.preview.is_some(),
        commit: None,
        chain: manager.map(|manager| AuditChain::new(manager, &operator.state, pool)),
        tunnels: Vec::new(),
    };
    command.write_start(operator).await;
}

/// Records the start of the command, as soon as a manager answers.
pub(crate) async fn begin(operator: &Operator) {
    if let Some(command) = &mut *operator.audit.0.lock().await {
        command.changes = true;
        command.write_start(operator).await;
    }
}

/// Keeps the controller from announcing the running command.
pub(crate) async fn mark_as_preview(operator: &Operator) {
    if let Some(command) = &mut *operator.audit.0.lock().await {
        command.of_preview = true;
    }
}

/// Notes what the running command deploys. The controller announces its commit, and no preview.
pub(crate) async fn describe(operator: &Operator, project: &Project) {
    if let Some(command) = &mut *operator.audit.0.lock().await {
        command.of_preview |= project.environment.preview.is_some();
        // A command that goes back after a failure is still about the commit that has failed.
        if command.commit.is_none() {
            command.commit = project.commit.as_ref().map(ToString::to_string);
        }
    }
}

/// Returns the text of the running command, such as `hosts up`.
pub(crate) async fn command_text(operator: &Operator) -> Option<String> {
    let running = operator.audit.0.lock().await;
    running.as_ref().map(|command| command.text.clone())
}

/// Returns whether the command is known to change something, and has not reached a manager yet.
pub(super) async fn is_about_to_change(operator: &Operator) -> bool {
    let running = operator.audit.0.lock().await;
    (running.as_ref()).is_some_and(|command| command.changes && !command.started)
}

/// Writes further records through these engines.
pub(super) async fn connected(pool: &str, operator: &Operator, engines: &Engines, tunnels: &[Arc<Tunnel>]) {
    if let (Some(command), Some(manager)) = (&mut *operator.audit.0.lock().await, &engines.manager) {
        // The command may remove this manager and promote any other host.
        command.chain = Some(AuditChain::new(
            manager.backed_by(engines.hosts.values()),
            &operator.state,
            pool,
        ));
        command.tunnels.extend_from_slice(tunnels);
        command.write_start(operator).await;
    }
}

/// Writes no further record, because the cluster is being removed.
pub(crate) async fn end_with_cluster(operator: &Operator) {
    operator.audit.0.lock().await.take();
}

impl AuditedCommand {
    async fn write_start(&mut self, operator: &Operator) {
        if self.changes && self.chain.is_some() && !self.started {
            self.started = true;
            self.write(operator, "started", None).await;
        }
    }

    async fn write(&self, operator: &Operator, result: &str, reason: Option<String>) {
        let Some(chain) = &self.chain else { return };
        let (name, fingerprint) = chain.manager.client_certificate().and_then(identity).unzip();
        let record = AuditRecord {
            at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            identity: name.unwrap_or_else(|| format!("{}@{}", operator.user, operator.machine)),
            fingerprint,
            user: operator.user.clone(),
            machine: operator.machine.clone(),
            project: self.project.clone(),
            command: self.text.clone(),
            result: result.to_owned(),
            reason,
            of_preview: self.of_preview,
            commit: self.commit.clone(),
            ..AuditRecord::default()
        };
        let limit = if operator.interrupt.is_cancelled() {
            INTERRUPTED_LIMIT
        } else {
            LIMIT
        };
        let reason = match tokio::time::timeout(limit, Box::pin(chain.append(record))).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => cause_chain(&error),
            Err(_) => format!("no answer within {} s", limit.as_secs()),
        };
        operator.events.warn_with(
            format!("an audit record of this command cannot be written: {reason}"),
            "check the records with `hoist audit`",
        );
    }
}

/// Returns the common name and the fingerprint of the first certificate in a PEM text.
fn identity(certificate: &str) -> Option<(String, String)> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(certificate.as_bytes()).ok()?;
    let parsed = pem.parse_x509().ok()?;
    let name = parsed.subject().iter_common_name().next()?.as_str().ok()?.to_owned();
    Some((name, digest::hexadecimal(&Sha256::digest(&pem.contents))))
}
