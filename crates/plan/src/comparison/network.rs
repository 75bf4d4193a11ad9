//! Compares networks. An engine cannot change a network, so each difference needs a new one.

use serde_json::json;

use super::attributes::{Attributes, FieldRule, entries, ignored, numbered_items, value};
use super::{Consequence, Difference};
use hoist_engine::{labels, models};

const RULES: &[FieldRule] = &[
    ignored("Name"),
    ignored("Scope"),
    ignored("Ingress"),
    ignored("ConfigOnly"),
    ignored("ConfigFrom"),
    value("Driver", "driver"),
    value("Internal", "internal"),
    value("Attachable", "attachable"),
    // Engines before API 1.48 do not report it, and always use IPv4.
    value("EnableIPv4", "enable_ipv4").or(&["true"]),
    value("EnableIPv6", "enable_ipv6"),
    value("IPAM.Driver", "ipam.driver").or(&["\"default\"", "\"\""]),
    ignored("IPAM.Options"),
    numbered_items("IPAM.Config", "ipam.config", POOL).assigned(),
    entries("Options", "driver_opts"),
    entries("Labels", "labels"),
];

const POOL: &[FieldRule] = &[
    value("Subnet", "subnet").assigned(),
    value("IPRange", "ip_range"),
    value("Gateway", "gateway").assigned(),
    entries("AuxiliaryAddresses", "aux_addresses"),
    ignored("Status"),
];

/// Returns the differences between an existing network and the one that the file asks for.
pub(crate) fn differences(
    existing: &models::NetworkCreateRequest,
    wanted: &models::NetworkCreateRequest,
) -> Vec<Difference> {
    let (mut old, new) = (read(existing), read(wanted));
    // An engine adds its `default-network-opts`. Only the hash tells them from options that the file
    // no longer has.
    let hash = |network: &models::NetworkCreateRequest| network.labels.as_ref()?.get(labels::CONFIG_HASH).cloned();
    let is_same_in_file = hash(existing).is_none_or(|found| Some(found) == hash(wanted));
    let is_overlay = wanted.driver.as_deref() == Some("overlay");
    let is_from_engine = |path: &str| match path.strip_prefix("driver_opts.") {
        // Docker Desktop repeats these fields as options.
        Some("com.docker.network.enable_ipv4" | "com.docker.network.enable_ipv6") => true,
        // They come from `x-pool`, which the hash does not cover.
        Some("encrypted" | "com.docker.network.driver.mtu") if is_overlay => false,
        Some(_) => is_same_in_file,
        None => is_same_in_file && path == "enable_ipv6",
    };
    old.retain(|path| new.value(path).is_some() || !is_from_engine(path));
    old.differences_to(&new, &|_| true)
}

fn read(network: &models::NetworkCreateRequest) -> Attributes {
    let mut network = network.clone();
    if let Some(labels) = network.labels.as_mut() {
        labels.retain(|label, _| !super::is_own_label(label));
    }
    if let Some(options) = network.options.as_mut() {
        // The cluster chooses these numbers.
        options.remove("com.docker.network.driver.overlay.vxlanid_list");
    }
    Attributes::of(&json!(network), RULES, Consequence::Recreated)
}
