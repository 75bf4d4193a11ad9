//! Reports the resources that are not in the output, each with its reason.

use indexmap::IndexMap;
use serde_yaml::Value as Yaml;

use crate::conversion::at;
use crate::did_you_mean;
use crate::heat::other_types::OTHER_TYPES;
use crate::heat::template::Resource;
use crate::heat::{graph, servers, types};
use hoist_compose::source::Diagnostic;

use super::{ResourceRole, Translator};

impl Translator<'_> {
    /// Reports the resources that no step translated, and the attributes outside of `properties`.
    /// Then writes `x-openstack`.
    pub(crate) fn untouched(&mut self) {
        let template = self.template;
        let mut users: IndexMap<String, &str> = IndexMap::new();
        for (name, resource) in &template.resources {
            for needed in graph::needed(template, resource) {
                users.entry(needed).or_insert(name);
            }
        }
        for (name, resource) in &template.resources {
            let place = match self.roles.get(name) {
                Some(ResourceRole::Service(service)) => at(["services", service]),
                Some(ResourceRole::Group(group)) => at(["x-hosts", group]),
                _ => at([]),
            };
            // `external_id` of servers and networks is already translated.
            let is_used = matches!(self.roles.get(name), Some(ResourceRole::Group(_))) || resource.kind == types::NET;
            let rest = resource.rest.iter();
            for (key, key_place, node) in rest.filter(|(key, ..)| !(is_used && key == "external_id")) {
                let found = self.evaluate(node);
                let value = self.outline(&found);
                let why = types::why_no_attribute(key);
                if !key.eq_ignore_ascii_case("description") {
                    let what = format!("{key} of {name}");
                    self.conversion
                        .not_converted_value(place.clone(), &what, Some(&value), why, key_place);
                    continue;
                }
                self.conversion
                    .note(place.clone(), &format!("{key} of {name}"), Some(&value), why);
            }
            if !self.used.contains(name) {
                self.untranslated(name, resource, users.get(name).copied());
            }
        }
        let openstack = std::mem::take(&mut self.openstack);
        if !openstack.is_empty() {
            let section: serde_yaml::Mapping = servers::in_order(openstack);
            self.conversion.extension(None, "x-openstack", Yaml::Mapping(section));
        }
    }

    /// Reports a resource that is not in the output.
    fn untranslated(&mut self, name: &str, resource: &Resource, user: Option<&str>) {
        let shown = self.outline_properties(resource);
        let what = format!("{name} ({})", resource.kind);
        if types::known(&resource.kind).is_none() || resource.definition().is_some() {
            let why = self.why_no_counterpart(resource);
            self.conversion
                .not_converted_value(at([]), &what, shown.as_deref(), &why, &resource.kind_place);
            return;
        }
        // This call reports unknown properties.
        self.open(name);
        let why = match user {
            _ if resource.kind == types::RANDOM_STRING => match self.extra_variables.get(name) {
                Some(variable) => format!("replaced by the variable `{variable}`"),
                None => "no service uses it".to_owned(),
            },
            _ if resource.kind == types::FLOATING_IP || resource.kind == types::FLOATING_IP_ASSOCIATION => {
                "its port does not belong to a server of the template".to_owned()
            }
            None => "no resource uses it".to_owned(),
            Some(user) if resource.kind == types::VOLUME => {
                format!(
                    "`{user}` uses it, but Hoist creates only empty volumes; name an existing one with `driver: cinder`"
                )
            }
            Some(user) => format!("only `{user}` uses it"),
        };
        self.conversion
            .not_converted_value(at([]), &what, shown.as_deref(), &why, &resource.kind_place);
    }

    fn why_no_counterpart(&self, resource: &Resource) -> String {
        let kind = resource.repeated_kind();
        if let Some(why) = self.template.unread.get(kind) {
            return why.clone();
        }
        if resource.definition().is_some() && (types::known(kind).is_some() || OTHER_TYPES.contains(&kind)) {
            return "import supports only groups of servers and groups of containers".to_owned();
        }
        if OTHER_TYPES.contains(&kind) {
            return types::why_no_counterpart(kind).to_owned();
        }
        match nearest_type(kind) {
            Some(hint) => format!("unknown resource type; {hint}"),
            None if kind.starts_with("OS::") => "unknown resource type".to_owned(),
            None => "unknown resource type; if an environment file defines it in `resource_registry`, name that \
                     file as well"
                .to_owned(),
        }
    }

    /// Adds an error with the reason if the output has neither hosts nor services.
    pub(crate) fn refuse_empty_output(&mut self) {
        let is_in_output = |role: &ResourceRole| matches!(role, ResourceRole::Service(_) | ResourceRole::Group(_));
        if !self.conversion.errors.is_empty() || self.roles.values().any(is_in_output) {
            return;
        }
        let template = self.template;
        let unread = |resource: &&Resource| template.unread.contains_key(resource.repeated_kind());
        let of_a_file = template.resources.values().find(unread);
        let unknown = template.resources.values().find(|resource| {
            let kind = resource.repeated_kind();
            let is_known = types::known(kind).is_some() || OTHER_TYPES.contains(&kind);
            !is_known && (nearest_type(kind).is_some() || !kind.starts_with("OS::"))
        });
        let instance = || {
            template
                .resources
                .values()
                .find(|resource| resource.kind == "AWS::EC2::Instance")
        };
        let relevant = of_a_file.or(unknown);
        let Some(resource) = relevant
            .or_else(instance)
            .or_else(|| template.resources.values().next())
        else {
            let found = match template.left_out.is_empty() {
                true => Diagnostic::error("the template has no resources", None),
                false => Diagnostic::error(
                    "the conditions of all resources are false with the parameter defaults",
                    None,
                )
                .hint("import with an environment file that contains your values"),
            };
            self.conversion.errors.push(found);
            return;
        };
        let hint = match relevant {
            Some(_) => self.why_no_counterpart(resource),
            None => format!(
                "import supports servers (`{}`) and containers (`{}`), single or in groups",
                types::SERVER,
                types::CONTAINER
            ),
        };
        let message = "the template has no servers or containers that can be imported";
        self.conversion.error(message, &resource.kind_place, Some(hint));
    }
}

/// Returns the hint for a misspelled type.
fn nearest_type(kind: &str) -> Option<String> {
    let names = types::TYPES.iter().map(|known| known.name);
    did_you_mean(kind, names.chain(OTHER_TYPES.iter().copied()))
}
