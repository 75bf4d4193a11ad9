//! Keeps an environment from changing a shared pool, and from using the data or ports of another environment.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::try_join_all;

use super::Run;
use super::planner::HostUse;
use crate::error::DeployError;
use crate::pool::{self, PoolSurvey};
use crate::session::Session;
use hoist_compose::Project;
use hoist_engine::jobs::Definition;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Observation, labels};
use hoist_plan::data::siblings::{self, Usage};
use hoist_plan::ingress::ClaimedRoute;
use hoist_plan::preflight::sibling_ports;
use hoist_plan::{Intent, Note, Plan};

const CHANGE_HOSTS: &str = "an environment leaves the hosts of a shared pool alone; `hoist hosts up` changes them";

impl Run<'_> {
    /// Returns the project as a guest of its pool, unless it has that to itself.
    pub(super) async fn as_guest(&self, survey: Option<&PoolSurvey>) -> Result<Option<Arc<Project>>, DeployError> {
        let (project, events) = (&*self.file, &self.operator.events);
        let Some((survey, intent)) = survey
            .zip(self.description.intent)
            .filter(|_| project.environment.may_be_guest())
        else {
            return Ok(None);
        };
        if intent.has(|options| options.rejoin) || survey.engines.manager.is_none() && !survey.may_have_a_cluster() {
            return Ok(None);
        }
        let Some(manager) = &survey.engines.manager else {
            events.add_to_error(CHANGE_HOSTS.to_owned());
            return Err(survey.not_ready(project));
        };
        let (services, users) = pool::users::of(manager).await?;
        check_not_production(project, &users)?;
        if users.iter().all(|name| *name == project.name) {
            return Ok(None);
        }
        if matches!(self.description.hosts, HostUse::AsInFile(_)) && !survey.is_settled(true) {
            events.warn_with(
                format!("the hosts of pool `{}` differ from the files", project.pool.name),
                CHANGE_HOSTS,
            );
        }
        Ok(Some(Arc::new(guest(project, &services))))
    }
}

/// The loader cannot tell where production runs if it is an environment too, or gets its pool from a variable.
fn check_not_production(project: &Project, users: &BTreeSet<String>) -> Result<(), DeployError> {
    let (base, pool) = (&project.environment.base, &project.pool.name);
    let is_guarded = project
        .environment
        .preview
        .as_ref()
        .is_some_and(|own| !own.may_share_pool);
    match [base.clone(), format!("{base}-production")]
        .iter()
        .find(|name| is_guarded && users.contains(*name))
    {
        None => Ok(()),
        Some(name) => Err(DeployError::Environment {
            message: format!("a preview would be root on pool `{pool}`, which has project `{name}`"),
            hint: "give the previews other hosts, or add `x-preview: {share_pool: true}` to the project's own file"
                .to_owned(),
        }),
    }
}

/// Fails if a command would deploy a preview that cannot expire, or another project under the record of one.
pub(super) fn check_preview(project: &Project, observed: &Observation, plan: &Plan) -> Result<(), DeployError> {
    let (name, record) = (
        &project.name,
        plan.preview.as_ref().or(observed.unattended.preview(&project.name)),
    );
    let (message, hint) = match (&project.environment.preview, record) {
        (Some(_), None) => (
            format!("the preview `{name}` does not exist"),
            "run `hoist up` first".to_owned(),
        ),
        (None, Some(_)) => (
            format!("project `{name}` is a preview, and goes with all its data when it expires"),
            "use another name, or first remove it with its data: `hoist down --volumes --remove-orphans`".to_owned(),
        ),
        _ => return Ok(()),
    };
    Err(DeployError::Environment { message, hint })
}

/// Routes and jobs carry some settings of the pool. Those of a guest carry none that the pool lacks.
fn guest(project: &Project, services: &[ObservedService]) -> Project {
    let mut guest = project.clone();
    guest.environment.is_guest = true;
    let routes = Vec::from_iter(
        services
            .iter()
            .flat_map(|own| ClaimedRoute::of_spec(&own.spec))
            .map(|own| own.options),
    );
    let own = &mut guest.pool.ingress;
    if project.environment.inherits("ingress") && !routes.is_empty() {
        own.trusted_proxies.retain(|proxy| {
            routes
                .iter()
                .any(|route| route.trusted_proxies.contains(&proxy.to_string()))
        });
        own.proxy_protocol &= !own.trusted_proxies.is_empty() && routes.iter().any(|route| route.proxy_protocol);
    }
    if project.environment.inherits("controller") && services.iter().any(|own| own.name == hoist_plan::controller::NAME)
    {
        let of_jobs = services.iter().filter_map(|own| Definition::of(own)?.controller_image);
        let in_use = BTreeSet::from_iter(
            routes
                .into_iter()
                .filter_map(|route| route.controller_image)
                .chain(of_jobs),
        );
        own.controller_image = own
            .controller_image
            .take()
            .filter(|image| in_use.contains(image))
            .or(in_use.into_iter().next());
    }
    guest
}

/// Names the environment of a plan.
pub(super) fn note(project: &Project) -> Option<Note> {
    let place = (!project.hosts.is_empty()).then(|| format!(" on pool `{}`", project.pool.name));
    let name = project.environment.name.as_ref()?;
    Some(Note::of(format!(
        "environment `{name}` is project `{}`{}",
        project.name,
        place.unwrap_or_default()
    )))
}

/// Fails if the command would begin to share data or a port with another environment.
pub(super) async fn check_sharing(
    session: &Session,
    observed: &Observation,
    intent: &Intent,
) -> Result<(), DeployError> {
    let (project, engines) = (&*session.project, &session.pool.engines);
    let wanted = siblings::fixed_mounts(project, intent);
    let mut ports = sibling_ports::wanted(project, intent);
    // A one-off container publishes no port of its service, unless it is asked to.
    ports.retain(|_| !intent.has(|options| options.one_off.is_some()));
    if wanted.is_empty() && ports.is_empty() {
        return Ok(());
    }
    let hosts = engines
        .hosts
        .values()
        .filter(|host| observed.images.contains_key(&host.name));
    let containers = try_join_all(hosts.map(|host| host.containers(&[labels::PROJECT])))
        .await?
        .concat();
    let records = match &engines.manager {
        Some(manager) if !wanted.is_empty() => manager.data_records(None).await?,
        _ => Vec::new(),
    };
    let of_data = Usage::all(observed, &containers, &records).conflict(project, &wanted);
    match of_data.or_else(|| sibling_ports::conflict(project, &ports, observed, &containers)) {
        None => Ok(()),
        Some((message, hint)) => Err(DeployError::Environment { message, hint }),
    }
}
