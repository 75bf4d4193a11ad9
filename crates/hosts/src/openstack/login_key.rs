//! Chooses the SSH key for new servers: a keypair that the file names, or the operator's own public
//! key. Reads only public keys.

use std::path::{Path, PathBuf};

use super::error::CloudError;
use super::mark;
use hoist_compose::model::Openstack;

/// The default key files of OpenSSH, in order of preference.
const USUAL: &[&str] = &["id_ed25519", "id_ecdsa", "id_rsa"];

/// The keypair that new servers accept for logins.
#[derive(Debug, Clone, PartialEq)]
pub struct LoginKey {
    /// The keypair's name in Nova.
    pub name: String,
    /// The public key to import under this name; `None` if the keypair already exists.
    pub public: Option<String>,
}

/// Returns the private key for logins; `None` leaves the choice to the user's SSH configuration.
pub fn identity_file(settings: &Openstack, home: &Path) -> Option<PathBuf> {
    if let Some(file) = &settings.private_key_file {
        return Some(file.clone());
    }
    if settings.keypair.is_some() {
        return None;
    }
    usual(home)
        .map(|public| public.with_extension(""))
        .filter(|private| private.exists())
}

/// Returns the key for new servers.
///
/// # Errors
///
/// [`CloudError::Configuration`] if there is no valid public key to import.
pub fn login_key(settings: &Openstack, pool: &str, home: &Path) -> Result<LoginKey, CloudError> {
    if let Some(name) = &settings.keypair {
        return Ok(LoginKey {
            name: name.clone(),
            public: None,
        });
    }
    let file = match &settings.private_key_file {
        Some(private) => {
            let mut public = private.clone().into_os_string();
            public.push(".pub");
            PathBuf::from(public)
        }
        None => usual(home).ok_or_else(|| CloudError::Configuration {
            message: format!(
                "no public SSH key in {} for the login to new servers",
                home.join(".ssh").display()
            ),
            hint:
                "create one with `ssh-keygen -t ed25519`, or use a keypair of the cloud: `x-openstack: {keypair: NAME}`"
                    .into(),
        })?,
    };
    let text = std::fs::read_to_string(&file).map_err(|source| CloudError::file("reading", &file, source))?;
    let public = text
        .lines()
        .find(|line| !line.trim().is_empty())
        .unwrap_or_default()
        .trim();
    if public.split_whitespace().count() < 2 {
        return Err(CloudError::Configuration {
            message: format!("{} is not a public SSH key", file.display()),
            hint: format!(
                "run `ssh-keygen -y -f {}` to print the public key",
                file.with_extension("").display()
            ),
        });
    }
    Ok(LoginKey {
        name: mark::keypair(pool, public),
        public: Some(public.to_owned()),
    })
}

fn usual(home: &Path) -> Option<PathBuf> {
    let files = USUAL.iter().map(|name| home.join(".ssh").join(format!("{name}.pub")));
    files.into_iter().find(|file| file.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_ssh_key_is_used_if_none_is_configured() {
        let home = tempfile::tempdir().unwrap();
        let settings = Openstack::default();
        assert!(login_key(&settings, "dev", home.path()).is_err());
        std::fs::create_dir(home.path().join(".ssh")).unwrap();
        for name in ["id_rsa", "id_ed25519"] {
            std::fs::write(
                home.path().join(format!(".ssh/{name}.pub")),
                format!("ssh-{name} AAAA me\n"),
            )
            .unwrap();
            std::fs::write(home.path().join(format!(".ssh/{name}")), "").unwrap();
        }
        let key = login_key(&settings, "dev", home.path()).unwrap();
        assert_eq!(key.public.as_deref(), Some("ssh-id_ed25519 AAAA me"));
        assert!(mark::is_keypair("dev", &key.name));
        assert_eq!(
            identity_file(&settings, home.path()),
            Some(home.path().join(".ssh/id_ed25519"))
        );
    }

    #[test]
    fn configured_keypair_is_used_without_import() {
        let settings = Openstack {
            keypair: Some("ops".into()),
            ..Openstack::default()
        };
        let key = login_key(&settings, "dev", Path::new("/nowhere")).unwrap();
        assert_eq!((key.name.as_str(), key.public), ("ops", None));
        assert_eq!(identity_file(&settings, Path::new("/nowhere")), None);
    }

    #[test]
    fn public_key_of_the_configured_key_file_is_imported() {
        let folder = tempfile::tempdir().unwrap();
        let settings = Openstack {
            private_key_file: Some(folder.path().join("my.key")),
            ..Openstack::default()
        };
        assert!(login_key(&settings, "dev", folder.path()).is_err());
        std::fs::write(folder.path().join("my.key.pub"), "ssh-ed25519 AAAA\n").unwrap();
        assert_eq!(
            login_key(&settings, "dev", folder.path()).unwrap().public.as_deref(),
            Some("ssh-ed25519 AAAA")
        );
        assert_eq!(identity_file(&settings, folder.path()), settings.private_key_file);
    }
}
