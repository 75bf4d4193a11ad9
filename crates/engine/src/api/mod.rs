//! Typed operations on one engine. Operations on a cluster need an engine that is a manager.
//!
//! Most files add methods to [`Engine`](crate::Engine), grouped by the objects of the Engine API.

pub mod activity;
pub mod attach;
pub mod cluster;
pub(crate) mod container_definitions;
pub mod containers;
pub mod data_records;
pub mod exec;
pub mod file_system;
pub(crate) mod host_paths;
mod image_archive;
pub mod image_index;
pub mod image_list;
pub(crate) mod image_name;
pub mod images;
pub(crate) mod inherited_labels;
pub mod keepers;
pub mod listing;
pub mod log_cursor;
mod log_frames;
pub mod logs;
pub mod networks;
pub mod nodes;
pub mod objects;
pub mod pull_record;
pub mod rate_limit;
pub(crate) mod registry_entries;
pub mod routers;
mod secret_contents;
pub mod services;
pub(crate) mod signing;
mod task_attachments;
mod tasks;
mod volumes;
