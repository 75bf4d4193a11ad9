//! Asks a host about its cluster over SSH, if its Docker API cannot be used: this machine has no
//! certificate yet, the engine's certificate lacks the host's new address, or the API has a new
//! port.

use std::path::Path;
use std::time::Duration;

use crate::templates::CLUSTER_NODES;
use crate::{BootstrapError, SshSession};
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;

/// Time limit for a login that only identifies a machine. Bootstrap waits longer, and reports
/// errors.
const LOGIN_LIMIT: Duration = Duration::from_secs(3);

/// Returns the id of the host's node, empty if it has none, and the nodes that the host can list.
/// They have only id, state, address and labels.
///
/// # Errors
///
/// The login fails, or the host does not answer in time.
#[tracing::instrument(name = "host", level = "debug", skip_all, fields(name = %host.name))]
pub async fn nodes_over_ssh(
    host: &Host,
    runtime_directory: &Path,
) -> Result<(String, Vec<ObservedNode>), BootstrapError> {
    let session = SshSession::connect(host, runtime_directory, LOGIN_LIMIT, &|_| ()).await?;
    let output = session.run_as_root("identifying the machine", CLUSTER_NODES).await?;
    let mut lines = output.stdout.lines();
    let own = lines.next().unwrap_or_default().to_owned();
    let nodes = lines.filter_map(|line| {
        let mut words = line.splitn(4, ' ');
        Some(ObservedNode {
            id: words.next()?.to_owned(),
            ready: words.next()? == "ready",
            address: words.next()?.to_owned(),
            labels: serde_json::from_str(words.next()?).ok()?,
            ..ObservedNode::default()
        })
    });
    Ok((own, nodes.collect()))
}
