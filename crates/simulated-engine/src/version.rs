//! Versions of the Engine API and the engines that introduced them.

use std::str::FromStr;

/// The second number of an API version: 41 for `1.41`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ApiVersion(u32);

/// The last engine with each API version.
const ENGINES: [(u32, &str); 15] = [
    (41, "20.10.24"),
    (42, "23.0.6"),
    (43, "24.0.9"),
    (44, "25.0.5"),
    (45, "26.1.5"),
    (46, "27.1.2"),
    (47, "27.5.1"),
    (48, "28.0.4"),
    (49, "28.1.1"),
    (50, "28.2.2"),
    (51, "28.5.2"),
    (52, "29.1.5"),
    (53, "29.2.1"),
    (54, "29.5.3"),
    (55, "29.7.2"),
];

impl ApiVersion {
    pub(crate) const OLDEST: ApiVersion = ApiVersion(0);
    /// That of a new simulated engine.
    pub(crate) const DEFAULT: ApiVersion = ApiVersion(51);
    /// Later than any version.
    pub(crate) const NEVER: ApiVersion = ApiVersion(u32::MAX);
    /// Engines label anonymous volumes.
    pub(crate) const V1_42: ApiVersion = ApiVersion(42);
    /// Container and network interfaces: MAC addresses and DNS names of each endpoint, and unique
    /// names of networks.
    pub(crate) const V1_44: ApiVersion = ApiVersion(44);
    /// Engines assign IPv6 address ranges themselves.
    pub(crate) const V1_47: ApiVersion = ApiVersion(47);
    /// The list of aliases no longer contains the id of the container.
    pub(crate) const V1_45: ApiVersion = ApiVersion(45);
    /// Engine 29: many empty fields are left out.
    pub(crate) const V1_52: ApiVersion = ApiVersion(52);
    /// The containerd image store reports where an image was pulled from.
    pub(crate) const V1_53: ApiVersion = ApiVersion(53);

    /// Returns the version of an engine with this API; `None` if there is none.
    pub(crate) fn engine(self) -> Option<&'static str> {
        let found = ENGINES.iter().find(|(api, _)| *api == self.0);
        found.map(|(_, engine)| *engine)
    }
}

impl std::fmt::Display for ApiVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "1.{}", self.0)
    }
}

impl FromStr for ApiVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let minor = text.strip_prefix("1.").and_then(|minor| minor.parse().ok());
        minor
            .map(ApiVersion)
            .ok_or_else(|| format!("`{text}` is no version of the Engine API"))
    }
}
