//! Renders a plan as text (`hoist plan`, `--dry-run`) or as JSON.

pub(super) mod differences;

use serde_json::{Map, Value, json};

use super::{measure, plural, style, text};
use crate::hosts::ResourceAction;
use crate::plan::ingress::{IngressChange, IngressPlan};
use crate::plan::resources::project_files;
use crate::plan::{Action, ContainerReplacement, ObjectKind, Plan, Reason, ServicePlan, Step, UpdatePace};
use hoist_compose::Place;

/// Renders the plan as text: the changes by kind, the notes, and a summary in the last line.
pub fn render(plan: &Plan) -> String {
    let lines = all_lines(plan);
    let mut rendered = String::new();
    for group in PlanSection::ALL {
        let lines: Vec<&PlanLine> = lines.iter().filter(|line| line.group == group).collect();
        rendered.push_str(&group_text(group, &lines));
    }
    for note in &plan.notes {
        let differences = note.differences.iter().map(|difference| format!("  {difference}\n"));
        let at = match (&note.place, &note.path) {
            (Some(place), _) => format!("{place}: "),
            (None, Some(path)) => format!("`{path}`: "),
            (None, None) => String::new(),
        };
        let word = style::paint(style::BOLD, "note:");
        rendered.push_str(&format!("{word} {at}{}\n", note.message));
        rendered.extend(differences);
    }
    if !plan.notes.is_empty() {
        rendered.push('\n');
    }
    rendered.push_str(&summary(plan));
    rendered.push('\n');
    rendered
}

/// Returns the summary: `3 to create, 1 to change, 0 to remove`, or `nothing to do`.
pub fn summary(plan: &Plan) -> String {
    let unchanged = plan.unchanged.len();
    if plan.is_empty() {
        return match unchanged {
            0 => "nothing to do".to_owned(),
            _ => format!("nothing to do: {} up to date", plural::count(unchanged, "service")),
        };
    }
    let count = EffectCounts::of(plan);
    let mut summary = format!(
        "{} to create, {} to change, {} to remove",
        count.create, count.change, count.remove
    );
    if unchanged > 0 {
        summary.push_str(&format!(", {} up to date", plural::count(unchanged, "service")));
    }
    summary
}

/// Renders the plan as one JSON object with `steps`, `unchanged`, `notes` and `summary`. `after`
/// contains indices into `steps`.
pub fn render_json(plan: &Plan) -> String {
    let mut places: Vec<Vec<usize>> = Vec::new();
    let mut steps: Vec<Value> = Vec::new();
    for step in &plan.steps {
        let after: Vec<usize> = (step.after.iter())
            .flat_map(|before| places.get(*before).cloned().unwrap_or_default())
            .collect();
        let lines = lines(step);
        places.push((steps.len()..steps.len() + lines.len()).collect());
        steps.extend(lines.iter().map(|line| step_json(step, line, &after)));
    }
    let notes: Vec<Value> = (plan.notes.iter())
        .map(|note| {
            let place = note.place.as_ref().map(Place::to_string);
            let mut object = json!({"message": note.message, "path": note.path, "place": place});
            if !note.differences.is_empty() {
                object["differences"] = note.differences.iter().map(differences::json).collect();
            }
            object
        })
        .collect();
    let count = EffectCounts::of(plan);
    let object = json!({
        "steps": steps,
        "unchanged": plan.unchanged,
        "notes": notes,
        "summary": {"create": count.create, "change": count.change, "remove": count.remove},
    });
    format!("{object:#}\n")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PlanSection {
    /// Resources that the hosts share, and other resources of their providers.
    Shared,
    Hosts,
    Images,
    Resources,
    Services,
    Ingress,
}

impl PlanSection {
    const ALL: [PlanSection; 6] = [
        PlanSection::Shared,
        PlanSection::Hosts,
        PlanSection::Images,
        PlanSection::Resources,
        PlanSection::Services,
        PlanSection::Ingress,
    ];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    Create,
    Change,
    Remove,
}

impl Effect {
    fn word(self) -> &'static str {
        match self {
            Effect::Create => "create",
            Effect::Change => "change",
            Effect::Remove => "remove",
        }
    }

    fn sign(self) -> String {
        match self {
            Effect::Create => style::paint(style::GOOD, "+"),
            Effect::Change => style::paint(style::WARN, "~"),
            Effect::Remove => style::paint(style::BAD, "-"),
        }
    }
}

#[derive(Default)]
struct EffectCounts {
    create: usize,
    change: usize,
    remove: usize,
}

impl EffectCounts {
    fn of(plan: &Plan) -> Self {
        let mut count = EffectCounts::default();
        for line in all_lines(plan) {
            match line.effect {
                Effect::Create => count.create += 1,
                Effect::Change => count.change += 1,
                Effect::Remove => count.remove += 1,
            }
        }
        count
    }
}

/// One line of the plan.
struct PlanLine {
    group: PlanSection,
    effect: Effect,
    /// The stable name of the action in JSON.
    action: &'static str,
    /// Such as `network` or `volume`. Printed if a group contains several kinds.
    kind: &'static str,
    name: String,
    /// The service that the object belongs to, unless the object is the service itself.
    service: Option<String>,
    hosts: Vec<String>,
    /// Further information that precedes the hosts, such as the number of replicas.
    about: Option<String>,
    reason: Reason,
}

/// Returns the lines of a plan. All steps for the same image share one line.
fn all_lines(plan: &Plan) -> Vec<PlanLine> {
    let mut all: Vec<PlanLine> = Vec::new();
    for line in plan.steps.iter().flat_map(lines) {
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
fn lines(step: &Step) -> Vec<PlanLine> {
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
        about: Some(match differences::consequence(&step.reason) {
            Some(consequence) => format!("{}, {consequence}", replicas(plan.replicas)),
            None => replicas(plan.replicas),
        }),
        ..of(PlanSection::Services, effect, action, "service", &plan.service)
    };
    let container = |effect, action, name: &str, service: &str, host: &str| PlanLine {
        service: Some(service.to_owned()),
        hosts: vec![host.to_owned()],
        ..of(PlanSection::Services, effect, action, "container", name)
    };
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
        Action::ChangeResource { resource } => {
            let (effect, action) = match resource.change {
                ResourceAction::Create => (Effect::Create, "make_resource"),
                ResourceAction::Change => (Effect::Change, "change_resource"),
                ResourceAction::Remove => (Effect::Remove, "remove_resource"),
            };
            of(PlanSection::Shared, effect, action, resource.kind, &resource.name)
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
        Action::CopyFiles { source, hosts, is_new } => {
            let effect = if *is_new { Effect::Create } else { Effect::Change };
            PlanLine {
                hosts: hosts.clone(),
                ..resource(effect, "copy_files", "path", &project_files::shown(source))
            }
        }
        Action::CreateObject { object } => {
            resource(Effect::Create, "create_object", object_kind(object.kind), &object.name)
        }
        Action::RelabelObject { object, .. } => {
            resource(Effect::Change, "relabel_object", object_kind(object.kind), &object.name)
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
        Action::SettleIngress { ingress } => PlanLine {
            about: Some(ingress_routes(ingress)),
            ..of(
                PlanSection::Ingress,
                ingress_effect(ingress),
                "settle_ingress",
                "ingress",
                crate::plan::ingress::NAME,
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

fn ingress_effect(ingress: &IngressPlan) -> Effect {
    match ingress.change {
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

fn replicas(replicas: Option<u64>) -> String {
    match replicas {
        None => "one replica on each host".to_owned(),
        Some(number) => plural::count(usize::try_from(number).unwrap_or(usize::MAX), "replica"),
    }
}

/// Returns the title of a group. For resources, it lists the kinds in the order of their first
/// lines: `networks, volumes`.
fn title(group: PlanSection, lines: &[&PlanLine]) -> String {
    match group {
        PlanSection::Hosts => "hosts".to_owned(),
        PlanSection::Images => "images".to_owned(),
        PlanSection::Services => "services".to_owned(),
        PlanSection::Shared => "infrastructure".to_owned(),
        PlanSection::Ingress => "ingress".to_owned(),
        PlanSection::Resources => {
            let mut kinds: Vec<&str> = Vec::new();
            for line in lines {
                if !kinds.contains(&line.kind) {
                    kinds.push(line.kind);
                }
            }
            let kinds: Vec<String> = kinds.into_iter().map(|kind| plural::of(2, kind)).collect();
            kinds.join(", ")
        }
    }
}

fn group_text(group: PlanSection, lines: &[&PlanLine]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let several_kinds = match group {
        PlanSection::Shared => true,
        PlanSection::Resources => lines.iter().any(|line| line.kind != lines[0].kind),
        PlanSection::Hosts | PlanSection::Images | PlanSection::Services | PlanSection::Ingress => false,
    };
    let names: Vec<String> = (lines.iter())
        .map(|line| match several_kinds {
            true => format!("{} {}", line.kind, line.name),
            false => line.name.clone(),
        })
        .collect();
    let width = names.iter().map(|name| text::width(name)).max().unwrap_or(0);
    let mut rendered = format!("{}\n", style::paint(style::BOLD, &title(group, lines)));
    for (line, name) in lines.iter().zip(&names) {
        let facts = facts(line);
        let row = format!("  {} {}  {facts}", line.effect.sign(), text::pad(name, width));
        rendered.push_str(row.trim_end());
        rendered.push('\n');
        for difference in differences::listed(&line.reason) {
            rendered.push_str(&format!("      {difference}\n"));
        }
    }
    rendered.push('\n');
    rendered
}

/// Returns the reason, followed by further information and the hosts.
fn facts(line: &PlanLine) -> String {
    let mut about: Vec<String> = line.about.iter().cloned().collect();
    if !line.hosts.is_empty() {
        about.push(format!("on {}", line.hosts.join(", ")));
    }
    match (line.reason.text.is_empty(), about.is_empty()) {
        (true, _) => about.join(", "),
        (false, true) => line.reason.text.clone(),
        (false, false) => {
            let about = style::paint(style::DIM, &format!("({})", about.join(", ")));
            format!("{} {about}", line.reason)
        }
    }
}

fn step_json(step: &Step, line: &PlanLine, after: &[usize]) -> Value {
    let mut object = Map::new();
    let mut put = |key: &str, value: Value| object.insert(key.to_owned(), value);
    put("action", json!(line.action));
    put("change", json!(line.effect.word()));
    put("kind", json!(line.kind));
    put("name", json!(line.name));
    if let Some(service) = &line.service {
        put("service", json!(service));
    }
    if !line.hosts.is_empty() {
        put("hosts", json!(line.hosts));
    }
    if let Action::CreateService { service } | Action::UpdateService { service, .. } = &step.action {
        put("image", json!(service.image.as_str()));
        put("replicas", json!(service.replicas));
    }
    put("reason", json!(line.reason.text));
    if !line.reason.differences.is_empty() {
        put(
            "differences",
            line.reason.differences.iter().map(differences::json).collect(),
        );
    }
    put("after", json!(after));
    Value::Object(object)
}

#[cfg(test)]
mod tests;
