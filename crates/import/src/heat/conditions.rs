//! Evaluates conditions with the defaults of the parameters and the values of environment files.

use serde_json::Value as Data;

use crate::conversion::{Conversion, at};
use hoist_compose::tree::{Node, Value};

use super::template::{HeatTemplate, truth_of};

/// Maximum depth of conditions that refer to or contain other conditions.
const DEPTH: usize = 50;

/// Removes the resources whose condition is false.
pub(crate) fn apply(template: &mut HeatTemplate, conversion: &mut Conversion) {
    let mut decided = Vec::new();
    for (name, condition) in &template.conditions {
        decided.push(match template.holds(condition) {
            Some(holds) => format!("{name} is {holds}"),
            None => format!("{name} is unknown"),
        });
    }
    if !decided.is_empty() {
        let why = "evaluated with the parameter defaults; for other values, import with an environment file";
        conversion.note(at([]), "conditions", Some(&decided.join(", ")), why);
    }
    let mut left_out = Vec::new();
    for (name, resource) in &template.resources {
        let Some((_, place, condition)) = resource.rest.iter().find(|(key, ..)| is_condition(key)) else {
            continue;
        };
        let what = format!("{name} ({})", resource.kind);
        match template.holds(condition) {
            Some(true) => {}
            Some(false) => {
                let why = "its condition is false; for other parameter values, import with an environment file";
                conversion.not_converted(at([]), &what, why, place);
                left_out.push(name.clone());
            }
            None => {
                let shown = condition
                    .scalar_text()
                    .unwrap_or_else(|| condition.to_json().to_string());
                let why = "its result is unknown; if it is false, remove this resource from the output";
                conversion.not_converted_value(at([]), &format!("condition of {name}"), Some(&shown), why, place);
            }
        }
    }
    template.resources.retain(|name, _| !left_out.contains(name));
    for resource in template.resources.values_mut() {
        resource.rest.retain(|(key, ..)| !is_condition(key));
    }
    template.left_out.extend(left_out);
}

fn is_condition(key: &str) -> bool {
    key == "condition" || key == "Condition"
}

impl HeatTemplate {
    /// Returns whether a condition is true. The condition is a name or a function. Returns `None`
    /// if the result depends on a parameter without a default.
    pub(crate) fn holds(&self, condition: &Node) -> Option<bool> {
        self.holds_below(condition, 0)
    }

    fn holds_below(&self, node: &Node, depth: usize) -> Option<bool> {
        if depth > DEPTH {
            return None;
        }
        let inner = |node: &Node| self.holds_below(node, depth + 1);
        match &node.value {
            Value::Bool(holds) => Some(*holds),
            Value::Text(name) => match self.conditions.get(name) {
                Some(condition) => inner(condition),
                None => truth_of(name),
            },
            Value::Map(mapping) if mapping.len() == 1 => {
                let (function, entry) = mapping.first()?;
                let one = [entry.value.clone()];
                let arguments = entry.value.as_list().unwrap_or(&one);
                match (function.as_str(), arguments) {
                    ("equals" | "Fn::Equals", [one, other]) => Some(self.data(one)? == self.data(other)?),
                    ("contains", [one, all]) => contains(&self.data(one)?, &self.data(all)?),
                    ("not" | "Fn::Not", [one]) => inner(one).map(|holds| !holds),
                    ("and" | "Fn::And", all) => together(all.iter().map(inner), false),
                    ("or" | "Fn::Or", any) => together(any.iter().map(inner), true),
                    ("Condition", [one]) => inner(one),
                    _ => match self.data(node)? {
                        Data::Bool(holds) => Some(holds),
                        Data::String(text) => truth_of(&text),
                        _ => None,
                    },
                }
            }
            _ => None,
        }
    }

    /// Returns an operand of a condition: data, or the value of a parameter.
    fn data(&self, node: &Node) -> Option<Data> {
        let Some((function, entry)) = node.as_map().and_then(|mapping| mapping.first()) else {
            return Some(node.to_json());
        };
        if function != "get_param" && function != "Ref" {
            return None;
        }
        let one = [entry.value.clone()];
        let (name, path) = entry.value.as_list().unwrap_or(&one).split_first()?;
        let mut value = self.parameters.get(name.as_text()?)?.value()?;
        for step in path {
            let step = step.scalar_text()?;
            value = match &value {
                Data::Array(items) => items.get(step.parse::<usize>().ok()?)?.clone(),
                other => other.get(&step)?.clone(),
            };
        }
        Some(value)
    }
}

/// Combines several results. Returns `decisive` if one of them has this value. Otherwise returns
/// the opposite value, or `None` if a result is unknown.
fn together(several: impl Iterator<Item = Option<bool>>, decisive: bool) -> Option<bool> {
    let mut result = Some(!decisive);
    for holds in several {
        match holds {
            Some(holds) if holds == decisive => return Some(decisive),
            Some(_) => {}
            None => result = None,
        }
    }
    result
}

fn contains(one: &Data, all: &Data) -> Option<bool> {
    match all {
        Data::Array(items) => Some(items.contains(one)),
        Data::String(text) => Some(text.contains(one.as_str()?)),
        _ => None,
    }
}
