//! Computes one digest over the content of a tar archive.
//!
//! Two archives have the same digest if their files have the same paths, content, owners, modes,
//! links and times. The order of the files does not matter, because engines may list a folder in
//! any order. The archive is read once and is never completely in memory.

use std::io::{self, Read};

use sha2::{Digest, Sha256};

/// The digest and the size of an archive's content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveDigest {
    /// SHA-256 over all entries.
    pub digest: [u8; 32],
    /// The same with the type of each file in its mode, as engine 20.10 writes it and engine 26 does
    /// not. Earlier versions of Hoist have stored this digest in backups.
    pub with_types: [u8; 32],
    /// Number of files, folders and links.
    pub entries: u64,
    /// Total size of the files in bytes.
    pub bytes: u64,
}

/// Extended attributes that the digest ignores. They do not describe the file, or repeat its
/// header.
const LEFT_OUT: [&[u8]; 3] = [b"atime", b"ctime", b"mtime"];

/// Reads an archive to its end and returns its digest. Times count in whole seconds, because
/// engines keep no fractions.
///
/// # Errors
///
/// The archive ends early, or the data is not a tar archive.
pub(super) fn of(archive: impl Read) -> io::Result<ArchiveDigest> {
    let mut archive = tar::Archive::new(archive);
    let (mut found, mut with_types) = (Vec::new(), Vec::new());
    let mut bytes = 0;
    for entry in archive.entries()? {
        let mut entry = entry?;
        let (mut own, header) = (Sha256::new(), entry.header());
        add(&mut own, &entry.path_bytes());
        add(&mut own, &entry.link_name_bytes().unwrap_or_default());
        add(&mut own, &[header.entry_type().as_byte()]);
        let (mut typed, permissions) = (own.clone(), header.mode()? & 0o7777);
        add(&mut own, &permissions.to_be_bytes());
        add(
            &mut typed,
            &(permissions | type_bits(header.entry_type())).to_be_bytes(),
        );
        let mut field = |value: &[u8]| {
            add(&mut own, value);
            add(&mut typed, value);
        };
        field(&header.uid()?.to_be_bytes());
        field(&header.gid()?.to_be_bytes());
        field(&header.mtime()?.to_be_bytes());
        let device = (
            header.device_major().ok().flatten(),
            header.device_minor().ok().flatten(),
        );
        field(format!("{device:?}").as_bytes());
        let mut extended: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
        for one in entry.pax_extensions()?.into_iter().flatten() {
            let one = one?;
            if !LEFT_OUT.contains(&one.key_bytes()) {
                extended.push((one.key_bytes().to_vec(), one.value_bytes().to_vec()));
            }
        }
        extended.sort();
        for (key, value) in &extended {
            field(key);
            field(value);
        }
        let mut content = digest_io::IoWrapper(Sha256::new());
        bytes += io::copy(&mut entry, &mut content)?;
        field(&content.0.finalize());
        found.push(own.finalize().into());
        with_types.push(typed.finalize().into());
    }
    Ok(ArchiveDigest {
        entries: found.len() as u64,
        digest: in_any_order(found),
        with_types: in_any_order(with_types),
        bytes,
    })
}

fn add(hash: &mut Sha256, field: &[u8]) {
    hash.update((field.len() as u64).to_be_bytes());
    hash.update(field);
}

fn in_any_order(mut digests: Vec<[u8; 32]>) -> [u8; 32] {
    digests.sort_unstable();
    Sha256::digest(digests.as_flattened()).into()
}

/// Returns the bits that `stat` has in the mode of such a file.
fn type_bits(kind: tar::EntryType) -> u32 {
    match kind {
        tar::EntryType::Fifo => 0o010_000,
        tar::EntryType::Char => 0o020_000,
        tar::EntryType::Directory => 0o040_000,
        tar::EntryType::Block => 0o060_000,
        tar::EntryType::Symlink => 0o120_000,
        _ => 0o100_000,
    }
}

/// Returns the SHA-256 digest of these parts together, in hexadecimal.
pub(super) fn sha256<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    // Unlike `sha2`, this is fast without optimisation too. Tests send hundreds of megabytes.
    let mut context = aws_lc_rs::digest::Context::new(&aws_lc_rs::digest::SHA256);
    parts.into_iter().for_each(|part| context.update(part));
    hex::encode(context.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    struct TestFile {
        path: &'static str,
        content: &'static str,
        mode: u32,
        user: u64,
        time: u64,
    }

    const FILE: TestFile = TestFile {
        path: "volume/a",
        content: "one",
        mode: 0o640,
        user: 1000,
        time: 7,
    };

    fn digest(files: &[TestFile]) -> ArchiveDigest {
        let mut archive = tar::Builder::new(Vec::new());
        for file in files {
            let mut header = tar::Header::new_ustar();
            header.set_size(file.content.len() as u64);
            header.set_mode(file.mode);
            header.set_uid(file.user);
            header.set_gid(0);
            header.set_mtime(file.time);
            archive
                .append_data(&mut header, file.path, file.content.as_bytes())
                .unwrap();
        }
        of(archive.into_inner().unwrap().as_slice()).unwrap()
    }

    fn link(to: &str) -> ArchiveDigest {
        let mut archive = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(tar::EntryType::Symlink);
        header.set_size(0);
        header.set_mode(0o777);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        archive.append_link(&mut header, "volume/link", to).unwrap();
        of(archive.into_inner().unwrap().as_slice()).unwrap()
    }

    #[test]
    fn type_bits_of_older_engines_do_not_count() {
        let with_mode = |mode| {
            let (mut archive, mut header) = (tar::Builder::new(Vec::new()), tar::Header::new_ustar());
            header.set_mode(mode);
            header.set_size(0);
            header.set_uid(0);
            header.set_gid(0);
            archive.append_data(&mut header, "file", io::empty()).unwrap();
            of(&archive.into_inner().unwrap()[..]).unwrap()
        };
        assert_eq!(with_mode(0o100_750), with_mode(0o750));
        assert_ne!(with_mode(0o4750).digest, with_mode(0o750).digest);
    }

    #[test]
    fn digest_depends_on_files_but_not_on_their_order() {
        let other = || TestFile {
            path: "volume/b",
            ..FILE
        };
        let both = digest(&[FILE, other()]);
        assert_eq!(both, digest(&[other(), FILE]));
        assert_eq!((both.entries, both.bytes), (2, 6));
        let changed = [
            TestFile {
                path: "volume/c",
                ..FILE
            },
            TestFile { content: "two", ..FILE },
            TestFile { mode: 0o644, ..FILE },
            TestFile { user: 0, ..FILE },
            TestFile { time: 8, ..FILE },
        ];
        for file in changed {
            assert_ne!(digest(&[file]).digest, digest(&[FILE]).digest);
        }
        assert_ne!(link("a").digest, link("b").digest);
    }

    #[test]
    fn truncated_archive_is_an_error() {
        let mut archive = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_ustar();
        header.set_size(4000);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        archive.append_data(&mut header, "a", &[1; 4000][..]).unwrap();
        let whole = archive.into_inner().unwrap();
        assert!(of(&whole[..2000]).is_err());
        assert!(of(whole.as_slice()).is_ok());
    }
}
