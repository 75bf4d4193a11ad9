//! Tests the bootstrap of bare local hosts on a real engine, including failures and interruptions.
//!
//! The tests check results on the hosts and their ports, not with Hoist. Without an engine they
//! fail.

mod api;
mod cluster;
mod faults;
mod first_container;
pub mod test_pool;
