#![doc = include_str!("../README.md")]
#![deny(missing_docs)]

mod call;
mod comparable;
mod fault;
mod fields;
mod schema;
mod server;
mod simulation;
mod state;
mod version;
mod virtual_pool;

pub use call::Refusal;
pub use comparable::comparable;
pub use fault::{Fault, Faults, PlannedFault};
pub use simulation::Simulation;
pub use state::{ImageConfig, MarkerRead, SharedWrite, State};
pub use virtual_pool::{Change, Client, SentScript, Snapshot, VirtualPool};
