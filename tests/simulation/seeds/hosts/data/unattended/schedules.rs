//! Tests that each time of a schedule gives one run or one report.

use hoist_engine::jobs::JobState;
use hoist_engine::labels;
use hoist_simulated_engine::{Fault, Faults};

use super::{Lab, deployed, pass};

fn job(script: &str, triggers: &str) -> String {
    format!(
        "jobs: {{tick: {{<<: *all, command: [sh, -c, '{script}'], volumes: ['data:/job'], triggers: {{{triggers}}}}}}}"
    )
}

impl Lab {
    pub async fn state(&self) -> JobState {
        self.connected(async |engine| engine.job_states().await.unwrap().remove(0).0)
            .await
            .unwrap()
    }

    /// Lets the time pass until that many seconds after a full period.
    pub async fn wait_until(&self, seconds: i64, period: i64) {
        pass(
            (seconds - self.world.pool.now().as_second())
                .rem_euclid(period)
                .unsigned_abs(),
        )
        .await;
    }
}

#[test]
fn two_controllers_with_faults_start_each_run_once() {
    // Without a success, the state keeps the number of all missed runs.
    deployed(1, "", &job("exit 1", "schedule: '* * * * *'"), async |lab| {
        lab.wait_until(30, 60).await;
        lab.control(5).await;
        let (pool, start) = (&lab.world.pool, lab.world.pool.now().as_second());
        let kinds = vec![
            Fault::Error,
            Fault::CutBefore,
            Fault::CutAfter,
            Fault::Delay,
            Fault::Kill,
            Fault::LeaderChange,
        ];
        pool.inject(Faults {
            kinds,
            one_in: 5,
            limit: usize::MAX,
            ..Faults::default()
        });
        let changing = async |seed| {
            let mut random = fastrand::Rng::with_seed(seed);
            while pool.now().as_second() < start + 600 {
                lab.control(random.u64(1..90)).await;
                pass(random.u64(1..60)).await;
            }
        };
        tokio::join!(changing(1), changing(101));
        pool.repair();
        lab.wait_until(1, 60).await;
        lab.control(50).await;
        let (due, missed) = (
            pool.now().as_second() / 60 - start / 60,
            lab.state().await.missed.unwrap_or_default().count,
        );
        assert!(pool.injected().len() > 10 && lab.runs() > 5);
        assert_eq!(lab.runs() as u64 + missed, due.unsigned_abs());
    });
}

#[test]
fn missed_runs_are_reported_and_made_up_once_if_asked() {
    for (triggers, catch_up) in [
        ("schedule: '@hourly'", false),
        ("schedule: '@hourly', x-catch-up: true", true),
        ("schedule: [{cron: '0 * * * *', missed_fires: skip}]", false),
        ("schedule: ['0 * * * *']", true),
    ] {
        deployed(1, "", &job("true", triggers), async |lab| {
            lab.wait_until(1800, 3600).await;
            lab.control(5).await;
            pass(3 * 3600).await;
            lab.control(60).await;
            assert_eq!(lab.runs(), usize::from(catch_up));
            // A run may be five minutes late.
            lab.wait_until(240, 3600).await;
            lab.control(30).await;
            assert_eq!(lab.runs(), usize::from(catch_up) + 1);
            lab.assert_sent(&[
                "job-missed: problem: job `tick` of project `shop` has missed 3 runs",
                "job-missed: resolved",
            ]);
        });
    }
}

#[test]
fn long_run_holds_back_the_next_until_its_time_limit() {
    deployed(
        1,
        "",
        &job("sleep 900; true", "schedule: '* * * * *', x-timeout: 150s"),
        async |lab| {
            lab.wait_until(50, 60).await;
            lab.control(155).await;
            assert_eq!(
                (lab.runs(), &*lab.state().await.missed.unwrap().reason),
                (1, "the run before had not ended")
            );
            lab.control(30).await;
            assert_eq!(lab.runs(), 2);
            lab.assert_sent(&[
                "job-missed: problem",
                "job-failed: problem: job `tick` of project `shop` has failed: stopped at its time limit",
            ]);
        },
    );
}

#[test]
fn concurrency_skips_or_queues_a_run_that_would_overlap() {
    for (settings, runs, missed) in [("", 1, Some(1)), ("concurrency: queue, missed_fires: skip", 2, None)] {
        let triggers = format!("schedule: [{{cron: '0,1 * * * *', {settings}}}]");
        deployed(1, "", &job("sleep 500; true", &triggers), async |lab| {
            lab.wait_until(3590, 3600).await;
            lab.control(80).await;
            // The second run has been due for more than five minutes.
            pass(360).await;
            lab.control(10).await;
            assert_eq!(lab.runs(), 1);
            pass(90).await;
            lab.control(20).await;
            assert_eq!(
                (lab.runs(), lab.state().await.missed.map(|own| own.count)),
                (runs, missed)
            );
        });
    }
}

#[test]
fn overlap_is_forbidden_also_if_no_controller_saw_it() {
    deployed(
        1,
        "",
        &job("sleep 90; true", "schedule: ['0,1 * * * *']"),
        async |lab| {
            lab.wait_until(3590, 3600).await;
            lab.control(30).await;
            pass(120).await;
            lab.control(20).await;
            assert_eq!(
                (lab.runs(), &*lab.state().await.missed.unwrap().reason),
                (1, "the run before had not ended")
            );
        },
    );
}

#[test]
fn run_waits_for_a_command_and_for_the_host_of_its_data() {
    deployed(1, "", &job("sleep 40; true", "schedule: '*/2 * * * *'"), async |lab| {
        lab.wait_until(110, 120).await;
        let lock = [(labels::LOCK, "shop"), (labels::LOCK_COMMAND, "up")]
            .map(|(label, value)| (label.to_owned(), value.to_owned()));
        lab.connected(async |engine| engine.create_config("lock", &lock.into(), b"-").await.unwrap())
            .await;
        lab.control(50).await;
        assert_eq!(lab.runs(), 0);
        // Nothing renews the lock.
        lab.control(25).await;
        let (host, _) = lab.state().await.current.unwrap().steps.remove(0).container.unwrap();
        lab.session.power_off(&host).await;
        lab.control(100).await;
        let state = lab.state().await;
        assert_eq!(
            (lab.runs(), &*state.last.unwrap().error().unwrap()),
            (1, "its host was lost or drained")
        );
        assert!(state.missed.unwrap().reason.contains("the host of its data"));
    });
}

#[test]
fn repeated_hour_and_a_new_controller_give_one_run() {
    deployed(
        1,
        "",
        &job("true", "schedule: '30 2 25 10 *', x-timezone: Europe/Berlin"),
        async |lab| {
            lab.control(5).await;
            for time in ["2026-10-25T00:29:50Z", "2026-10-25T01:29:50Z"] {
                lab.wait_until(time.parse::<jiff::Timestamp>().unwrap().as_second(), i64::MAX)
                    .await;
                lab.control(30).await;
                assert_eq!(lab.runs(), 1);
            }
            lab.assert_sent(&[]);
        },
    );
}
