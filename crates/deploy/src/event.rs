//! Defines the events that report the progress of a deployment.
//!
//! Events contain no formatting. The plain, live and JSON outputs in `ui` display them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hoist_bootstrap as bootstrap;
use hoist_compose::Place;
use hoist_hosts::CreateProgress;
use hoist_plan::Difference;
use hoist_plan::operations::rolling::Scales;

/// One reported event.
#[derive(Debug, Clone)]
pub enum Event {
    /// Progress of a host.
    Host { host: String, progress: HostProgress },
    /// Progress of an image.
    Image { image: String, progress: ImageProgress },
    /// Progress of a network, volume, config or secret.
    Resource {
        kind: ResourceKind,
        name: String,
        progress: ResourceProgress,
    },
    /// Progress of a service.
    Service { service: String, progress: ServiceProgress },
    /// Progress of one container.
    Container {
        name: String,
        host: String,
        progress: ContainerProgress,
    },
    /// A problem that the operator should know about. Reported once.
    Warning { message: String, hint: Option<String> },
    /// Information such as a decision of the plan. `place` is the related location in the Compose
    /// file.
    Note { message: String, place: Option<Place> },
    /// Attributes that differ between the file and an existing object, which is about to change.
    Differences {
        subject: String,
        differences: Vec<Difference>,
    },
    /// A line that a hook has printed, without the project's secrets. `hook` is such as `pre_start[0]`.
    HookOutput {
        service: String,
        hook: String,
        line: String,
    },
    /// The numbers of replicas that a rolling upgrade has reached.
    Rolling { old: String, new: String, scales: Scales },
    /// Published addresses of a service that answer. Reported at the end of `up`.
    Published { service: String, addresses: Vec<String> },
    /// The addresses and the expiry of a preview. Reported at the end of its `up`.
    Preview(hoist_engine::previews::Preview),
    /// The command has finished.
    Finished {
        command: &'static str,
        project: String,
        changes: usize,
        took: Duration,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum HostProgress {
    Create(CreateProgress),
    Bootstrap(bootstrap::BootstrapProgress),
    /// The host is ready and needs no change.
    UpToDate,
    /// Number of replicas that still have to stop here or start elsewhere.
    Draining {
        left: u64,
    },
    /// The host runs nothing of the cluster and gets no new replicas.
    Drained,
    /// The host takes replicas again.
    Activated,
    /// Labels of the host were set or removed.
    Labelled,
    Removing,
    Removed,
    Failed {
        reason: String,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum ImageProgress {
    /// `down --rmi` has removed the image.
    Removed,
    /// One line of the builder's output, of which plain progress prints only the steps of a build that fails or is
    /// slow. An empty one marks the start, and then the moment from which the build is slow.
    Building {
        line: String,
    },
    /// One line of the output of a service's build. Plain progress prints it in full.
    Output {
        line: String,
    },
    Built,
    Pushing {
        status: String,
    },
    Pushed,
    Pulling {
        host: String,
        status: String,
    },
    /// Number of bytes sent to a host so far.
    Sending {
        host: String,
        bytes: u64,
    },
    /// The image is available on the host.
    Provided {
        host: String,
    },
    Failed {
        reason: String,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ResourceKind {
    Network,
    Volume,
    Config,
    Secret,
    /// The source of a bind mount.
    Path,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResourceProgress {
    Creating,
    Created,
    /// A backup has its content.
    Saved,
    /// Its labels were changed.
    Changed,
    /// Number of bytes copied to another host so far.
    Copying {
        bytes: u64,
    },
    Removing,
    /// The resource can be removed once this user has stopped.
    InUse {
        by: String,
    },
    Removed,
    /// The resource was not removed because something else uses it.
    Kept {
        reason: String,
    },
    Failed {
        reason: String,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum ServiceProgress {
    /// The hook at this position of `pre_start` runs.
    PreStart {
        index: usize,
    },
    /// The service waits for these services.
    Waiting {
        services: Vec<String>,
    },
    Creating,
    Updating,
    /// The service exists, and was not started.
    Created,
    /// The service was started, and the command does not wait for it.
    Started,
    /// Number of running and requested replicas. Replicas with a healthcheck count once they are
    /// healthy. `message` is the reason why the others are not up yet.
    Converging {
        running: u64,
        desired: u64,
        message: Option<String>,
    },
    /// A replica runs, and does not pass the check of a route yet.
    Checking {
        reason: String,
    },
    /// All replicas run. `healthy` is set if the service has a healthcheck.
    Running {
        replicas: u64,
        healthy: bool,
    },
    /// All replicas exited with code 0 and are not restarted.
    Completed,
    UpToDate,
    /// The version before an upgrade is being restored.
    RollingBack,
    /// The version before an upgrade runs again.
    RolledBack,
    /// The upgrade was confirmed.
    Confirmed,
    /// The upgrade was cancelled.
    Cancelled,
    Failed {
        reason: String,
        log: Vec<String>,
    },
    /// The service was not changed because a step that it depends on failed.
    Skipped,
    Stopping,
    Stopped,
    Removing,
    Removed,
}

/// The states of a container. They have the names that Docker Compose prints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContainerProgress {
    Creating,
    Created,
    Recreate,
    Recreated,
    Starting,
    Started,
    /// The container ran already and needs no change.
    Running,
    Waiting,
    Healthy,
    Exited,
    Restarting,
    Stopping,
    Stopped,
    Killing,
    Killed,
    Paused,
    Unpaused,
    Removing,
    Removed,
    Error,
}

/// How much of a command a measurement covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimingLevel {
    /// A part of the command, such as planning.
    Phase,
    /// A part of a phase, such as the creation of one service.
    Step,
}

/// The time of one phase or step, whether it succeeded or not.
#[derive(Debug, Clone)]
pub struct Timing {
    pub level: TimingLevel,
    pub name: String,
    pub started: Instant,
    pub took: Duration,
}

/// A handle that passes events to a handler. Clones share the handler.
#[derive(Clone)]
pub struct Events {
    reader: EventHandler<Event>,
    /// Gets the unchanged output of hooks, which an attached `up` shows among that of the containers.
    hook_reader: Option<EventHandler<HookLine>>,
    timing_reader: Option<EventHandler<Timing>>,
    dialogue: Option<Arc<dyn Dialogue>>,
}

type EventHandler<T> = Arc<dyn Fn(T) + Send + Sync>;

/// What a command needs from its operator, besides showing events.
pub trait Dialogue: Send + Sync {
    /// Blocks until the operator has answered. Returns true at once if nobody can be asked.
    fn agrees(&self, question: &str) -> bool;

    /// Returns whether a question would reach an operator.
    fn can_ask(&self) -> bool {
        false
    }

    /// Shows a hint at the end of the error with which the command is about to fail.
    fn add_to_error(&self, hint: String);
}

/// A line of output of a `post_start` or `pre_stop` hook.
#[derive(Debug, Clone)]
pub struct HookLine {
    /// The id of the container.
    pub container: String,
    pub text: String,
}

impl Events {
    /// Returns a receiver for the warnings of providers and SSH connections.
    pub fn warnings(&self) -> hoist_hosts::Warn {
        let events = self.clone();
        hoist_hosts::Warn::new(move |message| events.warn(message))
    }

    /// Does the same as [`Self::warnings`] for a holder that outlives the reader.
    pub(crate) fn warnings_while_read(&self) -> hoist_hosts::Warn {
        let reader = Arc::downgrade(&self.reader);
        hoist_hosts::Warn::new(move |message| {
            if let Some(reader) = reader.upgrade() {
                reader(Event::Warning { message, hint: None });
            }
        })
    }

    /// Creates a handle for this reader.
    pub fn new(reader: impl Fn(Event) + Send + Sync + 'static) -> Self {
        Events {
            reader: Arc::new(reader),
            hook_reader: None,
            timing_reader: None,
            dialogue: None,
        }
    }

    /// Returns a handle that also passes the output of hooks to a handler.
    pub fn with_hook_reader(self, reader: impl Fn(HookLine) + Send + Sync + 'static) -> Self {
        Events {
            hook_reader: Some(Arc::new(reader)),
            ..self
        }
    }

    /// Returns a handle that also passes the times of phases and steps to a handler.
    pub fn with_timing_reader(self, reader: impl Fn(Timing) + Send + Sync + 'static) -> Self {
        Events {
            timing_reader: Some(Arc::new(reader)),
            ..self
        }
    }

    /// Returns a handle that can also ask the operator.
    pub fn with_dialogue(self, dialogue: impl Dialogue + 'static) -> Self {
        Events {
            dialogue: Some(Arc::new(dialogue)),
            ..self
        }
    }

    /// Returns a handle that passes hook output, times and questions to the same handlers as `other`.
    pub(super) fn with_handlers_of(self, other: &Events) -> Self {
        Events {
            hook_reader: other.hook_reader.clone(),
            timing_reader: other.timing_reader.clone(),
            dialogue: other.dialogue.clone(),
            ..self
        }
    }

    pub(super) fn can_ask(&self) -> bool {
        self.dialogue.as_ref().is_some_and(|own| own.can_ask())
    }

    /// See [`Dialogue::agrees`].
    pub(super) async fn agrees(&self, question: &'static str) -> bool {
        let Some(dialogue) = self.dialogue.clone() else {
            return true;
        };
        let (answer, answered) = tokio::sync::oneshot::channel();
        // The process would wait at its end for a blocking task that still reads.
        std::thread::spawn(move || answer.send(dialogue.agrees(question)));
        answered.await.unwrap_or(false)
    }

    /// See [`Dialogue::add_to_error`].
    pub(super) fn add_to_error(&self, hint: String) {
        match &self.dialogue {
            Some(dialogue) => dialogue.add_to_error(hint),
            None => self.note(hint),
        }
    }

    pub(super) fn report_timing(&self, timing: Timing) {
        if let Some(reader) = &self.timing_reader {
            reader(timing);
        }
    }

    /// Returns a handle that drops all progress.
    pub fn only_warnings(&self) -> Self {
        let all = self.clone();
        Events::new(move |event| {
            if matches!(event, Event::Warning { .. }) {
                all.emit(event);
            }
        })
    }

    /// Reports the output of a hook in the container with this id.
    pub fn hook_output(&self, container: &str, output: &[u8]) {
        let Some(reader) = &self.hook_reader else { return };
        for text in String::from_utf8_lossy(output).lines() {
            reader(HookLine {
                container: container.to_owned(),
                text: text.to_owned(),
            });
        }
    }

    /// Reports the progress of an image.
    pub(crate) fn image(&self, image: impl ToString, progress: ImageProgress) {
        let image = image.to_string();
        self.emit(Event::Image { image, progress });
    }

    /// Reports the progress of a network, volume, config, secret or path.
    pub(crate) fn resource(&self, kind: ResourceKind, name: &str, progress: ResourceProgress) {
        let name = name.to_owned();
        self.emit(Event::Resource { kind, name, progress });
    }

    /// Reports the progress of a container.
    pub fn container(&self, name: &str, host: &str, progress: ContainerProgress) {
        self.emit(Event::Container {
            name: name.to_owned(),
            host: host.to_owned(),
            progress,
        });
    }

    #[doc(hidden)]
    pub fn note(&self, message: impl Into<String>) {
        let message = message.into();
        self.emit(Event::Note { message, place: None });
    }

    #[doc(hidden)]
    pub fn warn(&self, message: impl Into<String>) {
        let message = message.into();
        self.emit(Event::Warning { message, hint: None });
    }

    #[doc(hidden)]
    pub fn warn_with(&self, message: impl Into<String>, hint: impl Into<String>) {
        let (message, hint) = (message.into(), Some(hint.into()));
        self.emit(Event::Warning { message, hint });
    }

    /// Passes an event to the reader.
    pub fn emit(&self, event: Event) {
        (self.reader)(event);
    }
}

impl std::fmt::Debug for Events {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Events")
    }
}
