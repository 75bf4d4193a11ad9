//! Provides one pool of three hosts for many tests.
//!
//! While you work on a test, `PARTS=exec,logs` runs only these parts, and `KEEP_POOL=FOLDER` keeps
//! the pool `kept` for the next run, with its state in that folder.

use std::ops::{Deref, DerefMut};
use std::path::Path;

use hoist_test_support::{Project, run_parts};

/// A test that needs the pool, with its name.
pub type Part = hoist_test_support::Part<Pool>;

/// The hosts `lab-1`, `lab-2` and `lab-3`.
pub struct Pool(Project);

/// A project on the pool. It is removed when it is dropped.
pub struct PoolProject(Project);

/// Boots the pool and runs all parts, also after one has failed.
pub fn run(parts: &[Part]) {
    let owner = Project::new(crate::shared::one_engine::HOIST, "everyday");
    let pool = Pool(match std::env::var("KEEP_POOL") {
        Ok(folder) => owner.on_pool("kept", Path::new(&folder)),
        Err(_) => owner.removed_at_end(),
    });
    if pool.0.hosts().is_empty() {
        pool.0.compose(&hosts_part(&pool.0));
        pool.0.hoist(&["hosts", "up"]);
    }
    run_parts(&pool, parts);
}

fn hosts_part(project: &Project) -> String {
    let name = project.pool();
    format!("x-hosts: {{lab: {{count: 3, local: {{image: hoist-test-host}}}}}}\nx-pool: {{name: {name}}}\n")
}

impl Pool {
    /// Creates a project whose Compose file has this text and the hosts of the pool.
    pub fn project(&self, test: &str, compose: &str) -> PoolProject {
        let project = PoolProject(crate::shared::one_engine::project(test, "").on_pool(self.0.pool(), self.0.state()));
        project.compose(compose);
        project
    }
}

impl PoolProject {
    /// Writes the Compose file, with the hosts of the pool.
    pub fn compose(&self, text: &str) {
        self.0.compose(&(hosts_part(&self.0) + text));
    }
}

impl Deref for PoolProject {
    type Target = Project;

    fn deref(&self) -> &Project {
        &self.0
    }
}

impl DerefMut for PoolProject {
    fn deref_mut(&mut self) -> &mut Project {
        &mut self.0
    }
}

impl Drop for PoolProject {
    fn drop(&mut self) {
        let removed = self.run(&["down", "--volumes", "--remove-orphans"]);
        if !std::thread::panicking() {
            removed.succeeds();
        }
    }
}
