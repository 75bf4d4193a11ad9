//! Connects to one engine over a Unix socket (local or forwarded), mutual TLS or plain TCP.
//!
//! Connections are pooled. Hoist never falls back to another endpoint.
//!
//! Each engine has its own negotiated API version, so engines of different versions can share a
//! cluster. Fields that only some versions have are optional in the models.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use indexmap::IndexMap;

use super::api_version;
use super::endpoint::Endpoint;
use super::http_client::{HttpClient, HyperStream};
use super::managers::{CallRoute, Managers};
use super::request::ORIGIN;
use crate::api::container_definitions::ImageConfigs;
use crate::api::registry_entries::RegistryEntries;
use crate::api::signing::Signer;
use crate::error::EngineError;
use crate::models;

/// Time limit for the start of a response, unless a call sets another one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);
/// The slowest upload that a call waits for, in bytes per second.
const SLOWEST_UPLOAD: usize = 50_000;

/// One Docker Engine. Clones are cheap and share the pooled connections.
#[derive(Debug, Clone)]
pub struct Engine {
    /// Hoist's name for the engine's host.
    pub name: String,
    pub(crate) docker: bollard::Docker,
    pub(super) route: CallRoute,
    pub(super) endpoint: Arc<str>,
    pub(crate) image_configs: ImageConfigs,
    pub(crate) registry_entries: RegistryEntries,
    pub(crate) signer: Arc<OnceLock<Arc<Signer>>>,
    client_certificate: Option<Arc<str>>,
}

impl Engine {
    /// Creates a handle without connecting. The first call connects.
    ///
    /// # Errors
    ///
    /// [`EngineError::Identity`] if the TLS files are unusable.
    pub fn new(name: impl Into<String>, endpoint: &Endpoint) -> Result<Engine, EngineError> {
        let name = name.into();
        let identity = |reason: String| EngineError::Identity {
            engine: name.clone(),
            reason,
        };
        let route = CallRoute::Engine(Arc::new(HttpClient::new(&name, endpoint).map_err(identity)?));
        let docker = client(route.clone()).map_err(|error| identity(error.to_string()))?;
        Ok(Engine {
            name,
            docker,
            route,
            endpoint: endpoint.to_string().into(),
            image_configs: Default::default(),
            registry_entries: RegistryEntries::default(),
            signer: Arc::default(),
            client_certificate: match endpoint {
                Endpoint::Tls { identity, .. } => Some(identity.certificate.as_str().into()),
                Endpoint::Unix { .. } | Endpoint::Tcp { .. } => None,
            },
        })
    }

    /// Returns this engine with other engines as a fallback for cluster calls (nodes, services,
    /// tasks, configs, secrets, networks). They answer if this engine cannot. Cluster calls also
    /// wait while the cluster elects a leader. All other calls still go to this engine only.
    pub fn backed_by<'a>(&self, others: impl IntoIterator<Item = &'a Engine>) -> Engine {
        let others = others.into_iter().filter(|other| other.endpoint != self.endpoint);
        let managers = Managers::new(
            Arc::clone(self.route.own()),
            others.map(|other| Arc::clone(other.route.own())),
        );
        let route = CallRoute::Cluster(Arc::new(managers));
        let Ok(mut docker) = client(route.clone()) else {
            return self.clone();
        };
        docker.set_timeout(self.docker.timeout());
        Engine {
            docker,
            route,
            ..self.clone()
        }
    }

    /// Returns this engine with a time limit for the start of each response, rounded up to whole
    /// seconds. The limit does not end streams.
    pub fn with_timeout(&self, timeout: Duration) -> Engine {
        let mut engine = self.clone();
        let seconds = timeout.as_secs() + u64::from(timeout.subsec_nanos() > 0);
        engine.docker.set_timeout(Duration::from_secs(seconds.max(1)));
        engine
    }

    /// Returns this engine with more time for a call that it answers only after it has processed these bytes.
    pub(crate) fn with_time_for(&self, body: &[u8]) -> Engine {
        self.with_timeout(self.docker.timeout() + Duration::from_secs((body.len() / SLOWEST_UPLOAD) as u64))
    }

    /// Opens a connection of its own, on which the engine expects HTTP/2 from the first byte.
    pub(crate) async fn dial_http2(&self) -> Result<HyperStream, EngineError> {
        let stream = self.route.own().dial_http2().await;
        stream.map_err(|error| self.unreachable(error))
    }

    /// Returns the engine's address for messages.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns the certificate that this client presents to the engine, in PEM.
    pub fn client_certificate(&self) -> Option<&str> {
        self.client_certificate.as_deref()
    }

    /// Checks that the engine responds.
    pub async fn ping(&self) -> Result<(), EngineError> {
        self.docker.ping().await.map_err(self.failed("ping"))?;
        Ok(())
    }

    /// Returns the engine's version and platform.
    pub async fn version(&self) -> Result<EngineVersion, EngineError> {
        let answer = self.docker.version().await.map_err(self.failed("version"))?;
        Ok(EngineVersion {
            version: answer.version.unwrap_or_default(),
            api_version: answer.api_version.unwrap_or_default(),
            operating_system: answer.os.unwrap_or_default(),
            architecture: answer.arch.unwrap_or_default(),
            kernel: answer.kernel_version.unwrap_or_default(),
        })
    }

    /// Returns the engine's system information. This is slower than [`Self::version`], because the
    /// engine counts its containers and images.
    pub async fn info(&self) -> Result<models::SystemInfo, EngineError> {
        self.docker.info().await.map_err(self.failed("info"))
    }
}

fn client(route: CallRoute) -> Result<bollard::Docker, bollard::errors::Error> {
    bollard::Docker::connect_with_custom_transport(
        move |request| {
            let answer = route.clone().send(api_version::without_default(request));
            async move { answer.await.map_err(bollard::errors::Error::from) }
        },
        Some(ORIGIN),
        ANSWER_TIMEOUT.as_secs(),
        bollard::API_DEFAULT_VERSION,
    )
}

/// The version and the platform of an engine (Engine API: *SystemVersion*).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineVersion {
    /// Docker's version, such as `29.1.3`.
    pub version: String,
    /// The newest API version that the engine supports, such as `1.41`.
    pub api_version: String,
    /// Such as `linux`.
    pub operating_system: String,
    /// Such as `amd64` or `arm64`.
    pub architecture: String,
    /// The kernel's release, as `uname -r` prints it.
    pub kernel: String,
}

impl EngineVersion {
    /// Returns whether the engine supports this version of the API.
    pub fn supports_api(&self, major: u32, minor: u32) -> bool {
        let mut numbers = self.api_version.split('.').map(str::parse::<u32>);
        match (numbers.next(), numbers.next()) {
            (Some(Ok(own_major)), Some(Ok(own_minor))) => (own_major, own_minor) >= (major, minor),
            _ => false,
        }
    }
}

/// The engines of a project.
#[derive(Debug, Clone)]
pub struct Engines {
    /// The engine for cluster calls; `None` without a cluster.
    pub manager: Option<Engine>,
    /// Engines by host name, in the pool's order. Without a pool, the only one is the engine of the
    /// Docker context.
    pub hosts: IndexMap<String, Engine>,
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    use super::*;
    use crate::containers::UploadedFile;
    use crate::transport::in_memory::{Connect, connecting_with};

    /// Answers a request after its body has passed a link of 100 kB/s.
    async fn answer_slowly(mut stream: DuplexStream) -> std::io::Result<()> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await?.into());
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.map_or(0, |text| text.parse().unwrap())];
        tokio::time::sleep(Duration::from_secs(body.len() as u64 / 100_000)).await;
        stream.read_exact(&mut body).await?;
        let answer = "HTTP/1.1 200 OK\r\napi-version: 1.41\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        stream.write_all(answer.as_bytes()).await
    }

    #[tokio::test(start_paused = true)]
    async fn large_uploads_pass_a_slow_link() {
        let connect: Connect = Arc::new(|_| {
            let (near, far) = tokio::io::duplex(1 << 20);
            tokio::spawn(answer_slowly(far));
            Box::pin(async { Ok(near) })
        });
        let endpoint = Endpoint::Tcp {
            address: "slow.test".into(),
            port: 2375,
        };
        let engine = connecting_with(connect, async { Engine::new("web-1", &endpoint).unwrap() }).await;
        let content = vec![0; 20_000_000];
        engine.import_image("own:1", content.clone()).await.unwrap();
        let file = UploadedFile {
            path: "program".into(),
            content,
            mode: 0o555,
            user: 0,
            group: 0,
        };
        engine.upload("helper", "/", &[file]).await.unwrap();
    }
}
