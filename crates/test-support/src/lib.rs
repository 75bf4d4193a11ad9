//! Code that Hoist's integration tests share. It runs `hoist`, `docker` and other programs, checks
//! their results, and removes the resources of a test.
//!
//! All test binaries wait for this crate, so it has few dependencies. It cannot depend on the
//! library `hoist`, whose tests depend on it: `tests/areas/shared/bare_hosts.rs` has the code that needs both.
//!
//! All functions panic if something goes wrong, so a test needs no error handling.

#![deny(missing_docs)]

mod case_file;
mod cleanup;
mod command;
pub mod compose_text;
mod docker;
mod environment;
mod local_host;
mod parts;
mod project;
pub mod release_server;
mod running;
mod socket_proxy;
mod ssh;
mod wait;

pub use case_file::sections;
pub use cleanup::{Cleanup, pool_resources};
pub use command::{CommandResult, run};
pub use docker::{
    ENGINE_SOCKET, assert_chosen_engine, build_image, docker, docker_command, inside, json, try_docker, try_inside,
};
pub use environment::{isolate, isolated, user_folder};
pub use local_host::{LocalHost, engine_start, remove_package_mirror, restore_package_mirror};
pub use parts::{Part, run_parts};
pub use project::Project;
pub use running::{Line, Running, send_signal};
pub use socket_proxy::SocketProxy;
pub use ssh::{SshLogin, write_ssh_key};
pub use wait::{get, wait_for};
