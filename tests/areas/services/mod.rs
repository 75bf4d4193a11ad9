//! Tests what services can have and do, on one engine and on pools.

mod all_attributes;
mod anonymous_volumes;
#[expect(dead_code, reason = "only `tests/simulation` checks that the table is complete")]
#[path = "../../simulation/attributes.rs"]
mod attributes;
mod bind_mounts;
mod changed_attributes;
mod engine_versions;
mod host_resources;
mod jobs;
mod newest_engine;
mod pre_start;
mod project_lock;
mod rebalance;
mod revisions;
mod single_engine;
mod slow_stop;
mod two_files;
mod web_cache;
