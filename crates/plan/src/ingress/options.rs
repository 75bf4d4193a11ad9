//! Defines the options of a route, in the format of the label.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use hoist_compose::model::{Cidr, GroupProvider, IngressRoute, Project};
use hoist_engine::acme::{Issuer, wildcard_of};

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// See [`hoist_compose::model::IngressOptions`]. Each route also has the settings of `x-pool` that
/// concern it, so that a command of another project keeps them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteOptions {
    #[serde(skip_serializing_if = "is_default")]
    pub automatic_tls: bool,
    /// `None` with `automatic_tls`: the names keep their placeholders.
    #[serde(skip_serializing_if = "is_default")]
    pub issuer: Option<Issuer>,
    /// Of a preview: the names of the certificates that serve its own, and those of all other previews.
    #[serde(skip_serializing_if = "is_default")]
    pub wildcards: BTreeSet<String>,
    /// The names that had a route without TLS. It keeps serving HTTP until each of them has a certificate.
    #[serde(skip_serializing_if = "is_default")]
    pub formerly_plain: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub controller_image: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub grpc: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub redirect_from: Vec<String>,
    /// In seconds.
    #[serde(skip_serializing_if = "is_default")]
    pub hsts: Option<u64>,
    /// Name of the secret with the digests of the logins of `basic_auth`.
    #[serde(skip_serializing_if = "is_default")]
    pub users: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub allow: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub strip_path: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub access_log: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub compress: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub trusted_proxies: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub proxy_protocol: bool,
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The content of a secret that a route uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretKind {
    Certificate,
    Users,
    /// The roots of `x-pool.acme.ca`.
    Roots,
}

impl SecretKind {
    /// Returns the key among the project's secrets. The slash prevents collisions, because secrets in
    /// a Compose file cannot have one in their names.
    pub fn key(self, service: &str, index: usize) -> String {
        let end = match self {
            SecretKind::Certificate => "",
            SecretKind::Users => "/basic_auth",
            SecretKind::Roots => "/ca",
        };
        format!("{service}/x-ingress/{index}{end}")
    }
}

/// Returns whether a route of the file gets certificates from a CA. No public CA can reach local
/// hosts, and failed validations would count against the real site.
fn orders(project: &Project, route: &IngressRoute) -> bool {
    let is_local = project
        .hosts
        .values()
        .any(|group| matches!(group.provider, GroupProvider::Local(_)));
    route.options.automatic_tls && (!is_local || project.pool.ingress.acme_ca.is_some())
}

impl RouteOptions {
    /// `secret` returns the name of one of the route's secrets in the cluster.
    pub(super) fn of(project: &Project, route: &IngressRoute, secret: impl Fn(SecretKind) -> String) -> RouteOptions {
        let (own, pool) = (&route.options, &project.pool.ingress);
        let networks = |all: &[Cidr]| all.iter().map(Cidr::to_string).collect();
        let issuer = orders(project, route).then(|| Issuer {
            directory: pool.acme_directory.as_deref().unwrap_or(LETS_ENCRYPT).to_owned(),
            email: pool.acme_email.clone(),
            ca: pool.acme_ca.as_ref().map(|_| secret(SecretKind::Roots)),
        });
        let is_shared = own.automatic_tls && project.environment.preview.is_some();
        let covered = route.hosts.iter().chain(&own.redirect_from).filter(|_| is_shared);
        RouteOptions {
            automatic_tls: own.automatic_tls,
            wildcards: covered.map(|name| wildcard_of(name)).collect(),
            controller_image: pool.controller_image.clone().filter(|_| issuer.is_some()),
            issuer,
            formerly_plain: Vec::new(),
            grpc: own.grpc,
            redirect_from: own.redirect_from.clone(),
            hsts: own.hsts.map(|time| time.as_secs()),
            users: own.basic_auth.as_ref().map(|_| secret(SecretKind::Users)),
            allow: networks(&own.allow),
            strip_path: own.strip_path,
            access_log: own.access_log,
            compress: own.compress,
            trusted_proxies: networks(&pool.trusted_proxies),
            proxy_protocol: pool.proxy_protocol,
        }
    }
}
