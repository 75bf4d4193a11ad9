//! Small parts that all layers of Hoist use: differences between values, facts about this machine,
//! private files, and text that is safe to print.

pub mod age;
#[doc(hidden)]
pub mod commit;
pub mod difference;
pub mod git;
pub mod machine;
pub mod private_file;
pub mod size;
#[doc(hidden)]
pub mod sops;
pub mod visible;
