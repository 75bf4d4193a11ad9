//! Defines the texts for every event, for both plain and live progress.

use super::{measure, plural, style, text};
use crate::bootstrap::BootstrapProgress as Bootstrap;
use crate::hosts::CreateProgress;
use hoist_compose::Place;
use hoist_deploy::event::{
    ContainerProgress, Event, HostProgress, ImageProgress, ResourceKind, ResourceProgress, ServiceProgress,
};
use hoist_engine::jobs::time_text;
use hoist_plan::Difference;
use hoist_plan::operations::rolling::Scales;

/// Maximum length of a build step. A `RUN` instruction may contain a whole script.
const LONGEST_STEP: usize = 70;

/// The sections of the display, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Section {
    Hosts,
    Images,
    Resources,
    Containers,
    Services,
}

impl Section {
    pub const ALL: [Section; 5] = [
        Section::Hosts,
        Section::Images,
        Section::Resources,
        Section::Containers,
        Section::Services,
    ];

    pub fn title(self) -> &'static str {
        match self {
            Section::Hosts => "hosts",
            Section::Images => "images",
            Section::Resources => "resources",
            Section::Containers => "containers",
            Section::Services => "services",
        }
    }
}

/// The meaning of a state for the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    /// Completed successfully.
    Good,
    /// Has not started yet.
    Waiting,
    Active,
    Failed,
}

impl Tone {
    pub fn style(self) -> anstyle::Style {
        match self {
            Tone::Good => style::GOOD,
            Tone::Waiting => style::DIM,
            Tone::Active => style::ACTIVE,
            Tone::Failed => style::BAD,
        }
    }

    /// Returns whether no further state is expected.
    pub fn is_final(self) -> bool {
        matches!(self, Tone::Good | Tone::Failed)
    }
}

/// The state of one object in words.
#[derive(Debug, Clone, PartialEq)]
pub struct StatusLine {
    pub section: Section,
    /// Such as `host`, `image` or `network`.
    pub kind: &'static str,
    pub name: String,
    /// The host with this state, for objects that can have several states at the same time
    /// (images).
    pub on: Option<String>,
    pub state: String,
    /// Details of the state. Other details count as another state.
    pub detail: Option<String>,
    /// The amount of progress. It changes so often that only the live display shows it.
    pub amount: Option<String>,
    pub tone: Tone,
}

impl StatusLine {
    fn new(section: Section, kind: &'static str, name: &str, (state, tone): (impl Into<String>, Tone)) -> Self {
        StatusLine {
            section,
            kind,
            name: text::one_line(name),
            on: None,
            state: state.into(),
            detail: None,
            amount: None,
            tone,
        }
    }

    fn detail(mut self, detail: impl AsRef<str>) -> Self {
        self.detail = Some(text::one_line(detail.as_ref())).filter(|detail| !detail.is_empty());
        self
    }

    fn amount(mut self, amount: impl AsRef<str>) -> Self {
        self.amount = Some(text::one_line(amount.as_ref())).filter(|amount| !amount.is_empty());
        self
    }

    fn on(mut self, host: &str) -> Self {
        self.on = Some(host.to_owned());
        self
    }

    /// Returns state and details as one phrase: `installing Docker (attempt 2)`,
    /// `failed: no space left`.
    pub fn phrase(&self) -> String {
        match &self.detail {
            None => self.state.clone(),
            Some(detail) if self.tone == Tone::Failed => format!("{}: {detail}", self.state),
            Some(detail) => format!("{} ({detail})", self.state),
        }
    }
}

/// Returns the line of an event about the state of one object; `None` for other events.
pub fn line(event: &Event) -> Option<StatusLine> {
    match event {
        Event::Host { host, progress } => Some(host_line(host, progress)),
        Event::Image { image, progress } => image_line(image, progress),
        Event::Resource { kind, name, progress } => Some(resource_line(*kind, name, progress)),
        Event::Service { service, progress } => Some(service_line(service, progress)),
        Event::Container { name, progress, .. } => Some(container_line(name, *progress)),
        Event::Warning { .. }
        | Event::Note { .. }
        | Event::Differences { .. }
        | Event::HookOutput { .. }
        | Event::Rolling { .. }
        | Event::Published { .. }
        | Event::Preview(_)
        | Event::Finished { .. } => None,
    }
}

/// Returns the text of an event that is not about the state of one object; `None` for other events.
pub fn remark(event: &Event) -> Option<String> {
    match event {
        Event::Warning { message, hint } => Some(warning(message, hint.as_deref())),
        Event::Note { message, place } => Some(note(message, place.as_ref())),
        Event::Differences { subject, differences } => Some(changes(subject, differences)),
        Event::HookOutput { service, hook, line } => {
            let prefix = style::paint(style::DIM, &format!("{service} {hook} |"));
            Some(format!(" {prefix} {}", text::one_line(line)))
        }
        Event::Rolling { old, new, scales } => Some(rolling(old, new, *scales)),
        Event::Published { service, addresses } => Some(published(service, addresses)),
        Event::Preview(own) => {
            let addresses = String::from_iter(own.addresses.iter().map(|url| format!(" at {url}")));
            Some(format!(
                "preview `{}` runs{addresses} until {}",
                own.environment,
                time_text(own.expires)
            ))
        }
        Event::Finished {
            command,
            project,
            changes,
            took,
        } => Some(finished(command, project, *changes, *took)),
        Event::Host { .. }
        | Event::Image { .. }
        | Event::Resource { .. }
        | Event::Service { .. }
        | Event::Container { .. } => None,
    }
}

pub fn warning(message: &str, hint: Option<&str>) -> String {
    let mut content = format!("{} {message}", style::paint(style::WARNING_WORD, "warning:"));
    if let Some(hint) = hint {
        content.push_str("\n  ");
        content.push_str(&style::hint_line(hint));
    }
    content
}

/// Formats a note with its location: `note: compose.yaml:4:5: message`.
pub fn note(message: &str, place: Option<&Place>) -> String {
    let at = place.map(|place| format!("{}: ", relative(place))).unwrap_or_default();
    format!("{} {at}{message}", style::paint(style::BOLD, "note:"))
}

/// Returns a place with the path of its file as seen from the working directory, if it is below that.
pub fn relative(place: &Place) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    let (file, (line, column)) = (std::path::Path::new(&place.source.name), place.line_column());
    format!("{}:{line}:{column}", file.strip_prefix(here).unwrap_or(file).display())
}

/// Formats the changes of an object: ``change: service `web`: environment.MODE: a → b``.
fn changes(subject: &str, differences: &[Difference]) -> String {
    let word = style::paint(style::BOLD, "change:");
    let lines = differences
        .iter()
        .map(|difference| format!("{word} {subject}: {difference}"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Formats a step of a rolling upgrade: `step: blue 2, green 4`.
fn rolling(old: &str, new: &str, scales: Scales) -> String {
    let step = style::paint(style::BOLD, "step:");
    format!("{step} {old} {}, {new} {}", scales.old, scales.new)
}

fn published(service: &str, addresses: &[String]) -> String {
    format!(
        "{} answers on {}",
        style::paint(style::BOLD, service),
        addresses.join(", ")
    )
}

fn finished(command: &str, project: &str, changes: usize, took: std::time::Duration) -> String {
    let took = measure::duration(took);
    match changes {
        0 => format!("`{command}` of `{project}`: nothing to change ({took})"),
        changes => format!(
            "`{command}` of `{project}`: {} in {took}",
            plural::count(changes, "change")
        ),
    }
}

fn container_line(name: &str, progress: ContainerProgress) -> StatusLine {
    use ContainerProgress::*;
    let tone = match progress {
        Creating | Recreate | Starting | Waiting | Restarting | Stopping | Killing | Removing => Tone::Active,
        Created | Recreated | Started | Running | Healthy | Exited | Stopped | Killed | Paused | Unpaused | Removed => {
            Tone::Good
        }
        Error => Tone::Failed,
    };
    StatusLine::new(Section::Containers, "Container", name, (format!("{progress:?}"), tone))
}

fn host_line(host: &str, progress: &HostProgress) -> StatusLine {
    let line = |state: &str, tone| StatusLine::new(Section::Hosts, "host", host, (state, tone));
    match progress {
        HostProgress::Create(CreateProgress::Preparing(what)) => line("preparing", Tone::Active).detail(what),
        HostProgress::Create(CreateProgress::Creating) => line("creating", Tone::Active),
        HostProgress::Create(CreateProgress::Booting) => line("booting", Tone::Active),
        HostProgress::Bootstrap(progress) => bootstrap_line(host, progress),
        HostProgress::UpToDate => line("up to date", Tone::Good),
        HostProgress::Draining { left } => {
            let left = usize::try_from(*left).unwrap_or(usize::MAX);
            line("draining", Tone::Active).amount(plural::count(left, "replica"))
        }
        HostProgress::Drained => line("drained", Tone::Good),
        HostProgress::Activated => line("active", Tone::Good),
        HostProgress::Labelled => line("labelled", Tone::Good),
        HostProgress::Removing => line("removing", Tone::Active),
        HostProgress::Removed => line("removed", Tone::Good),
        HostProgress::Failed { reason } => line("failed", Tone::Failed).detail(reason),
    }
}

fn bootstrap_line(host: &str, progress: &Bootstrap) -> StatusLine {
    let line = |state: &str, tone| StatusLine::new(Section::Hosts, "host", host, (state, tone));
    match progress {
        Bootstrap::WaitingForSsh { reason } => {
            line("waiting for SSH", Tone::Active).detail(reason.as_deref().unwrap_or_default())
        }
        Bootstrap::WaitingForCloudInit => line("waiting for cloud-init", Tone::Active),
        Bootstrap::ReadingFacts => line("reading facts", Tone::Active),
        Bootstrap::InstallingDocker { attempt: 0 | 1 } => line("installing Docker", Tone::Active),
        Bootstrap::InstallingDocker { attempt } => {
            line("installing Docker", Tone::Active).detail(format!("attempt {attempt}"))
        }
        Bootstrap::CheckingUpdates => line("checking for updates", Tone::Active),
        Bootstrap::UpdatingPackages => line("updating packages", Tone::Active),
        Bootstrap::Rebooting => line("rebooting", Tone::Active),
        Bootstrap::WritingFiles => line("writing files", Tone::Active),
        Bootstrap::StartingDocker => line("starting Docker", Tone::Active),
        Bootstrap::ReloadingDocker => line("reloading Docker settings", Tone::Active),
        Bootstrap::Deferred { reason } => {
            line("waiting for other hosts", Tone::Waiting).detail(format!("engine restart: {reason}"))
        }
        Bootstrap::VerifyingApi => line("verifying the Docker API", Tone::Active),
        Bootstrap::StartingFirstContainer => line("starting a test container", Tone::Active),
        Bootstrap::Ready {
            changed,
            engine_version,
        } => {
            let unchanged = if *changed { "" } else { ", unchanged" };
            line("ready", Tone::Good).detail(format!("Docker {engine_version}{unchanged}"))
        }
        Bootstrap::Joining => line("joining the cluster", Tone::Active),
        Bootstrap::Reconnecting => line("reconnecting to the cluster", Tone::Active),
        Bootstrap::Joined => line("in the cluster", Tone::Good),
        Bootstrap::Notice(message) => line("ready", Tone::Active).detail(message),
    }
}

/// Returns `None` for a builder's output between its steps. If the build fails, the error contains
/// the last lines.
fn image_line(image: &str, progress: &ImageProgress) -> Option<StatusLine> {
    let line = |state: String, tone| StatusLine::new(Section::Images, "image", image, (state, tone));
    Some(match progress {
        ImageProgress::Building { line: content } if content.is_empty() => line("building".to_owned(), Tone::Active),
        ImageProgress::Building { line: content } | ImageProgress::Output { line: content } => {
            line("building".to_owned(), Tone::Active).detail(build_step(content)?)
        }
        ImageProgress::Built => line("built".to_owned(), Tone::Good),
        ImageProgress::Pushing { status } => line("pushing".to_owned(), Tone::Active).amount(status),
        ImageProgress::Pushed => line("pushed".to_owned(), Tone::Good),
        ImageProgress::Pulling { host, status } => {
            line(format!("pulling on {host}"), Tone::Active).amount(status).on(host)
        }
        ImageProgress::Sending { host, bytes } => line(format!("sending to {host}"), Tone::Active)
            .amount(measure::size(*bytes))
            .on(host),
        ImageProgress::Provided { host } => line(format!("ready on {host}"), Tone::Good).on(host),
        ImageProgress::Removed => line("removed".to_owned(), Tone::Good),
        ImageProgress::Failed { reason } => line("failed".to_owned(), Tone::Failed).detail(reason),
    })
}

/// Returns `3/8 RUN apt-get update …` for the builder's line
/// `Step 3/8 : RUN apt-get update     && …`, or BuildKit's `#5 [3/8] RUN …`; `None` for other lines.
fn build_step(line: &str) -> Option<String> {
    // The builder colours its own lines.
    let line = text::one_line(&anstream::adapter::strip_str(line).to_string());
    let (number, instruction) = match line.strip_prefix('#') {
        Some(line) => line.split_once(' ')?.1.strip_prefix('[')?.split_once("] "),
        None => line.strip_prefix("Step ")?.split_once(" : "),
    }
    .filter(|(number, _)| number.contains('/'))?;
    let number = number.trim_start();
    let words: Vec<&str> = instruction.split_whitespace().collect();
    Some(text::cut(&format!("{number} {}", words.join(" ")), LONGEST_STEP))
}

/// Returns the name of a kind, such as `network`.
pub fn resource_kind(kind: ResourceKind) -> &'static str {
    match kind {
        ResourceKind::Network => "network",
        ResourceKind::Volume => "volume",
        ResourceKind::Config => "config",
        ResourceKind::Secret => "secret",
        ResourceKind::Path => "path",
    }
}

fn resource_line(kind: ResourceKind, name: &str, progress: &ResourceProgress) -> StatusLine {
    let state = match progress {
        ResourceProgress::Creating => ("creating", Tone::Active),
        ResourceProgress::Created => ("created", Tone::Good),
        ResourceProgress::Changed => ("changed", Tone::Good),
        ResourceProgress::Saved => ("saved", Tone::Good),
        ResourceProgress::Copying { .. } => ("copying", Tone::Active),
        ResourceProgress::Removing | ResourceProgress::InUse { .. } => ("removing", Tone::Active),
        ResourceProgress::Removed => ("removed", Tone::Good),
        ResourceProgress::Kept { .. } => ("kept", Tone::Good),
        ResourceProgress::Failed { .. } => ("failed", Tone::Failed),
    };
    let line = StatusLine::new(Section::Resources, resource_kind(kind), name, state);
    match progress {
        ResourceProgress::Failed { reason } | ResourceProgress::Kept { reason } => line.detail(reason),
        ResourceProgress::Copying { bytes } => line.detail(measure::size(*bytes)),
        ResourceProgress::InUse { by } => line.detail(format!("waiting for {by}")),
        _ => line,
    }
}

fn service_line(service: &str, progress: &ServiceProgress) -> StatusLine {
    let line = |state: &str, tone| StatusLine::new(Section::Services, "service", service, (state, tone));
    match progress {
        ServiceProgress::Waiting { services } => line(&format!("waiting for {}", services.join(", ")), Tone::Waiting),
        ServiceProgress::PreStart { index } => line(&format!("running pre_start[{index}]"), Tone::Active),
        ServiceProgress::Creating => line("creating", Tone::Active),
        ServiceProgress::Updating => line("updating", Tone::Active),
        ServiceProgress::Checking { reason } => line(&format!("checking its route: {reason}"), Tone::Active),
        ServiceProgress::Converging {
            running,
            desired,
            message,
        } => {
            let line = line(&format!("{running} of {desired} running"), Tone::Active);
            match message.as_deref() {
                Some(stage @ ("finding a host" | "preparing its image" | "starting")) => line.amount(stage),
                message => line.detail(message.unwrap_or_default()),
            }
        }
        ServiceProgress::Running { replicas, healthy } => {
            let line = line(if *healthy { "healthy" } else { "running" }, Tone::Good);
            match usize::try_from(*replicas).unwrap_or(usize::MAX) {
                1 => line,
                replicas => line.detail(plural::count(replicas, "replica")),
            }
        }
        ServiceProgress::Completed => line("completed", Tone::Good),
        ServiceProgress::Created => line("created", Tone::Good),
        ServiceProgress::Started => line("started", Tone::Good),
        ServiceProgress::UpToDate => line("up to date", Tone::Good),
        ServiceProgress::RollingBack => line("rolling back", Tone::Active),
        ServiceProgress::RolledBack => line("rolled back", Tone::Good),
        ServiceProgress::Confirmed => line("confirmed", Tone::Good),
        ServiceProgress::Cancelled => line("upgrade cancelled", Tone::Good),
        ServiceProgress::Failed { reason, .. } => line("failed", Tone::Failed).detail(reason),
        ServiceProgress::Skipped => line("skipped", Tone::Waiting),
        ServiceProgress::Stopping => line("stopping", Tone::Active),
        ServiceProgress::Stopped => line("stopped", Tone::Good),
        ServiceProgress::Removing => line("removing", Tone::Active),
        ServiceProgress::Removed => line("removed", Tone::Good),
    }
}
