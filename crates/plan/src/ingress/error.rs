//! Errors in the ingress routes that services claim. Each names the services and has a hint.

/// A reason why the pool cannot serve the claimed routes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IngressError {
    /// Two services claim the same host and path, or the same TCP port.
    #[error("`x-ingress`: {what} is claimed by {one} and by {other}")]
    Clash {
        /// `http://shop.example.org/cart`, `port 5432`.
        what: String,
        /// Service and project as text.
        one: String,
        other: String,
    },
    /// The same for a name that one of them has in `redirect_from`.
    #[doc(hidden)]
    #[error("`x-ingress`: {what} is claimed by {one} and by {other}")]
    RedirectClash { what: String, one: String, other: String },
    /// A new service claims the route of a running one of the same project.
    #[error("`x-ingress`: {what} is claimed by the running service `{old}` and by the new service `{new}`")]
    Successor { what: String, old: String, new: String },
    /// Two routes use the same port for different protocols.
    #[error("`x-ingress`: port {port} is {first} for {one} and {second} for {other}")]
    Mixed {
        port: u16,
        /// `HTTP`, `HTTP with TLS`, `TCP`, `TCP with TLS`.
        first: &'static str,
        one: String,
        second: &'static str,
        other: String,
    },
    /// A service publishes the same port with `ports`.
    #[error("`x-ingress`: service `{service}` listens on host port {port}, but service `{by}` publishes it")]
    PortPublished { port: u16, service: String, by: String },
    /// The file defines no hosts that could listen.
    #[error("service `{service}`: `x-ingress` requires a pool of hosts, but the file has no `x-hosts`")]
    NoPool { service: String },
    /// Routers can reach replicas of Swarm services only.
    #[error("service `{service}`: `x-ingress` requires a Swarm service, but this service runs as containers{}", because.as_ref().map(|attribute| format!(", because Swarm services do not support `{attribute}`")).unwrap_or_default())]
    Containers { service: String, because: Option<String> },
    /// Another version of Hoist or another program wrote the label.
    #[error("the label `dev.hoist.ingress` of service `{service}` cannot be read: {reason}")]
    Unreadable { service: String, reason: String },
    /// A value could harm the routers or other projects.
    #[error("the routes of service `{service}` are invalid: {reason}")]
    Invalid { service: String, reason: String },
    /// A service on such a network could reach the routed services of another project.
    #[error("network `{key}`: the name `{name}` is reserved for the ingress")]
    ReservedNetwork { key: String, name: String },
    /// Paths are prefixes.
    #[error("service `{service}`: `path: {path}` matches no request, because `*` is no wildcard there")]
    PathPattern { service: String, path: String },
    /// A CA verifies a wildcard only through DNS.
    #[error(
        "service `{service}`: `tls: auto` for `{name}` needs a zone in `x-pool.dns` that the pool itself can change"
    )]
    WildcardWithoutZone { service: String, name: String },
    /// The CA asks for its token on port 80.
    #[error("`tls: auto` of service `{service}` needs host port 80, but service `{by}` publishes it")]
    ChallengePort { service: String, by: String },
    /// The image of the controller cannot be made.
    #[error("the pool needs the program `hoist-controller` for {platform}, and this installation of Hoist has none")]
    NoController { platform: String },
    /// The same for a platform whose build one command adds.
    #[doc(hidden)]
    #[error("the pool needs the program `hoist-controller` for {platform}, and this installation of Hoist has none")]
    ControllerNotBuilt { platform: String, hint: String },
}

impl IngressError {
    /// Returns the service of the project that the error is about, if there is only one.
    pub fn service(&self) -> Option<&String> {
        match self {
            IngressError::PortPublished { service, .. }
            | IngressError::Successor { new: service, .. }
            | IngressError::NoPool { service }
            | IngressError::PathPattern { service, .. }
            | IngressError::WildcardWithoutZone { service, .. }
            | IngressError::ChallengePort { service, .. }
            | IngressError::Containers { service, .. } => Some(service),
            IngressError::Clash { .. }
            | IngressError::RedirectClash { .. }
            | IngressError::Mixed { .. }
            | IngressError::NoController { .. }
            | IngressError::ControllerNotBuilt { .. }
            | IngressError::Unreadable { .. }
            | IngressError::Invalid { .. }
            | IngressError::ReservedNetwork { .. } => None,
        }
    }

    /// Returns the message for a claim that is skipped because of this error.
    pub fn skipped(&self) -> String {
        format!("{self}; the ingress skips this service")
    }

    /// Returns a hint: what to do about the error.
    pub fn hint(&self) -> String {
        match self {
            IngressError::Clash { .. } => {
                "change `host`, `path` or `listen` of one service, or use `--remove-orphans` if one of the services is \
                 no longer in the file"
                    .into()
            }
            IngressError::RedirectClash { .. } => {
                "remove the name from `redirect_from` of one service; an environment inherits that key unless its file \
                 has `redirect_from: !reset []`"
                    .into()
            }
            IngressError::Successor { old, new, .. } => format!(
                "run `hoist upgrade {old} {new} --dry-run` to plan the replacement of `{old}`, and the same without \
                 `--dry-run` to make it; if both must run, change `host`, `path` or `listen` of one"
            ),
            IngressError::Mixed { .. } => "change `listen` of one of the services".into(),
            IngressError::PortPublished { .. } => {
                "change the published port under `ports`, or `listen` under `x-ingress`".into()
            }
            IngressError::NoPool { .. } => {
                "publish the port with `ports`, or add hosts: `x-hosts: {lab: {count: 1, local: {}}}`".into()
            }
            IngressError::Containers { .. } => "publish the port with `ports` instead".into(),
            IngressError::Invalid { .. } => {
                "correct `x-ingress` of the service and run `hoist up`, or remove the service".into()
            }
            IngressError::WildcardWithoutZone { .. } => {
                "add one with the provider `rfc2136` or `cloudflare`, list the names, or use your own certificate"
                    .into()
            }
            IngressError::PathPattern { path, .. } => {
                let prefix = path.split('*').next().unwrap_or_default().trim_matches('/');
                format!("write `/{prefix}`, which also matches every path below it")
            }
            IngressError::ChallengePort { by, .. } => {
                format!("give `{by}` a route in `x-ingress` instead of `ports`, or use your own certificate")
            }
            IngressError::NoController { platform } => {
                let image = concat!("hoist-controller:", env!("CARGO_PKG_VERSION"));
                format!(
                    "in a clone of Hoist's repository, run `docker build --platform {platform} --tag {image} --file \
                     crates/controller/Dockerfile .`; then add `controller: {{image: \"{image}\"}}` to `x-pool`"
                )
            }
            IngressError::ControllerNotBuilt { hint, .. } => hint.clone(),
            IngressError::ReservedNetwork { .. } => "use a network with another name".into(),
            IngressError::Unreadable { .. } => {
                "use the version of Hoist that created the service, or recreate the service with this version".into()
            }
        }
    }
}
