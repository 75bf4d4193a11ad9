//! Evaluates values that contain Heat's functions.
//!
//! The result consists of pieces: text, variables, and references to resources. It does not depend
//! on the property that contains the value.

mod file;
mod limits;
mod repeat;
mod value;

use indexmap::IndexMap;

use hoist_compose::tree::{Node, Value as Plain};

use super::parameters::ParameterType;
use super::template::Dialect;
use super::translator::Translator;
pub(crate) use limits::EvaluationUsage;
pub(crate) use value::{HeatValue, LocatedValue, Piece, Unknown};

/// Known functions without an equivalent.
const OPAQUE: &[&str] = &[
    "digest",
    "yaql",
    "filter",
    "make_url",
    "map_replace",
    "resource_facade",
    "contains",
    "equals",
    "not",
    "and",
    "or",
    "Fn::FindInMap",
    "Fn::GetAZs",
    "Fn::MemberListToMap",
    "Fn::ResourceFacade",
    "Fn::Equals",
    "Fn::Not",
    "Fn::And",
    "Fn::Or",
];

impl Translator<'_> {
    /// Returns the value of a node, with its functions evaluated.
    pub(crate) fn evaluate(&mut self, node: &Node) -> LocatedValue {
        self.usage.depth += 1;
        let value = match &node.value {
            Plain::Null | Plain::Invalid => HeatValue::Null,
            Plain::Bool(value) => HeatValue::Bool(*value),
            Plain::Integer(_) | Plain::Float(_) => HeatValue::Number(node.scalar_text().unwrap_or_default()),
            Plain::Timestamp(text) => HeatValue::Text(vec![Piece::Literal(text.clone())]),
            Plain::Text(text) => HeatValue::Text(vec![Piece::Literal(text.clone())]),
            Plain::List(list) => HeatValue::List(list.iter().map(|node| self.evaluate(node)).collect()),
            Plain::Map(mapping) => match mapping.first().filter(|_| mapping.len() == 1) {
                Some((name, entry)) if self.is_function(name) => self.call_within_limits(name, &entry.value),
                _ => HeatValue::Map(
                    mapping
                        .iter()
                        .map(|(key, entry)| (key.clone(), (entry.key.clone(), self.evaluate(&entry.value))))
                        .collect(),
                ),
            },
        };
        self.usage.depth -= 1;
        LocatedValue {
            value,
            place: node.place.clone(),
        }
    }

    fn is_function(&self, name: &str) -> bool {
        let known: &[&str] = match self.template.dialect {
            Dialect::Hot => &[
                "get_param",
                "get_resource",
                "get_attr",
                "get_file",
                "str_replace",
                "str_replace_strict",
                "str_replace_vstrict",
                "str_split",
                "list_join",
                "list_concat",
                "list_concat_unique",
                "map_merge",
                "if",
                "repeat",
                "Fn::Join",
                "Fn::Base64",
                "Fn::Replace",
                "Fn::Select",
                "Fn::Split",
            ],
            Dialect::Cfn => &[
                "Ref",
                "Fn::GetAtt",
                "Fn::Join",
                "Fn::Base64",
                "Fn::Replace",
                "Fn::If",
                "Fn::Select",
                "Fn::Split",
            ],
        };
        known.contains(&name) || OPAQUE.contains(&name)
    }

    fn call(&mut self, name: &str, argument: &Node) -> HeatValue {
        let called = match name {
            "get_param" => self.parameter(argument),
            "get_resource" | "get_attr" | "Ref" | "Fn::GetAtt" if self.is_left_out(argument) => Some(HeatValue::Null),
            "get_resource" | "get_attr" if self.is_missing(argument) => None,
            "get_resource" => argument
                .as_text()
                .map(|name| HeatValue::Text(vec![Piece::Resource(name.to_owned())])),
            "Ref" => match argument.as_text() {
                Some(name) if self.template.resources.contains_key(name) => {
                    Some(HeatValue::Text(vec![Piece::Resource(name.to_owned())]))
                }
                _ => self.parameter(argument),
            },
            "get_attr" | "Fn::GetAtt" => self.stored(argument).or_else(|| attribute(argument)),
            "repeat" => self.repetitions(argument),
            "get_file" => self.file(argument),
            "Fn::Base64" => Some(self.evaluate(argument).value),
            "str_replace" | "str_replace_strict" | "str_replace_vstrict" | "Fn::Replace" => self.replaced(argument),
            "str_split" | "Fn::Split" => self.split(argument),
            "list_join" | "Fn::Join" => self.joined(argument),
            "list_concat" | "list_concat_unique" => self.concatenated(argument, name.ends_with("unique")),
            "map_merge" => self.merged(argument),
            "if" | "Fn::If" => self.chosen(argument),
            "Fn::Select" => self.selected(argument),
            "Fn::FindInMap" => self.found_in_map(argument),
            _ => None,
        };
        called.unwrap_or_else(|| HeatValue::Text(vec![Piece::Unknown(self.unknown(name, argument))]))
    }

    /// Returns whether a function refers to a resource that is excluded because its condition is
    /// false.
    fn is_left_out(&self, argument: &Node) -> bool {
        let first = argument.as_list().and_then(<[Node]>::first).unwrap_or(argument);
        let name = first.as_text().unwrap_or_default();
        let name = match self.template.dialect {
            Dialect::Hot => name,
            Dialect::Cfn => name.split('.').next().unwrap_or(name),
        };
        self.template.left_out.contains(name)
    }

    /// Returns whether a function refers to a resource that the template does not have.
    fn is_missing(&self, argument: &Node) -> bool {
        let first = argument.as_list().and_then(<[Node]>::first).unwrap_or(argument);
        first
            .as_text()
            .is_some_and(|name| !self.template.resources.contains_key(name))
    }

    fn unknown(&self, name: &str, argument: &Node) -> Unknown {
        let path = argument.as_list().unwrap_or(std::slice::from_ref(argument));
        let path: Option<Vec<String>> = path.iter().map(Node::scalar_text).collect();
        let (what, why) = match (name, path) {
            ("get_param" | "Ref", Some(path)) => {
                let first = path.first().map_or("", String::as_str);
                let why = match self.template.parameters.get(first) {
                    None => format!("only Heat knows the value of `{first}`"),
                    Some(parameter) if parameter.default.is_none() => {
                        format!("`{first}` has no default, and a variable cannot contain a list or a mapping")
                    }
                    Some(_) => format!("the default of `{first}` has no such entry"),
                };
                (path.join(", "), why)
            }
            ("get_param" | "Ref", None) => ("…".to_owned(), "its index cannot be evaluated".to_owned()),
            ("if" | "Fn::If", _) => ("…".to_owned(), "its condition cannot be evaluated".to_owned()),
            ("get_file", Some(path)) => (path.join(", "), "Hoist does not download files".to_owned()),
            (name, _) if OPAQUE.contains(&name) => {
                ("…".to_owned(), format!("import cannot evaluate the function `{name}`"))
            }
            (name, _) => (
                "…".to_owned(),
                format!("an argument of `{name}` is unknown or has the wrong type"),
            ),
        };
        Unknown {
            shown: format!("{{{name}: {what}}}"),
            why,
        }
    }

    /// Returns a text with the defaults of its parameters, and a marker for each parameter. Returns
    /// `None` if the text contains other pieces, or a parameter without a default.
    fn with_defaults(&self, found: &LocatedValue) -> Option<(Vec<Piece>, String)> {
        let (mut marks, mut text) = (Vec::new(), String::new());
        for piece in found.pieces()? {
            match piece {
                Piece::Literal(part) | Piece::File(_, part) => text.push_str(&part),
                Piece::FixedDefault(_) => marks.push(piece),
                Piece::Parameter(name) => {
                    text.push_str(&self.template.parameters[&name].default_text()?);
                    marks.push(Piece::FixedDefault(name));
                }
                _ => return None,
            }
        }
        Some((marks, text))
    }

    /// Returns a key or an index in the path to a value. Adds the markers of its parameters to
    /// `marks`.
    fn step(&mut self, node: &Node, marks: &mut Vec<Piece>) -> Option<String> {
        let found = self.evaluate(node);
        let (more, text) = self.with_defaults(&found)?;
        marks.extend(more);
        Some(text)
    }

    fn parameter(&mut self, argument: &Node) -> Option<HeatValue> {
        let path = argument.as_list().unwrap_or(std::slice::from_ref(argument));
        let (name, path) = path.split_first()?;
        let name = name.as_text()?;
        match name {
            "OS::stack_name" | "AWS::StackName" => return Some(HeatValue::Text(vec![Piece::StackName])),
            _ if name.contains("::") => return None,
            _ => {}
        }
        let template = self.template;
        let parameter = template.parameters.get(name)?;
        if parameter.kind != ParameterType::Scalar {
            self.used_parameters.insert(name.to_owned());
        }
        match parameter.kind {
            ParameterType::Scalar => Some(HeatValue::Text(vec![Piece::Parameter(name.to_owned())])),
            ParameterType::List => {
                let items = parameter.items()?;
                let place = parameter.default.as_ref()?.place.clone();
                let mut items: Vec<LocatedValue> =
                    items.into_iter().map(|item| LocatedValue::text(item, &place)).collect();
                let Some(index) = path.first() else {
                    return Some(HeatValue::List(items));
                };
                let mut marks = Vec::new();
                let index: usize = self.step(index, &mut marks)?.parse().ok()?;
                let item = (index < items.len()).then(|| items.swap_remove(index).value)?;
                Some(marked(marks, item))
            }
            ParameterType::Json => {
                let mut node = parameter.default.as_ref()?;
                let mut marks = Vec::new();
                for step in path {
                    let step = self.step(step, &mut marks)?;
                    node = match node.as_list() {
                        Some(list) => list.get(step.parse::<usize>().ok()?)?,
                        None => node.get(&step)?,
                    };
                }
                Some(marked(marks, self.evaluate(&node.clone()).value))
            }
        }
    }

    /// Evaluates `[resource, value]` for a resource that only stores a value.
    fn stored(&mut self, argument: &Node) -> Option<HeatValue> {
        let [name, _] = argument.as_list()? else { return None };
        let name = name.as_text()?;
        if self.template.resources.get(name)?.kind != "OS::Heat::Value" {
            return None;
        }
        self.mark_used(name);
        Some(self.peek(name, "value")?.value)
    }

    fn replaced(&mut self, argument: &Node) -> Option<HeatValue> {
        let (template, params) = match argument.as_list() {
            // CloudFormation's syntax: `[params, template]`.
            Some([params, template]) => (template, params),
            _ => (argument.get("template")?, argument.get("params")?),
        };
        let pieces = self.evaluate(template).pieces()?;
        let mut params: Vec<(String, Vec<Piece>)> = match self.evaluate(params).value {
            HeatValue::Map(map) => map.into_iter().map(|(key, (_, found))| (key, within(&found))).collect(),
            _ => return None,
        };
        params.retain(|(key, _)| !key.is_empty());
        // If several names match at the same position, the longest one wins.
        params.sort_by_key(|(key, _)| std::cmp::Reverse(key.len()));
        let is_alone = pieces.len() == 1;
        let (mut replaced, mut free) = (Vec::new(), limits::SIZE);
        for piece in pieces {
            match piece {
                Piece::Literal(text) | Piece::File(_, text) => substitute(&text, &params, &mut replaced, &mut free)?,
                Piece::Parameter(name) => match self.template.parameters[&name].default_text() {
                    Some(text) if params.iter().any(|(key, _)| text.contains(key.as_str())) => {
                        replaced.push(Piece::FixedDefault(name));
                        substitute(&text, &params, &mut replaced, &mut free)?;
                    }
                    None if is_alone && !params.is_empty() => {
                        let why = format!("a function changes the parameter `{name}`, which has no default");
                        let shown = format!("{{str_replace: {{get_param: {name}}}}}");
                        replaced.push(Piece::Unknown(Unknown { shown, why }));
                    }
                    _ => replaced.push(Piece::Parameter(name)),
                },
                other => replaced.push(other),
            }
        }
        Some(HeatValue::Text(replaced))
    }

    /// Evaluates `[condition, value, other value]`.
    fn chosen(&mut self, argument: &Node) -> Option<HeatValue> {
        let list = argument.as_list()?;
        let holds = self.template.holds(list.first()?)?;
        Some(match list.get(if holds { 1 } else { 2 }) {
            Some(node) => self.evaluate(node).value,
            None => HeatValue::Null,
        })
    }

    /// Evaluates `[index, list]` or `[key, mapping]`.
    fn selected(&mut self, argument: &Node) -> Option<HeatValue> {
        let [index, all] = argument.as_list()? else { return None };
        let mut marks = Vec::new();
        let index = self.step(index, &mut marks)?;
        let selected = match self.evaluate(all).value {
            // The list is known only after the resource is created.
            HeatValue::Text(mut pieces) => match pieces.as_mut_slice() {
                [Piece::Attribute(_, path)] => {
                    path.push(index);
                    HeatValue::Text(pieces)
                }
                _ => return None,
            },
            HeatValue::List(mut list) => {
                let index: usize = index.parse().ok()?;
                (index < list.len()).then(|| list.swap_remove(index).value)?
            }
            HeatValue::Map(mut map) => map.shift_remove(&index)?.1.value,
            _ => return None,
        };
        Some(marked(marks, selected))
    }

    /// Evaluates `[map, key, second key]` with the section `Mappings`.
    fn found_in_map(&mut self, argument: &Node) -> Option<HeatValue> {
        let mut marks = Vec::new();
        let mut node = self.template.mappings.as_ref()?;
        for step in argument.as_list()? {
            node = node.get(&self.step(step, &mut marks)?)?;
        }
        Some(marked(marks, self.evaluate(node).value))
    }

    fn split(&mut self, argument: &Node) -> Option<HeatValue> {
        let list = argument.as_list()?;
        let mut marks = Vec::new();
        let delimiter = self.step(list.first()?, &mut marks)?;
        let text = self.step(list.get(1)?, &mut marks)?;
        let index = match list.get(2) {
            Some(index) => Some(self.step(index, &mut marks)?.parse::<usize>().ok()?),
            None => None,
        };
        let mut parts = text.split(delimiter.as_str()).map(|part| LocatedValue {
            value: marked(marks.clone(), HeatValue::Text(vec![Piece::Literal(part.to_owned())])),
            place: argument.place.clone(),
        });
        match index {
            Some(index) => Some(parts.nth(index)?.value),
            None => Some(HeatValue::List(parts.collect())),
        }
    }

    fn joined(&mut self, argument: &Node) -> Option<HeatValue> {
        let (delimiter, lists) = argument.as_list()?.split_first()?;
        let delimiter = Piece::Literal(delimiter.scalar_text()?);
        let (mut pieces, mut free) = (Vec::new(), limits::SIZE);
        for list in lists {
            for item in self.evaluate(list).items() {
                if !pieces.is_empty() {
                    free = free.checked_sub(limits::text_size(std::slice::from_ref(&delimiter)))?;
                    pieces.push(delimiter.clone());
                }
                pieces.extend(within(&item));
            }
        }
        Some(HeatValue::Text(pieces))
    }

    fn concatenated(&mut self, argument: &Node, unique: bool) -> Option<HeatValue> {
        let mut all: Vec<LocatedValue> = Vec::new();
        for list in argument.as_list()? {
            for item in self.evaluate(list).items() {
                let same = |other: &LocatedValue| other.literal().is_some() && other.literal() == item.literal();
                if !unique || !all.iter().any(same) {
                    all.push(item);
                }
            }
        }
        Some(HeatValue::List(all))
    }

    fn merged(&mut self, argument: &Node) -> Option<HeatValue> {
        let mut all = IndexMap::new();
        for map in argument.as_list()? {
            match self.evaluate(map).value {
                HeatValue::Map(map) => all.extend(map),
                HeatValue::Null => {}
                _ => return None,
            }
        }
        Some(HeatValue::Map(all))
    }
}

/// Returns the pieces of a value that is part of a text.
fn within(found: &LocatedValue) -> Vec<Piece> {
    match (&found.value, found.pieces()) {
        (HeatValue::Null, _) => Vec::new(),
        (_, Some(pieces)) => pieces,
        (_, None) => vec![Piece::Unknown(Unknown {
            shown: "{…}".to_owned(),
            why: "a list or a mapping cannot be part of a string".to_owned(),
        })],
    }
}

/// Returns a value with these markers before its text.
fn marked(mut marks: Vec<Piece>, value: HeatValue) -> HeatValue {
    match value {
        HeatValue::Text(pieces) => {
            marks.extend(pieces);
            HeatValue::Text(marks)
        }
        other => other,
    }
}

fn attribute(argument: &Node) -> Option<HeatValue> {
    let path: Vec<String> = match argument.as_list() {
        // Parts of the path can be functions, which are not evaluated here.
        Some(list) => {
            let (resource, path) = list.split_first()?;
            let part = |node: &Node| node.scalar_text().unwrap_or_else(|| "any".to_owned());
            std::iter::once(resource.scalar_text()?)
                .chain(path.iter().map(part))
                .collect()
        }
        None => argument.as_text()?.split('.').map(str::to_owned).collect(),
    };
    let (resource, path) = path.split_first()?;
    Some(HeatValue::Text(vec![Piece::Attribute(resource.clone(), path.to_vec())]))
}

/// Appends a text with its placeholders replaced. Returns `None` if the inserted values need more
/// than `free` bytes.
fn substitute(text: &str, params: &[(String, Vec<Piece>)], pieces: &mut Vec<Piece>, free: &mut usize) -> Option<()> {
    let mut literal = String::new();
    let mut rest = text;
    while let Some(character) = rest.chars().next() {
        match params.iter().find(|(key, _)| rest.starts_with(key.as_str())) {
            Some((key, value)) => {
                *free = free.checked_sub(limits::text_size(value))?;
                pieces.push(Piece::Literal(std::mem::take(&mut literal)));
                pieces.extend(value.iter().cloned());
                rest = &rest[key.len()..];
            }
            None => {
                literal.push(character);
                rest = &rest[character.len_utf8()..];
            }
        }
    }
    pieces.push(Piece::Literal(literal));
    Some(())
}
