//! Renders a plan as text (`hoist plan`, `--dry-run`) or as JSON.

mod addresses;
pub(super) mod differences;
mod lines;
pub(crate) mod markdown;

use indexmap::IndexSet;
use serde_json::{Value, json};

use super::{plural, style, text};
use hoist_compose::Place;
use hoist_plan::{Action, Plan, Step};
use lines::{Effect, PlanLine, PlanSection, all_lines, lines};

/// Renders the plan as text: the changes by kind, the addresses, the notes, and a summary in the
/// last line.
pub fn render(plan: &Plan) -> String {
    let lines = all_lines(plan);
    let mut rendered = String::new();
    for group in PlanSection::ALL {
        let lines: Vec<&PlanLine> = lines.iter().filter(|line| line.group == group).collect();
        rendered.push_str(&group_text(group, &lines));
    }
    rendered.push_str(&addresses::text(plan));
    for note in &plan.notes {
        let differences = note.differences.iter().map(|difference| format!("  {difference}\n"));
        let at = match (&note.place, &note.path) {
            (Some(place), _) => format!("{}: ", super::words::relative(place)),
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
    let [create, change, remove] = effect_counts(plan);
    let mut summary = format!("{create} to create, {change} to change, {remove} to remove");
    if unchanged > 0 {
        summary.push_str(&format!(", {} up to date", plural::count(unchanged, "service")));
    }
    summary
}

/// Renders the plan as one JSON object with `steps`, `unchanged`, `notes` and `summary`. `after`
/// contains indices into `steps`.
pub fn render_json(plan: &Plan) -> String {
    render_json_with(plan, [])
}

/// Renders the plan like [`render_json`], with further fields.
pub fn render_json_with<const N: usize>(plan: &Plan, further: [(&str, Value); N]) -> String {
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
    let [create, change, remove] = effect_counts(plan);
    let mut object = json!({
        "steps": steps,
        "unchanged": plan.unchanged,
        "notes": notes,
        "summary": {"create": create, "change": change, "remove": remove},
    });
    addresses::add_json(plan, &mut object);
    for (name, value) in further {
        object[name] = value;
    }
    format!("{object:#}\n")
}

/// Returns how many lines of a plan create, change and remove something.
fn effect_counts(plan: &Plan) -> [usize; 3] {
    let lines = all_lines(plan);
    let count = |effect: Effect| lines.iter().filter(|line| line.effect == effect).count();
    [Effect::Create, Effect::Change, Effect::Remove].map(count)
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
            let kinds: IndexSet<&str> = lines.iter().map(|line| line.kind).collect();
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
    let mut object = json!({"action": line.action, "change": line.effect.word(), "kind": line.kind, "name": line.name});
    if let Some(service) = &line.service {
        object["service"] = json!(service);
    }
    if !line.hosts.is_empty() {
        object["hosts"] = json!(line.hosts);
    }
    if let Action::CreateService { service } | Action::UpdateService { service, .. } = &step.action {
        object["image"] = json!(service.image.as_str());
        object["replicas"] = json!(service.replicas);
    }
    object["reason"] = json!(line.reason.text);
    if !line.reason.differences.is_empty() {
        object["differences"] = line.reason.differences.iter().map(differences::json).collect();
    }
    object["after"] = json!(after);
    object
}

#[cfg(test)]
mod tests;
