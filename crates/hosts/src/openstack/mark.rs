//! Defines the ownership mark that identifies the resources of a pool in the cloud. Pure.
//!
//! - Neutron resources have the mark as their description, because the call that creates a resource
//!   sets it too. They also get a tag with the same text, for users and other tools.
//! - Servers have the mark as a tag and as metadata, also set by the call that creates them.
//! - Keypairs and server groups of Nova support neither, so their names identify them.

use sha2::{Digest, Sha256};

/// A Neutron resource, which may have an ownership mark as its description.
pub trait Marked {
    fn description(&self) -> Option<&str>;
}

/// Metadata keys of a server.
pub const POOL: &str = "hoist-pool";
pub const GROUP: &str = "hoist-group";
pub const HOST: &str = "hoist-host";
/// The public half of the server's SSH host key.
pub const HOST_KEY: &str = "hoist-host-key";
/// The key that replaces the one from `user_data`. It equals [`HOST_KEY`] once it has done so.
pub const NEXT_HOST_KEY: &str = "hoist-next-host-key";
/// The login user and the SSH port.
pub const USER: &str = "hoist-user";
pub const PORT: &str = "hoist-port";
/// The labels of the server's group as JSON, for projects whose files do not define the group.
pub const LABELS: &str = "hoist-labels";
/// The name of the flavor at creation. A server with another one was resized.
pub const FLAVOR_NAME: &str = "hoist-flavor-name";
/// The addresses of the server's port. A new port gets the same ones, because the cluster and the
/// server's network configuration depend on them.
pub const ADDRESS: &str = "hoist-address";
pub const MAC_ADDRESS: &str = "hoist-mac-address";

/// Returns the pool's ownership mark, used as tag and description. Nova allows neither `/` nor `,`
/// in a tag.
pub fn of_pool(pool: &str) -> String {
    format!("{POOL}={pool}")
}

/// Returns the description of a resource that belongs to one project of the pool.
pub fn of_project(pool: &str, project: &str) -> String {
    format!("{POOL}={pool} hoist-project={project}")
}

/// Returns whether the resource belongs to the pool or to one of its projects.
pub fn is_of_pool(resource: &impl Marked, pool: &str) -> bool {
    let mark = of_pool(pool);
    resource.description().is_some_and(|text| {
        text.strip_prefix(mark.as_str())
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    })
}

/// Returns the project that a resource of the pool belongs to; `None` if it belongs to the pool
/// itself.
pub fn project_of<'a>(resource: &'a impl Marked, pool: &str) -> Option<&'a str> {
    resource
        .description()?
        .strip_prefix(of_pool(pool).as_str())?
        .strip_prefix(" hoist-project=")
}

/// Returns the description of a host's floating IP, which has no name.
pub fn of_host(pool: &str, host: &str) -> String {
    format!("{POOL}={pool} {HOST}={host}")
}

/// Returns the host that the description of a resource names.
pub fn host_of<'a>(resource: &'a impl Marked, pool: &str) -> Option<&'a str> {
    resource.description()?.strip_prefix(&of_host(pool, ""))
}

/// Returns the description of a pool's load balancer, and of its network and floating IP. It differs from the
/// pool's mark, so that no version of Hoist takes these for resources of the hosts.
pub fn of_balancer(pool: &str) -> String {
    format!("hoist-balancer={pool}")
}

/// Returns the pool to whose load balancer a resource belongs.
pub fn balancer_of(resource: &impl Marked) -> Option<&str> {
    resource.description()?.strip_prefix(&of_balancer(""))
}

/// Returns the name of a host's server and port.
pub fn host_resource(pool: &str, host: &str) -> String {
    format!("{pool}-{host}")
}

/// Returns the name of the port between the pool's network and its router. Host names end with a
/// number, so no host's port has this name.
pub fn router_port(pool: &str) -> String {
    format!("{pool}-router")
}

/// Returns the name of a resource that exists once per pool, or once per group.
pub fn shared_resource(pool: &str, group: Option<&str>) -> String {
    match group {
        None => format!("hoist-{pool}"),
        Some(group) => format!("hoist-{pool}-{group}"),
    }
}

/// Returns the name under which an operator's public key is imported. It contains a digest of the
/// key, so operators who share a cloud user have separate keypairs.
pub fn keypair(pool: &str, public_key: &str) -> String {
    let key = public_key.split_whitespace().take(2).collect::<Vec<_>>().join(" ");
    format!("hoist-{pool}-key-{}", short_digest(key))
}

/// Returns the first eight hexadecimal digits of the SHA-256 digest.
pub fn short_digest(content: impl AsRef<[u8]>) -> String {
    hex::encode(&Sha256::digest(content)[..4])
}

/// Returns whether Hoist imported the keypair for this pool.
pub fn is_keypair(pool: &str, name: &str) -> bool {
    name.strip_prefix(&format!("hoist-{pool}-key-"))
        .is_some_and(|digest| digest.len() == 8 && digest.chars().all(|c| c.is_ascii_hexdigit()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::openstack::observed::NeutronRouter;

    fn described(text: &str) -> NeutronRouter {
        NeutronRouter {
            description: Some(text.into()),
            ..NeutronRouter::default()
        }
    }

    #[test]
    fn pool_resources_are_identified_by_description() {
        assert!(is_of_pool(&described(&of_pool("dev")), "dev"));
        assert!(is_of_pool(&described(&of_project("dev", "shop")), "dev"));
        assert!(!is_of_pool(&described(&of_pool("dev-2")), "dev"));
        assert!(!is_of_pool(&described("dev"), "dev"));
        assert!(!is_of_pool(&NeutronRouter::default(), "dev"));
    }

    #[test]
    fn project_is_read_from_the_resource_description() {
        assert_eq!(project_of(&described(&of_project("dev", "shop")), "dev"), Some("shop"));
        assert_eq!(project_of(&described(&of_pool("dev")), "dev"), None);
    }

    #[test]
    fn keypair_name_ignores_the_key_comment() {
        let name = keypair("dev", "ssh-ed25519 AAAA ann@desk");
        assert_eq!(name, keypair("dev", "ssh-ed25519 AAAA"));
        assert!(is_keypair("dev", &name));
        assert!(!is_keypair("dev", "hoist-dev-key-mine") && !is_keypair("de", &name));
        assert_ne!(name, keypair("dev", "ssh-ed25519 BBBB"));
    }
}
