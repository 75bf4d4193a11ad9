//! Defines `--on`, which chooses the engine that builds images.

use std::sync::Arc;

use clap::Args;

use hoist_compose::Project;

/// Where images are built.
#[derive(Debug, Args)]
pub struct BuilderOption {
    /// Build on `local`, a host, a group, the pool or a Docker context; overrides `x-build.on`
    #[arg(long, value_name = "BUILDER", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    on: Option<String>,
}

impl BuilderOption {
    /// Returns the project with this builder for all services.
    pub fn apply(&self, mut project: Arc<Project>) -> Arc<Project> {
        if self.on.is_some() {
            for service in Arc::make_mut(&mut project).services.values_mut() {
                service.build_on.clone_from(&self.on);
            }
        }
        project
    }
}
