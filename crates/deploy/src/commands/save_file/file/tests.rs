//! Tests that a backup is complete or refused.

#![expect(deprecated, reason = "`age-keygen` creates X25519 keys by default")]

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use age::secrecy::ExposeSecret;
use tokio::sync::mpsc;

use super::*;
use crate::commands::save_file::inventory::{FORMAT, Inventory, SavedImage};
use crate::error::BackupError;

fn identities(key: &age::x25519::Identity) -> Identities {
    Identities::of_file(key.to_string().expose_secret()).unwrap()
}

fn recipients(key: &age::x25519::Identity) -> Recipients {
    Recipients::of_keys(&[key.to_public().to_string()]).unwrap()
}

async fn write(path: &Path, key: &age::x25519::Identity, streams: &[Vec<u8>]) {
    let mut writer = BackupWriter::create(path, recipients(key)).unwrap();
    let mut inventory = Inventory {
        format: FORMAT,
        id: "0123456789abcdef".to_owned(),
        ..Inventory::default()
    };
    for content in streams {
        for chunk in content.chunks(70_000) {
            writer.write(chunk).await.unwrap();
        }
        inventory.images.push(SavedImage {
            id: "sha256:ab".to_owned(),
            stream: writer.end_stream().await.unwrap(),
            ..SavedImage::default()
        });
    }
    writer.finish(&mut inventory).await.unwrap();
}

async fn read(reader: &mut BackupReader, stream: usize) -> Result<Vec<u8>, BackupError> {
    let (sender, mut receiver) = mpsc::channel(8);
    reader.send(stream, vec![sender], |_| ()).await?;
    let mut all = Vec::new();
    while let Some(chunk) = receiver.recv().await {
        all.extend_from_slice(&chunk.unwrap());
    }
    Ok(all)
}

fn noise(size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    fastrand::Rng::with_seed(size as u64).fill(&mut bytes);
    bytes
}

#[tokio::test]
async fn streams_of_any_size_are_read_back() {
    let (folder, key) = (tempfile::tempdir().unwrap(), age::x25519::Identity::generate());
    let (path, streams) = (folder.path().join("pool.age"), [0, 5, PART, PART + 1].map(noise));
    write(&path, &key, &streams).await;
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let inventory = verify(&path, &identities(&key)).await.unwrap();
    let mut reader = BackupReader::open(&path, &identities(&key), &inventory);
    for stream in [0, 2, 3] {
        assert!(read(&mut reader, stream).await.unwrap() == streams[stream], "{stream}");
    }
    let other = identities(&age::x25519::Identity::generate());
    assert!(matches!(verify(&path, &other).await, Err(BackupError::Sealed { .. })));
}

#[tokio::test]
async fn cut_extended_or_changed_file_is_refused() {
    let (folder, key) = (tempfile::tempdir().unwrap(), age::x25519::Identity::generate());
    let path = folder.path().join("pool.age");
    write(&path, &key, &[noise(150_000)]).await;
    let whole = std::fs::read(&path).unwrap();
    let mut variants = vec![[&whole[..], b"x"].concat()];
    for position in (0..whole.len()).step_by(9973).chain([whole.len() - 1]) {
        let mut changed = whole.clone();
        changed[position] ^= 1;
        variants.extend([changed, whole[..position].to_vec()]);
    }
    for (index, variant) in variants.iter().enumerate() {
        std::fs::write(&path, variant).unwrap();
        assert!(verify(&path, &identities(&key)).await.is_err(), "{index}");
    }
}

#[tokio::test]
async fn file_replaced_after_verification_is_noticed() {
    let (folder, key) = (tempfile::tempdir().unwrap(), age::x25519::Identity::generate());
    let path = folder.path().join("pool.age");
    write(&path, &key, &[b"one".to_vec()]).await;
    let inventory = verify(&path, &identities(&key)).await.unwrap();
    write(&path, &key, &[b"two".to_vec()]).await;
    let mut reader = BackupReader::open(&path, &identities(&key), &inventory);
    assert!(matches!(read(&mut reader, 0).await, Err(BackupError::Damaged { .. })));
}

#[tokio::test]
async fn abandoned_save_keeps_the_former_file() {
    let (folder, key) = (tempfile::tempdir().unwrap(), age::x25519::Identity::generate());
    let path = folder.path().join("pool.age");
    std::fs::write(&path, "former").unwrap();
    std::fs::write(folder.path().join("pool.age.partial"), "of a killed run").unwrap();
    let mut writer = BackupWriter::create(&path, recipients(&key)).unwrap();
    writer.write(&noise(PART + 1)).await.unwrap();
    drop(writer);
    assert_eq!(std::fs::read(&path).unwrap(), b"former");
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
    assert!(BackupWriter::create(folder.path(), recipients(&key)).is_err());
}

#[tokio::test]
async fn foreign_and_oversized_entries_are_refused() {
    let (folder, key) = (tempfile::tempdir().unwrap(), age::x25519::Identity::generate());
    let path = folder.path().join("pool.age");
    for (name, size) in [
        ("etc/passwd", 1),
        ("streams/1/00000000", 1),
        ("streams/0/00000000", 1 << 32),
        (INVENTORY, 1 << 32),
    ] {
        let mut header = tar::Header::new_ustar();
        header.set_path(name).unwrap();
        header.set_size(size);
        header.set_cksum();
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        std::io::Write::write_all(&mut packed, header.as_bytes()).unwrap();
        std::fs::write(
            &path,
            age::encrypt(&key.to_public(), &packed.finish().unwrap()).unwrap(),
        )
        .unwrap();
        let error = verify(&path, &identities(&key)).await.err().unwrap();
        assert!(error.to_string().contains("unexpected entry"), "{name}: {error}");
    }
}
