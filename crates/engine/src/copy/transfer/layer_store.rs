//! Reads the upper layers of an image from the files of its engine, without an export.
//!
//! An export always reads all layers, which takes most of the time of a small change. The storage
//! driver `overlay2` keeps the files of each layer in a folder, and the headers of the layer's
//! archive in `tar-split.json.gz`. Both together give the original archive. This layout is not part
//! of the Engine API, so each result must match its digest. Otherwise the caller exports the image.

use std::collections::HashMap;
use std::error::Error;
use std::io::Read;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use serde::Deserialize;

use super::archive::{blob_path, chain_ids, padding};
use super::layers;
use crate::api::image_name::ImageName;
use crate::copy::archive_digest::sha256;
use crate::models;
use crate::transport::connection::Engine;

/// Maximum size of the layers in bytes, because they are kept in memory.
pub(super) const LIMIT: u64 = 12 << 20;

type AnyError = Box<dyn Error + Send + Sync>;

/// Returns an archive of the image without its lowest `shared` layers.
pub(super) async fn upper_layers(
    engine: &Engine,
    image: &ImageName,
    details: &models::ImageInspect,
    shared: usize,
) -> Result<Vec<Bytes>, AnyError> {
    let folders = layer_folders(details).ok_or("the storage driver is not overlay2")?;
    let root = folders.last().and_then(|folder| folder.rsplit_once("/overlay2/"));
    let (root, _) = root.ok_or("the engine's folder is unknown")?;
    let mut binds = vec![format!("{root}/image/overlay2:/store:ro")];
    let upper = folders.iter().enumerate().skip(shared);
    binds.extend(upper.map(|(index, folder)| format!("{folder}:/layers/{index}:ro")));
    let helper = crate::api::host_paths::name_of(&format!("layers of {image}"));
    engine.create_helper(&helper, binds).await?;
    let read = read_image(engine, &helper, image, details, shared).await;
    engine.remove_helper(&helper).await?;
    read
}

/// Returns the folder of each layer, lowest first.
fn layer_folders(details: &models::ImageInspect) -> Option<Vec<&str>> {
    let driver = details
        .graph_driver
        .as_ref()
        .filter(|driver| driver.name == "overlay2")?;
    let lower = driver.data.get("LowerDir").into_iter().flat_map(|all| all.rsplit(':'));
    let folders: Vec<&str> = lower.chain([driver.data.get("UpperDir")?.as_str()]).collect();
    (folders.len() == layers::of(details).len()).then_some(folders)
}

async fn read_image(
    engine: &Engine,
    helper: &str,
    image: &ImageName,
    details: &models::ImageInspect,
    shared: usize,
) -> Result<Vec<Bytes>, AnyError> {
    let read_file = async |folder: &str, digest: &str, rest: &str| -> Result<Bytes, AnyError> {
        let path = format!("/store/{folder}/{}{rest}", digest.replace(':', "/"));
        let files = download(engine, helper, &path).await?;
        Ok(files.into_values().next().ok_or("a file is missing")?)
    };
    let (id, layers) = (details.id.as_deref().unwrap_or_default(), layers::of(details));
    let chain = chain_ids(layers);
    let upper = (shared..layers.len()).map(async |index| {
        let headers = read_file("layerdb", &chain[index], "/tar-split.json.gz").await?;
        let files = download(engine, helper, &format!("/layers/{index}")).await?;
        Ok::<_, AnyError>((&layers[index], assemble(&headers, &files)?))
    });
    let (config, upper) = tokio::join!(read_file("imagedb/content", id, ""), join_all(upper));
    let mut archive = Vec::new();
    let mut add_blob = |digest: &str, parts: Vec<Bytes>| {
        if digest != format!("sha256:{}", sha256(parts.iter().map(Bytes::as_ref))) {
            return Err(AnyError::from(format!("the files of {digest} have another digest")));
        }
        append(&mut archive, &blob_path(digest), parts)
    };
    add_blob(id, vec![config?])?;
    for layer in upper {
        let (digest, parts) = layer?;
        add_blob(digest, parts)?;
    }
    let is_tag = !image.is_id() && !image.has_digest();
    let manifest = serde_json::json!([{
        "Config": blob_path(id),
        "RepoTags": is_tag.then(|| [image.reference()]),
        "Layers": layers.iter().map(|layer| blob_path(layer)).collect::<Vec<_>>(),
    }]);
    append(&mut archive, "manifest.json", vec![manifest.to_string().into()])?;
    Ok(archive)
}

fn append(archive: &mut Vec<Bytes>, path: &str, parts: Vec<Bytes>) -> Result<(), AnyError> {
    let size = parts.iter().map(|part| part.len() as u64).sum();
    let mut header = tar::Header::new_ustar();
    header.set_path(path)?;
    header.set_mode(0o644);
    header.set_size(size);
    header.set_cksum();
    archive.push(Bytes::copy_from_slice(header.as_bytes()));
    archive.extend(parts);
    archive.push(Bytes::from_static(padding(size)));
    Ok(())
}

/// Returns the content of each file below a path of a container, by its path relative to it.
async fn download(engine: &Engine, container: &str, path: &str) -> Result<HashMap<String, Bytes>, AnyError> {
    let mut chunks = engine.download_archive(container, path);
    let mut archive = Vec::new();
    while let Some(chunk) = chunks.try_next().await? {
        archive.extend_from_slice(&chunk);
        // Headers make the archive larger than its files.
        if archive.len() as u64 > LIMIT + LIMIT / 2 {
            return Err("a layer is larger than its history says".into());
        }
    }
    let archive = Bytes::from(archive);
    let relative = |path: &[u8]| {
        let path = String::from_utf8_lossy(path);
        path.split_once('/').map_or("", |(_, rest)| rest).to_owned()
    };
    let mut files: HashMap<String, Bytes> = HashMap::new();
    for entry in tar::Archive::new(archive.as_ref()).entries()? {
        let entry = entry?;
        let start = entry.raw_file_position() as usize;
        let content = match entry.link_name_bytes() {
            Some(first) if entry.header().entry_type().is_hard_link() => files.get(&relative(&first)).cloned(),
            _ => (archive.get(start..start + entry.size() as usize)).map(|content| archive.slice_ref(content)),
        };
        files.extend(content.map(|content| (relative(&entry.path_bytes()), content)));
    }
    Ok(files)
}

/// A line of `tar-split.json`: bytes of the archive that belong to no file, or the name of a file.
#[derive(Deserialize)]
struct Part {
    #[serde(rename = "type")]
    kind: u8,
    #[serde(default)]
    name: String,
    #[serde(default)]
    size: u64,
    payload: Option<String>,
}

/// The kind of a [`Part`] that names a file.
const FILE: u8 = 1;

/// Returns the parts of a layer's archive.
fn assemble(headers: &[u8], files: &HashMap<String, Bytes>) -> Result<Vec<Bytes>, AnyError> {
    let lines = std::io::BufReader::new(flate2::read::GzDecoder::new(headers).take(LIMIT));
    let mut parts = Vec::new();
    for part in serde_json::Deserializer::from_reader(lines).into_iter::<Part>() {
        let part = part?;
        if part.kind != FILE {
            parts.push(STANDARD.decode(part.payload.unwrap_or_default())?.into());
        } else if part.size > 0 {
            let name = part.name.trim_start_matches("./").trim_start_matches('/');
            parts.push(files.get(name).ok_or("a file of a layer is missing")?.clone());
        }
    }
    Ok(parts)
}
