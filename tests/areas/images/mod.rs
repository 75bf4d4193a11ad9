//! Tests builds, platforms, copies to hosts, and registries.

mod builders;
mod buildkit;
mod builds;
mod foreign_builds;
mod image_transfer;
mod registry_logins;
mod registry_mirror;
