//! Observes projects and clusters: queries all engines and returns their state as plain data.

mod bind_source;
pub mod labels;
pub mod observation;
pub mod observe;
pub mod quorum;
