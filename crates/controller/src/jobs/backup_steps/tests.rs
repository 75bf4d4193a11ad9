use hoist_engine::backups::{CHANGED, DISK_FULL, PAUSE_TOO_LONG};
use hoist_engine::jobs::{BackupDefinition, DataCopy, Dump, JobState, Run, Step, exit_text};

use super::{add_moment, conclude};

const WAL_IS_MISSING: &str = r#"create shop_rows_wal: invalid option: "hoist-must-exist""#;

/// Runs the moment of `rows`, which has a dump, and `rows_wal`. Both were saved before. The steps with these names
/// fail, in this order. Returns the steps that ran, and the error of the run.
fn run(in_file: &[&str], failures: &[(&str, Result<i64, &str>)]) -> (String, String) {
    let copy = |key: &str| DataCopy {
        key: key.to_owned(),
        name: format!("shop_{key}"),
        host: "lab-3".to_owned(),
        dump: (key == "rows").then(Dump::default),
        ..DataCopy::default()
    };
    let backup = BackupDefinition {
        sources: in_file.iter().map(|&key| (copy(key).name, key.to_owned())).collect(),
        ..BackupDefinition::default()
    };
    let state = JobState {
        saved: [("rows".to_owned(), 1), ("rows_wal".to_owned(), 1)].into(),
        ..JobState::default()
    };
    let mut steps = vec![];
    add_moment(&mut steps, vec![copy("rows_wal"), copy("rows")], 1);
    let mut failures = failures.iter().peekable();
    let mut names = Vec::new();
    while let Some(index) = steps.iter().position(|step: &Step| !step.has_ended) {
        let step = &mut steps[index];
        let name = match &step.copy {
            None => "capture".to_owned(),
            Some(_) if step.dumps => "dump".to_owned(),
            Some(copy) => copy.key.clone(),
        };
        if let Some((_, failure)) = failures.next_if(|(failing, _)| *failing == name) {
            step.exit_code = failure.ok();
            step.error = Some(failure.map_or_else(str::to_owned, exit_text));
        }
        step.has_ended = true;
        names.push(name);
        conclude(&mut steps, index, &backup, &state);
    }
    let run = Run {
        steps,
        ..Run::default()
    };
    (names.join(" "), run.error().unwrap_or_default())
}

#[test]
fn change_of_one_volume_repeats_the_moment_of_all() {
    let (names, error) = run(&[], &[("rows", Ok(CHANGED))]);
    assert_eq!(names, "dump capture rows dump capture rows rows_wal");
    assert_eq!(error, "");
}

#[test]
fn data_without_a_moment_fails() {
    for (failure, attempts, expected) in [
        (("rows_wal", Ok(CHANGED)), 3, "volume `rows_wal`: it changes while"),
        (("capture", Ok(CHANGED)), 3, "volume `rows_wal`: something that"),
        (("capture", Ok(PAUSE_TOO_LONG)), 1, "volume `rows_wal`: its changes"),
        (("capture", Ok(137)), 1, "volume `rows_wal`: exited with code 137"),
    ] {
        let (names, error) = run(&[], &[failure; 3]);
        assert_eq!(names.matches("capture").count(), attempts, "{names}");
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn failed_dump_costs_only_its_own_snapshot() {
    let (names, error) = run(&[], &[("dump", Ok(1))]);
    assert_eq!(names, "dump capture rows_wal");
    assert_eq!(error, "the dump of volume `rows`: exited with code 1");
}

#[test]
fn deleted_volume_fails_only_while_the_file_has_it() {
    for (in_file, fails) in [(&["rows", "rows_wal"][..], true), (&["rows"], false)] {
        let (names, error) = run(in_file, &[("capture", Err(WAL_IS_MISSING))]);
        assert_eq!(names, "dump capture dump capture rows");
        assert_eq!(error.starts_with("volume `rows_wal`: it no longer exists"), fails);
        assert_eq!(error.is_empty(), !fails);
    }
}

#[test]
fn full_disk_is_named_with_its_host() {
    let refusal = Err("write /var/lib/docker/containers/55767ee3/config.v2.json: no space left on device");
    for failure in [
        ("dump", Ok(DISK_FULL)),
        ("dump", refusal),
        ("capture", refusal),
        ("rows", refusal),
    ] {
        let (_, error) = run(&[], &[failure]);
        assert!(
            error.contains("`rows`: the disk of host `lab-3` is full"),
            "{failure:?}: {error}"
        );
    }
}
