//! Runs the commands that change hosts on simulated machines, which they reach over simulated SSH.

mod cloud;
mod connections;
pub mod data;
mod machine;
mod on_cloud;
mod regressions;
mod run;
mod scenarios;
mod script;
mod shell;

pub use run::run;
pub use scenarios::HostScenario;
