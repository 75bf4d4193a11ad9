//! The figures of routes and hosts.
//!
//! ```text
//! HAProxy --count.awk--> the router's log --controller--> pages in the cluster
//!                               '-----------> Figures <-----------'
//! ```
//!
//! Each line of a log has a number and only what is new, so the figures are the sum of the stored pages and of
//! the lines after their cursors.

mod counts;
mod figures;
mod history;
pub mod pages;
mod route;
pub mod samples;
pub mod verdicts;

pub use counts::{BOUNDS, Counts, Usage, percent};
pub use figures::Figures;
pub use history::{History, Series};
pub use route::Route;

/// The finest step of a history, in seconds.
pub const MINUTE: i64 = 60;
/// Its widest step.
pub const HOUR: i64 = 3600;
/// Its length.
pub const DAY: i64 = 24 * HOUR;
