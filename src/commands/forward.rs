//! Implements `hoist forward`.

use std::net::Ipv4Addr;
use std::num::NonZeroU16;

use clap::Args;
use tokio::net::TcpListener;

use crate::cli::error::CliError;
use crate::cli::interrupt;
use crate::cli::options::replica::{ReplicaOptions, show_dry_run};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::forward::Forward;

/// Reach a TCP port of a service at 127.0.0.1, until Ctrl-C.
///
/// The service need not publish the port, and no host opens one. After a replica is replaced, new
/// connections go to its successor. Every user of this machine can connect.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hoist forward db 5432         then `psql -h 127.0.0.1`
  hoist forward db 15432:5432   listen on another port")]
pub struct ForwardArguments {
    /// Service
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Port on this machine, 0 for any free one [default: PORT], and port of the replica
    #[arg(value_name = "[LOCAL:]PORT", value_parser = parse_ports)]
    ports: (u16, u16),
    #[command(flatten)]
    replica: ReplicaOptions,
}

fn parse_ports(text: &str) -> Result<(u16, u16), &'static str> {
    let (local, port) = text.split_once(':').unwrap_or((text, text));
    let ports = local.parse().ok().zip(port.parse().ok().map(NonZeroU16::get));
    ports.ok_or("expected TCP ports such as `5432` or `15432:5432`")
}

/// Listens, and carries connections until a signal.
pub async fn forward(arguments: ForwardArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let (service, (local, port)) = (&arguments.service, arguments.ports);
    let access = arguments.replica.connect(service, false, settings, output).await?;
    if settings.dry_run {
        show_dry_run(&format!("forward to port {port} of"), &access.running().await?, output);
        return Ok(());
    }
    let listening = TcpListener::bind((Ipv4Addr::LOCALHOST, local)).await;
    let (address, listener) = listening
        .and_then(|own| Ok((own.local_addr()?, own)))
        .map_err(|error| CliError::Usage {
            message: format!("cannot listen on 127.0.0.1:{local}: {error}"),
            hint: Some(format!(
                "name another local port; `hoist forward {service} 0:{port}` takes a free one"
            )),
        })?;
    let stop = interrupt::on_signals();
    let forward = access
        .recorded(&format!("forward to port {port} of"), Forward::start(&access, port))
        .await?;
    output.data(&format!(
        "{address} leads to port {port} of `{service}` in project `{}`",
        access.selection.project.name
    ));
    output.remark("press Ctrl-C to end");
    forward.serve(listener, stop).await;
    Ok(())
}
