//! Implements `hoist run`.

mod overrides;

use std::sync::Arc;

use clap::Args;

use self::overrides::Overrides;
use crate::cli::error::CliError;
use crate::cli::options::changes::OrphanOptions;
use crate::cli::options::images::ImageArguments;
use crate::cli::settings::Settings;
use crate::cli::{foreground, project};
use crate::commands::{jobs, plan};
use crate::ui::ProgressMode;
use crate::ui::output::Output;
use hoist_deploy::commands::jobs::ScheduledJob;
use hoist_deploy::commands::one_off;
use hoist_deploy::commands::run::{EarlierJobs, create};
use hoist_plan::{OneOff, UpOptions};

/// Run a job, or a command in a new container of a service.
///
/// Starts the dependencies of the service first. On a pool, the container runs on a host that meets
/// the service's placement rules and has its volumes. Exits with the exit code of the command.
/// Options must come before the service.
///
/// The jobs that a job depends on run first, each to its end. A job with `manual: false` is refused.
///
/// A job with a schedule runs as it is deployed, after any run in progress. With a command or with
/// options that change its container, it needs `hoist stop JOB` first.
#[derive(Debug, Args)]
pub struct RunArguments {
    /// Service, followed by a command and its arguments [default: the service's command]
    #[arg(value_name = "SERVICE", required = true, trailing_var_arg = true)]
    words: Vec<String>,
    /// Start the container, print its id and return
    #[arg(short, long)]
    detach: bool,
    /// Remove the container and its anonymous volumes when it exits
    #[arg(long)]
    rm: bool,
    /// Name the container
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Run the container on this host; repeat the option to allow several hosts
    #[arg(long = "host", value_name = "HOST")]
    hosts: Vec<String>,
    /// Do not start, change or run dependencies
    #[arg(long)]
    no_deps: bool,
    /// Use the service's name and network aliases for the container
    #[arg(long)]
    use_aliases: bool,
    #[command(flatten)]
    overrides: Overrides,
    #[command(flatten)]
    images: ImageArguments,
    /// Hide progress output
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    orphans: OrphanOptions,
}

/// Creates the container, starts it and follows it.
pub async fn run(arguments: RunArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let (service, command) = arguments.words.split_at(1);
    let mut project = project::load_to_release(service, settings, output)?;
    let is_job = project.services.get(&service[0]).is_some_and(|own| own.job.is_some());
    let mut settings = settings.clone();
    if arguments.quiet {
        settings.progress = ProgressMode::Quiet;
    }
    let (settings, as_written) = (&settings, Arc::clone(&project));
    let earlier = EarlierJobs::of(&as_written, &service[0], arguments.no_deps)?;
    if is_job
        && arguments.changes_nothing()
        && let Some(job) = ScheduledJob::find(&project, &service[0], &settings.read_only_operator(output)).await?
    {
        run_earlier(&earlier, &arguments, settings, output).await?;
        return run_scheduled(&job, &arguments, settings, output).await;
    }
    arguments
        .overrides
        .apply(Arc::make_mut(&mut project), &service[0], command, settings, output)?;
    run_earlier(&earlier, &arguments, settings, output).await?;
    let one_off = OneOff {
        service: service[0].clone(),
        slug: one_off::slug(),
        name: arguments.name,
        hosts: arguments.hosts,
        use_aliases: arguments.use_aliases,
        remove: arguments.rm,
        attached: !arguments.detach,
    };
    one_off.adapt(Arc::make_mut(&mut project));
    let options = UpOptions {
        images: arguments.images.options(),
        services: service.to_vec(),
        no_deps: arguments.no_deps,
        detach: true,
        one_off: Some(Box::new(one_off)),
        ..arguments.orphans.resolve(settings)?
    };
    if settings.dry_run {
        plan::show(&project, &(&options).into(), settings, output).await?;
        output.data(&format!("would run a new container of `{}`", service[0]));
        return Ok(());
    }
    let created = settings.with_progress(output, None, async |operator| {
        create(&project, operator, &options).await
    });
    let container = created.await?;
    if !arguments.detach {
        return foreground::start_and_follow(&container).await;
    }
    container.start_detached().await?;
    output.data(container.id());
    Ok(())
}

impl RunArguments {
    fn changes_nothing(&self) -> bool {
        let images = self.images.options();
        self.words.len() == 1
            && self.name.is_none()
            && self.hosts.is_empty()
            && self.overrides.is_empty()
            && !images.build
            && !images.pull
    }
}

async fn run_earlier(
    earlier: &EarlierJobs<'_>,
    arguments: &RunArguments,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let names = earlier.names().join("`, then `");
    if names.is_empty() {
        return Ok(());
    }
    if settings.dry_run {
        output.data(&format!("would first run `{names}`"));
        return Ok(());
    }
    if !arguments.quiet {
        output.remark(&format!("Hoist first runs `{names}`."));
    }
    let ran = settings.with_progress(output, None, async |operator| {
        earlier.run(arguments.images.options(), arguments.rm, operator).await
    });
    Ok(ran.await?)
}

async fn run_scheduled(
    job: &ScheduledJob,
    arguments: &RunArguments,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let (name, operator) = (&arguments.words[0], settings.following_operator(output));
    if settings.dry_run {
        output.data(&format!("would let the controller run `{name}`"));
        return Ok(());
    }
    let started = job.start(format!("run {name}"), &operator).await?;
    if !arguments.quiet {
        output.remark(&format!("The controller runs `{name}` as it is deployed."));
    }
    if arguments.detach {
        return Ok(());
    }
    let run = jobs::follow(job, started, &operator, output).await?;
    match (run.error(), run.steps.last().and_then(|step| step.exit_code)) {
        (None, _) => Ok(()),
        (Some(reason), Some(code)) if reason == hoist_engine::jobs::exit_text(code) => foreground::exit_with(code),
        (Some(reason), _) => Err(job.failure(reason).into()),
    }
}
