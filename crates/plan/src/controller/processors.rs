//! The constraints of the controller on the processors of its hosts. They depend on its image.

use hoist_engine::observation::ObservedService;

const KEY: &str = "node.platform.arch";

/// `machine` is the output of `uname -m`.
pub fn only(machine: &str) -> String {
    format!("{KEY}=={machine}")
}

pub fn except(machine: &str) -> String {
    format!("{KEY}!={machine}")
}

/// Returns those of a running controller.
pub fn constraints(running: &ObservedService) -> impl Iterator<Item = &String> {
    let placement = running.spec.task_template.iter().flat_map(|task| &task.placement);
    let all = placement.flat_map(|own| own.constraints.iter().flatten());
    all.filter(|own| own.starts_with(KEY))
}

/// Returns whether a running controller has no build for this processor.
pub(super) fn excludes(running: &ObservedService, machine: &str) -> bool {
    constraints(running).any(|own| *own == except(machine) || own.contains("==") && *own != only(machine))
}
