//! Stores the private key of a pool's CA on an operator's machine, in plain text or encrypted.

use std::io::Write;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::pbkdf2;
use rcgen::KeyPair;
use serde::{Deserialize, Serialize};

use super::TrustError;
use super::x509::{Certificate, CertificateAuthority, PublicKey, random};
use hoist_base::private_file;

pub(super) const PLAIN: &str = "ca-key.pem";
const ENCRYPTED: &str = "ca-key.json";
/// Holds a key until the trust record names its CA, so that no interruption loses either key.
const NEXT: &str = "ca-key.next";
/// The number of iterations for PBKDF2-HMAC-SHA256, from OWASP's Password Storage Cheat Sheet.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).unwrap();
const SALT: usize = 16;

/// How the key is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protection {
    None,
    Passphrase,
    /// Shell commands that read standard input and write standard output.
    Commands {
        encrypt: String,
        decrypt: String,
    },
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredKey {
    public_key: PublicKey,
    pub protection: Protection,
    /// PEM without protection, otherwise hexadecimal.
    content: String,
}

impl StoredKey {
    /// Returns the key of this CA, if the folder has it.
    pub fn find(folder: &Path, ca: &Certificate) -> Option<StoredKey> {
        ([NEXT, ENCRYPTED, PLAIN].iter()).find_map(|name| StoredKey::read(&folder.join(name), ca))
    }

    fn read(path: &Path, ca: &Certificate) -> Option<StoredKey> {
        let content = std::fs::read_to_string(path).ok()?;
        let stored = serde_json::from_str(&content).ok().or_else(|| {
            Some(StoredKey {
                public_key: CertificateAuthority::with_key(ca, &content)?.certificate.key,
                protection: Protection::None,
                content,
            })
        });
        stored.filter(|stored| stored.public_key == ca.key)
    }
}

/// Returns a key file that exists but contains no key. The key of a former CA does not count as damage.
pub(super) fn damaged_file(folder: &Path) -> Option<PathBuf> {
    let has_key =
        |content: String| serde_json::from_str::<StoredKey>(&content).is_ok() || KeyPair::from_pem(&content).is_ok();
    let mut files = [ENCRYPTED, PLAIN].into_iter().map(|name| folder.join(name));
    files.find(|path| path.exists() && !std::fs::read_to_string(path).is_ok_and(has_key))
}

/// Replaces the former key with the one of [`CaAccess::prepare`], if that belongs to this CA.
pub(super) fn commit(folder: &Path, ca: &Certificate) -> Result<(), TrustError> {
    let next = folder.join(NEXT);
    let (name, other) = match StoredKey::read(&next, ca).map(|stored| stored.protection) {
        None => return Ok(()),
        Some(Protection::None) => (PLAIN, folder.join(ENCRYPTED)),
        Some(_) => (ENCRYPTED, folder.join(PLAIN)),
    };
    if other.exists() {
        std::fs::remove_file(&other).map_err(TrustError::of_file("remove", &other))?;
    }
    hoist_base::private_file::rename(&next, &folder.join(name)).map_err(TrustError::of_file("rename", &next))
}

/// The operator's passphrase. Clones share the decrypted key, so that a run decrypts it only once.
#[derive(Clone, Default)]
pub struct CaAccess {
    passphrase: Option<String>,
    decrypted: Arc<Mutex<Option<String>>>,
}

impl std::fmt::Debug for CaAccess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CaAccess")
    }
}

impl CaAccess {
    pub fn new(passphrase: Option<String>) -> CaAccess {
        CaAccess {
            passphrase: passphrase.filter(|passphrase| !passphrase.is_empty()),
            decrypted: Arc::default(),
        }
    }

    /// Returns the protection for the first key of a pool.
    pub(super) fn default_protection(&self) -> Protection {
        match self.passphrase {
            Some(_) => Protection::Passphrase,
            None => Protection::None,
        }
    }

    pub(super) fn open(&self, stored: &StoredKey, ca: &Certificate) -> Result<CertificateAuthority, TrustError> {
        let mut decrypted = self.decrypted.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(signing_ca) = decrypted
            .as_deref()
            .and_then(|key| CertificateAuthority::with_key(ca, key))
        {
            return Ok(signing_ca);
        }
        let key = decrypted.insert(self.decrypt(stored)?);
        CertificateAuthority::with_key(ca, key).ok_or_else(|| locked("decryption does not return the key"))
    }

    /// Writes a key next to the former one. [`commit`] completes the change.
    pub(super) fn prepare(
        &self,
        folder: &Path,
        signing_ca: &CertificateAuthority,
        protection: Protection,
    ) -> Result<(), TrustError> {
        let stored = StoredKey {
            public_key: signing_ca.certificate.key.clone(),
            content: self.encrypt(signing_ca.secret_key(), &protection)?,
            protection,
        };
        // A key that cannot be decrypted would be lost.
        *self.decrypted.lock().unwrap_or_else(PoisonError::into_inner) = None;
        self.open(&stored, &signing_ca.certificate)?;
        let text = match stored.protection {
            Protection::None => stored.content,
            _ => format!("{:#}\n", serde_json::json!(stored)),
        };
        let path = folder.join(NEXT);
        private_file::write(&path, text).map_err(TrustError::of_file("write", &path))
    }

    fn encrypt(&self, key: String, protection: &Protection) -> Result<String, TrustError> {
        Ok(match protection {
            Protection::None => key,
            Protection::Commands { encrypt, .. } => hex::encode(filter(encrypt, key.as_bytes())?),
            Protection::Passphrase => {
                let (salt, mut bytes) = (random::<SALT>()?, key.into_bytes());
                let (cipher, nonce) = self.cipher(&salt)?;
                (cipher.seal_in_place_append_tag(nonce, Aad::empty(), &mut bytes)).map_err(locked)?;
                hex::encode([salt.as_slice(), &bytes].concat())
            }
        })
    }

    fn decrypt(&self, stored: &StoredKey) -> Result<String, TrustError> {
        let damaged = || locked(format!("{ENCRYPTED} is damaged"));
        let bytes = || hex::decode(&stored.content).map_err(|_| damaged());
        let key = match &stored.protection {
            Protection::None => return Ok(stored.content.clone()),
            Protection::Commands { decrypt, .. } => filter(decrypt, &bytes()?)?,
            Protection::Passphrase => {
                let mut bytes = bytes()?;
                let (salt, rest) = bytes.split_at_mut_checked(SALT).ok_or_else(damaged)?;
                let (cipher, nonce) = self.cipher(salt)?;
                let opened = cipher.open_in_place(nonce, Aad::empty(), rest);
                opened.map_err(|_| locked("the passphrase is wrong"))?.to_vec()
            }
        };
        Ok(String::from_utf8_lossy(&key).into_owned())
    }

    fn cipher(&self, salt: &[u8]) -> Result<(LessSafeKey, Nonce), TrustError> {
        let passphrase = self
            .passphrase
            .as_ref()
            .ok_or_else(|| locked("the passphrase is missing"))?;
        let mut key = [0; 32];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            ITERATIONS,
            salt,
            passphrase.as_bytes(),
            &mut key,
        );
        let key = UnboundKey::new(&AES_256_GCM, &key).map_err(locked)?;
        // The salt is random, so each key encrypts only once.
        Ok((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12])))
    }
}

/// Runs a shell command. It keeps the terminal, so that it can ask the user.
fn filter(command: &str, input: &[u8]) -> Result<Vec<u8>, TrustError> {
    let run = || {
        let mut shell = Command::new("sh");
        let mut child = (shell.args(["-c", command]).stdin(Stdio::piped()).stdout(Stdio::piped())).spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // A command that fetches the key from elsewhere does not read its input.
            let _ = stdin.write_all(input);
        }
        child.wait_with_output()
    };
    match run() {
        Ok(output) if output.status.success() => Ok(output.stdout),
        // The command's text may contain a token.
        Ok(output) => Err(locked(format!("its command ended with {}", output.status))),
        Err(error) => Err(locked(format!("its command cannot run: {error}"))),
    }
}

fn locked(reason: impl std::fmt::Display) -> TrustError {
    TrustError::CaKeyLocked {
        reason: reason.to_string(),
    }
}
