//! Renders the Go templates of `--format`. A template sees the fields of the command's JSON output.

use std::sync::Arc;

use gotmpl::{MissingKey, TemplateError, Value};
use serde_json::Value as Json;

use super::tables::Table;
use crate::visible;

/// Returns `None` for invalid arguments.
type TemplateFunction = fn(&[Value]) -> Option<Value>;

/// Name, number of arguments, and implementation of the functions that Docker adds.
#[rustfmt::skip]
const FUNCTIONS: &[(&str, usize, TemplateFunction)] = &[
    ("json", 1, |a| Some(text(&to_json(&a[0]).to_string()))),
    ("lower", 1, |a| Some(text(&a[0].as_str()?.to_lowercase()))),
    ("upper", 1, |a| Some(text(&a[0].as_str()?.to_uppercase()))),
    ("title", 1, |a| Some(text(&title(a[0].as_str()?)))),
    ("split", 2, |a| Some(Value::List(a[0].as_str()?.split(a[1].as_str()?).map(text).collect()))),
    ("join", 2, |a| {
        let Value::List(parts) = &a[0] else { return None };
        Some(text(&parts.iter().map(Value::to_string).collect::<Vec<_>>().join(a[1].as_str()?)))
    }),
    ("truncate", 2, |a| Some(text(&a[0].as_str()?.chars().take(count(&a[1])?).collect::<String>()))),
    ("pad", 3, |a| Some(text(&format!("{}{}{}", " ".repeat(count(&a[1])?), a[0], " ".repeat(count(&a[2])?))))),
    ("label", 2, |a| {
        let Value::Map(labels) = &a[0] else { return None };
        Some(labels.get(a[1].as_str()?).cloned().unwrap_or_else(|| text("")))
    }),
];

/// Headings that are not the field's name in capitals.
const HEADINGS: &[(&str, &str)] = &[
    ("ID", "CONTAINER ID"),
    ("CreatedAt", "CREATED AT"),
    ("RunningFor", "CREATED"),
    ("CPUPerc", "CPU %"),
    ("MemUsage", "MEM USAGE / LIMIT"),
    ("MemPerc", "MEM %"),
    ("NetIO", "NET I/O"),
    ("BlockIO", "BLOCK I/O"),
];

/// A template for one row.
#[derive(Debug, Clone)]
pub struct RowTemplate {
    source: String,
    /// Tabs separate aligned columns with headings.
    is_table: bool,
}

impl RowTemplate {
    /// Parses `TEMPLATE` or `table TEMPLATE`.
    ///
    /// # Errors
    ///
    /// The syntax is invalid.
    pub fn parse(format: &str) -> Result<RowTemplate, TemplateError> {
        let columns = format.strip_prefix("table");
        // Within an action, the template language reads the escapes itself.
        let parts = columns
            .unwrap_or(format)
            .trim_matches(' ')
            .split_inclusive("}}")
            .map(|part| {
                let (literal, action) = part.split_at(part.find("{{").unwrap_or(part.len()));
                literal.replace("\\t", "\t").replace("\\n", "\n") + action
            });
        let template = RowTemplate {
            source: parts.collect(),
            is_table: columns.is_some(),
        };
        template.compile()?;
        Ok(template)
    }

    fn compile(&self) -> Result<gotmpl::Template, TemplateError> {
        let mut template = gotmpl::Template::new("format").missing_key(MissingKey::Error);
        for &(name, arguments, function) in FUNCTIONS {
            template = template.func(name, move |given: &[Value]| {
                let result = Some(given).filter(|given| given.len() == arguments).and_then(function);
                result.ok_or_else(|| TemplateError::Exec(format!("invalid arguments for `{name}`")))
            });
        }
        // The library has no methods.
        template.parse(&self.source.replace(".Label ", "label .LabelValues "))
    }

    /// Renders each object of `json`, which is an array or has one object per line.
    ///
    /// # Errors
    ///
    /// The template names an unknown field, or passes invalid arguments to a function.
    pub fn render(&self, json: &str) -> Result<String, TemplateError> {
        let template = self.compile()?;
        let documents = serde_json::Deserializer::from_str(json)
            .into_iter::<Json>()
            .map_while(Result::ok);
        let rows = documents.flat_map(|document| match document {
            Json::Array(rows) => rows,
            row => vec![row],
        });
        let lines = rows.map(|row| template.execute_to_string(&self.value(&row)));
        let lines = lines.collect::<Result<Vec<String>, _>>()?;
        if !self.is_table {
            return Ok(lines.into_iter().map(|line| line + "\n").collect());
        }
        let headings: Vec<String> = self.source.split('\t').map(heading).collect();
        let mut table = Table::like_docker(headings.iter().map(String::as_str)).whole(true);
        for line in lines.iter().flat_map(|line| line.split('\n')) {
            table.row(line.splitn(headings.len(), '\t').map(str::to_owned));
        }
        Ok(table.render())
    }

    fn value(&self, json: &Json) -> Value {
        match json {
            Json::Null => Value::Nil,
            Json::Bool(flag) => Value::Bool(*flag),
            Json::Number(number) => number
                .as_i64()
                .map_or(Value::Float(number.as_f64().unwrap_or(0.0)), Value::Int),
            Json::String(content) if self.is_table => text(&visible::without_breaks(content)),
            Json::String(content) => text(content),
            Json::Array(items) => Value::List(items.iter().map(|item| self.value(item)).collect()),
            Json::Object(fields) => {
                let fields = fields
                    .iter()
                    .map(|(key, field)| (Arc::from(key.as_str()), self.value(field)));
                Value::Map(Arc::new(fields.collect()))
            }
        }
    }
}

/// Returns the heading of a column: its text, with each action replaced by the name of its field.
fn heading(column: &str) -> String {
    let parts = column.split("}}").map(|part| {
        let (literal, action) = part.split_once("{{").unwrap_or((part, ""));
        let after_dot = action.split_once('.').map_or("", |(_, rest)| rest);
        let field = after_dot
            .split(|c: char| !c.is_alphanumeric() && c != '_')
            .next()
            .unwrap_or_default();
        let name = match (
            HEADINGS.iter().find(|(known, _)| *known == field),
            action.split('"').nth(1),
        ) {
            (Some((_, name)), _) => (*name).to_owned(),
            (_, Some(label)) if field == "Label" => label.rsplit('.').next().unwrap_or(label).replace(['-', '_'], " "),
            _ => field.to_uppercase(),
        };
        format!("{literal}{name}")
    });
    parts.collect()
}

fn text(content: &str) -> Value {
    Value::String(content.into())
}

fn count(value: &Value) -> Option<usize> {
    value.to_string().parse::<u16>().ok().map(usize::from)
}

fn title(words: &str) -> String {
    let mut result = String::new();
    for character in words.chars() {
        match result.ends_with(char::is_alphanumeric) {
            true => result.push(character),
            false => result.extend(character.to_uppercase()),
        }
    }
    result
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Bool(flag) => Json::from(*flag),
        Value::Int(number) => Json::from(*number),
        Value::Uint(number) => Json::from(*number),
        Value::Float(number) => Json::from(*number),
        Value::String(content) => Json::from(&**content),
        Value::List(items) => items.iter().map(to_json).collect(),
        Value::Map(fields) => fields
            .iter()
            .map(|(key, field)| (key.to_string(), to_json(field)))
            .collect(),
        _ => Json::Null,
    }
}
