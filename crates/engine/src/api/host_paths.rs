//! Checks whether a path exists on an engine's host, and creates folders and files there.
//!
//! No container is started for this. Engines check the source of a mount before they check the
//! image. They also create the missing source of a `binds` entry when a client reads files of the
//! container, even if it never ran.

mod excerpt;

use std::io::Read;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use sha2::{Digest, Sha256};

pub use self::excerpt::Excerpt;
use super::containers::UploadedFile;
use crate::copy::local_files::{FileOwner, FileState, below};
use crate::copy::volume_copy::COPY_TIMEOUT;
use crate::error::{EngineError, unless_missing};
use crate::models;
use crate::transport::connection::Engine;

/// An image id that no engine has.
pub(crate) const NO_IMAGE: &str = "sha256:0000000000000000000000000000000000000000000000000000000000000000";
/// The repository of the empty images of helper containers. Each helper has its own tag, because
/// several exist at the same time.
pub(crate) const EMPTY: &str = "hoist-empty";
/// The start of the names of helper containers.
pub(crate) const HELPER_PREFIX: &str = "hoist-folder-";

/// Gives access to a folder of a host. Names are relative to it, and symbolic links cannot lead to
/// other files of the host.
#[must_use = "`close` removes the helper container"]
pub struct HostFolder {
    engine: Engine,
    helper: String,
}

impl HostFolder {
    /// Returns the state of a file; `None` if it does not exist.
    pub async fn state(&self, name: &Path) -> Result<Option<FileState>, EngineError> {
        self.engine.file_state(&self.helper, &below("/path", name)).await
    }

    /// See [`Engine::delete_file`].
    pub async fn delete(&self, name: &Path) -> Result<(), EngineError> {
        self.engine.delete_file(&self.helper, &below("/path", name)).await
    }

    /// See [`Engine::upload`].
    pub async fn write(&self, files: &[UploadedFile]) -> Result<(), EngineError> {
        self.engine.upload(&self.helper, "/path", files).await
    }

    /// See [`Engine::send_files`].
    pub async fn send(&self, files: Vec<(PathBuf, PathBuf)>) -> Result<(), EngineError> {
        self.engine
            .send_files(&self.helper, Path::new("/path"), files, FileOwner::Same)
            .await
    }

    /// Creates a symbolic link in an existing folder.
    pub async fn link(&self, name: &Path, target: &Path) -> Result<(), EngineError> {
        self.engine
            .send_entry(&self.helper, &below("/path", name), tar::EntryType::Symlink, target)
            .await
    }

    /// Returns the content of a file of at most 256 MiB; `None` if it does not exist.
    pub async fn read(&self, name: &Path) -> Result<Option<Vec<u8>>, EngineError> {
        let archive = match self.archive(name, 1 << 28).await {
            Err(error) if error.is_not_found() => return Ok(None),
            other => other?.unwrap_or_default(),
        };
        let mut archive = tar::Archive::new(archive.as_slice());
        let mut content = Vec::new();
        let first = archive.entries().and_then(|mut entries| {
            entries
                .next()
                .unwrap_or_else(|| Err(std::io::ErrorKind::FileTooLarge.into()))
        });
        let read = first.and_then(|mut entry| entry.read_to_end(&mut content));
        read.map_err(|error| self.engine.refused("read a file of the host", None, &error.to_string()))?;
        Ok(Some(content))
    }

    /// Returns a file or folder as a tar archive. Its entries begin with the last part of `name`.
    pub fn pack(&self, name: &Path) -> BoxStream<'static, Result<Bytes, EngineError>> {
        let engine = self.engine.with_timeout(COPY_TIMEOUT);
        engine.download_archive(&self.helper, &below("/path", name).to_string_lossy())
    }

    /// Unpacks a tar archive in an existing folder.
    pub async fn unpack(
        &self,
        folder: &Path,
        archive: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
    ) -> Result<(), EngineError> {
        let (engine, folder) = (self.engine.with_timeout(COPY_TIMEOUT), below("/path", folder));
        (engine.upload_archive(&self.helper, &folder.to_string_lossy(), archive)).await
    }

    /// Returns whether an existing path is or contains anything but folders.
    pub async fn has_files(&self, name: &Path) -> Result<bool, EngineError> {
        let Some(archive) = self.archive(name, 1 << 20).await? else {
            return Ok(true);
        };
        let mut archive = tar::Archive::new(archive.as_slice());
        let only_folders = archive.entries().is_ok_and(|mut entries| {
            entries.all(|entry| entry.is_ok_and(|entry| entry.header().entry_type().is_dir()))
        });
        Ok(!only_folders)
    }

    /// Returns `None` if the archive has more than `limit` bytes.
    async fn archive(&self, name: &Path, limit: usize) -> Result<Option<Vec<u8>>, EngineError> {
        let path = below("/path", name);
        let archive = (self.engine.archive_start(&self.helper, &path.to_string_lossy(), limit)).await?;
        Ok(Some(archive).filter(|archive| archive.len() <= limit))
    }

    /// Removes the helper container.
    pub async fn close(self) -> Result<(), EngineError> {
        self.engine.remove_helper(&self.helper).await
    }
}

impl Engine {
    /// Opens a folder of the host, which is created if it is missing. It must not be open already.
    /// With `writable`, SELinux lets containers use its files.
    pub async fn open_folder(&self, path: &str, writable: bool) -> Result<HostFolder, EngineError> {
        let option = if writable { "z" } else { "ro" };
        self.open_bind(&format!("open {path}"), format!("{path}:/path:{option}"))
            .await
    }

    /// Opens an existing volume or folder of the host for reading, and leaves it as it is.
    pub async fn open_to_read(&self, source: &str) -> Result<HostFolder, EngineError> {
        self.open_bind(&format!("read {source}"), format!("{source}:/path:ro"))
            .await
    }

    /// Opens the folder `/path` of a helper with this mount. `purpose` determines its name.
    pub(crate) async fn open_bind(&self, purpose: &str, bind: String) -> Result<HostFolder, EngineError> {
        let helper = name_of(purpose);
        self.create_helper(&helper, vec![bind]).await?;
        Ok(HostFolder {
            engine: self.clone(),
            helper,
        })
    }

    /// Returns whether a path exists on the engine's host.
    ///
    /// # Errors
    ///
    /// The engine does not respond.
    pub async fn has_path(&self, path: &str) -> Result<bool, EngineError> {
        let mount = models::Mount {
            typ: Some(models::MountType::BIND),
            source: Some(path.to_owned()),
            target: Some("/path".to_owned()),
            ..Default::default()
        };
        let host_config = models::HostConfig {
            mounts: Some(vec![mount]),
            ..Default::default()
        };
        match self
            .create_container(&name_of(path), None, body(NO_IMAGE, host_config))
            .await
        {
            Err(EngineError::Call { message, .. }) if message.contains("source path does not exist") => Ok(false),
            // A failure of the engine says nothing about the path.
            Err(EngineError::Call {
                status: Some(..500), ..
            }) => Ok(true),
            other => other.map(|_| true),
        }
    }

    /// Creates a folder and its parents on the engine's host, as the engine does when it starts a
    /// container.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub async fn make_folder(&self, path: &str) -> Result<(), EngineError> {
        let name = name_of(path);
        let helper = self.create_helper(&name, vec![format!("{path}:/path")]).await?;
        let read = self.download_archive(&helper, "/path").next().await;
        self.remove_helper(&name).await?;
        read.transpose().map(|_| ())
    }

    /// Writes files for containers into a folder of the engine's host, which is created if it is
    /// missing. A file replaces a folder of the same name with all its content. Concurrent calls
    /// must differ in their first file.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub async fn write_host_files(&self, folder: &str, files: &[UploadedFile]) -> Result<(), EngineError> {
        let first = files.first().map_or("", |file| file.path.trim_end_matches('/'));
        let name = name_of(&format!("{folder}/{first}"));
        // With `z`, SELinux lets containers read the files.
        let helper = self.create_helper(&name, vec![format!("{folder}:/path:z")]).await?;
        let written = self.upload(&helper, "/path", files).await;
        written.and(self.remove_helper(&name).await)
    }

    /// Returns the log settings that the engine gives to a container without any. No call reports them, so a helper
    /// shows them. Concurrent calls must differ in `project`.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub async fn default_log_config(&self, project: &str) -> Result<models::HostConfigLogConfig, EngineError> {
        let name = name_of(&format!("log settings for {project}"));
        let found = async { self.log_config(&self.create_helper(&name, Vec::new()).await?).await }.await;
        self.remove_helper(&name).await.and(found)
    }

    /// Returns the log settings of a container, which include the defaults of its engine.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or has no such container.
    pub async fn log_config(&self, container: &str) -> Result<models::HostConfigLogConfig, EngineError> {
        let host_config = self.inspect_container(container).await?.host_config;
        Ok(host_config.and_then(|config| config.log_config).unwrap_or_default())
    }

    /// Creates a container with bind mounts, and returns its id. It is never started.
    pub(crate) async fn create_helper(&self, name: &str, binds: Vec<String>) -> Result<String, EngineError> {
        let image = format!("{EMPTY}:{name}");
        self.remove_if_exists(name).await?;
        self.create_empty_image(&image).await?;
        let host_config = models::HostConfig {
            network_mode: Some("none".to_owned()),
            binds: Some(binds),
            ..Default::default()
        };
        Ok(self.create_container(name, None, body(&image, host_config)).await?.id)
    }

    pub(crate) async fn remove_helper(&self, name: &str) -> Result<(), EngineError> {
        self.remove_if_exists(name).await?;
        match self.remove_image(&format!("{EMPTY}:{name}"), false).await {
            Err(error) if !error.is_not_found() && !error.is_conflict() => Err(error),
            _ => Ok(()),
        }
    }

    /// Removes a container if it exists. An interrupted run may leave one.
    async fn remove_if_exists(&self, container: &str) -> Result<(), EngineError> {
        unless_missing(self.remove_container(container, true, false).await)
    }
}

/// Converts bind mounts to `binds` entries if the engine should create their source. Engines before
/// API 1.42 ignore `CreateMountpoint` in `mounts`, but all engines create the source of a `binds`
/// entry. Mounts with options that only `mounts` supports stay unchanged.
pub(super) fn with_legacy_binds(mut body: models::ContainerCreateBody) -> models::ContainerCreateBody {
    let Some(host_config) = body.host_config.as_mut() else {
        return body;
    };
    let mut newer = Vec::new();
    for mount in host_config.mounts.take().unwrap_or_default() {
        match older_form(&mount) {
            Some(bind) => host_config.binds.get_or_insert_default().push(bind),
            None => newer.push(mount),
        }
    }
    host_config.mounts = (!newer.is_empty()).then_some(newer);
    body
}

/// Returns a bind mount as a `binds` entry: `SOURCE:TARGET:OPTIONS`. `None` if the engine should
/// not create its source, or if only `mounts` supports its options.
fn older_form(mount: &models::Mount) -> Option<String> {
    let options = mount.bind_options.as_ref()?;
    let (source, target) = (mount.source.as_deref()?, mount.target.as_deref()?);
    let only_newer = [
        options.non_recursive,
        options.read_only_non_recursive,
        options.read_only_force_recursive,
    ];
    let has_form = !source.contains(':') && !target.contains(':') && !only_newer.contains(&Some(true));
    if mount.typ != Some(models::MountType::BIND) || options.create_mountpoint != Some(true) || !has_form {
        return None;
    }
    let access = if mount.read_only == Some(true) { "ro" } else { "rw" };
    let propagation = options.propagation.map(|propagation| propagation.to_string());
    let propagation = propagation.filter(|propagation| !propagation.is_empty());
    let propagation = propagation.map_or_else(String::new, |propagation| format!(",{propagation}"));
    Some(format!("{source}:{target}:{access}{propagation}"))
}

fn body(image: &str, host_config: models::HostConfig) -> models::ContainerCreateBody {
    models::ContainerCreateBody {
        image: Some(image.to_owned()),
        cmd: Some(vec!["-".to_owned()]),
        host_config: Some(host_config),
        ..Default::default()
    }
}

pub(crate) fn name_of(path: &str) -> String {
    let digest = Sha256::digest(path.as_bytes());
    format!("{HELPER_PREFIX}{}", hex::encode(&digest[..6]))
}

/// Returns a read-only mount of a path of the host at the same path.
pub(crate) fn read_only_mount(path: &str) -> models::Mount {
    models::Mount {
        typ: Some(models::MountType::BIND),
        source: Some(path.to_owned()),
        target: Some(path.to_owned()),
        read_only: Some(true),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_that_create_their_source_become_binds() {
        let bind = |target: &str, options: models::MountBindOptions| models::Mount {
            typ: Some(models::MountType::BIND),
            source: Some("/srv/new".to_owned()),
            target: Some(target.to_owned()),
            read_only: Some(target == "/b"),
            bind_options: Some(options),
            ..Default::default()
        };
        let create = models::MountBindOptions {
            create_mountpoint: Some(true),
            ..Default::default()
        };
        let shared = models::MountBindOptions {
            propagation: Some(models::MountBindOptionsPropagationEnum::RSHARED),
            ..create.clone()
        };
        let non_recursive_bind = models::MountBindOptions {
            non_recursive: Some(true),
            ..create.clone()
        };
        let unchanged = vec![
            bind("/c", models::MountBindOptions::default()),
            bind("/d", non_recursive_bind),
        ];
        let body = models::ContainerCreateBody {
            host_config: Some(models::HostConfig {
                mounts: Some([vec![bind("/a", create), bind("/b", shared)], unchanged.clone()].concat()),
                ..Default::default()
            }),
            ..Default::default()
        };
        let host_config = with_legacy_binds(body).host_config.unwrap();
        let binds = ["/srv/new:/a:rw", "/srv/new:/b:ro,rshared"].map(str::to_owned);
        assert_eq!(host_config.binds, Some(binds.to_vec()));
        assert_eq!(host_config.mounts, Some(unchanged));
    }
}
