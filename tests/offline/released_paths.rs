//! Imports each released path, so that the tests do not compile if one is gone.

#[expect(unused_imports, reason = "the imports are the test")]
#[rustfmt::skip]
const _: () = {
    { use hoist::deploy::{DeployError, HostOptions, Operator, StepContext, StepError}; }
    { use hoist::deploy::commands::access::{HostAccess}; }
    { use hoist::deploy::commands::attach::{AttachedProcess, Exit}; }
    { use hoist::deploy::commands::attached_up::{ContainerReport, Phases, Runs}; }
    { use hoist::deploy::commands::audit::{read}; }
    { use hoist::deploy::commands::backups::{Snapshot, check_file, list, list_in, newest, not_set_up, usable_hosts,
        verify, write}; }
    { use hoist::deploy::commands::ci::{Credentials, create, revoke}; }
    { use hoist::deploy::commands::contexts::{contexts}; }
    { use hoist::deploy::commands::cp::{FileCopy}; }
    { use hoist::deploy::commands::debug::{create}; }
    { use hoist::deploy::commands::down::{DownOptions, RemovedImages, down, plan}; }
    { use hoist::deploy::commands::events::{read}; }
    { use hoist::deploy::commands::history::{History, RevisionComparison, compare, history, planned, prune,
        roll_back_to}; }
    { use hoist::deploy::commands::host_images::{HostImage, Pruned, list, prune, push, remove}; }
    { use hoist::deploy::commands::in_service::{decide, planned}; }
    { use hoist::deploy::commands::inspect::{InspectReport, LocatedVolume, images, processes, usage, volumes}; }
    { use hoist::deploy::commands::jobs::{ScheduledJob}; }
    { use hoist::deploy::commands::lifecycle::{RemoveOptions, RestartOptions, StopOptions, kill, removable, remove,
        restart, set_paused, start, stop, wait}; }
    { use hoist::deploy::commands::logs::{Logs, SYSTEM_SERVICES}; }
    { use hoist::deploy::commands::manage_hosts::{LabelChange, activate, down, drain, ended, finished, interrupted,
        label, named, needs_groups, planned_drain, remove, up}; }
    { use hoist::deploy::commands::monitor::{COMPLETED, MeasuredReplica, Sampler, Snapshot}; }
    { use hoist::deploy::commands::move_volume::{move_volume, planned}; }
    { use hoist::deploy::commands::notify::{test}; }
    { use hoist::deploy::commands::one_off::{OneOffContainer, slug}; }
    { use hoist::deploy::commands::overview::{Connection, HostLoad, LiveReplica, LoadMeter, Overview, ReplicaCondition};
        }
    { use hoist::deploy::commands::pki::{protect}; }
    { use hoist::deploy::commands::pki::enrol::{EnrolmentResult, approve, request}; }
    { use hoist::deploy::commands::pki::migrate::{Migration, migrate, plan}; }
    { use hoist::deploy::commands::pki::rotate::{Rotation, rotate}; }
    { use hoist::deploy::commands::pki::status::{PoolIdentity, status}; }
    { use hoist::deploy::commands::plan_up::{plan}; }
    { use hoist::deploy::commands::projects::{ProjectStatus, list}; }
    { use hoist::deploy::commands::ps::{MeshPorts, ReplicaStatus, replicas, replicas_by_engine}; }
    { use hoist::deploy::commands::read_state::{host, hosts, replicas, volumes}; }
    { use hoist::deploy::commands::rebalance::{Rebalancing, moves, planned, rebalance}; }
    { use hoist::deploy::commands::recover::{LeaderlessCluster, leaderless, recover}; }
    { use hoist::deploy::commands::rolling_upgrade::{BATCH, OnBatchFailure, RollingUpgrade, planned, rolling_upgrade,
        steps}; }
    { use hoist::deploy::commands::run::{create}; }
    { use hoist::deploy::commands::selection::{Replica, SelectedContainers, Selection, unless_failed}; }
    { use hoist::deploy::commands::service_images::{PullOptions, build, check, chosen, pull, push, to_build, to_push}; }
    { use hoist::deploy::commands::status::{HostStatus, VolumeStatus, hosts, volumes}; }
    { use hoist::deploy::commands::summary::{BackupSummary, Details, EndedRun, JobSummary, ServiceState, ServiceSummary,
        Summary, list_jobs, summary}; }
    { use hoist::deploy::commands::to_glance::{store}; }
    { use hoist::deploy::commands::up::{FromFile, check_named, scale, up}; }
    { use hoist::deploy::commands::watch::{ProjectWatch}; }
    { use hoist::deploy::data::{lost, warn_of_lost}; }
    { use hoist::deploy::data::guard::{keep_off}; }
    { use hoist::deploy::data::on_host::{KnownPaths}; }
    { use hoist::deploy::data::paths::{content, delete, examine, in_use}; }
    { use hoist::deploy::data::remembered::{store}; }
    { use hoist::deploy::error::{BackupError, DeployError, EngineRefusal, HostFailure, HostFailureCause, LeaderLoss,
        LocatedError, RestoredReplicas, StepError, StepFailure, UnattendedError}; }
    { use hoist::deploy::event::{ContainerProgress, Dialogue, Event, Events, HookLine, HostProgress, ImageProgress,
        ResourceKind, ResourceProgress, ServiceProgress, Timing, TimingLevel}; }
    { use hoist::deploy::hosts::connect::{HostChangeContext, REJOIN_TIMEOUT}; }
    { use hoist::deploy::hosts::engine_warnings::{warn}; }
    { use hoist::deploy::hosts::make_ready::{HostOptions, make_ready, make_ready_from}; }
    { use hoist::deploy::hosts::patch_host::{HostPatch, access, failure}; }
    { use hoist::deploy::hosts::pool::{Pool, PoolSurvey, providers, reached, survey, survey_unchecked, without_hosts}; }
    { use hoist::deploy::hosts::preflight::{Preflight}; }
    { use hoist::deploy::hosts::restart_engine::{restart_engine}; }
    { use hoist::deploy::hosts::settings::{settings}; }
    { use hoist::deploy::hosts::trust::{of_pool}; }
    { use hoist::deploy::hosts::update_hosts::{update_with_patches}; }
    { use hoist::deploy::operator::{Operator}; }
    { use hoist::deploy::pipeline::{Command, Done, Hosts, Locking, Planned, Planner}; }
    { use hoist::deploy::session::{Session}; }
    { use hoist::deploy::state::audit::{Audit, AuditRecord, chain, recorded}; }
    { use hoist::deploy::state::command_text::{of, of_scale, of_up}; }
    { use hoist::deploy::state::contents::{Contents, keyed_digest}; }
    { use hoist::deploy::state::contents::bind_sources::{BindSource, FileEntry}; }
    { use hoist::deploy::state::contents::in_cluster::{secrets}; }
    { use hoist::deploy::state::digest_key::{of_pool}; }
    { use hoist::deploy::state::known_projects::{KnownProject, all, recall, remember}; }
    { use hoist::deploy::state::lock::{Acquisition, Holder, Lock, Unlocked, locked_subject, projects_in_cluster, unlock,
        unlock_pool, while_holding, while_holding_all, while_holding_pool}; }
    { use hoist::deploy::state::lock::holder::{Holder, locked_subject}; }
    { use hoist::deploy::state::paused_for_save::{PausedContainers, all, resume, store, unpause}; }
    { use hoist::deploy::state::revisions::{Revisions, check_files, load}; }
    { use hoist::deploy::step_context::{StepContext, engine_of}; }
    { use hoist::deploy::steps::execute::{execute}; }
    { use hoist::deploy::steps::images::pruning::Pruned; }
    { use hoist::deploy::steps::mirror::copied_files::{CopiedFiles, read}; }
    { use hoist::deploy::steps::mirror::saved_copy::{CopyState, open, pack, record, state, unpack}; }
    { use hoist::deploy::wait::address_probe::{REFUSED, status}; }
    { use hoist::deploy::wait::polling::{Interrupted, Wait, interruptible}; }
    { use hoist::deploy::wait::published::{Probe, ProbeRequest}; }
    { use hoist::plan::{Action, Consequence, ContainerPlan, ContainerReplacement, Difference, DownPlanOptions,
        INTERFACE_NAME, Intent, NetworkPlan, Note, ObjectKind, ObjectPlan, OneOff, Plan, PlanError, Readiness, Reason,
        ServicePlan, Situation, Step, UpOptions, UpdatePace, VolumePlan, compose_labels, down, hook_command,
        left_running, secret_folder, up}; }
    { use hoist::plan::backups::{dumps_of, of_service, skipped, source_of, sources}; }
    { use hoist::plan::backups::isolation::{alone, data_mounts, must_complete, to_verify, volume_request}; }
    { use hoist::plan::comparison::{Consequence, Difference, Reason, Values, replaces_replicas}; }
    { use hoist::plan::containers::secret_folder::{ON_DISK, WITHOUT_SYSTEMD, WITH_SYSTEMD, files, name, of_mount}; }
    { use hoist::plan::containers::shared_host::{partners, users}; }
    { use hoist::plan::controller::{ControllerPlan, Duties, NAME, RECEIVERS, has_host, missing, runs, service}; }
    { use hoist::plan::data::{Absence, DataSource, LostData, Pins, ReplicaCounts, Ties, as_volume, binds, bound_folder,
        contains, is_path, is_system_path, lost, mounted_by, names_volume, of_project, of_service, shared_paths, shown};
        }
    { use hoist::plan::data::location::{DELETED_NODE, Holders, Location}; }
    { use hoist::plan::dependencies::{Dependencies}; }
    { use hoist::plan::digest::{canonical, hexadecimal, of}; }
    { use hoist::plan::engine_releases::{Assessment, KNOWN_BUGS, KnownBug, LARGEST_SAFE_SNAPSHOT, OLDEST_MAINTAINED,
        RECOMMENDED, Release, SUPPORT_SOURCE, assess, conflict_of_update, corrupts_snapshots, encryption_conflict,
        one_version, warnings}; }
    { use hoist::plan::error::{PlanError}; }
    { use hoist::plan::ingress::{Claim, ClaimedRoute, ImageRefresh, IngressChange, IngressError, IngressPlan, NAME,
        RouteOptions, RouteProtocol, SecretKind, System, SystemConfig, certificate_key, certificate_name,
        certificates_in_use, claims, is_outdated, network, network_of, repair, routes, system, valid_claims}; }
    { use hoist::plan::ingress::automatic::{CertificateState, CertificateStatus, names, problems, statuses}; }
    { use hoist::plan::ingress::questions::{Problem, Question, command}; }
    { use hoist::plan::ingress::redirects::{PORT, PORT_TAKEN, publisher}; }
    { use hoist::plan::jobs::{is_job, running_by_hand}; }
    { use hoist::plan::operations::cloud_volumes::{VolumeChange, VolumePlanner, constraints, named_in, of_node,
        relabel}; }
    { use hoist::plan::operations::down::{DownPlanOptions, down, left_running}; }
    { use hoist::plan::operations::draining::{Draining, ImmovableWorkload, ServiceMove, draining}; }
    { use hoist::plan::operations::host_updates::{blocker, notes, turns}; }
    { use hoist::plan::operations::hosts::{HostsSituation, apply_host_changes, installation_note, nodes_after_start,
        notes, steps}; }
    { use hoist::plan::operations::in_service::{Decision, InService, PreUpgradeState, UpgradeState, state, states}; }
    { use hoist::plan::operations::rebalance::{ExcludedNode, MovableService, ReplicaMove, RunsAs, everything,
        excludes_node, moves, off, running, without_exclusion}; }
    { use hoist::plan::operations::revision::{Applied, AppliedService, DiffSection, Digests, FailedChange, FailedResult,
        ObjectNames, Obsolete, Redaction, Revision, Side, ValueChange, applied, applied_with, are_same, before_failure,
        differences, object_names, obsolete, running, unrecorded, without_unverified}; }
    { use hoist::plan::operations::rolling::{Rolling, Scales, UpgradeError, UpgradeRequest, begin, replaced_by}; }
    { use hoist::plan::operations::up::{only_one_off, up}; }
    { use hoist::plan::operations::volume_move::{MovingVolume, Stage, VolumeMove, VolumeMoveError, started, stopped,
        volume_move}; }
    { use hoist::plan::order::{dependencies, in_dependency_order, reachable}; }
    { use hoist::plan::placement::{ClaimedPort, HostAffinity, PlacementFailure, PlacementRequest, Placer, ReplicaCount,
        Reservation, broken, check_hosts_for_port, every_kernel_has, fitness, fitting, host_ports}; }
    { use hoist::plan::pre_start::{HookPlan, HookRuntime}; }
    { use hoist::plan::preflight::{PreflightError}; }
    { use hoist::plan::preflight::addresses::{AddressUse, RangeUse}; }
    { use hoist::plan::preflight::engine_versions::attributes::{NETWORK_ATTRIBUTES, NewerAttribute, OldEngineEffect,
        Release, SERVICE_ATTRIBUTES, Since}; }
    { use hoist::plan::preflight::external::{object_names}; }
    { use hoist::plan::preflight::hosts::{HostReport, Reports, check}; }
    { use hoist::plan::preflight::placeholders::{expands_to}; }
    { use hoist::plan::preflight::requirements::{RequiredImage, RequiredPort, RequiredSubnet, Requirements}; }
    { use hoist::plan::problem::{Problem, Severity}; }
    { use hoist::plan::registry_mirror::{ADDRESS, NAME, owns, services}; }
    { use hoist::plan::replacement::{Replacement, answers_for, kept_labels, scaled_down}; }
    { use hoist::plan::resources::anonymous_volumes::{removals}; }
    { use hoist::plan::resources::builders::{Builder, has_builder, name_of, needed_platforms}; }
    { use hoist::plan::resources::encryption::{hosts_without_esp, is_encrypted, is_on}; }
    { use hoist::plan::resources::host_data::{HostData, RetainedHost, keep_hosts_with_data, why_removed}; }
    { use hoist::plan::resources::host_paths::{HostPath, of_containers}; }
    { use hoist::plan::resources::images::{ImageOptions, at_builder, context_services, differs, has_name,
        hosts_without_image, image_of, is_in_no_registry, local_image_id, name, names, running_reference, short_id,
        source, to_build}; }
    { use hoist::plan::resources::old_images::{is_brought, select}; }
    { use hoist::plan::resources::own_names::{is_mark, is_mark_of, is_of_platform, is_own, mark, of_builds,
        of_platform}; }
    { use hoist::plan::resources::platforms::{are_mixed, of_node, own, runnable, without_variant}; }
    { use hoist::plan::resources::project_files::{PARENTS, TREE, copied, copy_at, host_folder, inside, on_host, place,
        shown, source, sources, split}; }
    { use hoist::plan::resources::volumes::{Pins, is_instance, local_volumes, mounted, pinned_host}; }
    { use hoist::plan::shell::{word}; }
    { use hoist::plan::standing_notes::{no_encryption, no_ipvs, old_engines}; }
    { use hoist::plan::swarm::outages::{of_updates}; }
    { use hoist::plan::swarm::pin::{hosts, keep, set, without_host}; }
    { use hoist::plan::swarm::replicas::{Replicas, is_job, is_stopped, may_complete, missing, replica_of}; }
    { use hoist::plan::swarm::runtime::{Runtime, of}; }
    { use hoist::plan::swarm::service_changes::{is_global}; }
    { use hoist::plan::swarm::service_spec::{name, port_mode}; }
    { use hoist::plan::swarm::stopped::{is_stopped, replicas_before, resume, stop}; }
    { use hoist::plan::swarm::trial::{has_routes_to_lose, is_possible, removals, specification}; }
    { use hoist::plan::swarm::update_pace::{OnFailure, UpdatePace}; }
    { use hoist::hosts::{CreateProgress, Host, HostChanges, HostDifference, HostError, HostKey, HostReplacement,
        HostRequest, Jump, KeyPair, LocalProvider, Login, OnChange, OnProviderProgress, OpenstackProvider, PortUse,
        Provider, ProviderKind, Providers, ResourceAction, ResourceChange, SshProvider, UnknownHostKeys, Warn,
        difference}; }
    { use hoist::hosts::error::{HostError}; }
    { use hoist::hosts::groups::{HostDifference, HostReplacement, bastion, creation_settings, difference, host_name,
        host_number, is_listed, number_in, sort_hosts, wants_encryption}; }
    { use hoist::hosts::local::{LocalProvider}; }
    { use hoist::hosts::openstack::{Caller, CloudError, CloudInputs, OpenstackProvider, PublishedHostPort, SpecInputs};
        }
    { use hoist::hosts::openstack::glance::{Checksum, Glance, GlanceImage, SignedRequest, StoredImage}; }
    { use hoist::hosts::openstack::offers::{LEAST_DISK, LEAST_MEMORY, Offer, Offers}; }
    { use hoist::hosts::openstack::volumes::{Cinder, CloudVolume, VolumeSurvey}; }
    { use hoist::hosts::patch_status::{OfferedEngine, Package, PatchStatus}; }
    { use hoist::hosts::providers::{OperatorMachine, Providers}; }
    { use hoist::hosts::resources::{HostChanges, OnChange, PortUse, ResourceAction, ResourceChange}; }
    { use hoist::hosts::ssh::{KnownMachine, SshProvider, UnknownHostKeys}; }
    { use hoist::bootstrap::{AbsentHosts, Admission, Api, BootstrapError, BootstrapProgress, BootstrapSettings,
        CertificateStore, Deferred, Facts, Install, Interfaces, JoinOptions, JoinedCluster, OnBootstrapProgress,
        OnHostProgress, Prepared, ReadyHost, RootShell, Route, ScriptOutput, SshSession, Sudo, Tunnel, bootstrap,
        bootstrap_digest, check_name, image_install_script, in_memory, install_script, interactive, is_version, join,
        join_with, known_cluster, label_differences, leave, manager_change, manager_count, nodes_over_ssh, pipeline,
        prepare, reach, real_address, recovery, remove_host, restore_from, route, settle_managers, stored_state,
        usual_managers}; }
    { use hoist::bootstrap::applied_settings::{compare}; }
    { use hoist::bootstrap::disks::{prepare, release}; }
    { use hoist::bootstrap::error::{BootstrapError}; }
    { use hoist::bootstrap::esp::{check, check_local}; }
    { use hoist::bootstrap::firewall::{Rules, Sources, admit, apply, remove}; }
    { use hoist::bootstrap::glance_download::{Download, load}; }
    { use hoist::bootstrap::host_key::{activate, prepare}; }
    { use hoist::bootstrap::patch::{HostAccess, STATUS, UPGRADE, parse}; }
    { use hoist::bootstrap::paths::{End, check}; }
    { use hoist::bootstrap::pki::{CaAccess, Certificate, CertificateStore, DAY, Enrolment, HostLogin, HostTrust,
        NodeTrust, Protection, Trust, TrustError, TrustRecord, date, now, pool_key, release}; }
    { use hoist::bootstrap::prober::{ESP, GOSSIP, MANAGEMENT, Prober, STEP_LIMIT, VXLAN, within}; }
    { use hoist_engine::{BuildEnvironment, BuildEvent, BuildInputs, ClientIdentity, Credentials, Endpoint, Engine,
        EngineError, EngineVersion, Engines, Fingerprint, HostFolder, Ignore, ImageName, LOG_ROTATION, LogLine,
        LogOptions, LogStream, Logins, Observation, Progress, Quorum, RetryPolicy, Signer, SwarmState, WaitError, acme,
        activity, alerts, attach, audit, cluster, containers, context, context_store, credentials, data_records, exec,
        file_system, gather, host_path, image_index, image_list, images, in_memory, jobs, labels, listing, local_files,
        log_cursor, logins, logs, models, networks, nodes, objects, observation, observe, observe_reachable,
        pull_record, quorum, rate_limit, read_ahead, replicas, retry, services, tls, transfer, volume_copy, wait_until};
        }
    { use hoist_engine::archive::{CHUNK, ChunkReader, ChunkReceiver, ChunkWriter, Entry, Packer, Unreadable,
        in_background, walk, walk_below}; }
    { use hoist_engine::error::{EngineError, cause_chain, unless_missing}; }
    { use hoist_engine::wait::{Progress, WaitError, gather, wait_until}; }
    { use hoist_compose::{Diagnostic, LoadRequest, Loaded, LoadedModel, Place, Project, Separator, Service, Severity,
        Stages, is_ingress_host, load, load_model, name_in_cluster, normal_path, plain_yaml}; }
    { use hoist_compose::dotenv::{Lookup, Variables, parse, parse_raw, parse_with_warnings}; }
    { use hoist_compose::interpolate::{Expression, expressions, with_variables}; }
    { use hoist_compose::jobs::{BACKUP, as_services, as_written}; }
    { use hoist_compose::limits::{EXPANDED_BYTES, FILE_BYTES, REPLICAS, REPLICA_BYTES, SERVICES, read}; }
    { use hoist_compose::load::{FileReader, LoadRequest, Loaded, LoadedModel, Stages, load, load_model}; }
    { use hoist_compose::model::{Affinity, AffinityRule, AffinityTarget, Backup, Bastion, BlockIo, BootVolume, Build,
        Cidr, CloudInterface, CloudName, CloudNetwork, CloudRouter, Dependency, DependencyCondition, Deploy, DeployMode,
        DeviceRate, DeviceRequest, DockerApi, DockerInstall, DockerSettings, Dump, EndpointMode, FileObject,
        FileReference, FileSource, Firewall, FloatingIp, GenericResource, GroupProvider, Healthcheck, Hook, HostGroup,
        HostOrder, HostUpdates, ImagePruning, IngressOptions, IngressProtocol, IngressRoute, IngressTls, IpVersion,
        IpamPool, Job, Link, LocalHosts, Logging, MemoryUse, Mount, MountKind, NamedBy, NamedContext, Network,
        NewNetwork, Notify, Openstack, Pool, PoolIngress, PoolNetworks, Port, PortMode, PreStart, Project, Protocol,
        PullPolicy, Recursive, Resources, Restart, RestartCondition, RestartPolicy, RuntimeChoice, Scheduling,
        ServerGroup, ServerGroupPolicy, Service, ServiceNetwork, SshHost, Ulimit, UpdateConfig, Volume, VolumesFrom,
        VolumesSource, WatchAction, WatchRule, ZONE_LABEL}; }
    { use hoist_compose::model::cinder::{ATTACHED, CinderVolume, DEVICES, LABEL, constraint, is_device, is_name, label,
        of_constraint, of_service}; }
    { use hoist_compose::model::glance::{REGISTRY, SCHEME, repository}; }
    { use hoist_compose::model::runtime::{group, partners, unsupported_by_swarm, users}; }
    { use hoist_compose::nearest::{nearest}; }
    { use hoist_compose::output::{Canonical}; }
    { use hoist_compose::parse::{ForeignYaml, Overridden, parse, parse_foreign, plain, plain_1_1}; }
    { use hoist_compose::places::{Places}; }
    { use hoist_compose::print::{as_loadable_yaml, as_portable_yaml, as_yaml}; }
    { use hoist_compose::reserved_labels::{is_reserved}; }
    { use hoist_compose::schedule::{Schedule}; }
    { use hoist_compose::service_hash::{hash, is_of_container, of_container, of_network, of_volume}; }
    { use hoist_compose::source::{Diagnostic, Place, Severity, Source, text_of}; }
    { use hoist_compose::support::{Implementer, Support, UsedAttribute}; }
    { use hoist_compose::tree::{Entry, Mapping, Node, Tag, Value}; }
    { use hoist_compose::units::{duration_text, parse_bytes, parse_duration}; }
    { use hoist_compose::variables::{Variable, of}; }
    { use hoist_import::{ImportRequest, Imported, InputKind, files_for, import}; }
    { use hoist_controller::{Failure, main}; }
    { use hoist_controller::keys::{NewSecret, account, placeholder}; }
    { use hoist_controller::outside::{Outside, Request}; }
    { use hoist_controller::watch::{run}; }
    { use hoist_base::age::{of}; }
    { use hoist_base::difference::{Consequence, Difference, LONGEST, Reason, Values, one_line}; }
    { use hoist_base::difference::confidential::{is_confidential, mentions_secret}; }
    { use hoist_base::machine::{ask, boot_id, host_name, load_average}; }
    { use hoist_base::private_file::{create_folder, write}; }
    { use hoist_base::visible::{line, lines, without_breaks}; }
    { use hoist_web::{Action, Answer, Board, Commands, Page, Server, Transcript, feed, render}; }
    { use hoist_engine::activity::{ContainerEvent, ContainerUsage, ProcessColumns}; }
    { use hoist_engine::attach::{Attachment, OutputChunk, OutputReader, RemoteTerminal}; }
    { use hoist_engine::cluster::{ClusterSettings, JoinTokens, LogSettings, SwarmState}; }
    { use hoist_engine::containers::{CreatedContainer, ExitCondition, UploadedFile, mounted_volume}; }
    { use hoist_engine::data_records::{DataHolder, DataRecord}; }
    { use hoist_engine::exec::{OutputChunk}; }
    { use hoist_engine::file_system::{Commit, PathKind}; }
    { use hoist_engine::image_index::{PlatformImage, push}; }
    { use hoist_engine::image_list::{ListedImage}; }
    { use hoist_engine::images::{ImageProperties, PullProgress}; }
    { use hoist_engine::listing::{ContainerDetails, ListedPort}; }
    { use hoist_engine::log_cursor::{LogCursor}; }
    { use hoist_engine::logs::{LogLine, LogOptions, LogStream, log_name, replica_name}; }
    { use hoist_engine::networks::{DEFAULT_MTU, GATEWAY_BRIDGE, MTU_OPTION}; }
    { use hoist_engine::nodes::{Availability, NodeChange, generic_resources}; }
    { use hoist_engine::objects::{VersionedConfig, object_name}; }
    { use hoist_engine::pull_record::{PullRecord}; }
    { use hoist_engine::rate_limit::{hint, is_reported}; }
    { use hoist_engine::services::{ServiceChange, covers, is_empty}; }
    { use hoist_engine::context::{ContextInputs}; }
    { use hoist_engine::context_store::{ContextStore, DockerContext}; }
    { use hoist_engine::credentials::{Credentials}; }
    { use hoist_engine::logins::{LoginProblem, Logins}; }
    { use hoist_engine::host_path::{last_part}; }
    { use hoist_engine::local_files::{FileKind, FileOwner, FileState, below, scan}; }
    { use hoist_engine::transfer::{BlockedRecord, TransferOptions, TransferResults, missing_bytes, transfer,
        transfer_with}; }
    { use hoist_engine::volume_copy::{ArchiveDigest, copy, digest}; }
    { use hoist_engine::acme::{ACCOUNT, Attempts, Certificate, Issuer, PREFIX, ROUTERS, Store, WANTED, Wanted, file_of,
        secret_of}; }
    { use hoist_engine::alerts::{Alerts, CONFIG, Delivery, Message, PREFIX, Receivers, Webhook, is_url}; }
    { use hoist_engine::audit::{AuditChain, AuditRecord, Log}; }
    { use hoist_engine::jobs::{BACKUP, BackupDefinition, DataCopy, Definition, Dump, JobState, Missed, Run, Schedule,
        Step, VERIFY, backup_age, cinder_label, exit_text, shell_command, tag, tag_value, time_text, title}; }
    { use hoist_engine::labels::{ACME, ALERTS, ANSWERS_FOR, AUDIT, AUDIT_LAST, BOOTSTRAP, CANCELLED, COMPATIBLE_VERSION,
        COMPOSE_VERSION, CONFIG_FILES, CONFIG_HASH, CONTAINER_NUMBER, CONTENT_DIGEST, CONTROLLER_IMAGE, COPIED_FROM,
        COPIED_FROM_CREATED, DATA, DATA_RECORD, DEFINITION, DEPENDS_ON, DIGEST, ESP, FAILED_CHANGE, FAILED_CHANGE_AT,
        FIREWALL, FORMAT, GROUP, HOLDS_VOLUME, HOST, HOST_IMAGE_BASE, HOST_KEY, IMAGE, INGRESS, IPVS, JOB, JOB_STATE,
        KEPT, LEAVING, LOCK, LOCK_BOOT, LOCK_COMMAND, LOCK_MACHINE, LOCK_NAMESPACE, LOCK_OF_POOL, LOCK_PROCESS,
        LOCK_PROCESS_START, LOCK_SINCE, LOCK_USER, MAC, MACHINE, MOUNTED_FILES, MOVED_FROM, MOVED_TO, MOVED_VOLUME, MTU,
        NETWORK, NOTIFY, OFF_HOST, ONE_OFF, OWN, PAUSED_FOR_SAVE, PINNED_TO, POOL, PRE_START, PROJECT, READS_SECRETS,
        RELAY, REPLACED_CONTAINER, REPLACES, REPLACES_EARLIER, REPLACES_FROM, REPLACES_TO, REPLICAS_BEFORE,
        REPLICAS_MOVING, REPLICATED_JOB, RESTARTS_WITH, RESTORED_FROM, RESTORING_VOLUME, REVISION, REVISION_NUMBER,
        REVISION_OBJECTS, REVISION_SOURCES, ROLLBACK_PACE, ROLLING_BACK, RUN, SCRATCH, SECRETS, SERVICE, SETTINGS, SLUG,
        STACK_IMAGE, STACK_NAMESPACE, STOPPED, SYSTEM, SYSTEM_CONTROLLER, SYSTEM_INGRESS, SYSTEM_REGISTRY_MIRROR, TASK,
        TASK_NAME, TASK_SERVICE, TASK_SERVICE_NAME, TRIAL, TRUST, UPDATING, UPGRADED, VOLUME, WORKING_DIRECTORY, digest,
        is_one_off, is_reserved}; }
    { use hoist_engine::observation::{Cluster, ContainerDefinition, Health, MountedVolume, Observation, ObservedBuild,
        ObservedContainer, ObservedImage, ObservedIngress, ObservedNetwork, ObservedNode, ObservedObject,
        ObservedService, ObservedSource, ObservedTask, ObservedVolume, PathContent, PublishedPort, ServicePort,
        SetAside, Target, TaskState, Unattended}; }
    { use hoist_engine::observe::{containers_by_engine, observe, observe_reachable}; }
    { use hoist_engine::quorum::{NEW_LEADER, Quorum, QuorumAnswer}; }
    { use hoist_engine::replicas::{Replicas, crash_loop, is_job, replica_of}; }
    { use hoist_engine::in_memory::{Connect, connect_tcp, connecting_with, current, inherited}; }
    { use hoist_engine::read_ahead::{ReadAhead, Reads}; }
    { use hoist_engine::tls::{client_config, explain, refusal}; }
    { use hoist::{bootstrap, deploy, difference, hosts, plan}; }
    { use hoist::cli::{Arguments, CliError, run}; }
    { use hoist::cli::completion::{CompletionArguments, answer, completion}; }
    { use hoist::cli::error::{CliError}; }
    { use hoist::cli::panic::{EXIT_CODE, on_request, report_and_exit}; }
    { use hoist::cli::refusals::{REFUSALS, UnsupportedUsage, find}; }
    { use hoist::cli::settings::{Environment, Settings}; }
    { use hoist::open_files::{raise_limit}; }
    { use hoist::ui::{ColourChoice, Output, ProgressDisplay, ProgressMode, Stream}; }
    { use hoist::ui::audit::{json, table}; }
    { use hoist::ui::diagnostics::{count, render, report}; }
    { use hoist::ui::error::{render, report}; }
    { use hoist::ui::history::{difference, json, pruned, table}; }
    { use hoist::ui::host_images::{Row, list, rows, title}; }
    { use hoist::ui::jobs::{backups, snapshots, snapshots_json, table}; }
    { use hoist::ui::lists::{event, images, processes, projects, usage, volumes}; }
    { use hoist::ui::logs::{LogPrinter, LogStyle, ReplicaLine}; }
    { use hoist::ui::measure::{age, ago, binary_size, decimal_size, duration, size}; }
    { use hoist::ui::monitor::{KeyAction, LOG_LINES, View}; }
    { use hoist::ui::monitor::screen::{Screen}; }
    { use hoist::ui::output::{Capabilities, ColourChoice, Output, Stream}; }
    { use hoist::ui::password::{ask}; }
    { use hoist::ui::pki::{migration, requested, status, status_json}; }
    { use hoist::ui::plan::{render, render_json, render_json_with, summary}; }
    { use hoist::ui::plural::{count, of}; }
    { use hoist::ui::progress::{ProgressDisplay, ProgressMode}; }
    { use hoist::ui::ps::{address, json, ports, table}; }
    { use hoist::ui::recovery::{steps}; }
    { use hoist::ui::rolling::{steps, steps_json}; }
    { use hoist::ui::status::{json, render}; }
    { use hoist::ui::support::{render}; }
    { use hoist::ui::tables::{Table, distinct, host_names, hosts, hosts_json, moves, moves_json, volumes, volumes_json};
        }
    { use hoist::ui::template::{RowTemplate}; }
    { use hoist::ui::terminal::{RelayError, relay, size}; }
    { use hoist::ui::volume_move::{steps}; }
    { use hoist::deploy::commands::restore::{check, restore, restore_snapshots, restore_volumes}; }
    { use hoist::deploy::commands::save::{SaveOptions, save}; }
    { use hoist::deploy::commands::doctor::{Diagnosis, diagnose, heal}; }
    { use hoist::deploy::commands::drill::{DrillOptions, DrillReport, FaultAction, FaultInjector, FaultRecovery,
        FaultReport, drill, remove, run_faults}; }
    { use hoist::deploy::commands::patch_hosts::{Due, check, patch}; }
    { use hoist::deploy::commands::survive::{model, rules, state}; }
    { use hoist::deploy::state::backup_file::{Identities, Recipients}; }
    { use hoist::plan::diagnosis::{Check, Confirmation, Cure, Finding, Severity, cure, diagnose}; }
    { use hoist::plan::diagnosis::examination::{Arrival, ClusterState, Examination, ExaminedHost, FileSystem,
        HostHealth, Replica}; }
    { use hoist::plan::diagnosis::probes::{Answer, Probe, ProbeKind, Request, plan}; }
    { use hoist::plan::survival::{Advice, Cause, Cure, Failure, FailureDomain, Finding, GroupModel, LocalVolume,
        Outcome, PoolModel, PoolRules, PoolState, Prediction, Question, Recovery, Survival, Workload, advise, predict};
        }
    { use hoist::plan::drill::schedule::{Fault, HostFault, schedule}; }
    { use hoist::plan::drill::twin::{Twin, TwinOptions, name, of}; }
    { use hoist::plan::drill::verdict::{Availability, Data, Measurements, OUTAGE, Sample, Verdict}; }
    { use hoist::plan::operations::backup::{BackupError, FORMAT, FORMAT_WITH_CERTIFICATES, FORMAT_WITH_PATHS, Inventory,
        NewNames, SavedAcmeSecret, SavedArchive, SavedImage, SavedObject, SavedProject, SavedSource, SavedStream,
        SavedVolume, on_hosts_of}; }
    { use hoist::plan::operations::backup::lost_volumes::{RestoreFailure, VolumeRestore, plan, select}; }
    { use hoist::plan::operations::backup::placement::{hosts, origin}; }
    { use hoist::plan::operations::host_patches::{EngineRefusal, HostPatch, PatchRequest, Reboots, patch}; }
    { use hoist::ui::backup::{json, table}; }
    { use hoist::ui::doctor::{json, restarted, summary, table}; }
    { use hoist::ui::drill::{render, render_json, twin}; }
    { use hoist::ui::host_patches::{json, table}; }
    { use hoist::ui::survival::{json, render}; }
    { use hoist::deploy::Deployment; }
    { use hoist::deploy::deployment::Deployment; }
};

/// These futures can be spawned.
fn _are_send() {
    use hoist::deploy::commands;
    fn any<T>() -> T {
        unreachable!()
    }
    fn sent(_: impl Send) {}
    sent(commands::audit::read(any(), any()));
    sent(commands::contexts::contexts(any(), any()));
    sent(commands::debug::create(any(), any(), any(), any(), any()));
    sent(commands::doctor::diagnose(any(), any()));
    sent(commands::doctor::heal(any(), any(), any()));
    sent(commands::down::down(any(), any(), any()));
    sent(commands::down::plan(any(), any(), any()));
    sent(commands::drill::remove(any(), any()));
    sent(commands::history::prune(any(), any(), any(), any()));
    sent(commands::history::history(any(), any()));
    sent(commands::history::compare(any(), any(), any(), any()));
    sent(commands::history::planned(any(), any(), any()));
    sent(commands::host_images::list(any(), any()));
    sent(commands::host_images::push(any(), any(), any(), any(), any()));
    sent(commands::host_images::prune(any(), any(), any(), any()));
    sent(commands::inspect::processes(any(), any()));
    sent(commands::inspect::usage(any(), any(), any()));
    sent(commands::inspect::images(any(), any()));
    sent(commands::inspect::volumes(any(), any()));
    sent(commands::lifecycle::start(any(), any(), any()));
    sent(commands::lifecycle::stop(any(), any(), any()));
    sent(commands::lifecycle::restart(any(), any(), any()));
    sent(commands::lifecycle::removable(any(), any(), any()));
    sent(commands::lifecycle::remove(any(), any(), any(), any()));
    sent(commands::lifecycle::kill(any(), any(), any(), any()));
    sent(commands::lifecycle::set_paused(any(), any(), any(), any()));
    sent(commands::manage_hosts::up(any(), any(), any()));
    sent(commands::manage_hosts::down(any(), any(), any()));
    sent(commands::manage_hosts::remove(any(), any(), any(), any()));
    sent(commands::manage_hosts::drain(any(), any(), any()));
    sent(commands::manage_hosts::activate(any(), any(), any()));
    sent(commands::manage_hosts::label(any(), any(), any(), any()));
    sent(commands::move_volume::planned(any(), any(), any(), any()));
    sent(commands::patch_hosts::check(any(), any(), any()));
    sent(commands::patch_hosts::patch(any(), any(), any(), any()));
    sent(commands::pki::enrol::request(any(), any(), any()));
    sent(commands::pki::enrol::approve(any(), any(), any()));
    sent(commands::pki::migrate::plan(any(), any()));
    sent(commands::pki::migrate::migrate(any(), any()));
    sent(commands::pki::rotate::rotate(any(), any(), any()));
    sent(commands::pki::status::status(any(), any()));
    sent(commands::projects::list(any(), any(), any()));
    sent(commands::read_state::replicas(any(), any()));
    sent(commands::read_state::volumes(any(), any()));
    sent(commands::read_state::hosts(any(), any()));
    sent(commands::read_state::host(any(), any(), any()));
    sent(commands::rebalance::rebalance(any(), any(), any()));
    sent(commands::rebalance::moves(any(), any(), any()));
    sent(commands::recover::leaderless(any(), any(), any()));
    sent(commands::restore::check(any(), any()));
    sent(commands::rolling_upgrade::steps(any(), any(), any()));
    sent(commands::save::save(any(), any(), any(), any(), any()));
    sent(commands::service_images::build(any(), any(), any()));
    sent(commands::service_images::check(any(), any(), any()));
    sent(commands::service_images::push(any(), any(), any(), any()));
    sent(commands::service_images::pull(any(), any(), any(), any()));
    sent(commands::survive::model(any(), any(), any()));
    sent(commands::survive::state(any()));
    sent(commands::to_glance::store(any(), any(), any(), any()));
}
