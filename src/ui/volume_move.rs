//! Renders the steps of a volume move.

use hoist_plan::operations::volume_move::{Stage, VolumeMove};

/// Returns one line for each volume, and one for the services.
pub fn steps(planned: &VolumeMove) -> String {
    let to = &planned.to;
    let mut lines: Vec<String> = Vec::new();
    for moving_volume in &planned.volumes {
        let name = &moving_volume.name;
        lines.push(match &moving_volume.stage {
            Stage::Copy { from, discard: false } => format!("volume {name}: move from {from} to {to}"),
            Stage::Copy { from, discard: true } => {
                format!("volume {name}: move from {from} to {to}, and replace the copy of an earlier move")
            }
            Stage::Copied { from } => format!("volume {name}: already copied to {to}; delete the old copy on {from}"),
            Stage::Return { unfinished } => {
                format!("volume {name}: stays on {to}; delete the unfinished copy on {unfinished}")
            }
            Stage::OnTarget => format!("volume {name}: already on {to}"),
        });
    }
    lines.extend(
        planned
            .attached
            .iter()
            .map(|one| format!("volume {}: attach to {to}", one.name)),
    );
    if !planned.services.is_empty() && !planned.is_complete() {
        lines.push(format!("stopped during the move: {}", planned.services.join(", ")));
    }
    lines.iter().map(|line| format!("{line}\n")).collect()
}
