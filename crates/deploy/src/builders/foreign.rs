//! Chooses who builds a foreign image: the operator's engine if it can, and else a host.

use std::collections::BTreeSet;

use super::{deployed, platform_of};
use hoist_compose::{Project, Service};
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError};
use hoist_plan::resources::builders::{self, Builder};
use hoist_plan::resources::platforms;

/// The platform that a new machine most likely has.
const USUAL: &str = "linux/amd64";

/// What the operator's engine can build.
pub(super) struct OwnEngine<'a> {
    pub foreign: Vec<&'a Service>,
    platform: String,
    runnable: BTreeSet<String>,
}

impl<'a> OwnEngine<'a> {
    /// Returns `None` if no image is foreign.
    pub async fn if_needed(
        project: &'a Project,
        engine: &Engine,
        nodes: &[ObservedNode],
    ) -> Result<Option<OwnEngine<'a>>, EngineError> {
        let platform = platform_of(engine).await?;
        let foreign = services(project, nodes, &platform);
        if foreign.is_empty() {
            return Ok(None);
        }
        let runnable = engine.build_platforms().await?;
        Ok(Some(OwnEngine {
            foreign,
            platform,
            runnable,
        }))
    }

    /// Returns the builder for a platform, and the reason for the operator.
    pub fn choose(&self, project: &Project, platform: &str) -> (Builder<'static>, String) {
        let (own, wanted) = (&self.platform, platforms::without_variant(platform));
        let need = match project.default_platform.as_deref() == Some(platform) {
            true => "`DOCKER_DEFAULT_PLATFORM` names that platform",
            false => "a host has that platform",
        };
        if wanted == *own {
            (Builder::Local, format!("{need}, and so has this machine"))
        } else if self.runnable.contains(&wanted) {
            (
                Builder::Local,
                format!("{need}, and this machine ({own}) can emulate it"),
            )
        } else {
            (
                Builder::Pool,
                format!("{need}, and this machine ({own}) has no emulator for it"),
            )
        }
    }
}

fn services<'a>(project: &'a Project, nodes: &[ObservedNode], own: &str) -> Vec<&'a Service> {
    let built = deployed::built_here(project);
    Vec::from_iter(built.filter(|service| builders::is_foreign(project, service, nodes, own)))
}

/// Returns whether an image is foreign, or likely to be so once the missing hosts exist.
pub(crate) async fn is_expected(
    project: &Project,
    here: &Engine,
    nodes: &[ObservedNode],
    lacks_hosts: bool,
) -> Result<bool, EngineError> {
    if deployed::built_here(project).next().is_none() {
        return Ok(false);
    }
    let own = platform_of(here).await?;
    Ok(own != USUAL && lacks_hosts || !services(project, nodes, &own).is_empty())
}
