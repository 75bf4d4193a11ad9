//! Sends a folder to the engine with the protocol `DiffCopy`.
//!
//! Hoist lists the files. The engine compares the list with its copy from an earlier build, and
//! asks for each changed file by its position in the list.

mod listing;
mod selection;

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::mpsc::Receiver;

use bollard_buildkit_proto::fsutil::types::Packet;
use bollard_buildkit_proto::fsutil::types::packet::PacketType;
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status, Streaming};

use self::listing::{Content, Wanted};
use super::folders::{Folder, Folders};
use super::session::Answers;
use crate::archive::CHUNK;
use crate::build::context::unreadable;
use crate::error::{EngineError, cause_chain};

/// Packets that a thread reads ahead of the engine.
const QUEUE: usize = 32;

type Sender = mpsc::Sender<Result<Packet, Status>>;

/// Answers one request for a folder.
pub(super) fn serve(folders: &Folders, request: Request<Streaming<Packet>>) -> Result<Answers<Packet>, Status> {
    let (headers, _, mut packets) = request.into_parts();
    let name = values(&headers, "dir-name").pop().unwrap_or_default();
    let folder = folders.get(&name);
    let folder = folder.ok_or_else(|| Status::not_found(format!("the build has no context `{name}`")))?;
    let wanted = Wanted {
        paths: values(&headers, "followpaths"),
        include: values(&headers, "include-patterns"),
        exclude: values(&headers, "exclude-patterns"),
    };
    // The engine asks for files while it receives the list, and stops if nothing reads its packets.
    let (forward, requests) = std::sync::mpsc::channel();
    tokio::spawn(async move {
        while let Ok(Some(packet)) = packets.message().await
            && forward.send(packet).is_ok()
        {}
    });
    let (sender, mut answers) = mpsc::channel(QUEUE);
    tokio::task::spawn_blocking(move || {
        if let Err(error) = send_folder(&folder, &wanted, &requests, &sender) {
            let _ended = sender.blocking_send(Err(Status::unknown(cause_chain(&error))));
        }
    });
    Ok(stream::poll_fn(move |context| answers.poll_recv(context)).boxed())
}

fn send_folder(
    folder: &Folder,
    wanted: &Wanted,
    requests: &Receiver<Packet>,
    sender: &Sender,
) -> Result<(), EngineError> {
    let send = |kind: PacketType, packet: Packet| {
        let r#type = kind.into();
        sender.blocking_send(Ok(Packet { r#type, ..packet })).is_ok()
    };
    let (stats, contents): (Vec<_>, Vec<_>) = listing::list(folder, wanted)?.into_iter().unzip();
    // An empty packet ends the list, and also each file.
    for stat in stats.into_iter().map(Some).chain([None]) {
        let entry = Packet {
            stat,
            ..Packet::default()
        };
        if !send(PacketType::PacketStat, entry) {
            return Ok(());
        }
    }
    for request in requests {
        let id = request.id;
        let send_data = |data| {
            send(
                PacketType::PacketData,
                Packet {
                    id,
                    data,
                    ..Packet::default()
                },
            )
        };
        match (request.r#type(), contents.get(id as usize)) {
            (PacketType::PacketReq, Some(Content::Memory(bytes))) => {
                send_content(*bytes, send_data).map_err(|source| unreadable(Path::new("Dockerfile"), source))?;
            }
            (PacketType::PacketReq, Some(Content::File { path, identity })) => {
                let sent = open(path, *identity).and_then(|file| send_content(file, send_data));
                sent.map_err(|source| unreadable(path, source))?;
            }
            (PacketType::PacketFin, _) => {
                send(PacketType::PacketFin, Packet::default());
                break;
            }
            // The engine has failed, or asks for something that is not a listed file.
            _ => break,
        }
    }
    Ok(())
}

/// Opens the file that was listed. Its path could lead out of the context by now.
fn open(path: &Path, identity: (u64, u64)) -> io::Result<File> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    match (metadata.dev(), metadata.ino()) == identity {
        true => Ok(file),
        false => Err(io::Error::other("it was replaced during the build")),
    }
}

fn send_content(mut content: impl Read, send: impl Fn(Vec<u8>) -> bool) -> io::Result<()> {
    loop {
        let mut data = Vec::with_capacity(CHUNK);
        let length = content.by_ref().take(CHUNK as u64).read_to_end(&mut data)?;
        if !send(data) || length == 0 {
            return Ok(());
        }
    }
}

/// Returns the values of a header. If one is not ASCII, newer engines encode all as in a URL.
fn values(headers: &MetadataMap, name: &str) -> Vec<String> {
    let is_encoded = headers.contains_key(format!("{name}-encoded"));
    let all = headers.get_all(name).iter().map(|value| value.as_encoded_bytes());
    all.map(|bytes| if is_encoded { decode(bytes) } else { bytes.to_vec() })
        .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        .collect()
}

fn decode(mut encoded: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let [first, rest @ ..] = encoded {
        let digits = rest.get(..2).and_then(|digits| str::from_utf8(digits).ok());
        let (byte, length) = match (first, digits.and_then(|digits| u8::from_str_radix(digits, 16).ok())) {
            (b'%', Some(byte)) => (byte, 3),
            (b'+', _) => (b' ', 1),
            _ => (*first, 1),
        };
        bytes.push(byte);
        encoded = &encoded[length..];
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_headers_are_decoded() {
        let mut headers = MetadataMap::new();
        headers.insert("followpaths", "gr%C3%BCn+1%2B".parse().unwrap());
        assert_eq!(values(&headers, "followpaths"), ["gr%C3%BCn+1%2B"]);
        headers.insert("followpaths-encoded", "1".parse().unwrap());
        assert_eq!(values(&headers, "followpaths"), ["grün 1+"]);
    }
}
