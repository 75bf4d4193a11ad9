//! Fuzzes the parser of a viewer's requests. Each call must return, and no text of a request may reach a path.
#![no_main]

#[path = "../../crates/engine/src/viewers/call.rs"]
mod call;

use call::Call;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|request: &str| {
    let (method, target) = request.split_once(' ').unwrap_or_default();
    let Some(call) = Call::of(method, target) else { return };
    assert_eq!(method, "GET");
    if let Call::Container(id) | Call::Stats(id, _) | Call::Logs(id, _) = &call {
        assert!(id.len() == 64 && id.chars().all(|own| own.is_ascii_hexdigit()), "{id}");
    }
});
