//! Implements `hoist monitor`.

use std::cell::RefCell;
use std::time::Duration;

use clap::Args;
use futures_util::FutureExt;
use futures_util::future::{Fuse, FusedFuture, LocalBoxFuture};
use ratatui::crossterm::event::Event as Input;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::error::CliError;
use crate::cli::options::scope::ScopeOptions;
use crate::cli::settings::Settings;
use crate::ui::monitor::screen::Screen;
use crate::ui::monitor::{KeyAction, LOG_LINES, View};
use crate::ui::output::{Output, Stream};
use hoist_deploy::commands::lifecycle::{self, RestartOptions};
use hoist_deploy::commands::logs::Logs;
use hoist_deploy::commands::monitor::Sampler;
use hoist_deploy::commands::selection::Selection;
use hoist_deploy::event::{Event, Events};
use hoist_deploy::pool::Pool;
use hoist_deploy::{DeployError, Operator};
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::logs::LogOptions;

/// Pause between two measurements.
const PAUSE: Duration = Duration::from_millis(500);
/// Number of measurements between two searches for new hosts.
const REDISCOVERY: usize = 15;
/// Interval between redraws if no key is pressed.
const FRAME: Duration = Duration::from_millis(200);

/// Show hosts and services with their load and health, updated in place.
///
/// Keys: arrows select, `/` filters, `l` follows the logs of the selected service, `r` restarts it
/// after a confirmation, `q` quits.
#[derive(Debug, Args)]
pub struct MonitorArguments {
    #[command(flatten)]
    scope: ScopeOptions,
}

/// Work that a key has started.
type Job<'a> = Fuse<LocalBoxFuture<'a, Result<(), DeployError>>>;

/// Loads the project and shows it until the operator quits.
pub async fn monitor(arguments: MonitorArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    open(&arguments.scope, settings, output).await
}

/// Shows these services and hosts.
pub(crate) async fn open(scope: &ScopeOptions, settings: &Settings, output: &Output) -> Result<(), CliError> {
    if !output.is_terminal(Stream::Stdout) {
        return Err(no_terminal(std::io::Error::other("standard output is not one")));
    }
    let selection = scope.with_orphans(settings, output)?;
    let pool = selection.connect(&settings.read_only_operator(output)).await?;
    selection.find(&pool).await?;

    let (sender, mut warnings) = tokio::sync::mpsc::unbounded_channel();
    let events = Events::new(move |event| {
        if let Event::Warning { message, .. } = event {
            let _closed = sender.send(message);
        }
    });
    let reader = Operator {
        read_only: true,
        ..settings.operator(events, None)
    };
    let only = |service: String| Selection {
        services: vec![service],
        one_offs: false,
        ..selection.clone()
    };
    let view = RefCell::new(View::new(&selection.project.name));
    let show_message = |message: &str| view.borrow_mut().show_message(message);
    let mut measuring = measure(&selection, pool, &reader, &view).boxed_local();
    let mut following: Job<'_> = Fuse::terminated();
    let mut restarting: Job<'_> = Fuse::terminated();
    let mut hangup = signal(SignalKind::hangup()).map_err(no_terminal)?;
    let mut quit = signal(SignalKind::quit()).map_err(no_terminal)?;
    let mut screen = Screen::open(output.has_colour(Stream::Stdout)).map_err(no_terminal)?;
    while screen.show(&mut view.borrow_mut()).is_ok() {
        let mut request = None;
        tokio::select! {
            () = reader.interrupt.cancelled() => break,
            _ = hangup.recv() => break,
            _ = quit.recv() => break,
            () = &mut measuring => break,
            () = tokio::time::sleep(FRAME) => {}
            Some(warning) = warnings.recv() => show_message(&warning),
            outcome = &mut following => show_message(&result(outcome, "the log has ended: no replica runs")),
            outcome = &mut restarting => show_message(&result(outcome, "the restart is complete")),
            input = screen.input.recv() => match input {
                Some(Input::Key(key)) => request = view.borrow_mut().press(key),
                Some(_) => {}
                None => break,
            },
        }
        match request {
            None => {}
            Some(KeyAction::Quit) => break,
            Some(KeyAction::FollowLogs(service)) => {
                following = follow(only(service), &reader, &view).boxed_local().fuse()
            }
            Some(KeyAction::CloseLogs) => following = Fuse::terminated(),
            Some(KeyAction::Restart(service)) if settings.dry_run => {
                show_message(&format!("would restart `{service}`"))
            }
            Some(KeyAction::Restart(_)) if !restarting.is_terminated() => {
                show_message("another restart is in progress")
            }
            Some(KeyAction::Restart(service)) => {
                show_message(&format!("restarting `{service}`"));
                restarting = restart(only(service), &reader).boxed_local().fuse();
            }
        }
    }
    drop(screen);
    if !restarting.is_terminated() {
        output.remark("waiting for the restart to end");
        restarting.await?;
    }
    Ok(())
}

/// Updates the view for ever.
async fn measure(selection: &Selection, mut pool: Pool, reader: &Operator, view: &RefCell<View>) {
    let mut sampler = Sampler::default();
    loop {
        for _ in 0..REDISCOVERY {
            let snapshot = sampler.snapshot(selection, &pool).await;
            view.borrow_mut().update(snapshot.map_err(|error| reason(&error)));
            tokio::time::sleep(PAUSE).await;
        }
        pool = selection.connect(reader).await.logged().unwrap_or(pool);
    }
}

async fn follow(selection: Selection, reader: &Operator, view: &RefCell<View>) -> Result<(), DeployError> {
    let options = LogOptions {
        follow: true,
        tail: Some(LOG_LINES as u64),
        ..LogOptions::default()
    };
    let mut logs = Logs::open(&selection, reader, &options).await?;
    while let Some(line) = logs.next().await.transpose()? {
        view.borrow_mut().log(&format!("{}  | {}", line.source, line.text));
    }
    Ok(())
}

async fn restart(selection: Selection, reader: &Operator) -> Result<(), DeployError> {
    // Each restart has its own audit records.
    let operator = Operator {
        read_only: false,
        audit: Default::default(),
        ..reader.clone()
    };
    lifecycle::restart(&selection, &operator, &RestartOptions::default()).await
}

fn result(outcome: Result<(), DeployError>, success: &str) -> String {
    outcome.map_or_else(|error| format!("error: {}", reason(&error)), |()| success.to_owned())
}

/// Describes an error in one line, by its first failure.
fn reason(error: &DeployError) -> String {
    let first = match error {
        DeployError::Steps { failed, .. } => failed.first().map(|failure| cause_chain(&failure.error)),
        DeployError::Silent { silent } => silent.first().map(|failure| cause_chain(failure)),
        _ => None,
    };
    first.unwrap_or_else(|| cause_chain(error))
}

fn no_terminal(cause: std::io::Error) -> CliError {
    CliError::Usage {
        message: format!("the live view needs a terminal: {cause}"),
        hint: Some("use `hoist stats --format json` in scripts".to_owned()),
    }
}
