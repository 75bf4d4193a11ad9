//! Defines the labels that Hoist sets and reads. Docker's own labels make the project visible to
//! other tools.

use std::collections::BTreeMap;

pub use hoist_compose::reserved_labels::is_reserved;

/// The project's name, which `docker compose ls` reads.
pub const PROJECT: &str = "com.docker.compose.project";
/// The service's name in the Compose file.
pub const SERVICE: &str = "com.docker.compose.service";
/// A container's number within its service, from 1.
pub const CONTAINER_NUMBER: &str = "com.docker.compose.container-number";
/// Digest of the definition. Containers, networks and volumes have the one that Compose computes.
pub const CONFIG_HASH: &str = "com.docker.compose.config-hash";
/// On a container: the id of its image.
pub const IMAGE: &str = "com.docker.compose.image";
/// `True` on the containers of `docker compose run`.
pub const ONE_OFF: &str = "com.docker.compose.oneoff";
/// The unique digits of a one-off container. Its name ends with the first twelve.
pub const SLUG: &str = "com.docker.compose.slug";
/// On a container: its dependencies as `SERVICE:CONDITION:RESTART`, separated by commas.
pub const DEPENDS_ON: &str = "com.docker.compose.depends_on";
/// On a container that replaced another one: its name without the project.
pub const REPLACED_CONTAINER: &str = "com.docker.compose.replace";
/// The value of [`COMPOSE_VERSION`] on objects that Hoist creates.
pub const COMPATIBLE_VERSION: &str = "2.40.3";
/// The version of Docker Compose whose labels an object has.
pub const COMPOSE_VERSION: &str = "com.docker.compose.version";
/// A network's key in the Compose file.
pub const NETWORK: &str = "com.docker.compose.network";
/// A volume's key in the Compose file.
pub const VOLUME: &str = "com.docker.compose.volume";
/// The project's folder on the operator's machine.
pub const WORKING_DIRECTORY: &str = "com.docker.compose.project.working_dir";
/// The project's Compose files, separated by commas.
pub const CONFIG_FILES: &str = "com.docker.compose.project.config_files";
/// The project's name, which `docker stack ls` reads.
pub const STACK_NAMESPACE: &str = "com.docker.stack.namespace";
/// On a replica's container: the id of its task. The engine sets it.
pub const TASK: &str = "com.docker.swarm.task.id";
/// On a replica's container: `SERVICE.SLOT.TASK`, or `SERVICE.NODE.TASK` for a global service.
pub const TASK_NAME: &str = "com.docker.swarm.task.name";
/// On a replica's container: the id of its service. The engine sets it.
pub const TASK_SERVICE: &str = "com.docker.swarm.service.id";
/// On a replica's container: the name of its service in the cluster. The engine sets it.
pub const TASK_SERVICE_NAME: &str = "com.docker.swarm.service.name";
/// The image's name in the Compose file, which `docker stack services` reads.
pub const STACK_IMAGE: &str = "com.docker.stack.image";

/// The prefix of Hoist's own labels.
pub const OWN: &str = "dev.hoist.";
/// The pool of a local host, a node or a network.
pub const POOL: &str = "dev.hoist.pool";
/// The group of a host.
pub const GROUP: &str = "dev.hoist.group";
/// Hoist's name of a host.
pub const HOST: &str = "dev.hoist.host";
/// On a host image and its containers: the base image that it was built from.
pub const HOST_IMAGE_BASE: &str = "dev.hoist.base";
/// The public SSH host key of a local host.
pub const HOST_KEY: &str = "dev.hoist.host-key";
/// On a node: the bootstrap digest. If it is unchanged, the host needs no bootstrap.
pub const BOOTSTRAP: &str = "dev.hoist.bootstrap";
/// On a node: the settings of its last bootstrap by attribute, as JSON.
pub const SETTINGS: &str = "dev.hoist.settings";
/// On a node: the generation of its CA and the expiry of its certificate, as JSON.
pub const TRUST: &str = "dev.hoist.trust";
/// On the node of an `ssh` host: the address and login of its machine, as JSON.
pub const MACHINE: &str = "dev.hoist.machine";
/// On a node that is drained while its engine is updated. The next run makes the node active again.
pub const UPDATING: &str = "dev.hoist.updating";
/// On the drained node of an `ssh` host whose machine is giving up its pool key and its membership.
pub const LEAVING: &str = "dev.hoist.leaving";
/// On a node: `true` if the kernel has IPVS, which virtual IPs and the routing mesh need.
pub const IPVS: &str = "dev.hoist.ipvs";
/// On a node: `true` if the kernel has ESP, which encrypted overlay networks need.
pub const ESP: &str = "dev.hoist.esp";
/// On a node: the MTU of the interface that carries the cluster's traffic. On a network: the MTU that
/// Hoist has chosen for it.
pub const MTU: &str = "dev.hoist.mtu";
/// On a node: the kind of its host's firewall rules, and their digest.
pub const FIREWALL: &str = "dev.hoist.firewall";
/// On a node: the IP address of `x-pool.address`.
pub const ADDRESS: &str = "dev.hoist.address";
/// On a node: the subnet of the pool's load balancer, from which listeners expect the PROXY protocol.
pub const BALANCER: &str = "dev.hoist.balancer";
/// On a node that can hold a virtual address: its own address on that network, and the digest of its settings.
pub const VRRP: &str = "dev.hoist.vrrp";
/// On the config that records the hosts of a volume or path: the project.
pub const DATA: &str = "dev.hoist.data";
/// On the same config: the record in format 1, as JSON.
pub const DATA_RECORD: &str = "dev.hoist.data.1";
/// On a service: the hosts to which its data pins it, separated by commas.
pub const PINNED_TO: &str = "dev.hoist.pinned-to";
/// On a service while a host is drained: its number of replicas, without those that the drain
/// starts in advance.
pub const REPLICAS_BEFORE: &str = "dev.hoist.replicas-before";
/// On a volume that stands for an anonymous one: the service that has it.
pub const IMPLICIT: &str = "dev.hoist.implicit-volume";
/// On a volume that was copied from another host: that host. If the original still exists there,
/// the move is not complete.
pub const COPIED_FROM: &str = "dev.hoist.copied-from";
/// On a copied volume: the creation time of the original. A later volume on that host may have the
/// same name.
pub const COPIED_FROM_CREATED: &str = "dev.hoist.copied-from.created";
/// On a service while its volume moves: its usual number of replicas.
pub const REPLICAS_MOVING: &str = "dev.hoist.replicas-moving";
/// On a service after `hoist stop`: its number of replicas before, or `global`.
pub const STOPPED: &str = "dev.hoist.stopped";
/// Next to [`STOPPED`], if an update has stopped the service and is to start it again.
#[doc(hidden)]
pub const STOPPED_FOR_UPDATE: &str = "dev.hoist.stopped-for-update";
/// On a container that is never started and only gives access to a volume: the volume.
pub const HOLDS_VOLUME: &str = "dev.hoist.holds-volume";
/// On a [keeper](crate::keepers): its image, as a Swarm service names it.
pub const KEEPS_IMAGE: &str = "dev.hoist.keeps-image";
/// On the helper of `hoist forward`: the name of the container whose network it shares.
#[doc(hidden)]
pub const FORWARDS_TO: &str = "dev.hoist.forwards-to";
/// On a volume that `hoist restore` has created: the id of the backup.
pub const RESTORED_FROM: &str = "dev.hoist.restored-from";
/// On a config that exists while `hoist restore` writes a volume: the volume.
pub const RESTORING_VOLUME: &str = "dev.hoist.restoring-volume";
/// Marks the temporary service through which Hoist reads secrets.
pub const READS_SECRETS: &str = "dev.hoist.reads-secrets";
/// Marks the config that lists the containers that `hoist save` has paused.
pub const PAUSED_FOR_SAVE: &str = "dev.hoist.paused-for-save";
/// Marks the network and the containers through which hosts pass an image on.
pub const RELAY: &str = "dev.hoist.relay";
/// On the config that marks the copy of a volume as complete: the volume.
pub const MOVED_VOLUME: &str = "dev.hoist.moved-volume";
/// On the same config: the volume's old host.
pub const MOVED_FROM: &str = "dev.hoist.moved-volume.from";
/// On the same config: the volume's new host.
pub const MOVED_TO: &str = "dev.hoist.moved-volume.to";
/// On a service while one of its replicas leaves a host: the original values of the settings that
/// are changed for that time.
pub const OFF_HOST: &str = "dev.hoist.off-host";
/// On a service: its ingress routes, in the format that the ingress routers read.
pub const INGRESS: &str = "dev.hoist.ingress";
/// On a Swarm service: the digest of its `pre_start` hooks, if they have run for this version.
pub const PRE_START: &str = "dev.hoist.pre-start";
/// On the replicas of a Swarm service: the keys of `healthcheck` that Hoist has set, separated by commas.
#[doc(hidden)]
pub const CHECK_DEFAULTS: &str = "dev.hoist.check-defaults";
/// On replicas: those of `hostname`, `extra_hosts` and `sysctls` that have a default of Hoist.
pub const NETWORK_DEFAULTS: &str = "dev.hoist.network-defaults";
/// On a Swarm service: its `parallelism` and `delay` are meant for the last update only. An engine of this
/// crate reports such a service without the label and with Swarm's defaults, so the next change restores them.
#[doc(hidden)]
pub const PACE_OF_RELEASE: &str = "dev.hoist.pace-of-release";
/// On a router: a digest of the routes of each project that it serves, separated by commas.
#[doc(hidden)]
pub const SERVED_ROUTES: &str = "dev.hoist.served-routes";
/// On a router: `KEY/PROJECT/SERVICE` for each route, separated by spaces. A worker cannot ask the cluster whose
/// counts and requests a [viewer](crate::viewers) may see.
#[doc(hidden)]
pub const ROUTE_OWNERS: &str = "dev.hoist.route-owners";
/// On a router: `NAME/PROJECT` for each name that has or had a route, the latest first, separated by spaces.
pub const NAME_OWNERS: &str = "dev.hoist.name-owners";
/// On a config: a [viewer](crate::viewers::Viewer) in format 1, as JSON.
#[doc(hidden)]
pub const VIEWER: &str = "dev.hoist.viewer-1";
/// On a node, if the pool has viewers: what its host knows of them.
#[doc(hidden)]
pub const ROSTER: &str = "dev.hoist.roster";
/// On the Swarm service of a trial replica or a hook: the service whose new version it runs.
pub const TRIAL: &str = "dev.hoist.trial";
/// On every resource that Hoist itself runs on a pool for all projects.
pub const SYSTEM: &str = "dev.hoist.system";
/// The value of [`SYSTEM`] on all parts of the ingress.
pub const SYSTEM_INGRESS: &str = "ingress";
/// The value of [`SYSTEM`] on all parts of the registry mirror.
pub const SYSTEM_REGISTRY_MIRROR: &str = "registry-mirror";
/// The value of [`SYSTEM`] on the service through which the controller sees the containers of all hosts.
pub const SYSTEM_REPORTER: &str = "reporter";
/// The value of [`SYSTEM`] on the controller and on the configs with its state.
pub const SYSTEM_CONTROLLER: &str = "controller";
/// On a secret or config of `tls: auto`: its description, as [`acme`](crate::acme) defines it.
pub const ACME: &str = "dev.hoist.acme";
/// On the Swarm service of a job, which has no replicas: its [`Definition`](crate::jobs::Definition).
pub const JOB: &str = "dev.hoist.job";
/// On a config: the [`JobState`](crate::jobs::JobState) of a scheduled job.
pub const JOB_STATE: &str = "dev.hoist.job.state";
/// On a Swarm service of one run of a job: the job's name in the cluster.
pub const RUN: &str = "dev.hoist.run";
/// On the secret with the [`Receivers`](crate::alerts::Receivers) of alerts: the project that names them.
pub const NOTIFY: &str = "dev.hoist.notify";
/// On such a secret that has the token of `x-pool.metrics`.
pub const METRICS: &str = "dev.hoist.metrics";
/// On such a secret with `x-pool.dns` or an external account: its [`Zone`](crate::dns::Zone)s, as JSON.
pub const ZONES: &str = "dev.hoist.zones";
/// On a config: the pool's [`Dns`](crate::dns::Dns).
pub const DNS: &str = "dev.hoist.dns";
/// On a config: a [page](crate::traffic::pages) of the history. On a router: it counts requests.
pub const TRAFFIC: &str = "dev.hoist.traffic-1";
/// On a secret with receivers, and next to [`PREVIEW`]: `x-pool.controller.image`.
pub const CONTROLLER_IMAGE: &str = "dev.hoist.controller-image";
/// On each Swarm service of a preview. The controller stops no other.
pub const PREVIEW: &str = "dev.hoist.preview";
/// On a config: a [`Preview`](crate::previews::Preview) in format 1, as JSON.
pub const PREVIEW_RECORD: &str = "dev.hoist.preview-1";
/// On a config: the pool's [`Alerts`](crate::alerts::Alerts).
pub const ALERTS: &str = "dev.hoist.alerts";
/// On a container, network or volume that a backup needs only for a time: its purpose.
pub const SCRATCH: &str = "dev.hoist.scratch";
/// On a config or secret: keyed digest of its content.
pub const CONTENT_DIGEST: &str = "dev.hoist.content";
/// On a service that replaced another one: the other service's name in the Compose file.
pub const REPLACES: &str = "dev.hoist.replaces";
/// On the same service: services that the other service replaced earlier, separated by commas.
pub const REPLACES_EARLIER: &str = "dev.hoist.replaces.earlier";
/// On the same service: the initial number of replicas of the other one.
pub const REPLACES_FROM: &str = "dev.hoist.replaces.from";
/// On the same service: its own desired number of replicas.
pub const REPLACES_TO: &str = "dev.hoist.replaces.to";
/// On a service that restarts with its dependencies: the dependencies and the digests of their
/// definitions, as `NAME=DIGEST`, separated by commas.
pub const RESTARTS_WITH: &str = "dev.hoist.restarts-with";
/// On a service or container: keyed digest of the single project files that it mounts.
pub const MOUNTED_FILES: &str = "dev.hoist.mounted-files";
/// On a service: DNS names in addition to its own name and its aliases, separated by commas.
pub const ANSWERS_FOR: &str = "dev.hoist.answers-for";
/// On the config that is a lock: the project, or [`LOCK_OF_POOL`].
pub const LOCK: &str = "dev.hoist.lock";
/// On the config of a command that waits for a lock: the value of [`LOCK`] that it waits for. It has the labels of
/// a holder too.
pub const LOCK_QUEUE: &str = "dev.hoist.lock.queue";
/// On the same config: its position. The lowest number gets the lock next.
pub const LOCK_QUEUE_NUMBER: &str = "dev.hoist.lock.queue.number";
/// The value of [`LOCK`] for the lock of the pool's hosts. No project name begins with `_`.
pub const LOCK_OF_POOL: &str = "_pool";
/// On the same config: the user who holds the lock.
pub const LOCK_USER: &str = "dev.hoist.lock.user";
/// On the same config: the host name of the user's machine.
pub const LOCK_MACHINE: &str = "dev.hoist.lock.machine";
/// On the same config: the command with its options, such as `up --build`.
pub const LOCK_COMMAND: &str = "dev.hoist.lock.command";
/// On the same config: the start time of the command (RFC 3339).
pub const LOCK_SINCE: &str = "dev.hoist.lock.since";
/// On the same config: the holder's process id. It is valid only with the values of [`LOCK_BOOT`]
/// and [`LOCK_NAMESPACE`].
pub const LOCK_PROCESS: &str = "dev.hoist.lock.process";
/// On the same config: the start of that process in ticks since boot. It distinguishes the process
/// from a later one with the same id.
pub const LOCK_PROCESS_START: &str = "dev.hoist.lock.process.start";
/// On the same config: the boot id of the user's machine, which changes at each boot.
pub const LOCK_BOOT: &str = "dev.hoist.lock.boot";
/// On the same config: the process id namespace of the holder.
pub const LOCK_NAMESPACE: &str = "dev.hoist.lock.namespace";
/// On a service whose upgrade in place is not confirmed: the config with its previous definition.
pub const UPGRADED: &str = "dev.hoist.upgraded";
/// On the same service during its rollback, until that is complete.
pub const ROLLING_BACK: &str = "dev.hoist.rolling-back";
/// On the same service, if the operator cancelled the upgrade.
pub const CANCELLED: &str = "dev.hoist.cancelled";
/// On a container: the pace at which a rollback restores the containers of its service (JSON).
pub const ROLLBACK_PACE: &str = "dev.hoist.rollback-pace";
/// On a container: the parts of its definition that the engine does not report, as JSON: configs,
/// secrets, hooks and platform.
pub const DEFINITION: &str = "dev.hoist.definition";
/// On a container: the digest of its request, hooks, configs and secrets.
pub const DIGEST: &str = "dev.hoist.digest";
/// On a container: the name of the folder with its secrets on its host.
pub const SECRETS: &str = "dev.hoist.secrets";
/// On a container of a replicated job. Swarm numbers these from 0, and omits the 0 in their names.
pub const REPLICATED_JOB: &str = "dev.hoist.replicated-job";
/// On a config with the previous definition of a service: the service.
pub const KEPT: &str = "dev.hoist.kept";
/// On a config with a revision of a project: the project.
pub const REVISION: &str = "dev.hoist.revision";
/// On the same config: the revision's number.
pub const REVISION_NUMBER: &str = "dev.hoist.revision.number";
/// On the same config: names of the configs and secrets that the revision needs, separated by
/// commas.
pub const REVISION_OBJECTS: &str = "dev.hoist.revision.objects";
/// On the same config: a keyed digest of the built images and their sources, in format 1.
pub const REVISION_SOURCES: &str = "dev.hoist.revision.sources-1";
/// On a config that describes a failed change of a project: the project.
pub const FAILED_CHANGE: &str = "dev.hoist.failed-change";
/// On the same config: the time of the failure in milliseconds since the epoch.
pub const FAILED_CHANGE_AT: &str = "dev.hoist.failed-change.at";
/// On a config with an audit record: its number.
pub const AUDIT: &str = "dev.hoist.audit";
/// On the config that names the last audit record: its number and hash, as JSON.
pub const AUDIT_LAST: &str = "dev.hoist.audit.last";
/// On any config: the oldest storage format that a version of Hoist must know to change the pool.
/// On the controller's service: the one that its program must know.
pub const FORMAT: &str = "dev.hoist.format";
/// On a config: its MAC. On a service: the MACs of Hoist's labels, separated by commas.
pub const MAC: &str = "dev.hoist.mac";

/// Returns the digest that identifies the definition of a container or service, whose labels `get`
/// reads. Swarm services and the containers of Compose or an earlier Hoist have only [`CONFIG_HASH`].
pub fn digest<'a>(get: impl Fn(&str) -> Option<&'a String>) -> Option<&'a String> {
    get(DIGEST).or_else(|| get(CONFIG_HASH))
}

/// Returns whether a container belongs to `docker compose run`. Such a container is not a replica.
pub fn is_one_off(labels: &BTreeMap<String, String>) -> bool {
    labels
        .get(ONE_OFF)
        .is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// Returns the list of routes in the label [`INGRESS`], of either format.
pub fn routes_in(label: &str) -> serde_json::Result<serde_json::Value> {
    let mut whole: serde_json::Value = serde_json::from_str(label)?;
    Ok(if whole["format"] == 2 {
        whole["routes"].take()
    } else {
        whole
    })
}
