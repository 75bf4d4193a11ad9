//! Options that several commands share.

pub mod builder;
pub mod changes;
pub mod failures;
pub mod format;
pub mod global;
pub mod images;
pub mod lifecycle;
pub mod lock;
pub mod process;
pub mod replica;
pub mod scope;
pub mod time;
pub mod waiting;
