//! Writes the routes of all balancers to `x-ingress` of their services.

use serde_yaml::{Mapping, Value as Yaml};

use crate::conversion::{Conversion, at};
use crate::rancher::stack::{Stack, place_of};
use crate::rancher::values;

use super::{OWN, RouteSpec};

/// Writes `x-ingress` of all services, after all balancers are translated.
pub(crate) fn write(stack: &mut Stack, conversion: &mut Conversion) {
    let specs = std::mem::take(&mut stack.specs);
    for (service, own) in specs
        .iter()
        .filter_map(|(key, specs)| Some((key.strip_prefix(OWN)?, specs)))
    {
        if !specs.contains_key(service)
            && !own.is_empty()
            && let Some(place) = stack.selectable.get(service)
        {
            let why = "no balancer of the stack selects this service";
            conversion.not_converted(place_of(service), &format!("lb_config of {service}"), why, place);
        }
    }
    let mut taken: Vec<(&str, Mapping)> = Vec::new();
    for (service, given) in specs.iter().filter(|(key, _)| !key.starts_with(OWN)) {
        let own = specs.get(&format!("{OWN}{service}")).filter(|own| !own.is_empty());
        let mut all: Vec<RouteSpec> = Vec::new();
        for spec in given {
            match own.filter(|_| spec.target.is_none() || spec.host.is_none()) {
                None => all.push(spec.clone()),
                Some(own) => all.extend(own.iter().map(|one| RouteSpec {
                    target: one.target.clone().or_else(|| spec.target.clone()),
                    host: one.host.clone().or_else(|| spec.host.clone()),
                    path: one.path.clone().or_else(|| spec.path.clone()),
                    ..spec.clone()
                })),
            }
        }
        let mut entries: Vec<Mapping> = Vec::new();
        for spec in all {
            let entry = entry(&spec, service, conversion);
            let rival = taken.iter().find(|(_, other)| conflict(other, &entry));
            match rival.zip(spec.place.as_ref()) {
                _ if entries.contains(&entry) => {}
                Some(((other, _), place)) => {
                    let why =
                        format!("it conflicts with a route of `{other}`; give it another `listen`, `host` or `path`");
                    let (what, value) = (format!("a route of {service}"), serde_json::to_string(&entry).ok());
                    conversion.not_converted_value(place_of(service), &what, value.as_deref(), &why, place);
                }
                None => {
                    taken.push((service, entry.clone()));
                    entries.push(entry);
                }
            }
        }
        if entries.is_empty() {
            continue;
        }
        let mut entries: Vec<Yaml> = entries.into_iter().map(Yaml::Mapping).collect();
        let value = if entries.len() == 1 {
            entries.remove(0)
        } else {
            Yaml::Sequence(entries)
        };
        conversion.extension(Some(service), "x-ingress", value);
    }
}

/// Returns whether the ingress can serve only one of two routes.
fn conflict(one: &Mapping, other: &Mapping) -> bool {
    let same = |key: &str| one.get(key) == other.get(key);
    let same_protocol = same("protocol") && one.contains_key("tls") == other.contains_key("tls");
    same("listen") && (!same_protocol || (same("host") && same("path")))
}

fn entry(spec: &RouteSpec, service: &str, conversion: &mut Conversion) -> Mapping {
    let number = |text: &str| text.parse::<i64>().map_or_else(|_| Yaml::from(text), Yaml::from);
    let mut entry = Mapping::new();
    let target = spec.target.as_deref().or(spec.source.as_deref());
    entry.extend(target.map(|target| (Yaml::from("port"), number(target))));
    entry.extend(
        spec.source
            .as_deref()
            .map(|source| (Yaml::from("listen"), number(source))),
    );
    // Rancher also accepts a path after the host.
    let (host, behind) = match spec.host.as_deref().map(|host| values::cut(host, '/')) {
        Some((host, Some(path))) => (Some(host.to_owned()), Some(format!("/{path}"))),
        Some((_, None)) => (spec.host.clone(), None),
        None => (None, None),
    };
    let path = spec.path.clone().or(behind);
    if spec.is_tcp() {
        entry.insert(Yaml::from("protocol"), Yaml::from("tcp"));
    } else {
        let parts = [("host", host), ("path", path)].into_iter();
        entry.extend(parts.filter_map(|(key, part)| Some((Yaml::from(key), Yaml::from(part?)))));
    }
    if spec.sticky {
        entry.insert(Yaml::from("sticky"), Yaml::from(true));
    }
    if matches!(spec.protocol.as_deref(), Some("https" | "tls")) {
        let name = spec.certificate.as_deref().unwrap_or(service);
        let file = |end: &str| Yaml::from(format!("./{name}{end}"));
        let tls = Mapping::from_iter([(Yaml::from("cert"), file(".crt")), (Yaml::from("key"), file(".key"))]);
        entry.insert(Yaml::from("tls"), Yaml::Mapping(tls));
        conversion.add_comment(
            at(["services", service, "x-ingress"]),
            "Rancher stored the certificate: put it and its key into these files.",
        );
    }
    entry
}
