//! The tests that need engines, hosts, a cloud or virtual machines. Each folder but `shared` is an area, which
//! `make test-AREA` prepares and runs: see `docs/internals/testing.md`.

#![expect(clippy::print_stdout, reason = "the tests show what they measure")]

mod address;
mod balancer;
mod checks;
mod cinder;
mod cloud_changes;
mod data;
mod dns;
mod earlier;
mod engine;
mod environments;
mod everyday;
mod faults;
mod hosts;
mod https;
mod images;
mod ingress;
mod keys;
mod maintenance;
mod mission;
mod openstack;
mod outages;
mod patches;
mod platforms;
mod previews;
mod providers;
mod rented;
mod restores;
mod security;
mod services;
mod shared;
mod streams;
mod traffic;
mod ui;
mod unattended;
mod upgrades;
mod verdicts;
mod vm;
