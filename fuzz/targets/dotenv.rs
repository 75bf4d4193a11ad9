//! Fuzzes the parsers of `.env` files and of `env_file`, with and without `format: raw`. Each call
//! must return, and each error must have a location.
#![no_main]

use hoist_compose::dotenv::{self, Variables};
use hoist_fuzz::ui::diagnostics;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let outside = |name: &str| (name == "TAG").then(|| "1.27".to_owned());
    let mut variables = Variables::new();
    // A file adds to the variables of earlier files, even after an error in one of them.
    for _ in 0..2 {
        if let Err(found) = dotenv::parse("a.env", text, &outside, &mut variables) {
            assert!(found.place.is_some(), "an error of a line has a place");
            diagnostics::check(&[*found]);
        }
    }
    drop(dotenv::parse_raw("b.env", text, &outside, &mut variables));
});
