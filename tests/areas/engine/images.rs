//! Tests image builds and pulls.

use hoist_compose::model::Build;
use hoist_engine::{Credentials, EngineError, ImageName};
use hoist_test_support::Cleanup;

use crate::engine::busybox::busybox_context;
use crate::engine::engines::engine;

#[tokio::test]
async fn build_applies_arguments_target_labels_and_tags() {
    let name = "hoist-engine-test-build";
    let other = "hoist-engine-test-build:other";
    let cleanup = Cleanup::default();
    cleanup.image(name).image(other);
    let engine = engine().await;
    let folder = busybox_context();
    std::fs::write(folder.path().join("secret"), "x").unwrap();
    std::fs::write(folder.path().join(".dockerignore"), "secret\nDockerfile").unwrap();
    let build = Build {
        context: folder.path().to_owned(),
        dockerfile_inline: Some(
            "FROM scratch AS first\nARG WHO\nCOPY . /\nENV GREETING=$WHO\n\
             RUN [\"/busybox\", \"sh\", \"-c\", \"/busybox grep -c named /etc/hosts; /busybox ls -a / | /busybox tr '\\n' ' '\"]\n\
             FROM first AS second\nENV NEVER=1\n"
                .into(),
        ),
        args: [("WHO".to_owned(), Some("world".to_owned())), ("UNSET".to_owned(), None)].into_iter().collect(),
        target: Some("first".into()),
        labels: [("a".to_owned(), "b=c&d".to_owned())].into_iter().collect(),
        tags: vec![other.to_owned()],
        extra_hosts: ["one", "two"].map(|host| (format!("{host}.named"), "10.9.8.7".to_owned())).to_vec(),
        network: Some("host".into()),
        shm_size: Some(3 << 30),
        no_cache: true,
        ..Build::default()
    };
    let mut lines = Vec::new();
    let id = engine
        .build(name, &build, &Credentials::default(), |line| {
            lines.push(line.to_owned())
        })
        .await
        .unwrap();
    let image = engine.inspect_image(name).await.unwrap();
    let config = image.config.unwrap();
    assert_eq!(image.id.as_ref(), Some(&id));
    assert_eq!(config.env.unwrap().last().unwrap(), "GREETING=world");
    assert_eq!(config.labels.unwrap()["a"], "b=c&d");
    assert_eq!(engine.image(other).await.unwrap().unwrap().id, id);
    // The build saw both extra hosts. The Dockerfile and the ignored file were not in the build
    // context.
    assert!(lines.iter().any(|line| line == "2"), "{lines:#?}");
    let files = lines.iter().find(|line| line.contains("busybox dev")).unwrap();
    assert!(!files.contains("ockerfile") && !files.contains("secret"), "{files}");
}

#[tokio::test]
async fn failed_build_error_contains_last_output_lines() {
    let name = "hoist-engine-test-failing";
    let cleanup = Cleanup::default();
    cleanup.image(name);
    let engine = engine().await;
    let folder = busybox_context();
    let build = |dockerfile: &str| Build {
        context: folder.path().to_owned(),
        dockerfile_inline: Some(dockerfile.to_owned()),
        ..Build::default()
    };
    let failing = build(
        "FROM scratch\nCOPY busybox /bin/sh\nRUN i=0; while [ $i -lt 50 ]; do echo line $i; i=$((i+1)); done; exit 7\n",
    );
    let mut lines = Vec::new();
    let on_line = |line: &str| lines.push(line.to_owned());
    let error = engine
        .build(name, &failing, &Credentials::default(), on_line)
        .await
        .unwrap_err();
    // The classic builder leaves unnamed images of the steps before the failure.
    let left = lines
        .iter()
        .filter_map(|line| line.strip_prefix(" ---> "))
        .find(|id| id.len() == 12);
    cleanup.image(left.unwrap());
    let EngineError::Build { image, reason, output } = error else {
        panic!("{error:?}");
    };
    assert_eq!(image, name);
    assert!(reason.contains("returned a non-zero code: 7"), "{reason}");
    assert!(
        output.len() == 20 && output.contains(&"line 49".to_owned()),
        "{output:?}"
    );

    let wrong = build("FORM scratch\n");
    let error = engine
        .build(name, &wrong, &Credentials::default(), |_| {})
        .await
        .unwrap_err();
    assert!(
        matches!(&error, EngineError::Build { reason, .. } if reason.contains("FORM")),
        "{error:?}"
    );
}

#[tokio::test]
async fn unreachable_registry_causes_image_error() {
    let engine = engine().await;
    let name = "localhost:1/hoist-engine-test/none:1";
    let image = ImageName::parse(name);
    let error = engine
        .pull(&image, None, &Credentials::default(), |_| {})
        .await
        .unwrap_err();
    assert!(
        matches!(&error, EngineError::Image { image, .. } if image == name),
        "{error:?}"
    );
    let error = engine
        .registry_digest(&image, &Credentials::default())
        .await
        .unwrap_err();
    assert!(
        matches!(&error, EngineError::Image { image, .. } if image == name),
        "{error:?}"
    );
    assert!(engine.image(name).await.unwrap().is_none());
}
