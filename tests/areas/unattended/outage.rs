//! Kills the host of the controller while a job runs every minute. No command of Hoist runs meanwhile.

use std::thread::sleep;
use std::time::{Duration, Instant};

use hoist_test_support::docker;

use crate::shared::alerts::Lab;
use crate::shared::expect::{assert_has, controller_on, until};

#[test]
#[ignore = "soak: ten minutes on a real clock"]
fn three_hosts_keep_a_schedule_and_report_a_killed_one() {
    let lab = Lab::new("outage", 3, 230);
    let hooks = &lab.hooks;
    lab.write(&format!(
        "services:
  web: {{image: busybox, command: sleep 3600, init: true, deploy: {{replicas: 3, placement: {{max_replicas_per_node: 1}}}}}}
jobs:
  tick:
    image: busybox
    command: [sh, -c, 'wget -qO- --post-data $$(date +%s) {}/tick']
    triggers: {{schedule: [{{cron: '* * * * *', concurrency: queue}}]}}",
        hooks.url
    ));
    lab.hoist("up");
    assert_has(&hooks.expect("deployment", "succeeded"), &["hoist up"]);
    let hosts = lab.project.hosts();
    let doomed = hosts.iter().find(|host| !controller_on(host).is_empty()).unwrap();
    let times = || Vec::from_iter(hooks.bodies("tick").iter().map(|time| time.parse::<i64>().unwrap()));
    // The next run is due before a new controller can start.
    until("two runs", 200, || {
        times().len() >= 2 && jiff::Timestamp::now().as_second() % 60 >= 55
    });
    println!(
        "the leader is killed: {}",
        doomed.inspect("node", "self")["ManagerStatus"]["Leader"] == true
    );
    docker(&["kill", &doomed.id]);
    let killed = Instant::now();
    assert_has(&hooks.expect("host", "problem"), &[&doomed.name, "is down", "/web"]);
    println!("the message came after {:?}", killed.elapsed());

    // Longer than a service may lack a replica.
    sleep(Duration::from_secs(90));
    hooks.set_down(true);
    docker(&["start", &doomed.id]);
    until("the other webhooks", 240, || {
        hooks.bodies("ntfy").concat().contains("is back")
    });
    sleep(Duration::from_secs(60));
    hooks.set_down(false);
    hooks.expect("host", "resolved");

    until("ten minutes", 660, || {
        times().last().unwrap() / 60 - times()[0] / 60 >= 10
    });
    let (times, reports) = (times(), hooks.messages("job-missed").len());
    let missed = (times.last().unwrap() / 60 - times[0] / 60 + 1) - i64::try_from(times.len()).unwrap();
    println!(
        "{missed} missed; seconds after the first minute: {:?}",
        Vec::from_iter(times.iter().map(|time| time - times[0] / 60 * 60))
    );
    assert!(
        [(0, 0), (1, 2)].contains(&(missed, reports)),
        "{:?}",
        hooks.bodies("ntfy")
    );
    for format in ["json", "slack", "ntfy"] {
        assert_eq!(hooks.bodies(format).len(), 3 + reports, "{:?}", hooks.bodies(format));
    }
    assert!((10..=13).contains(&hooks.bodies("beat").len()));
    assert_eq!(lab.job("tick")["result"], "succeeded");
    lab.assert_no_secret(&hosts);
}
