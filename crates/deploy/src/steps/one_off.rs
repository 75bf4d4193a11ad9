//! Names one-off containers.

use hoist_plan::{OneOff, digest};

/// Returns hexadecimal digits that no other one-off container has.
pub fn slug() -> String {
    digest::of(&(std::process::id(), jiff::Timestamp::now().to_string()))
}

/// Returns a one-off container for Hoist's own use. It stays when it ends, so that its log can be read.
pub(crate) fn unattended(service: &str) -> OneOff {
    OneOff {
        service: service.to_owned(),
        slug: slug(),
        name: None,
        hosts: Vec::new(),
        use_aliases: false,
        remove: false,
        attached: false,
    }
}
