//! Defines the ingress routes of a service (`x-ingress`).

use std::path::PathBuf;
use std::time::Duration;

use super::Cidr;

/// An ingress route: the port on the hosts, the matching requests, and the port of the replicas.
#[derive(Debug, Clone, PartialEq)]
pub struct IngressRoute {
    /// The port of the replicas.
    pub port: u16,
    /// The port on the hosts. The default is 443 with `tls` and 80 without; for
    /// [`IngressProtocol::Tcp`] it is `port`.
    pub listen: u16,
    /// The host names of matching requests; empty: any. `*.` matches one label.
    pub hosts: Vec<String>,
    /// The prefix of the paths of matching requests, in whole segments. `None`: any path.
    pub path: Option<String>,
    /// HTTP if the file sets none.
    pub protocol: IngressProtocol,
    /// Whether all requests of a client go to the same replica.
    pub sticky: bool,
    /// The path for HTTP health checks. `None`: a TCP connection is sufficient.
    pub health: Option<String>,
    /// The time that a stopping replica has to finish open requests. `None`: its
    /// `stop_grace_period`.
    pub drain: Option<Duration>,
    /// The certificate for clients. `None`: connections without TLS, or `tls: auto`.
    pub tls: Option<IngressTls>,
    /// What the routers do besides passing requests on.
    pub options: IngressOptions,
}

impl IngressRoute {
    /// Returns whether this is an HTTP route with TLS.
    pub fn is_https(&self) -> bool {
        self.protocol == IngressProtocol::Http && (self.tls.is_some() || self.options.automatic_tls)
    }
}

/// Further settings of a route. A TCP route has only `allow`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct IngressOptions {
    /// `tls: auto`: the pool orders a certificate for each name.
    pub automatic_tls: bool,
    /// `protocol: grpc`: the replicas speak HTTP/2 without TLS.
    pub grpc: bool,
    /// Names that redirect to the first host name.
    pub redirect_from: Vec<String>,
    /// How long browsers refuse plain HTTP for the name.
    pub hsts: Option<Duration>,
    /// The key of a secret with lines of `USER:PASSWORD`.
    pub basic_auth: Option<String>,
    /// The networks of clients. Empty: all.
    pub allow: Vec<Cidr>,
    /// Whether replicas get paths without the route's prefix.
    pub strip_path: bool,
    /// Whether the routers log each request.
    pub access_log: bool,
    /// Whether the routers compress text.
    pub compress: bool,
}

/// `x-pool.address`: the one address of all routes.
#[derive(Debug, Clone, Default, PartialEq)]
pub enum PoolAddress {
    /// The file does not have the key.
    #[default]
    Unset,
    /// `false`: an existing address is removed.
    None,
    /// One host at a time holds it, by VRRP.
    Virtual(std::net::Ipv4Addr),
    /// A load balancer of OpenStack.
    Balancer(LoadBalancer),
}

/// `x-pool.address.load_balancer`.
#[derive(Debug, Clone, PartialEq)]
pub struct LoadBalancer {
    /// An existing floating IP, or the name or id of the external network for a new one.
    pub floating_ip: String,
    /// The balancer's own subnet, from which it connects if it is a proxy.
    pub subnet: Cidr,
    /// The IPv4 networks that each `publish_to` admits.
    pub clients: Vec<Cidr>,
    /// Octavia's provider. `None`: the cloud's default.
    pub provider: Option<String>,
    /// The name or id of one of Octavia's flavors. `None`: the cloud's default.
    pub flavor: Option<String>,
}

/// `address`, `ingress`, `acme` and `controller` of `x-pool`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PoolIngress {
    /// Where clients reach the routes, apart from the addresses of the hosts.
    pub address: PoolAddress,
    /// The load balancers that may state the address and the scheme of a client.
    pub trusted_proxies: Vec<Cidr>,
    /// Whether their connections start with the PROXY protocol.
    pub proxy_protocol: bool,
    /// The URL of the CA's ACME directory. `None`: Let's Encrypt.
    pub acme_directory: Option<String>,
    /// The contact of the account.
    pub acme_email: Option<String>,
    /// The absolute path of the roots to trust for the directory. `None`: the public ones.
    pub acme_ca: Option<PathBuf>,
    /// The image of the controller. `None`: Hoist makes it from its own program.
    pub controller_image: Option<String>,
}

/// The protocol of an ingress route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IngressProtocol {
    /// HTTP. Requests can be selected by host name and path.
    Http,
    /// TCP connections with any content.
    Tcp,
}

/// The certificate of an ingress route. Both paths are absolute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IngressTls {
    /// A PEM file with the certificate and its chain. Without `key`, it also contains the private
    /// key.
    pub cert: PathBuf,
    /// A PEM file with the private key. `None`: `cert` contains it.
    pub key: Option<PathBuf>,
}
