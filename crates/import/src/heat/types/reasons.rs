//! Explains why a resource type or an attribute of a resource has no equivalent.

use super::{EXISTS, NO_METADATA};

/// Returns the reason why an attribute outside of a resource's `properties` has no equivalent.
pub(crate) fn why_no_attribute(key: &str) -> &'static str {
    match key {
        "metadata" | "Metadata" => NO_METADATA,
        "deletion_policy" | "DeletionPolicy" => "Hoist deletes volumes only with `hoist down -v`",
        "external_id" => EXISTS,
        "update_policy" | "UpdatePolicy" => "`deploy.update_config` of a service configures its updates",
        _ => "it describes the resource",
    }
}

/// Returns the reason why a resource type has no equivalent, or the alternative in Hoist.
pub(crate) fn why_no_counterpart(kind: &str) -> &'static str {
    const BALANCING: [&str; 7] = [
        "OS::Octavia::",
        "OS::Neutron::LBaaS::",
        "OS::Neutron::Pool",
        "OS::Neutron::LoadBalancer",
        "OS::Neutron::HealthMonitor",
        "AWS::ElasticLoadBalancing::",
        "OS::Neutron::VIP",
    ];
    const AGENT: [&str; 5] = [
        "OS::Heat::Software",
        "OS::Heat::Structured",
        "OS::Heat::SwiftSignal",
        "AWS::CloudFormation::Init",
        "OS::Heat::DeployedServer",
    ];
    const SCALING: [&str; 9] = [
        "OS::Aodh::",
        "OS::Ceilometer::",
        "OS::Heat::CWLiteAlarm",
        "OS::Metering::",
        "AWS::CloudWatch::",
        "OS::Heat::Scal",
        "OS::Heat::HARestarter",
        "AWS::AutoScaling::",
        "OS::Senlin::",
    ];
    let begins = |known: &[&str]| known.iter().any(|begin| kind.starts_with(begin));
    if begins(&BALANCING) {
        "use `x-ingress` of the services; Hoist balances the load between their replicas"
    } else if begins(&["OS::Designate::Record"]) {
        "`x-pool.dns` keeps the records of routes"
    } else if begins(&AGENT) {
        "only Heat's agent uses it; add it to the `user_data` file, or convert it to a service"
    } else if begins(&SCALING) {
        "Hoist does not scale automatically; change `count` or `replicas`"
    } else {
        "Hoist does not create it"
    }
}
