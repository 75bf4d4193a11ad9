//! Lists the attributes of a Compose file that a viewer gets. The filter reduces a revision to them, and the viewer its
//! own file, so that the two can be compared.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::HIDDEN;
use super::fields::pick;
use hoist_compose::{plain_yaml, print};

const OF_SERVICE: &str = "
    image|platform|pull_policy|profiles|container_name|hostname|domainname|user|group_add|working_dir|init|tty|stdin_open
    read_only|privileged|cap_add|cap_drop|restart|scale|runtime|stop_signal|stop_grace_period|network_mode|pid|ipc|uts
    dns|dns_search|expose|tmpfs|shm_size|cpus|mem_limit|mem_reservation|pids_limit|umask|volumes_from|links
    x-runtime|x-timeout|x-timezone|x-catch-up
    build.dockerfile|target|platforms
    configs|secrets.source|target|uid|gid|mode
    depends_on.*.condition|restart|required
    deploy.mode|replicas|endpoint_mode
    deploy.placement.constraints|max_replicas_per_node
    deploy.placement.preferences.spread
    deploy.resources.limits|reservations.cpus|memory|pids
    deploy.restart_policy.condition|delay|max_attempts|window
    deploy.update_config|rollback_config.parallelism|delay|failure_action|monitor|max_failure_ratio|order
    devices.source|target|permissions
    environment.*
    healthcheck.interval|timeout|retries|start_period|start_interval|disable
    logging.driver
    networks.*.aliases|ipv4_address|ipv6_address|use_service_name_alias
    ports.mode|host_ip|target|published|protocol
    triggers.manual|schedule
    triggers.schedule.cron|timezone|concurrency|missed_fires
    ulimits.* ulimits.*.soft|hard
    volumes.type|source|target|read_only|x-shared
    volumes.bind|volume|tmpfs.create_host_path|nocopy|subpath|size
    x-ingress.port|listen|protocol|host|path|sticky|health|drain|tls|redirect_from|hsts|basic_auth|allow|strip_path
    x-ingress.access_log|compress
    x-ingress.tls.cert|key";
const OF_PROJECT: &str = "
    name
    configs|secrets.*.name|external|file|environment
    networks.*.name|external|driver|internal|attachable|enable_ipv6
    networks.*.ipam.config.subnet
    volumes.*.name|external|driver|x-host|x-shared";

fn listed(whole: &Value) -> Value {
    let of_services = OF_SERVICE
        .split_whitespace()
        .map(|own| format!(" services|jobs.*.{own}"));
    pick(whole, &(OF_PROJECT.to_owned() + &String::from_iter(of_services)))
}

fn entries<'a>(document: &'a mut Value, kinds: [&'static str; 2]) -> impl Iterator<Item = &'a mut Value> {
    let all = document.as_object_mut().into_iter().flatten();
    let own = all.filter(move |(kind, _)| kinds.contains(&kind.as_str()));
    own.filter_map(|(_, own)| own.as_object_mut())
        .flat_map(|own| own.values_mut())
}

/// Returns a canonical project with only the listed attributes, and only the names of its variables. It still loads.
/// The `secret` texts are hidden wherever they stand.
///
/// # Errors
///
/// The project is not valid YAML. The parser's message may quote it, so there is none.
pub fn without_values(project: &str, secret: &[&str]) -> Result<String, &'static str> {
    let mut document = listed(&plain_yaml("project", project).map_err(|_| "it is not valid YAML")?);
    hide(&mut document, secret);
    for service in entries(&mut document, ["services", "jobs"]) {
        match service.get_mut("environment") {
            Some(Value::Object(variables)) => variables.values_mut().for_each(|value| *value = json!(HIDDEN)),
            Some(other) => *other = json!({}),
            None => {}
        }
    }
    for object in entries(&mut document, ["configs", "secrets"]).filter_map(Value::as_object_mut) {
        if ["external", "file", "environment"]
            .iter()
            .all(|key| !object.contains_key(*key))
        {
            object.insert("file".to_owned(), json!(format!("/{HIDDEN}")));
        }
    }
    Ok(print::as_loadable_yaml(&document))
}

fn hide(value: &mut Value, secret: &[&str]) {
    use hoist_base::difference::confidential::SecretValues;
    match value {
        Value::String(text) => {
            for own in secret.iter().map(|own| own.replace('$', "$$")) {
                if *text == own || own.len() >= SecretValues::SHORTEST {
                    *text = text.replace(&own, HIDDEN);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| hide(item, secret)),
        Value::Object(entries) => entries.values_mut().for_each(|entry| hide(entry, secret)),
        _ => {}
    }
}

/// Names the attributes of a canonical project whose values [`without_values`] leaves out, such as `healthcheck.test`.
pub fn hidden_attributes(project: &str) -> BTreeSet<String> {
    let whole = plain_yaml("project", project).unwrap_or_default();
    let (left, mut all) = (listed(&whole), BTreeSet::new());
    for (kind, value) in whole.as_object().into_iter().flatten() {
        let Some(kept) = left.get(kind) else {
            all.insert(kind.clone());
            continue;
        };
        for (name, own) in value.as_object().into_iter().flatten() {
            let is_service = ["services", "jobs"].contains(&kind.as_str());
            missing(if is_service { "" } else { kind }, own, &kept[name], &mut all);
            if is_service && own.get("environment").is_some() {
                all.insert("environment".to_owned());
            }
        }
    }
    all
}

fn missing(path: &str, whole: &Value, left: &Value, all: &mut BTreeSet<String>) {
    for (index, item) in whole.as_array().into_iter().flatten().enumerate() {
        missing(path, item, &left[index], all);
    }
    for (key, value) in whole.as_object().into_iter().flatten() {
        let path = format!("{path}.{key}").trim_start_matches('.').to_owned();
        match left.get(key) {
            Some(kept) => missing(&path, value, kept, all),
            None if value.is_null() || *value == json!({}) => {}
            None => drop(all.insert(path)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_left_out_and_named() {
        let project = "
            services:
              web:
                image: app:s3cret-tag
                command: [s3cret]
                environment: {MODE: s3cret}
                healthcheck: {test: [CMD, s3cret], retries: 2}
                new: s3cret
            configs: {page: {content: s3cret}}
            x-pool: {notify: [{url: s3cret}]}";
        let left = plain_yaml("", &without_values(project, &["s3cret-tag"]).unwrap()).unwrap();
        let web = json!({"image": "app:(hidden)", "environment": {"MODE": HIDDEN}, "healthcheck": {"retries": 2}});
        assert_eq!(
            left,
            json!({"services": {"web": web}, "configs": {"page": {"file": "/(hidden)"}}})
        );
        assert_eq!(
            Vec::from_iter(hidden_attributes(project)).join(" "),
            "command configs.content environment healthcheck.test new x-pool"
        );
    }
}
