//! Compiles the parts of `hoist` that the fuzz targets test in addition to the loader and the
//! import: the output of findings.
//!
//! The whole crate would also include TLS and the clients for engines and clouds, which no target
//! uses.

pub mod ui;
#[allow(dead_code, reason = "findings use only some of its functions")]
#[path = "../../crates/base/src/visible.rs"]
mod visible;

/// Format of the inputs. It is the format of the conformance cases, so each case can be a seed.
#[path = "../../tests/conformance/case.rs"]
pub mod case;
