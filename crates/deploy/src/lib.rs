//! Executes plans: runs steps concurrently and waits until services are healthy. Reports progress
//! through [`event::Events`] and prints nothing.
//!
//! Large entry points return a boxed future. The body of an `async fn` is compiled again in each
//! crate that awaits it, and its state becomes a part of the caller's, which fills the stack.

mod builders;
pub mod commands;
mod controller_program;
pub mod data;
pub mod error;
pub mod event;
pub mod holder;
pub mod hosts;
pub mod lock;
pub mod operator;
pub mod pipeline;
pub mod polling;
pub mod pool;
pub mod session;
pub mod state;
pub mod step_context;
pub mod steps;
mod timing;
pub mod wait;

pub use error::{DeployError, StepError};
pub use hosts::make_ready::HostOptions;
pub use operator::Operator;
pub use step_context::StepContext;
