//! Rewrites an image archive while it is read: leaves out layers, and compresses the rest.
//!
//! The manifest stays unchanged. An engine opens the file of a layer only if it lacks that layer.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, BufWriter, Read, Write};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::archive::ChunkWriter;
use crate::copy::archive_digest::sha256;

const CHUNK: usize = 64 << 10;
/// Entries of a tar archive fill whole blocks, and two empty blocks end it.
const BLOCK: usize = 512;
/// Maximum size of a JSON file that is read into memory.
const LARGEST_JSON: u64 = 4 << 20;
/// The fastest level that does not enlarge compressed data.
const LEVEL: u32 = 2;

/// Knows which file of an archive is which layer.
pub(super) struct LayerFiles {
    /// The digests of the uncompressed layers, lowest first.
    layers: Vec<String>,
    /// The digest of a layer, by the path of its file.
    paths: HashMap<String, String>,
}

impl LayerFiles {
    pub(super) fn new(layers: &[String]) -> LayerFiles {
        LayerFiles {
            layers: layers.to_vec(),
            paths: layers.iter().map(|layer| (blob_path(layer), layer.clone())).collect(),
        }
    }

    /// Takes the paths of all layers, lowest first.
    pub(super) fn name_all(&mut self, paths: Vec<String>) {
        if paths.len() == self.layers.len() {
            self.paths.extend(paths.into_iter().zip(self.layers.iter().cloned()));
        }
    }

    /// Reads the file `ID/json`, which engines before 25 write before `ID/layer.tar`.
    ///
    /// The id is the digest of that JSON object with sorted keys, in which the layer's *ChainID*
    /// replaces the id (moby: `image/v1.CreateID`).
    fn describe(&mut self, folder: &str, json: &[u8]) {
        let Ok(mut fields) = serde_json::from_slice::<BTreeMap<String, Value>>(json) else {
            return;
        };
        fields.remove("id");
        if let Some(Value::String(parent)) = fields.get_mut("parent") {
            parent.insert_str(0, "sha256:");
        }
        // The engine adds this field to lower layers only after it has computed their ids.
        if !fields.contains_key("architecture") {
            fields.remove("os");
        }
        for (layer, chain) in self.layers.iter().zip(chain_ids(&self.layers)) {
            fields.insert("layer_id".into(), chain.into());
            let text = serde_json::to_string(&fields).unwrap_or_default();
            // Go escapes these characters.
            let text = text
                .replace('<', "\\u003c")
                .replace('>', "\\u003e")
                .replace('&', "\\u0026");
            if sha256([text.as_bytes()]) == folder {
                self.paths.insert(format!("{folder}/layer.tar"), layer.clone());
            }
        }
    }

    /// Returns how many layers a target must have, so that it does not need a file. `None` if the
    /// file is no known layer. An image may have a layer several times, with only one file.
    fn layers_up_to(&self, path: &str) -> Option<usize> {
        let digest = self.paths.get(path)?;
        Some(self.layers.iter().rposition(|layer| layer == digest)? + 1)
    }
}

/// Returns the path of a file with this digest in an OCI image layout.
pub(super) fn blob_path(digest: &str) -> String {
    format!("blobs/{}", digest.replace(':', "/"))
}

/// Returns the *ChainID* of each layer: the digest of the layer with all lower ones (OCI image
/// specification, "Layer ChainID").
pub(super) fn chain_ids(layers: &[String]) -> Vec<String> {
    let mut chain: Vec<String> = Vec::new();
    for layer in layers {
        chain.push(match chain.last() {
            Some(lower) => format!("sha256:{}", sha256([format!("{lower} {layer}").as_bytes()])),
            None => layer.clone(),
        });
    }
    chain
}

/// The archive for one group of targets.
pub(super) struct Variant {
    /// The number of layers that the targets have.
    shared: usize,
    /// `None` after all targets have failed.
    output: Option<Output>,
}

enum Output {
    Plain(BufWriter<ChunkWriter>),
    Compressed(Box<GzEncoder<BufWriter<ChunkWriter>>>),
}

impl Variant {
    pub(super) fn new(shared: usize, compresses: bool, queue: mpsc::Sender<io::Result<Bytes>>) -> Variant {
        let plain = BufWriter::with_capacity(CHUNK, ChunkWriter(queue));
        let output = match compresses {
            true => Output::Compressed(Box::new(GzEncoder::new(plain, Compression::new(LEVEL)))),
            false => Output::Plain(plain),
        };
        Variant {
            shared,
            output: Some(output),
        }
    }

    fn write(&mut self, bytes: &[u8]) {
        let written = match &mut self.output {
            Some(Output::Plain(plain)) => plain.write_all(bytes),
            Some(Output::Compressed(encoder)) => encoder.write_all(bytes),
            None => return,
        };
        if written.is_err() {
            self.output = None;
        }
    }
}

/// Writes an archive to each variant, without the layers that its targets have. Blocks while a
/// queue is full. Returns early if no queue is open.
pub(super) fn write(export: impl Read, mut files: LayerFiles, mut variants: Vec<Variant>) -> io::Result<()> {
    let mut archive = tar::Archive::new(export);
    let mut buffer = vec![0; CHUNK];
    for entry in archive.entries()? {
        let mut entry = entry?;
        let (path, size) = (entry.path()?.to_string_lossy().into_owned(), entry.size());
        let needless_from = files.layers_up_to(&path).unwrap_or(usize::MAX);
        // Returns whether any queue is still open.
        let mut emit = |bytes: &[u8]| {
            let needing = variants.iter_mut().filter(|variant| variant.shared < needless_from);
            needing.for_each(|variant| variant.write(bytes));
            variants.iter().any(|variant| variant.output.is_some())
        };
        // The size of a file over 8 GiB is in an extended header, which is not copied.
        let mut header = entry.header().clone();
        header.set_size(size);
        header.set_cksum();
        emit(header.as_bytes());
        let described = path.strip_suffix("/json").filter(|_| size <= LARGEST_JSON);
        let (mut json, mut copied) = (Vec::new(), 0);
        while copied < size {
            let length = entry.read(&mut buffer)?;
            if length == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if !emit(&buffer[..length]) {
                return Ok(());
            }
            json.extend(described.map_or(&[][..], |_| &buffer[..length]));
            copied += length as u64;
        }
        emit(padding(size));
        if let Some(folder) = described {
            files.describe(folder, &json);
        }
    }
    // Dropping a variant writes the end of its compressed data and empties its buffer.
    variants.iter_mut().for_each(|variant| variant.write(&[0; 2 * BLOCK]));
    Ok(())
}

/// Returns the zeros that follow a file of this size in a tar archive.
pub(super) fn padding(size: u64) -> &'static [u8] {
    &[0; BLOCK][..(size.next_multiple_of(BLOCK as u64) - size) as usize]
}

/// Returns the paths of the layers that the manifest of an archive names, lowest first.
pub(super) fn layer_paths(export: impl Read) -> io::Result<Vec<String>> {
    for entry in tar::Archive::new(export).entries()? {
        let entry = entry?;
        if entry.path_bytes().as_ref() == b"manifest.json" {
            let manifest: Value = serde_json::from_reader(entry.take(LARGEST_JSON))?;
            return Ok(serde_json::from_value(manifest[0]["Layers"].clone()).unwrap_or_default());
        }
    }
    Ok(Vec::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layers(digits: &str) -> Vec<String> {
        let layer = |digit: char| format!("sha256:{}", digit.to_string().repeat(64));
        digits.chars().map(layer).collect()
    }

    fn archive(files: &[(&str, &[u8])]) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        for (path, content) in files {
            let mut header = tar::Header::new_ustar();
            header.set_size(content.len() as u64);
            builder.append_data(&mut header, path, *content).unwrap();
        }
        builder.into_inner().unwrap()
    }

    /// Returns the archive for each number of shared layers. All are compressed on their way.
    fn rewritten(export: &[u8], files: LayerFiles, shared: &[usize]) -> io::Result<Vec<Vec<u8>>> {
        let (variants, queues): (Vec<_>, Vec<_>) = (shared.iter())
            .map(|shared| {
                let (queue, chunks) = mpsc::channel(1000);
                (Variant::new(*shared, true, queue), chunks)
            })
            .unzip();
        write(export, files, variants)?;
        let unpack = |mut chunks: mpsc::Receiver<io::Result<Bytes>>| {
            let compressed: Vec<u8> = std::iter::from_fn(|| chunks.blocking_recv()?.ok()).flatten().collect();
            let mut plain = Vec::new();
            flate2::read::GzDecoder::new(&compressed[..]).read_to_end(&mut plain)?;
            Ok(plain)
        };
        queues.into_iter().map(unpack).collect()
    }

    #[test]
    fn each_group_gets_only_the_layers_that_it_lacks() {
        // The second layer is also the fourth.
        let layers = layers("1232");
        let paths: Vec<String> = layers.iter().map(|layer| blob_path(layer)).collect();
        let large = vec![7; 3 * CHUNK + 1];
        let all: [(&str, &[u8]); 4] = [
            (&paths[0], &large),
            (&paths[1], b"two"),
            (&paths[2], b"three"),
            ("manifest.json", b"[]"),
        ];
        let written = rewritten(&archive(&all), LayerFiles::new(&layers), &[0, 1, 3, 4]).unwrap();
        let expected = [&all[..], &all[1..], &[all[1], all[3]], &all[3..]];
        assert!(written == expected.map(archive));
    }

    #[test]
    fn compressed_layers_are_recognized_by_the_manifest() {
        let manifest: (&str, &[u8]) = ("manifest.json", br#"[{"Layers": ["blobs/b", "blobs/a"]}]"#);
        let all = [("blobs/a", &b"upper"[..]), ("blobs/b", b"lower"), manifest];
        let mut files = LayerFiles::new(&layers("12"));
        files.name_all(layer_paths(&archive(&all)[..]).unwrap());
        let written = rewritten(&archive(&all), files, &[1]).unwrap();
        assert!(written == [archive(&[all[0], manifest])]);
    }

    #[test]
    fn truncated_export_is_an_error() {
        let export = archive(&[("layer", &[1; 2000])]);
        let error = rewritten(&export[..1000], LayerFiles::new(&[]), &[0]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
