//! Gives modules and types the paths by which other programs know them. Hoist's own code uses the
//! paths of the definitions, and its tests use these.

/// Executes plans, and runs commands without printing.
pub mod deploy {
    pub use self::deployment::Deployment;
    pub use hoist_deploy::{
        DeployError, HostOptions, Operator, StepContext, StepError, data, error, event, hosts, operator, pipeline,
        session, step_context, steps, wait,
    };

    pub mod deployment {
        pub use hoist_deploy::StepContext as Deployment;
    }

    pub mod commands {
        pub use crate::commands::doctor::run as doctor;
        pub use crate::commands::drill::run as drill;
        pub use crate::commands::patch::run as patch_hosts;
        pub use crate::commands::save_file::{restoring as restore, saving as save};
        pub use crate::commands::survive::run as survive;
        pub use hoist_deploy::commands::{
            access, attach, attached_up, audit, backups, ci, contexts, cp, debug, down, events, history, host_images,
            in_service, inspect, jobs, lifecycle, logs, manage_hosts, monitor, move_volume, notify, one_off, overview,
            pki, plan_up, projects, ps, read_state, rebalance, recover, rolling_upgrade, run, selection,
            service_images, status, summary, to_glance, up, watch,
        };
    }

    pub mod state {
        pub use crate::commands::save_file::file as backup_file;
        pub use hoist_deploy::state::{
            audit, command_text, contents, digest_key, known_projects, lock, paused_for_save, revisions,
        };
    }
}

/// Plans changes and judges pools, without side effects.
pub mod plan {
    pub use crate::commands::doctor::diagnosis;
    pub use crate::commands::survive::survival;
    pub use hoist_plan::{
        Action, Consequence, ContainerPlan, ContainerReplacement, Difference, DownPlanOptions, INTERFACE_NAME, Intent,
        NetworkPlan, Note, ObjectKind, ObjectPlan, OneOff, Plan, PlanError, Readiness, Reason, ServicePlan, Situation,
        Step, UpOptions, UpdatePace, VolumePlan, backups, comparison, compose_labels, containers, controller, data,
        dependencies, digest, down, engine_releases, error, hook_command, ingress, jobs, left_running, order,
        placement, pre_start, preflight, problem, registry_mirror, replacement, resources, secret_folder, shell,
        standing_notes, swarm, up,
    };

    pub mod drill {
        pub use crate::commands::drill::{schedule, twin, verdict};
    }

    pub mod operations {
        pub use crate::commands::patch::host_patches;
        pub use crate::commands::save_file::inventory as backup;
        pub use hoist_plan::operations::{
            cloud_volumes, down, draining, host_updates, hosts, in_service, rebalance, revision, rolling, up,
            volume_move,
        };
    }
}

pub mod ui {
    pub use crate::commands::doctor::output as doctor;
    pub use crate::commands::drill::output as drill;
    pub use crate::commands::patch::output as host_patches;
    pub use crate::commands::save_file::output as backup;
    pub use crate::commands::survive::output as survival;
}
