//! Translates the rules of security groups to `allow` and `publish_to`.
//!
//! `allow` is for SSH and the Docker API, `publish_to` for published ports. Hoist opens all other
//! ports itself: those of the cluster between its hosts, and those of a service when it publishes
//! them.

use serde_yaml::Value as Yaml;

use crate::conversion::at;
use hoist_compose::source::Place;

use super::functions::{HeatValue, LocatedValue};
use super::translator::Translator;
use super::types;

/// Ports of SSH, and of the Docker API without and with TLS.
const MANAGEMENT: [u16; 3] = [22, 2375, 2376];

const KEYS: [&str; 9] = [
    "direction",
    "ethertype",
    "port_range_min",
    "port_range_max",
    "protocol",
    "remote_mode",
    "remote_group_id",
    "remote_ip_prefix",
    "description",
];

#[derive(Default)]
struct AccessRules {
    allow: Vec<String>,
    publish_to: Vec<String>,
    /// Location of a rule that opens SSH or the Docker API to all addresses.
    open: Option<Place>,
}

/// Translates the security groups of the servers.
pub(crate) fn translate(translator: &mut Translator<'_>) {
    let here = at(["x-openstack"]);
    let mut access = AccessRules::default();
    for name in translator.server_security_groups.clone() {
        if !translator.is_of_type(&name, types::SECURITY_GROUP) {
            continue;
        }
        let mut opened = translator.open(&name);
        for found in opened.take_items("rules") {
            rule(translator, found, &mut access);
        }
        translator.leftover(&here, &name, opened);
    }
    for name in translator.of_type(types::SECURITY_GROUP_RULE) {
        let of = translator.peek(&name, "security_group");
        if !of
            .as_ref()
            .and_then(LocatedValue::resource)
            .is_some_and(|group| translator.server_security_groups.contains(group))
        {
            continue;
        }
        let mut opened = translator.open(&name);
        opened.take("security_group");
        let place = translator.template.resources[&name].place.clone();
        let mut map = indexmap::IndexMap::new();
        for key in KEYS
            .into_iter()
            .filter(|key| *key != "description")
            .chain(["remote_group"])
        {
            map.extend(
                opened
                    .take(key)
                    .map(|found| (key.to_owned(), (found.place.clone(), found))),
            );
        }
        // If a rule is a resource, its default protocol is TCP.
        let tcp = LocatedValue::text("tcp", &place);
        map.entry("protocol".to_owned()).or_insert((place.clone(), tcp));
        let value = HeatValue::Map(map);
        rule(translator, LocatedValue { value, place }, &mut access);
        translator.leftover(&here, &name, opened);
    }
    write(translator, access);
}

fn rule(translator: &mut Translator<'_>, found: LocatedValue, access: &mut AccessRules) {
    let here = at(["x-openstack"]);
    // `if` can yield no rule.
    if matches!(found.value, HeatValue::Null) {
        return;
    }
    let HeatValue::Map(map) = &found.value else {
        let why = found.unknown().map_or("it is not a mapping", |unknown| &unknown.why);
        return translator.not_converted(here, "security group rule", &found, why);
    };
    for (key, (place, _)) in map {
        if !KEYS.contains(&key.as_str()) && key != "remote_group" {
            let hint = crate::did_you_mean(key, KEYS);
            translator
                .conversion
                .error(format!("unknown key `{key}` in a security group rule"), place, hint);
        }
    }
    let literal = |key: &str| map.get(key).and_then(|(_, found)| found.literal());
    // A parameter counts with its default.
    let ports = ["port_range_min", "port_range_max"].map(|key| {
        let text = map.get(key).map(|(_, found)| translator.shown(found));
        let text = text.filter(|text| !text.is_empty() && text != "-1");
        text.map(|text| text.trim().parse::<u16>()).transpose()
    });
    let protocol = map
        .get("protocol")
        .filter(|(_, found)| !matches!(found.value, HeatValue::Null));
    let protocol = protocol.map(|(_, found)| translator.shown(found).to_lowercase());
    let mut not_converted = |why: &str| translator.not_converted(here.clone(), "security group rule", &found, why);
    if literal("direction").as_deref() == Some("egress") {
        return not_converted("Hoist does not restrict outgoing traffic");
    }
    let group = |key: &str| {
        map.get(key)
            .is_some_and(|(_, found)| !matches!(found.value, HeatValue::Null))
    };
    if group("remote_group") || group("remote_group_id") || literal("remote_mode").as_deref() == Some("remote_group_id")
    {
        return not_converted("Hoist opens the cluster ports between the hosts of a pool");
    }
    let protocol = match protocol.as_deref() {
        None | Some("" | "any" | "0" | "-1") => None,
        Some("tcp" | "6") => Some("tcp"),
        Some("udp" | "17") => Some("udp"),
        Some("sctp" | "132") => Some("sctp"),
        Some(_) => {
            return not_converted(
                "Hoist opens only ports of TCP, UDP and SCTP; put the rule in a group of `security_groups`",
            );
        }
    };
    let [Ok(first), Ok(last)] = ports else {
        return not_converted("its ports cannot be evaluated");
    };
    // Without a port, the rule applies to all ports.
    let last = last.or(first).unwrap_or(u16::MAX);
    let first = first.unwrap_or(1);
    if map.contains_key("description") {
        let shown = translator.shown(&found);
        let why = "Hoist does not keep the descriptions of rules";
        translator
            .conversion
            .note(here.clone(), "security group rule", Some(&shown), why);
    }
    let prefix = match map.get("remote_ip_prefix") {
        Some((_, found)) => translator.text(found, &here),
        None if literal("ethertype").as_deref() == Some("IPv6") => Some("::/0".to_owned()),
        None => Some("0.0.0.0/0".to_owned()),
    };
    let Some(prefix) = prefix else { return };
    let within = |port: u16| (first..=last).contains(&port);
    let covers = |other: &str| protocol.is_none_or(|protocol| protocol == other);
    let everybody = prefix == "0.0.0.0/0" || prefix == "::/0";
    let mut used = false;
    if covers("tcp") && MANAGEMENT.into_iter().any(within) {
        used = true;
        if everybody {
            access.open.get_or_insert(found.place.clone());
        } else if !access.allow.contains(&prefix) {
            access.allow.push(prefix.clone());
        }
    }
    let published = translator
        .published
        .iter()
        .any(|one| covers(&one.protocol) && one.host.parse().is_ok_and(within));
    if published {
        used = true;
        if !access.publish_to.contains(&prefix) {
            access.publish_to.push(prefix);
        }
    }
    if !used {
        let why = "Hoist opens published ports itself, and no service publishes a port of this rule";
        translator.not_converted(here, "security group rule", &found, why);
    }
}

fn write(translator: &mut Translator<'_>, access: AccessRules) {
    let here = at(["x-openstack", "allow"]);
    let list = |texts: Vec<String>| texts.into_iter().map(Yaml::from).collect::<Yaml>();
    let AccessRules {
        mut allow,
        publish_to,
        open,
    } = access;
    if let Some(place) = open {
        let why = match allow.is_empty() {
            true => {
                "anyone who reaches these ports can try to become root on the hosts; set `ALLOW` to the addresses \
                 that may connect"
            }
            false => {
                "anyone who reaches these ports can try to become root on the hosts; `allow` contains only the \
                 addresses of the other rules"
            }
        };
        translator
            .conversion
            .not_converted(here, "SSH or the Docker API open to all addresses", why, &place);
    }
    // Hoist requires `allow` before it creates servers.
    if allow.is_empty() && translator.has_servers {
        allow.push("${ALLOW:?addresses that may reach SSH and the Docker API, such as 203.0.113.0/24}".to_owned());
    }
    if !allow.is_empty() {
        translator.openstack.insert("allow", list(allow));
    }
    if !publish_to.is_empty() {
        translator.openstack.insert("publish_to", list(publish_to));
    }
}
