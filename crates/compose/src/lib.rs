// Each stage of the loader has its own file; `docs/internals/loader.md` describes their order.
#![doc = include_str!("../README.md")]
#![deny(missing_docs)]

mod assemble;
mod backup;
mod canonical;
mod characters;
mod checks;
mod defaults;
pub mod dotenv;
mod environment;
mod extends;
mod findings;
mod hosts;
mod include;
mod ingress;
pub mod interpolate;
pub mod jobs;
pub mod limits;
pub mod load;
mod lookups;
mod merge;
pub mod model;
mod names;
pub mod nearest;
pub mod output;
#[doc(hidden)]
pub mod overlay;
pub mod parse;
mod paths;
pub mod places;
pub mod print;
pub mod private_files;
mod profiles;
mod request;
pub mod reserved_labels;
mod reset;
pub mod schedule;
mod schema;
mod selection;
mod separator;
pub mod service_hash;
pub mod source;
mod supplied;
pub mod support;
#[cfg(test)]
mod testing;
pub mod tree;
mod typed;
mod unique;
pub mod units;
pub mod unset;
mod validate;
mod values;
pub mod variables;

pub use ingress::is_host as is_ingress_host;
pub use load::{Loaded, LoadedModel, load, load_model};
pub use model::{Project, Service};
pub use names::{implicit_volume_key, in_cluster as name_in_cluster};
pub use parse::plain as plain_yaml;
pub use paths::{normal as normal_path, relative as relative_path};
pub use request::{LoadRequest, Stages};
pub use separator::Separator;
pub use source::{Diagnostic, Place, Severity};
