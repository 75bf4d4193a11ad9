//! Calls a simulated engine through Hoist's client: containers, copied files and paths of the host.

use futures_util::StreamExt;
use hoist_engine::containers::{ExitCondition, UploadedFile};
use hoist_engine::volume_copy::copy;
use hoist_engine::{Engine, LogOptions, models};
use hoist_simulated_engine::Simulation;
use serde_json::{Value, json};

async fn start() -> (Simulation, Engine) {
    let simulation = Simulation::one_engine("desk").await;
    simulation
        .change(|state| state.send("desk", "POST", "/images/create?fromImage=busybox", &Value::Null))
        .unwrap();
    let engine = simulation.engines().hosts["desk"].clone();
    (simulation, engine)
}

async fn create(engine: &Engine, name: &str, command: &str) -> String {
    let body = json!({"Image": "busybox", "Cmd": ["sh", "-c", command], "HostConfig": {"Binds": ["data:/data"]}});
    let body: models::ContainerCreateBody = serde_json::from_value(body).unwrap();
    engine.create_container(name, None, body).await.unwrap().id
}

#[tokio::test]
async fn command_determines_the_exit_code() {
    let (_simulation, engine) = start().await;
    let web = create(&engine, "web", "httpd -f").await;
    let check = create(&engine, "check", "ls; exit 3").await;
    engine.start_container(&web).await.unwrap();
    let exec = async |command: &str| {
        let command = json!({"Cmd": command.split(' ').collect::<Vec<_>>()});
        engine
            .exec("web", serde_json::from_value(command).unwrap(), |_| {})
            .await
    };
    assert_eq!(exec("pg_isready").await.unwrap(), 0);
    assert_eq!(exec("false").await.unwrap(), 1);

    let end = engine.wait_exit("check", ExitCondition::NextExit);
    let (code, started) = tokio::join!(end, async {
        // The engine must know of the wait before the container ends.
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        engine.start_container(&check).await
    });
    started.unwrap();
    assert_eq!(code.unwrap(), 3);

    let log = engine.logs_of(
        "web",
        &LogOptions {
            follow: true,
            ..Default::default()
        },
    );
    let (lines, stopped) = tokio::join!(log.count(), engine.stop_container("web", None));
    stopped.unwrap();
    assert_eq!(lines, 0);
    assert!(exec("true").await.unwrap_err().to_string().contains("is not running"));
}

#[tokio::test]
async fn copied_files_stay_in_volumes() {
    let (simulation, engine) = start().await;
    let web = create(&engine, "web", "httpd -f").await;
    let page = UploadedFile {
        path: "pages/index.html".to_owned(),
        content: b"hello".to_vec(),
        mode: 0o644,
        user: 0,
        group: 0,
    };
    engine.upload(&web, "/data", &[page]).await.unwrap();
    let files = &simulation.objects()["desk"]["volumes"]["data"]["Files"];
    assert!(files.get("/pages/index.html").is_some(), "{files:#}");

    let (from, to) = (
        engine.hold_volume("data").await.unwrap(),
        engine.hold_volume("copy").await.unwrap(),
    );
    let copied = copy((&engine, &from), (&engine, &to), |_| {}).await.unwrap();
    assert_eq!(copied.digest, engine.digest_of_volume(&to).await.unwrap().digest);
    assert_eq!(copied.bytes, 5);
    engine.release_volume("data").await.unwrap();
    engine.release_volume("copy").await.unwrap();
    let volumes = &simulation.objects()["desk"]["volumes"];
    assert_eq!(volumes["copy"]["Files"], volumes["data"]["Files"]);
}

#[tokio::test]
async fn folders_of_the_host_are_created_on_request() {
    let (_simulation, engine) = start().await;
    assert!(engine.has_path("/srv").await.unwrap());
    assert!(!engine.has_path("/srv/shop/uploads").await.unwrap());
    engine.make_folder("/srv/shop/uploads").await.unwrap();
    assert!(engine.has_path("/srv/shop/uploads").await.unwrap());
}

#[tokio::test]
async fn unknown_calls_are_named() {
    let (simulation, _engine) = start().await;
    let answer = simulation.change(|state| state.send("desk", "GET", "/plugins", &serde_json::Value::Null));
    let refusal = answer.unwrap_err();
    assert_eq!(refusal.status, 501);
    assert!(refusal.message.contains("GET /plugins"), "{refusal:?}");
}
