//! One module per command, with its steps in order.

pub mod audit;
pub mod contexts;
pub mod down;
pub mod events;
pub mod history;
pub mod in_service;
pub mod inspect;
pub mod lifecycle;
pub mod logs;
pub mod manage_hosts;
pub mod monitor;
pub mod move_volume;
pub mod pki;
pub mod projects;
pub mod ps;
pub mod read_state;
pub mod rebalance;
pub mod recover;
pub mod rolling_upgrade;
pub mod runs;
pub mod service_images;
pub mod status;
pub mod up;
