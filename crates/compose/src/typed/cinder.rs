//! Turns `driver: cinder` into what [engines and the cluster](crate::model::cinder) understand.

use crate::findings::Findings;
use crate::model::cinder::{self, CinderVolume};
use crate::model::{GroupProvider, MountKind, Project};
use crate::tree::Node;

/// Without OpenStack hosts, `cinder` is the name of a plugin like any other.
pub fn translate(project: &mut Project, tree: &Node, findings: &mut Findings) {
    let mut groups = project.hosts.values();
    if !groups.any(|group| matches!(group.provider, GroupProvider::Openstack(_))) {
        return;
    }
    for (key, volume) in &mut project.volumes {
        let node = tree.get("volumes").and_then(|all| all.get(key));
        let Some(node) = node.filter(|_| volume.driver.as_deref() == Some("cinder")) else {
            continue;
        };
        if !cinder::is_name(&volume.name) {
            let hint = "use letters, digits, `_`, `.` and `-`; `driver_opts.id` selects a volume with any name";
            let message = format!("`{}` cannot be the name of a Cinder volume", volume.name);
            findings.error_hint(message, &node.place, hint);
        }
        volume.cinder = Some(options(node, findings));
        volume.driver = Some("local".to_owned());
        let device = format!("{}{}", cinder::DEVICES, volume.name);
        volume.driver_opts = [("type".to_owned(), "ext4".to_owned()), ("device".to_owned(), device)].into();
        for service in project.services.values_mut() {
            let mut kinds = service.mounts.iter().map(|mount| &mount.kind);
            if kinds.any(|kind| matches!(kind, MountKind::Volume { volume: Some(own), .. } if own == key)) {
                service.deploy.constraints.push(cinder::constraint(&volume.name));
            }
        }
    }
}

fn options(volume: &Node, findings: &mut Findings) -> CinderVolume {
    let mut read = CinderVolume::default();
    for (key, entry) in volume.get("driver_opts").and_then(Node::as_map).into_iter().flatten() {
        let text = entry.value.scalar_text().unwrap_or_default();
        match key.as_str() {
            "size" => {
                read.size = text.parse::<u32>().ok().filter(|size| *size > 0).map(u64::from);
                if read.size.is_none() && !text.contains('$') {
                    let message = format!("`size` must be a whole number of GiB, such as `20`, not `{text}`");
                    findings.error(message, &entry.value.place);
                }
            }
            "type" => read.kind = Some(text).filter(|text| !text.is_empty()),
            "id" => read.id = Some(text).filter(|text| !text.is_empty()),
            _ => {
                let hint = "use `size`, `type` or `id`; for a plugin of that name, write `driver: cinder:latest`";
                findings.error_hint(format!("a Cinder volume has no option `{key}`"), &entry.key, hint);
            }
        }
    }
    read
}
