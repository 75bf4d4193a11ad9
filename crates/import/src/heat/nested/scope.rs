//! Renames resources, parameters and conditions in the values of another template.

use indexmap::IndexMap;

use hoist_compose::source::Place;
use hoist_compose::tree::{Entry, Mapping, Node, Value};

use super::super::template::Resource;

/// Outputs of the replaced resources, by the names of the resource and of the output.
pub(crate) type Outputs = IndexMap<(String, String), Node>;

/// New names and values for the names in another template.
#[derive(Default)]
pub(crate) struct NestedScope {
    pub resources: IndexMap<String, String>,
    pub parameters: IndexMap<String, Node>,
    pub conditions: IndexMap<String, String>,
}

impl NestedScope {
    pub(crate) fn resource(&self, mut resource: Resource) -> Resource {
        resource.properties = resource.properties.as_ref().map(|node| self.rewrite(node));
        if resource.kind == "DockerInc::Docker::Container"
            && let Some(properties) = &mut resource.properties
        {
            self.rename_containers(properties);
        }
        for (needed, _) in &mut resource.depends_on {
            if let Some(new) = self.resources.get(needed) {
                new.clone_into(needed);
            }
        }
        for (key, _, node) in &mut resource.rest {
            *node = match key == "condition" {
                true => self.condition(node),
                false => self.rewrite(node),
            };
        }
        resource
    }

    /// Renames the containers that a container names without a function.
    fn rename_containers(&self, properties: &mut Node) {
        let Value::Map(properties) = &mut properties.value else {
            return;
        };
        for key in ["volumes_from", "links"] {
            match properties.get_mut(key).map(|entry| &mut entry.value.value) {
                Some(Value::List(list)) => list.iter_mut().for_each(|item| self.rename(item)),
                Some(Value::Map(links)) => {
                    let renamed = links.drain(..).map(|(name, entry)| {
                        let name = self.resources.get(&name).cloned().unwrap_or(name);
                        (name, entry)
                    });
                    **links = renamed.collect();
                }
                _ => {}
            }
        }
    }

    fn rename(&self, node: &mut Node) {
        if let Some(name) = node.as_text().and_then(|text| self.resources.get(text)) {
            node.value = Value::Text(name.clone());
        }
    }

    /// Returns a value with the new names.
    pub(crate) fn rewrite(&self, node: &Node) -> Node {
        let mut new = node.clone();
        match &mut new.value {
            Value::List(list) => list.iter_mut().for_each(|item| *item = self.rewrite(item)),
            Value::Map(mapping) => {
                if mapping.len() == 1
                    && let Some((function, entry)) = mapping.first()
                    && let Some(replaced) = self.called(function, &entry.value)
                {
                    return replaced;
                }
                mapping
                    .values_mut()
                    .for_each(|entry| entry.value = self.rewrite(&entry.value));
            }
            _ => {}
        }
        new
    }

    /// Returns the replacement of a function that uses a name.
    fn called(&self, function: &str, argument: &Node) -> Option<Node> {
        let names = match function {
            "get_param" => {
                let (name, path) = arguments(argument).split_first()?;
                let value = self.parameters.get(name.as_text()?)?.clone();
                return Some(path.iter().fold(value, |value, step| {
                    let both = Value::List(vec![self.rewrite(step), value]);
                    mapping_of("Fn::Select", with(both, &argument.place))
                }));
            }
            "get_resource" | "get_attr" => &self.resources,
            "if" => &self.conditions,
            _ => return None,
        };
        let mut new = self.rewrite(argument);
        let first = match &mut new.value {
            Value::List(list) => list.first_mut()?,
            _ => &mut new,
        };
        let name = names.get(first.as_text()?)?.clone();
        first.value = Value::Text(name);
        Some(mapping_of(function, new))
    }

    /// Returns a condition, in which a text can be the name of another condition.
    pub(crate) fn condition(&self, node: &Node) -> Node {
        let mut new = node.clone();
        match &mut new.value {
            Value::Text(text) => {
                if let Some(name) = self.conditions.get(text) {
                    name.clone_into(text);
                }
            }
            Value::List(list) => list.iter_mut().for_each(|item| *item = self.condition(item)),
            Value::Map(mapping) if ["not", "and", "or"].iter().any(|name| mapping.contains_key(*name)) => {
                mapping
                    .values_mut()
                    .for_each(|entry| entry.value = self.condition(&entry.value));
            }
            _ => return self.rewrite(node),
        }
        new
    }
}

/// Replaces `get_attr` of a replaced resource by its output.
pub(crate) fn insert_outputs(node: &mut Node, outputs: &Outputs, depth: usize) {
    if let Some((function, entry)) = node.as_map().filter(|map| map.len() == 1).and_then(|map| map.first())
        && function == "get_attr"
        && let [resource, path @ ..] = arguments(&entry.value)
        && let [output, path @ ..] = match path {
            // `outputs` has all outputs by their names.
            [all, path @ ..] if all.as_text() == Some("outputs") && !path.is_empty() => path,
            _ => path,
        }
        && let (Some(resource), Some(output)) = (resource.as_text(), output.as_text())
        && let Some(value) = outputs.get(&(resource.to_owned(), output.to_owned()))
        && depth > 0
    {
        let place = node.place.clone();
        let value = path.iter().fold(value.clone(), |value, step| {
            mapping_of("Fn::Select", with(Value::List(vec![step.clone(), value]), &place))
        });
        *node = value;
        return insert_outputs(node, outputs, depth - 1);
    }
    match &mut node.value {
        Value::List(list) => list.iter_mut().for_each(|item| insert_outputs(item, outputs, depth)),
        Value::Map(mapping) => mapping
            .values_mut()
            .for_each(|entry| insert_outputs(&mut entry.value, outputs, depth)),
        _ => {}
    }
}

fn arguments(argument: &Node) -> &[Node] {
    argument.as_list().unwrap_or(std::slice::from_ref(argument))
}

pub(crate) fn with(value: Value, place: &Place) -> Node {
    Node {
        value,
        place: place.clone(),
        tag: None,
    }
}

pub(crate) fn text(text: impl Into<String>, place: &Place) -> Node {
    with(Value::Text(text.into()), place)
}

/// Returns a mapping with one entry, which is also the form of a function call.
pub(crate) fn mapping_of(key: &str, value: Node) -> Node {
    let place = value.place.clone();
    let entry = Entry {
        key: place.clone(),
        value,
    };
    with(
        Value::Map(Box::new(Mapping::from_iter([(key.to_owned(), entry)]))),
        &place,
    )
}
