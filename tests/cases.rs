//! Runs each `.case` file of `tests/conformance` and `tests/import` as a test.

mod conformance;
mod import;

use conformance::output_matches_docker_compose;
use import::{import_matches_expected_output, source_values_are_in_result_or_warnings};

datatest_stable::harness! {
    { test = output_matches_docker_compose, root = "tests/conformance/cases", pattern = r"\.case$" },
    { test = import_matches_expected_output, root = "tests/import/cases", pattern = r"\.case$" },
    { test = source_values_are_in_result_or_warnings, root = "tests/import/cases", pattern = r"\.case$" },
}
