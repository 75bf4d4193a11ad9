//! Tests `backup restore --from`, and previews on the pool of staging.

mod shop;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant};

use hoist_test_support::{run, run_parts, send_signal, try_inside};

use crate::shared::expect::{assert_has, until};
use crate::shared::stream::Stream;
use crate::shared::terminal::Terminal;
use shop::Shop;

const SAVED: &str = "1000 cat";
const STREAM: &str = "https://staging.shop.test/cgi-bin/stream";

#[test]
fn previews_get_the_rows_of_staging_and_leave_nothing() {
    let shop = Shop::new("previews", 248);
    shop.run("preview-1", "up")
        .fails(12, &["has no backup for the preview", "--env staging backup now"]);
    run_parts(
        &shop,
        &[
            ("from", staging_gets_the_rows_of_production),
            ("first", one_command_gives_https_and_rows),
            ("apart", migration_changes_only_its_preview),
            ("ci", jobs_of_the_guide_work_with_one_secret),
            ("killed", killed_up_starts_nothing_on_half_the_data),
            ("expiry", expired_ones_stop_and_go),
        ],
    );
}

#[test]
#[ignore = "soak: ten previews under an open stream"]
fn ten_previews_cut_no_stream_of_staging() {
    let shop = Shop::new("ten-previews", 249);
    shop.sell("staging", 1000, "cat");
    shop.hoist("staging", "backup now");
    let streams = Vec::from_iter(
        shop.hosts
            .iter()
            .map(|host| Stream::open(&shop.project, host, STREAM, "--http1.1")),
    );
    let (replicas, records) = (shop.run("staging", "ps -q").stdout, shop.dns.records());
    let names = Vec::from_iter((1..=10).map(|number| format!("preview-{number}")));
    for name in &names {
        deploy_timed(&shop, name);
        assert_eq!(shop.page(name), SAVED);
    }
    shop.run("preview-11", "up")
        .fails(12, &["limit of 10", "the oldest is `preview-1`"]);
    names.iter().for_each(|name| drop(shop.hoist(name, "down --volumes")));
    for stream in &streams {
        let size = stream.size();
        until("more of the stream", 10, || stream.size() > size);
    }
    assert_eq!((shop.traces(), shop.ca.orders()), (BTreeSet::new(), 2));
    assert_eq!(
        (shop.run("staging", "ps -q").stdout, shop.dns.records()),
        (replicas, records)
    );
    shop.hoist("staging", "plan --exit-code");
}

/// Prints when a new preview first answers, and how much of that its restore takes.
fn deploy_timed(shop: &Shop, env: &str) {
    let (started, mut command) = (
        Instant::now(),
        shop.project.command(&shop.words(env, "up --build --timings")),
    );
    let up = std::thread::spawn(move || run(&mut command));
    while !up.is_finished() && shop.page(env) != SAVED {
        std::thread::sleep(Duration::from_millis(300));
    }
    let (answered, result) = (started.elapsed(), up.join().unwrap());
    let output = result.succeeds().output();
    let restore = output.lines().find(|own| own.ends_with("restore the data")).unwrap();
    let seconds = restore.split_whitespace().nth(2).unwrap();
    println!(
        "{env} answers after {answered:.1?}, with a restore of {seconds} s; `up` takes {:.1?}",
        started.elapsed()
    );
}

fn staging_gets_the_rows_of_production(shop: &Shop) {
    const RESTORE: &str = "backup restore rows ./uploads --replace --from";
    let snapshots = |env| {
        shop.project
            .hoist_json(&["--env", env, "backup", "ls", "--format", "json"])
    };
    shop.hoist("", "up");
    shop.sell("", 1000, "cat");
    shop.hoist("", "backup now");
    shop.sell("", 5, "dog");
    shop.hoist("", "backup now");
    let before = snapshots("");
    shop.sell("staging", 7, "test");
    assert_has(
        &shop.hoist("staging", &format!("{RESTORE} production --dry-run")),
        &["next to `rows`"],
    );
    let output = shop.hoist("staging", &format!("{RESTORE} production"));
    assert_has(
        &output,
        &[
            "keeps the passwords",
            "`hoist --env staging backup restore rows --replace --snapshot",
        ],
    );
    assert!(!output.contains("this pool has no backup"), "{output}");
    assert_eq!(shop.page("staging"), "1005 dog");
    let ids = before.as_array().unwrap()[..2]
        .iter()
        .map(|own| format!(" --snapshot {}", own["snapshot"].as_str().unwrap()));
    shop.hoist("staging", &format!("{RESTORE} production{}", String::from_iter(ids)));
    assert_eq!((shop.page("staging").as_str(), snapshots("")), (SAVED, before));
    assert_eq!(snapshots("staging").as_array().unwrap().len(), 4, "its replaced data");

    shop.hoist("staging", "backup now");
    let words = format!("{RESTORE} staging");
    shop.run("", &words)
        .fails(12, &["itself gets the data of", "nobody can be asked"]);
    for (answer, end, code, rows) in [("", "", 130, "1005"), ("y", "keeps the passwords", 0, "1000")] {
        let mut terminal = Terminal::start(shop.project.command(&shop.words("", &words)));
        terminal
            .shows("itself gets the data")
            .shows("[y/N]")
            .answer(answer)
            .shows(end)
            .exits(code);
        assert_eq!(shop.sql("", "select count(*) from orders"), rows);
    }
    shop.hoist("", "down --volumes --hosts");
}

fn one_command_gives_https_and_rows(shop: &Shop) {
    const ADDRESS: &str = "https://preview-1.preview.shop.test";
    assert_has(
        &shop.hoist("preview-1", "plan"),
        &["rows", "from the last backup of", "expires 3 days after"],
    );
    let events = shop
        .project
        .run(&[&["--progress", "json"], &shop.words("preview-1", "up --build")[..]].concat());
    assert_has(
        &events.succeeds().output(),
        &[&format!("\"addresses\":[\"{ADDRESS}\"]")],
    );
    assert_eq!(shop.page("preview-1"), SAVED);
    assert_eq!(shop.dns.ask("preview-1.preview.shop.test").len(), 2);
    assert_eq!(shop.previews()[0]["Addresses"][0], ADDRESS);
    assert_has(&shop.hoist("", "ls"), &[ADDRESS, "in 2 days"]);
    assert_eq!(shop.hoist("preview-1", "exec web cat /run/secrets/mail"), "preview-1");
    let services = shop.hosts[0].docker(&[
        "service",
        "inspect",
        &format!("{}-preview-1_invoices", shop.project.name),
    ]);
    assert!(!services.contains("29 2") && !shop.traces().iter().any(|own| own.contains("hoist-backup")));
    shop.hoist("preview-1", "plan --exit-code");
    shop.hoist("preview-1", "status");
    shop.hoist("staging", "plan --exit-code");
}

fn migration_changes_only_its_preview(shop: &Shop) {
    let first = std::fs::read_to_string(shop.project.path("migration.sql")).unwrap();
    deploy_timed(shop, "preview-2");
    assert_eq!(
        (shop.page("preview-2").as_str(), shop.ca.orders()),
        (SAVED, 2),
        "one order is that of staging"
    );
    shop.sell("preview-2", 1, "dog");
    shop.project.write("migration.sql", "delete from orders where id > 10;");
    shop.hoist("preview-2", "up --build");
    shop.project.write("migration.sql", &first);
    assert_eq!(
        ["preview-2", "preview-1", "staging"].map(|env| shop.page(env)),
        ["11 dog", SAVED, SAVED]
    );
    shop.hoist(
        "preview-2",
        "backup restore rows --replace --from staging --delete-replaced",
    );
    assert_eq!(shop.page("preview-2"), "1000 dog");
    let over = shop.project.run_with(&[("LIMIT", "2")], &shop.words("preview-3", "up"));
    over.fails(12, &["limit of 2", "the oldest is `preview-1`"]);
}

fn jobs_of_the_guide_work_with_one_secret(shop: &Shop) {
    let (guide, credentials) = (
        include_str!("../../../docs/guides/deploy-from-ci.md")
            .split_once("## Previews")
            .unwrap()
            .1,
        shop.run("preview", "ci create previews").succeeds().stdout.clone(),
    );
    let job = |start: &str| {
        let lines = guide
            .lines()
            .skip_while(|line| !line.contains(start))
            .take_while(|line| !line.ends_with("env:") && *line != "```");
        let (script, hoist) = (
            Vec::from_iter(lines).join("\n").replace("- run: ", ""),
            shop.project.command(&shop.words("preview-7", "")),
        );
        let mut shell = Command::new("bash");
        shell
            .env_clear()
            .envs(hoist.get_envs().filter_map(|(name, value)| Some((name, value?))));
        shell
            .env("HOIST", hoist.get_program())
            .env("HOIST_ENV", "preview-7")
            .env("HOIST_CREDENTIALS", credentials.trim());
        let script = format!("hoist() {{ \"$HOIST\" \"$@\"; }}; gh() {{ echo \"$@\"; }}\n{script}");
        run(shell
            .current_dir(shop.project.folder())
            .args(["-eo", "pipefail", "-c", &script]))
        .succeeds()
        .output()
    };
    assert_has(
        &job("hoist up"),
        &["--body Preview: https://preview-7.preview.shop.test"],
    );
    assert_eq!(shop.page("preview-7"), SAVED);
    job("hoist down");
    assert_eq!(shop.traces().into_iter().find(|own| own.contains("preview-7")), None);
}

fn killed_up_starts_nothing_on_half_the_data(shop: &Shop) {
    let loads = || {
        let script = "docker ps --filter label=dev.hoist.scratch --filter health=healthy --quiet";
        shop.hosts
            .iter()
            .any(|host| !try_inside(&host.id, script).stdout.is_empty())
    };
    let moments = [
        "the preview expires",
        "restoring volume `./uploads`",
        "restoring volume `rows`",
        "has loaded its dump",
        "pre_start",
    ];
    for (index, moment) in moments.into_iter().enumerate() {
        shop.project.act_when(moment, &shop.words("preview-3", "up"), |id| {
            if moment.ends_with("`rows`") {
                until("the load of the dump", 120, loads);
            }
            send_signal(id, "-KILL");
        });
        if (1..=3).contains(&index) {
            assert!(
                !shop.traces().iter().any(|own| own.contains("preview-3_db")),
                "{moment}"
            );
            let refused = shop.run("preview-3", "run --rm web true");
            assert_has(&refused.exits(1).output(), &["up`, which repeats the restore"]);
        }
    }
    shop.hoist("preview-3", "up");
    assert_eq!(shop.page("preview-3"), SAVED);
}

fn expired_ones_stop_and_go(shop: &Shop) {
    let stream = Stream::open(&shop.project, &shop.hosts[0], STREAM, "--http1.1");
    let expire = |env: &str| {
        shop.project
            .run_with(&[("EXPIRES", "1s")], &shop.words(env, "up"))
            .succeeds();
        until("the stop", 90, || shop.run(env, "ps -q").stdout.is_empty());
    };
    expire("preview-2");
    assert_has(&shop.hoist("", "ls"), &["expired "]);
    assert_has(&shop.hoist("preview-2", "up"), &["running"]);
    assert_eq!(shop.page("preview-2"), "1000 dog");
    expire("preview-2");
    assert_has(&shop.hoist("preview-1", "plan"), &["preview-2", "expired"]);
    assert_has(&shop.hoist("preview-1", "up"), &["removed the expired preview"]);
    // The router with the stream still holds that network.
    // The name of another preview's record may have a digest that begins with 2.
    let is_left =
        |own: &String| own.trim_prefix("hoist-preview-").contains("preview-2") && !own.starts_with("hoist-ingress_");
    assert_eq!(shop.traces().into_iter().find(is_left), None);
    assert_eq!(shop.page("preview-1"), SAVED);

    expire("preview-3");
    assert_has(&shop.hoist("preview", "down --expired --dry-run"), &["preview-3"]);
    assert_eq!(shop.previews().len(), 2);
    shop.hoist("preview", "down --expired");
    assert_eq!(shop.previews().len(), 1);
    let size = stream.size();
    until("more of the stream", 10, || stream.size() > size);
    drop(stream);
    let routers = ["ps", "-qf", "label=com.docker.swarm.service.name=hoist-ingress"];
    until("the end of the former routers", 60, || {
        shop.hosts.iter().all(|host| host.docker(&routers).lines().count() == 1)
    });
    shop.hoist("preview-1", "down --volumes");
    assert_eq!((shop.traces(), shop.previews()), Default::default());
    let alerts = shop.hooks.bodies("").concat();
    assert!(
        alerts.contains("deployment") && !alerts.contains("-preview-"),
        "{alerts}"
    );
    assert_eq!(shop.page("staging"), SAVED);
    shop.hoist("staging", "plan --exit-code");
}
