//! Finds the registry credentials of the Docker client: in its `config.json`, and with the
//! credential helpers that this file names.
//!
//! For each registry, a helper in `credHelpers` precedes the one in `credsStore`, and both precede
//! the entries in `auths`. The variable `DOCKER_AUTH_CONFIG` precedes the file.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use bollard::auth::DockerCredentials;
use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::OnceCell;

use super::credential_helper::Helper;
use super::credentials::{Credentials, key_of};
use crate::api::image_name::ImageName;
use crate::api::services::image_of;
use crate::models;

/// The logins of the Docker client. Reads the file at the first request, and asks a credential
/// helper only once for each registry.
pub struct Logins {
    file: PathBuf,
    search_path: Option<OsString>,
    warn: Box<dyn Fn(LoginProblem) + Send + Sync>,
    config: OnceCell<RegistryConfig>,
    /// The content of `DOCKER_AUTH_CONFIG`, or why it is invalid.
    variable: Result<RegistryConfig, String>,
    found: Mutex<BTreeMap<String, Arc<RegistryLogin>>>,
    /// The credentials for builds.
    all: OnceCell<Credentials>,
}

/// The result of the credential lookup for one registry.
#[derive(Default)]
struct RegistryLogin {
    credentials: OnceCell<Option<DockerCredentials>>,
    /// The reason for missing credentials, until it was reported.
    problem: Mutex<Option<LoginProblem>>,
}

/// Why Hoist sends no credentials to a registry although the Docker client is configured for it.
#[derive(Debug, thiserror::Error)]
pub enum LoginProblem {
    /// The configuration is unreadable.
    #[error("no credentials for registries: {} cannot be read: {reason}", file.display())]
    File {
        /// The `config.json`.
        file: PathBuf,
        /// What is wrong with it. Does not quote it.
        reason: String,
    },
    /// `DOCKER_AUTH_CONFIG` is unreadable.
    #[error("`DOCKER_AUTH_CONFIG` is ignored: {reason}")]
    Variable {
        /// What is wrong with it. Does not quote it.
        reason: String,
    },
    /// A credential helper did not answer.
    #[error("no credentials for registry `{registry}`: `{helper}` {reason}; {} names it in `{setting}`", file.display())]
    Helper {
        /// The host of the registry.
        registry: String,
        /// The program.
        helper: String,
        /// What is wrong, such as `is not installed`.
        reason: String,
        /// The `config.json`.
        file: PathBuf,
        /// `credHelpers` or `credsStore`.
        setting: &'static str,
    },
}

impl LoginProblem {
    /// Returns a hint on how to solve the problem.
    pub fn hint(&self) -> String {
        match self {
            LoginProblem::File { .. } => "correct the file, or log in again with `docker login`".to_owned(),
            LoginProblem::Variable { .. } => r#"set it to `{"auths": {"REGISTRY": {"auth": "BASE64"}}}`"#.to_owned(),
            LoginProblem::Helper { registry, setting, .. } => format!(
                "repair or install the credential helper, or remove it from `{setting}` and run `docker login {registry}`"
            ),
        }
    }
}

impl Logins {
    /// Creates the logins of a `config.json`. `search_path` has the folders with credential
    /// helpers, in the format of `PATH`. `warn` is called once for each problem.
    pub fn new(
        file: PathBuf,
        search_path: Option<OsString>,
        warn: impl Fn(LoginProblem) + Send + Sync + 'static,
    ) -> Logins {
        Logins {
            file,
            search_path,
            warn: Box::new(warn),
            config: OnceCell::new(),
            variable: Ok(RegistryConfig::default()),
            found: Mutex::default(),
            all: OnceCell::new(),
        }
    }

    /// Adds the `auths` of the variable `DOCKER_AUTH_CONFIG`.
    pub fn with_variable(self, text: Option<&str>) -> Logins {
        let text = text.filter(|text| !text.trim().is_empty()).unwrap_or("{}");
        let variable = RegistryConfig::parse(text.as_bytes());
        Logins { variable, ..self }
    }

    /// Returns the credentials for the registry of an image.
    pub async fn for_image(&self, image: &ImageName) -> Credentials {
        match image.registry() {
            Some(registry) => {
                let credentials = self.for_registries([registry.to_owned()]).await;
                let problem = lock(&lock(&self.found).entry(registry.to_owned()).or_default().problem).take();
                if let Some(problem) = problem {
                    (self.warn)(problem);
                }
                credentials
            }
            None => Credentials::default(),
        }
    }

    /// Returns the credentials for the registry of a service's image.
    pub async fn for_service(&self, spec: &models::ServiceSpec) -> Credentials {
        match image_of(spec) {
            Some(image) => self.for_image(&ImageName::parse(image)).await,
            None => Credentials::default(),
        }
    }

    /// Returns the credentials for all known registries. The engine chooses from them during a
    /// build. Reports no missing ones, because the build may not need them.
    pub async fn for_build(&self) -> Credentials {
        let find = || async {
            let config = self.config().await;
            let known = self
                .variable
                .iter()
                .chain([config])
                .flat_map(RegistryConfig::registries);
            let mut registries: BTreeSet<String> = known.map(str::to_owned).collect();
            if let Some(store) = config.store() {
                match self.helper(store).list().await {
                    Ok(listed) => registries.extend(listed.iter().map(|key| host_of(key).to_owned())),
                    // Not every helper can list its registries.
                    Err(reason) => tracing::debug!(helper = store, reason, "credential helper lists no registries"),
                }
            }
            self.for_registries(registries).await
        };
        self.all.get_or_init(find).await.clone()
    }

    async fn for_registries(&self, registries: impl IntoIterator<Item = String>) -> Credentials {
        let asked = registries.into_iter().map(|registry| async move {
            let found = Arc::clone(lock(&self.found).entry(registry.clone()).or_default());
            let find = || self.find(&registry, &found.problem);
            let credentials = found.credentials.get_or_init(find).await.clone();
            Some((registry, credentials?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn find(&self, registry: &str, problem: &Mutex<Option<LoginProblem>>) -> Option<DockerCredentials> {
        let config = self.config().await;
        if let Some(found) = self.variable.iter().find_map(|given| given.stored(registry)) {
            return Some(found);
        }
        if let Some((name, setting)) = config.helper(registry) {
            let helper = self.helper(name);
            match helper.get(key_of(registry)).await {
                Ok(Some(found)) => return Some(found),
                Ok(None) => {}
                Err(reason) => {
                    *lock(problem) = Some(LoginProblem::Helper {
                        registry: registry.to_owned(),
                        helper: helper.program(),
                        reason,
                        file: self.file.clone(),
                        setting,
                    });
                }
            }
        }
        config.stored(registry)
    }

    fn helper<'a>(&'a self, name: &'a str) -> Helper<'a> {
        Helper::new(name, self.search_path.as_ref())
    }

    /// Returns the configuration. As in the Docker client, a missing file means no credentials.
    async fn config(&self) -> &RegistryConfig {
        let read = || async {
            if let Err(reason) = &self.variable {
                (self.warn)(LoginProblem::Variable { reason: reason.clone() });
            }
            let reason = match tokio::fs::read(&self.file).await {
                Ok(text) => match RegistryConfig::parse(&text) {
                    Ok(config) => return config,
                    Err(reason) => reason,
                },
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => return RegistryConfig::default(),
                Err(error) => error.to_string(),
            };
            let file = self.file.clone();
            (self.warn)(LoginProblem::File { file, reason });
            RegistryConfig::default()
        };
        self.config.get_or_init(read).await
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The part of `config.json` about registries.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RegistryConfig {
    auths: Option<BTreeMap<String, Value>>,
    creds_store: Option<String>,
    cred_helpers: Option<BTreeMap<String, String>>,
}

impl RegistryConfig {
    fn parse(text: &[u8]) -> Result<RegistryConfig, String> {
        // The parser's own message quotes the text, which may contain secrets.
        serde_json::from_slice(text)
            .map_err(|error| format!("invalid at line {}, column {}", error.line(), error.column()))
    }

    /// Returns the helper for a registry and the setting that names it. As in the Docker client, an
    /// empty name in `credHelpers` means that the registry uses no helper.
    fn helper(&self, registry: &str) -> Option<(&str, &'static str)> {
        match entries(self.cred_helpers.as_ref(), registry).next() {
            Some((_, name)) => Some((name.as_str(), "credHelpers")).filter(|(name, _)| !name.is_empty()),
            None => Some((self.store()?, "credsStore")),
        }
    }

    fn store(&self) -> Option<&str> {
        self.creds_store.as_deref().filter(|name| !name.is_empty())
    }

    fn registries(&self) -> impl Iterator<Item = &str> {
        let logins = self.auths.iter().flat_map(BTreeMap::keys);
        let helpers = self.cred_helpers.iter().flat_map(BTreeMap::keys);
        logins.chain(helpers).map(|key| host_of(key))
    }

    /// Returns the credentials in `auths`. With a helper, the Docker client leaves an empty entry
    /// there.
    fn stored(&self, registry: &str) -> Option<DockerCredentials> {
        entries(self.auths.as_ref(), registry).find_map(|(key, entry)| read_entry(key, entry))
    }
}

fn read_entry(key: &str, entry: &Value) -> Option<DockerCredentials> {
    let text = |name: &str| {
        let value = entry.get(name)?.as_str()?;
        (!value.is_empty()).then(|| value.to_owned())
    };
    let mut found = DockerCredentials {
        username: text("username"),
        password: text("password"),
        identitytoken: text("identitytoken"),
        registrytoken: text("registrytoken"),
        serveraddress: Some(key.to_owned()),
        ..DockerCredentials::default()
    };
    if let Some(auth) = text("auth") {
        let bytes = STANDARD.decode(&auth).or_else(|_| URL_SAFE.decode(&auth)).ok()?;
        let pair = String::from_utf8(bytes).ok()?;
        let (username, password) = pair.split_once(':')?;
        found.username = Some(username.to_owned());
        found.password = Some(password.trim_end_matches('\0').to_owned());
    }
    let usable = found.username.is_some() || found.identitytoken.is_some() || found.registrytoken.is_some();
    usable.then_some(found)
}

/// Returns the entries of a registry. The Docker client's own key precedes other spellings, such as
/// `https://r.example/v2/`.
fn entries<'a, T>(all: Option<&'a BTreeMap<String, T>>, registry: &str) -> impl Iterator<Item = (&'a str, &'a T)> {
    let exact = all.and_then(|all| all.get_key_value(key_of(registry)));
    let others = all
        .into_iter()
        .flatten()
        .filter(move |(key, _)| host_of(key) == registry);
    exact
        .into_iter()
        .chain(others)
        .map(|(key, value)| (key.as_str(), value))
}

/// Returns the host of a registry: `docker.io` for `https://index.docker.io/v1/`, `r.example` for
/// `https://r.example/v2/`.
fn host_of(registry: &str) -> &str {
    let bare = registry.trim_start_matches("https://").trim_start_matches("http://");
    match bare.split('/').next().unwrap_or(bare) {
        "index.docker.io" | "registry-1.docker.io" => "docker.io",
        host => host,
    }
}

#[cfg(test)]
mod tests;
