//! Defines every attribute of a Compose file, and checks a project against the definitions.
//!
//! Each attribute has one entry in the tables here: the accepted values, the type in the loaded
//! project, when it is printed, and how Hoist supports it. The tables follow the order of docker
//! compose's output. All stages read them.
//!
//! After each merged document, [`check`] checks the values of the tree, and [`check_whole`] reports
//! missing keys and duplicates. The `values` stage then converts the project to its types, and
//! [`super::output`] prints it. [`super::support`] reports attributes without full support.

mod advice;
mod attached;
mod attribute;
mod build;
mod check;
mod convert;
mod deploy;
mod hosts;
mod ingress;
mod lifecycle;
mod limits;
mod misspelled;
mod openstack;
mod resources;
mod scalar;
mod service;
mod syntax;
mod unattended;
mod whole;

pub use attribute::{AdditionalKeys, Implementer, Key, Object, Printed, Support, Syntax, Type};
pub use check::check;
pub use convert::{converted_copy, mismatch, scalar};
pub use hosts::{HOSTS, POOL_SETTINGS};
pub use ingress::INGRESS;
pub use openstack::OPENSTACK_SETTINGS;
pub use resources::ROOT;
pub use scalar::TargetType;
pub use service::SERVICE;
pub use syntax::INTEGER;
pub use whole::check_whole;

#[cfg(test)]
mod tests;
