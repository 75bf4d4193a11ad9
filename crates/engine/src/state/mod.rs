//! Observes projects and clusters: queries all engines and returns their state as plain data.

pub mod acme;
pub mod alerts;
pub mod audit;
pub mod backups;
mod bind_source;
pub mod dns;
pub mod health;
pub mod jobs;
pub mod labels;
pub mod observation;
pub mod observe;
pub mod previews;
pub mod quorum;
pub mod replicas;
mod shared;
pub mod stopped;
