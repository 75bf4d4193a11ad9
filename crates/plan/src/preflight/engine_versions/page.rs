//! Generates the page `docs/reference/engine-versions.md` and compares it with the file.

use super::attributes::{NETWORK_ATTRIBUTES, NewerAttribute, OldEngineEffect, SERVICE_ATTRIBUTES, Since};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/engine-versions.md");
const HEAD: &str = "\
# Attributes that need a newer Docker Engine

`make docs` generates this page from the table in
`crates/plan/src/preflight/engine_versions/attributes.rs`. A test checks that it is up to date.

Hoist supports Docker 20.10 and later. An engine silently ignores attributes that it does not know.
Before `up` and `plan` change anything, Hoist therefore compares the attributes in use with the
version of each engine that must know them:

- of a service that runs as containers: the hosts of its containers
- of a Swarm service: all hosts that its placement constraints and volumes allow, because replicas
  move, and all managers. Hosts that are down or drained count too.

`up` checks new hosts after it has created them, before it changes services.

`fails` means that the command reports an error, because the program may rely on the attribute. With
`warns`, the plan has a note, or with `--strict` an error. `–` means that every supported engine
knows the attribute, or that this kind of service does not have it.

| attribute | values | containers | Swarm services | on an older engine | older engines | source |
|---|---|---|---|---|---|---|
";
const END: &str = "
The sources are headings of Docker's
[API version history](https://docs.docker.com/reference/api/engine/version-history/) and of the
[release notes](https://docs.docker.com/engine/release-notes/) of Docker Engine.
";

fn row(attribute: &NewerAttribute) -> String {
    let since = |since: Option<Since>| since.map_or_else(|| "–".to_owned(), |since| since.docker.to_string());
    let consequence = match attribute.consequence {
        OldEngineEffect::Refused => "fails",
        OldEngineEffect::Warned => "warns",
    };
    let sources = [attribute.containers, attribute.services];
    let mut sources: Vec<&str> = sources.into_iter().flatten().map(|since| since.source).collect();
    sources.dedup();
    format!(
        "| `{}` | {} | {} | {} | {consequence} | {} | {} |\n",
        attribute.attribute,
        attribute.values,
        since(attribute.containers),
        since(attribute.services),
        attribute.otherwise,
        sources.join(", ")
    )
}

/// With `HOIST_WRITE_DOCS=1`, as `make docs` sets it, writes the file.
#[test]
fn page_of_engine_versions_is_up_to_date() {
    let rows = SERVICE_ATTRIBUTES.iter().chain(NETWORK_ATTRIBUTES).map(row);
    let fresh = format!("{HEAD}{}{END}", rows.collect::<String>());
    if std::env::var_os("HOIST_WRITE_DOCS").is_some() {
        std::fs::write(PAGE, &fresh).expect("the file can be written");
    }
    let current = std::fs::read_to_string(PAGE).unwrap_or_default();
    assert!(
        current == fresh,
        "docs/reference/engine-versions.md is out of date: run `make docs`"
    );
}
