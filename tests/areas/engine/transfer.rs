//! Tests copies of images between engines.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use hoist_engine::{Engine, EngineError, ImageName, transfer};
use hoist_test_support::{Cleanup, ENGINE_SOCKET, SocketProxy, build_image};

use crate::engine::busybox::build_busybox;
use crate::engine::engines::{Daemon, engine, engine_at};

const MEGABYTE: u64 = 1_000_000;

/// Copies an image, checks its id, and returns the number of sent bytes.
async fn copy(image: &str, from: &Engine, to: &Engine) -> Result<u64, EngineError> {
    let sent = AtomicU64::new(0);
    let progress = |_: &str, bytes| sent.store(bytes, Ordering::Relaxed);
    let mut results = transfer(from, std::slice::from_ref(to), &ImageName::parse(image), progress).await?;
    let id = results.remove(&to.name).unwrap()?;
    assert_eq!(from.image(image).await?.unwrap().id, id);
    assert_eq!(to.image(image).await?.unwrap().id, id);
    Ok(sent.into_inner())
}

#[tokio::test]
async fn only_missing_layers_are_sent() {
    let name = |tag: &str| format!("hoist-engine-test-layers:{tag}");
    let cleanup = Cleanup::default();
    let build = |tag: &str, base: &str, steps: &str| {
        cleanup.image(&name(tag));
        build_image(&name(tag), &format!("FROM {base}\n{steps}"));
        name(tag)
    };
    let noise = |file: &str, megabytes: u64| format!("RUN head -c {} /dev/urandom >/{file}\n", megabytes * MEGABYTE);
    let here = engine().await;
    let daemon = Daemon::start("hoist-engine-test-layers").await;
    let there = daemon.engine("there");
    let small = build("small", "busybox:latest", &noise("small", 1));
    assert!(copy(&small, &here, &there).await.unwrap() > 2 * MEGABYTE);

    // A small image is exported. Its known layers are left out, even the top one.
    let renamed = build("renamed", &small, "ENV SIGNS='<&>'\n");
    assert!(copy(&renamed, &here, &there).await.unwrap() < 10_000);
    let large = build("large", &small, &noise("large", 35));
    let missing = transfer::missing_bytes(&here, &there, &ImageName::parse(&large)).await;
    assert_eq!(missing.unwrap(), 35 * MEGABYTE);
    let sent = copy(&large, &here, &there).await.unwrap();
    assert!((35 * MEGABYTE..35 * MEGABYTE + 200_000).contains(&sent), "{sent}");

    // A small change of a large image needs no export. It has a deletion, links and a long name.
    let long = "n".repeat(150);
    let links =
        format!("RUN rm /small && ln /top /hard && ln -s top /soft && mkdir /d && echo >/d/{long} && : >/empty");
    let changed = build("changed", &large, &format!("{}{links}", noise("top", 1)));
    let source = SocketProxy::start(ENGINE_SOCKET.as_ref());
    let sent = copy(&changed, &engine_at("here", source.socket()), &there)
        .await
        .unwrap();
    assert!((MEGABYTE..2 * MEGABYTE + 200_000).contains(&sent), "{sent}");
    assert!(source.longest_answers() < 10_000_000);
    assert_eq!(copy(&changed, &here, &there).await.unwrap(), 0);
}

#[tokio::test]
async fn lost_connection_is_retried_and_full_disk_is_named() {
    let (small, large) = ("hoist-engine-test-faults:small", "hoist-engine-test-faults:large");
    let cleanup = Cleanup::default();
    cleanup.image(large).image(small);
    let here = engine().await;
    build_busybox(&here, small).await;
    let daemon = Daemon::with_disk("hoist-engine-test-faults", 16).await;
    let proxy = SocketProxy::closing_after(300_000, &daemon.socket());
    let error = copy(small, &here, &engine_at("breaking", proxy.socket()))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("cannot be copied to breaking"), "{error}");
    let proxy = SocketProxy::closing_once_after(300_000, &daemon.socket());
    let there = engine_at("there", proxy.socket());
    copy(small, &here, &there).await.unwrap();
    assert!(proxy.has_closed());

    build_image(
        large,
        &format!("FROM {small}\nRUN busybox head -c 10000000 /dev/zero >/zeros"),
    );
    let error = copy(large, &here, &there).await.unwrap_err();
    assert!(error.to_string().contains("no space left on device"), "{error}");
    assert!(error.hint().unwrap().contains("hoist image prune"));
    assert!(there.image(large).await.unwrap().is_none());
}

#[tokio::test]
async fn image_is_copied_to_several_engines_at_once() {
    let name = "hoist-engine-test-transfer:1";
    let cleanup = Cleanup::default();
    cleanup.image(name);
    let image = ImageName::parse(name);
    let here = engine().await;
    let id = build_busybox(&here, name).await;
    let daemon = Daemon::start("hoist-engine-test-transfer").await;
    let there = daemon.engine("there");
    let ghost = engine_at("ghost", "/nonexistent/hoist-engine-test".into());
    let targets = [there.clone(), ghost];
    let progress = Mutex::new(BTreeMap::new());
    let on_progress = |host: &str, bytes: u64| {
        progress.lock().unwrap().insert(host.to_owned(), bytes);
    };
    let outcome = transfer(&here, &targets, &image, on_progress).await.unwrap();
    assert_eq!(outcome["there"].as_ref().unwrap(), &id);
    let error = outcome["ghost"].as_ref().unwrap_err();
    assert!(error.is_unreachable() && error.to_string().contains("ghost"), "{error}");
    assert!(progress.lock().unwrap()["there"] > 500_000);
    assert_eq!(there.image(name).await.unwrap().unwrap().id, id);

    // An existing image is not sent again. If its name was removed, it is restored.
    there
        .tag(&id, &ImageName::parse("hoist-engine-test-kept"))
        .await
        .unwrap();
    there.remove_image(name, false).await.unwrap();
    progress.lock().unwrap().clear();
    let again = transfer(&here, std::slice::from_ref(&there), &image, on_progress)
        .await
        .unwrap();
    assert_eq!(again["there"].as_ref().unwrap(), &id);
    assert!(progress.lock().unwrap().is_empty());
    assert!(
        there
            .images(std::slice::from_ref(&image))
            .await
            .unwrap()
            .contains_key(&image)
    );

    let absent = ImageName::parse("hoist-engine-test-absent");
    let error = transfer(&here, &[there], &absent, on_progress).await.unwrap_err();
    assert!(error.is_not_found(), "{error}");
}
