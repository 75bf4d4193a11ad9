//! SSH connections to hosts: sessions, options, port forwarding and the classification of failures.

mod connection;
pub(crate) mod failure;
pub(crate) mod logins;
pub(crate) mod master;
pub(crate) mod options;
pub mod pipeline;
pub(crate) mod reach;
pub(crate) mod root_shell;
pub(crate) mod session;
pub(crate) mod tunnel;
mod view;
