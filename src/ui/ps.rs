//! Renders `hoist ps` with the columns and fields of Docker Compose.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::tables::{Table, joined_labels, json_lines};
use super::{measure, style, text};
use hoist_deploy::commands::ps::ReplicaStatus;
use hoist_engine::listing::ListedPort;
use hoist_engine::observation::Health;
use hoist_plan::resources::images::short_id;

/// Renders the table. With `whole`, no value is shortened.
pub fn table(rows: &[ReplicaStatus], on_pool: bool, whole: bool) -> String {
    let mut table = Table::like_docker([
        "NAME", "HOST", "IMAGE", "COMMAND", "SERVICE", "CREATED", "STATUS", "PORTS",
    ])
    .dropping(&["COMMAND", "CREATED", "SERVICE", "IMAGE"]);
    for row in rows {
        let container = &row.container;
        table.row([
            row.name.clone(),
            container.host.clone(),
            container.image.clone(),
            command(row, whole),
            row.service.clone(),
            measure::ago(container.created),
            status(row),
            ports(&row.ports()),
        ]);
    }
    table.optional("HOST", on_pool).whole(whole).render()
}

/// Renders one object per line.
pub fn json(rows: &[ReplicaStatus], project: &str, whole: bool) -> String {
    json_lines(rows.iter().map(|row| {
        let container = &row.container;
        let created = Timestamp::from_second(container.created).unwrap_or_default().to_zoned_datetime(TimeZone::system());
        let mounts: Vec<String> = container.details.mounts.iter().map(|mount| shortened(mount, 15, whole)).collect();
        let networks: Vec<&str> = container.networks.keys().map(String::as_str).collect();
        let all_ports = row.ports();
        let publishers = all_ports.iter().map(|port| {
            json!({"URL": port.address, "TargetPort": port.target, "PublishedPort": port.published, "Protocol": port.protocol})
        });
        let id = if whole { container.id.clone() } else { short_id(&container.id) };
        json!({
            "Command": command(row, whole),
            "CreatedAt": created.strftime("%F %T %z %Z").to_string(),
            "ExitCode": row.exit_code,
            "Health": container.health.map(|health| format!("{health:?}").to_lowercase()).unwrap_or_default(),
            "Host": container.host,
            "ID": id,
            "Image": container.image,
            "LabelValues": container.labels,
            "Labels": joined_labels(&container.labels),
            "LocalVolumes": container.details.local_volumes.to_string(),
            "Message": row.message,
            "Mounts": mounts.join(","),
            "Name": row.name,
            "Names": row.name,
            "Networks": networks.join(","),
            "Ports": ports(&all_ports),
            "Project": project,
            "Publishers": publishers.collect::<Value>(),
            "RunningFor": measure::ago(container.created),
            "Service": row.service,
            "Size": "0B",
            "State": container.state,
            "Status": container.status,
            "Upgrade": row.upgrade,
        })
    }))
}

/// Returns `ADDRESS:PORT` of a published port.
pub fn address(port: &ListedPort) -> String {
    match port.address.contains(':') {
        true => format!("[{}]:{}", port.address, port.published),
        false => format!("{}:{}", port.address, port.published),
    }
}

/// Describes sorted ports. Those that keep their number come first, joined to ranges.
pub fn ports(ports: &[ListedPort]) -> String {
    let mut ranges: Vec<(&ListedPort, u16)> = Vec::new();
    let mut mapped = Vec::new();
    for port in ports {
        if ![0, port.target].contains(&port.published) {
            mapped.push(format!("{}->{}/{}", address(port), port.target, port.protocol));
            continue;
        }
        let continued = ranges.iter_mut().find(|(first, last)| {
            first.address == port.address && first.protocol == port.protocol && last.checked_add(1) == Some(port.target)
        });
        match continued {
            Some((_, last)) => *last = port.target,
            None => ranges.push((port, port.target)),
        }
    }
    let ranges = ranges.into_iter().map(|(first, last)| {
        let end = if last == first.target {
            String::new()
        } else {
            format!("-{last}")
        };
        match first.published {
            0 => format!("{}{end}/{}", first.target, first.protocol),
            _ => format!("{}{end}->{}{end}/{}", address(first), first.target, first.protocol),
        }
    });
    ranges.chain(mapped).collect::<Vec<_>>().join(", ")
}

fn command(row: &ReplicaStatus, whole: bool) -> String {
    Value::from(shortened(&row.container.details.command, 20, whole)).to_string()
}

fn shortened(value: &str, to: usize, whole: bool) -> String {
    match whole || value.chars().count() <= to {
        true => value.to_owned(),
        false => value.chars().take(to - 1).chain(['…']).collect(),
    }
}

/// Returns the engine's text, with an unconfirmed upgrade or the reason of a failure.
fn status(row: &ReplicaStatus) -> String {
    let container = &row.container;
    let tone = match (container.state.as_str(), container.health) {
        ("running", None | Some(Health::Healthy)) => style::GOOD,
        ("exited", _) if row.exit_code == 0 && row.message.is_none() => style::DIM,
        ("exited" | "dead", _) | (_, Some(Health::Unhealthy)) => style::BAD,
        _ => style::WARN,
    };
    let addition = match container.state.as_str() {
        "running" => row.upgrade.map(|upgrade| format!(", {upgrade}")),
        _ => row
            .message
            .as_ref()
            .map(|message| format!(": {}", text::one_line(message))),
    };
    style::paint(tone, &container.status) + &style::paint(style::WARN, &addition.unwrap_or_default())
}
