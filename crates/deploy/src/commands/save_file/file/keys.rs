//! Holds the age keys that encrypt and decrypt a backup.

use std::sync::Arc;

use age::secrecy::SecretString;

/// Base-2 logarithm of scrypt's cost, as in the `age` program. The library would measure the
/// machine, and choose a weak value on a busy one.
const WORK: u8 = 18;
/// The highest cost that a file may demand. It takes 1 GiB of memory.
const MOST_WORK: u8 = 20;

/// Who can open a new backup.
pub struct Recipients(pub(super) Vec<Box<dyn age::Recipient + Send + Sync>>);

impl Recipients {
    /// Parses public keys.
    ///
    /// # Errors
    ///
    /// The position of the first invalid key, from 1. Its text may be a private key.
    #[expect(deprecated, reason = "`age-keygen` creates X25519 keys by default")]
    pub fn of_keys(keys: &[String]) -> Result<Recipients, usize> {
        let parse = |key: &str| -> Option<Box<dyn age::Recipient + Send + Sync>> {
            match key.parse::<age::x25519::Recipient>() {
                Ok(classic) => Some(Box::new(classic)),
                Err(_) => Some(Box::new(key.parse::<age::pq::Recipient>().ok()?)),
            }
        };
        let parsed = keys.iter().enumerate().map(|(index, key)| parse(key).ok_or(index + 1));
        parsed.collect::<Result<_, _>>().map(Recipients)
    }

    pub fn of_passphrase(passphrase: &str) -> Recipients {
        let mut recipient = age::scrypt::Recipient::new(SecretString::from(passphrase));
        recipient.set_work_factor(WORK);
        Recipients(vec![Box::new(recipient)])
    }
}

/// The keys that may open a backup.
#[derive(Clone)]
pub struct Identities(pub(super) Arc<[Box<dyn age::Identity + Send + Sync>]>);

impl Identities {
    /// Parses a file of `age-keygen`.
    ///
    /// # Errors
    ///
    /// The reason why it is not such a file.
    pub fn of_file(text: &str) -> Result<Identities, String> {
        let file = age::IdentityFile::from_buffer(text.as_bytes()).map_err(|error| error.to_string())?;
        let identities = file.into_identities().map_err(|error| error.to_string())?;
        Ok(Identities(identities.into()))
    }

    pub fn of_passphrase(passphrase: &str) -> Identities {
        let mut identity = age::scrypt::Identity::new(SecretString::from(passphrase));
        identity.set_max_work_factor(MOST_WORK);
        let identity: Box<dyn age::Identity + Send + Sync> = Box::new(identity);
        Identities(Arc::from([identity]))
    }
}
