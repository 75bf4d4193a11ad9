//! Reads and writes manifests in a registry (OCI Distribution Specification). Engines transfer all
//! layers, but have no call that joins images to an index.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use bollard::auth::DockerCredentials;
use http::header::{ACCEPT, CONTENT_TYPE, WWW_AUTHENTICATE};
use http::{Method, StatusCode};
use reqwest::{Certificate, Client, RequestBuilder, Response, Url};
use serde_json::Value;

use crate::api::image_name::ImageName;
use crate::client_config::credentials::Credentials;
use crate::error::cause_chain;
use crate::models::RegistryServiceConfig;

pub(crate) const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
pub(crate) const DOCKER_INDEX: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
pub(crate) const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub(crate) const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";
const TIMEOUT: Duration = Duration::from_secs(60);
/// The size that the specification sets as the limit for manifests.
const LARGEST_ANSWER: usize = 4 << 20;

/// One repository in a registry. The errors are reasons that contain no secret.
pub(crate) struct Repository {
    client: Client,
    /// The scheme and the host.
    origin: String,
    path: String,
    login: DockerCredentials,
}

impl Repository {
    /// Connects to the repository of an image. As engines do, it tries TLS first even if the
    /// registry `is_insecure`. `docker_config` is the folder of the Docker client.
    pub(crate) async fn open(
        image: &ImageName,
        credentials: &Credentials,
        is_insecure: bool,
        docker_config: &Path,
    ) -> Result<Repository, String> {
        let (registry, path) = (image.registry().zip(image.path())).ok_or("an image id does not name a registry")?;
        let client = Client::builder()
            .user_agent(concat!("hoist/", env!("CARGO_PKG_VERSION")))
            .timeout(TIMEOUT)
            // This also applies to redirects and to the server of tokens.
            .https_only(!is_insecure);
        let client = match is_insecure {
            true => client.tls_danger_accept_invalid_certs(true),
            false => client.tls_certs_merge(authorities(registry, docker_config)?),
        };
        let client = client.build().map_err(reason)?;
        let host = match registry {
            "docker.io" => "registry-1.docker.io",
            host => host,
        };
        let is_plain = is_insecure && client.get(format!("https://{host}/v2/")).send().await.is_err();
        Ok(Repository {
            client,
            origin: format!("{}://{host}", if is_plain { "http" } else { "https" }),
            path: path.to_owned(),
            login: credentials.for_image(image).unwrap_or_default(),
        })
    }

    /// Returns the media type and the content of a manifest.
    pub(crate) async fn manifest(&self, digest: &str) -> Result<(String, Vec<u8>), String> {
        let accepted = [DOCKER_MANIFEST, DOCKER_INDEX, OCI_MANIFEST, OCI_INDEX].join(", ");
        let request = || self.request(Method::GET, digest).header(ACCEPT, &accepted);
        let answer = self.send(request).await?;
        let media_type = header(&answer, CONTENT_TYPE.as_str()).split(';').next();
        Ok((media_type.unwrap_or_default().to_owned(), content(answer).await?))
    }

    /// Stores a manifest under a tag.
    pub(crate) async fn put_manifest(&self, tag: &str, media_type: &str, manifest: &str) -> Result<(), String> {
        let request = || {
            let request = self.request(Method::PUT, tag).header(CONTENT_TYPE, media_type);
            request.body(manifest.to_owned())
        };
        content(self.send(request).await?).await.map(drop)
    }

    fn request(&self, method: Method, reference: &str) -> RequestBuilder {
        let url = format!("{}/v2/{}/manifests/{reference}", self.origin, self.path);
        self.client.request(method, url)
    }

    /// Sends a request, and repeats it with the kind of login that the registry asks for.
    async fn send(&self, request: impl Fn() -> RequestBuilder) -> Result<Response, String> {
        let answer = request().send().await.map_err(reason)?;
        // After a redirect, another server would ask for the login.
        let is_registry = Url::parse(&self.origin).is_ok_and(|own| own.origin() == answer.url().origin());
        if answer.status() != StatusCode::UNAUTHORIZED || !is_registry {
            return Ok(answer);
        }
        let request = match bearer_challenge(header(&answer, WWW_AUTHENTICATE.as_str())) {
            Some(challenge) => request().bearer_auth(self.token(&challenge).await?),
            None => self.with_password(request()),
        };
        request.send().await.map_err(reason)
    }

    fn with_password(&self, request: RequestBuilder) -> RequestBuilder {
        match &self.login.username {
            Some(user) => request.basic_auth(user, self.login.password.as_ref()),
            None => request,
        }
    }

    /// Gets a token as *Token Authentication* and *OAuth2 Token Authentication* of the Docker
    /// Registry specify.
    async fn token(&self, challenge: &HashMap<String, String>) -> Result<String, String> {
        if let Some(token) = &self.login.registrytoken {
            return Ok(token.clone());
        }
        let realm = challenge.get("realm").and_then(|realm| Url::parse(realm).ok());
        let realm = realm.ok_or("the registry names no server for tokens")?;
        let mut asked = realm.clone();
        (asked.query_pairs_mut())
            .extend_pairs(challenge.get_key_value("service"))
            .append_pair("scope", &format!("repository:{}:pull,push", self.path));
        let request = match &self.login.identitytoken {
            Some(token) => {
                let grant = [("grant_type", "refresh_token"), ("client_id", "hoist")];
                (asked.query_pairs_mut().extend_pairs(grant)).append_pair("refresh_token", token);
                // The parameters go into the body, so that no error or log has the token.
                let form = asked.query().unwrap_or_default().to_owned();
                let request = self.client.post(realm).body(form);
                request.header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            }
            None => self.with_password(self.client.get(asked)),
        };
        let answer = request.send().await.map_err(reason)?;
        if !answer.status().is_success() {
            // The answer could quote the request.
            return Err(format!("the server for tokens answers {}", answer.status()));
        }
        let granted: Value = serde_json::from_slice(&content(answer).await?).unwrap_or_default();
        let token = granted["token"].as_str().or(granted["access_token"].as_str());
        Ok(token.ok_or("the server for tokens returned no token")?.to_owned())
    }
}

fn reason(error: reqwest::Error) -> String {
    cause_chain(&error.without_url())
}

fn header<'a>(answer: &'a Response, name: &str) -> &'a str {
    let value = answer.headers().get(name);
    value.and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Returns the body of a successful answer, or the message of a refusal.
async fn content(mut answer: Response) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    while let Some(chunk) = answer.chunk().await.map_err(reason)? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > LARGEST_ANSWER {
            return Err("the answer is larger than any manifest".to_owned());
        }
    }
    if answer.status().is_success() {
        return Ok(bytes);
    }
    let refusal: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    Err(match refusal["errors"][0]["message"].as_str() {
        Some(message) => format!("{message} ({})", answer.status()),
        None => format!("the registry answers {}", answer.status()),
    })
}

/// Returns the parameters of `Bearer realm="…",service="…"`; `None` for another scheme.
fn bearer_challenge(header: &str) -> Option<HashMap<String, String>> {
    let (scheme, parameters) = header.split_once(' ')?;
    let mut is_quoted = false;
    let parameters = parameters.split(move |character| {
        is_quoted ^= character == '"';
        character == ',' && !is_quoted
    });
    let pairs = parameters.filter_map(|parameter| parameter.trim().split_once('='));
    let pairs = pairs.map(|(key, value)| (key.to_lowercase(), value.trim_matches('"').to_owned()));
    scheme.eq_ignore_ascii_case("bearer").then(|| pairs.collect())
}

/// Reads the CAs of a registry from the folders in which Docker Engine and Docker Desktop have them.
fn authorities(registry: &str, docker_config: &Path) -> Result<Vec<Certificate>, String> {
    let folders = [Path::new("/etc/docker"), docker_config].map(|folder| folder.join("certs.d").join(registry));
    let files = folders.iter().flat_map(std::fs::read_dir).flatten().flatten();
    let mut found = Vec::new();
    for path in files.map(|file| file.path()) {
        if path.extension().is_some_and(|extension| extension == "crt") {
            let text = std::fs::read(&path).map_err(|error| error.to_string());
            let read = text.and_then(|text| Certificate::from_pem_bundle(&text).map_err(reason));
            found.extend(read.map_err(|reason| format!("{} cannot be read: {reason}", path.display()))?);
        }
    }
    Ok(found)
}

/// Returns whether `insecure-registries` of an engine includes a registry, by name or by address.
pub(crate) async fn is_insecure(config: &RegistryServiceConfig, registry: &str) -> bool {
    if let Some(named) = config.index_configs.as_ref().and_then(|all| all.get(registry)) {
        return named.secure == Some(false);
    }
    let with_port = match registry.rsplit_once(':') {
        Some((_, port)) if !port.ends_with(']') => registry.to_owned(),
        _ => format!("{registry}:443"),
    };
    let mut addresses = tokio::net::lookup_host(with_port).await.into_iter().flatten();
    let ranges = config.insecure_registry_cidrs.iter().flatten();
    addresses.any(|address| ranges.clone().any(|range| contains(range, address.ip()) == Some(true)))
}

fn contains(range: &str, address: IpAddr) -> Option<bool> {
    let (network, length) = range.split_once('/')?;
    let equal_bits = match (network.parse().ok()?, address) {
        (IpAddr::V4(network), IpAddr::V4(address)) => (network.to_bits() ^ address.to_bits()).leading_zeros(),
        (IpAddr::V6(network), IpAddr::V6(address)) => (network.to_bits() ^ address.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(equal_bits >= length.parse().ok()?)
}

#[cfg(test)]
mod tests;
