//! Normalizes API reports, so that equal deployments have equal reports.

use std::collections::HashMap;

use serde_json::{Map, Value, json};

use crate::fields::Fields;

/// Fields that are irrelevant to a deployment, or only contain ages and sizes.
const IGNORED: [&str; 20] = [
    "Created",
    "CreatedAt",
    "UpdatedAt",
    "Version",
    "GraphDriver",
    "HostnamePath",
    "HostsPath",
    "LogPath",
    "ResolvConfPath",
    "SandboxID",
    "SandboxKey",
    "Log",
    "Peers",
    "Size",
    "VirtualSize",
    "IPPrefixLen",
    "GlobalIPv6PrefixLen",
    "LastExecution",
    "com.docker.network.driver.overlay.vxlanid_list",
    "TLSInfo",
];
/// Fields with addresses that engines may have assigned.
const ADDRESSES: [&str; 10] = [
    "Addr",
    "Addresses",
    "Gateway",
    "IPv6Gateway",
    "IPAddress",
    "IPv4Address",
    "MacAddress",
    "NodeAddr",
    "Subnet",
    "GlobalIPv6Address",
];

/// Returns API reports without the values that differ between two equal deployments. Ids become the
/// names of their objects, as far as the reports contain these. Times, versions and generated ids
/// disappear, and so do addresses from the ranges that engines use by default.
pub fn comparable(reports: &Value) -> Value {
    let mut names = HashMap::new();
    collect_names(reports, &mut names);
    // The names of some containers contain the ids of their tasks.
    let resolved = names.iter().map(|(id, name)| (id.clone(), text(name, &names)));
    replaced(reports, "", &resolved.collect())
}

/// Finds the names of all objects with an id.
fn collect_names(value: &Value, names: &mut HashMap<String, String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| collect_names(item, names)),
        Value::Object(fields) => {
            if let Some((id, name)) = identity(fields) {
                let id = id.trim_prefix("sha256:");
                if let Some(short) = id.get(..12) {
                    names.insert(short.to_owned(), name.clone());
                }
                names.insert(id.to_owned(), name);
            }
            fields.values().for_each(|field| collect_names(field, names));
        }
        _ => {}
    }
}

fn identity(fields: &Map<String, Value>) -> Option<(&str, String)> {
    if fields.text("Type") == "volume" && fields.text("Name").len() == 64 {
        let target = fields.text("Destination");
        return Some((fields.text("Name"), format!("anonymous volume at {target}")));
    }
    let id = ["Id", "ID"]
        .into_iter()
        .map(|name| fields.text(name))
        .find(|id| id.len() >= 25)?;
    let within = |outer: &str, name: &str| fields.get(outer).map_or("", |outer| outer.text(name)).to_owned();
    let first = |name: &str| fields.texts(name).next().unwrap_or_default().to_owned();
    let names = [
        fields.text("Name").to_owned(),
        within("Spec", "Name"),
        within("Description", "Hostname"),
        first("Names"),
        first("RepoTags"),
    ];
    let name = names.into_iter().find(|name| !name.is_empty());
    let name = match fields.contains_key("ServiceID") {
        true => Some("TASK".to_owned()),
        false => name,
    };
    Some((id, name?.trim_start_matches('/').to_owned()))
}

fn replaced(value: &Value, field: &str, names: &HashMap<String, String>) -> Value {
    match value {
        Value::Array(items) => {
            let mut items: Vec<Value> = items.iter().map(|item| replaced(item, field, names)).collect();
            if ["Mounts", "Ports", "VirtualIPs"].contains(&field) {
                // Engines list these in random order.
                items.sort_by_key(Value::to_string);
            }
            Value::Array(items)
        }
        Value::Object(fields) => {
            let kept = fields.iter().filter(|(name, _)| !IGNORED.contains(&name.as_str()));
            let kept = kept.map(|(name, value)| (text(name, names), replaced(value, name, names)));
            Value::Object(kept.collect())
        }
        Value::String(found) => json!(match () {
            () if found.is_empty() => String::new(),
            () if field == "ContainerID" && !names.contains_key(found.as_str()) => "ID".to_owned(),
            () if field == "EndpointID" => "ID".to_owned(),
            () if ADDRESSES.contains(&field) && is_assigned(found) => "ADDRESS".to_owned(),
            () if is_time(found) => "TIME".to_owned(),
            () if field == "Status" => without_duration(found),
            () if ["message", "Error", "Err"].contains(&field) => without_ids(&text(found, names)),
            () => text(found, names),
        }),
        Value::Number(number) if ["Pid", "PID"].contains(&field) => json!(number.as_i64() != Some(0)),
        other => other.clone(),
    }
}

/// Replaces ids in a text.
fn text(text: &str, names: &HashMap<String, String>) -> String {
    let mut result = String::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(rest.len());
        let (word, after) = rest.split_at(end);
        match names.get(word).filter(|_| [12, 25, 64].contains(&word.len())) {
            Some(name) => result.push_str(name),
            None => result.push_str(word),
        }
        let mut others = after.chars();
        result.extend(others.next());
        rest = others.as_str();
    }
    result
}

/// Removes the remaining ids of an error message: no report names them.
fn without_ids(message: &str) -> String {
    let is_end = |c: char| !c.is_ascii_alphanumeric();
    let words = message.split_inclusive(is_end);
    let words = words.map(|word| match word.trim_end_matches(is_end) {
        id if [25, 64].contains(&id.len()) => word.replace(id, "ID"),
        _ => word.to_owned(),
    });
    words.collect()
}

/// Returns whether an address belongs to the ranges that engines use by default, or is a MAC address
/// that is derived from one.
fn is_assigned(address: &str) -> bool {
    let second = || address.strip_prefix("172.")?.split('.').next()?.parse::<u8>().ok();
    address.starts_with("10.0.")
        || address.starts_with("192.168.")
        || address.starts_with("192.0.2.")
        || address.starts_with("02:42:")
        || address.starts_with("fdd0:")
        || second().is_some_and(|second| (17..=31).contains(&second))
}

/// Returns whether a text is a time. Go's zero time stays, because it has a meaning.
fn is_time(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.len() >= 20
        && !text.starts_with("0001-")
        && bytes[..4].iter().all(u8::is_ascii_digit)
        && (bytes[4], bytes[7], bytes[10]) == (b'-', b'-', b'T')
}

/// Shortens `Up 3 seconds (healthy)` to `Up (healthy)`.
fn without_duration(status: &str) -> String {
    let word = status.split(' ').next().unwrap_or_default();
    match status.find('(') {
        Some(bracket) => {
            let end = status.find(')').map_or(status.len(), |end| end + 1);
            format!("{word} {}", &status[bracket..end])
        }
        None => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_become_names_and_times_disappear() {
        let (id, other) = ("a".repeat(64), "b".repeat(64));
        let reports = json!([
            {"Id": id, "Name": "/web", "Created": "2026-12-20T22:21:38Z", "Config": {"Hostname": "aaaaaaaaaaaa"}},
            {"StartedAt": "2026-12-20T22:21:38Z", "FinishedAt": "0001-01-01T00:00:00Z", "Label": format!("x.{id}")},
            {"IPAddress": "172.18.0.2", "Pid": 7, "Mounts": [{"Type": "volume", "Name": other, "Destination": "/d"}]},
            {"IPAddress": "10.77.0.2", "Status": "Up 3 seconds (healthy)", "Volume": other},
        ]);
        let expected = json!([
            {"Id": "web", "Name": "/web", "Config": {"Hostname": "web"}},
            {"StartedAt": "TIME", "FinishedAt": "0001-01-01T00:00:00Z", "Label": "x.web"},
            {"IPAddress": "ADDRESS", "Pid": true,
             "Mounts": [{"Type": "volume", "Name": "anonymous volume at /d", "Destination": "/d"}]},
            {"IPAddress": "10.77.0.2", "Status": "Up (healthy)", "Volume": "anonymous volume at /d"},
        ]);
        assert_eq!(comparable(&reports), expected);
    }
}
