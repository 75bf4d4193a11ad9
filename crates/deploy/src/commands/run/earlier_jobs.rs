//! Runs the jobs that a job of `hoist run` depends on, one after another and each to its end.

use std::sync::Arc;

use futures_util::future::LocalBoxFuture;

use crate::commands::jobs::ScheduledJob;
use crate::error::{DeployError, LocatedError, UnattendedError};
use crate::operator::Operator;
use crate::steps::one_off;
use hoist_compose::{Project, Service};
use hoist_engine::jobs::exit_text;
use hoist_plan::resources::images::ImageOptions;
use hoist_plan::{UpOptions, order};

/// The jobs that run before a service or job. Their output goes only to their logs.
pub struct EarlierJobs<'a> {
    project: &'a Arc<Project>,
    dependent: &'a str,
    jobs: Vec<&'a Service>,
}

fn required_by(service: &Service) -> Vec<&str> {
    let required = service.depends_on.iter().filter(|(_, own)| own.required);
    required.map(|(name, _)| name.as_str()).collect()
}

impl<'a> EarlierJobs<'a> {
    /// Finds them in the file.
    ///
    /// # Errors
    ///
    /// `dependent` or one of them has `manual: false`.
    pub fn of(project: &'a Arc<Project>, dependent: &'a str, no_deps: bool) -> Result<Self, DeployError> {
        let jobs = hoist_plan::jobs::before_run(project, dependent, no_deps)
            .map_err(|error| LocatedError::all(project, vec![error]))?;
        Ok(EarlierJobs {
            project,
            dependent,
            jobs,
        })
    }

    /// Returns their names in the order of their runs.
    pub fn names(&self) -> Vec<&str> {
        self.jobs.iter().map(|job| job.name.as_str()).collect()
    }

    /// Runs them. `remove`: whether the containers of those that succeed are removed.
    ///
    /// # Errors
    ///
    /// A job does not start, or a required one fails.
    pub fn run(
        &'a self,
        images: ImageOptions,
        remove: bool,
        operator: &'a Operator,
    ) -> LocalBoxFuture<'a, Result<(), DeployError>> {
        Box::pin(async move {
            let required = order::reachable(self.project, &[self.dependent], &required_by);
            let mut failed = Vec::new();
            for job in &self.jobs {
                let failure = match required_by(job).into_iter().find(|name| failed.contains(name)) {
                    Some(name) => Some(format!("it needs `{name}`")),
                    None => self.run_one(&job.name, images, remove, operator).await?,
                };
                let Some(reason) = failure else { continue };
                let error = UnattendedError::RunFailed {
                    job: job.name.clone(),
                    reason,
                };
                if required.iter().any(|other| other.name == job.name) {
                    return Err(error.into());
                }
                operator.events.warn(format!("optional {error}"));
                failed.push(&job.name);
            }
            Ok(())
        })
    }

    /// Returns why the run has failed.
    async fn run_one(
        &self,
        name: &str,
        images: ImageOptions,
        remove: bool,
        operator: &Operator,
    ) -> Result<Option<String>, DeployError> {
        if let Some(job) = ScheduledJob::find(self.project, name, operator).await? {
            let started = job.start(format!("run {name}"), operator).await?;
            return Ok(job.follow(started, operator, drop).await?.error());
        }
        let one_off = one_off::unattended(name);
        let mut project = Project::clone(self.project);
        one_off.adapt(&mut project);
        let options = UpOptions {
            images,
            services: vec![name.to_owned()],
            detach: true,
            ignore_orphans: true,
            one_off: Some(Box::new(one_off)),
            ..UpOptions::default()
        };
        let container = super::create(&Arc::new(project), operator, &options).await?;
        let code = container.run_to_end().await?;
        if code == 0 && remove {
            container.remove().await?;
        }
        Ok((code != 0).then(|| exit_text(code)))
    }
}
