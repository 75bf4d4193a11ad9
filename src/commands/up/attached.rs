//! Implements the attached `up`: shows the output of containers, and stops them on request.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use clap::Args;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::cli::error::CliError;
use crate::cli::foreground::exit_with;
use crate::cli::interrupt;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::commands::{logs, watch};
use crate::ui::logs::{LogPrinter, LogStyle, ReplicaLine};
use crate::ui::output::{Output, Stream};
use hoist_compose::Project;
use hoist_deploy::commands::attached_up::{ContainerReport, Phases, Runs};
use hoist_deploy::commands::lifecycle::{self, StopOptions};
use hoist_deploy::commands::selection::Selection;
use hoist_deploy::commands::up;
use hoist_deploy::commands::watch::ProjectWatch;
use hoist_deploy::event::{Events, HookLine};
use hoist_deploy::{DeployError, Operator};
use hoist_engine::logs::log_name;
use hoist_engine::observation::ObservedContainer;
use hoist_plan::{Intent, UpOptions};

const DETACHED: [&str; 3] = ["detach", "wait", "no_start"];

/// The options of `up` that concern the output and the end of containers.
#[derive(Debug, Args)]
pub struct AttachedUpArguments {
    /// Show the output of this service only; without a name, attach to all services, also on a pool
    #[arg(long, value_name = "SERVICE", num_args = 0..=1, default_missing_value = "", conflicts_with_all = DETACHED)]
    attach: Vec<String>,
    /// Hide the output of this service
    #[arg(long, value_name = "SERVICE")]
    no_attach: Vec<String>,
    /// Also show the output of the dependencies of the named services
    #[arg(long, conflicts_with = "attach", conflicts_with_all = DETACHED)]
    attach_dependencies: bool,
    /// Stop the services as soon as a container exits, and exit with its code
    #[arg(long, conflicts_with = "abort_on_container_failure", conflicts_with_all = DETACHED)]
    abort_on_container_exit: bool,
    /// Stop the services as soon as a container fails, and exit with its code
    #[arg(long, conflicts_with_all = DETACHED)]
    abort_on_container_failure: bool,
    /// Like `--abort-on-container-exit`, but exit with the code of this service
    #[arg(long, value_name = "SERVICE", conflicts_with_all = DETACHED)]
    exit_code_from: Option<String>,
    /// Also update replicas whenever files change, like `hoist watch`
    #[arg(short, long, conflicts_with_all = DETACHED, conflicts_with_all = ["no_build", "abort_on_container_exit", "abort_on_container_failure", "exit_code_from"])]
    watch: bool,
    /// When attached, do not colour replica names
    #[arg(long)]
    no_color: bool,
    /// When attached, do not print replica names
    #[arg(long)]
    no_log_prefix: bool,
    /// When attached, print the time of each line
    #[arg(long)]
    timestamps: bool,
    /// Accept `--menu=false` for compatibility; Hoist has no menu
    #[arg(long, value_name = "false", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_menu)]
    menu: Option<bool>,
}

fn parse_menu(text: &str) -> Result<bool, &'static str> {
    match text {
        "false" | "0" => Ok(false),
        _ => Err("`up` has no menu; use `hoist monitor` or `hoist watch`"),
    }
}

impl AttachedUpArguments {
    /// Returns whether an option asks for an attached `up`, where that is not the default.
    pub fn is_requested(&self) -> bool {
        !self.attach.is_empty() || self.attach_dependencies || self.aborts() || self.watch
    }

    /// Returns whether the exit of a container may stop the services.
    pub fn aborts(&self) -> bool {
        self.abort_on_container_exit || self.abort_on_container_failure || self.exit_code_from.is_some()
    }

    /// Returns the services whose output is shown, and those whose end ends the command.
    fn services(&self, project: &Project, options: &UpOptions) -> Result<[BTreeSet<String>; 2], CliError> {
        let only: Vec<&String> = self.attach.iter().filter(|name| !name.is_empty()).collect();
        let needed = || only.iter().copied().chain(&self.exit_code_from);
        let hidden = self.no_attach.iter().filter(|name| !project.disabled.contains(name));
        up::check_named(project, needed().chain(&options.services).chain(hidden))?;
        let intent = Intent::from(options);
        if let Some(name) = needed().find(|name| !intent.selects(project, &project.services[*name])) {
            return Err(CliError::Usage {
                message: format!("cannot attach to service `{name}`: this command does not start it"),
                hint: Some("add it to the services of `up`".to_owned()),
            });
        }
        let mut shown = BTreeSet::new();
        for (name, service) in &project.services {
            let is_named = options.services.is_empty() || options.services.contains(name);
            let by_default =
                !service.detached && (is_named || self.attach_dependencies && intent.selects(project, service));
            if (only.contains(&name) || only.is_empty() && by_default) && !self.no_attach.contains(name) {
                shown.insert(name.clone());
            }
        }
        let mut awaited = match (options.services.is_empty(), shown.is_empty()) {
            (false, _) => options.services.iter().cloned().collect(),
            (true, false) => shown.clone(),
            (true, true) => project.services.keys().cloned().collect(),
        };
        awaited.extend(self.exit_code_from.clone());
        Ok([shown, awaited])
    }

    fn log_style(&self) -> LogStyle {
        LogStyle {
            prefix: !self.no_log_prefix,
            colour: !self.no_color,
            ..LogStyle::default()
        }
    }
}

/// One attached `up`.
struct AttachedUp<'a> {
    arguments: &'a AttachedUpArguments,
    options: &'a UpOptions,
    waiting: &'a WaitFlags,
    timings: bool,
    settings: &'a Settings,
    output: &'a Output,
    /// The services that Ctrl-C and the abort options stop.
    selection: Selection,
    awaited: BTreeSet<String>,
    hooks: mpsc::UnboundedSender<HookLine>,
    phases: Phases,
    /// Cancelled by the first signal, or by an exit that aborts.
    stopping: CancellationToken,
    /// Cancelled by the second signal.
    killing: CancellationToken,
    /// The code of the exit that aborted.
    abort_code: Cell<Option<i64>>,
    /// The first exit code of the service of `--exit-code-from`.
    chosen_code: Cell<Option<i64>>,
}

/// Applies the project, and shows the output of its containers until they have ended.
pub async fn up(
    project: Arc<Project>,
    options: &UpOptions,
    (arguments, waiting, timings): (&AttachedUpArguments, &WaitFlags, bool),
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let [shown, awaited] = arguments.services(&project, options)?;
    let watch = arguments.watch.then(|| watch::open(&project, options)).transpose()?;
    let [interrupted, killing] = interrupt::on_each_signal();
    let (hooks, hook_lines) = mpsc::unbounded_channel();
    let attached = AttachedUp {
        arguments,
        options,
        waiting,
        timings,
        settings,
        output,
        selection: Selection {
            project,
            by_labels: false,
            services: if options.services.is_empty() {
                Vec::new()
            } else {
                awaited.iter().cloned().collect()
            },
            hosts: Vec::new(),
            index: None,
            one_offs: false,
        },
        awaited,
        hooks,
        phases: Phases::default(),
        stopping: interrupted.child_token(),
        killing,
        abort_code: Cell::new(None),
        chosen_code: Cell::new(None),
    };
    let began = Instant::now();
    // The hosts of a pool may not exist before `up`.
    let on_pool = !attached.selection.project.hosts.is_empty();
    let mut applied = if on_pool { attached.apply().await } else { Ok(()) };
    if on_pool
        && !((arguments.aborts() || arguments.watch) && matches!(applied, Ok(()) | Err(DeployError::Steps { .. })))
    {
        applied?;
        if shown.is_empty() {
            return Ok(());
        }
        let selection = Selection {
            services: shown.into_iter().collect(),
            ..attached.selection
        };
        let lines = hoist_engine::LogOptions {
            follow: true,
            timestamps: arguments.timestamps,
            ..Default::default()
        };
        return logs::print(selection, lines, false, arguments.log_style(), settings, output).await;
    }
    let reader = settings.read_only_operator(output);
    let runs = Runs::open(
        &attached.selection,
        (&shown, &attached.awaited),
        began.elapsed(),
        &reader,
    )
    .await?;
    let mut printer = attached.announce(&shown);
    let ended = CancellationToken::new();
    let following = async {
        let _guard = ended.clone().drop_guard();
        runs.follow(&attached.phases, hook_lines, |container, report| {
            attached.show(&mut printer, container, report)
        })
        .await
    };
    let controlling = async {
        if !on_pool {
            applied = attached.apply().await;
        }
        attached.phases.started.cancel();
        if let Some(watch) = watch.filter(|_| applied.is_ok()) {
            applied = Box::pin(attached.watch(watch, &ended)).await;
        }
        if applied.is_err() && !attached.stopping.is_cancelled() {
            attached.phases.leaving.cancel();
        }
        ended.run_until_cancelled(attached.stopping.cancelled()).await;
        let stops = attached.abort_code.get().is_some() || interrupted.is_cancelled() && !on_pool;
        let stopped = if stops { attached.stop().await } else { Ok(()) };
        if !stops || stopped.is_err() {
            attached.phases.leaving.cancel();
        }
        stopped
    };
    let (followed, stopped) = tokio::join!(Box::pin(following), Box::pin(controlling));
    stopped?;
    if interrupted.is_cancelled() {
        return Err(CliError::Exit(interrupt::EXIT_CODE));
    }
    attached.outcome(applied, followed)
}

impl AttachedUp<'_> {
    fn operator(&self, events: Events, interrupt: &CancellationToken) -> Operator {
        let hooks = self.hooks.clone();
        let events = events.with_hook_reader(move |line| drop(hooks.send(line)));
        self.waiting.operator_until(self.settings, events, interrupt.clone())
    }

    async fn apply(&self) -> Result<(), DeployError> {
        let progress = self.settings.timed_progress(self.timings, self.output);
        let operator = self.operator(progress.events(), &self.stopping);
        let applying = up::up(Arc::clone(&self.selection.project), &operator, self.options);
        self.killing.run_until_cancelled(applying).await.unwrap_or_else(|| {
            Err(DeployError::Interrupted {
                unfinished: vec!["`up`".to_owned()],
            })
        })
    }

    /// Applies changes of files until the first signal, or until `ended` is signalled.
    async fn watch(&self, watch: ProjectWatch, ended: &CancellationToken) -> Result<(), DeployError> {
        let progress = self.settings.progress_in_lines(self.output);
        let operator = self.operator(progress.events(), &self.stopping.child_token());
        let show = |error| CliError::Deploy(error).show(self.output);
        self.phases.watching.set(true);
        let mut watching = Box::pin(watch.run(true, &operator, &show));
        let outcome = ended.run_until_cancelled(&mut watching).await;
        self.phases.watching.set(false);
        // A running action still has to release its lock.
        operator.interrupt.cancel();
        match outcome {
            Some(outcome) => outcome,
            None => watching.await,
        }
    }

    /// Prints the names of the expected replicas, and returns a printer that aligns them.
    fn announce(&self, shown: &BTreeSet<String>) -> LogPrinter {
        let mut names = Vec::new();
        for name in shown {
            let service = &self.selection.project.services[name];
            let replicas = self.options.scale.get(name).copied().or(service.deploy.replicas);
            for number in 1..=replicas.unwrap_or(1) {
                names.push(
                    service
                        .container_name
                        .clone()
                        .unwrap_or_else(|| format!("{name}-{number}")),
                );
            }
        }
        if !names.is_empty() {
            self.output.data(&format!("Attaching to {}", names.join(", ")));
        }
        LogPrinter::new(
            self.output,
            self.arguments.log_style(),
            names.iter().map(String::as_str),
        )
    }

    fn show(&self, printer: &mut LogPrinter, container: &ObservedContainer, report: ContainerReport) {
        let name = log_name(container);
        match report {
            ContainerReport::Line(line) => printer.print(&ReplicaLine {
                name,
                text: line.text,
                stderr: line.stderr,
                timestamp: line
                    .timestamp
                    .filter(|_| self.arguments.timestamps)
                    .map(|at| format!("{at:.9}")),
            }),
            ContainerReport::Hook(text) => printer.print(&ReplicaLine {
                name: format!("{name} ->"),
                text,
                stderr: false,
                timestamp: None,
            }),
            ContainerReport::Exited(code) => {
                self.output.data(&format!("{name} exited with code {code}"));
                self.note_exit(container.service(), code);
            }
        }
        if self.output.is_closed(Stream::Stdout) && !self.arguments.aborts() {
            self.phases.leaving.cancel();
        }
    }

    fn note_exit(&self, service: &str, code: i64) {
        if self.arguments.exit_code_from.as_deref() == Some(service) {
            self.chosen_code.set(self.chosen_code.get().or(Some(code)));
        }
        let aborts = self.arguments.aborts() && (code != 0 || !self.arguments.abort_on_container_failure);
        if aborts && self.awaited.contains(service) && !self.stopping.is_cancelled() {
            self.abort_code.set(Some(code));
            self.stopping.cancel();
        }
    }

    /// Stops the services. On one engine, the second signal kills them.
    async fn stop(&self) -> Result<(), DeployError> {
        self.output.remark(match self.abort_code.get() {
            Some(_) => "Aborting on container exit...",
            None => "stopping the containers; a second Ctrl-C kills them",
        });
        let progress = self.settings.progress(self.output);
        let operator = Operator {
            wait_for_lock: true,
            ..self.operator(progress.events(), &self.killing)
        };
        let options = StopOptions {
            timeout: self.options.stop_timeout,
            dry_run: false,
        };
        let mut stopping = lifecycle::stop(&self.selection, &operator, &options);
        if !self.selection.project.hosts.is_empty() {
            return stopping.await;
        }
        let stopped = self.killing.run_until_cancelled(&mut stopping).await;
        if !self.killing.is_cancelled() {
            return stopped.unwrap_or(Ok(()));
        }
        let killer = self.operator(progress.events(), &CancellationToken::new());
        lifecycle::kill(&self.selection, &killer, "KILL", false).await?;
        if stopped.is_none() {
            // The interrupted command still has to release its lock.
            let _interrupted = stopping.await;
        }
        Ok(())
    }

    fn outcome(&self, applied: Result<(), DeployError>, followed: Result<(), DeployError>) -> Result<(), CliError> {
        let code = self.chosen_code.get().or(self.abort_code.get()).unwrap_or(0);
        match applied {
            Err(DeployError::Interrupted { .. }) if self.abort_code.get().is_some() => {}
            Err(error) if code != 0 => CliError::from(error).show(self.output),
            other => other?,
        }
        followed?;
        match &self.arguments.exit_code_from {
            // Tests that never ran must not count as passed.
            Some(service) if code == 0 && self.chosen_code.get().is_none() => {
                let hint = "use `--abort-on-container-failure` if another service completes first";
                self.output.warning(
                    &format!("service `{service}` did not run, so it has no exit code"),
                    Some(hint),
                );
                exit_with(1)
            }
            _ => exit_with(code),
        }
    }
}
