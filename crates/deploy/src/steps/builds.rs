//! Builds the images of several services, base images first.

pub(crate) mod per_platform;

use std::sync::Arc;

use indexmap::IndexMap;

use super::execute;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::contents::Contents;
use crate::step_context::StepContext;
use hoist_compose::{Project, Service};
use hoist_engine::{Engine, EngineError, Engines, ImageName};
use hoist_plan::resources::images;
use hoist_plan::{Action, Plan, Reason, Step, order};

fn steps(project: &Project, services: &[&Service]) -> Vec<Step> {
    let names: Vec<&str> = services.iter().map(|service| service.name.as_str()).collect();
    let mut steps: IndexMap<ImageName, Step> = IndexMap::new();
    let ordered = order::reachable(project, &names, &images::possible_bases);
    // Additional contexts come first even if `depends_on` has the opposite order.
    let ordered: Vec<&str> = ordered.iter().map(|service| service.name.as_str()).collect();
    for service in order::reachable(project, &ordered, &images::context_services) {
        if !names.contains(&service.name.as_str()) {
            continue;
        }
        let bases = order::reachable(project, &[service.name.as_str()], &images::possible_bases);
        let after = bases
            .iter()
            .filter_map(|base| steps.get_index_of(&images::name(project, base)))
            .collect();
        let image = images::name(project, service);
        steps.entry(image.clone()).or_insert(Step {
            action: Action::BuildImage {
                image,
                service: service.name.clone(),
            },
            after,
            reason: Reason::default(),
        });
    }
    steps.into_values().collect()
}

/// Builds the images of these services, and returns their names.
pub(crate) async fn in_order(
    project: &Arc<Project>,
    operator: &Operator,
    builder: Option<&Engine>,
    services: &[&Service],
) -> Result<Vec<ImageName>, DeployError> {
    let steps = steps(project, services);
    let Some(Action::BuildImage { image, .. }) = steps.first().map(|step| &step.action) else {
        return Ok(Vec::new());
    };
    let Some(builder) = builder else {
        let source = match operator.local_engine() {
            Err(error) => error,
            Ok(engine) => match engine.ping().await {
                Err(error) => error,
                // The engine answers now, so the next run can build.
                Ok(()) => EngineError::Unreachable {
                    engine: engine.name.clone(),
                    endpoint: engine.endpoint().to_owned(),
                    source: "it did not answer when this command started".into(),
                },
            },
        };
        return Err(DeployError::NoBuilder {
            image: image.to_string(),
            source,
        });
    };
    let engines = Engines {
        manager: None,
        hosts: IndexMap::new(),
    };
    let contents = Arc::new(Contents::default());
    let context = StepContext::new(Arc::clone(project), operator, engines, Some(builder.clone()), contents);
    let plan = Plan {
        steps,
        ..Plan::default()
    };
    execute::execute(&plan, &context).await?;
    Ok(plan.images().into_iter().cloned().collect())
}
