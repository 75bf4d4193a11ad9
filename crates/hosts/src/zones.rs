//! Spreads the hosts of groups over their lists of availability zones. Pure.

use indexmap::IndexMap;

use crate::{Host, HostDifference};
use hoist_compose::model::{GroupProvider, HostGroup, ZONE_LABEL};

/// Gives hosts and requests the label of their zone. A host keeps its zone while the file lists it.
/// Others get the zone with the fewest hosts of their group, and then of the pool.
pub fn assign(groups: &IndexMap<String, HostGroup>, existing: &[Host], difference: &mut HostDifference) {
    let zones_of = |group: &str| match groups.get(group).map(|group| &group.provider) {
        Some(GroupProvider::Openstack(settings)) => settings.zones.as_slice(),
        _ => &[],
    };
    let present = |name: &str| existing.iter().find(|host| host.name == name)?.labels.get(ZONE_LABEL);
    for host in difference
        .keep
        .iter_mut()
        .filter(|host| !zones_of(&host.group).is_empty())
    {
        host.labels
            .extend(present(&host.name).map(|zone| (ZONE_LABEL.to_owned(), zone.clone())));
    }
    let staying = existing.iter().filter(|host| !difference.remove.contains(host));
    let mut used: Vec<(String, &String)> = staying
        .filter_map(|host| Some((host.group.clone(), present(&host.name)?)))
        .collect();
    let replacing = difference
        .replace
        .iter_mut()
        .map(|replacement| &mut replacement.request);
    for request in difference.create.iter_mut().chain(replacing) {
        let zones = zones_of(&request.group);
        let kept = present(&request.name).filter(|zone| zones.contains(zone));
        let load = |zone: &&String| {
            let there = used.iter().filter(|(_, other)| other == zone);
            (
                there.clone().filter(|(group, _)| *group == request.group).count(),
                there.count(),
            )
        };
        if let Some(zone) = kept.or_else(|| zones.iter().min_by_key(load)) {
            request.labels.insert(ZONE_LABEL.to_owned(), zone.clone());
            used.extend(kept.is_none().then(|| (request.group.clone(), zone)));
        }
    }
}
