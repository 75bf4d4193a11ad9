//! Lets containers with the label `simulation.markers` show on which data they start.
//!
//! At each start, such a container reads the file `marker` in each mount, and writes a new number
//! to it if it may. So a copy that is out of date differs from the right one, as an empty one does.

use serde_json::Value;

use super::files::StoredFile;
use crate::fields::Fields;
use crate::state::{State, USUAL_PATHS};

/// One mount of a container that has started.
#[derive(Debug, Clone)]
pub struct MarkerRead {
    /// The name of a Swarm service, or `PROJECT_SERVICE`.
    pub service: String,
    /// The host of the container.
    pub host: String,
    /// The arguments of its entrypoint.
    pub arguments: Vec<String>,
    /// The path in the container.
    pub target: String,
    /// `None` if the mount had no marker.
    pub found: Option<u64>,
    /// `None` if the mount is read-only.
    pub written: Option<u64>,
}

impl State {
    /// Returns what all containers have read so far, in order.
    pub fn marker_reads(&self) -> &[MarkerRead] {
        &self.measurements.marker_reads
    }

    pub(super) fn use_markers(&mut self, host: usize, id: &str) {
        let container = &self.hosts[host].containers[id];
        if container.config["Labels"].get("simulation.markers").is_none() {
            return;
        }
        let service = container.service.clone();
        let arguments = Vec::from_iter(container.config.texts("Cmd").map(str::to_owned));
        for mount in container.mounts.clone() {
            let target = mount.text("Destination").to_owned();
            let path = format!("{target}/marker");
            let (files, inside) = self.files_at(host, id, &path);
            let found = files.get(&inside).and_then(StoredFile::number);
            let written = mount.flag("RW").then_some(self.marker_reads().len() as u64);
            if let Some(number) = written {
                self.write_file(host, id, &path, StoredFile::with_text(&number.to_string()));
            }
            self.measurements.marker_reads.push(MarkerRead {
                service: service.clone(),
                host: self.hosts.keys().nth(host).cloned().unwrap_or_default(),
                arguments: arguments.clone(),
                target,
                found,
                written,
            });
        }
    }

    /// Gives a running host an empty disk: its engine is in no cluster, and has no containers,
    /// volumes or files.
    ///
    /// # Panics
    ///
    /// There is no such host, or its engine does not run.
    pub fn erase_host(&mut self, host: &str) {
        for id in Vec::from_iter(self.hosts[host].containers.keys().cloned()) {
            let removed = self.send(host, "DELETE", &format!("/containers/{id}?force=1"), &Value::Null);
            assert!(removed.err().is_none_or(|refusal| refusal.status == 404));
        }
        let _may_be_no_member = self.send(host, "POST", "/swarm/leave?force=1", &Value::Null);
        let host = &mut self.hosts[host];
        host.volumes.clear();
        host.files.clear();
        host.paths = USUAL_PATHS.map(str::to_owned).into();
    }
}
