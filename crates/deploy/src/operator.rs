//! Describes the operator's machine: its engine, state directory, timeouts and event receiver.
//!
//! `cli::settings` resolves all values. Nothing in `deploy` reads the environment.

pub(crate) mod running;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use self::running::Audit;
use super::error::{DeployError, HostFailure, HostFailureCause};
use super::event::{Event, Events, HostProgress, ImageProgress};
use crate::polling::{Interrupted, Wait, interruptible};
use hoist_bootstrap::pki::{CaAccess, CertificateStore};
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::read_ahead::ReadAhead;
use hoist_engine::{BuildEnvironment, Endpoint, Engine, EngineError, Logins};
use hoist_hosts::UnknownHostKeys;
use hoist_hosts::openstack::{Caller, CloudInputs};
use hoist_plan::digest;
use hoist_plan::resources::images::ImageOptions;

/// The operator's settings for a deployment.
#[derive(Clone)]
pub struct Operator {
    /// The user and machine name that locks and revisions show.
    pub user: String,
    pub machine: String,
    /// Wait for a project that another command has locked, instead of failing.
    pub wait_for_lock: bool,
    /// Hoist's state directory. It contains the keys and certificates of the pools.
    pub state: PathBuf,
    /// Directory for the sockets of connections. Its path must be short.
    pub runtime: PathBuf,
    /// Name and endpoint of the current Docker context's engine, or the reason why there is none.
    pub context: Result<(String, Endpoint), Arc<EngineError>>,
    /// The folder with the Docker contexts that `x-build` can name.
    pub docker_config: PathBuf,
    pub credentials: Arc<Logins>,
    pub build_environment: BuildEnvironment,
    pub unknown_host_keys: UnknownHostKeys,
    /// Take over hosts, a CA or a cluster that this machine does not know as the pool's.
    pub adopt: bool,
    /// Hosts may pass images on to each other.
    pub relay: bool,
    pub ca_access: CaAccess,
    /// Cloud settings of this machine. Their files are read only when needed.
    pub clouds: CloudInputs,
    /// The command changes nothing. It reports hosts that do not answer instead of waiting for
    /// them.
    pub read_only: bool,
    /// How many steps or calls may run at the same time. At least 1.
    pub parallel: usize,
    /// How long a host may take to answer SSH.
    pub ssh_timeout: Duration,
    /// How long one service may take to come up.
    pub service_timeout: Duration,
    pub events: Events,
    pub interrupt: CancellationToken,
    pub audit: Audit,
    pub read_ahead: ReadAhead,
}

impl Operator {
    /// Returns the engine of the current Docker context without calling it.
    ///
    /// # Errors
    ///
    /// The context cannot be used.
    pub fn local_engine(&self) -> Result<Engine, EngineError> {
        match &self.context {
            Ok((name, endpoint)) => Engine::new(name.clone(), endpoint),
            Err(error) => Err(EngineError::Context {
                context: "current".to_owned(),
                reason: cause_chain(error.as_ref()),
            }),
        }
    }

    /// Returns a file name for a project on this operator's engine. The endpoint identifies the
    /// engine.
    pub(super) fn project_on_engine(&self, project: &str) -> String {
        let engine = match &self.context {
            Ok((_, endpoint)) => endpoint.to_string(),
            Err(_) => String::new(),
        };
        format!("{project}-{}", &digest::of(&engine)[..12])
    }

    /// Returns this machine's certificate store for a pool.
    pub(super) fn certificate_store(&self, pool: &str) -> CertificateStore {
        let name = format!("{}@{}", self.user, self.machine);
        CertificateStore::new(&self.state, pool, &name, self.ca_access.clone())
    }

    /// Returns an operator that reports only the progress of images that the options ask for.
    pub(super) fn with_image_progress(&self, options: ImageOptions, has_pool: bool) -> Operator {
        let all = self.events.clone();
        let events = Events::new(move |event| match &event {
            Event::Image {
                progress: ImageProgress::Output { .. },
                ..
            } if options.quiet_build => {}
            // In a release, the output of builds would bury that of the services.
            Event::Image {
                image,
                progress: ImageProgress::Output { line },
            } if has_pool => {
                if !line.is_empty() {
                    all.image(image, ImageProgress::Building { line: line.clone() });
                }
            }
            Event::Image {
                progress: ImageProgress::Pulling { .. },
                ..
            } if options.quiet_pull => {}
            _ => all.emit(event),
        });
        let events = events.with_handlers_of(&self.events);
        Operator { events, ..self.clone() }
    }

    /// Returns an operator that reports nothing.
    pub(crate) fn quiet(&self) -> Operator {
        let events = Events::new(drop);
        Operator { events, ..self.clone() }
    }

    /// Runs `work` until the operator interrupts. `subject` names it in the error.
    pub async fn unless_interrupted<T>(&self, subject: &str, work: impl Future<Output = T>) -> Result<T, DeployError> {
        interruptible(&self.interrupt, work)
            .await
            .map_err(|stop| stop.during(subject))
    }

    /// Starts a wait that the operator can interrupt.
    pub fn wait(&self, limit: Duration, interval: Duration) -> Wait<'_> {
        Wait::new(&self.interrupt, limit, interval)
    }

    /// Does the same as [`Self::wait`], and names the subject after ten seconds.
    #[doc(hidden)]
    pub fn wait_for<'a>(&'a self, subject: &'a str, limit: Duration, interval: Duration) -> Wait<'a> {
        self.wait(limit, interval).saying(&self.events, subject)
    }

    /// Says which services are about to be interrupted, and asks whether to continue.
    ///
    /// # Errors
    ///
    /// [`DeployError::Interrupted`] if the operator declines.
    pub(super) async fn announce_outages(&self, outages: &[String]) -> Result<(), DeployError> {
        self.confirm(
            outages,
            "Interrupt these services?",
            "the change that interrupts services",
        )
        .await
    }

    /// Shows warnings, and asks if there are any. `subject` names what the operator has declined.
    pub(super) async fn confirm(
        &self,
        warnings: &[String],
        question: &'static str,
        subject: &str,
    ) -> Result<(), DeployError> {
        for message in warnings.iter().cloned() {
            self.events.warn(message);
        }
        if warnings.is_empty() || self.unless_interrupted(subject, self.events.agrees(question)).await? {
            return Ok(());
        }
        Err(Interrupted.during(subject))
    }

    /// Returns the receiver of reports about calls to a cloud.
    pub(super) fn cloud_caller(&self) -> Caller {
        let events = self.events.clone();
        Caller {
            report: Arc::new(move |message| events.note(message)),
            interrupt: self.interrupt.clone(),
            warn: self.events.warnings(),
        }
    }

    /// Reports the progress of a host.
    pub fn report_host(&self, host: &str, progress: HostProgress) {
        self.events.emit(Event::Host {
            host: host.to_owned(),
            progress,
        });
    }

    /// Reports that a host has failed, and returns its failure.
    pub(crate) fn report_failure(&self, host: &str, error: HostFailureCause) -> HostFailure {
        let reason = cause_chain(&error);
        self.report_host(host, HostProgress::Failed { reason });
        HostFailure::new(host, error)
    }

    /// Returns the engine that builds images and sends them to hosts, if it answers.
    pub(super) async fn builder(&self) -> Option<Engine> {
        let engine = self.local_engine().ok()?;
        engine
            // A busy engine may be slow. Without an engine, the connection is refused at once.
            .with_timeout(Duration::from_secs(30))
            .ping()
            .await
            .logged()
            .map(|()| engine)
    }
}
