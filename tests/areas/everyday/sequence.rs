//! Runs 60 commands in a row on three hosts, and checks the engines after each one.

use std::path::Path;

use hoist_test_support::Project;

use crate::everyday::pool::{self, Pool};
use crate::shared::sequence::{FOLDER, label, sorted, step};

#[test]
fn sixty_steps_work_on_three_hosts() {
    pool::run(&[("sequence", on_pool)]);
}

fn on_pool(pool: &Pool) {
    let project = pool.project("sequence", "");
    project.copy_folder(Path::new(FOLDER));
    project.compose(include_str!("../shared/sequence/compose.yaml"));
    let (hosts, label) = (project.hosts(), label(&project));
    let format = "{{.Label \"com.docker.compose.service\"}} {{.ID}}";
    let list = [
        "ps",
        "--filter",
        &label,
        "--filter",
        "status=running",
        "--format",
        format,
    ];
    let lines: Vec<&str> = include_str!("sequence.txt").lines().skip(1).collect();
    assert_eq!(lines.len(), 60);
    let mut before = String::new();
    for line in lines {
        let [command, code, stdout, replicas] = line.split('|').map(str::trim).collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let result = step(&project, command, Project::command);
        result.exits(code.parse().unwrap());
        let words = result.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        match stdout.strip_prefix('~') {
            Some(part) => assert!(words.contains(part), "{result}"),
            None => assert_eq!(words, stdout.replace("PROJECT", &project.name), "{result}"),
        }
        let listed: Vec<String> = hosts.iter().map(|host| host.docker(&list)).collect();
        let running = sorted(listed.iter().flat_map(|text| text.lines()));
        match replicas {
            "=" => assert_eq!(running, before, "{result}"),
            _ => assert_eq!(
                sorted(running.split(' ').step_by(2)),
                replicas.trim_matches('-'),
                "{result}"
            ),
        }
        before = running;
    }
}
