//! Exports and loads images. An archive has a description of its image in place of the layers.

use std::io::Read;

use flate2::read::GzDecoder;
use serde_json::{Value, json};

use super::{ImageReference, SimulatedImage};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::state::State;

const FILE: &str = "image.json";

impl State {
    pub(in crate::state) fn export_image(&self, host: usize, name: &str) -> ApiResult {
        let image = self.image(host, name).ok_or_else(|| State::no_image(name))?;
        let tag = Some(ImageReference::parse(name).listed()).filter(|tag| image.tags.contains(tag));
        let manifest = self.hosts[host].has_containerd_store.then_some(&image.id);
        let description = json!({
            "Content": image.content, "Manifest": manifest, "Tag": tag, "Config": image.config, "Created": image.created,
        });
        let (text, mut header) = (description.to_string(), tar::Header::new_ustar());
        header.set_size(text.len() as u64);
        let mut archive = tar::Builder::new(Vec::new());
        let written = archive.append_data(&mut header, FILE, text.as_bytes());
        let archive = written.and_then(|()| archive.into_inner());
        archive
            .map(SimulatedResponse::Stream)
            .map_err(|error| Refusal::failed(error.to_string()))
    }

    pub(in crate::state) fn load_image(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        self.check_space(host, "write /var/lib/docker/tmp")?;
        let found = description(&call.body).ok_or_else(|| Refusal::not_simulated("archives of real images"))?;
        let (content, tag) = (found.text("Content"), found["Tag"].as_str());
        let image = SimulatedImage {
            id: self.image_id(host, content, found["Manifest"].as_str()),
            content: content.to_owned(),
            tags: Vec::new(),
            digests: Vec::new(),
            config: found["Config"].clone(),
            created: found.text("Created").to_owned(),
        };
        let line = match tag {
            Some(tag) => format!("Loaded image: {tag}\n"),
            None => format!("Loaded image ID: {}\n", image.id),
        };
        self.add_image(host, image, tag.map(str::to_owned));
        Ok(SimulatedResponse::Stream(
            format!("{}\n", json!({"stream": line})).into_bytes(),
        ))
    }
}

fn description(archive: &[u8]) -> Option<Value> {
    let plain: Box<dyn Read> = if archive.starts_with(&[0x1f, 0x8b]) {
        Box::new(GzDecoder::new(archive))
    } else {
        Box::new(archive)
    };
    let mut archive = tar::Archive::new(plain);
    serde_json::from_reader(archive.entries().ok()?.next()?.ok()?).ok()
}
