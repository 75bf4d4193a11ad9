//! Converts answers to those of engine 29, where more differs than the fields of `schema`.

use serde_json::{Value, json};

use super::{SimulatedHost, State};
use crate::call::Refusal;
use crate::fields::Fields;
use crate::version::ApiVersion;

/// Parts of the messages of older engines, each with its successor.
const WORDS: [(&str, &str); 7] = [
    ("Cannot kill container", "cannot kill container"),
    ("Could not add service state", "could not add service state"),
    ("to cluster on rename", "to cluster on UpdateDNSNames"),
    ("Invalid network mode", "invalid network mode"),
    ("Pool overlaps", "invalid pool request: Pool overlaps"),
    (
        "driver failed programming",
        "failed to set up container networking: driver failed programming",
    ),
    ("invalid restart policy '", "invalid restart policy: unknown policy '"),
];

impl SimulatedHost {
    pub(super) fn is_29(&self) -> bool {
        self.api >= ApiVersion::V1_52
    }

    pub(super) fn reworded(&self, mut refusal: Refusal) -> Refusal {
        if self.is_29() {
            refusal.message = reworded(&refusal.message);
        }
        refusal
    }

    /// Returns the error of a task whose image cannot be pulled. Older engines only log the refusal,
    /// and then fail to create the container. No engine pulls an id.
    pub(super) fn failed_pull_of_task(&self, image: &str, refusal: &Refusal) -> Refusal {
        if !self.is_29() || image.starts_with("sha256:") {
            return State::no_image(image);
        }
        Refusal::failed(match self.has_containerd_store {
            true => format!("failed to resolve reference \"{image}\": {}", refusal.message),
            false => format!("Get \"https://registry.invalid/v2/\": {}", refusal.message),
        })
    }

    /// Converts the details or the summary of a container.
    pub(super) fn container_report(&self, mut report: Value) -> Value {
        if !self.is_29() {
            return report;
        }
        if report["HostConfig"]["NetworkMode"] == "default" {
            report["HostConfig"]["NetworkMode"] = json!("bridge");
        }
        let is_summary = report.get("Names").is_some();
        if self.has_containerd_store {
            let digest = &report[if is_summary { "ImageID" } else { "Image" }];
            let platform = json!({"architecture": "amd64", "os": "linux"});
            report["ImageManifestDescriptor"] = json!({"digest": digest, "platform": platform});
        }
        if is_summary {
            let status = report.text("Status");
            let health = ["unhealthy", "healthy", "starting"]
                .into_iter()
                .find(|word| status.contains(word));
            let failures = if health == Some("unhealthy") { 3 } else { 0 };
            report["Health"] = json!({"Status": health.unwrap_or("none"), "FailingStreak": failures});
            return report;
        }
        let settings = &mut report["HostConfig"];
        if settings.lacks("PortBindings") {
            settings["PortBindings"] = json!({});
        }
        if settings["RestartPolicy"].lacks("Name") {
            settings["RestartPolicy"]["Name"] = json!("no");
        }
        if settings.lacks("Runtime") {
            settings["Runtime"] = json!("runc");
        }
        report["State"]["Error"] = json!(reworded(report["State"].text("Error")));
        if self.has_containerd_store {
            report["GraphDriver"] = Value::Null;
            report["Storage"] = json!({"RootFS": {"Snapshot": {"Name": "overlayfs"}}});
        }
        report
    }
}

fn reworded(message: &str) -> String {
    let mut text = WORDS
        .iter()
        .fold(message.to_owned(), |text, (old, new)| text.replace(old, new));
    if text.contains("unknown policy") {
        text += "; use one of 'no', 'always', 'on-failure', or 'unless-stopped'";
    }
    if text.ends_with(" is not running") {
        text = text.replace("Container ", "container ");
    }
    text
}
