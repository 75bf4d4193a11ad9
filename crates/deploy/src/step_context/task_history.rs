//! Remembers when the lists of a command first showed each task in each stage.

use std::collections::BTreeMap;

use tokio::time::Instant;

use hoist_engine::observation::{ObservedTask, TaskState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It gets a host, its image and a container.
    Preparing,
    /// Its container starts, and is not healthy yet.
    Starting,
    Running,
    Stopping,
    Ended,
}

/// A task as it was at the last change of its stage.
#[derive(Clone)]
pub(crate) struct TaskHistory {
    pub task: ObservedTask,
    stages: Vec<(Stage, Instant)>,
}

/// Adds a list to the histories, by task id.
pub(super) fn note(all: &mut BTreeMap<String, TaskHistory>, tasks: &[ObservedTask], at: Instant) {
    for task in tasks {
        let stage = match task.state {
            _ if !task.may_run() => Stage::Ended,
            _ if task.is_stopping() => Stage::Stopping,
            TaskState::Running => Stage::Running,
            TaskState::Starting => Stage::Starting,
            _ => Stage::Preparing,
        };
        let before = all.get(&task.id).map_or(&[][..], |own| &own.stages);
        if before.last().map_or(Stage::Ended, |(last, _)| *last) != stage {
            let stages = [before, &[(stage, at)]].concat();
            all.insert(
                task.id.clone(),
                TaskHistory {
                    task: task.clone(),
                    stages,
                },
            );
        }
    }
    // The cluster forgets the tasks of removed services and replicas as soon as they end.
    for own in all.values_mut() {
        if matches!(own.stages.last(), Some((Stage::Stopping, _))) && tasks.iter().all(|task| task.id != own.task.id) {
            own.stages.push((Stage::Ended, at));
        }
    }
}

impl TaskHistory {
    /// Returns the beginning of a stage, and its end if that was seen.
    pub(crate) fn span(&self, stage: Stage) -> Option<(Instant, Option<Instant>)> {
        let mut from = self
            .stages
            .iter()
            .skip_while(|(own, _)| *own != stage)
            .map(|(_, at)| *at);
        Some((from.next()?, from.next()))
    }
}
