//! Renders `top`, `stats`, `images`, `volumes`, `ls` and `events` like Docker Compose.
//!
//! The functions for lists return the table and the JSON text.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::measure::{ago, binary_size, decimal_size};
use super::tables::{Table, joined_labels, json_lines};
use crate::visible;
use hoist_deploy::commands::inspect::LocatedVolume;
use hoist_deploy::commands::projects::ProjectStatus;
use hoist_engine::activity::{ContainerEvent, ContainerUsage, ProcessColumns};
use hoist_engine::logs::replica_name;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{labels, models};
use hoist_plan::resources::images::short_id;

/// Renders `hoist top`. Hosts may differ in the columns of their `ps`.
pub fn processes(rows: &[(ObservedContainer, Vec<ProcessColumns>)], on_pool: bool) -> (String, String) {
    let columns = rows.iter().flat_map(|(_, processes)| processes).flatten();
    let titles: indexmap::IndexSet<&str> = columns.map(|(title, _)| title.as_str()).collect();
    let mut table = Table::new(["SERVICE", "#", "HOST"].into_iter().chain(titles.iter().copied())).spaced(2, 2);
    let mut objects = Vec::new();
    for (container, processes) in rows {
        let number = container
            .number()
            .map_or_else(|| "-".to_owned(), |number| number.to_string());
        for process in processes {
            let process: Value = process.iter().cloned().collect();
            let values = titles.iter().map(|title| process[*title].as_str().unwrap_or("-"));
            table.row(
                [container.service(), number.as_str(), container.host.as_str()]
                    .into_iter()
                    .chain(values)
                    .map(str::to_owned),
            );
            objects.push(json!({
                "Name": replica_name(container), "Service": container.service(), "Replica": container.number(),
                "Host": container.host, "Process": process,
            }));
        }
    }
    let table = if objects.is_empty() {
        String::new()
    } else {
        table.optional("HOST", on_pool).render()
    };
    (table, json_lines(objects))
}

/// Renders `hoist stats`. With `whole`, ids are not shortened.
pub fn usage(rows: &[(ObservedContainer, ContainerUsage)], on_pool: bool, whole: bool) -> (String, String) {
    let mut table = Table::like_docker([
        "CONTAINER ID",
        "NAME",
        "HOST",
        "CPU %",
        "MEM USAGE / LIMIT",
        "MEM %",
        "NET I/O",
        "BLOCK I/O",
        "PIDS",
    ])
    .dropping(&["CONTAINER ID", "BLOCK I/O", "PIDS", "MEM %", "NET I/O"])
    .whole(whole);
    let mut objects = Vec::new();
    for (container, usage) in rows {
        let id = if whole {
            container.id.clone()
        } else {
            short_id(&container.id)
        };
        let object = json!({
            "BlockIO": format!("{} / {}", decimal_size(usage.read), decimal_size(usage.written)),
            "CPUPerc": format!("{:.2}%", usage.cpu_percent),
            "Container": container.id,
            "Host": container.host,
            "ID": id,
            "MemPerc": format!("{:.2}%", 100.0 * usage.memory as f64 / usage.memory_limit.max(1) as f64),
            "MemUsage": format!("{} / {}", binary_size(usage.memory), binary_size(usage.memory_limit)),
            "Name": replica_name(container),
            "NetIO": format!("{} / {}", decimal_size(usage.received), decimal_size(usage.sent)),
            "PIDs": usage.processes.to_string(),
            "Service": container.service(),
        });
        table.row(cells(
            &object,
            &[
                "ID", "Name", "Host", "CPUPerc", "MemUsage", "MemPerc", "NetIO", "BlockIO", "PIDs",
            ],
        ));
        objects.push(object);
    }
    (table.optional("HOST", on_pool).render(), json_lines(objects))
}

/// Renders `hoist images`.
pub fn images(rows: &[(ObservedContainer, models::ImageInspect)], on_pool: bool) -> (String, String) {
    let headings = [
        "CONTAINER",
        "HOST",
        "REPOSITORY",
        "TAG",
        "PLATFORM",
        "IMAGE ID",
        "SIZE",
        "CREATED",
    ];
    let mut table = Table::new(headings)
        .spaced(17, 3)
        .dropping(&["PLATFORM", "CREATED", "IMAGE ID"]);
    let mut objects = Vec::new();
    for (container, image) in rows {
        let (repository, tag) = repository_and_tag(container, image);
        let platform = [&image.os, &image.architecture, &image.variant].into_iter().flatten();
        let platform: Vec<&str> = platform.map(String::as_str).filter(|part| !part.is_empty()).collect();
        let size = image.size.unwrap_or(0).unsigned_abs();
        let object = json!({
            "ID": container.image_id, "ContainerName": replica_name(container), "Repository": repository, "Tag": tag,
            "Platform": platform.join("/"), "Size": size,
            "LastTagTime": image.metadata.as_ref().map(|data| &data.last_tag_time), "Host": container.host,
        });
        let tagged = object["LastTagTime"]
            .as_str()
            .and_then(|time| time.parse::<Timestamp>().ok());
        let age = tagged
            .map(Timestamp::as_second)
            .filter(|second| *second > 0)
            .map_or_else(|| "N/A".to_owned(), ago);
        let names = cells(&object, &["ContainerName", "Host", "Repository", "Tag", "Platform"]).into_iter();
        let names = names.map(|name| if name.is_empty() { "<none>".to_owned() } else { name });
        table.row(names.chain([short_id(&container.image_id), decimal_size(size), age]));
        objects.push(object);
    }
    (
        table.optional("HOST", on_pool).render(),
        Value::Array(objects).to_string(),
    )
}

fn repository_and_tag<'a>(container: &'a ObservedContainer, image: &'a models::ImageInspect) -> (&'a str, &'a str) {
    let name = match container.image.starts_with("sha256:") {
        true => image.repo_tags.iter().flatten().next(),
        false => Some(&container.image),
    };
    let Some(name) = name else { return ("", "") };
    let (name, default) = name
        .split_once('@')
        .map_or((name.as_str(), "latest"), |(name, _)| (name, ""));
    let name = name
        .strip_prefix("docker.io/")
        .map_or(name, |name| name.trim_start_matches("library/"));
    name.rsplit_once(':')
        .filter(|(_, tag)| !tag.contains('/'))
        .unwrap_or((name, default))
}

/// Renders `hoist volumes`.
pub fn volumes(rows: &[LocatedVolume], on_pool: bool) -> (String, String) {
    let mut table = Table::like_docker(["DRIVER", "VOLUME NAME", "HOST"]);
    let mut objects = Vec::new();
    for LocatedVolume {
        volume,
        mount_point,
        scope,
    } in rows
    {
        table.row([volume.driver.clone(), volume.name.clone(), volume.host.clone()]);
        objects.push(json!({
            "Availability": "N/A", "Driver": volume.driver, "Group": "N/A", "Host": volume.host,
            "LabelValues": volume.labels, "Labels": joined_labels(&volume.labels), "Links": "N/A",
            "Mountpoint": mount_point, "Name": volume.name, "Scope": scope, "Size": "N/A", "Status": "N/A",
        }));
    }
    (table.optional("HOST", on_pool).render(), json_lines(objects))
}

/// Renders `hoist ls`.
pub fn projects(rows: &[ProjectStatus]) -> (String, String) {
    let mut table = Table::new(["NAME", "STATUS", "POOL", "ADDRESS", "AGE", "EXPIRES", "CONFIG FILES"]).spaced(17, 3);
    let mut objects = Vec::new();
    for row in rows {
        let states: Vec<String> = row
            .states
            .iter()
            .map(|(state, count)| format!("{state}({count})"))
            .collect();
        let status = if states.is_empty() {
            "running(0)".to_owned()
        } else {
            states.join(", ")
        };
        let mut object =
            json!({"Name": row.name, "Status": status, "ConfigFiles": row.files.join(","), "Pool": row.pool});
        let mut shown = object.clone();
        if let Some(own) = &row.preview {
            let [created, expires] = [own.created, own.expires].map(hoist_engine::jobs::time_text);
            object["Preview"] = json!({"Environment": own.environment, "Addresses": own.addresses, "Created": created, "Expires": expires});
            let [age, expiry] = own.ages(jiff::Timestamp::now().as_second());
            [shown["Address"], shown["Age"], shown["Expires"]] =
                [own.addresses.join(", "), age, expiry].map(Value::from);
        }
        table.row(cells(
            &shown,
            &["Name", "Status", "Pool", "Address", "Age", "Expires", "ConfigFiles"],
        ));
        objects.push(object);
    }
    let has_pools = rows.iter().any(|row| !row.pool.is_empty());
    let has_previews = rows.iter().any(|row| row.preview.is_some());
    let table = ["ADDRESS", "AGE", "EXPIRES"]
        .into_iter()
        .fold(table, |table, name| table.optional(name, has_previews));
    (
        table.optional("POOL", has_pools).render(),
        Value::Array(objects).to_string(),
    )
}

/// Renders one line of `hoist events`, without the labels of Docker and Hoist.
pub fn event(event: &ContainerEvent, on_pool: bool, as_json: bool) -> String {
    let mut attributes = event.attributes.clone();
    attributes.retain(|key, _| !labels::is_reserved(key));
    if as_json {
        let object = json!({
            "action": event.action, "attributes": attributes, "host": event.host, "id": event.id,
            "service": event.attributes.get(labels::SERVICE), "time": event.at.to_string(), "type": "container",
        });
        return object.to_string();
    }
    if on_pool {
        attributes.insert("host".to_owned(), event.host.clone());
    }
    let attributes: Vec<String> = attributes.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let time = event.at.to_zoned_datetime(TimeZone::system()).strftime("%F %T%.6f");
    visible::line(&format!(
        "{time} container {} {} ({})",
        event.action,
        event.id,
        attributes.join(", ")
    ))
}

fn cells(object: &Value, fields: &[&str]) -> Vec<String> {
    fields
        .iter()
        .map(|field| object[*field].as_str().unwrap_or_default().to_owned())
        .collect()
}
