//! Translates the networks, subnets, routers, ports and floating IPs of a server to `network` and
//! `floating_ip`.

use serde_yaml::{Mapping, Value as Yaml};

use crate::conversion::{OutputPath, at};

use super::functions::{HeatValue, LocatedValue, Piece};
use super::servers::ServerSettings;
use super::translator::{Properties, Translator};
use super::types;

/// Translates the networks, the security groups and the floating IP of a server.
pub(crate) fn of_server(
    translator: &mut Translator<'_>,
    server: &str,
    properties: &mut Properties,
    settings: &mut ServerSettings,
    group: &str,
) {
    let here = at(["x-hosts", group]);
    let mut group_values = properties.take_items("security_groups");
    let mut attachments = Attachments {
        resources: vec![server.to_owned()],
        ports: Vec::new(),
    };
    let networks = properties.take_items("networks");
    for (number, network) in networks.into_iter().enumerate() {
        let HeatValue::Map(mut map) = network.value else {
            let why = network.unknown().map_or("it is not a mapping", |unknown| &unknown.why);
            translator.not_converted(here.clone(), "networks", &network, why);
            continue;
        };
        let mut take = |key: &str| map.shift_remove(key).map(|(_, found)| found);
        let mut named = take("network").or(take("uuid"));
        let (port, floating, mut subnet) = (take("port"), take("floating_ip"), take("subnet"));
        if let Some(port) = port {
            match port_behind(translator, &port) {
                Some(port) => {
                    let mut opened = translator.open(&port);
                    named = opened.either("network", "network_id").or(named);
                    subnet = subnet.or_else(|| subnet_of_port(&mut opened));
                    group_values.extend(opened.take_items("security_groups"));
                    translator.leftover(&here, &port, opened);
                    translator.stands_for.insert(port.clone(), group.to_owned());
                    attachments.resources.push(port);
                }
                None => {
                    attachments.ports.extend(port.pieces());
                    let why = "Hoist creates the ports of its hosts itself";
                    translator.not_converted(here.clone(), "port", &port, why);
                }
            }
        }
        if let Some(floating) = floating {
            floating_address(translator, &floating, false, settings, group);
        }
        if number == 0 {
            let value = place_of(translator, named, subnet, &here);
            settings.extend(value.map(|value| ("network", value)));
        } else if let Some(second) = named.or(subnet) {
            let why = "Hoist connects each host to only one network";
            translator.not_converted(here.clone(), "a second network", &second, why);
        }
        for (key, (place, found)) in map {
            let shown = translator.shown(&found);
            let why = "hosts get their addresses from the subnet";
            translator.conversion.not_converted_value(
                here.clone(),
                &format!("networks.{key}"),
                Some(&shown),
                why,
                &place,
            );
        }
    }
    floating_by_association(translator, &attachments, settings, group);
    // The default of a variable follows `:-`.
    let is_ipv6 = |network: &Yaml| {
        let cidr = network.get("cidr").and_then(Yaml::as_str).unwrap_or_default();
        let cidr = cidr.rsplit_once(":-").map_or(cidr, |(_, default)| default);
        cidr.contains(':') && !cidr.starts_with('$')
    };
    if settings.get("network").is_some_and(is_ipv6) && !settings.contains_key("floating_ip") {
        settings.insert("ip_version", Yaml::from(6));
    }
    security_groups(translator, group_values, settings, &here);
}

/// Resources and existing ports by which a floating IP can refer to the server.
struct Attachments {
    resources: Vec<String>,
    ports: Vec<Vec<Piece>>,
}

/// Returns the port in the template that a server is attached to, directly or as the parent port of
/// a trunk.
fn port_behind(translator: &mut Translator<'_>, found: &LocatedValue) -> Option<String> {
    if translator.names(found, "OS::Neutron::Trunk") {
        let trunk = found.resource()?;
        let parent = translator.peek(trunk, "port")?;
        return port_behind(translator, &parent);
    }
    let name = found.resource()?.to_owned();
    translator.names(found, types::PORT).then_some(name)
}

/// Takes the subnet of a port with one address. A fixed address stays and is reported.
fn subnet_of_port(port: &mut Properties) -> Option<LocatedValue> {
    let HeatValue::List(items) = &mut port.get_mut("fixed_ips")?.value else {
        return None;
    };
    let [item] = items.as_mut_slice() else { return None };
    let HeatValue::Map(map) = &mut item.value else {
        return None;
    };
    let mut take = |key: &str| map.shift_remove(key).map(|(_, found)| found);
    let subnet = take("subnet").or(take("subnet_id"));
    if map.is_empty() {
        port.take("fixed_ips");
    }
    subnet
}

/// Returns `network` of a server that is attached to this network, this subnet, or both.
fn place_of(
    translator: &mut Translator<'_>,
    mut named: Option<LocatedValue>,
    subnet: Option<LocatedValue>,
    here: &OutputPath,
) -> Option<Yaml> {
    let in_template = |translator: &Translator<'_>, found: &Option<LocatedValue>| {
        found.as_ref().is_some_and(|found| translator.names(found, types::NET))
    };
    let Some(subnet) = subnet else {
        return network_value(translator, &named?, here);
    };
    if translator.names(&subnet, types::SUBNET) {
        let name = subnet.resource()?.to_owned();
        let of = translator.peek(&name, "network");
        let of = of.or_else(|| translator.peek(&name, "network_id")).or(named);
        if !in_template(translator, &of) {
            let place = translator.template.resources[&name].place.clone();
            let why = "Hoist creates subnets only in networks that it creates";
            translator
                .conversion
                .not_converted(here.clone(), &format!("subnet {name}"), why, &place);
            let mut opened = translator.open(&name);
            opened.either("network", "network_id");
            translator.leftover(here, &name, opened);
        }
        return network_value(translator, &of?, here);
    }
    if in_template(translator, &named) {
        let why = "a network that Hoist creates has only one subnet";
        translator.not_converted(here.clone(), "subnet", &subnet, why);
        return network_value(translator, &named?, here);
    }
    let mut value = Mapping::new();
    // The subnet determines the network. Omit the network if it is unknown whether its value is a
    // name or an id.
    if let Some((found, key)) = named
        .take()
        .and_then(|found| Some((found.clone(), key_of(translator, &found)?)))
        && let Some(text) = translator.text(&found, here)
    {
        value.insert(Yaml::from(key), Yaml::from(text));
    }
    let subnet = translator.text(&subnet, here)?;
    value.insert(Yaml::from("subnet"), Yaml::from(subnet));
    Some(Yaml::Mapping(value))
}

/// Returns whether a value is an `id` or a `name`. Returns `None` if the template does not
/// determine it.
pub(crate) fn key_of(translator: &Translator<'_>, found: &LocatedValue) -> Option<&'static str> {
    let text = match &found.value {
        HeatValue::Text(pieces) => match pieces.as_slice() {
            [Piece::Parameter(name)] => translator.template.parameters[name].default.as_ref()?.scalar_text()?,
            _ => found.literal()?,
        },
        _ => found.literal()?,
    };
    let digits = text.bytes().filter(u8::is_ascii_hexdigit).count();
    let is_id = digits == 32 && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
    Some(if is_id { "id" } else { "name" })
}

/// Returns a network of the template with its subnet and router, or the name of an existing
/// network.
fn network_value(translator: &mut Translator<'_>, named: &LocatedValue, here: &OutputPath) -> Option<Yaml> {
    let in_template = translator.names(named, types::NET);
    let Some(net) = named.resource().filter(|_| in_template).map(str::to_owned) else {
        return translator.text(named, here).map(Yaml::from);
    };
    if let Some(id) = translator.existing_id(&net) {
        translator.mark_used(&net);
        return translator.text(&id, here).map(Yaml::from);
    }
    let here = at(["x-openstack", "network"]);
    let mut value = Mapping::new();
    let mut opened = translator.open(&net);
    let name = opened.take("name").and_then(|name| translator.text(&name, &here));
    value.insert(Yaml::from("name"), Yaml::from(name.unwrap_or_else(|| net.clone())));
    translator.leftover(&here, &net, opened);
    let mut joined = Vec::new();
    for subnet in translator.of_type(types::SUBNET) {
        let of = translator
            .peek(&subnet, "network")
            .or_else(|| translator.peek(&subnet, "network_id"));
        if of.as_ref().and_then(LocatedValue::resource) != Some(net.as_str()) {
            continue;
        }
        let mut opened = translator.open(&subnet);
        opened.either("network", "network_id");
        let cidr = opened.take("cidr").and_then(|cidr| translator.text(&cidr, &here));
        let dns = opened
            .take("dns_nameservers")
            .map(|dns| translator.texts(dns, &here))
            .unwrap_or_default();
        if value.contains_key("cidr") {
            let place = translator.template.resources[&subnet].place.clone();
            let why = "Hoist creates only one subnet per network";
            translator
                .conversion
                .not_converted_value(here.clone(), "a second subnet", cidr.as_deref(), why, &place);
        } else {
            value.extend(cidr.map(|cidr| (Yaml::from("cidr"), Yaml::from(cidr))));
            if !dns.is_empty() {
                value.insert(Yaml::from("dns"), dns.into_iter().map(Yaml::from).collect());
            }
        }
        translator.leftover(&here, &subnet, opened);
        joined.push(subnet);
    }
    for router in routers(translator, &joined, &here) {
        if router.resource().is_none() {
            let existing = translator.text(&router, &here);
            value.extend(existing.map(|existing| (Yaml::from("router"), Yaml::from(existing))));
        } else if let Some(external) = gateway(translator, &router, &here) {
            let router = Mapping::from_iter([(Yaml::from("external"), Yaml::from(external))]);
            value.insert(Yaml::from("router"), Yaml::Mapping(router));
        }
    }
    Some(Yaml::Mapping(value))
}

/// Returns the routers that router interfaces connect to the subnets.
fn routers(translator: &mut Translator<'_>, subnets: &[String], here: &OutputPath) -> Vec<LocatedValue> {
    let mut routers = Vec::new();
    for interface in translator.of_type(types::ROUTER_INTERFACE) {
        let mut opened = translator.open(&interface);
        let subnet = opened.either("subnet", "subnet_id");
        let router = opened.either("router", "router_id");
        let ours = subnet
            .as_ref()
            .and_then(LocatedValue::resource)
            .is_some_and(|name| subnets.iter().any(|own| own == name));
        translator.leftover(here, &interface, opened);
        if let (true, Some(router)) = (ours, &router) {
            routers.push(router.clone());
        } else if let Some(subnet) = subnet {
            let why = "Hoist connects a router only to the network that it creates";
            translator.not_converted(here.clone(), &format!("subnet of {interface}"), &subnet, why);
        }
    }
    routers
}

/// Returns the external network of a router.
fn gateway(translator: &mut Translator<'_>, router: &LocatedValue, here: &OutputPath) -> Option<String> {
    let name = router.resource()?.to_owned();
    let mut opened = translator.open(&name);
    let mut external = None;
    if let Some(info) = opened.take("external_gateway_info")
        && let HeatValue::Map(map) = info.value
    {
        for (key, (_, found)) in map {
            if key == "network" {
                external = translator.text(&found, here);
            } else if !(key == "enable_snat" && found.literal().as_deref() == Some("true")) {
                let what = format!("external_gateway_info.{key}");
                translator.not_converted(here.clone(), &what, &found, types::CLOUD);
            }
        }
    }
    translator.leftover(here, &name, opened);
    for gateway in translator.of_type(types::ROUTER_GATEWAY) {
        let mut opened = translator.open(&gateway);
        if opened.take("router_id").as_ref().and_then(LocatedValue::resource) == Some(name.as_str())
            && external.is_none()
            && let Some(network) = opened.either("network", "network_id")
        {
            external = translator.text(&network, here);
        }
        translator.leftover(here, &gateway, opened);
    }
    external
}

/// Translates a floating IP. `is_joined` means that its own `port_id` refers to a port of the
/// server.
fn floating_address(
    translator: &mut Translator<'_>,
    floating: &LocatedValue,
    is_joined: bool,
    settings: &mut ServerSettings,
    group: &str,
) {
    let here = at(["x-hosts", group]);
    let Some(name) = floating.resource().map(str::to_owned) else {
        let why = "Hoist creates the floating IPs of its hosts; set `floating_ip` to the external network";
        translator.not_converted(here, "floating_ip", floating, why);
        return;
    };
    let mut opened = translator.open(&name);
    let network = opened.either("floating_network", "floating_network_id");
    let network = network.or_else(|| {
        if opened.is("OS::Nova::FloatingIP") {
            opened.take("pool")
        } else {
            None
        }
    });
    // A port that is not in the template is reported.
    if let Some(port) = opened.take("port_id")
        && port.resource().is_none()
        && !is_joined
    {
        opened.put_back("port_id", port);
    }
    let network = network.and_then(|network| translator.text(&network, &here));
    let network = network.unwrap_or_else(|| {
        let text = format!("the external network of the floating IP `{name}` is unknown: set the variable");
        translator.conversion.warn(here.clone(), &text, &floating.place);
        translator.variable_for("floating_ip", "network")
    });
    settings.insert("floating_ip", Yaml::from(network));
    translator.leftover(&here, &name, opened);
    translator.stands_for.insert(name, group.to_owned());
}

/// Translates floating IPs that refer to the server's port, and associations that refer to both.
fn floating_by_association(
    translator: &mut Translator<'_>,
    attachments: &Attachments,
    settings: &mut ServerSettings,
    group: &str,
) {
    let ours = |found: Option<LocatedValue>| {
        found.is_some_and(|found| match found.resource() {
            Some(named) => attachments.resources.iter().any(|own| own == named),
            None => found.pieces().is_some_and(|port| attachments.ports.contains(&port)),
        })
    };
    for name in translator.of_type(types::FLOATING_IP) {
        if ours(translator.peek(&name, "port_id")) {
            let place = translator.template.resources[&name].place.clone();
            floating_address(translator, &LocatedValue::named(&name, &place), true, settings, group);
        }
    }
    for (kind, whose, address) in [
        (types::FLOATING_IP_ASSOCIATION, "port_id", "floatingip_id"),
        ("OS::Nova::FloatingIPAssociation", "server_id", "floating_ip"),
    ] {
        for name in translator.of_type(kind) {
            if ours(translator.peek(&name, whose)) {
                let mut opened = translator.open(&name);
                opened.take(whose);
                if let Some(found) = opened.take(address) {
                    floating_address(translator, &found, false, settings, group);
                }
                translator.leftover(&at(["x-hosts", group]), &name, opened);
            }
        }
    }
}

/// Collects the security groups of a server. Their rules are translated later if the template
/// contains the group. Otherwise the output refers to it by name.
fn security_groups(
    translator: &mut Translator<'_>,
    group_values: Vec<LocatedValue>,
    settings: &mut ServerSettings,
    here: &OutputPath,
) {
    let mut others = Vec::new();
    for group_value in group_values {
        let in_template = group_value
            .resource()
            .map(str::to_owned)
            .or_else(|| named_group(translator, &group_value));
        match in_template {
            Some(name) => {
                translator.server_security_groups.insert(name);
            }
            // Two ports can have the same group.
            None => others.extend(
                translator
                    .text(&group_value, here)
                    .filter(|name| !others.contains(name)),
            ),
        }
    }
    if !others.is_empty() {
        settings.insert("security_groups", others.into_iter().map(Yaml::from).collect());
    }
}

/// Returns the security group of the template that has this value as its `name`.
fn named_group(translator: &mut Translator<'_>, group_value: &LocatedValue) -> Option<String> {
    let wanted = group_value.pieces()?;
    let groups = translator.of_type(types::SECURITY_GROUP);
    groups
        .into_iter()
        .find(|name| translator.peek(name, "name").and_then(|found| found.pieces()).as_ref() == Some(&wanted))
}
