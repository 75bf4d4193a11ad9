//! Finds, stores and downloads archives of Docker images in Glance.
//!
//! They have the container format `docker`, and their data is the output of `docker save`.

mod data;

use std::io;

use bytes::Bytes;
use futures_util::Stream;
use serde::Deserialize;
use serde_json::json;

use super::request::{CloudRequest, CloudService};
use super::session::CloudSession;
pub use super::session::SignedRequest;
use super::{Caller, CloudError, CloudInputs};
use hoist_compose::Project;
use hoist_compose::model::{GroupProvider, Openstack};
use hoist_engine::error::Logged;

/// The property with the id that the image had on the engine that exported it.
const SOURCE: &str = "hoist_image_id";

/// An image in Glance.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct GlanceImage {
    pub id: String,
    status: String,
    owner: Option<String>,
    container_format: Option<String>,
    created_at: String,
    os_hash_algo: Option<String>,
    os_hash_value: Option<String>,
    hoist_image_id: Option<String>,
}

/// The checksum of an image's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checksum {
    /// `sha256`, `sha384` or `sha512`.
    pub algorithm: &'static str,
    /// Lowercase hexadecimal digits, at least 64.
    pub value: String,
}

impl GlanceImage {
    /// Returns the checksum that Glance computed when it received the data.
    ///
    /// # Errors
    ///
    /// The image has none, or only an MD5.
    pub fn checksum(&self) -> Result<Checksum, CloudError> {
        let mut known = ["sha256", "sha384", "sha512"].into_iter();
        let algorithm = known.find(|known| self.os_hash_algo.as_deref() == Some(known));
        let is_valid = |value: &&String| value.len() >= 64 && value.bytes().all(|digit| digit.is_ascii_hexdigit());
        match algorithm.zip(self.os_hash_value.as_ref().filter(is_valid)) {
            Some((algorithm, value)) => Ok(Checksum {
                algorithm,
                value: value.to_ascii_lowercase(),
            }),
            None => Err(CloudError::Configuration {
                message: format!("Glance has no SHA-2 checksum of image {}", self.id),
                hint: "store the image again with `hoist image to-glance`".to_owned(),
            }),
        }
    }

    fn is_archive(&self) -> bool {
        self.status == "active" && self.container_format.as_deref() == Some("docker")
    }
}

/// The result of [`Glance::store`].
#[derive(Debug)]
pub struct StoredImage {
    pub id: String,
    /// False if Glance had the same image under this name.
    pub is_new: bool,
}

/// A login to Glance, with a token of its own.
#[derive(Debug)]
pub struct Glance {
    session: CloudSession,
}

impl Glance {
    /// Logs in to the cloud of the project's OpenStack hosts. Without such hosts, the `OS_*`
    /// variables select the cloud.
    ///
    /// # Errors
    ///
    /// No cloud is configured, or the login fails.
    pub async fn open(inputs: &CloudInputs, project: Option<&Project>, caller: Caller) -> Result<Glance, CloudError> {
        let mut groups = project.into_iter().flat_map(|project| project.hosts.values());
        let settings = groups.find_map(|group| match &group.provider {
            GroupProvider::Openstack(settings) => Some(&**settings),
            _ => None,
        });
        let access = inputs.access(settings.unwrap_or(&Openstack::default()))?;
        let session = CloudSession::open(&access, caller).await?;
        Ok(Glance { session })
    }

    /// Returns the newest archive with this name, or the one with this id.
    ///
    /// # Errors
    ///
    /// There is none, or several other projects offer one.
    pub async fn find(&self, name: &str) -> Result<GlanceImage, CloudError> {
        let is_id = name.len() == 36 && name.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        let found = self.list(if is_id { "id" } else { "name" }, name).await?;
        choose(name, found, self.session.project_id.as_deref())
    }

    /// Returns the request that downloads an image. Call [`Self::revoke_token`] after its use.
    ///
    /// # Errors
    ///
    /// The cloud has no Glance.
    pub async fn download_request(&self, image: &GlanceImage) -> Result<SignedRequest, CloudError> {
        let path = format!("images/{}/file", image.id);
        let request = CloudRequest::get(CloudService::Image, path, "download an image");
        self.session.sign(&request).await
    }

    /// Downloads an image to a temporary file without a name. Returns the file and its checksum.
    ///
    /// # Errors
    ///
    /// The download or the file fails.
    pub async fn download(&self, image: &GlanceImage) -> Result<(std::fs::File, Checksum), CloudError> {
        let request = self.download_request(image).await?;
        let download = data::download(&request, image.checksum()?.algorithm);
        self.session.caller.wait(data::DOWNLOAD, download).await
    }

    /// Returns whether hosts may get the token. That of the operator's settings would stay valid.
    pub async fn can_lend_token(&self) -> bool {
        !self.session.has_operators_token().await
    }

    /// Ends the login, so that its token is worthless on the hosts that had it.
    pub async fn revoke_token(&self) {
        if let Err(reason) = self.session.revoke_token().await {
            let message = format!("the token that hosts used for Glance stays valid until it expires: {reason}");
            self.session.caller.warn.show(message);
        }
    }

    /// Stores the archive of the engine's image `source` as the newest image with this name.
    ///
    /// # Errors
    ///
    /// The cloud refuses the image, or has other data than was sent. Glance then keeps nothing.
    pub async fn store<S>(
        &self,
        name: &str,
        source: &str,
        archive: impl FnOnce() -> S,
    ) -> Result<StoredImage, CloudError>
    where
        S: Stream<Item = io::Result<Bytes>> + Send + 'static,
    {
        let project = self.session.project_id.as_deref();
        let is_same =
            |image: &GlanceImage| image.owner.as_deref() == project && image.hoist_image_id.as_deref() == Some(source);
        let is_empty = |image: &GlanceImage| is_same(image) && image.status == "queued";
        let existing = self.list("name", name).await?;
        // An interrupted run leaves an image without data.
        for image in existing.iter().filter(|image| is_empty(image)) {
            self.session.remove(&delete(&image.id)).await?;
        }
        if let Some(newest) = choose(name, existing, project).ok().filter(is_same) {
            return Ok(StoredImage {
                id: newest.id,
                is_new: false,
            });
        }
        let body = json!({"name": name, "container_format": "docker", "disk_format": "raw", SOURCE: source});
        let request = CloudRequest::post(CloudService::Image, "images", body, format!("create image `{name}`"));
        let find = || async {
            let found = self.list("name", name).await?.into_iter().find(is_empty);
            Ok(found.map(|image| json!({"id": image.id})))
        };
        let id = parse(self.session.create(&request, find).await?)?.id;
        if let Err(error) = self.upload(&id, archive()).await {
            // The failed upload is the error to report.
            self.session.remove(&delete(&id)).await.logged();
            return Err(error);
        }
        Ok(StoredImage { id, is_new: true })
    }

    async fn upload(
        &self,
        id: &str,
        archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Result<(), CloudError> {
        let request = CloudRequest::get(CloudService::Image, format!("images/{id}/file"), data::UPLOAD);
        let request = self.session.sign(&request).await?;
        let sent = self
            .session
            .caller
            .wait(data::UPLOAD, data::upload(&request, archive))
            .await?;
        let request = CloudRequest::get(CloudService::Image, format!("images/{id}"), "read the stored image");
        match sent.contains(&parse(self.session.call(&request).await?)?.checksum()?) {
            true => Ok(()),
            false => Err(CloudError::answer(
                data::UPLOAD,
                "its checksum is not that of the sent data",
            )),
        }
    }

    async fn list(&self, key: &'static str, value: &str) -> Result<Vec<GlanceImage>, CloudError> {
        // Without an operator, Glance takes the text before a colon of the value for one.
        let request = CloudRequest::get(CloudService::Image, "images", "list images").query(key, format!("eq:{value}"));
        let listed = self.session.list(&request, "images").await?;
        listed.into_iter().map(parse).collect()
    }
}

fn delete(id: &str) -> CloudRequest {
    CloudRequest::delete(
        CloudService::Image,
        format!("images/{id}"),
        "delete an incomplete image",
    )
}

fn parse(image: serde_json::Value) -> Result<GlanceImage, CloudError> {
    serde_json::from_value(image).map_err(|error| CloudError::answer("read an image", error))
}

/// Returns the newest archive. Those of the own project come first, so that another project cannot
/// replace one by sharing an image with the same name.
fn choose(name: &str, mut images: Vec<GlanceImage>, project: Option<&str>) -> Result<GlanceImage, CloudError> {
    images.retain(GlanceImage::is_archive);
    if images.iter().any(|image| image.owner.as_deref() == project) {
        images.retain(|image| image.owner.as_deref() == project);
    }
    if images.iter().any(|image| image.owner != images[0].owner) {
        return Err(CloudError::Ambiguous {
            kind: "image",
            name: name.to_owned(),
            count: images.len(),
            ids: images.iter().map(|image| image.id.clone()).collect(),
        });
    }
    let newest = images
        .into_iter()
        .max_by_key(|image| (image.created_at.clone(), image.id.clone()));
    newest.ok_or_else(|| CloudError::Configuration {
        message: format!("Glance has no active image `{name}` with the container format `docker`"),
        hint: "store one with `hoist image to-glance IMAGE --name NAME`".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(id: &str, owner: &str, day: u8) -> GlanceImage {
        let created_at = format!("2025-03-0{day}T00:00:00Z");
        let image = json!({"id": id, "owner": owner, "status": "active", "container_format": "docker",
            "created_at": created_at, "os_hash_algo": null});
        parse(image).unwrap()
    }

    fn chosen(images: &[GlanceImage]) -> Result<String, CloudError> {
        choose("web", images.to_vec(), Some("own")).map(|image| image.id)
    }

    #[test]
    fn newest_complete_archive_of_the_own_project_is_chosen() {
        let (mut saving, mut disk) = (image("saving", "own", 4), image("disk", "own", 5));
        saving.status = "saving".to_owned();
        disk.container_format = Some("bare".to_owned());
        let all = [
            image("z", "own", 1),
            image("new", "own", 2),
            image("shared", "other", 3),
            saving,
            disk,
        ];
        assert_eq!(chosen(&all).unwrap(), "new");
        assert_eq!(chosen(&all[2..]).unwrap(), "shared");
        assert!(matches!(chosen(&all[3..]), Err(CloudError::Configuration { .. })));
    }

    #[test]
    fn name_of_several_other_projects_is_ambiguous() {
        let found = chosen(&[image("a", "one", 1), image("b", "two", 2)]);
        assert!(matches!(found, Err(CloudError::Ambiguous { count: 2, .. })));
    }

    #[test]
    fn only_sha2_checksums_are_accepted() {
        let mut image = image("a", "own", 1);
        image.os_hash_value = Some("AB".repeat(32));
        image.os_hash_algo = Some("md5; reboot".to_owned());
        assert!(image.checksum().is_err());
        image.os_hash_algo = Some("sha256".to_owned());
        assert_eq!(image.checksum().unwrap().value, "ab".repeat(32));
    }
}
