//! Tests `doctor`, `drill` and `hosts survive`.

mod doctor;
mod drill;
mod survive;
