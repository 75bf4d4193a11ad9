//! Gives modules and types the paths by which other programs know them. Hoist's own code uses the
//! paths of the definitions, and its tests use these.

/// Executes plans, and runs commands without printing.
pub mod deploy {
    pub use self::deployment::Deployment;
    pub use hoist_deploy::*;

    pub mod deployment {
        pub use hoist_deploy::StepContext as Deployment;
    }

    pub mod commands {
        pub use crate::commands::doctor::run as doctor;
        pub use crate::commands::drill::run as drill;
        pub use crate::commands::patch::run as patch_hosts;
        pub use crate::commands::save_file::{restoring as restore, saving as save};
        pub use crate::commands::survive::run as survive;
        pub use hoist_deploy::commands::*;
    }

    pub mod state {
        pub use crate::commands::save_file::file as backup_file;
        pub use hoist_deploy::state::*;
    }
}

/// Plans changes and judges pools, without side effects.
pub mod plan {
    pub use crate::commands::doctor::diagnosis;
    pub use crate::commands::survive::survival;
    pub use hoist_plan::*;

    pub mod drill {
        pub use crate::commands::drill::{schedule, twin, verdict};
    }

    pub mod operations {
        pub use crate::commands::patch::host_patches;
        pub use crate::commands::save_file::inventory as backup;
        pub use hoist_plan::operations::*;
    }
}

pub mod ui {
    pub use crate::commands::doctor::output as doctor;
    pub use crate::commands::drill::output as drill;
    pub use crate::commands::patch::output as host_patches;
    pub use crate::commands::save_file::output as backup;
    pub use crate::commands::survive::output as survival;
}
