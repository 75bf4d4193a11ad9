//! Defines the change that a command requests from the planner.

use std::collections::{BTreeMap, BTreeSet};

use super::data::DataSource;
use super::one_off::OneOff;
use super::operations::in_service::InService;
use super::operations::revision::going_back::Reloads;
use super::order;
use super::replacement::{self, Replacement};
use super::resources::images::ImageOptions;
use super::running_service::RunningService;
use hoist_compose::model::{Project, Service};
use hoist_engine::{ImageName, Observation};

/// The change that a command asks for, with the options that this command has.
#[derive(Debug, Clone)]
pub enum Intent {
    /// `up`: run the services as the Compose file defines them.
    Apply(UpOptions),
    /// `scale`: change only the numbers of replicas.
    Scale {
        /// Number of replicas by service name.
        replicas: BTreeMap<String, u64>,
        /// Do not start dependencies.
        no_deps: bool,
    },
    /// `rollback --to`: run a revision, and remove services that it does not have.
    Restore {
        /// Number of replicas by service name.
        replicas: BTreeMap<String, u64>,
        /// Exact image by service name. Overrides the image names of the file.
        images: BTreeMap<String, ImageName>,
        /// Leave all other services as they are. Empty: restore all.
        only: BTreeSet<String>,
        reloads: Reloads,
    },
    /// `upgrade OLD NEW`: run this many replicas of the new service.
    Replace {
        replacement: Replacement,
        replicas: u64,
        /// Services that must start first.
        dependencies: Vec<String>,
        /// Query the registry again for the image.
        pull: bool,
    },
    /// `rebalance`, `volumes move`: run containers on other hosts.
    Move {
        /// The new host by service name and container number.
        containers: BTreeMap<(String, u64), String>,
        /// The new host of volumes, by volume key. Overrides the observed one.
        volumes: BTreeMap<String, String>,
    },
}

/// Options of `up`.
#[derive(Debug, Clone, Default)]
pub struct UpOptions {
    pub images: ImageOptions,
    /// Only these services and their dependencies. Empty: all services.
    pub services: Vec<String>,
    /// Do not change the dependencies of the selected services.
    pub no_deps: bool,
    /// On one engine: return when the containers are started. Waits only for the conditions of
    /// `depends_on`, and for updates with `update_config`.
    pub detach: bool,
    /// Create containers and services without starting them.
    pub no_start: bool,
    /// Keep existing containers and services, even if the Compose file has changed.
    pub no_recreate: bool,
    /// `--scale SERVICE=N`.
    pub scale: BTreeMap<String, u64>,
    /// Replace the replicas of `services` (if empty: of all services) even if nothing differs.
    pub force_recreate: bool,
    /// Replace the replicas of the dependencies of `services` even if nothing differs.
    pub recreate_dependencies: bool,
    /// `-t`: how long containers may take to stop. Overrides `stop_grace_period`.
    pub stop_timeout: Option<std::time::Duration>,
    /// Also create the networks and volumes that no selected service uses.
    pub all_resources: bool,
    /// Do not mention or remove services that are no longer in the Compose file.
    pub ignore_orphans: bool,
    /// `--remove-orphans=false`: also keep those that the same files have deployed.
    pub keep_orphans: bool,
    /// The command itself has chosen the project's name, so the data under other names is not meant.
    pub is_second_project: bool,
    /// `-V`: give replaced containers new anonymous volumes and remove the old ones.
    pub renew_volumes: bool,
    /// Delete volumes that differ from the Compose file, with their data, and create them again.
    pub recreate_volumes: bool,
    /// Volumes and paths that may start without their former data, by key or name.
    pub start_empty: Vec<String>,
    /// Deploy a commit although a later one runs.
    pub older_commit: bool,
    /// Remove services that are no longer in the Compose file.
    pub remove_orphans: bool,
    /// Replace hosts whose definition in the Compose file has changed.
    pub replace_hosts: bool,
    /// Restart all engines at once if a host update requires a restart.
    pub all_at_once: bool,
    /// Hosts that cannot return to the cluster leave it and join it again.
    pub rejoin: bool,
    /// `run`: plan this container, and leave the replicas of its service as they are.
    pub one_off: Option<Box<OneOff>>,
    /// Options of an upgrade in place, which the operator confirms or rolls back later.
    pub in_service: Option<InService>,
    /// `--strict`: an attribute that an engine ignores or alters is an error, not a warning.
    pub strict: bool,
    /// The plan also has the values that stand in no Compose file, unless they seem secret.
    pub show_values: bool,
    /// Also show the attributes that an engine did not apply when it created a container. Such a
    /// plan is not executed, because a new container would have the same differences.
    pub read_back: bool,
}

impl From<&UpOptions> for Intent {
    fn from(options: &UpOptions) -> Self {
        Intent::Apply(options.clone())
    }
}

impl Intent {
    /// Returns the names of the selected services. Empty: all services.
    pub fn named(&self) -> Vec<&str> {
        match self {
            Intent::Apply(options) => options.services.iter().map(String::as_str).collect(),
            Intent::Scale { replicas, .. } => replicas.keys().map(String::as_str).collect(),
            Intent::Restore { only, .. } => only.iter().map(String::as_str).collect(),
            Intent::Replace {
                replacement,
                dependencies,
                ..
            } => [&replacement.new]
                .into_iter()
                .chain(dependencies)
                .map(String::as_str)
                .collect(),
            Intent::Move { containers, .. } => containers.keys().map(|(service, _)| service.as_str()).collect(),
        }
    }

    /// Returns the container that `run` asks for.
    pub fn one_off(&self) -> Option<&OneOff> {
        self.up()?.one_off.as_deref()
    }

    /// Returns whether the replicas of a service are selected, by name or as a dependency. `run`
    /// selects no job, because deploying one would start its schedule.
    pub fn selects(&self, project: &Project, service: &Service) -> bool {
        let is_dependency = |one_off: &OneOff| one_off.service != service.name && service.job.is_none();
        self.involves(project, service) && self.one_off().is_none_or(is_dependency)
    }

    /// Returns whether a service is selected or gets a one-off container.
    pub fn involves(&self, project: &Project, service: &Service) -> bool {
        let mut wanted = self.named();
        if wanted.is_empty() {
            return true;
        }
        let with_dependencies = match self {
            Intent::Apply(UpOptions { no_deps, .. }) | Intent::Scale { no_deps, .. } => !no_deps,
            Intent::Restore { .. } | Intent::Replace { .. } | Intent::Move { .. } => false,
        };
        let mut next = 0;
        while with_dependencies && next < wanted.len() {
            if let Some(service) = project.services.get(wanted[next]) {
                for dependency in order::dependencies(service) {
                    if !wanted.contains(&dependency) {
                        wanted.push(dependency);
                    }
                }
            }
            next += 1;
        }
        wanted.contains(&service.name.as_str())
    }

    /// Returns whether an attribute that an engine ignores or alters is an error.
    pub fn is_strict(&self) -> bool {
        self.up().is_some_and(|options| options.strict)
    }

    /// Returns the number of replicas that the operator asks for.
    pub fn replicas(&self, service: &str) -> Option<u64> {
        match self {
            Intent::Apply(UpOptions { scale: replicas, .. })
            | Intent::Scale { replicas, .. }
            | Intent::Restore { replicas, .. } => replicas.get(service).copied(),
            Intent::Replace {
                replacement, replicas, ..
            } => (replacement.new == service).then_some(*replicas),
            Intent::Move { .. } => None,
        }
    }

    /// Returns the number of replicas of a selected service after the command. `running`: the
    /// number that it is set to now.
    pub(super) fn replicas_after(&self, service: &Service, running: Option<u64>, observed: &Observation) -> u64 {
        let requested = self.replicas(&service.name);
        if self.keeps_definitions() && self.up().is_none() {
            return requested.or(running).or(service.deploy.replicas).unwrap_or(1);
        }
        // A service with 0 replicas was stopped by hand or by an upgrade. `up` starts it again.
        let running = running.filter(|running| *running > 0);
        let requested = requested.or(running.filter(|_| self.keeps_definitions() && self.one_off().is_some()));
        let before = || replacement::replicas_before(observed, &service.name);
        let asked = requested.or(service.deploy.replicas).or(running).or_else(before);
        asked.unwrap_or(1)
    }

    /// Returns whether running services keep their definition, even if the Compose file has
    /// changed.
    pub fn keeps_definitions(&self) -> bool {
        matches!(self, Intent::Scale { .. } | Intent::Move { .. }) || self.has(|options| options.no_recreate)
    }

    /// Returns whether this is an `up` that replaces what differs from the files and from their sources.
    pub fn deploys_sources(&self) -> bool {
        self.has(|options| !options.no_recreate && options.one_off.is_none())
    }

    /// Returns whether a failure on a pool restores the services that the command has changed.
    pub fn goes_back(&self) -> bool {
        self.deploys_sources() && self.has(|options| options.in_service.is_none() && !options.no_start)
    }

    /// Returns whether the command gives a service the definition of the file.
    pub fn redefines(&self, project: &Project, service: &Service, observed: &Observation) -> bool {
        let keeps_its_own = self.keeps_definitions() && RunningService::of(observed, &service.name).exists();
        self.selects(project, service) && !keeps_its_own
    }

    /// Returns the words of `--start-empty`.
    pub fn start_empty(&self) -> &[String] {
        self.up().map_or(&[], |options| &options.start_empty)
    }

    /// Returns whether the operator lets a volume or path start without its former data.
    pub fn gives_up(&self, source: &DataSource) -> bool {
        self.start_empty().iter().any(|word| source.is_called(word))
    }

    /// Returns whether the services that have left the files are removed without `--remove-orphans`.
    pub fn removes_departed(&self) -> bool {
        self.has(|options| {
            !(options.ignore_orphans || options.keep_orphans || options.no_recreate || options.no_start)
                && options.one_off.is_none()
        })
    }

    /// Returns which images are built or pulled again.
    pub fn images(&self) -> ImageOptions {
        match self {
            Intent::Apply(options) => options.images,
            Intent::Replace { pull, .. } => ImageOptions {
                pull: *pull,
                ..ImageOptions::default()
            },
            Intent::Scale { .. } | Intent::Restore { .. } | Intent::Move { .. } => ImageOptions::default(),
        }
    }

    /// Returns the same intent after all images have been built.
    pub fn with_built_images(&self) -> Intent {
        let mut built = self.clone();
        if let Intent::Apply(options) = &mut built {
            options.images.no_build = true;
        }
        built
    }

    /// Returns whether services are removed that are no longer in the Compose file.
    pub fn removes_orphans(&self) -> bool {
        match self {
            Intent::Apply(options) => options.remove_orphans,
            Intent::Restore { .. } => true,
            Intent::Scale { .. } | Intent::Replace { .. } | Intent::Move { .. } => false,
        }
    }

    /// Returns the exact image that a service must run.
    pub fn exact_image(&self, service: &str) -> Option<&ImageName> {
        self.exact_images()?.get(service)
    }

    /// Returns the exact images that services must run, by service name.
    pub fn exact_images(&self) -> Option<&BTreeMap<String, ImageName>> {
        match self {
            Intent::Restore { images, .. } => Some(images),
            _ => None,
        }
    }

    /// Returns the entry of a service in [`Reloads`].
    pub(super) fn reload(&self, service: &str) -> Option<&Option<String>> {
        match self {
            Intent::Restore { reloads, .. } => reloads.get(service),
            _ => None,
        }
    }

    /// Returns the options of `up`.
    pub fn up(&self) -> Option<&UpOptions> {
        match self {
            Intent::Apply(options) => Some(options),
            _ => None,
        }
    }

    /// Returns whether this is an `up` with an option.
    pub fn has(&self, option: fn(&UpOptions) -> bool) -> bool {
        self.up().is_some_and(option)
    }

    /// Returns whether the command is for one engine and does not wait until services are up.
    pub fn detaches(&self, observed: &Observation) -> bool {
        !observed.target().is_cluster() && self.has(|options| options.detach || options.no_start)
    }

    /// Returns the options of an upgrade in place.
    pub fn in_service(&self) -> Option<&InService> {
        self.up()?.in_service.as_ref()
    }

    /// Returns whether all replicas of a service are to be replaced even if nothing differs.
    pub(super) fn replaces_all(&self, service: &str) -> bool {
        self.up().is_some_and(|options| {
            let named = options.services.is_empty() || options.services.iter().any(|named| named == service);
            match named {
                true => options.force_recreate || options.in_service.as_ref().is_some_and(|upgrade| upgrade.force),
                false => options.recreate_dependencies,
            }
        })
    }

    /// Returns whether replaced containers get new anonymous volumes.
    pub(super) fn renews_volumes(&self) -> bool {
        self.up().is_some_and(|options| options.renew_volumes)
    }

    /// Does the same for one service on a pool, where the dependencies of named services keep their data.
    pub(super) fn renews_volumes_of(&self, service: &str) -> bool {
        let named = self.named();
        self.renews_volumes() && (named.is_empty() || named.contains(&service))
    }

    /// Returns whether volumes that differ from the file are deleted and created again.
    pub(super) fn recreates_volumes(&self) -> bool {
        self.up().is_some_and(|options| options.recreate_volumes)
    }

    /// Returns the host that a container must move to.
    pub(super) fn new_host(&self, service: &str, number: u64) -> Option<&String> {
        match self {
            Intent::Move { containers, .. } => containers.get(&(service.to_owned(), number)),
            _ => None,
        }
    }
}
