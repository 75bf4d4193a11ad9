//! Defines the affinity rules of a service. They come from Rancher's scheduling labels and go
//! beyond Swarm's constraints.

/// The affinity rules of a service for hosts and for other containers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Affinity {
    /// Constraints in Swarm syntax. Hosts that satisfy them are preferred.
    pub preferred: Vec<String>,
    /// Rules for co-location with other containers of the project.
    pub containers: Vec<AffinityRule>,
}

/// A rule for co-location with other containers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AffinityRule {
    /// The other containers.
    pub target: AffinityTarget,
    /// `true` asks for a host with one of the containers, `false` for a host without any.
    pub near: bool,
    /// Whether a host that violates the rule is excluded. Otherwise it only ranks lower.
    pub hard: bool,
}

/// The containers of the project that a rule refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AffinityTarget {
    /// The containers of a service.
    Service(String),
    /// The containers with this label.
    Label {
        /// The name of the label.
        key: String,
        /// The exact value of the label.
        value: String,
    },
    /// The container with this name.
    Name(String),
}

impl std::fmt::Display for AffinityTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            AffinityTarget::Service(service) => write!(f, "service `{service}`"),
            AffinityTarget::Label { key, value } => write!(f, "containers with the label `{key}={value}`"),
            AffinityTarget::Name(name) => write!(f, "container `{name}`"),
        }
    }
}
