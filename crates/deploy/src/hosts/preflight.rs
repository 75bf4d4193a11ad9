//! Queries hosts and registries for the new requirements of a plan, before its first step.
//!
//! `plan::preflight::hosts` evaluates the answers. A query that fails or takes too long only skips
//! its check: the steps report the problem if there is one.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use futures_util::future::join_all;

use crate::controller_program::Programs;
use crate::error::{DeployError, LocatedError};
use crate::operator::Operator;
use crate::polling::interruptible;
use hoist_bootstrap::SshSession;
use hoist_compose::Project;
use hoist_engine::images::ImageProperties;
use hoist_engine::transfer::missing_bytes;
use hoist_engine::{Engine, Engines, Observation};
use hoist_hosts::Host;
use hoist_plan::preflight::hosts::{self, HostReport, Reports};
use hoist_plan::preflight::requirements::{RequiredImage, Requirements};
use hoist_plan::{Action, Plan, Step};

const USAGE: &str = include_str!("../../../../provision/usage.sh");
/// Time limit for each query.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// The machines that the checks query.
pub struct Preflight<'a> {
    pub operator: &'a Operator,
    pub engines: &'a Engines,
    /// The hosts of the pool. Empty without one.
    pub hosts: &'a [Host],
    /// The operator's own engine, if it answers.
    pub builder: Option<&'a Engine>,
}

impl Preflight<'_> {
    /// Checks the requirements of a plan, and returns it with notes about those that may not be
    /// met.
    ///
    /// # Errors
    ///
    /// [`DeployError::Plan`] with the requirements that are certainly not met.
    pub async fn check(&self, project: &Project, observed: &Observation, mut plan: Plan) -> Result<Plan, DeployError> {
        let needs_program = |step: &Step| match &step.action {
            Action::SettleIngress { ingress } => ingress.needs_program,
            Action::SettleController { controller } => controller.needs_program,
            _ => false,
        };
        if plan.steps.iter().any(needs_program) {
            let found = Programs::of(&self.operator.state).for_pool(observed.nodes());
            found.map_err(|error| LocatedError::all(project, vec![error.into()]))?;
        }
        // The executor reports the interruption.
        let mut reports = interruptible(&self.operator.interrupt, self.query(&plan.requirements))
            .await
            .unwrap_or_default();
        for (image, build) in observed.builds.iter().filter(|(_, build)| build.exact.is_some()) {
            reports.images.insert(image.clone(), build.properties.clone());
        }
        let notes = hosts::check(project, observed, &plan.requirements, &reports);
        plan.notes
            .extend(notes.map_err(|errors| LocatedError::all(project, errors))?);
        Ok(plan)
    }

    async fn query(&self, required: &Requirements) -> Reports {
        let hosts = required.hosts().into_iter();
        let hosts = hosts.map(|host| async move { Some((host.clone(), self.host(host, required).await?)) });
        let images: BTreeMap<_, _> = required.images.iter().map(|one| (&one.image, one)).collect();
        let images = images
            .into_values()
            .map(|one| async move { Some((one.image.clone(), self.image(one).await?)) });
        let (hosts, images) = tokio::join!(join_all(hosts), join_all(images));
        let mut reports = Reports {
            hosts: hosts.into_iter().flatten().collect(),
            images: images.into_iter().flatten().collect(),
        };
        let images = &reports.images;
        let layers = reports.hosts.iter_mut().map(|(host, report)| async move {
            for RequiredImage { image, .. } in required.images.iter().filter(|one| one.copied) {
                let size = images.get(image).and_then(|found| found.size).unwrap_or(0);
                if report.free_disk.is_some_and(|free| free < 2 * size)
                    && let (Some(from), Some(to)) = (self.builder, self.engines.hosts.get(host))
                    && let Some(bytes) = answer(missing_bytes(from, to, image)).await
                {
                    report.missing_bytes.insert(image.clone(), bytes);
                }
            }
        });
        join_all(layers).await;
        reports
    }

    async fn host(&self, name: &str, required: &Requirements) -> Option<HostReport> {
        let engine = self.engines.hosts.get(name)?;
        let mut report = HostReport::parse(&self.usage(name, engine).await.unwrap_or_default());
        if !required.ports.is_empty() {
            report.containers = answer(engine.containers(&[])).await.unwrap_or_default();
        }
        Some(report)
    }

    /// Runs the script that reports host details that the Engine API lacks.
    async fn usage(&self, name: &str, engine: &Engine) -> Option<String> {
        let host = self.hosts.iter().find(|host| host.name == name)?;
        let connecting = SshSession::connect(host, &self.operator.runtime, ANSWER_LIMIT, &|_| ());
        let (session, info) = tokio::join!(connecting, answer(engine.info()));
        let session = session.inspect_err(|reason| tracing::debug!(%reason, "skipped a preflight check"));
        let info = info.unwrap_or_default();
        let root = info.docker_root_dir.unwrap_or_default();
        let store = info.driver_status.unwrap_or_default().concat().join(" ");
        let (root, store) = (shlex::try_quote(&root).ok()?, shlex::try_quote(&store).ok()?);
        let script = format!("root={root} store={store}\n{USAGE}");
        let output = answer(
            session
                .ok()?
                .run_as_root("listing ports, routes and disk space", &script),
        )
        .await?;
        Some(output.stdout)
    }

    async fn image(&self, required: &RequiredImage) -> Option<ImageProperties> {
        if required.copied {
            return answer(self.builder?.image_properties(&required.image)).await;
        }
        let manager = self.engines.manager.as_ref()?;
        let credentials = self.operator.credentials.for_image(&required.image).await;
        answer(manager.registry_properties(&required.image, &credentials)).await
    }
}

/// Returns the result of a query if it succeeds in time.
async fn answer<T>(query: impl Future<Output = Result<T, impl Display>>) -> Option<T> {
    let reason = match tokio::time::timeout(ANSWER_LIMIT, query).await {
        Ok(Ok(answer)) => return Some(answer),
        Ok(Err(error)) => error.to_string(),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::debug!(reason, "skipped a preflight check");
    None
}
