//! The version and system information of an engine.

use serde_json::json;

use super::State;
use super::containers::PROCESSORS;
use crate::call::{ApiResult, SimulatedResponse};

/// Memory of each host in bytes.
pub(super) const MEMORY: i64 = 8 << 30;

impl State {
    pub(super) fn version(&self, host: usize) -> ApiResult {
        let api = self.hosts[host].api;
        SimulatedResponse::ok(json!({
            "Version": api.engine(), "ApiVersion": api.to_string(), "MinAPIVersion": "1.12", "Os": "linux",
            "Arch": "amd64", "KernelVersion": "6.1.0", "GitCommit": "", "GoVersion": "", "BuildTime": "",
            "Platform": {"Name": ""}, "Components": [],
        }))
    }

    pub(super) fn info(&self, host: usize) -> ApiResult {
        let own = &self.hosts[host];
        let running = own.containers.values().filter(|container| container.is_running());
        let (driver, status) = if own.has_containerd_store {
            ("overlayfs", ["driver-type", "io.containerd.snapshotter.v1"])
        } else {
            ("overlay2", ["Backing Filesystem", "extfs"])
        };
        SimulatedResponse::ok(json!({
            "ID": format!("engine-{host}"), "Name": self.hosts.get_index(host).map(|(name, _)| name),
            "Containers": own.containers.len(), "ContainersRunning": running.count(), "Images": own.images.len(),
            "Driver": driver, "DriverStatus": [status], "NCPU": PROCESSORS, "MemTotal": MEMORY, "OSType": "linux",
            "Architecture": own.architecture, "OperatingSystem": "Debian GNU/Linux 12 (bookworm)",
            "KernelVersion": "6.1.0", "ServerVersion": own.api.engine(), "CgroupVersion": "1",
            "CgroupDriver": "cgroupfs", "DefaultRuntime": "runc", "LoggingDriver": "json-file",
            "SecurityOptions": ["name=seccomp,profile=default"], "Swarm": self.membership(host),
            "SystemTime": self.clock(host).to_string(),
        }))
    }
}
