//! Checks that commands continue when a host fails, name it, and end with an error.

use hoist_test_support::inside;

use crate::everyday::pool::Pool;

const EVERYWHERE: &str = "
services:
  web: {image: busybox, init: true, command: [sh, -c, 'echo hello; exec sleep 900'], deploy: {mode: global}, x-runtime: container}";

pub fn on_pool(pool: &Pool) {
    let project = pool.project("failed-host", EVERYWHERE);
    project.hoist(&["up"]);
    project.write("note", "copied");
    let hosts = project.hosts();
    let rule = "INPUT -p tcp --dport 2376 -j REJECT --reject-with tcp-reset";
    inside(&hosts[0].id, &format!("iptables -I {rule}"));
    let continues = |words: &[&str]| {
        let result = project.run(words);
        assert!(result.code != Some(0) && result.error().contains("lab-1"), "{result}");
        result.stdout
    };
    let running = || hosts[1..].iter().flat_map(|host| host.running("web")).count();

    assert_eq!(continues(&["logs", "--no-log-prefix"]), "hello\nhello\n");
    for command in ["ps", "top", "images"] {
        let table = continues(&[command]);
        assert!(table.contains("lab-2") && table.contains("lab-3"), "{table}");
    }
    continues(&["cp", "note", "web:/"]);
    for host in ["lab-2", "lab-3"] {
        assert_eq!(
            project.hoist(&["exec", "--host", host, "web", "cat", "/note"]),
            "copied"
        );
    }
    continues(&["stop"]);
    assert_eq!(running(), 0);
    continues(&["start"]);
    assert_eq!(running(), 2);
    inside(&hosts[0].id, &format!("iptables -D {rule}"));
}
