//! Gives modules and types the paths by which other programs know them. Hoist's own code uses the
//! paths of the definitions, and its tests use these.

/// Executes plans, and runs commands without printing.
pub mod deploy {
    pub use hoist_deploy::StepContext as Deployment;
    pub use hoist_deploy::*;

    pub mod deployment {
        pub use hoist_deploy::StepContext as Deployment;
    }

    pub mod state {
        pub use hoist_deploy::commands::save_file::file as backup_file;
        pub use hoist_deploy::state::*;
    }
}

/// Plans changes and judges pools, without side effects.
pub mod plan {
    pub use hoist_deploy::commands::{doctor::diagnosis, survive::survival};
    pub use hoist_plan::*;

    pub mod drill {
        pub use hoist_deploy::commands::drill::{schedule, twin, verdict};
    }

    pub mod operations {
        pub use hoist_deploy::commands::{patch_hosts::host_patches, save_file::inventory as backup};
        pub use hoist_plan::operations::*;
    }
}
