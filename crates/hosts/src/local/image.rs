//! Builds the host image that local hosts boot from: once per base image, on the operator's own
//! engine.
//!
//! The image's name contains a digest of the template, the base image and the script that installs
//! Docker, which has the requested source and version. A change of any of them creates a new image,
//! and existing images are never changed.

use std::collections::HashMap;
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::{Arc, Mutex};

use sha2::{Digest, Sha256};
use tokio::sync::OnceCell;

use crate::{CreateProgress, HostError, OnProviderProgress, Warn};
use hoist_compose::model::{Build, LocalHosts};
use hoist_engine::labels::HOST_IMAGE_BASE;
use hoist_engine::{Credentials, Engine, EngineError, ImageName};

const TEMPLATE: &str = include_str!("../../../../provision/local-host/Dockerfile.j2");
const BOOT: &str = include_str!("../../../../provision/local-host/boot");
const REPOSITORY: &str = "hoist-host";

/// The host images that this run has requested.
#[derive(Debug, Default)]
pub struct HostImages {
    /// The script that installs Docker in the images of hosts that are not `bare`.
    install_script: Option<String>,
    /// The ids of the images, by their Dockerfile.
    built: Mutex<HashMap<String, Arc<OnceCell<String>>>>,
}

/// What a host image is built from.
#[derive(Clone, Copy)]
struct ImageInputs<'a> {
    base: &'a str,
    install_script: Option<&'a str>,
}

impl HostImages {
    pub fn with_docker(install_script: Option<String>) -> HostImages {
        HostImages {
            install_script,
            built: Mutex::default(),
        }
    }

    fn inputs<'a>(&'a self, settings: &'a LocalHosts) -> ImageInputs<'a> {
        ImageInputs {
            base: &settings.image,
            install_script: self.install_script.as_deref().filter(|_| !settings.bare),
        }
    }

    /// Returns the id of the image for hosts with these settings, and builds it if it is missing.
    /// Parallel calls build it only once.
    pub async fn ensure(
        &self,
        engine: &Engine,
        host: &str,
        settings: &LocalHosts,
        progress: OnProviderProgress<'_>,
        warn: &Warn,
    ) -> Result<String, HostError> {
        let inputs = self.inputs(settings);
        let base = inputs.base;
        let cell = {
            let mut built = self.built.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            Arc::clone(built.entry(render(inputs)).or_default())
        };
        let building = || progress(CreateProgress::Preparing(format!("host image from {base}")));
        let build = || async {
            match ensure(engine, host, inputs, &building).await {
                // Bootstrap retries the installation, and explains why it fails.
                Err(HostError::Local { .. }) if inputs.install_script.is_some() => {
                    let bare = ImageInputs {
                        install_script: None,
                        ..inputs
                    };
                    let image = ensure(engine, host, bare, &building).await?;
                    warn.show(format!(
                        "cannot install Docker in the host image from `{base}`; installing it on each host instead"
                    ));
                    Ok(image)
                }
                outcome => outcome,
            }
        };
        cell.get_or_try_init(build).await.cloned()
    }

    /// Returns whether an image must be built before a host with these settings can be created.
    /// This is also true if the base image must be pulled.
    pub async fn is_missing(&self, engine: &Engine, settings: &LocalHosts) -> Result<bool, EngineError> {
        let inputs = self.inputs(settings);
        let Some(found) = engine.image(inputs.base).await? else {
            return Ok(true);
        };
        Ok(engine.image(&image_name(inputs, &found.id)).await?.is_none())
    }
}

async fn ensure(
    engine: &Engine,
    host: &str,
    inputs: ImageInputs<'_>,
    building: &(dyn Fn() + Sync),
) -> Result<String, HostError> {
    let failed = |source| HostError::Local {
        host: host.to_owned(),
        action: "building the host image".into(),
        source: Box::new(source),
    };
    let base_id = base_image(engine, inputs.base).await?;
    let name = image_name(inputs, &base_id);
    if engine.image(&name).await.map_err(failed)?.is_none() {
        building();
    }
    // Any project can give this name to its own image, so only the result of a build counts. The
    // engine takes it from its cache.
    build(engine, &name, inputs).await.map_err(failed)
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

fn render(inputs: ImageInputs<'_>) -> String {
    let (base, docker) = (inputs.base, inputs.install_script.is_some());
    let mut environment = minijinja::Environment::new();
    environment.set_undefined_behavior(minijinja::UndefinedBehavior::Strict);
    environment
        .render_str(TEMPLATE, minijinja::context! { base, docker })
        .expect("the template is part of the program and a test renders it")
}

fn image_name(inputs: ImageInputs<'_>, base_id: &str) -> String {
    let mut digest = Sha256::new();
    for part in [
        render(inputs).as_str(),
        BOOT,
        inputs.install_script.unwrap_or_default(),
        base_id,
    ] {
        digest.update(part.len().to_le_bytes());
        digest.update(part);
    }
    format!("{REPOSITORY}:{}", hex::encode(&digest.finalize()[..8]))
}

async fn build(engine: &Engine, name: &str, inputs: ImageInputs<'_>) -> Result<String, EngineError> {
    let context = context(inputs).map_err(|source| EngineError::BuildContext {
        path: std::env::temp_dir(),
        source,
    })?;
    let build = Build {
        context: context.path().to_owned(),
        dockerfile_inline: Some(render(inputs)),
        labels: [(HOST_IMAGE_BASE.to_owned(), inputs.base.to_owned())].into(),
        ..Build::default()
    };
    engine.build(name, &build, &Credentials::default(), |_| {}).await
}

/// Creates a temporary folder with the files that the Dockerfile copies.
fn context(inputs: ImageInputs<'_>) -> std::io::Result<tempfile::TempDir> {
    let folder = tempfile::tempdir()?;
    let mut boot = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o755)
        .open(folder.path().join("boot"))?;
    boot.write_all(BOOT.as_bytes())?;
    if let Some(script) = inputs.install_script {
        std::fs::write(folder.path().join("install-docker"), script)?;
    }
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inputs<'a>(base: &'a str, install_script: Option<&'a str>) -> ImageInputs<'a> {
        ImageInputs { base, install_script }
    }

    #[test]
    fn dockerfile_starts_from_the_base_image() {
        assert!(render(inputs("debian:12", None)).contains("\nFROM debian:12\n"));
    }

    #[test]
    fn only_images_of_bare_hosts_lack_docker() {
        let images = HostImages::with_docker(Some("true".to_owned()));
        for bare in [false, true] {
            let image = "debian:12".to_owned();
            let dockerfile = render(images.inputs(&LocalHosts {
                image,
                bare,
                has_default_image: false,
            }));
            assert_eq!(dockerfile.contains("COPY install-docker"), !bare);
        }
    }

    #[test]
    fn image_name_depends_on_base_image_and_docker_version() {
        let name = image_name(inputs("a", Some("version=26")), "sha256:1");
        assert_eq!(name, image_name(inputs("a", Some("version=26")), "sha256:1"));
        assert_ne!(name, image_name(inputs("a", Some("version=26")), "sha256:2"));
        assert_ne!(name, image_name(inputs("b", Some("version=26")), "sha256:1"));
        assert_ne!(name, image_name(inputs("a", Some("version=28")), "sha256:1"));
        assert_ne!(name, image_name(inputs("a", None), "sha256:1"));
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
