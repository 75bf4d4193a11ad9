//! Checks that the filter of the hosts passes on all that `status` needs.

use hoist_test_support::{Project, json};

/// The value of `HOIST_CREDENTIALS`.
pub struct Viewer(String);

impl Viewer {
    pub fn of(project: &Project) -> Viewer {
        Viewer(project.hoist(&["viewer", "create", "ann"]))
    }

    /// Compares `status` with that of the operator. It must have this text.
    #[track_caller]
    pub fn sees(&self, project: &Project, text: &str) {
        let words = ["status", "--format", "json"];
        let own = project.run_with(&[("HOIST_CREDENTIALS", &self.0)], &words);
        assert!(own.stdout.contains(text), "{own}");
        let [own, whole] = [own, project.run(&words)].map(|one| (one.code, json(&one.stdout)));
        assert_eq!((own.0, &own.1["backups"]), (whole.0, &whole.1["backups"]));
    }
}
