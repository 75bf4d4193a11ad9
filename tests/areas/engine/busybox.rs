//! Builds small images with busybox.

use std::os::unix::fs::PermissionsExt;

use hoist_compose::model::Build;
use hoist_engine::{Credentials, Engine};
use hoist_test_support::docker_command;

/// Creates a build context with busybox and a Dockerfile. The program comes from the image
/// `busybox`, whose `cat` copies its own executable. The machine itself needs no busybox.
pub fn busybox_context() -> tempfile::TempDir {
    let folder = tempfile::Builder::new().prefix("hoist-engine-test-").tempdir().unwrap();
    let words = [
        "run",
        "--rm",
        "--network",
        "none",
        "busybox:latest",
        "cat",
        "/proc/self/exe",
    ];
    let copied = docker_command(&words).output().unwrap();
    let reason = String::from_utf8_lossy(&copied.stderr);
    assert!(
        copied.status.success(),
        "no busybox (`setup/base-images` creates the image): {reason}"
    );
    let program = folder.path().join("busybox");
    std::fs::write(&program, copied.stdout).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::write(
        folder.path().join("Dockerfile"),
        "FROM scratch\nCOPY busybox /bin/busybox\nCOPY busybox /bin/sh\nENV PATH=/bin\nCMD [\"sh\"]\n",
    )
    .unwrap();
    folder
}

/// Builds an image from [`busybox_context`] and returns its id. It shares no layers with images of
/// other tests: the classic builder fails if a cached image is removed during the build.
pub async fn build_busybox(engine: &Engine, image: &str) -> String {
    let folder = busybox_context();
    let dockerfile = std::fs::read_to_string(folder.path().join("Dockerfile")).unwrap();
    let build = Build {
        context: folder.path().to_owned(),
        dockerfile_inline: Some(dockerfile.replace("scratch\n", &format!("scratch\nLABEL test={image}\n"))),
        ..Build::default()
    };
    engine
        .build(image, &build, &Credentials::default(), |_| {})
        .await
        .unwrap()
}
