//! Tests lost hosts, power loss and `recover`.

mod lost_hosts;
mod power_loss;
mod recovery;
