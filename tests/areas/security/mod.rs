//! Attacks pools and projects. Each test checks at the engine or on the host that the attacker got
//! nothing. `docs/manual/security.md` lists the attacks.

mod audit_chain;
mod container_secrets;
mod firewall;
mod forged_objects;
mod identities;
mod ingress;
mod look_alikes;
mod markers;
mod open_settings;
mod reserved_labels;
mod revisions;
mod terminal;
mod viewers;

use hoist_test_support::{Project, docker};

/// Creates a project, whose resources are removed from the engine at the end of the test.
///
/// `HOIST_UNDER_ATTACK` names another program, to show that an attack succeeds against a former
/// version.
fn project(test: &str) -> Project {
    // Without an engine, the test fails here with the reason.
    docker(&["version"]);
    let other = std::env::var("HOIST_UNDER_ATTACK").ok();
    Project::new(other.as_deref().unwrap_or(env!("CARGO_BIN_EXE_hoist")), test).removed_at_end()
}
