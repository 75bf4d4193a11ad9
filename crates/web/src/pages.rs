//! Renders the templates in `templates/`. They escape every value, and none is marked as safe.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use jiff::Timestamp;
use minijinja::{AutoEscape, Environment, UndefinedBehavior, Value, context};
use serde_json::json;
use url::form_urlencoded;

use crate::Action;
use crate::board::{Board, Topic};

const TEMPLATES: [(&str, &str); 10] = [
    ("layout", include_str!("../templates/layout.html")),
    ("parts", include_str!("../templates/parts.html")),
    ("overview", include_str!("../templates/overview.html")),
    ("project", include_str!("../templates/project.html")),
    ("service", include_str!("../templates/service.html")),
    ("deployments", include_str!("../templates/deployments.html")),
    ("host", include_str!("../templates/host.html")),
    ("routes", include_str!("../templates/routes.html")),
    ("action", include_str!("../templates/action.html")),
    ("activity", include_str!("../templates/activity.html")),
];

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    environment.set_auto_escape_callback(|_| AutoEscape::Html);
    environment.set_undefined_behavior(UndefinedBehavior::Chainable);
    environment.add_function("link", link);
    environment.add_filter("size", size);
    environment.add_filter("time", time);
    for (name, text) in TEMPLATES {
        environment
            .add_template(name, text)
            .expect("the templates are compiled in, and tests render each");
    }
    environment
});

/// A page with the fields of its URL.
pub struct Page {
    name: String,
    fields: BTreeMap<String, String>,
    /// By their names in the template.
    topics: Vec<(&'static str, Topic)>,
}

impl Page {
    /// Returns the page, or why there is none.
    pub fn new(name: &str, fields: BTreeMap<String, String>) -> Result<Page, String> {
        let field = |key: &str| fields.get(key).cloned().unwrap_or_default();
        let mut topics = match name {
            "overview" => vec![("loads", Topic::Loads), ("traffic", Topic::Traffic)],
            "project" => vec![("plan", Topic::Plan)],
            "service" => vec![
                ("traffic", Topic::Traffic),
                ("usage", Topic::Usage(field("name"), field("service"))),
                ("log", Topic::Log(field("name"), field("service"))),
            ],
            "deployments" => vec![("history", Topic::History(field("name")))],
            "host" => vec![
                ("loads", Topic::Loads),
                ("losses", Topic::Losses),
                ("traffic", Topic::Traffic),
            ],
            "action" => vec![("preview", Topic::Preview(Action::of(&fields)?))],
            "routes" | "activity" => Vec::new(),
            _ => return Err("there is no such page".to_owned()),
        };
        topics.push(("pool", Topic::Pool));
        Ok(Page {
            name: name.to_owned(),
            fields,
            topics,
        })
    }

    pub(crate) fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.topics.iter().map(|(_, topic)| topic)
    }
}

/// Renders a page from what the board has now, and lets the feed read its topics.
pub fn render(board: &Board, page: &Page) -> Result<String, minijinja::Error> {
    let (mut state, mut values, mut errors) = (board.lock(), BTreeMap::new(), BTreeMap::new());
    for (name, topic) in &page.topics {
        let entry = state.want(topic.clone());
        values.extend(entry.value.as_ref().map(|(value, _)| (*name, value.clone())));
        errors.insert(*name, entry.error.clone());
    }
    let activity = state.activity.as_ref().map(|last| {
        context! { title => last.action.title(), command => last.command.as_str(), output => last.output.text(), has_succeeded => last.has_succeeded }
    });
    values.extend([
        ("page", page.name.as_str().into()),
        ("fields", value(json!(page.fields))),
        ("errors", value(json!(errors))),
        ("stale", state.staleness().into()),
        ("read_only", state.read_only.into()),
        ("activity", activity.into()),
        ("action", Action::of(&page.fields).ok().map(|own| own.title()).into()),
    ]);
    drop(state);
    ENVIRONMENT.get_template(&page.name)?.render(Value::from(values))
}

pub(crate) fn value(json: serde_json::Value) -> Value {
    minijinja::value::Serde(json).into()
}

/// Returns the relative URL of the page of a project, a host, or a service of a project.
pub(crate) fn link(page: &str, name: &str, service: Option<&str>) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query
        .append_pair("name", name)
        .extend_pairs(service.map(|own| ("service", own)));
    format!("{page}?{}", query.finish())
}

fn size(bytes: f64) -> String {
    let (unit, factor) = [("TB", 1e12), ("GB", 1e9), ("MB", 1e6)]
        .into_iter()
        .find(|(_, factor)| bytes >= *factor)
        .unwrap_or(("kB", 1e3));
    format!("{:.1$} {unit}", bytes / factor, usize::from(bytes < 10.0 * factor))
}

fn time(text: &str) -> String {
    let local = |time: Timestamp| {
        time.to_zoned_datetime(jiff::tz::TimeZone::system())
            .strftime("%Y-%m-%d %H:%M %Z")
            .to_string()
    };
    text.parse().map_or_else(|_| text.to_owned(), local)
}
