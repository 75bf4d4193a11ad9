//! Runs `promote`: deploys a file with the images that another environment runs.

mod builds;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;

use super::up::FromFile;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{self, Command, Locking};
use crate::pool::{self, Pool};
use crate::session::{Session, until_hosts_answer};
use crate::state::revisions::{self, Revisions};
use crate::steps::images::promotion::{self, PromotedImage, Promotion};
use hoist_base::git::Commit;
use hoist_compose::Project;
use hoist_engine::{ImageName, Observation, observe};
use hoist_plan::operations::revision::{self, AppliedService};
use hoist_plan::resources::images::{self, ImageOptions};
use hoist_plan::{Intent, Note, Plan, UpOptions};

/// A promotion whose images are chosen, so that the plan and the change have the same ones.
pub struct Promote {
    images: Promotion,
    intent: Intent,
    words: String,
    notes: Vec<String>,
    /// Names the images that the files of TO would build otherwise, and whether TO runs each already.
    other_builds: Vec<(String, bool)>,
    /// The commit that the images were built from.
    commit: Option<Commit>,
    /// Keeps the connections to the hosts that have the images.
    source: Pool,
}

/// Returns the command that deploys an environment, whichever one the present command is for.
fn up_of(project: &Project) -> String {
    format!("hoist --env {} up", project.environment.name.as_deref().unwrap_or("''"))
}

impl Promote {
    /// Reads what `from` runs, and matches it with the services of `to`.
    ///
    /// # Errors
    ///
    /// Also if `to` would get an image that its own files build otherwise.
    pub fn prepare<'a>(
        from: &'a Project,
        to: &'a Project,
        operator: &'a Operator,
        older_commit: bool,
    ) -> LocalBoxFuture<'a, Result<Promote, DeployError>> {
        Box::pin(async move {
            let refuse = |what: &str| DeployError::Environment {
                message: format!("project `{}` {what}", from.name),
                hint: format!("run `{}` first", up_of(from)),
            };
            let source = match pool::reached(from, operator).await {
                Err(DeployError::NoHosts { .. }) => return Err(refuse("is not deployed")),
                reached => reached?,
            };
            let observed =
                until_hosts_answer(&source.engines, || observe(&source.engines, &from.name, &[], None)).await?;
            let last = Revisions::of(&from.name, operator, &source.engines)
                .last(&observed)
                .await?;
            let last = last.ok_or_else(|| refuse("is not deployed"))?;
            if let Some(service) = revision::unrecorded(&observed, &last.applied.services).first() {
                return Err(refuse(&format!(
                    "has a change of `{service}` that has failed or still runs"
                )));
            }
            let images = ImageOptions {
                no_build: true,
                ..ImageOptions::default()
            };
            let mut own = Promote {
                images: Promotion::default(),
                intent: Intent::Apply(UpOptions {
                    images,
                    older_commit,
                    ..UpOptions::default()
                }),
                words: format!("promote (images of {}, revision {})", from.name, last.number),
                notes: vec![format!(
                    "the images are those of revision {} of `{}`",
                    last.number, from.name
                )],
                other_builds: Vec::new(),
                commit: last.commit.clone(),
                source,
            };
            // The pipeline may still repair a pool that does not answer.
            let (present, failure) = match last_services(to, operator).await {
                Ok(present) => (present, None),
                Err(error) => (Services::new(), Some(error)),
            };
            own.choose(&revisions::load(from, &last)?, &last.applied.services, to, &present)
                .await
                .map_err(|what| refuse(&what))?;
            // Unlike `load`, this keeps the builds. Their paths are those of the machine that has deployed them.
            let mut deployed = revisions::of_text(from, last.applied.project.clone(), last.number)?;
            deployed.directory = last.directory.clone().into();
            own.compare_builds(&deployed, to, &present);
            own.check_builds(false)?;
            own.keep_others(from, to, &present)
                .map_err(|missing| failure.unwrap_or(missing))?;
            Ok(own)
        })
    }

    /// Takes the images of the services that both have. The error continues the name of `from`.
    async fn choose(
        &mut self,
        from: &Project,
        running: &Services,
        to: &Project,
        present: &Services,
    ) -> Result<(), String> {
        for (service, wanted) in &to.services {
            let Some(other) = from.services.get(service) else {
                continue;
            };
            let (name, other_name) = (images::name(to, wanted), images::name(from, other));
            // Staging may have a stand-in, such as a mail server that sends nothing, or try a newer database.
            if images::source(to, wanted).build.is_none() && name != other_name {
                continue;
            }
            let exact = match (image_of(running, service), self.images.0.get(&name)) {
                (Some(exact), Some(first)) if first.exact != exact && !self.is_same(&exact, &first.exact).await => {
                    return Err(format!(
                        "runs other images in `{}` and `{service}`, which share `{name}`",
                        first.service
                    ));
                }
                (_, Some(_)) => continue,
                // On one engine, nothing runs for a job.
                (exact, None) => exact.unwrap_or(other_name),
            };
            let mut sources = promotion::sources(&self.source.engines, &exact).await;
            if sources.is_empty() && images::is_in_no_registry(&exact) {
                return Err(format!("has no host that answers with the image of `{service}`"));
            }
            sources.retain(|_, _| image_of(present, service).as_ref() != Some(&exact));
            self.images.0.insert(
                name,
                PromotedImage {
                    exact,
                    service: service.clone(),
                    sources,
                },
            );
        }
        Ok(())
    }

    /// Finds the chosen images that `to` would build otherwise.
    fn compare_builds(&mut self, from: &Project, to: &Project, present: &Services) {
        for PromotedImage { exact, service, .. } in self.images.0.values() {
            let differences = builds::differences((from, &from.services[service]), (to, &to.services[service]));
            if !differences.is_empty() {
                let message = format!(
                    "the image of `{service}` is built for `{}`, and differs from a build for `{}` in {}",
                    from.name,
                    to.name,
                    differences.join(", ")
                );
                let runs_already = image_of(present, service).as_ref() == Some(exact);
                self.other_builds.push((message, runs_already));
            }
        }
    }

    /// Containers and Swarm services have other names for one image.
    async fn is_same(&self, one: &ImageName, other: &ImageName) -> bool {
        for (host, id) in promotion::sources(&self.source.engines, one).await.into_values() {
            if matches!(host.image(other.as_str()).await, Ok(Some(found)) if found.id == id) {
                return true;
            }
        }
        false
    }

    /// Names the other services. Those with a build keep their image, so that none of this machine slips in.
    fn keep_others(&mut self, from: &Project, to: &Project, present: &Services) -> Result<(), DeployError> {
        for (service, wanted) in &to.services {
            let name = images::name(to, wanted);
            if self.images.0.contains_key(&name) {
                continue;
            }
            let missing = format!("`{}` does not run the image of `{service}`", from.name);
            if wanted.build.is_some() {
                let exact = image_of(present, service).ok_or_else(|| DeployError::Environment {
                    message: format!("{missing}, and `promote` builds nothing"),
                    hint: format!(
                        "run `{} {service}` or `{} --no-deps {service}` first",
                        up_of(from),
                        up_of(to)
                    ),
                })?;
                self.images.0.insert(
                    name,
                    PromotedImage {
                        exact,
                        service: service.clone(),
                        sources: [].into(),
                    },
                );
            }
            self.notes.push(format!("{missing}, so that is not promoted"));
        }
        Ok(())
    }

    /// Fails if an image has other build settings than the files of TO. One that TO runs already counts only with
    /// `is_strict`.
    pub fn check_builds(&self, is_strict: bool) -> Result<(), DeployError> {
        let counted = self
            .other_builds
            .iter()
            .filter(|(_, runs_already)| is_strict || !runs_already);
        let all: Vec<&str> = counted.map(|(message, _)| message.as_str()).collect();
        if all.is_empty() {
            return Ok(());
        }
        Err(DeployError::Environment {
            message: all.join("; "),
            hint: "give both environments the same `build` and pass what differs in `environment`, or build for each \
                   with its own `hoist up`"
                .to_owned(),
        })
    }

    /// Returns what [`Self::run`] would do.
    pub fn dry_run<'a>(
        &'a self,
        to: &'a Project,
        operator: &'a Operator,
    ) -> LocalBoxFuture<'a, Result<Plan, DeployError>> {
        Box::pin(async move {
            let mut plan = pipeline::dry_run::<()>(&self.at_its_commit(to), operator, self)
                .await?
                .plan;
            let builds = self.other_builds.iter().map(|(message, _)| message);
            plan.notes
                .extend(self.notes.iter().chain(builds).cloned().map(Note::of));
            Ok(plan)
        })
    }

    pub fn run<'a>(
        &'a self,
        to: &'a Arc<Project>,
        operator: &'a Operator,
    ) -> LocalBoxFuture<'a, Result<(), DeployError>> {
        Box::pin(async move {
            let to = Arc::new(self.at_its_commit(to));
            Command::new(&to, operator, Some("promote"), &self.words)
                .change(self)
                .await
        })
    }

    fn at_its_commit(&self, to: &Project) -> Project {
        Project {
            commit: self.commit.clone(),
            ..to.clone()
        }
    }

    fn up(&self) -> FromFile<'_> {
        FromFile {
            intent: &self.intent,
            contents: None,
            words: &self.words,
        }
    }
}

type Services = BTreeMap<String, AppliedService>;

async fn last_services(project: &Project, operator: &Operator) -> Result<Services, DeployError> {
    let pool = match pool::reached(project, &operator.quiet()).await {
        Err(DeployError::NoHosts { .. }) => return Ok(Services::new()),
        reached => reached?,
    };
    let mut all = Revisions::of(&project.name, operator, &pool.engines).all().await?;
    Ok(all.pop().map(|last| last.applied.services).unwrap_or_default())
}

fn image_of(services: &Services, name: &str) -> Option<ImageName> {
    services.get(name)?.image.as_deref().map(ImageName::parse)
}

impl Planner for Promote {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description {
            locking: Locking::First,
            promotion: Some(&self.images),
            ..self.up().description(project)?
        })
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(std::future::ready(self.up().change(session, observed)))
    }
}
