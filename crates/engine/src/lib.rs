//! Calls the Docker Engine API: connections, typed operations on one engine or a cluster, and
//! [`Observation`], their state as plain data.
//!
//! This crate only executes calls. The callers decide what should run.

#![deny(missing_docs)]

mod api;
pub mod archive;
mod build;
mod client_config;
mod copy;
pub mod error;
mod state;
pub mod traffic;
mod transport;
#[doc(hidden)]
pub mod viewers;
pub mod wait;

pub use api::{
    activity, attach, cluster, containers, data_records, exec, file_system, image_index, image_list, images, keepers,
    listing, log_cursor, logs, networks, nodes, objects, pull_record, rate_limit, services,
};
/// The data types of the Engine API.
pub use bollard::models;
pub use client_config::{context, context_store, credentials, logins};
pub use copy::{host_path, local_files, transfer, volume_copy};
pub use state::{
    acme, alerts, audit, backups, dns, jobs, labels, observation, observe, previews, quorum, replicas, stopped,
};
pub use transport::{in_memory, read_ahead, tls};
#[doc(hidden)]
pub use {api::routers, copy::cp_paths, copy::unpack, state::health};

pub use api::host_paths::{Excerpt, HostFolder};
pub use api::image_name::ImageName;
pub use api::signing::Signer;
pub use build::dockerfile::exposed_ports;
pub use build::dockerignore::Ignore;
pub use build::fingerprint::Fingerprint;
pub use build::private_files::{PrivateCopies, private_copies};
pub use build::service_image::{BuildEnvironment, BuildEvent, BuildInputs};
pub use cluster::SwarmState;
pub use credentials::Credentials;
pub use error::EngineError;
pub use logins::Logins;
pub use logs::{LogLine, LogOptions, LogStream};
pub use observation::Observation;
pub use observe::{observe, observe_reachable};
pub use quorum::Quorum;
pub use transfer::transfer;
pub use transport::connection::{Engine, EngineVersion, Engines};
pub use transport::endpoint::{ClientIdentity, Endpoint};
pub use transport::retry::{RetryPolicy, retry};
pub use wait::{Progress, WaitError, gather, wait_until};

/// The options of the log driver `json-file` for engines and services that Hoist sets up.
pub const LOG_ROTATION: [(&str, &str); 2] = [("max-size", "20m"), ("max-file", "5")];
