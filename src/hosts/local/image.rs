//! Builds the host image that local hosts boot from: once per base image, on the operator's own
//! engine.
//!
//! The image's name contains a digest of the template and the base image. A change of either
//! creates a new image, and existing images are never changed.

use std::collections::HashMap;
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::{Arc, Mutex};

use sha2::{Digest, Sha256};
use tokio::sync::OnceCell;

use crate::hosts::{CreateProgress, HostError, OnProviderProgress};
use hoist_compose::model::Build;
use hoist_engine::labels::HOST_IMAGE_BASE;
use hoist_engine::{Credentials, Engine, EngineError, ImageName};

const TEMPLATE: &str = include_str!("../../../provision/local-host/Dockerfile.j2");
const BOOT: &str = include_str!("../../../provision/local-host/boot");
const REPOSITORY: &str = "hoist-host";

/// The host images that this run has requested, by base image.
#[derive(Debug, Default)]
pub struct HostImages {
    by_base: Mutex<HashMap<String, Arc<OnceCell<String>>>>,
}

impl HostImages {
    /// Returns the id of the host image for `base`, and builds it if it is missing. Parallel
    /// calls build it only once.
    pub async fn ensure(
        &self,
        engine: &Engine,
        host: &str,
        base: &str,
        progress: OnProviderProgress<'_>,
    ) -> Result<String, HostError> {
        let cell = {
            let mut by_base = self.by_base.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            Arc::clone(by_base.entry(base.to_owned()).or_default())
        };
        let building = || progress(CreateProgress::Preparing(format!("host image from {base}")));
        cell.get_or_try_init(|| ensure(engine, host, base, &building))
            .await
            .cloned()
    }
}

/// Returns whether the host image for `base` must be built before a host can be created. This is
/// also true if the base image must be pulled.
pub async fn is_missing(engine: &Engine, base: &str) -> Result<bool, EngineError> {
    let Some(found) = engine.image(base).await? else {
        return Ok(true);
    };
    Ok(engine.image(&image_name(&render(base), &found.id)).await?.is_none())
}

async fn ensure(engine: &Engine, host: &str, base: &str, building: &(dyn Fn() + Sync)) -> Result<String, HostError> {
    let failed = |source| HostError::Local {
        host: host.to_owned(),
        action: "building the host image".into(),
        source: Box::new(source),
    };
    let base_id = base_image(engine, base).await?;
    let dockerfile = render(base);
    let name = image_name(&dockerfile, &base_id);
    if engine.image(&name).await.map_err(failed)?.is_none() {
        building();
    }
    // Any project can give this name to its own image, so only the result of a build counts. The
    // engine takes it from its cache.
    build(engine, &name, base, &dockerfile).await.map_err(failed)
}

/// Returns the base image's id. Pulls the image if it is missing.
async fn base_image(engine: &Engine, base: &str) -> Result<String, HostError> {
    let cannot = |source| HostError::BaseImage {
        image: base.to_owned(),
        source: Box::new(source),
    };
    if !is_reference(base) {
        return Err(cannot(EngineError::Image {
            engine: engine.name.clone(),
            image: base.to_owned(),
            reason: "it is not a valid image name".into(),
        }));
    }
    if let Some(image) = engine.image(base).await.map_err(cannot)? {
        return Ok(image.id);
    }
    let pulled = engine
        .pull(&ImageName::parse(base), None, &Credentials::default(), |_| {})
        .await;
    Ok(pulled.map_err(cannot)?.id)
}

/// Returns whether `name` has only characters of image references. It becomes part of a line in a
/// Dockerfile, so it must not contain white space.
fn is_reference(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c))
}

fn render(base: &str) -> String {
    let mut environment = minijinja::Environment::new();
    environment.set_undefined_behavior(minijinja::UndefinedBehavior::Strict);
    environment
        .render_str(TEMPLATE, minijinja::context! { base })
        .expect("the template is part of the program and a test renders it")
}

fn image_name(dockerfile: &str, base_id: &str) -> String {
    let mut digest = Sha256::new();
    for part in [dockerfile, BOOT, base_id] {
        digest.update(part.len().to_le_bytes());
        digest.update(part);
    }
    let hex: String = digest
        .finalize()
        .iter()
        .take(8)
        .map(|byte| format!("{byte:02x}"))
        .collect();
    format!("{REPOSITORY}:{hex}")
}

async fn build(engine: &Engine, name: &str, base: &str, dockerfile: &str) -> Result<String, EngineError> {
    let context = context().map_err(|source| EngineError::BuildContext {
        path: std::env::temp_dir(),
        source,
    })?;
    let build = Build {
        context: context.path().to_owned(),
        dockerfile_inline: Some(dockerfile.to_owned()),
        labels: [(HOST_IMAGE_BASE.to_owned(), base.to_owned())].into(),
        ..Build::default()
    };
    engine.build(name, &build, &Credentials::default(), |_| {}).await
}

/// Creates a temporary folder with the files that the Dockerfile copies.
fn context() -> std::io::Result<tempfile::TempDir> {
    let folder = tempfile::tempdir()?;
    let mut boot = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o755)
        .open(folder.path().join("boot"))?;
    boot.write_all(BOOT.as_bytes())?;
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dockerfile_starts_from_the_base_image() {
        assert!(render("debian:12").contains("\nFROM debian:12\n"));
    }

    #[test]
    fn image_name_depends_on_template_and_base_image() {
        let name = image_name("FROM a", "sha256:1");
        assert_eq!(name, image_name("FROM a", "sha256:1"));
        assert_ne!(name, image_name("FROM a", "sha256:2"));
        assert_ne!(name, image_name("FROM b", "sha256:1"));
        assert!(name.starts_with("hoist-host:") && name.len() == "hoist-host:".len() + 16);
    }

    #[test]
    fn invalid_image_references_are_rejected() {
        assert!(is_reference("registry.example.org:5000/base/debian@sha256:ab"));
        for name in ["", "debian:12\nRUN true", "debian 12", "debian:12#"] {
            assert!(!is_reference(name), "{name:?}");
        }
    }
}
