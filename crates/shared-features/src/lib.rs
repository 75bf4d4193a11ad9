//! Has no code. Its manifest turns on the features that the tests add to dependencies of the program.
//!
//! Cargo unites the features of all default members of the workspace. Without this crate,
//! `cargo test` after `cargo build` would compile these dependencies again, and every crate above
//! them. `setup/lint` names a feature that is missing here.
//!
//! Nothing depends on this crate, so `cargo install` and `cargo build --package hoist` leave it out.
