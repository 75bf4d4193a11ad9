//! One module per command, with its steps in order, and what several commands share.

pub mod access;
pub mod attach;
pub mod attached_up;
pub mod audit;
pub mod backup;
pub mod ci;
pub mod contexts;
pub mod cp;
pub mod debug;
pub mod doctor;
pub mod down;
pub mod drill;
pub mod events;
#[doc(hidden)]
pub mod forward;
pub mod history;
pub mod host_images;
pub mod in_service;
pub mod inspect;
pub mod jobs;
pub mod lifecycle;
pub mod lists;
pub mod logs;
pub mod manage_hosts;
pub mod monitor;
pub mod move_volume;
pub mod notify;
pub mod one_off;
pub mod patch_hosts;
pub mod pki;
pub mod plan_up;
#[doc(hidden)]
pub mod previews;
pub mod projects;
#[doc(hidden)]
pub mod promote;
pub mod ps;
pub mod read_state;
pub mod rebalance;
pub mod recover;
mod released;
pub mod restore;
pub mod rolling_upgrade;
pub mod run;
pub mod save;
pub mod save_file;
pub mod selection;
pub mod service_images;
pub mod status;
pub mod survive;
pub mod to_glance;
pub mod traffic;
pub mod ui;
pub mod up;
#[doc(hidden)]
pub mod viewers;
pub mod watch;

// Former paths.
pub use self::{backup as backups, status as summary, ui as overview};
