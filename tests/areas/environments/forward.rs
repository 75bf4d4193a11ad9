//! Reaches ports that nothing publishes.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use hoist_test_support::{Project, docker, inside, wait_for};

use super::{is_on_pool, ok, run, says, start_anew};
use crate::shared::forward::forward;

pub fn psql_follows_the_database(project: &Project) {
    start_anew(project, "
services:
  db: {image: hoist-test-postgres, volumes: ['rows:/data'], healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, retries: 99}}
  echo: {image: busybox, init: true, command: nc -ll -p 7 -e cat, read_only: true}
networks: {default: {internal: true}}
volumes: {rows: {}}");
    run(project, "forward db 0:5432").fails(1, &["is not running"]);
    ok(project, "up");
    let (mut tunnel, port) = forward(project, "db", 5432);
    run(project, &format!("forward db {port}")).fails(2, &["cannot listen"]);
    let psql = |query| {
        docker(&[
            "run",
            "--rm",
            "--network",
            "host",
            "hoist-test-postgres",
            "psql",
            "-qAth",
            "127.0.0.1",
            "-p",
            &port,
            "-c",
            query,
        ])
    };
    psql("create table t as select 42");
    for change in ["up --force-recreate db", "restart db"] {
        ok(project, change);
        assert_eq!(psql("select * from t").trim(), "42");
    }
    assert!(!says(project, "ps --all", &["db"]).contains("forward"));
    tunnel.signal("-INT");
    tunnel.wait().succeeds();

    let (tunnel, port) = forward(project, "echo", 7);
    let sent = Vec::from_iter((0..5_000_000).map(|_| fastrand::u8(..)));
    let connect = || TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    let (_idle, stream, mut received) = (connect(), connect(), Vec::new());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            (&stream)
                .write_all(&sent)
                .and_then(|()| stream.shutdown(Shutdown::Write))
                .unwrap()
        });
        (&stream).read_to_end(&mut received).unwrap();
    });
    assert!(received == sent, "{} bytes", received.len());
    tunnel.kill();
    wait_for("the end of the helpers", Duration::from_secs(30), || {
        let left = match is_on_pool(project) {
            true => String::from_iter(
                project
                    .hosts()
                    .iter()
                    .map(|host| inside(&host.id, "docker ps -aqf name=hoist-forward")),
            ),
            false => docker(&["ps", "-aqf", "name=hoist-forward"]),
        };
        left.trim().is_empty().then_some(()).ok_or(left)
    });
    if is_on_pool(project) {
        says(project, "audit", &["forward to port 5432 of db"]);
    }
}
