//! Renders how many addresses the networks of a cluster have left after a plan.

use serde_json::{Value, json};

use crate::ui::{plural, style, text};
use hoist_compose::model::Cidr;
use hoist_plan::Plan;

fn names(subnets: &[Cidr]) -> Vec<String> {
    subnets.iter().map(Cidr::to_string).collect()
}

/// Returns one line for each network, and one for the cluster's address range.
pub(super) fn text(plan: &Plan) -> String {
    let networks = plan.addresses.iter().map(|network| {
        let mut about = names(&network.subnets);
        if network.during_updates > 0 {
            about.push(format!("{} more during updates", network.during_updates));
        }
        let counts = format!("{} used, {} left", network.used, network.left);
        (network.network.clone(), counts, about.join(", "))
    });
    let range = plan.range.iter().map(|range| {
        let counts = format!("{} used, {} left", plural::count(range.used, "subnet"), range.left);
        (names(&range.ranges).join(", "), counts, format!("/{} each", range.size))
    });
    let rows: Vec<(String, String, String)> = networks.chain(range).collect();
    let Some(width) = rows.iter().map(|(name, ..)| text::width(name)).max() else {
        return String::new();
    };
    let mut rendered = format!("{}\n", style::paint(style::BOLD, "addresses"));
    for (name, counts, about) in rows {
        rendered.push_str(&format!("    {}  {counts}", text::pad(&name, width)));
        if !about.is_empty() {
            rendered.push_str(&format!(" {}", style::paint(style::DIM, &format!("({about})"))));
        }
        rendered.push('\n');
    }
    rendered + "\n"
}

/// Adds the fields `addresses` and `address_range` to the JSON of a plan for a cluster.
pub(super) fn add_json(plan: &Plan, object: &mut Value) {
    if !plan.addresses.is_empty() {
        let networks = plan.addresses.iter().map(|network| {
            json!({
                "network": network.network, "subnets": names(&network.subnets), "used": network.used,
                "during_updates": network.during_updates, "left": network.left,
            })
        });
        object["addresses"] = networks.collect();
    }
    if let Some(range) = &plan.range {
        object["address_range"] =
            json!({"ranges": names(&range.ranges), "size": range.size, "used": range.used, "left": range.left});
    }
}
