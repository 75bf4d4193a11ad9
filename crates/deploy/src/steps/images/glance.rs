//! Loads images from Glance on the engines that need them.
//!
//! A host downloads the archive itself. If it cannot, or if there is no pool, the archive passes
//! through this machine. Each loaded version gets a tag with the start of its checksum, which tells
//! the next run that the engine has it. The tag `latest` is on the version that services use.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use futures_util::future::{join_all, try_join_all};
use futures_util::stream;
use tokio::sync::OnceCell;

use crate::error::StepError;
use crate::event::ImageProgress;
use crate::step_context::StepContext;
use hoist_bootstrap::glance_download::{self, Download};
use hoist_bootstrap::{BootstrapError, SshSession};
use hoist_compose::Service;
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, ImageName};
use hoist_hosts::openstack::CloudError;
use hoist_hosts::openstack::glance::{Checksum, Glance, GlanceImage};
use hoist_plan::resources::images;

/// Number of digits of the checksum in the tag of a version.
const TAG_DIGITS: usize = 32;
const CHUNK_BYTES: usize = 1 << 18;

/// Returns a service that takes this image from Glance.
pub(crate) fn service_of<'a>(context: &'a StepContext, image: &ImageName) -> Option<&'a Service> {
    let project = &context.project;
    let mut services = project.services.values();
    services.find(|service| service.glance_image().is_some() && images::name(project, service) == *image)
}

/// Gives the engines the newest version of a service's image, and returns its exact name. Without
/// `newest`, does not ask Glance if all engines have the same version.
pub(crate) async fn provide(
    context: &StepContext,
    service: &Service,
    engines: &[&Engine],
    newest: bool,
) -> Result<ImageName, StepError> {
    let image = images::name(&context.project, service);
    let engines: BTreeMap<&str, &Engine> = engines.iter().map(|engine| (engine.name.as_str(), *engine)).collect();
    let current = try_join_all(engines.values().map(|engine| engine.image(image.as_str()))).await?;
    let current: Vec<Option<String>> = current.into_iter().map(|found| Some(found?.id)).collect();
    if let Some(Some(id)) = current
        .first()
        .filter(|first| !newest && current.iter().all(|id| id == *first))
    {
        return Ok(ImageName::parse(id));
    }
    let written = service.image.as_deref().unwrap_or_default();
    let of_cloud = |error| cloud_error(written, error);
    let operator = &context.operator;
    let opening = Glance::open(&operator.clouds, Some(&context.project), operator.cloud_caller());
    let glance = opening.await.map_err(of_cloud)?;
    let found = glance
        .find(service.glance_image().unwrap_or_default())
        .await
        .map_err(of_cloud)?;
    let checksum = found.checksum().map_err(of_cloud)?;
    let loader = Loader {
        context,
        written,
        version: ImageName::parse(&format!("{image}:{}", &checksum.value[..TAG_DIGITS])),
        glance: &glance,
        found: &found,
        checksum,
        token_was_sent: OnceCell::new(),
        archive: OnceCell::new(),
    };
    let loads = join_all(engines.values().map(|engine| loader.provide(engine)));
    let loaded = context.unless_interrupted(loads).await;
    if loader.token_was_sent.initialized() {
        glance.revoke_token().await;
    }
    let ids: Vec<String> = loaded?.into_iter().collect::<Result<_, _>>()?;
    // Only now, so that a failure on one host changes nothing on the others.
    for ((engine, id), before) in engines.values().zip(&ids).zip(current) {
        if before.as_ref() != Some(id) {
            engine.tag(id, &image).await?;
        }
    }
    // Engines with the containerd image store use other ids.
    Ok(match ids.first().filter(|first| ids.iter().all(|id| id == *first)) {
        Some(id) => ImageName::parse(id),
        None => loader.version,
    })
}

/// Loads one version of an image.
struct Loader<'a> {
    context: &'a StepContext,
    /// `glance://NAME`
    written: &'a str,
    version: ImageName,
    glance: &'a Glance,
    found: &'a GlanceImage,
    checksum: Checksum,
    token_was_sent: OnceCell<()>,
    /// The verified archive on this machine, if an engine needs it.
    archive: OnceCell<Arc<std::fs::File>>,
}

impl Loader<'_> {
    /// Loads the version unless the engine has it. Returns its id there.
    async fn provide(&self, engine: &Engine) -> Result<String, StepError> {
        if let Some(present) = engine.image(self.version.as_str()).await? {
            return Ok(present.id);
        }
        let host = engine.name.clone();
        let status = "Downloading from Glance".to_owned();
        self.report(ImageProgress::Pulling {
            host: host.clone(),
            status,
        });
        let output = match self.load_on_host(&host).await? {
            Some(output) => output,
            None => self.load_through_this_machine(engine).await?,
        };
        let loaded = try_join_all(loaded_names(&output).map(|name| engine.inspect_image(name))).await?;
        let mut ids: BTreeSet<String> = loaded.into_iter().filter_map(|image| image.id).collect();
        let count = ids.len();
        let Some(id) = ids.pop_first().filter(|_| count == 1) else {
            let reason = format!("its archive contains {count} images instead of one");
            return Err(self.error(reason, "store one image with `hoist image to-glance`"));
        };
        engine.tag(&id, &self.version).await?;
        self.report(ImageProgress::Provided { host });
        Ok(id)
    }

    /// Returns the output of `docker load`; `None` if the host cannot download the archive.
    async fn load_on_host(&self, name: &str) -> Result<Option<String>, StepError> {
        let operator = &self.context.operator;
        let Some(host) = self.context.hosts.iter().find(|host| host.name == name) else {
            return Ok(None);
        };
        if !self.glance.can_lend_token().await {
            return Ok(None);
        }
        let failed = |error: BootstrapError| StepError::Glance {
            image: self.written.to_owned(),
            reason: cause_chain(&error),
            hint: error.hint(),
        };
        let request = self.glance.download_request(self.found).await;
        let request = request.map_err(|error| cloud_error(self.written, error))?;
        let session = SshSession::connect(host, &operator.runtime, operator.ssh_timeout, &|_| ()).await;
        let session = session.map_err(failed)?;
        let _set_before = self.token_was_sent.set(());
        match glance_download::load(&session, &request, &self.checksum)
            .await
            .map_err(failed)?
        {
            Download::Loaded(output) => Ok(Some(output)),
            Download::Mismatch => Err(self.mismatch(name)),
            Download::Unreachable(reason) => {
                self.context.events.note(format!(
                    "{name} gets `{}` through this machine, because it cannot download it: {reason}",
                    self.written
                ));
                Ok(None)
            }
        }
    }

    async fn load_through_this_machine(&self, engine: &Engine) -> Result<String, StepError> {
        let download = || async {
            match self.glance.download(self.found).await {
                Ok((file, checksum)) if checksum == self.checksum => Ok(Arc::new(file)),
                Ok(_) => Err(self.mismatch("this machine")),
                Err(error) => Err(cloud_error(self.written, error)),
            }
        };
        let file = Arc::clone(self.archive.get_or_try_init(download).await?);
        // Several engines read the file at the same time, each at its own position.
        let chunks = stream::try_unfold((file, 0), |(file, position)| async move {
            let mut chunk = vec![0; CHUNK_BYTES];
            let count = file.read_at(&mut chunk, position)?;
            chunk.truncate(count);
            Ok((count > 0).then(|| (chunk.into(), (file, position + count as u64))))
        });
        Ok(engine.load_archive(chunks).await?)
    }

    fn mismatch(&self, host: &str) -> StepError {
        let reason = format!("the download on {host} does not match the checksum in Glance");
        self.error(
            reason,
            "run the same command again; if it fails again, store the image again",
        )
    }

    fn error(&self, reason: String, hint: &str) -> StepError {
        StepError::Glance {
            image: self.written.to_owned(),
            reason,
            hint: Some(hint.to_owned()),
        }
    }

    fn report(&self, progress: ImageProgress) {
        self.context.events.image(self.written, progress);
    }
}

fn cloud_error(image: &str, error: CloudError) -> StepError {
    match error {
        CloudError::Interrupted { .. } => StepError::Interrupted,
        error => StepError::Glance {
            image: image.to_owned(),
            reason: cause_chain(&error),
            hint: error.hint(),
        },
    }
}

/// Returns the names and ids in the output of `docker load`.
fn loaded_names(output: &str) -> impl Iterator<Item = &str> {
    let names = output.lines().filter_map(|line| {
        line.strip_prefix("Loaded image ID: ")
            .or_else(|| line.strip_prefix("Loaded image: "))
    });
    names.map(str::trim)
}
