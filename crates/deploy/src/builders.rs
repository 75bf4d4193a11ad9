//! Finds the engines that `x-build` names, and the images that they have built.

pub(crate) mod deployed;
pub(crate) mod inputs;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use jiff::Timestamp;

use super::error::DeployError;
use super::operator::Operator;
use hoist_compose::{Project, Service};
use hoist_engine::context::ContextInputs;
use hoist_engine::error::cause_chain;
use hoist_engine::images::ImageProperties;
use hoist_engine::observation::{ObservedBuild, ObservedNode};
use hoist_engine::{Engine, EngineError, Engines, ImageName};
use hoist_plan::resources::builders::{self, Builder};
use hoist_plan::resources::{images, own_names, platforms};

/// Time limit for the answer of a builder.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// The builds of the images with `x-build`, by the image's name in the Compose file.
#[derive(Clone, Default)]
pub(super) struct Builders(BTreeMap<ImageName, PlatformBuilds>);

/// The builds of one image.
#[derive(Clone)]
pub(super) struct PlatformBuilds {
    pub parts: Vec<PlatformBuild>,
    /// The id of the only build, or the name of all together. `None` while one is missing.
    pub exact: Option<ImageName>,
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

    /// Queries the builders. Makes no call if no service has `x-build`.
    pub(super) async fn find(project: &Project, operator: &Operator, engines: &Engines) -> Result<Self, DeployError> {
        Self::check(project, operator)?;
        let services: Vec<(&Service, &str)> = with_builder(project).collect();
        if services.is_empty() {
            return Ok(Self::default());
        }
        let nodes = match &engines.manager {
            Some(manager) => manager.nodes().await?,
            None => Vec::new(),
        };
        let search = Search {
            project,
            operator,
            engines,
            nodes: &nodes,
        };
        let found = services.into_iter().map(async |(service, name)| {
            Ok::<_, EngineError>((images::name(project, service), search.builds(service, name).await?))
        });
        let found = operator.unless_interrupted("builders", try_join_all(found)).await??;
        Ok(Builders(found.into_iter().collect()))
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

    /// Returns the builds as input for the planner. Without a pool, the only engine gets each image
    /// right after its build, so the planner needs to know nothing.
    pub(super) fn observed(&self, project: &Project) -> BTreeMap<ImageName, ObservedBuild> {
        self.all().filter(|_| !project.hosts.is_empty()).collect()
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

struct Search<'a> {
    project: &'a Project,
    operator: &'a Operator,
    engines: &'a Engines,
    nodes: &'a [ObservedNode],
}

impl Search<'_> {
    async fn builds(&self, service: &Service, builder: &str) -> Result<PlatformBuilds, EngineError> {
        let (project, image) = (self.project, images::name(self.project, service));
        let only = self.engines.hosts.values().next().filter(|_| project.hosts.is_empty());
        let needed = match (only, &service.platform) {
            (Some(_), Some(platform)) => [(platform.clone(), Vec::new())].into(),
            (Some(only), None) => [(platform_of(only).await?, Vec::new())].into(),
            (None, _) => builders::needed_platforms(project, service, self.nodes),
        };
        let is_single = needed.len() == 1;
        let parts = needed.into_iter().map(async |(platform, hosts)| {
            let name = match is_single {
                true => image.clone(),
                false => own_names::of_platform(&project.name, &image, &platform),
            };
            let (engine, built) = match self.choose(builder, &name, &platform).await {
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
            })
        });
        let parts = try_join_all(parts).await?;
        let ids = parts.iter().map(|part| Some(part.built.as_ref()?.id.as_str()));
        let exact = match ids.collect::<Option<Vec<&str>>>().as_deref() {
            None | Some([]) => None,
            Some([id]) => Some(ImageName::parse(id)),
            Some(ids) => Some(own_names::of_builds(&project.name, &image, ids)),
        };
        Ok(PlatformBuilds { parts, exact })
    }

    /// Returns the engine that builds for a platform, and its image.
    ///
    /// Among several hosts, it is the first one with the latest build. A host that was down during
    /// that build therefore cannot bring back an older image.
    async fn choose(
        &self,
        builder: &str,
        name: &ImageName,
        platform: &str,
    ) -> Result<(Engine, Option<BuiltImage>), String> {
        let candidates = match Builder::named(self.project, builder) {
            Builder::Local => vec![self.operator.local_engine().map_err(|error| cause_chain(&error))?],
            Builder::Context(name) => vec![context_engine(self.operator, name).map_err(|error| cause_chain(&error))?],
            hosts => (hosts.hosts(self.nodes, platform).into_iter())
                .filter_map(|host| self.engines.hosts.get(host).cloned())
                .collect(),
        };
        let answers = join_all(candidates.iter().map(|engine| built_image(engine, name, platform))).await;
        let mut reason = format!("the pool has no running host for `{builder}`");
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
