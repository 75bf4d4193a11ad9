//! Finds the engines that build for the platforms of the hosts, and the images that they have built.
//!
//! That concerns images with `x-build`, and *foreign* ones: a host cannot run what this machine builds
//! by default.

pub(crate) mod deployed;
pub(crate) mod foreign;
pub(crate) mod inputs;
pub(crate) mod sources;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use jiff::Timestamp;

use self::foreign::OwnEngine;
use super::error::DeployError;
use super::operator::Operator;
use crate::state::built_from;
use hoist_compose::{Project, Service};
use hoist_engine::context::ContextInputs;
use hoist_engine::error::cause_chain;
use hoist_engine::images::ImageProperties;
use hoist_engine::observation::{ObservedBuild, ObservedNode};
use hoist_engine::{Engine, EngineError, Engines, ImageName, Observation};
use hoist_plan::resources::builders::{self, Builder};
use hoist_plan::resources::{images, own_names, platforms};

/// Time limit for the answer of a builder.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// The builds of foreign images and of those with `x-build`, by the image's name in the Compose file.
#[derive(Clone, Default)]
pub(super) struct Builders(BTreeMap<ImageName, PlatformBuilds>);

/// The builds of one image.
#[derive(Clone)]
pub(super) struct PlatformBuilds {
    pub parts: Vec<PlatformBuild>,
    /// The id of the only build, or the name of all together. `None` while one is missing.
    pub exact: Option<ImageName>,
    /// It is no build, but the image that the pool runs from the same sources.
    pub is_deployed: bool,
}

/// The build of an image for one platform.
#[derive(Clone)]
pub(super) struct PlatformBuild {
    pub platform: String,
    /// The name on the builder. With one platform, it is that of the Compose file.
    pub name: ImageName,
    /// The builder, or the reason why there is none.
    pub engine: Result<Engine, String>,
    /// `None` if the builder has no image of this name and platform.
    pub built: Option<BuiltImage>,
    /// The hosts of this platform.
    pub hosts: Vec<String>,
    pub is_on_host: bool,
    /// Why Hoist has chosen the builder. Only a foreign image has that.
    pub reason: Option<String>,
}

#[derive(Clone)]
pub(super) struct BuiltImage {
    pub id: String,
    size: Option<u64>,
    tagged: Option<Timestamp>,
}

impl Builders {
    /// Fails if `x-build` names a Docker context that this machine does not have.
    pub(super) fn check(project: &Project, operator: &Operator) -> Result<(), DeployError> {
        for (service, name) in with_builder(project) {
            if let Builder::Context(_) = Builder::named(project, name) {
                context_engine(operator, name).map_err(|error| DeployError::NoSuchBuilder {
                    service: service.name.clone(),
                    builder: name.to_owned(),
                    source: Box::new(error),
                })?;
            }
        }
        Ok(())
    }

    /// Queries the builders. Only with `here`, the operator's engine, an image can be foreign. Makes no
    /// call if nothing is built.
    pub(super) async fn find(
        project: &Project,
        operator: &Operator,
        engines: &Engines,
        here: Option<&Engine>,
    ) -> Result<Self, DeployError> {
        Self::check(project, operator)?;
        let here = here.filter(|_| engines.manager.is_some() && deployed::built_here(project).next().is_some());
        if with_builder(project).next().is_none() && here.is_none() {
            return Ok(Self::default());
        }
        let work = async {
            let nodes = match &engines.manager {
                Some(manager) => manager.nodes().await?,
                None => Vec::new(),
            };
            let here = match here {
                Some(engine) => OwnEngine::if_needed(project, engine, &nodes).await?,
                None => None,
            };
            let search = Search {
                project,
                operator,
                engines,
                nodes: &nodes,
            };
            let named = with_builder(project).map(|(service, name)| (service, Chooser::File(name)));
            let foreign =
                (here.iter()).flat_map(|here| here.foreign.iter().map(move |one| (*one, Chooser::Hoist(here))));
            let all = Vec::from_iter(named.chain(foreign));
            try_join_all(
                all.into_iter()
                    .map(|(service, chooser)| search.builds(service, chooser)),
            )
            .await
        };
        let found = operator.unless_interrupted("builders", work).await??;
        Ok(Builders(found.into_iter().collect()))
    }

    /// Forgets the foreign images that another machine has built on a host. Their sources are unknown,
    /// so they must not spare this machine a build that it would make on its own engine.
    pub(super) fn without_builds_of_others(mut self, operator: &Operator) -> Self {
        for builds in self.0.values_mut() {
            for part in &mut builds.parts {
                let is_on_host = part.is_on_host && part.reason.is_some();
                let is_of_other =
                    |built: &mut BuiltImage| is_on_host && !built_from::is_own(operator, &part.name, &built.id);
                if part.built.take_if(is_of_other).is_some() {
                    builds.exact = None;
                }
            }
        }
        self
    }

    pub(super) fn has(&self, project: &Project, service: &Service) -> bool {
        self.0.contains_key(&images::name(project, service))
    }

    pub(super) fn with(mut self, more: Option<Builders>) -> Self {
        self.0.extend(more.into_iter().flat_map(|more| more.0));
        self
    }

    pub(super) fn of(&self, image: &ImageName) -> Option<&PlatformBuilds> {
        self.0.get(image)
    }

    /// Returns the names that the hosts must be asked for, in addition to those of the file.
    pub(super) fn own_names(&self) -> impl Iterator<Item = ImageName> {
        let exact = self.0.values().filter_map(|builds| builds.exact.clone());
        exact.filter(|name| !name.is_id())
    }

    /// Adds the builds as input for the planner. Without a pool, the only engine gets each image
    /// right after its build, so the planner needs to know nothing.
    pub(super) fn add_to(&self, project: &Project, observed: &mut Observation) {
        for (image, build) in self.all().filter(|_| !project.hosts.is_empty()) {
            // Hosts with another image store than this machine know its build only by an alias.
            let alias = observed.builds.get(&image).and_then(|known| known.exact.as_ref());
            let is_same =
                |(alias, id): (&ImageName, &ImageName)| own_names::is_of_builds(alias.as_str(), &[id.as_str()]);
            if !alias.zip(build.exact.as_ref()).is_some_and(is_same) {
                observed.builds.insert(image, build);
            }
        }
    }

    /// Returns the builds as plain data.
    pub(super) fn all(&self) -> impl Iterator<Item = (ImageName, ObservedBuild)> {
        self.0.iter().map(|(image, builds)| {
            let parts = builds.parts.iter();
            let properties = ImageProperties {
                platforms: (parts.clone().map(|part| platforms::without_variant(&part.platform))).collect(),
                size: parts.filter_map(|part| part.built.as_ref()?.size).min(),
            };
            let exact = builds.exact.clone();
            (image.clone(), ObservedBuild { exact, properties })
        })
    }
}

fn with_builder(project: &Project) -> impl Iterator<Item = (&Service, &str)> {
    let services = project.services.values();
    services.filter_map(|service| Some((service, builders::name_of(project, service)?)))
}

fn context_engine(operator: &Operator, name: &str) -> Result<Engine, EngineError> {
    let inputs = ContextInputs {
        docker_host: None,
        docker_context: Some(name.to_owned()),
        docker_config: operator.docker_config.clone(),
        docker_tls_verify: false,
        docker_cert_path: None,
    };
    let (name, endpoint) = inputs.resolve()?;
    Engine::new(name, &endpoint)
}

/// Returns the platform of an engine, such as `linux/amd64`.
pub(super) async fn platform_of(engine: &Engine) -> Result<String, EngineError> {
    let info = engine.info().await?;
    let (system, machine) = (info.os_type.unwrap_or_default(), info.architecture.unwrap_or_default());
    Ok(platforms::own(&system, &machine))
}

/// Who names the builder of an image.
#[derive(Clone, Copy)]
enum Chooser<'a> {
    File(&'a str),
    Hoist(&'a OwnEngine<'a>),
}

struct Search<'a> {
    project: &'a Project,
    operator: &'a Operator,
    engines: &'a Engines,
    nodes: &'a [ObservedNode],
}

impl Search<'_> {
    async fn builds(
        &self,
        service: &Service,
        chooser: Chooser<'_>,
    ) -> Result<(ImageName, PlatformBuilds), EngineError> {
        let (project, image) = (self.project, images::name(self.project, service));
        let only = self.engines.hosts.values().next().filter(|_| project.hosts.is_empty());
        let needed = match (only, platforms::of_service(project, service)) {
            (Some(_), Some(platform)) => [(platform.to_owned(), Vec::new())].into(),
            (Some(only), None) => [(platform_of(only).await?, Vec::new())].into(),
            (None, _) => builders::needed_platforms(project, service, self.nodes),
        };
        let is_single = needed.len() == 1;
        let parts = needed.into_iter().map(async |(platform, hosts)| {
            let name = match is_single {
                true => image.clone(),
                false => own_names::of_platform(&project.name, &image, &platform),
            };
            let (builder, shown, reason) = match chooser {
                Chooser::File(name) => (Builder::named(project, name), name, None),
                Chooser::Hoist(here) => {
                    let (builder, reason) = here.choose(project, &platform);
                    (builder, platform.as_str(), Some(reason))
                }
            };
            let is_on_host = !matches!(builder, Builder::Local | Builder::Context(_));
            let (engine, built) = match self.choose(builder, shown, &name, &platform).await {
                Ok((engine, built)) => (Ok(engine), built),
                Err(reason) => (Err(reason), None),
            };
            let built = match only {
                Some(only) => built_image(only, &name, &platform).await?,
                None => built,
            };
            Ok::<_, EngineError>(PlatformBuild {
                platform,
                name,
                engine,
                built,
                hosts,
                is_on_host,
                reason,
            })
        });
        let parts = try_join_all(parts).await?;
        let ids = parts.iter().map(|part| Some(part.built.as_ref()?.id.as_str()));
        let exact = match ids.collect::<Option<Vec<&str>>>().as_deref() {
            None | Some([]) => None,
            Some([id]) => Some(ImageName::parse(id)),
            Some(ids) => Some(own_names::of_builds(&project.name, &image, ids)),
        };
        let is_deployed = false;
        Ok((
            image,
            PlatformBuilds {
                parts,
                exact,
                is_deployed,
            },
        ))
    }

    /// Returns the engine that builds for a platform, and its image.
    ///
    /// Among several hosts, it is the first one with the latest build. A host that was down during
    /// that build therefore cannot bring back an older image.
    async fn choose(
        &self,
        builder: Builder<'_>,
        shown: &str,
        name: &ImageName,
        platform: &str,
    ) -> Result<(Engine, Option<BuiltImage>), String> {
        let candidates = match builder {
            Builder::Local => vec![self.operator.local_engine().map_err(|error| cause_chain(&error))?],
            Builder::Context(name) => vec![context_engine(self.operator, name).map_err(|error| cause_chain(&error))?],
            hosts => (hosts.hosts(self.nodes, platform).into_iter())
                .filter_map(|host| self.engines.hosts.get(host).cloned())
                .collect(),
        };
        let answers = join_all(candidates.iter().map(|engine| built_image(engine, name, platform))).await;
        let mut reason = format!("the pool has no running host for `{shown}`");
        let mut answered = Vec::new();
        for (engine, answer) in candidates.into_iter().zip(answers) {
            match answer {
                Ok(built) => answered.push((engine, built)),
                Err(error) => reason = cause_chain(&error),
            }
        }
        let builds = answered.iter().filter_map(|(_, built)| built.as_ref());
        let latest = builds.max_by_key(|built| built.tagged).map(|built| built.id.clone());
        let has_latest = |built: &Option<BuiltImage>| built.as_ref().map(|built| &built.id) == latest.as_ref();
        answered.into_iter().find(|(_, built)| has_latest(built)).ok_or(reason)
    }
}

/// Returns an engine's image of this name, if it is for this platform.
pub(super) async fn built_image(
    engine: &Engine,
    name: &ImageName,
    platform: &str,
) -> Result<Option<BuiltImage>, EngineError> {
    let engine = engine.with_timeout(ANSWER_LIMIT);
    let answers = tokio::try_join!(
        engine.image(name.as_str()),
        engine.image_properties(name),
        engine.image_tagged_at(name.as_str())
    );
    let (image, properties, tagged) = match answers {
        Err(error) if error.is_not_found() => return Ok(None),
        other => other?,
    };
    let fits = properties.platforms.is_empty() || properties.platforms.contains(&platforms::without_variant(platform));
    Ok(image.filter(|_| fits).map(|image| BuiltImage {
        id: image.id,
        size: properties.size,
        tagged: tagged.and_then(|time| time.parse().ok()),
    }))
}
