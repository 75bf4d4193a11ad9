//! Tests the live view of `monitor`.

use hoist::deploy::commands::monitor::{MeasuredReplica, Snapshot};
use hoist::ui::monitor::{KeyAction, View};
use hoist_engine::observation::Health;
use ratatui::backend::TestBackend;
use ratatui::crossterm::event::KeyCode;

use crate::shared::terminal::Terminal;

/// Returns services with one replica on each of two hosts.
fn snapshot(services: &[&str]) -> Snapshot {
    let replica = |service: &str, number: u8, health| MeasuredReplica {
        name: format!("{service}.{number}"),
        host: format!("lab-{number}"),
        state: "running".to_owned(),
        health: Some(health),
        restarts: 2,
        cpu_percent: 1.5,
        memory: 1536,
        receiving: 720,
        sending: 0,
    };
    let both = |name: &&str| {
        (
            name.to_string(),
            vec![replica(name, 1, Health::Healthy), replica(name, 2, Health::Unhealthy)],
        )
    };
    Snapshot {
        hosts: vec![("lab-1".to_owned(), "ready"), ("lab-2".to_owned(), "drained")],
        services: services.iter().map(both).collect(),
    }
}

fn view(services: &[&str]) -> View {
    let mut view = View::new("shop");
    view.update(Ok(snapshot(services)));
    view
}

/// Returns the words on a screen with this number of lines.
fn screen(view: &mut View, height: u16) -> String {
    let mut terminal = ratatui::Terminal::new(TestBackend::new(100, height)).unwrap();
    terminal.draw(|frame| view.draw(frame)).unwrap();
    let text: String = terminal
        .backend()
        .buffer()
        .content
        .iter()
        .map(|cell| cell.symbol())
        .collect();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn press(view: &mut View, keys: &str) -> Vec<KeyAction> {
    keys.chars()
        .filter_map(|key| view.press(KeyCode::Char(key).into()))
        .collect()
}

#[test]
fn rows_are_summed_scrolled_and_filtered() {
    let mut view = view(&["api", "db", "web"]);
    let shown = screen(&mut view, 12);
    assert!(
        shown.contains("lab-1 3/3 up ready healthy 4.5% 4.5KiB 2.16kB 0B 6"),
        "{shown}"
    );
    assert!(shown.contains("api 2/2 up unhealthy 3.0% 3KiB 1.44kB 0B 4"), "{shown}");
    assert!(!shown.contains("web.2"), "{shown}");
    view.press(KeyCode::End.into());
    assert!(screen(&mut view, 12).contains("web.2 lab-2 running"));
    press(&mut view, "/DB");
    view.update(Err("no leader".to_owned()));
    let shown = screen(&mut view, 30);
    assert!(shown.contains("db.1") && !shown.contains("web"), "{shown}");
    assert!(shown.contains("out of date: no leader"), "{shown}");
    assert!(screen(&mut view, 2).contains("Filter: DB"));
}

#[test]
fn restart_needs_confirmation_and_keeps_its_service() {
    let mut view = view(&["db", "web"]);
    assert_eq!(press(&mut view, "jjjrny"), []);
    view.update(Ok(snapshot(&["api", "db", "web"])));
    assert_eq!(press(&mut view, "ry"), [KeyAction::Restart("web".to_owned())]);
}

#[test]
fn log_is_escaped_and_stays_in_place_when_scrolled() {
    let mut view = view(&["web"]);
    assert_eq!(press(&mut view, "l"), [KeyAction::FollowLogs("web".to_owned())]);
    (0..2000).for_each(|number| view.log(&format!("line {number}")));
    press(&mut view, "k");
    let before = screen(&mut view, 8);
    view.log("\x1b[2J");
    assert_eq!(screen(&mut view, 8), before);
    view.press(KeyCode::End.into());
    assert!(screen(&mut view, 8).contains(r"line 1999 \u001b[2J"));
}

#[test]
fn monitor_follows_logs_restarts_and_restores_the_terminal() {
    const MAIN_SCREEN: &str = "\x1b[?1049l";
    let mut project = crate::shared::one_engine::project(
        "monitor",
        "services:\n  web: {image: busybox, init: true, network_mode: none, command: [sh, -c, 'echo zzz; sleep 600']}\n",
    );
    project.set("TERM", "xterm");
    project.hoist(&["up", "-d"]);
    project.run(&["monitor"]).fails(2, &["needs a terminal"]);
    let started = || project.local_containers("web")[0]["State"]["StartedAt"].clone();
    let before = started();
    let mut terminal = Terminal::start(project.command(&["monitor"]));
    terminal.shows("running").press("l").shows("zzz");
    terminal.press("lryq").shows(MAIN_SCREEN).exits(0);
    assert_ne!(started(), before);
    for signal in ["-TERM", "-HUP"] {
        let mut terminal = Terminal::start(project.command(&["top", "--live"]));
        terminal.shows("quit").signal(signal).shows(MAIN_SCREEN).exits(0);
    }
}
