//! Converts the steps of a plan to lines, which the text and the JSON share.

use super::differences;
use crate::hosts::{ResourceAction, ResourceChange};
use crate::ui::{measure, plural, style};
use hoist_engine::jobs::Definition;
use hoist_plan::ingress::{IngressChange, IngressPlan};
use hoist_plan::resources::project_files;
use hoist_plan::swarm::release::quick_checks;
use hoist_plan::{Action, ContainerReplacement, ObjectKind, Plan, Reason, ServicePlan, Step, UpdatePace};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PlanSection {
    /// Resources that the hosts share, and other resources of their providers.
    Shared,
    Hosts,
    Images,
    Resources,
    Services,
    Ingress,
}

impl PlanSection {
    pub(super) const ALL: [PlanSection; 6] = [
        PlanSection::Shared,
        PlanSection::Hosts,
        PlanSection::Images,
        PlanSection::Resources,
        PlanSection::Services,
        PlanSection::Ingress,
    ];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Create,
    Change,
    Remove,
}

impl Effect {
    pub(super) fn word(self) -> &'static str {
        match self {
            Effect::Create => "create",
            Effect::Change => "change",
            Effect::Remove => "remove",
        }
    }

    pub(super) fn sign(self) -> String {
        match self {
            Effect::Create => style::paint(style::GOOD, "+"),
            Effect::Change => style::paint(style::WARN, "~"),
            Effect::Remove => style::paint(style::BAD, "-"),
        }
    }
}

/// One line of the plan.
pub(super) struct PlanLine {
    pub group: PlanSection,
    pub effect: Effect,
    /// The stable name of the action in JSON.
    pub action: &'static str,
    /// Such as `network` or `volume`. Printed if a group contains several kinds.
    pub kind: &'static str,
    pub name: String,
    /// The service that the object belongs to, unless the object is the service itself.
    pub service: Option<String>,
    pub hosts: Vec<String>,
    /// Further information that precedes the hosts, such as the number of replicas.
    pub about: Option<String>,
    pub reason: Reason,
}

/// Returns the lines of a plan. All steps for the same image share one line.
pub(super) fn all_lines(plan: &Plan) -> Vec<PlanLine> {
    let mut all: Vec<PlanLine> = Vec::new();
    for line in plan.steps.iter().flat_map(|step| lines_with_order(plan, step)) {
        let is_same =
            |other: &&mut PlanLine| [line.group, other.group] == [PlanSection::Images; 2] && other.name == line.name;
        match all.iter_mut().find(is_same) {
            Some(first) => {
                first.hosts.extend(line.hosts);
                first.hosts.sort();
                first.hosts.dedup();
            }
            None => all.push(line),
        }
    }
    all
}

/// Adds to the lines of a step the hooks of other services that it waits for.
fn lines_with_order(plan: &Plan, step: &Step) -> Vec<PlanLine> {
    let mut waits = Vec::from_iter(
        step.after
            .iter()
            .filter_map(|before| match &plan.steps.get(*before)?.action {
                Action::PreStart { hook } if step.action.service()? != hook.service => {
                    Some(format!("after {}.pre_start", hook.service))
                }
                _ => None,
            }),
    );
    waits.dedup();
    let mut all = lines(step);
    for line in all.iter_mut().filter(|_| !waits.is_empty()) {
        line.about = Some(Vec::from_iter(line.about.iter().chain(&waits).cloned()).join(", "));
    }
    all
}

/// Continues a list with the defaults of a release.
fn defaults(plan: &ServicePlan) -> String {
    let together = plan.release.together.then(|| ", together after a trial".to_owned());
    let checks = plan
        .release
        .quick_checks
        .then(|| format!(", start_interval defaults to {:?}", quick_checks::INTERVAL));
    together.into_iter().chain(checks).collect()
}

/// Returns the lines of containers that are replaced.
fn replaced(service: &str, pace: &UpdatePace, replacements: &[ContainerReplacement]) -> Vec<PlanLine> {
    let line = |replacement: &ContainerReplacement| PlanLine {
        group: PlanSection::Services,
        effect: Effect::Change,
        action: "replace_container",
        kind: "container",
        name: replacement.container.name.clone(),
        service: Some(service.to_owned()),
        hosts: vec![replacement.container.host.clone()],
        about: at_pace(pace, replacements.len()),
        reason: replacement.reason.clone(),
    };
    replacements.iter().map(line).collect()
}

/// Describes the pace: `2 at once, 10.0 s apart`. `None` if the containers are replaced one by one
/// without a pause.
fn at_pace(pace: &UpdatePace, replacements: usize) -> Option<String> {
    let batch = pace.batch(replacements).min(replacements);
    let together = (batch > 1).then(|| format!("{batch} at once"));
    let apart = !pace.delay.is_zero() && batch < replacements;
    let apart = apart.then(|| format!("{} apart", measure::duration(pace.delay)));
    let words: Vec<String> = together.into_iter().chain(apart).collect();
    (!words.is_empty()).then(|| words.join(", "))
}

/// Returns the lines of a step. There are several if the step replaces several containers.
pub(super) fn lines(step: &Step) -> Vec<PlanLine> {
    let of = |group, effect, action, kind, name: &str| PlanLine {
        group,
        effect,
        action,
        kind,
        name: name.to_owned(),
        service: None,
        hosts: Vec::new(),
        about: None,
        reason: step.reason.clone(),
    };
    let host = |effect, action, name: &str| of(PlanSection::Hosts, effect, action, "host", name);
    let image = |action, name: &str| of(PlanSection::Images, Effect::Create, action, "image", name);
    let resource = |effect, action, kind, name: &str| of(PlanSection::Resources, effect, action, kind, name);
    let service = |effect, action, plan: &ServicePlan| PlanLine {
        about: Some(
            match differences::consequence(&step.reason) {
                Some(consequence) => format!("{}, {consequence}", replicas(plan)),
                None => replicas(plan),
            } + &defaults(plan),
        ),
        ..of(PlanSection::Services, effect, action, "service", &plan.service)
    };
    let container = |effect, action, name: &str, service: &str, host: &str| PlanLine {
        service: Some(service.to_owned()),
        hosts: vec![host.to_owned()],
        ..of(PlanSection::Services, effect, action, "container", name)
    };
    let create_if = |is_new: bool| if is_new { Effect::Create } else { Effect::Change };
    let line = match &step.action {
        Action::CreateHost {
            host: name,
            group,
            provider,
        } => PlanLine {
            about: Some(format!("group `{group}`, {provider}")),
            ..host(Effect::Create, "make_host", name)
        },
        Action::StartHost { host: name } => host(Effect::Change, "start_host", name),
        Action::RemoveHost { host: name } => host(Effect::Remove, "remove_host", name),
        Action::BootstrapHost { host: name } => host(Effect::Change, "bootstrap_host", name),
        Action::ReplaceHost {
            host: name,
            group,
            provider,
        } => PlanLine {
            about: Some(format!("replaced, group `{group}`, {provider}")),
            ..host(Effect::Change, "replace_host", name)
        },
        Action::ChangeManagers { to } => PlanLine {
            about: Some(format!("{} of the cluster", plural::count(*to, "manager"))),
            ..of(
                PlanSection::Hosts,
                Effect::Change,
                "change_managers",
                "cluster",
                "managers",
            )
        },
        Action::DrainHost { host: name } => host(Effect::Change, "drain_host", name),
        Action::ActivateHost { host: name } => host(Effect::Change, "activate_host", name),
        Action::LabelHost { host: name, .. } => host(Effect::Change, "label_host", name),
        Action::RenewCertificates => of(
            PlanSection::Shared,
            Effect::Change,
            "renew_certificates",
            "certificates",
            "operators",
        ),
        Action::ChangeResource { .. }
        | Action::OpenPorts { .. }
        | Action::ClosePorts { .. }
        | Action::ChangeCloudVolumes { .. }
        | Action::RemoveCloudVolumes { .. }
        | Action::SettleBalancer { .. }
        | Action::SettleRecords { .. } => {
            let line = |resource: ResourceChange| {
                let (effect, action) = match resource.change {
                    ResourceAction::Create => (Effect::Create, "make_resource"),
                    ResourceAction::Change => (Effect::Change, "change_resource"),
                    ResourceAction::Remove => (Effect::Remove, "remove_resource"),
                };
                PlanLine {
                    reason: resource.why,
                    ..of(PlanSection::Shared, effect, action, resource.kind, &resource.name)
                }
            };
            return step.action.resources().into_iter().flatten().map(line).collect();
        }
        Action::RestoreData { from, records } => {
            let line = |record: &hoist_engine::data_records::DataRecord| PlanLine {
                hosts: record.holders.keys().cloned().collect(),
                about: Some(format!("from the last backup of {from}")),
                ..resource(Effect::Create, "restore_data", "restore", &record.key)
            };
            return records.iter().map(line).collect();
        }
        Action::RemovePreview { preview, .. } => {
            resource(Effect::Remove, "remove_preview", "preview", &preview.project)
        }
        Action::BuildImage { image: name, service } => PlanLine {
            service: Some(service.clone()),
            about: Some("build".to_owned()),
            ..image("build_image", name.as_str())
        },
        Action::ProvideImage { image: name, hosts, .. } => PlanLine {
            hosts: hosts.clone(),
            ..image("provide_image", name.as_str())
        },
        Action::CreateNetwork { network } => PlanLine {
            hosts: network.host.iter().cloned().collect(),
            ..resource(Effect::Create, "create_network", "network", &network.name)
        },
        Action::CreateVolume { volume } => PlanLine {
            hosts: vec![volume.host.clone()],
            ..resource(Effect::Create, "create_volume", "volume", &volume.name)
        },
        Action::CarryOver { carry_over } => PlanLine {
            hosts: vec![carry_over.to.host.clone()],
            ..resource(Effect::Create, "create_volume", "volume", &carry_over.to.name)
        },
        Action::CopyFiles { source, hosts, is_new } => PlanLine {
            hosts: hosts.clone(),
            ..resource(create_if(*is_new), "copy_files", "path", &project_files::shown(source))
        },
        Action::CreateObject { object } => {
            resource(Effect::Create, "create_object", object_kind(object.kind), &object.name)
        }
        Action::RelabelObject { object, .. } => {
            resource(Effect::Change, "relabel_object", object_kind(object.kind), &object.name)
        }
        Action::PreStart { hook } => {
            let name = format!("{}.pre_start[{}]", hook.service, hook.index);
            PlanLine {
                service: Some(hook.service.clone()),
                ..of(PlanSection::Services, Effect::Create, "pre_start", "hook", &name)
            }
        }
        Action::CreateService { service: plan } => service(Effect::Create, "create_service", plan),
        Action::UpdateService { service: plan, .. } => service(Effect::Change, "update_service", plan),
        Action::AwaitService { service: plan, .. } => service(Effect::Change, "await_service", plan),
        // Waiting changes nothing.
        Action::AwaitDependency { .. } => return Vec::new(),
        Action::CreateContainer { container: plan } => {
            let effect = Effect::Create;
            container(effect, "create_container", &plan.name, &plan.service, &plan.host)
        }
        Action::ReplaceContainers {
            service,
            pace,
            replacements,
            ..
        } => return replaced(service, pace, replacements),
        Action::StartContainer {
            service, host, name, ..
        } => container(Effect::Change, "start_container", name, service, host),
        Action::EnableRestarts {
            service, host, name, ..
        } => container(Effect::Change, "enable_restarts", name, service, host),
        Action::RemoveContainer {
            service, host, name, ..
        } => container(Effect::Remove, "remove_container", name, service, host),
        Action::SetAsideContainer {
            service, host, name, ..
        } => container(Effect::Remove, "set_aside_container", name, service, host),
        Action::RemoveService { service, .. } => of(
            PlanSection::Services,
            Effect::Remove,
            "remove_service",
            "service",
            service,
        ),
        Action::SettleRegistryMirror { upstream, is_new } => PlanLine {
            about: Some(format!("cache of {upstream}")),
            ..resource(
                create_if(*is_new),
                "settle_registry_mirror",
                "mirror",
                hoist_plan::registry_mirror::NAME,
            )
        },
        Action::SettleController { controller } => resource(
            effect_of(controller.change),
            "settle_controller",
            "controller",
            hoist_plan::controller::NAME,
        ),
        Action::KeepImages => resource(Effect::Change, "keep_images", "keeper", "hoist-keeper"),
        Action::SettleIngress { ingress } => PlanLine {
            about: Some(ingress_routes(ingress)),
            ..of(
                PlanSection::Ingress,
                effect_of(ingress.change),
                "settle_ingress",
                "ingress",
                hoist_plan::ingress::NAME,
            )
        },
        Action::RemoveNetwork { name, host, .. } => PlanLine {
            hosts: host.iter().cloned().collect(),
            ..resource(Effect::Remove, "remove_network", "network", name)
        },
        Action::RemoveVolume { name, host } => PlanLine {
            hosts: vec![host.clone()],
            ..resource(Effect::Remove, "remove_volume", "volume", name)
        },
        Action::RemoveAnonymousVolume { mount, host, .. } => PlanLine {
            hosts: vec![host.clone()],
            ..resource(Effect::Remove, "remove_anonymous_volume", "volume", mount)
        },
        Action::RemoveObject { kind, name, .. } => resource(Effect::Remove, "remove_object", object_kind(*kind), name),
    };
    vec![line]
}

fn object_kind(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Config => "config",
        ObjectKind::Secret => "secret",
    }
}

fn effect_of(change: IngressChange) -> Effect {
    match change {
        IngressChange::Create => Effect::Create,
        IngressChange::Change => Effect::Change,
        IngressChange::Remove => Effect::Remove,
    }
}

/// Describes the ingress: `port 80 on every host; http://shop.example.org → web:8000`.
fn ingress_routes(ingress: &IngressPlan) -> String {
    let ports: Vec<String> = ingress.ports.iter().map(u16::to_string).collect();
    let on = match ports.len() {
        0 => "all hosts".to_owned(),
        number => format!("{} {} on every host", plural::of(number, "port"), ports.join(", ")),
    };
    std::iter::once(on)
        .chain(ingress.routes.iter().cloned())
        .collect::<Vec<_>>()
        .join("; ")
}

fn replicas(planned: &hoist_plan::ServicePlan) -> String {
    let job = planned
        .spec
        .labels
        .as_ref()
        .and_then(|own| own.get(hoist_engine::labels::JOB));
    if let Some(Definition {
        schedule: Some(times),
        timezone,
        ..
    }) = Definition::scheduled(job)
    {
        return format!("job at {times} {timezone}");
    }
    match planned.replicas {
        _ if job.is_some() => "job".to_owned(),
        None => "one replica on each host".to_owned(),
        Some(number) => plural::count(usize::try_from(number).unwrap_or(usize::MAX), "replica"),
    }
}
