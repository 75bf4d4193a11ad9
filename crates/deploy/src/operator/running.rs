//! Holds what the audit records of the running command need.

use std::sync::Arc;

use tokio::sync::Mutex;

use hoist_bootstrap::Tunnel;
use hoist_engine::audit::AuditChain;

/// The audit state of the running command. The default records nothing.
#[derive(Clone, Default)]
pub struct Audit(pub(crate) Arc<Mutex<Option<AuditedCommand>>>);

pub(crate) struct AuditedCommand {
    pub project: String,
    pub text: String,
    /// Whether the command is known to change something.
    pub changes: bool,
    pub started: bool,
    pub of_preview: bool,
    pub commit: Option<String>,
    pub chain: Option<AuditChain>,
    /// Connections to the engines, kept open for the last record.
    pub tunnels: Vec<Arc<Tunnel>>,
}
