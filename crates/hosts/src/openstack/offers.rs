//! Lists what a cloud offers for a new pool, with the best choice first. Changes nothing.

use std::cmp::Reverse;

use serde_json::Value;

use super::caller::Caller;
use super::configuration::CloudInputs;
use super::error::CloudError;
use super::group_inputs::{text, usual_user};
use super::login_key::login_key;
use super::request::{CloudRequest, CloudService};
use super::session::CloudSession;
use super::survey;
use hoist_compose::model::{Cidr, Openstack};

/// The memory in MiB for the system, the engine and a small service.
pub const LEAST_MEMORY: u64 = 1024;
/// The disk in GiB for the system, Docker and some images.
pub const LEAST_DISK: u64 = 10;

/// An image, a flavor or a network.
#[derive(Debug, Clone)]
pub struct Offer {
    /// What a Compose file calls it: the name, or the id if the name is not unique.
    pub reference: String,
    /// One line for a list of choices.
    pub description: String,
}

/// The resources that the project of a login can use.
#[derive(Debug, Default)]
pub struct Offers {
    /// Whether the operator has an SSH key for new servers.
    pub has_login_key: bool,
    /// Whether the cloud has load balancers.
    pub has_octavia: bool,
    has_cinder: bool,
    images: Vec<Value>,
    flavors: Vec<Value>,
    networks: Vec<Value>,
    subnets: Vec<Value>,
}

impl Offers {
    /// Logs in to the cloud of these settings and lists its resources.
    ///
    /// # Errors
    ///
    /// The login or a query fails.
    pub async fn read(inputs: &CloudInputs, settings: &Openstack, caller: Caller) -> Result<Offers, CloudError> {
        let session = CloudSession::open(&inputs.access(settings)?, caller).await?;
        let (images, flavors, networks, subnets) = tokio::try_join!(
            list(&session, CloudService::Image, "images", "images"),
            list(&session, CloudService::Compute, "flavors/detail", "flavors"),
            list(&session, CloudService::Network, "networks", "networks"),
            list(&session, CloudService::Network, "subnets", "subnets"),
        )?;
        Ok(Offers {
            has_login_key: login_key(settings, "", inputs.home()).is_ok(),
            has_octavia: session.endpoint(CloudService::LoadBalancer).is_ok(),
            has_cinder: session.endpoint(CloudService::Volume).is_ok(),
            images,
            flavors,
            networks,
            subnets,
        })
    }

    /// Returns the images for Linux servers. The newest Debian comes first, then Ubuntu.
    pub fn images(&self) -> Vec<Offer> {
        let boots = |image: &&Value| {
            image["status"] == "active"
                && image["os_type"] != "windows"
                && !["docker", "aki", "ari"].contains(&text(image, "container_format"))
        };
        let mut images: Vec<&Value> = self.images.iter().filter(boots).collect();
        images.sort_by_cached_key(|image| {
            let (name, user) = (text(image, "name"), usual_user(image));
            let platform = format!("{name} {}", text(image, "architecture")).to_lowercase();
            let is_arm = platform.contains("arm64") || platform.contains("aarch64");
            let distribution = ["debian", "ubuntu"].map(|preferred| user.as_deref() != Some(preferred));
            let version = name
                .split(|c: char| !c.is_alphanumeric())
                .find_map(|word| word.parse::<u8>().ok());
            // Longer names are variants with further software.
            (user.is_none(), is_arm, distribution, Reverse(version), name.len())
        });
        images.into_iter().map(|image| offer(image, &self.images)).collect()
    }

    /// Returns whether the image is listed, but does not tell its login user.
    pub fn needs_user(&self, image: &str) -> bool {
        self.image(image).is_some_and(|image| usual_user(image).is_none())
    }

    /// Returns the flavors that fit a host with this image, from the smallest.
    pub fn flavors(&self, image: &str) -> Vec<Offer> {
        let needed = |key: &str| self.image(image).map_or(0, |image| number(image, key));
        let least_memory = LEAST_MEMORY.max(needed("min_ram"));
        let least_disk = LEAST_DISK
            .max(needed("min_disk"))
            .max(needed("virtual_size").div_ceil(1 << 30));
        let size = |flavor: &Value| ["ram", "vcpus", "disk"].map(|key| number(flavor, key));
        let mut flavors: Vec<&Value> = self.flavors.iter().collect();
        flavors.retain(|flavor| {
            let [memory, _, disk] = size(flavor);
            memory >= least_memory && (disk >= least_disk || (disk == 0 && self.has_cinder))
        });
        flavors.sort_by_key(|flavor| {
            let [memory, processors, disk] = size(flavor);
            (memory, processors, disk == 0, disk)
        });
        let describe = |flavor: &Value| {
            let [memory, processors, disk] = size(flavor);
            let disk = if disk == 0 {
                "boots from a volume".to_owned()
            } else {
                format!("{disk} GiB disk")
            };
            let mut described = offer(flavor, &self.flavors);
            described.description += &format!(" ({processors} vCPU, {memory} MiB, {disk})");
            described
        };
        flavors.into_iter().map(describe).collect()
    }

    /// Returns either the external networks or the others. The cloud's default comes first.
    pub fn networks(&self, external: bool) -> Vec<Offer> {
        let mut networks: Vec<&Value> = self.networks.iter().collect();
        networks.retain(|network| is_external(network) == external);
        networks.sort_by_key(|network| (network["is_default"] != true, network["name"] != "public"));
        networks
            .into_iter()
            .map(|network| offer(network, &self.networks))
            .collect()
    }

    /// Returns the DNS resolvers of an external subnet or of one of the project. Leaves out those
    /// inside private subnets, which a new network does not reach.
    pub fn resolvers(&self) -> Vec<String> {
        let is_public = |subnet: &Value| {
            let mut networks = self.networks.iter();
            networks.any(|network| network["id"] == subnet["network_id"] && is_external(network))
        };
        let private = self.subnets.iter().filter(|subnet| !is_public(subnet));
        let private: Vec<Cidr> = private.filter_map(|subnet| Cidr::parse(text(subnet, "cidr"))).collect();
        let is_reached =
            |resolver: &Cidr| resolver.address.is_ipv4() && !private.iter().any(|range| range.overlaps(*resolver));
        let of_subnet = |subnet: &Value| -> Vec<String> {
            let listed = subnet["dns_nameservers"].as_array().into_iter().flatten();
            let parsed = listed.filter_map(Value::as_str).filter_map(Cidr::parse);
            parsed
                .filter(is_reached)
                .map(|resolver| resolver.address.to_string())
                .collect()
        };
        let trusted = self
            .subnets
            .iter()
            .filter(|subnet| is_public(subnet) || subnet["is_foreign"] != true);
        trusted
            .map(of_subnet)
            .find(|resolvers| !resolvers.is_empty())
            .unwrap_or_default()
    }

    fn image(&self, reference: &str) -> Option<&Value> {
        self.images
            .iter()
            .find(|image| image["id"] == reference || image["name"] == reference)
    }
}

async fn list(session: &CloudSession, service: CloudService, path: &str, key: &str) -> Result<Vec<Value>, CloudError> {
    let request = CloudRequest::get(service, path, format!("list {key}"));
    survey::list(session, &request, key).await
}

fn offer(resource: &Value, all: &[Value]) -> Offer {
    let (id, name) = (text(resource, "id"), text(resource, "name"));
    let matches = all.iter().filter(|other| other["name"] == name || other["id"] == name);
    let (reference, description) = if !name.is_empty() && matches.count() == 1 {
        (name.to_owned(), name.to_owned())
    } else {
        (id.to_owned(), format!("{name} {id}"))
    };
    Offer { reference, description }
}

fn is_external(network: &Value) -> bool {
    network["router:external"] == true
}

fn number(resource: &Value, key: &str) -> u64 {
    resource[key].as_u64().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn references(offers: Vec<Offer>) -> String {
        Vec::from_iter(offers.into_iter().map(|offer| offer.reference)).join(" ")
    }

    #[test]
    fn newest_debian_is_the_first_image() {
        let names = ["golden", "ubuntu-24.04", "debian-9", "debian-13-arm64", "debian-12"];
        let mut images = names.map(|name| json!({"name": name, "status": "active"})).to_vec();
        images.push(json!({"name": "debian-14", "status": "queued"}));
        images.push(json!({"name": "debian-15", "status": "active", "container_format": "docker"}));
        let offers = Offers {
            images,
            ..Offers::default()
        };
        assert_eq!(
            references(offers.images()),
            "debian-12 debian-9 ubuntu-24.04 debian-13-arm64 golden"
        );
        assert!(offers.needs_user("golden") && !offers.needs_user("debian-12"));
    }

    #[test]
    fn smallest_fitting_flavor_is_the_first() {
        let sizes = [
            ("large", 4096, 40),
            ("diskless", 2048, 0),
            ("small", 2048, 20),
            ("tiny", 512, 20),
        ];
        for (image, has_cinder, expected) in [
            (json!({"name": "a"}), true, "small diskless large"),
            (json!({"name": "a"}), false, "small large"),
            (json!({"name": "a", "min_disk": 30}), true, "diskless large"),
            (json!({"name": "a", "min_ram": 3000}), true, "large"),
        ] {
            let flavors = sizes.map(|(name, ram, disk)| json!({"name": name, "ram": ram, "disk": disk}));
            let offers = Offers {
                has_cinder,
                images: vec![image],
                flavors: flavors.to_vec(),
                ..Offers::default()
            };
            assert_eq!(references(offers.flavors("a")), expected);
        }
    }

    #[test]
    fn networks_of_one_name_are_offered_by_id() {
        let networks = vec![
            json!({"id": "1", "name": "outer", "router:external": true}),
            json!({"id": "2", "name": "outer", "router:external": true, "is_default": true}),
            json!({"id": "3", "name": "inner"}),
        ];
        let offers = Offers {
            networks,
            ..Offers::default()
        };
        assert_eq!(references(offers.networks(true)), "2 1");
        assert_eq!(references(offers.networks(false)), "inner");
    }

    #[test]
    fn foreign_and_private_resolvers_are_not_offered() {
        let subnets = vec![
            json!({"cidr": "10.1.0.0/24", "dns_nameservers": ["192.0.2.1"], "is_foreign": true}),
            json!({"cidr": "10.2.0.0/24", "dns_nameservers": ["10.2.0.2", "192.0.2.2"]}),
        ];
        let offers = Offers {
            subnets,
            ..Offers::default()
        };
        assert_eq!(offers.resolvers(), ["192.0.2.2"]);
    }
}
