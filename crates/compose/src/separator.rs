//! Defines the character between the parts of generated names.

use std::collections::BTreeMap;
use std::fmt;

/// The character between project, service and number in the names of containers and built images.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Separator {
    /// `shop-web-1`
    #[default]
    Dash,
    /// `shop_web_1`, as in version 1 of Docker Compose.
    Underscore,
}

impl Separator {
    /// The variable that selects underscores.
    pub const VARIABLE: &str = "COMPOSE_COMPATIBILITY";

    /// Returns the separator that the variables of a project select.
    pub fn of(variables: &BTreeMap<String, String>) -> Self {
        let setting = variables
            .get(Self::VARIABLE)
            .map(|setting| setting.trim().to_lowercase());
        match setting.as_deref() {
            Some("1" | "t" | "true" | "y") => Separator::Underscore,
            _ => Separator::Dash,
        }
    }
}

impl fmt::Display for Separator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Separator::Dash => "-",
            Separator::Underscore => "_",
        })
    }
}
