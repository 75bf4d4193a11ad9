//! Tests what commands store for jobs, backups and alerts, and that they leave nothing behind.

use std::collections::BTreeMap;
use std::sync::Arc;

use hoist::deploy::commands::down::{DownOptions, down};
use hoist::deploy::commands::{history, summary};
use hoist::plan::UpOptions;
use hoist_engine::{alerts, jobs, labels};

use super::{Lab, deployed};
use crate::deploy::load_as;
use crate::seeds::backups;
use crate::seeds::commands::Ending;

const DB: &str = "db: {image: 'postgres:17', volumes: ['data:/data', /scratch]}";
const BACKUP: &str = "x-backup: {repository: 's3:store.test/shop', password: key, schedule: '@hourly'}
secrets: {key: {file: /etc/passwd}}
jobs: {tick: {image: tools, command: ['true'], triggers: {schedule: '* * * * *'}}}";

const FORMAT_3: &str = include_str!("format-3.json");
const FORMAT_4: &str = include_str!("format-4.json");
const FORMAT_5: &str = include_str!("format-5.json");
const FORMAT_9: &str = include_str!("format-9.json");

impl Lab {
    /// Returns the label of the job `tick`, those of the controller, and the storage format.
    async fn stored(&self) -> (String, BTreeMap<String, String>, String) {
        let read = self.connected(async |engine| {
            let labels_of = async |name| engine.service(name).await.unwrap().unwrap().labels;
            let markers = engine.configs(&[labels::FORMAT]).await.unwrap();
            let formats = markers.iter().map(|own| own.labels[labels::FORMAT].clone());
            // The firewalls have raised it to 10.
            let format = formats.filter(|format| format != "10").max();
            let job = labels_of("shop_tick").await[labels::JOB].clone();
            (job, labels_of("hoist-controller").await, format.unwrap())
        });
        read.await.unwrap()
    }

    /// Returns the number of calls and scripts that may have changed the pool.
    pub fn changes(&self) -> u64 {
        let only_reads = |line: &&String| line.ends_with("SSH /login") || line.ends_with("SSH /rules");
        self.world.pool.changes() - self.world.pool.trace().iter().filter(only_reads).count() as u64
    }

    pub async fn problems(&mut self) -> String {
        let mut text = String::new();
        let status = self.session.command("status", async |operator| {
            text = format!("{:?}", summary::summary(&self.project, operator).await?.problems);
            Ok(())
        });
        assert_eq!(status.await, Ending::Succeeded);
        text
    }

    /// Returns the services, and the numbers of runs, states and secrets with receivers.
    pub async fn objects(&self) -> String {
        let list = self.connected(async |engine| {
            let mut names = Vec::from_iter(engine.services(&[]).await?.into_iter().map(|found| found.name));
            names.sort();
            let (runs, states) = (
                engine.services(&[labels::RUN]).await?,
                engine.configs(&[labels::SYSTEM]).await?,
            );
            let receivers = engine.secrets(&[labels::NOTIFY]).await?;
            Ok::<_, hoist_engine::EngineError>(format!(
                "{} {:?}",
                names.join(" "),
                [runs.len(), states.len(), receivers.len()]
            ))
        });
        list.await.unwrap().unwrap()
    }

    async fn down(&mut self) {
        let mut options = DownOptions::default();
        options.what.volumes = true;
        let removing = self.session.command("down", async |operator| {
            down(Arc::clone(&self.project), operator, options).await
        });
        assert_eq!(removing.await, Ending::Succeeded);
    }
}

#[test]
fn controller_exists_while_it_has_a_duty() {
    deployed(1, DB, BACKUP, async |lab| {
        lab.control(80).await;
        lab.down().await;
        // The state of the backups stays, as their snapshots do.
        assert_eq!(lab.objects().await, " [0, 1, 0]");
        for url in ["https://a.test", "https://b.test"] {
            lab.write(DB, &format!("#notify: [{{url: '{url}'}}]"));
            assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
            assert_eq!(lab.objects().await, "hoist-controller shop_db [0, 1, 1]");
        }
        lab.write(DB, "#notify: [{url: 'b.test/t0ken'}]");
        assert!(
            matches!(lab.up(UpOptions::default()).await, Ending::Failed(error) if error.contains("notify[0]") && !error.contains("t0ken"))
        );
        lab.write(DB, "jobs: {tick: {image: tools}}");
        assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
        assert_eq!(lab.objects().await, "shop_db shop_tick [0, 1, 0]");
        lab.write(
            DB,
            "jobs: {tick: {image: tools, privileged: true, triggers: {schedule: '@daily'}}}",
        );
        assert!(
            matches!(lab.up(UpOptions::default()).await, Ending::Failed(error) if error.contains("cannot have a schedule"))
        );
    });
}

#[test]
fn saved_pool_gets_its_jobs_and_backups_back() {
    deployed(1, DB, BACKUP, async |lab| {
        let changes = lab.changes();
        lab.up(UpOptions::default()).await;
        assert_eq!(lab.changes(), changes);
        // The revision of this command takes the rest from the one before.
        lab.write(&DB.replace("17", "18"), "");
        let options = UpOptions {
            keep_orphans: true,
            ..UpOptions::default()
        };
        assert_eq!(lab.up(options).await, Ending::Succeeded);
        let project = Arc::clone(&lab.project);
        assert_eq!(
            lab.session
                .command("save", async |operator| backups::save(&project, operator).await)
                .await,
            Ending::Succeeded
        );
        lab.write(DB, BACKUP);
        lab.down().await;
        assert_eq!(
            lab.session
                .command("restore", async |operator| backups::restore_own(&project, operator)
                    .await)
                .await,
            Ending::Succeeded
        );
        assert_eq!(
            lab.objects().await,
            "hoist-controller shop_db shop_hoist-backup shop_tick [0, 0, 0]"
        );
    });
}

#[test]
fn rollback_to_a_revision_without_backups_keeps_them() {
    deployed(1, DB, "", async |lab| {
        lab.write(&DB.replace("17", "17.1"), BACKUP);
        assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
        assert_eq!(lab.stored().await.2, "13");
        let rollback = lab.session.command("rollback", async |operator| {
            history::roll_back_to(Arc::clone(&lab.project), operator, 1.into()).await?;
            let last = history::history(&lab.project, operator).await?.revisions.pop().unwrap();
            assert!(last.number == 3 && last.applied.project.contains("s3:store.test/shop"));
            assert!(!last.applied.project.contains("17.1"));
            Ok(())
        });
        assert_eq!(rollback.await, Ending::Succeeded);
        assert!(
            lab.objects()
                .await
                .starts_with("hoist-controller shop_db shop_hoist-backup [")
        );
    });
}

#[test]
fn recorded_storage_formats_open_whole() {
    fn assert_whole<T: serde::Serialize + serde::de::DeserializeOwned>(sample: &str, key: &str) {
        let recorded: serde_json::Value = serde_json::from_str(sample).unwrap();
        let read = serde_json::json!(T::deserialize(&recorded[key]).unwrap());
        assert!(hoist_engine::services::covers(&read, &recorded[key]), "{read}");
    }
    for sample in [FORMAT_3, FORMAT_4, FORMAT_5] {
        assert_whole::<jobs::Definition>(sample, labels::JOB);
        assert_whole::<jobs::JobState>(sample, labels::JOB_STATE);
    }
    assert_whole::<alerts::Alerts>(FORMAT_3, labels::ALERTS);
    assert_whole::<alerts::Receivers>(FORMAT_3, "receivers");
    assert_whole::<alerts::Receivers>(FORMAT_9, "receivers");
    assert_whole::<hoist_engine::dns::Dns>(FORMAT_9, labels::DNS);
    assert_whole::<Vec<hoist_engine::dns::Zone>>(FORMAT_9, labels::ZONES);
}

#[test]
fn without_the_program_only_a_higher_format_is_refused() {
    let job = "jobs: {tick: {image: tools, triggers: {schedule: ['0 3 * * *']}}}";
    deployed(1, DB, BACKUP, async |lab| {
        // No `hoist-controller` is next to this test.
        let file = |more| Arc::new(load_as("shop", &format!("{}\n{more}", lab.session.file(None))));
        let (lower, higher) = (file(job), file(BACKUP));
        lab.project = lower;
        let options = UpOptions {
            remove_orphans: true,
            ..UpOptions::default()
        };
        assert_eq!(lab.up(options).await, Ending::Succeeded);
        assert_eq!(lab.stored().await.1[labels::FORMAT], "4");
        let before = lab.objects().await;
        lab.project = higher;
        let ending = format!("{:?}", lab.up(UpOptions::default()).await);
        assert!(ending.contains("needs the program"), "{ending}");
        assert_eq!(lab.objects().await, before);
    });
}

#[test]
fn only_a_list_of_schedules_needs_format_4() {
    let file = |schedule| format!("jobs: {{tick: {{image: tools, triggers: {{schedule: {schedule}}}}}}}");
    deployed(1, "", &file("'0 3 * * *'"), async |lab| {
        let (job, former, format) = lab.stored().await;
        // The digest of the service covers this text.
        let of_format_3 = r#"{"schedule":"0 3 * * *","timezone":"UTC","timeout":null,"catch_up":false,"controller_image":"own","backup":null}"#;
        assert_eq!((&*job, former.get(labels::FORMAT), &*format), (of_format_3, None, "3"));

        lab.write("", &file("['0 3 * * *']"));
        assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
        let (job, controller, format) = lab.stored().await;
        let mut recorded: serde_json::Value = serde_json::from_str(FORMAT_4).unwrap();
        recorded[labels::JOB]["controller_image"] = "own".into();
        assert_eq!((job, &*format), (recorded[labels::JOB].to_string(), "4"));
        assert_ne!(controller[labels::CONFIG_HASH], former[labels::CONFIG_HASH]);
        let changes = lab.changes();
        lab.up(UpOptions::default()).await;
        assert_eq!(lab.changes(), changes);

        lab.control(5).await;
        assert!(!lab.problems().await.contains("too old"));
        // An older controller drops the field that it does not know.
        lab.connected(async |engine| {
            let changed = engine.change_job_state("shop", "tick", |state| state.format = 0);
            changed.await.unwrap()
        })
        .await;
        assert!(lab.problems().await.contains("too old"));
    });
}

#[test]
fn backup_has_a_step_for_each_host_with_its_own_data() {
    let services = "agent: {image: agent, volumes: ['data:/data'], deploy: {mode: global}},
        old: {image: old, volumes: ['/srv/old:/data']}";
    let backup = BACKUP.replace("jobs:", "x-jobs:");
    deployed(1, services, &backup, async |lab| {
        // Data stays in the backup after its service has left the file.
        lab.write(services.lines().next().unwrap(), &backup);
        assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
        lab.wait_until(3595, 3600).await;
        lab.control(10).await;
        let copies = lab
            .state()
            .await
            .current
            .unwrap()
            .steps
            .into_iter()
            .flat_map(|step| step.copy);
        let mut copies =
            Vec::from_iter(copies.map(|one| format!("{} {} {}", one.key, one.host, one.is_one_of_several)));
        copies.sort();
        assert_eq!(
            copies,
            [
                "/srv/old lab-1 false",
                "data lab-1 true",
                "data lab-2 true",
                "data lab-3 true"
            ]
        );
    });
}

#[test]
fn zone_needs_format_9_and_a_controller_that_answers() {
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "token").unwrap();
    let job = "jobs: {tick: {image: tools, triggers: {schedule: '0 3 * * *'}}}";
    let file = format!(
        "#dns: [{{zone: shop.test, provider: cloudflare, secret: key}}]\nsecrets: {{key: {{file: {:?}}}}}\n{job}",
        token.path()
    );
    deployed(1, "", &file, async |lab| {
        assert_eq!(lab.stored().await.2, "9");
        let web = "web: {image: web, x-ingress: {port: 80, host: shop.test}}";
        lab.write(web, &file);
        let ending = lab.up(UpOptions::default()).await;
        assert!(
            matches!(&ending, Ending::Failed(text) if text.contains("the controller does not answer")),
            "{ending:?}"
        );

        let fail = |own: &mut hoist_engine::dns::Dns| {
            own.names.entry("shop.test".into()).or_default().error = Some("no".into())
        };
        lab.connected(async |engine| engine.change_dns(fail).await.unwrap())
            .await;
        lab.control(70).await;
        lab.assert_sent(&["dns: problem: DNS of shop.test: no"]);
        lab.connected(async |engine| engine.change_dns(|own| own.names.clear()).await.unwrap())
            .await;
        lab.control(10).await;
        lab.assert_sent(&["dns: resolved"]);
        lab.write(web, job);
        assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
    });
}
