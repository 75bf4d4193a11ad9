//! Tests where the controller may run if `lab-3` is arm64. The simulated registry has only `linux/amd64`.

use std::sync::Arc;

use hoist::plan::UpOptions;
use hoist::plan::controller::processors;

use super::{Lab, deployed};
use crate::deploy::load_as;
use crate::seeds::commands::Ending;

const JOB: &str = "jobs: {tick: {image: tools, command: ['true'], triggers: {schedule: '* * * * *'},
  deploy: {placement: {constraints: [node.hostname == lab-1]}}}}";

impl Lab {
    /// Adds the start of an ELF file, as the command of the hint would add a build.
    fn add_build(&self, machine: &str, number: u8) {
        let folder = (self.session.state.path()).join(concat!("controllers/", env!("CARGO_PKG_VERSION")));
        std::fs::create_dir_all(&folder).unwrap();
        let header = [&b"\x7fELF"[..], &[0; 14], &[number], &[0; 45]].concat();
        std::fs::write(folder.join(format!("hoist-controller-{machine}")), header).unwrap();
    }

    /// Runs `up`, and returns the controller's constraints on processors.
    async fn constraints_after_up(&mut self) -> Vec<String> {
        assert_eq!(self.up(UpOptions::default()).await, Ending::Succeeded);
        let read = self.connected(async |engine| engine.service("hoist-controller").await.unwrap().unwrap());
        processors::constraints(&read.await.unwrap()).cloned().collect()
    }
}

#[test]
fn controller_may_run_on_each_manager_that_it_has_a_build_for() {
    deployed(1, "", "", async |lab| {
        lab.world.pool.with(|state| state.set_architecture("lab-3", "aarch64"));
        lab.write("", JOB);
        assert_eq!(lab.constraints_after_up().await, ["node.platform.arch!=aarch64"]);

        lab.project = Arc::new(load_as("shop", &format!("{}\n{JOB}", lab.session.file(None))));
        lab.add_build("x86_64", 62);
        assert_eq!(lab.constraints_after_up().await, ["node.platform.arch==x86_64"]);
        let warnings = lab.session.warnings.join("\n");
        assert!(warnings.contains("docker build --platform linux/arm64"), "{warnings}");

        lab.add_build("aarch64", 183);
        assert_eq!(lab.constraints_after_up().await, [""; 0]);
        assert_eq!(lab.session.warnings, [""; 0]);
        let builds = lab.world.pool.with(|state| {
            ["lab-1", "lab-2", "lab-3"].map(|host| {
                let images = state
                    .send(host, "GET", "/images/json", &serde_json::Value::Null)
                    .unwrap();
                let mut tags = images
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|image| image["RepoTags"].to_string());
                tags.find(|tags| tags.contains("/hoist-controller:latest-")).unwrap()
            })
        });
        assert!(builds[0] == builds[1] && builds[0] != builds[2], "{builds:?}");
    });
}
