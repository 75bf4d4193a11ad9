use std::collections::BTreeSet;

use serde_json::Value;

use super::page::page;
use super::table::{SupportRow, table};
use super::{Implementer, Support};
use crate::model::runtime::unsupported_by_swarm;
use crate::testing::{line, load_texts, loaded};

/// The structure of the Compose schema. `tests/compose-specification/make` regenerates it.
const SCHEMA: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../tests/compose-specification/schema.json"
);
const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/compose-support.md");

/// Collects the attribute paths of a JSON schema: `*` for patterns of names, `[]` for list items.
fn paths_of(schema: &Value, definitions: &Value, path: &str, paths: &mut BTreeSet<String>) {
    if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.rsplit('/').next().unwrap_or_default();
        return paths_of(&definitions[name], definitions, path, paths);
    }
    for alternative in ["oneOf", "anyOf", "allOf"] {
        for schema in schema[alternative].as_array().into_iter().flatten() {
            paths_of(schema, definitions, path, paths);
        }
    }
    let mut inner = |path: String, schema: &Value| {
        paths_of(schema, definitions, &path, paths);
        paths.insert(path);
    };
    for (name, schema) in schema["properties"].as_object().into_iter().flatten() {
        let path = if path.is_empty() {
            name.clone()
        } else {
            format!("{path}.{name}")
        };
        inner(path, schema);
    }
    for (pattern, schema) in schema["patternProperties"].as_object().into_iter().flatten() {
        if pattern != "^x-" {
            inner(format!("{path}.*"), schema);
        }
    }
    if !schema["items"].is_null() {
        inner(format!("{path}[]"), &schema["items"]);
    }
}

/// Returns the path that an attribute of a job has in a service. The loader reads both alike.
fn of_service(path: String) -> String {
    match path.strip_prefix("jobs") {
        Some(rest) => format!("services{rest}"),
        None => path,
    }
}

#[test]
fn table_has_exactly_the_paths_of_the_specification() {
    let text = std::fs::read_to_string(SCHEMA).expect("a readable schema");
    let schema: Value = serde_json::from_str(&text).expect("a schema in JSON");
    let mut specified = BTreeSet::new();
    paths_of(&schema, &schema["definitions"], "", &mut specified);
    assert!(specified.len() > 400, "only {} paths", specified.len());
    let mut specified: BTreeSet<String> = specified.into_iter().map(of_service).collect();
    let rows = table();
    let is_refused_parent = |row: &SupportRow, path: &str| {
        let rest = path.strip_prefix(&row.path);
        row.path.starts_with("services.*.pre_start[].")
            && matches!(row.support, Support::Refused(_))
            && rest.is_some_and(|rest| rest.starts_with(['.', '[']))
    };
    // The table ends at the refused attributes of a hook.
    specified.retain(|path| !rows.iter().any(|row| is_refused_parent(row, path)));
    let is_own = |path: &String| path.split('.').any(|part| part.starts_with("x-"));
    let listed = rows.iter().map(|row| of_service(row.path.clone()));
    let listed: BTreeSet<String> = listed.filter(|path| !is_own(path)).collect();
    let missing: Vec<_> = specified.difference(&listed).collect();
    let unknown: Vec<_> = listed.difference(&specified).collect();
    assert!(missing.is_empty(), "not in the table: {missing:#?}");
    assert!(unknown.is_empty(), "not in the specification: {unknown:#?}");
}

#[test]
fn explanations_are_fragments_without_full_stop() {
    for row in table() {
        if let Some(words) = row.support.words() {
            assert!(words.len() > 10 && !words.ends_with('.'), "{}: {words}", row.path);
        }
    }
}

/// Compares the page with the schema. With `HOIST_WRITE_DOCS=1`, as `make docs` sets it, writes the
/// page.
#[test]
fn support_page_is_up_to_date() {
    let fresh = page();
    if std::env::var_os("HOIST_WRITE_DOCS").is_some() {
        std::fs::write(PAGE, &fresh).expect("a writable page");
    }
    let committed = std::fs::read_to_string(PAGE).unwrap_or_default();
    assert!(
        committed == fresh,
        "run `make docs`: docs/reference/compose-support.md is out of date"
    );
}

fn refused(text: &str) -> Vec<String> {
    loaded(text).refused.iter().map(line).collect()
}

fn warnings(text: &str) -> Vec<String> {
    loaded(text).warnings.iter().map(line).collect()
}

#[test]
fn container_attributes_of_a_hook_are_refused_by_name() {
    let text = "services: {a: {image: x, pre_start: [{command: a, volumes: ['./a:/a'], init: false}]}}";
    for text in [text, &loaded(text).canonical.yaml()] {
        let found = refused(text).join("\n");
        for key in ["volumes", "init"] {
            assert!(
                found.contains(&format!("`{key}` is not supported: a `pre_start` hook")),
                "{found}"
            );
        }
    }
}

#[test]
fn approximated_attributes_cause_one_warning_each() {
    let text = "services:
  a:
    image: x
    attach: true
    develop: {watch: [{path: ., action: rebuild}]}
  b: {image: x, build: {context: ., secrets: [{source: s, uid: '1'}], labels: {a: b}}}
secrets: {s: {file: s}}
";
    let expected = ["6:59 `uid` has no effect: set it in `RUN --mount=type=secret`"];
    assert_eq!(warnings(text), expected);
}

#[test]
fn refused_attributes_load_but_cannot_be_deployed() {
    let text = "services:
  a: {image: x, cpu_count: 2, volumes: [{type: image, source: y, target: /y}]}
  idle: {image: x, cpu_count: 2, profiles: [never]}
";
    let loaded = loaded(text);
    assert!(!loaded.canonical.yaml_data()["services"]["a"]["cpu_count"].is_null());
    assert!(loaded.warnings.is_empty());
    let expected = [
        "2:17 `cpu_count` is not supported: it applies only to Windows; use `cpus`",
        "2:48 mounts of type `image` are not supported",
    ];
    assert_eq!(refused(text), expected);
}

#[test]
fn warnings_depend_on_runtime_of_service() {
    let services = "services:
  a: {image: x, domainname: example, deploy: {rollback_config: {order: start-first}, endpoint_mode: dnsrr}}
";
    let containers = [
        "2:65 `order` has no effect on containers: a rollback stops the new container first, because the previous one needs its name",
        "2:86 `endpoint_mode` has no effect on containers: the service name always resolves to the addresses of the containers",
    ];
    assert_eq!(warnings(services), containers);
    let cluster = "x-hosts: {lab: {local: {}}}\n".to_owned() + services;
    let expected = [
        "3:17 `domainname` has no effect on Swarm services: Swarm services have no domain name; include it in `hostname` \
         [set `x-runtime: container` to run the service as containers that Hoist places]",
    ];
    assert_eq!(warnings(&cluster), expected);
    let tmpfs = warnings("x-hosts: {lab: {local: {}}}\nservices: {a: {image: x, tmpfs: '/run:mode=700,uid=1'}}");
    assert!(
        tmpfs[0].contains("`uid=1` has no effect on Swarm services"),
        "{tmpfs:?}"
    );
}

#[test]
fn values_decide_the_runtime_of_warnings() {
    let cases = [
        ("x-runtime: container", true),
        ("privileged: true", true),
        ("pid: host", true),
        ("networks: {default: {mac_address: '02:42:ac:11:00:05'}}", true),
        (
            "deploy: {resources: {reservations: {devices: [{capabilities: [gpu]}]}}}",
            true,
        ),
        ("ports: ['127.0.0.1:80:80']", true),
        ("ports: [{target: 80, host_ip: '::1'}]", true),
        ("ports: ['80:80', '0.0.0.0:81:81', '[::]:82:82']", false),
        ("privileged: false", false),
        ("devices: []", false),
        ("storage_opt: {}", false),
        ("pid: null", false),
        ("mem_swappiness: 0", true),
    ];
    for (attribute, as_containers) in cases {
        let text =
            format!("x-hosts: {{lab: {{local: {{}}}}}}\nservices: {{a: {{image: x, {attribute}, domainname: d}}}}\n");
        let service = &loaded(&text).project.services["a"];
        let planned = attribute.starts_with("x-runtime") || unsupported_by_swarm(service).next().is_some();
        assert_eq!(planned, as_containers, "{attribute}");
        assert_eq!(warnings(&text).is_empty(), as_containers, "{attribute}");
    }
}

#[test]
fn position_comes_from_last_file_with_the_attribute() {
    let first = "services:\n  a:\n    image: x\n    hostname: h\n";
    let second = "services:\n  a:\n    hostname: i\n";
    let loaded = load_texts(&[first, second]).expect("loads");
    let hostname = loaded
        .support
        .iter()
        .find(|found| found.path == "services.a.hostname")
        .expect("a use of `hostname`");
    assert_eq!(hostname.place.to_string(), "second.yaml:3:5");
    assert_eq!(hostname.attribute, "services.*.hostname");
    assert_eq!(hostname.support, Support::Honoured(Implementer::Both));
}
