//! Converts evaluated values to text for the Compose file: variables with their defaults, services
//! by their names.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Data;
use serde_yaml::Value as Yaml;

use crate::conversion::OutputPath;
use hoist_compose::print::as_portable_yaml;
use hoist_compose::source::Place;
use hoist_compose::tree::Node;

use super::functions::{HeatValue, LocatedValue, Piece};
use super::parameters::required;
use super::template::{Resource, truth_of};
use super::translator::{Properties, ResourceRole, Translator};
use super::types;

/// Maximum length in bytes of a list or mapping that a comment shows on one line.
const SHORT: usize = 60;

/// Text that replaces a secret.
const HIDDEN: &str = "<not shown>";

/// A boolean or a variable.
pub(crate) enum BoolOrVariable {
    Known(bool),
    Variable(String),
}

impl From<BoolOrVariable> for Yaml {
    fn from(flag: BoolOrVariable) -> Yaml {
        match flag {
            BoolOrVariable::Known(value) => Yaml::from(value),
            BoolOrVariable::Variable(text) => Yaml::from(text),
        }
    }
}

impl Translator<'_> {
    /// Reports a value without an equivalent. The comment shows it, and the warning points to it.
    pub(crate) fn not_converted(&mut self, at: OutputPath, what: &str, found: &LocatedValue, why: &str) {
        let shown = self.shown(found);
        self.conversion
            .not_converted_value(at, what, Some(&shown), why, &found.place);
    }

    /// Returns the [`outline`](Self::outline) of the properties of a resource.
    pub(crate) fn outline_properties(&mut self, resource: &Resource) -> Option<String> {
        let found = self.evaluate(resource.properties.as_ref()?);
        Some(self.outline(&found))
    }

    /// Returns the text of a scalar. Returns `None` and reports the value if it is not a scalar, or
    /// if it contains a function without an equivalent.
    pub(crate) fn text(&mut self, found: &LocatedValue, at: &OutputPath) -> Option<String> {
        let why = match (found.unknown(), &found.value) {
            (Some(unknown), _) => Some(unknown.why.clone()),
            (None, HeatValue::Null) => Some("it has no value".to_owned()),
            (None, HeatValue::List(_)) => Some("it must be a single value, not a list".to_owned()),
            (None, HeatValue::Map(_)) => Some("it must be a single value, not a mapping".to_owned()),
            _ => None,
        };
        let (None, Some(pieces)) = (&why, found.pieces()) else {
            let what = self.name_of(&found.place);
            let why = why.as_deref().unwrap_or_default();
            self.not_converted(at.clone(), &what, found, why);
            return None;
        };
        let mut output = String::new();
        let mut pieces = pieces.into_iter().peekable();
        while let Some(piece) = pieces.next() {
            match piece {
                Piece::Literal(literal) | Piece::File(_, literal) => output.push_str(&literal.replace('$', "$$")),
                Piece::StackName => output.push_str("${COMPOSE_PROJECT_NAME}"),
                Piece::Parameter(name) => output.push_str(&self.variable_of(&name)),
                Piece::Resource(name) => output.push_str(&self.resource(&name, found, at)),
                Piece::FixedDefault(name) => {
                    let text = format!(
                        "{}: a function changes the parameter `{name}`, so the output contains the result for its \
                         default; for another value, import with an environment file",
                        self.name_of(&found.place)
                    );
                    self.conversion.warn(at.clone(), &text, &found.place);
                }
                Piece::Index(index) => {
                    let text = format!(
                        "{}: the hosts of a group and the replicas of a service are identical, so `{index}` is \
                         not replaced",
                        self.name_of(&found.place)
                    );
                    self.conversion.warn(at.clone(), &text, &found.place);
                    output.push_str(&index);
                }
                // The value is already reported above.
                Piece::Unknown(_) => {}
                Piece::Attribute(name, path) => {
                    // An address with a published port becomes the name of the service that
                    // publishes this port.
                    if let Some(Piece::Literal(next)) = pieces.peek_mut()
                        && let Some((service, rest)) = self.published_at(&name, next)
                    {
                        output.push_str(&service);
                        *next = rest;
                        continue;
                    }
                    let value = self.attribute(&name, &path, found, at);
                    output.push_str(&value);
                }
            }
        }
        Some(output)
    }

    /// Returns the variable of a parameter, and marks the parameter as used.
    fn variable_of(&mut self, parameter: &str) -> String {
        self.used_parameters.insert(parameter.to_owned());
        self.template.parameters[parameter].reference()
    }

    /// Returns the text of a property that the output requires. If the value is unknown, returns a
    /// variable that must be set.
    pub(crate) fn needed(
        &mut self,
        properties: &mut Properties,
        property: &str,
        owner: &str,
        at: &OutputPath,
    ) -> Option<String> {
        let text = match properties.take(property) {
            Some(found) => self.text(&found, at),
            None => {
                properties.get_mut(property)?;
                None
            }
        };
        Some(text.unwrap_or_else(|| self.variable_for(owner, property)))
    }

    /// Returns a variable that must be set, for a property of a resource.
    pub(crate) fn variable_for(&mut self, owner: &str, property: &str) -> String {
        let variable = self.extra_variable(&format!("{owner}_{property}"));
        required(&variable, Some(&format!("{property} of {owner}")), false)
    }

    /// Returns a description of a location in the template for messages: `metadata.x of server`.
    fn name_of(&self, place: &Place) -> String {
        let found = self.template.resources.iter().find_map(|(name, resource)| {
            let path = path_to(resource.properties.as_ref()?, place)?;
            // In a resource group, the properties are one level deeper.
            let path = match path.iter().position(|key| *key == "properties") {
                Some(at) => &path[at + 1..],
                None => &path[..],
            };
            Some(format!("{} of {name}", path.join(".")))
        });
        found.unwrap_or_else(|| "a value".to_owned())
    }

    /// Returns the name of a resource in the output.
    fn resource(&mut self, name: &str, found: &LocatedValue, at: &OutputPath) -> String {
        match self.roles.get(name) {
            Some(ResourceRole::Service(own) | ResourceRole::Group(own)) => own.clone(),
            Some(ResourceRole::Secret) => required(&self.extra_variable(name), None, true),
            _ if at.first().is_some_and(|section| section == "services") => {
                self.attribute(name, &["id".to_owned()], found, at)
            }
            _ => {
                self.must_exist(name, at);
                let named = self
                    .template
                    .resources
                    .get(name)
                    .and_then(|resource| resource.properties.clone());
                let named = named.and_then(|node| node.get("name").cloned());
                let named = named.map(|node| self.evaluate(&node));
                let named = named.and_then(|found| self.text(&found, &Vec::new()));
                named.unwrap_or_else(|| name.replace('$', "$$"))
            }
        }
    }

    /// Reports a resource that the output refers to but Hoist does not create. It must exist
    /// before.
    fn must_exist(&mut self, name: &str, at: &OutputPath) {
        let template = self.template;
        let Some(resource) = template.resources.get(name) else {
            return;
        };
        if types::known(&resource.kind).is_some() {
            return;
        }
        let shown = self.outline_properties(resource);
        let what = format!("{name} ({})", resource.kind);
        let why = "Hoist does not create it; create it before you run `hoist up`, or use an existing one";
        self.conversion
            .not_converted_value(at.clone(), &what, shown.as_deref(), why, &resource.place);
        self.mark_used(name);
    }

    fn attribute(&mut self, name: &str, path: &[String], found: &LocatedValue, at: &OutputPath) -> String {
        let attribute = path.first().map_or("", String::as_str);
        match (self.roles.get(name), attribute) {
            (Some(ResourceRole::Service(service)), "network_ip" | "name") => return service.clone(),
            // The address within the details of the network.
            (Some(ResourceRole::Service(service)), "network_info" | "info")
                if path.last().is_some_and(|last| last == "IPAddress") =>
            {
                return service.clone();
            }
            (Some(ResourceRole::Secret), "value") => return required(&self.extra_variable(name), None, true),
            _ => {}
        }
        let variable = self.extra_variable(&format!("{name}_{}", path.join("_")));
        let what = format!("get_attr [{name}, {}]", path.join(", "));
        let why = format!("the value is known only after the resource is created; set `{variable}`");
        self.conversion.not_converted(at.clone(), &what, &why, &found.place);
        required(&variable, Some(&format!("{} of {name}", path.join(" "))), false)
    }

    /// Translates an address before `:PORT` to `SERVICE:PORT`, if a container publishes that port.
    /// Also returns the text after the port.
    fn published_at(&self, resource: &str, next: &str) -> Option<(String, String)> {
        let group = self.group_of(resource)?;
        let digits: String = next
            .strip_prefix(':')?
            .chars()
            .take_while(char::is_ascii_digit)
            .collect();
        let published = self
            .published
            .iter()
            .find(|one| one.group.as_ref() == Some(&group) && one.host == digits)?;
        let text = format!("{}:{}", published.service, published.container);
        Some((text, next[1 + digits.len()..].to_owned()))
    }

    /// Returns the texts of a list.
    pub(crate) fn texts(&mut self, found: LocatedValue, at: &OutputPath) -> Vec<String> {
        found.items().iter().filter_map(|item| self.text(item, at)).collect()
    }

    /// Returns a boolean, or the variable that contains it.
    pub(crate) fn flag(&mut self, found: &LocatedValue, at: &OutputPath) -> Option<BoolOrVariable> {
        if let Some(literal) = found.literal() {
            let known = truth_of(&literal);
            if known.is_none() {
                let what = self.name_of(&found.place);
                let why = "it is neither true nor false";
                self.conversion
                    .not_converted_value(at.clone(), &what, Some(&literal), why, &found.place);
            }
            return known.map(BoolOrVariable::Known);
        }
        // Heat accepts more words for a boolean than Compose, so the default becomes `true` or
        // `false`.
        if let HeatValue::Text(pieces) = &found.value
            && let [Piece::Parameter(name)] = pieces.as_slice()
            && let parameter = &self.template.parameters[name]
            && let Some(known) = parameter.default.as_ref().and_then(super::template::truth)
        {
            self.used_parameters.insert(name.clone());
            return Some(BoolOrVariable::Variable(format!(
                "${{{}:-{known}}}",
                parameter.variable
            )));
        }
        let text = self.text(found, at)?;
        Some(truth_of(&text).map_or(BoolOrVariable::Variable(text), BoolOrVariable::Known))
    }

    /// Returns a number, or the variable that contains it.
    pub(crate) fn number(&mut self, found: &LocatedValue, at: &OutputPath) -> Option<Yaml> {
        let Some(literal) = found.literal() else {
            let text = self.text(found, at)?;
            return Some(text.parse::<i64>().map_or_else(|_| Yaml::from(text), Yaml::from));
        };
        match literal.trim().parse::<i64>() {
            Ok(number) => Some(Yaml::from(number)),
            Err(_) => {
                let what = self.name_of(&found.place);
                let why = "it is not a whole number";
                self.conversion
                    .not_converted_value(at.clone(), &what, Some(&literal), why, &found.place);
                None
            }
        }
    }

    /// Returns the number of copies. If it is unknown, returns a variable that must be set.
    pub(crate) fn count(&mut self, found: &LocatedValue, owner: &str, at: &OutputPath) -> Yaml {
        let number = self.number(found, at);
        number.unwrap_or_else(|| Yaml::from(self.variable_for(owner, "count")))
    }

    /// Returns the entries of a mapping as texts.
    pub(crate) fn pairs(&mut self, found: &LocatedValue, at: &OutputPath) -> BTreeMap<String, String> {
        let HeatValue::Map(map) = &found.value else {
            let what = self.name_of(&found.place);
            self.not_converted(at.clone(), &what, found, "it is not a mapping");
            return BTreeMap::new();
        };
        map.iter()
            .filter_map(|(key, (_, value))| Some((key.clone(), self.text(value, at)?)))
            .collect()
    }

    /// Returns the text of any value for a comment, with known secrets replaced.
    pub(crate) fn shown(&self, found: &LocatedValue) -> String {
        match &found.value {
            HeatValue::Null => String::new(),
            HeatValue::Bool(value) => value.to_string(),
            HeatValue::Number(text) => text.clone(),
            HeatValue::List(list) => {
                let items: Vec<String> = list.iter().map(|item| self.shown(item)).collect();
                format!("[{}]", items.join(", "))
            }
            HeatValue::Map(map) => {
                let items: Vec<String> = map
                    .iter()
                    .map(|(key, (_, item))| match types::is_secret(key) {
                        true => format!("{key}: {HIDDEN}"),
                        false => format!("{key}: {}", self.shown(item)),
                    })
                    .collect();
                format!("{{{}}}", items.join(", "))
            }
            HeatValue::Text(pieces) => pieces
                .iter()
                .map(|piece| match piece {
                    Piece::Literal(text) | Piece::File(_, text) => text.clone(),
                    Piece::StackName => "<OS::stack_name>".to_owned(),
                    Piece::Parameter(name) => match &self.template.parameters[name] {
                        parameter if parameter.hidden => format!("<{name}>"),
                        parameter => parameter.default_text().unwrap_or_else(|| format!("<{name}>")),
                    },
                    Piece::FixedDefault(_) => String::new(),
                    Piece::Index(index) => index.clone(),
                    Piece::Unknown(unknown) => format!("<{}>", unknown.shown),
                    Piece::Resource(name) => format!("<{name}>"),
                    Piece::Attribute(name, path) => format!("<{name}.{}>", path.join(".")),
                })
                .collect(),
        }
    }

    /// Returns the placeholders in the text of a value, each with the reason if there is one.
    pub(crate) fn placeholders(&self, found: &LocatedValue) -> Vec<String> {
        let mut open: Vec<String> = match &found.value {
            HeatValue::List(list) => list.iter().flat_map(|item| self.placeholders(item)).collect(),
            HeatValue::Map(map) => map.values().flat_map(|(_, item)| self.placeholders(item)).collect(),
            HeatValue::Text(pieces) => pieces
                .iter()
                .filter_map(|piece| self.placeholder(piece, found))
                .collect(),
            HeatValue::Null | HeatValue::Bool(_) | HeatValue::Number(_) => Vec::new(),
        };
        let mut known = BTreeSet::new();
        open.retain(|text| known.insert(text.clone()));
        open
    }

    fn placeholder(&self, piece: &Piece, found: &LocatedValue) -> Option<String> {
        let is_open = match piece {
            Piece::Literal(_) | Piece::File(..) | Piece::FixedDefault(_) | Piece::Index(_) => false,
            Piece::Parameter(name) => {
                let parameter = &self.template.parameters[name];
                parameter.hidden || parameter.default.is_none()
            }
            Piece::StackName | Piece::Resource(_) | Piece::Attribute(..) | Piece::Unknown(_) => true,
        };
        let shown = self.shown(&LocatedValue {
            value: HeatValue::Text(vec![piece.clone()]),
            place: found.place.clone(),
        });
        is_open.then(|| match piece {
            Piece::Unknown(unknown) => format!("`{shown}` ({})", unknown.why),
            _ => format!("`{shown}`"),
        })
    }

    /// Returns the text of a value for a comment. A long list or mapping takes several lines.
    pub(crate) fn outline(&self, found: &LocatedValue) -> String {
        match self.data(found) {
            Data::String(text) => text,
            data @ (Data::Array(_) | Data::Object(_)) if self.shown(found).len() > SHORT => as_portable_yaml(&data),
            _ => self.shown(found),
        }
    }

    fn data(&self, found: &LocatedValue) -> Data {
        match &found.value {
            HeatValue::Null => Data::Null,
            HeatValue::Bool(value) => Data::Bool(*value),
            HeatValue::Number(text) => serde_json::from_str(text).unwrap_or_else(|_| Data::from(text.as_str())),
            HeatValue::Text(pieces) => match pieces.as_slice() {
                [Piece::Parameter(name)] if !self.template.parameters[name].hidden => {
                    let value = self.template.parameters[name].value();
                    value.unwrap_or_else(|| Data::String(self.shown(found)))
                }
                _ => Data::String(self.shown(found)),
            },
            HeatValue::List(list) => list.iter().map(|item| self.data(item)).collect(),
            HeatValue::Map(map) => map
                .iter()
                .map(|(key, (_, item))| match types::is_secret(key) {
                    true => (key.clone(), Data::from(HIDDEN)),
                    false => (key.clone(), self.data(item)),
                })
                .collect(),
        }
    }
}

/// Returns the keys that lead to a value.
fn path_to<'n>(node: &'n Node, place: &Place) -> Option<Vec<&'n str>> {
    if node.place == *place {
        return Some(Vec::new());
    }
    if let Some(list) = node.as_list() {
        return list.iter().find_map(|item| path_to(item, place));
    }
    node.as_map()?.iter().find_map(|(key, entry)| {
        let mut path = path_to(&entry.value, place)?;
        path.insert(0, key);
        Some(path)
    })
}
