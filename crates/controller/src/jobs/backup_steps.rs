//! Orders the steps that save data, and decides what follows from the end of each. Pure.

#[cfg(test)]
mod tests;

use hoist_engine::backups;
use hoist_engine::jobs::{BackupDefinition, DataCopy, JobState, Moment, Step};

/// An option that no volume can have. An engine creates each missing volume that a task mounts, and
/// reads the options only then.
pub(super) const MUST_EXIST: &str = "hoist-must-exist";
/// What an engine says instead about a path.
const MISSING_PATH: &str = "bind source path does not exist";

const WAYS_OUT: &str = "give its service a `dump` and a `load`, or set `x-backup.pause: false`";

/// Returns the steps that save data as it is while restic reads it.
pub(super) fn live(copy: DataCopy) -> Vec<Step> {
    let has_dump = copy.dump.is_some();
    let save = Step {
        copy: Some(copy),
        ..Step::default()
    };
    let dump = has_dump.then(|| Step {
        dumps: true,
        ..save.clone()
    });
    dump.into_iter().chain([save]).collect()
}

/// Adds the steps that save data of one host as it is at one moment.
pub(super) fn add_moment(steps: &mut Vec<Step>, mut copies: Vec<DataCopy>, attempt: u32) {
    copies.sort_by_key(|copy| copy.dump.is_none());
    let mut added: Vec<Step> = copies.iter().cloned().flat_map(live).collect();
    // A dump may also write to the volume. The scratch volume holds only one, so further ones come later.
    let position = usize::from(added.first().is_some_and(|step| step.dumps));
    let capture = Step {
        captures: copies,
        ..Step::default()
    };
    added.insert(position, capture);
    let moment = Some(Moment {
        capture: steps.len() + position,
        attempt,
    });
    steps.extend(added.into_iter().map(|step| Step { moment, ..step }));
}

/// Draws the consequences of a step that has ended: it explains its error, and may end or add other steps.
pub(super) fn conclude(steps: &mut Vec<Step>, index: usize, backup: &BackupDefinition, state: &JobState) {
    let step = steps[index].clone();
    let Some(error) = &step.error else { return };
    if step.dumps {
        // Without its dump, a snapshot would take the place of a good one.
        if let Some(save) = steps[index + 1..].iter_mut().find(|later| later.copy == step.copy) {
            save.has_ended = true;
        }
        return name_full_disk(&mut steps[index]);
    }
    if let Some(moment) = step.moment {
        if step.exit_code == Some(backups::CHANGED) && moment.attempt < backups::ATTEMPTS {
            (steps[index].copy, steps[index].error) = (None, None);
            cancel(steps, moment);
            let copies = steps[moment.capture].captures.clone();
            return add_moment(steps, copies, moment.attempt + 1);
        }
        if index == moment.capture {
            return after_failed_capture(steps, moment, error, backup, state);
        }
    }
    explain(&mut steps[index], backup, state);
}

/// Ends the remaining steps of a moment without a result. Returns those that would have saved data, by position.
fn cancel(steps: &mut [Step], moment: Moment) -> Vec<(usize, DataCopy)> {
    let mut unsaved = Vec::new();
    for (index, step) in steps.iter_mut().enumerate() {
        if step.moment == Some(moment) && !step.has_ended {
            step.has_ended = true;
            if let Some(copy) = step.copy.take()
                && !step.dumps
            {
                unsaved.push((index, copy));
            }
        }
    }
    unsaved
}

/// Gives the error to the volumes. One that is missing does not keep the others from being saved.
fn after_failed_capture(
    steps: &mut Vec<Step>,
    moment: Moment,
    error: &str,
    backup: &BackupDefinition,
    state: &JobState,
) {
    let unsaved = cancel(steps, moment);
    let capture = &mut steps[moment.capture];
    capture.error = None;
    let named = capture.captures.iter().filter(|copy| error.contains(&copy.name));
    let missing = match named.max_by_key(|copy| copy.name.len()) {
        Some(copy) if is_missing(error) => Some(copy.name.clone()),
        _ => None,
    };
    let error = match capture.exit_code {
        Some(backups::CHANGED) => format!("something that Hoist cannot pause on its host writes to it; {WAYS_OUT}"),
        Some(backups::PAUSE_TOO_LONG) => format!(
            "its changes cannot be copied within a pause of {} s; {WAYS_OUT}",
            backups::PAUSE_LIMIT.as_secs()
        ),
        _ => error.to_owned(),
    };
    // An alert shows the log of the step that has the error.
    let (task, exit_code) = (capture.task.clone(), capture.exit_code);
    let mut others = Vec::new();
    for (index, copy) in unsaved {
        if missing.as_ref().is_some_and(|name| *name != copy.name) {
            others.push(copy);
            continue;
        }
        steps[index] = Step {
            copy: Some(copy),
            error: Some(error.clone()),
            task: task.clone(),
            exit_code,
            ..steps[index].clone()
        };
        if missing.is_some() {
            explain(&mut steps[index], backup, state);
        } else {
            name_full_disk(&mut steps[index]);
        }
    }
    if !others.is_empty() {
        add_moment(steps, others, moment.attempt);
    }
}

/// Replaces the error of a step that has filled the disk of its host, or could not start on a full one.
fn name_full_disk(step: &mut Step) {
    let cannot_start = step
        .error
        .as_ref()
        .is_some_and(|error| error.contains("no space left on device"));
    if let Some(copy) = &step.copy
        && (cannot_start || step.exit_code == Some(backups::DISK_FULL))
    {
        step.error = Some(format!("the disk of host `{}` is full; free space there", copy.host));
    }
}

fn is_missing(error: &str) -> bool {
    error.contains(MUST_EXIST) || error.contains(MISSING_PATH)
}

/// Replaces the error of a step that saves data with what it means for a backup.
fn explain(step: &mut Step, backup: &BackupDefinition, state: &JobState) {
    name_full_disk(step);
    let (Some(copy), Some(error)) = (&step.copy, &step.error) else {
        return;
    };
    if step.exit_code.and_then(backups::warning).is_some() {
        step.error = None;
    } else if step.exit_code == Some(backups::NO_REPOSITORY) {
        step.error = Some(format!("the repository does not exist; {}", backups::REPOSITORY_HINT));
    } else if step.exit_code == Some(backups::CHANGED) {
        let reason = "it changes while it is read, and its host has no space for a copy";
        step.error = Some(format!("{reason}; free some, {WAYS_OUT}"));
    } else if is_missing(error) {
        if backup.sources.contains_key(&copy.name) && state.saved.contains_key(&copy.key) {
            step.error = Some(format!("it no longer exists on host `{}`", copy.host));
        } else {
            // It has left the file, or no replica has created it yet, as with a job before its first run.
            (step.copy, step.error) = (None, None);
        }
    }
}
