//! What the tests of several areas use. No area uses a module of another.

pub mod alerts;
pub mod app;
pub mod bare_hosts;
pub mod browser;
pub mod ca;
pub mod clients;
pub mod cloud;
pub mod engine_restarts;
pub mod expect;
pub mod forward;
pub mod json;
pub mod lab;
pub mod load;
pub mod managers;
pub mod name_servers;
pub mod one_engine;
pub mod projects;
pub mod registry;
pub mod replicas;
pub mod sequence;
pub mod servers;
pub mod sftp;
pub mod site;
pub mod stream;
pub mod terminal;
pub mod viewer;
