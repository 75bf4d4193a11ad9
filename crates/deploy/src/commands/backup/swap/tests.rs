//! Runs the script on this machine, with an `mv` that fails or ends it.

use std::process::Command;

/// Moves one entry at a time, and runs `$FAULT` instead of the move with the number `$AT`.
const MV: &str = r#"#!/bin/sh
for last; do :; done
for entry; do
  case $entry in -n | "$last") continue ;; esac
  echo >>moves
  if [ "$(wc -l <moves)" = "$AT" ]; then eval "$FAULT"; fi
  /bin/mv "$entry" "$last"
done"#;

const START: &str = r#"
step() { name=$1; shift; setsid -w sh -c "$SCRIPT" swap "$name" ./data "$WORK" "$@"; }
show() { echo "$(stat -c %a "$1")" $(cat "$1"/[a-z] "$1"/.[a-z]); }
mkdir -m 700 bin data; echo "$MV" >bin/mv; chmod +x bin/mv; PATH=$PWD/bin:$PATH
echo live | tee data/a data/b >data/.c
step prepare 1f 0; mkdir -m 750 "$WORK/new"; echo saved | tee "$WORK/new/a" >"$WORK/new/.d"
"#;

fn run(work: &str, (at, fault): (usize, &str), steps: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let variables = [
        ("SCRIPT", super::SCRIPT),
        ("MV", MV),
        ("WORK", work),
        ("FAULT", fault),
        ("AT", &at.to_string()),
    ];
    let mut shell = Command::new("sh");
    shell
        .current_dir(&folder)
        .envs(variables)
        .args(["-c", &format!("{START}{steps}")]);
    String::from_utf8(shell.output().unwrap().stdout).unwrap()
}

#[test]
fn swap_that_dies_at_any_rename_is_completed() {
    for (work, renames) in [("./work", 3), ("./data/work", 7)] {
        for at in 2..=renames {
            let steps =
                "step swap; step reset; step swap; step reset; show $WORK/old; step drop; step reset; show data";
            let expected = "swapping 1f\nswapped 1f\n700 live live live\n750 saved saved\n";
            assert_eq!(run(work, (at, "kill -KILL 0"), steps), expected, "{work} {at}");
        }
    }
}

#[test]
fn data_that_cannot_leave_stays_whole() {
    for (work, at) in [("./work", 2), ("./data/work", 4)] {
        let steps = "step swap || echo failed; step reset; ls $WORK; show data";
        assert_eq!(run(work, (at, "exit 1"), steps), "failed\n700 live live live\n");
    }
}

#[test]
fn copy_that_would_fill_the_disk_is_refused() {
    let said = run(
        "./work",
        (0, ""),
        "step reset; step prepare 1f 1000000000000000000 2>&1",
    );
    assert!(said.contains("MiB free"), "{said}");
}
