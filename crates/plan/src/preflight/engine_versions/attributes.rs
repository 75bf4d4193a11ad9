//! Lists the attributes that the oldest supported engine, Docker 20.10 with API 1.41, does not
//! know.
//!
//! Hoist can send each of them to engines. The sources are Docker's *Engine API version history*
//! and the release notes of Docker Engine, which also state when Swarm services got an attribute.
//! Attributes of builds and volumes are all older.

use std::cmp::Reverse;
use std::fmt;

use crate::INTERFACE_NAME;
use hoist_compose::model::{MountKind, Project, Recursive, Service, ServiceNetwork};

/// The endpoint option for kernel parameters of a network interface.
const INTERFACE_SYSCTLS: &str = "com.docker.network.endpoint.sysctls";

/// An attribute that older engines ignore.
pub struct NewerAttribute {
    /// The path as `docs/reference/compose-support.md` writes it.
    pub attribute: &'static str,
    /// Which values need a newer engine. Empty: all.
    pub values: &'static str,
    /// Returns the paths in the file at which a service uses the attribute with such a value.
    pub uses: fn(&Project, &Service) -> Vec<String>,
    /// The first version for containers. `None`: containers do not have the attribute, or every
    /// supported engine knows it.
    pub containers: Option<Since>,
    /// The first version for Swarm services.
    pub services: Option<Since>,
    pub consequence: OldEngineEffect,
    /// The behaviour of older engines, as the rest of a sentence that begins with "older engines".
    pub otherwise: &'static str,
}

/// The consequence if an engine is too old.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OldEngineEffect {
    /// The plan fails, because the program may rely on the attribute.
    Refused,
    /// The plan has a note, because the attribute only tunes the service.
    Warned,
}

/// The first version with an attribute.
#[derive(Debug, Clone, Copy)]
pub struct Since {
    pub api: (u32, u32),
    pub docker: Release,
    /// A heading of the version history, or of the release notes.
    pub source: &'static str,
}

/// A release of Docker Engine: `26.1.0`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub u32, pub u32, pub u32);

impl Release {
    /// Parses a version such as `20.10.24+dfsg1`. `None` if it does not begin with a number, as
    /// that of an engine that someone built from source.
    pub fn parse(version: &str) -> Option<Release> {
        let number = |part: &str| {
            let end = part.find(|character: char| !character.is_ascii_digit());
            part[..end.unwrap_or(part.len())].parse::<u32>().ok()
        };
        let mut parts = version.split('.').map(number);
        let major = parts.next()??;
        let mut next = || parts.next().flatten().unwrap_or(0);
        Some(Release(major, next(), next()))
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Release(major, minor, 0) => write!(f, "{major}.{minor}"),
            Release(major, minor, patch) => write!(f, "{major}.{minor}.{patch}"),
        }
    }
}

impl NewerAttribute {
    /// Returns the first engine that knows the attribute in this runtime.
    pub(super) fn since(&self, as_containers: bool) -> Option<Since> {
        if as_containers { self.containers } else { self.services }
    }

    /// Returns the attribute without the names and lists that contain it: `volume.subpath`.
    pub fn short_name(&self) -> &'static str {
        let contained = self.attribute.rsplit(['*', ']']).next();
        contained.unwrap_or(self.attribute).trim_start_matches('.')
    }
}

const fn api(minor: u32, docker: Release, source: &'static str) -> Option<Since> {
    Some(Since {
        api: (1, minor),
        docker,
        source,
    })
}

/// The first version that can make the mounts below the source of a bind mount read-only.
pub(super) const RECURSIVE_READ_ONLY: Since = Since {
    api: (1, 44),
    docker: Release(25, 0, 0),
    source: "v1.44 API changes",
};

/// `healthcheck.start_interval` of a Swarm service.
pub(crate) const START_INTERVAL: Since = api(44, Release(25, 0, 1), "25.0.1").expect("`api` always has a value");

/// The attributes of services.
pub const SERVICE_ATTRIBUTES: &[NewerAttribute] = &[
    NewerAttribute {
        attribute: "services.*.volumes[].volume.subpath",
        values: "",
        uses: |_, service| {
            of_mounts(service, "volume.subpath", |kind| {
                matches!(kind, MountKind::Volume { subpath: Some(_), .. })
            })
        },
        containers: api(45, Release(26, 0, 0), "v1.45 API changes"),
        services: api(45, Release(26, 1, 0), "26.1.0"),
        consequence: OldEngineEffect::Refused,
        otherwise: "mount the whole volume",
    },
    NewerAttribute {
        attribute: "services.*.volumes[].bind.recursive",
        // `writable` is what older engines do, and `disabled` is older than 20.10.
        values: "`readonly`",
        uses: |_, service| {
            of_mounts(service, "bind.recursive", |kind| {
                let recursive = Some(Recursive::Readonly);
                matches!(kind, MountKind::Bind { recursive: found, .. } if *found == recursive)
            })
        },
        containers: Some(RECURSIVE_READ_ONLY),
        services: None,
        consequence: OldEngineEffect::Refused,
        otherwise: "leave mounts below the source writable",
    },
    NewerAttribute {
        attribute: "services.*.volumes[].bind.create_host_path",
        // Without `recursive`, Hoist uses an older mount syntax, which creates the folder.
        values: "`true`, together with `recursive`",
        uses: |_, service| {
            of_mounts(service, "bind.create_host_path", |kind| {
                matches!(
                    kind,
                    MountKind::Bind {
                        create_host_path: true,
                        recursive: Some(_),
                        ..
                    }
                )
            })
        },
        containers: api(42, Release(23, 0, 0), "v1.42 API changes"),
        services: None,
        consequence: OldEngineEffect::Warned,
        otherwise: "do not create the folder",
    },
    NewerAttribute {
        attribute: "services.*.networks.*.mac_address",
        // All engines know the MAC address of a container, which is that of its first network.
        values: "of other networks than the first",
        uses: |_, service| {
            let first = service
                .networks
                .iter()
                .min_by_key(|(_, network)| Reverse(network.priority.unwrap_or(0)));
            let first = first.map(|(key, _)| key);
            let later = service.networks.iter().filter(|(key, _)| Some(*key) != first);
            let with_address = later.filter(|(_, network)| network.mac_address.is_some());
            with_address
                .map(|(key, _)| format!("services.{}.networks.{key}.mac_address", service.name))
                .collect()
        },
        containers: api(44, Release(25, 0, 0), "v1.44 API changes"),
        services: None,
        consequence: OldEngineEffect::Refused,
        otherwise: "choose an address themselves",
    },
    NewerAttribute {
        attribute: "services.*.networks.*.gw_priority",
        values: "other than 0",
        uses: |_, service| {
            of_networks(service, "gw_priority", |network| {
                network.gateway_priority.is_some_and(|priority| priority != 0)
            })
        },
        containers: api(48, Release(28, 0, 0), "v1.48 API changes"),
        services: None,
        // Requests could leave through the wrong network, for example past a VPN.
        consequence: OldEngineEffect::Refused,
        otherwise: "choose the default gateway themselves",
    },
    NewerAttribute {
        attribute: "services.*.networks.*.interface_name",
        values: "",
        uses: |_, service| of_networks(service, "interface_name", |network| network.interface_name.is_some()),
        // The release notes name the option at 28.0.0. `docker compose` requires 28.1.
        containers: api(49, Release(28, 1, 0), "28.0.0"),
        services: None,
        consequence: OldEngineEffect::Refused,
        otherwise: "choose the name themselves",
    },
    NewerAttribute {
        attribute: "services.*.networks.*.driver_opts",
        values: "`com.docker.network.endpoint.sysctls`",
        uses: |_, service| {
            of_networks(service, "driver_opts", |network| {
                network.driver_opts.contains_key(INTERFACE_SYSCTLS)
            })
        },
        containers: api(46, Release(27, 0, 0), "v1.46 API changes"),
        services: api(46, Release(27, 0, 0), "v1.46 API changes"),
        consequence: OldEngineEffect::Refused,
        otherwise: "keep the kernel's defaults",
    },
    NewerAttribute {
        attribute: "services.*.networks.*.driver_opts",
        values: "`com.docker.network.endpoint.ifname`",
        uses: |_, service| {
            of_networks(service, "driver_opts", |network| {
                network.driver_opts.contains_key(INTERFACE_NAME)
            })
        },
        containers: api(49, Release(28, 1, 0), "28.0.0"),
        services: api(49, Release(28, 1, 0), "28.0.0"),
        consequence: OldEngineEffect::Refused,
        otherwise: "choose the name themselves",
    },
    NewerAttribute {
        attribute: "services.*.deploy.resources.reservations.devices[].driver",
        values: "`cdi`",
        uses: |_, service| {
            let requests = service.deploy.reserved_devices.iter().enumerate();
            let cdi = requests.filter(|(_, request)| request.driver.as_deref() == Some("cdi"));
            cdi.map(|(index, _)| {
                let name = &service.name;
                format!("services.{name}.deploy.resources.reservations.devices.{index}.driver")
            })
            .collect()
        },
        containers: api(44, Release(25, 0, 0), "25.0.0"),
        services: None,
        consequence: OldEngineEffect::Refused,
        otherwise: "do not start the container",
    },
    NewerAttribute {
        attribute: "services.*.healthcheck.start_interval",
        values: "",
        uses: |_, service| {
            let check = service.healthcheck.as_ref();
            let is_set = check.is_some_and(|check| !check.disable && check.start_interval.is_some());
            of_service(service, "healthcheck.start_interval", is_set)
        },
        containers: api(44, Release(25, 0, 0), "v1.44 API changes"),
        services: Some(START_INTERVAL),
        // The service only takes longer until it counts as healthy.
        consequence: OldEngineEffect::Warned,
        otherwise: "use `interval` from the start",
    },
    NewerAttribute {
        attribute: "services.*.annotations",
        values: "",
        uses: |_, service| of_service(service, "annotations", !service.annotations.is_empty()),
        containers: api(43, Release(24, 0, 0), "v1.43 API changes"),
        services: None,
        // Docker's default runtime ignores annotations too.
        consequence: OldEngineEffect::Warned,
        otherwise: "do not pass them to the runtime",
    },
    NewerAttribute {
        attribute: "services.*.umask",
        values: "",
        uses: |_, service| of_service(service, "umask", service.umask.is_some()),
        containers: api(56, Release(29, 8, 0), "v1.56 API changes"),
        services: None,
        consequence: OldEngineEffect::Refused,
        otherwise: "use the default of the runtime",
    },
    NewerAttribute {
        attribute: "services.*.oom_score_adj",
        values: "",
        uses: |_, service| of_service(service, "oom_score_adj", service.oom_score_adj.is_some()),
        containers: None,
        services: api(46, Release(27, 0, 0), "v1.46 API changes"),
        // It matters only if the host has no memory left.
        consequence: OldEngineEffect::Warned,
        otherwise: "use 0",
    },
];

/// The attributes of networks on a single engine. The networks of a cluster do not have them.
pub const NETWORK_ATTRIBUTES: &[NewerAttribute] = &[
    NewerAttribute {
        attribute: "networks.*.enable_ipv4",
        values: "`false`",
        uses: |project, service| {
            let own = project
                .networks
                .iter()
                .filter(|(key, _)| service.networks.contains_key(*key));
            let without = own.filter(|(_, network)| network.enable_ipv4 == Some(false) && !network.external);
            without.map(|(key, _)| format!("networks.{key}.enable_ipv4")).collect()
        },
        containers: api(48, Release(28, 0, 0), "v1.48 API changes"),
        services: None,
        consequence: OldEngineEffect::Refused,
        otherwise: "assign IPv4 addresses",
    },
    NewerAttribute {
        attribute: "networks.*.enable_ipv6",
        values: "`true`, without an IPv6 subnet in `ipam`",
        uses: |project, service| {
            let own = project
                .networks
                .iter()
                .filter(|(key, _)| service.networks.contains_key(*key));
            let without_subnet = own.filter(|(_, network)| {
                let mut subnets = network.ipam.iter().filter_map(|pool| pool.subnet.as_deref());
                network.enable_ipv6 && !network.external && !subnets.any(|subnet| subnet.contains(':'))
            });
            without_subnet
                .map(|(key, _)| format!("networks.{key}.enable_ipv6"))
                .collect()
        },
        containers: api(46, Release(27, 0, 0), "27.0"),
        services: api(46, Release(27, 0, 0), "27.0"),
        // The engine's `default-address-pools` may have IPv6 subnets.
        consequence: OldEngineEffect::Warned,
        otherwise: "create the network only if their `default-address-pools` have an IPv6 subnet",
    },
];

fn of_service(service: &Service, attribute: &str, is_used: bool) -> Vec<String> {
    let path = is_used.then(|| format!("services.{}.{attribute}", service.name));
    path.into_iter().collect()
}

fn of_mounts(service: &Service, attribute: &str, is_used: fn(&MountKind) -> bool) -> Vec<String> {
    let mounts = service.mounts.iter().enumerate();
    let using = mounts.filter(|(_, mount)| is_used(&mount.kind));
    using
        .map(|(index, _)| format!("services.{}.volumes.{index}.{attribute}", service.name))
        .collect()
}

fn of_networks(service: &Service, attribute: &str, is_used: fn(&ServiceNetwork) -> bool) -> Vec<String> {
    let using = service.networks.iter().filter(|(_, network)| is_used(network));
    using
        .map(|(key, _)| format!("services.{}.networks.{key}.{attribute}", service.name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_is_parsed_from_versions_of_distributions() {
        for (version, release) in [
            ("29.1.3", Some(Release(29, 1, 3))),
            ("20.10.24+dfsg1", Some(Release(20, 10, 24))),
            ("26.1.5-ce", Some(Release(26, 1, 5))),
            ("25.0", Some(Release(25, 0, 0))),
            ("", None),
            ("dev", None),
        ] {
            assert_eq!(Release::parse(version), release, "{version}");
        }
        assert!(Release(20, 10, 24) < Release(25, 0, 0) && Release(25, 0, 0) < Release(25, 0, 1));
    }

    #[test]
    fn attributes_are_newer_than_the_oldest_engine() {
        for attribute in SERVICE_ATTRIBUTES.iter().chain(NETWORK_ATTRIBUTES) {
            let versions = [attribute.containers, attribute.services];
            assert!(versions.iter().any(Option::is_some), "{}", attribute.attribute);
            for since in versions.into_iter().flatten() {
                assert!(since.api > (1, 41) && since.docker > Release(20, 10, u32::MAX));
            }
        }
    }

    #[test]
    fn attributes_are_supported_compose_attributes() {
        let page = include_str!("../../../../../docs/reference/compose-support.md");
        for attribute in SERVICE_ATTRIBUTES.iter().chain(NETWORK_ATTRIBUTES) {
            let row = format!("| `{}` | honoured", attribute.attribute);
            assert!(page.contains(&row), "{row}");
        }
    }
}
