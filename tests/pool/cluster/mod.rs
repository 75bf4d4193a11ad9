//! Runs the built `hoist` on real hosts and queries the engines for the results.
//!
//! The tests create local hosts and need a local Docker Engine. `tests/pool/bootstrap` tests that an
//! engine rejects clients without a certificate of the pool.

#![expect(clippy::print_stdout, reason = "the tests print the times that they measure")]

mod address;
mod all_attributes;
mod anonymous_volumes;
#[expect(dead_code, reason = "only `tests/simulation` checks that the table is complete")]
#[path = "../../simulation/attributes.rs"]
mod attributes;
mod backups;
mod bind_mounts;
pub mod builders;
mod changed_attributes;
mod data;
mod doctor;
mod drill;
mod engine_versions;
mod foreign_builds;
mod host_patches;
mod host_resources;
mod host_updates;
mod image_transfer;
mod ingress;
mod interruption;
mod jobs;
pub mod load;
mod lost_hosts;
mod managed_hosts;
mod membership;
mod newest_engine;
mod overlay_networks;
mod package_managers;
pub mod paths;
mod pipelines;
mod power_loss;
mod pre_start;
mod project_lock;
mod rebalance;
mod recovery;
mod registry;
mod registry_logins;
mod registry_mirror;
mod releases;
mod replicas;
mod revisions;
mod single_engine;
mod slow_stop;
mod ssh_hosts;
mod survive;
mod two_files;
mod update_pace;
mod upgrades;
mod web_cache;

use hoist_test_support::Project;

/// Creates a project without files. Its resources are removed at the end of the test.
pub fn empty_project(test: &str) -> Project {
    Project::new(env!("CARGO_BIN_EXE_hoist"), test)
        .named_by_option()
        .removed_at_end()
}

/// Creates a project with this Compose file. Its resources are removed at the end of the test.
fn project(test: &str, compose: &str) -> Project {
    let project = empty_project(test);
    project.compose(compose);
    project
}
