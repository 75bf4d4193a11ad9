//! Implements `hoist port`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::ps as shown;
use hoist_deploy::commands::read_state;

/// Print the address at which a port of a service is published.
#[derive(Debug, Args)]
pub struct PortArguments {
    /// Name of the service
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Port in the container
    #[arg(value_name = "PRIVATE_PORT")]
    port: u16,
    /// Number of the replica [default: the first running replica]
    #[arg(long, value_name = "NUMBER")]
    index: Option<u64>,
    /// Protocol of the port
    #[arg(long, default_value = "tcp", value_parser = ["tcp", "udp", "sctp"], ignore_case = true)]
    protocol: String,
    /// Limit to this host; can be repeated
    #[arg(long = "host", value_name = "HOST")]
    hosts: Vec<String>,
}

/// Loads the project and prints the address.
pub async fn port(arguments: PortArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let mut selection = project::select(&[arguments.service], &arguments.hosts, settings, output)?;
    selection.index = arguments.index.filter(|index| *index > 0);
    let (rows, trouble) = read_state::replicas(&selection, &settings.read_only_operator(output)).await?;
    let running = rows.iter().filter(|row| row.container.is_running());
    let Some(replica) = running.min_by_key(|row| (!row.is_current, row.number)) else {
        return Err(trouble.unwrap_or_else(|| selection.not_running()).into());
    };
    let (port, protocol) = (arguments.port, arguments.protocol.to_lowercase());
    let published = replica.published(port, &protocol).ok_or_else(|| CliError::Usage {
        message: format!("no port {port}/{protocol} for container {}", replica.name),
        hint: Some("run `hoist ps` to list the published ports".to_owned()),
    })?;
    output.data(&shown::address(&published));
    trouble.map_or(Ok(()), |trouble| Err(trouble.into()))
}
