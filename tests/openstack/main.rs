//! Tests hosts on a real OpenStack. The tests run the built `hoist` against the lab in
//! `tests/openstack-lab/`. They check the results with the official client, not with Hoist.
//!
//! The first test starts the lab, and `setup/run-tests` stops it. The tests need root.

#![expect(clippy::print_stdout, reason = "a test that kills at random points prints them")]

mod attacks;
mod balancer;
mod bastion;
mod changes;
mod cinder;
mod cinder_kills;
mod cloud;
mod designate;
mod environments;
mod example;
mod faults;
mod glance;
mod init;
mod interruption;
mod keys;
mod lab;
#[expect(dead_code, reason = "the tests on pools use the rest")]
#[path = "../pool/cluster/load.rs"]
mod load;
mod logins;
mod mission;
mod parallel_servers;
mod ports;
mod providers;
mod refusals;
mod restore;
#[expect(dead_code, reason = "the tests on pools use the rest")]
#[path = "../pool/everyday/terminal.rs"]
mod terminal;
