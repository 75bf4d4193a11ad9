//! Implements `hoist ui`.

mod actions;
mod browser;

use clap::Args;

use self::actions::CommandLine;
use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::Operator;
use hoist_deploy::event::Events;
use hoist_web::Server;

/// Show the pool in a browser.
///
/// Serves pages of hosts, projects, logs, deployments and routes on this machine only, until Ctrl-C.
/// Any user with the printed link can use them. Each action shows its plan and its command first.
#[derive(Debug, Args)]
pub struct UiArguments {
    /// Listen on this port of 127.0.0.1 [default: a free one]
    #[arg(long, value_name = "N")]
    port: Option<u16>,
    /// Print the link without opening a browser
    #[arg(long)]
    no_open: bool,
    /// Refuse all actions
    #[arg(long)]
    read_only: bool,
}

/// Serves the pages until the operator interrupts.
pub async fn ui(arguments: UiArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    if settings.files.iter().any(|file| file.as_os_str() == "-") {
        return Err(CliError::Usage {
            message: "`hoist ui` reads the Compose file again and again, so it cannot use standard input".to_owned(),
            hint: Some("save the file, and name it with `-f`".to_owned()),
        });
    }
    let (project, _) = project::load_running(&[], settings, output)?;
    let port = arguments.port.unwrap_or(0);
    let server = Server::bind(port).await.map_err(|error| CliError::Usage {
        message: format!("cannot listen on 127.0.0.1:{port}: {error}"),
        hint: Some("leave out `--port` to get a free one".to_owned()),
    })?;
    // The pages show the problems that other commands print as warnings.
    let operator = Operator {
        read_only: true,
        ..settings.operator(Events::new(drop), None)
    };
    output.data(&format!("{}\n", server.link()));
    output.remark("open this link in a browser on this machine; Ctrl-C ends the page");
    let opened = (!arguments.no_open).then(|| browser::open(&server.link()));
    if let Some(Err(error)) = &opened {
        output.remark(&format!("no browser was started: {error}"));
    }
    let commands = CommandLine {
        settings,
        operator: &operator,
        first: project.clone(),
    };
    server
        .run(
            project,
            &operator,
            &commands,
            arguments.read_only || settings.dry_run || settings.is_viewer,
        )
        .await;
    Ok(())
}
