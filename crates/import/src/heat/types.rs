//! Lists the resource types that can be translated, with all their properties in Heat.
//!
//! Each property has the reason to report if no translation step takes it.

mod reasons;

pub(crate) use reasons::{why_no_attribute, why_no_counterpart};

pub(crate) struct HeatType {
    pub name: &'static str,
    pub properties: &'static [(&'static str, &'static str)],
}

/// Reason for properties that are translated unless their value prevents it.
pub(crate) const TAKEN: &str = "this value cannot be translated";
pub(crate) const CLOUD: &str = "Hoist does not set it; the cloud's default applies";
const NAME: &str = "Hoist chooses the names of the resources that it creates";
pub(crate) const USER_DATA: &str = "cloud-init runs user data, not Heat's agent";
pub(crate) const NO_METADATA: &str = "only Heat's agent reads it, and Hoist does not install that agent";

/// Reason for reporting an existing resource that Hoist cannot use.
pub(crate) const EXISTS: &str = "this resource exists already, and Hoist uses only existing servers and networks; replace it by \
                          the settings that it stands for";

pub(crate) const SERVER: &str = "OS::Nova::Server";
pub(crate) const CONTAINER: &str = "DockerInc::Docker::Container";
pub(crate) const RESOURCE_GROUP: &str = "OS::Heat::ResourceGroup";
pub(crate) const AUTO_SCALING_GROUP: &str = "OS::Heat::AutoScalingGroup";
pub(crate) const RANDOM_STRING: &str = "OS::Heat::RandomString";
pub(crate) const NET: &str = "OS::Neutron::Net";
pub(crate) const SUBNET: &str = "OS::Neutron::Subnet";
pub(crate) const ROUTER: &str = "OS::Neutron::Router";
pub(crate) const ROUTER_INTERFACE: &str = "OS::Neutron::RouterInterface";
pub(crate) const ROUTER_GATEWAY: &str = "OS::Neutron::RouterGateway";
pub(crate) const PORT: &str = "OS::Neutron::Port";
pub(crate) const FLOATING_IP: &str = "OS::Neutron::FloatingIP";
pub(crate) const FLOATING_IP_ASSOCIATION: &str = "OS::Neutron::FloatingIPAssociation";
pub(crate) const SECURITY_GROUP: &str = "OS::Neutron::SecurityGroup";
pub(crate) const SECURITY_GROUP_RULE: &str = "OS::Neutron::SecurityGroupRule";
pub(crate) const KEY_PAIR: &str = "OS::Nova::KeyPair";
pub(crate) const SERVER_GROUP: &str = "OS::Nova::ServerGroup";
pub(crate) const WAIT_CONDITION: &str = "OS::Heat::WaitCondition";
pub(crate) const WAIT_CONDITION_HANDLE: &str = "OS::Heat::WaitConditionHandle";
pub(crate) const SOFTWARE_CONFIG: &str = "OS::Heat::SoftwareConfig";
pub(crate) const CLOUD_CONFIG: &str = "OS::Heat::CloudConfig";
pub(crate) const MULTIPART_MIME: &str = "OS::Heat::MultipartMime";
pub(crate) const VOLUME: &str = "OS::Cinder::Volume";
pub(crate) const VOLUME_ATTACHMENT: &str = "OS::Cinder::VolumeAttachment";

/// Values that match Hoist's default behaviour, and are not reported.
pub(crate) const IMPLIED: &[(&str, &str)] = &[
    ("admin_state_up", "true"),
    ("enable_dhcp", "true"),
    ("ip_version", "4"),
    ("port_security_enabled", "true"),
    ("shared", "false"),
    ("stateful", "true"),
    ("stdin_once", "false"),
    ("user_data_format", "RAW"),
    ("save_private_key", "false"),
    ("count", "1"),
];

pub(crate) const TYPES: &[HeatType] = &[
    HeatType {
        name: CONTAINER,
        properties: &[
            ("docker_endpoint", TAKEN),
            ("hostname", TAKEN),
            ("user", TAKEN),
            ("memory", TAKEN),
            ("port_specs", TAKEN),
            ("privileged", TAKEN),
            ("tty", TAKEN),
            ("open_stdin", TAKEN),
            (
                "stdin_once",
                "the standard input of a service stays open after a client detaches",
            ),
            ("env", TAKEN),
            ("cmd", TAKEN),
            ("dns", TAKEN),
            ("image", TAKEN),
            ("volumes", TAKEN),
            ("volumes_from", TAKEN),
            ("port_bindings", TAKEN),
            ("links", TAKEN),
            ("name", TAKEN),
            ("restart_policy", TAKEN),
            ("cap_add", TAKEN),
            ("cap_drop", TAKEN),
            ("read_only", TAKEN),
            ("cpu_shares", TAKEN),
            ("devices", TAKEN),
            ("cpu_set", TAKEN),
        ],
    },
    HeatType {
        name: SERVER,
        properties: &[
            ("name", "Hoist names hosts after their group: GROUP-1, GROUP-2"),
            ("image", TAKEN),
            ("block_device_mapping", TAKEN),
            ("block_device_mapping_v2", TAKEN),
            ("flavor", TAKEN),
            (
                "flavor_update_policy",
                "`hoist up --replace-hosts` replaces hosts whose flavor has changed",
            ),
            (
                "image_update_policy",
                "`hoist up --replace-hosts` replaces hosts whose image has changed",
            ),
            ("key_name", TAKEN),
            ("admin_user", TAKEN),
            ("availability_zone", TAKEN),
            ("security_groups", TAKEN),
            ("networks", TAKEN),
            ("scheduler_hints", TAKEN),
            ("metadata", TAKEN),
            ("user_data_format", USER_DATA),
            ("user_data", TAKEN),
            ("reservation_id", CLOUD),
            ("config_drive", TAKEN),
            ("diskConfig", CLOUD),
            ("personality", "use `user_data` or `configs` of the services for files"),
            ("admin_pass", "Hoist logs in with an SSH key"),
            (
                "software_config_transport",
                "Hoist configures hosts over SSH, not through Heat",
            ),
            (
                "user_data_update_policy",
                "Hoist does not change the user data of an existing host",
            ),
            ("tags", "Hoist tags servers with the pool's name"),
            (
                "deployment_swift_data",
                "Hoist configures hosts over SSH, not through Heat",
            ),
        ],
    },
    HeatType {
        name: KEY_PAIR,
        properties: &[
            ("name", "without `keypair`, Hoist imports your public key"),
            ("public_key", "without `keypair`, Hoist imports your public key"),
            ("save_private_key", "Hoist does not generate a private key for you"),
            ("type", "Hoist imports your public key, which is an SSH key"),
            (
                "user",
                "Hoist imports the key for the OpenStack user that it logs in as",
            ),
        ],
    },
    HeatType {
        name: SERVER_GROUP,
        properties: &[("name", NAME), ("policies", TAKEN), ("rules", CLOUD)],
    },
    HeatType {
        name: NET,
        properties: &[
            ("name", TAKEN),
            ("value_specs", CLOUD),
            ("admin_state_up", CLOUD),
            (
                "tenant_id",
                "Hoist creates all resources in the OpenStack project that it logs in to",
            ),
            ("shared", "the network of a pool is not shared"),
            ("dhcp_agent_ids", CLOUD),
            ("port_security_enabled", "set `port_security` of the group"),
            ("qos_policy", CLOUD),
            ("dns_domain", CLOUD),
            ("availability_zone_hints", CLOUD),
            ("tags", "Hoist tags resources with the pool's name"),
        ],
    },
    HeatType {
        name: SUBNET,
        properties: &[
            ("network", TAKEN),
            ("network_id", TAKEN),
            ("subnetpool", "set the address range with `cidr`"),
            ("prefixlen", "set the address range with `cidr`"),
            ("cidr", TAKEN),
            ("value_specs", CLOUD),
            ("name", NAME),
            ("ip_version", "the version follows from `cidr`"),
            ("dns_nameservers", TAKEN),
            ("gateway_ip", "the gateway is the subnet's first address"),
            ("enable_dhcp", "hosts get their addresses by DHCP"),
            ("allocation_pools", CLOUD),
            (
                "tenant_id",
                "Hoist creates all resources in the OpenStack project that it logs in to",
            ),
            ("host_routes", CLOUD),
            (
                "ipv6_ra_mode",
                "hosts derive their addresses from the subnet's prefix (SLAAC)",
            ),
            (
                "ipv6_address_mode",
                "hosts derive their addresses from the subnet's prefix (SLAAC)",
            ),
            ("segment", CLOUD),
            ("tags", "Hoist tags resources with the pool's name"),
        ],
    },
    HeatType {
        name: ROUTER,
        properties: &[
            ("name", NAME),
            ("external_gateway_info", TAKEN),
            ("value_specs", CLOUD),
            ("admin_state_up", CLOUD),
            ("l3_agent_id", CLOUD),
            ("l3_agent_ids", CLOUD),
            ("distributed", CLOUD),
            ("ha", CLOUD),
            ("availability_zone_hints", CLOUD),
            ("tags", "Hoist tags resources with the pool's name"),
            (
                "tenant_id",
                "Hoist creates all resources in the OpenStack project that it logs in to",
            ),
        ],
    },
    HeatType {
        name: ROUTER_INTERFACE,
        properties: &[
            ("router", TAKEN),
            ("router_id", TAKEN),
            ("subnet", TAKEN),
            ("subnet_id", TAKEN),
            ("port", "Hoist connects the router to the subnet itself"),
            ("port_id", "Hoist connects the router to the subnet itself"),
        ],
    },
    HeatType {
        name: ROUTER_GATEWAY,
        properties: &[("router_id", TAKEN), ("network", TAKEN), ("network_id", TAKEN)],
    },
    HeatType {
        name: PORT,
        properties: &[
            ("name", NAME),
            ("network", TAKEN),
            ("network_id", TAKEN),
            ("fixed_ips", "hosts get their addresses from the subnet"),
            ("security_groups", TAKEN),
            ("replacement_policy", CLOUD),
            ("device_id", "Hoist attaches ports to its servers itself"),
            ("device_owner", "Hoist attaches ports to its servers itself"),
            ("dns_name", CLOUD),
            ("tags", "Hoist tags resources with the pool's name"),
            ("value_specs", CLOUD),
            ("admin_state_up", CLOUD),
            ("mac_address", CLOUD),
            ("allowed_address_pairs", CLOUD),
            ("binding:vnic_type", CLOUD),
            ("qos_policy", CLOUD),
            ("port_security_enabled", "set `port_security` of the group"),
            ("propagate_uplink_status", CLOUD),
            ("no_fixed_ips", "hosts require an address"),
        ],
    },
    HeatType {
        name: FLOATING_IP,
        properties: &[
            ("floating_network", TAKEN),
            ("floating_network_id", TAKEN),
            ("floating_subnet", CLOUD),
            ("value_specs", CLOUD),
            ("port_id", TAKEN),
            (
                "fixed_ip_address",
                "Hoist assigns the floating IP to the host's only address",
            ),
            ("floating_ip_address", "list it in `floating_ip.addresses` of the group"),
            ("dns_name", CLOUD),
            ("dns_domain", CLOUD),
        ],
    },
    HeatType {
        name: FLOATING_IP_ASSOCIATION,
        properties: &[
            ("floatingip_id", TAKEN),
            ("port_id", TAKEN),
            (
                "fixed_ip_address",
                "Hoist assigns the floating IP to the host's only address",
            ),
        ],
    },
    HeatType {
        name: "OS::Nova::FloatingIP",
        properties: &[("pool", TAKEN)],
    },
    HeatType {
        name: "OS::Nova::FloatingIPAssociation",
        properties: &[("server_id", TAKEN), ("floating_ip", TAKEN)],
    },
    HeatType {
        name: SECURITY_GROUP,
        properties: &[
            ("name", NAME),
            ("description", NAME),
            ("rules", TAKEN),
            ("stateful", CLOUD),
        ],
    },
    HeatType {
        name: SECURITY_GROUP_RULE,
        properties: &[
            ("security_group", TAKEN),
            ("description", NAME),
            ("direction", TAKEN),
            ("ethertype", TAKEN),
            ("port_range_min", TAKEN),
            ("port_range_max", TAKEN),
            ("protocol", TAKEN),
            ("remote_group", TAKEN),
            ("remote_ip_prefix", TAKEN),
        ],
    },
    HeatType {
        name: WAIT_CONDITION,
        properties: &[
            ("handle", TAKEN),
            ("timeout", TAKEN),
            ("count", "Hoist waits for every host of a group"),
        ],
    },
    HeatType {
        name: WAIT_CONDITION_HANDLE,
        properties: &[("signal_transport", "Hoist polls the hosts; they send no signals")],
    },
    HeatType {
        name: "AWS::CloudFormation::WaitCondition",
        properties: &[
            ("Handle", TAKEN),
            ("Timeout", TAKEN),
            ("Count", "Hoist waits for every host of a group"),
        ],
    },
    HeatType {
        name: "AWS::CloudFormation::WaitConditionHandle",
        properties: &[],
    },
    HeatType {
        name: SOFTWARE_CONFIG,
        properties: &[
            ("group", USER_DATA),
            ("config", TAKEN),
            ("options", USER_DATA),
            ("inputs", USER_DATA),
            ("outputs", USER_DATA),
        ],
    },
    HeatType {
        name: CLOUD_CONFIG,
        properties: &[("cloud_config", TAKEN)],
    },
    HeatType {
        name: MULTIPART_MIME,
        properties: &[("parts", TAKEN), ("group", USER_DATA)],
    },
    HeatType {
        name: RESOURCE_GROUP,
        properties: &[
            ("count", TAKEN),
            (
                "index_var",
                "the hosts of a group and the replicas of a service are identical",
            ),
            ("resource_def", TAKEN),
            (
                "removal_policies",
                "Hoist drains and removes the hosts with the highest numbers",
            ),
            (
                "removal_policies_mode",
                "Hoist drains and removes the hosts with the highest numbers",
            ),
        ],
    },
    HeatType {
        name: AUTO_SCALING_GROUP,
        properties: &[
            ("desired_capacity", TAKEN),
            (
                "min_size",
                "Hoist does not scale automatically; change `count` or `replicas`",
            ),
            (
                "max_size",
                "Hoist does not scale automatically; change `count` or `replicas`",
            ),
            (
                "cooldown",
                "Hoist does not scale automatically; change `count` or `replicas`",
            ),
            ("resource", TAKEN),
            ("rolling_updates", "Hoist replaces hosts one at a time"),
        ],
    },
    HeatType {
        name: RANDOM_STRING,
        properties: &[
            ("length", "a variable replaces the generated string"),
            ("sequence", "a variable replaces the generated string"),
            ("character_classes", "a variable replaces the generated string"),
            ("character_sequences", "a variable replaces the generated string"),
            ("salt", "a variable replaces the generated string"),
        ],
    },
    HeatType {
        name: VOLUME,
        properties: &[
            ("availability_zone", CLOUD),
            ("size", TAKEN),
            ("snapshot_id", "Hoist creates boot volumes from the image"),
            ("backup_id", "Hoist creates boot volumes from the image"),
            ("name", NAME),
            ("description", NAME),
            ("volume_type", TAKEN),
            ("metadata", CLOUD),
            ("imageRef", TAKEN),
            ("image", TAKEN),
            ("source_volid", "Hoist creates boot volumes from the image"),
            ("scheduler_hints", CLOUD),
            ("read_only", "Hoist attaches volumes writable"),
            ("multiattach", "Hoist attaches a volume to only one host"),
        ],
    },
    HeatType {
        name: VOLUME_ATTACHMENT,
        properties: &[
            ("instance_uuid", crate::heat::volumes::ATTACHMENT),
            ("volume_id", crate::heat::volumes::ATTACHMENT),
            ("mountpoint", crate::heat::volumes::ATTACHMENT),
        ],
    },
];

/// Returns whether a property contains a secret, which comments must not show.
pub(crate) fn is_secret(property: &str) -> bool {
    ["admin_pass", "password", "payload", "private_key", "secret_key"].contains(&property)
}

/// Used for all types that cannot be translated.
pub(crate) const OTHER: &HeatType = &HeatType {
    name: "",
    properties: &[],
};

/// Returns the entry of a type.
pub(crate) fn known(kind: &str) -> Option<&'static HeatType> {
    TYPES.iter().find(|known| known.name == kind)
}
