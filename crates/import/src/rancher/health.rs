//! Translates `health_check`. Rancher sends the requests from other hosts, but a Compose health
//! check runs in the container.

use docker_compose_types::{Healthcheck, HealthcheckTest};
use serde_yaml::Value as Yaml;

use crate::conversion::{Conversion, at};
use hoist_compose::tree::Node;

use super::stack::{ServiceKeys, place_of, warn_if_variable};
use super::values;

/// Without a start period, Swarm kills a replica that fails its first checks.
const START_PERIOD: &str = "10m";

const KEYS: [&str; 11] = [
    "port",
    "request_line",
    "interval",
    "response_timeout",
    "unhealthy_threshold",
    "healthy_threshold",
    "initializing_timeout",
    "reinitializing_timeout",
    "strategy",
    "recreate_on_quorum_strategy_config",
    "name",
];

/// Translates `health_check` of a service to `healthcheck`.
pub(crate) fn translate(keys: &mut ServiceKeys, name: &str, conversion: &mut Conversion) {
    let Some(node) = keys.take("health_check") else { return };
    let part = |key: &str| node.get(key).and_then(values::text).filter(|text| !text.is_empty());
    let Some(port) = part("port") else {
        return conversion.not_converted_node(place_of(name), "health_check", &node, "it has no `port`");
    };
    let (test, tools) = match part("request_line") {
        Some(line) => (http(&line, &port), "wget or curl"),
        None => (format!("nc -z 127.0.0.1 {port} || exit 1"), "nc"),
    };
    let mut check = Healthcheck {
        test: Some(HealthcheckTest::Multiple(vec!["CMD-SHELL".to_owned(), test])),
        interval: node.get("interval").and_then(values::milliseconds),
        timeout: node.get("response_timeout").and_then(values::milliseconds),
        start_period: node.get("initializing_timeout").and_then(values::milliseconds),
        ..Healthcheck::default()
    };
    if check
        .start_period
        .as_deref()
        .is_none_or(|period| ["0s", "0ms"].contains(&period))
    {
        check.start_period = Some(START_PERIOD.to_owned());
        conversion.add_comment(
            at(["services", name, "healthcheck", "start_period"]),
            "Rancher had no time limit for the start. The first success ends this period.",
        );
    }
    let here = at(["services", name, "healthcheck"]);
    conversion.add_comment(
        at(["services", name, "healthcheck", "test"]),
        format!("The check runs in the container, which needs a shell and {tools}."),
    );
    for (key, entry) in node.as_map().into_iter().flatten() {
        let unknown;
        let why = match (key.as_str(), values::text(&entry.value).as_deref()) {
            ("unhealthy_threshold", _) => {
                match values::number(&entry.value) {
                    Yaml::Number(number) => check.retries = number.as_i64().unwrap_or(0),
                    variable => conversion.untyped(at(["services", name, "healthcheck", "retries"]), variable),
                }
                continue;
            }
            ("request_line", _) => {
                warn_if_variable(
                    conversion,
                    here.clone(),
                    key,
                    &entry.value,
                    "that it has no spaces and does not begin with `/`",
                );
                continue;
            }
            ("port" | "interval" | "response_timeout" | "initializing_timeout", _) => continue,
            ("healthy_threshold", _) => "one success makes a container healthy",
            ("reinitializing_timeout", _) => "the start period also applies after a restart",
            // Hoist always replaces an unhealthy replica.
            ("strategy", Some("recreate")) => continue,
            ("strategy", _) => "Hoist always replaces an unhealthy replica",
            ("recreate_on_quorum_strategy_config", _) => "Hoist always replaces an unhealthy replica",
            ("name", _) => "a healthcheck has no name",
            _ => {
                unknown = values::unknown(key, &KEYS);
                unknown.as_str()
            }
        };
        let what = format!("health_check.{key}");
        conversion.not_converted_entry(here.clone(), &what, entry, why);
    }
    conversion.service(name).healthcheck = Some(check);
}

/// Returns a command for a request such as `GET /healthz HTTP/1.0`. Like HAProxy, it accepts a path
/// without a method, and headers after the version.
fn http(line: &str, port: &str) -> String {
    let line = line.replace("\\r\\n", "\n").replace("\\ ", " ");
    let mut lines = line.lines().map(|line| line.trim().trim_matches('"'));
    let mut words = values::split(lines.next().unwrap_or_default(), ' ').into_iter();
    let mut word = || {
        words
            .next()
            .map(|word| word.trim_matches('"'))
            .filter(|word| !word.starts_with("HTTP/"))
    };
    let is_method = |word: &&str| !word.is_empty() && word.chars().all(|c| c.is_ascii_uppercase());
    let first = word();
    let (method, path) = match first.filter(is_method) {
        Some(method) => (method, word()),
        None => ("GET", first),
    };
    let slash = if path.is_some_and(|path| path.starts_with('/')) {
        ""
    } else {
        "/"
    };
    let url = quoted(&format!("http://127.0.0.1:{port}{slash}{}", path.unwrap_or_default()));
    let headers: Vec<String> = lines.filter(|line| line.contains(':')).map(quoted).collect();
    let with = |option: &str| -> String { headers.iter().map(|header| format!(" {option} {header}")).collect() };
    let (wget, curl) = (with("--header"), with("-H"));
    match method {
        "GET" => format!("wget -q{wget} -O /dev/null {url} || curl -fsS{curl} -o /dev/null {url} || exit 1"),
        "HEAD" => format!("wget -q{wget} --spider {url} || curl -fsSI{curl} -o /dev/null {url} || exit 1"),
        other => format!("curl -fsS{curl} -X {other} -o /dev/null {url} || exit 1"),
    }
}

/// Returns the text as one word for the shell.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}

/// Reports the health check of a balancer. It checked the balancer itself, not its services.
pub(crate) fn of_balancer(node: &Node, name: &str, conversion: &mut Conversion) {
    conversion.not_converted_node(
        Vec::new(),
        &format!("health_check of {name}"),
        node,
        "Hoist monitors its ingress itself",
    );
}

#[cfg(test)]
mod tests {
    use super::http;

    #[test]
    fn request_line_becomes_wget_or_curl_command() {
        for (line, asked) in [
            ("/health", "wget -q -O /dev/null 'http://127.0.0.1:80/health' ||"),
            ("GET", "wget -q -O /dev/null 'http://127.0.0.1:80/' ||"),
            (
                "\"GET /it's HTTP/1.0\"",
                "wget -q -O /dev/null 'http://127.0.0.1:80/it'\\''s' ||",
            ),
            (
                r#"GET "/" "HTTP/1.1\r\nHost: ${SITE}""#,
                "wget -q --header 'Host: ${SITE}' -O /dev/null 'http://127.0.0.1:80/' || curl -fsS -H 'Host: ${SITE}' ",
            ),
            (
                "OPTIONS /x",
                "curl -fsS -X OPTIONS -o /dev/null 'http://127.0.0.1:80/x' ||",
            ),
        ] {
            let command = http(line, "80");
            assert!(command.starts_with(asked), "{line}: {command}");
        }
    }
}
