//! Tests `exec`, `attach` and `debug`, and on a pool also `run` and `cp`.

use std::fs::File;

use hoist_test_support::Project;

use crate::everyday::pool::Pool;
use crate::shared::terminal::Terminal;

const SERVICES: &str = "services:
  web: {image: busybox, init: true, command: sleep 1000, user: nobody, deploy: {replicas: 2}}
  shell: {image: busybox, tty: true, stdin_open: true, stop_signal: SIGKILL}
";

/// Sends 10 MB through a command that echoes its input.
pub fn echoes_all_bytes(project: &Project, words: &[&str]) {
    let input: Vec<u8> = (0..2_500_000u32).flat_map(u32::to_le_bytes).collect();
    std::fs::write(project.path("input"), &input).unwrap();
    let output = project
        .command(words)
        .stdin(File::open(project.path("input")).unwrap())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.stdout == input, "{} bytes came back", output.stdout.len());
}

/// Types, resizes and interrupts in a command that starts a shell.
pub fn is_interactive(project: &Project, words: &[&str]) {
    let mut terminal = Terminal::start(project.command(words));
    terminal.press("stty size\r").shows("24 80");
    terminal.resize(50, 132).has_size("50 132");
    terminal
        .press("sh -c 'echo sleeps $((6 * 7)); exec sleep 1000'\r")
        .shows("sleeps 42");
    terminal
        .press("\x03")
        .shows("^C")
        .press("echo code $?\r")
        .shows("code 130");
    terminal.press("exit 7\r").exits(7);
}

fn streams_work(project: &Project) {
    is_interactive(project, &["exec", "web", "sh"]);
    echoes_all_bytes(project, &["exec", "web", "cat"]);
    let start = |code| {
        let script = format!("read word; echo got $word; exit {code}");
        (
            code,
            Terminal::start(project.command(&["exec", "web", "sh", "-c", &script])),
        )
    };
    let all: Vec<_> = (0..20).map(start).collect();
    for (code, mut terminal) in all {
        terminal
            .press(&format!("{code}\r"))
            .shows(&format!("got {code}"))
            .exits(code);
    }
    let mut endless = project.command(&["exec", "web", "echo", "unread"]);
    let result = hoist_test_support::run(endless.stdin(File::open("/dev/zero").unwrap()));
    assert_eq!(result.succeeds().stdout, "unread\n");

    Terminal::start(project.command(&["attach", "--detach-keys", "ctrl-x", "shell"]))
        .press("code=9; echo set $code\r")
        .shows("set 9")
        .press("\x18")
        .exits(0);
    Terminal::start(project.command(&["attach", "shell"]))
        .press("exit $code\r")
        .exits(9);

    let address = "cat /sys/class/net/eth0/address";
    let own = project.hoist(&[
        "exec",
        "--index",
        "2",
        "web",
        "sh",
        "-c",
        &format!("{address} | tee /tmp/own"),
    ]);
    let script = format!("{address} /proc/1/root/tmp/own");
    assert_eq!(
        project.hoist(&["debug", "web", "--index", "2", "sh", "-c", &script]),
        own.repeat(2)
    );
    project.run(&["exec", "web", "test", "-f", "/tmp/own"]).exits(1);
}

#[test]
fn processes_get_streams_terminals_and_options() {
    let project = crate::shared::one_engine::project("exec", SERVICES);
    project.hoist(&["up", "-d"]);
    streams_work(&project);
    assert_eq!(project.local_containers("web").len(), 2);

    // These bytes resemble the header of a frame.
    Terminal::start(project.command(&["exec", "web", "printf", r"\1\0\0\0\0\0\0\2ab"]))
        .shows("\x01\0\0\0\0\0\0\x02ab")
        .exits(0);
    Terminal::start(project.command(&["exec", "-it", "web", "cat"]))
        .press("a")
        .signal("-TERM")
        .exits(143);

    project.write(".env", "C=3\n");
    project.write("more.env", "A=1\nB=0\n");
    let mut words: Vec<&str> = "exec -T --env-file more.env -e B=2 -e C -u 5 -w /etc web sh -c"
        .split(' ')
        .collect();
    words.push("echo $A$B$C $(id -u) $PWD; echo other >&2; exit 3");
    let result = project.run(&words);
    assert_eq!(result.exits(3).stdout, "123 5 /etc\n");
    assert_eq!(result.stderr, "other\n");
    project.hoist(&["exec", "-d", "web", "sleep", "999"]);
    project.hoist(&["--dry-run", "exec", "web", "false"]);
    project
        .run(&["exec", "--index", "3", "web", "true"])
        .fails(1, &["is not running container #3"]);
    assert!(project.hoist(&["exec", "web", "ps"]).contains("sleep 999"));
}

const WITH_DATA: &str = "  db:
    image: busybox
    init: true
    command: sleep 1000
    depends_on: [web]
    volumes: ['data:/data', './note:/note:ro']
    secrets: [key]
    configs: [mode]
volumes: {data: {}}
secrets: {key: {file: key}}
configs: {mode: {content: 'fast '}}
";

pub fn on_pool(pool: &Pool) {
    let project = pool.project("exec-pool", &format!("{SERVICES}{WITH_DATA}"));
    project.write("key", "swordfish ");
    project.write("note", "carried");
    let script = "nslookup -type=a web. && cat /mode /run/secrets/key /note >/data/seen";
    project.hoist(&["run", "--host", "lab-3", "db", "sh", "-c", script]);
    project.hoist(&["up", "-d"]);
    streams_work(&project);
    let seen = "fast swordfish carried";
    assert_eq!(
        project.hoist(&["exec", "--host", "lab-3", "-e", "A=hidden", "db", "cat", "/data/seen"]),
        seen
    );

    // The running service keeps its secret.
    project.write("key", " new");
    let both = project.hoist(&[
        "run",
        "--rm",
        "-e",
        "A=hidden",
        "db",
        "cat",
        "/data/seen",
        "/run/secrets/key",
    ]);
    assert_eq!(both, format!("{seen} new"));
    assert_eq!(project.hoist(&["exec", "db", "cat", "/run/secrets/key"]), "swordfish ");
    project
        .run(&["run", "--host", "lab-1", "db", "true"])
        .fails(1, &["`--host`"]);

    project.hoist(&["cp", "note", "web:/"]);
    for index in ["1", "2"] {
        project.hoist(&["cp", "--index", index, "web:/note", index]);
        assert_eq!(std::fs::read_to_string(project.path(index)).unwrap(), "carried");
    }
    let records = project.hoist_json(&["audit", "--format", "json"]);
    let own = records
        .as_array()
        .unwrap()
        .iter()
        .filter(|record| record["project"] == project.name);
    let commands: Vec<&str> = own.map(|record| record["command"].as_str().unwrap()).collect();
    for command in ["run db", "exec --host lab-3 db", "cp to web", "debug --index 2 web"] {
        assert!(commands.contains(&command), "{commands:?}");
    }
    assert!(!records.to_string().contains("hidden"));
}
