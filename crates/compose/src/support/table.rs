//! Lists all attributes in the schema with their support.

use crate::schema::{Implementer, ROOT, Support, Syntax};

/// An attribute path such as `services.*.build.args`. `*` stands for names from the file, and `[]`
/// for the entries of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SupportRow {
    pub path: String,
    pub support: Support,
    /// Whether the schema describes the support of this attribute itself, not only of a parent.
    pub own: bool,
}

/// Returns all attributes in the order of the schema, including Hoist's own `x-` keys.
pub fn table() -> Vec<SupportRow> {
    let mut rows = Vec::new();
    walk(
        &Syntax::Object(&ROOT),
        String::new(),
        Support::Honoured(Implementer::Both),
        &mut rows,
    );
    rows
}

fn walk(syntax: &'static Syntax, path: String, inherited: Support, rows: &mut Vec<SupportRow>) {
    match syntax {
        Syntax::Any | Syntax::Scalar(_) => {}
        Syntax::Optional(syntax) => walk(syntax, path, inherited, rows),
        Syntax::Either(choices) => {
            for syntax in *choices {
                walk(syntax, path.clone(), inherited, rows);
            }
        }
        Syntax::List(item) | Syntax::Set(item) => {
            let path = format!("{path}[]");
            add(rows, &path, inherited, false);
            walk(item, path, inherited, rows);
        }
        Syntax::Map(_, value) => {
            let path = format!("{path}.*");
            add(rows, &path, inherited, false);
            walk(value, path, inherited, rows);
        }
        Syntax::Object(object) => {
            for key in object.keys {
                let path = match path.as_str() {
                    "" => key.name.to_owned(),
                    path => format!("{path}.{}", key.name),
                };
                let support = key.support.unwrap_or(inherited);
                add(rows, &path, support, key.support.is_some());
                walk(&key.syntax, path, support, rows);
            }
        }
    }
}

/// Adds a row. If several alternatives have the same path, only the first one is added.
fn add(rows: &mut Vec<SupportRow>, path: &str, support: Support, own: bool) {
    if !rows.iter().any(|row| row.path == path) {
        let path = path.to_owned();
        rows.push(SupportRow { path, support, own });
    }
}
