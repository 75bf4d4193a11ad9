//! Answers the requests of the engine during a build.
//!
//! The engine may be on another host. It can name a folder, a blob, a secret or an SSH agent, but
//! never a path, and gets only those of its build.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};

use bollard::auth::DockerCredentials;
use bollard_buildkit_proto::health::health_check_response::ServingStatus;
use bollard_buildkit_proto::health::{HealthCheckRequest, HealthCheckResponse};
use bollard_buildkit_proto::moby::buildkit::secrets::v1::{GetSecretRequest, GetSecretResponse};
use bollard_buildkit_proto::moby::filesync::v1::{CredentialsRequest, CredentialsResponse};
use bollard_buildkit_proto::moby::sshforward::v1::{CheckAgentRequest, CheckAgentResponse};
use futures_util::stream::BoxStream;
use http::{HeaderMap, HeaderValue};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio_util::task::AbortOnDropHandle;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

use super::content::Content;
use super::control::{Control, LARGEST_MESSAGE};
use super::folders::Folders;
use super::ssh::Agents;
use super::stores::Stores;
use super::{Job, file_sync};
use crate::client_config::credentials::DOCKER_HUB;
use crate::error::EngineError;

const HEALTH: &str = "/grpc.health.v1.Health/Check";
const FILES: &str = "/moby.filesync.v1.FileSync/DiffCopy";
const LOGIN: &str = "/moby.filesync.v1.Auth/Credentials";
const SECRET: &str = "/moby.buildkit.secrets.v1.Secrets/GetSecret";
const CHECK_AGENT: &str = "/moby.sshforward.v1.SSH/CheckAgent";
const FORWARD_AGENT: &str = "/moby.sshforward.v1.SSH/ForwardAgent";
const BLOB_INFO: &str = "/containerd.services.content.v1.Content/Info";
const READ_BLOB: &str = "/containerd.services.content.v1.Content/Read";
const WRITE_BLOB: &str = "/containerd.services.content.v1.Content/Write";
/// The headers of a request for files list the sources of all `COPY` instructions.
const LARGEST_HEADERS: u32 = 1 << 20;

pub(super) type Answers<T> = BoxStream<'static, Result<T, Status>>;

/// An open session. Dropping it ends the engine's access.
pub(super) struct Session {
    pub(super) id: String,
    pub(super) stores: Stores,
    _server: AbortOnDropHandle<hyper::Result<()>>,
}

/// All that the engine can get.
struct Offer {
    folders: Folders,
    content: Content,
    secrets: BTreeMap<String, Vec<u8>>,
    logins: HashMap<String, DockerCredentials>,
    agents: Agents,
}

impl Session {
    pub(super) async fn open(job: Job<'_>, control: &Control) -> Result<Session, EngineError> {
        let stores = Stores::of(job)?;
        let offer = Arc::new(Offer {
            content: Content(stores.by_id.clone()),
            folders: Folders::of(job.build, job.named_contexts)?,
            secrets: job.inputs.secrets.clone(),
            logins: job.inputs.credentials.for_build(),
            agents: Agents::start(job).await?,
        });
        // Other clients of the engine could use the session if they guessed its id.
        let mut random = [0; 16];
        aws_lc_rs::rand::fill(&mut random).map_err(|_| job.failed("no random numbers are available", Vec::new()))?;
        let id = format!("{:032x}", u128::from_be_bytes(random));
        let mut headers = vec![
            ("x-docker-expose-session-uuid", id.as_str()),
            ("x-docker-expose-session-name", "hoist"),
            ("x-docker-expose-session-sharedkey", offer.folders.key.as_str()),
        ];
        let methods = [
            HEALTH,
            FILES,
            LOGIN,
            SECRET,
            CHECK_AGENT,
            FORWARD_AGENT,
            BLOB_INFO,
            READ_BLOB,
            WRITE_BLOB,
        ];
        headers.extend(methods.map(|method| ("x-docker-expose-session-grpc-method", method)));
        let mut metadata = HeaderMap::new();
        for (name, value) in headers {
            let value = HeaderValue::from_str(value).map_err(|error| job.failed(error.to_string(), Vec::new()))?;
            metadata.append(name, value);
        }
        let tunnel = control.tunnel(metadata).await;
        let stream = TokioIo::new(tunnel.map_err(|status| job.failure(status, Vec::new()))?);
        let service = service_fn(move |request| {
            let offer = Arc::clone(&offer);
            async move { Ok::<_, Infallible>(offer.answer(request).await) }
        });
        let server = http2::Builder::new(TokioExecutor::new())
            .max_header_list_size(LARGEST_HEADERS)
            .serve_connection(stream, service);
        Ok(Session {
            id,
            stores,
            _server: AbortOnDropHandle::new(tokio::spawn(server)),
        })
    }
}

impl Offer {
    async fn answer(&self, request: http::Request<Incoming>) -> http::Response<Body> {
        match request.uri().path() {
            HEALTH => {
                let status = ServingStatus::Serving.into();
                unary(request, |_: Request<HealthCheckRequest>| {
                    Ok(HealthCheckResponse { status })
                })
                .await
            }
            LOGIN => unary(request, |asked| Ok(self.login(asked.get_ref()))).await,
            SECRET => unary(request, |asked| self.secret(asked.get_ref())).await,
            CHECK_AGENT => {
                let check = |asked: Request<CheckAgentRequest>| {
                    self.agents.socket(&asked.get_ref().id).map(|_| CheckAgentResponse {})
                };
                unary(request, check).await
            }
            FORWARD_AGENT => streaming(request, |asked| self.agents.forward(asked)).await,
            FILES => streaming(request, |asked| file_sync::serve(&self.folders, asked)).await,
            BLOB_INFO => unary(request, |asked| self.content.info(asked)).await,
            READ_BLOB => {
                let handler = Handler(|asked| self.content.read(&asked));
                server().server_streaming(handler, request).await
            }
            WRITE_BLOB => streaming(request, |asked| self.content.write(asked)).await,
            // For example, the engine then fetches the tokens of registries itself.
            _ => Status::unimplemented("Hoist does not offer this method").into_http(),
        }
    }

    fn secret(&self, asked: &GetSecretRequest) -> Result<GetSecretResponse, Status> {
        match self.secrets.get(&asked.id) {
            Some(data) => Ok(GetSecretResponse { data: data.clone() }),
            None => Err(Status::not_found(format!("`build.secrets` has no `{}`", asked.id))),
        }
    }

    /// Returns the login for a registry. An empty one means anonymous access.
    fn login(&self, asked: &CredentialsRequest) -> CredentialsResponse {
        let key = match asked.host.as_str() {
            "registry-1.docker.io" | "docker.io" => DOCKER_HUB,
            host => host,
        };
        let login = self.logins.get(key).cloned().unwrap_or_default();
        let (username, secret) = match login.identitytoken {
            Some(token) => (None, Some(token)),
            None => (login.username, login.password),
        };
        CredentialsResponse {
            username: username.unwrap_or_default(),
            secret: secret.unwrap_or_default(),
        }
    }
}

fn server<Q: Message + Default + 'static, A: Message + 'static>() -> Grpc<ProstCodec<A, Q>> {
    Grpc::new(ProstCodec::default()).max_decoding_message_size(LARGEST_MESSAGE)
}

async fn unary<Q: Message + Default + 'static, A: Message + 'static>(
    request: http::Request<Incoming>,
    answer: impl Fn(Request<Q>) -> Result<A, Status>,
) -> http::Response<Body> {
    server().unary(Handler(answer), request).await
}

async fn streaming<Q: Message + Default + 'static, A: Message + 'static>(
    request: http::Request<Incoming>,
    answer: impl Fn(Request<Streaming<Q>>) -> Result<Answers<A>, Status> + Send,
) -> http::Response<Body> {
    server().streaming(Handler(answer), request).await
}

/// A function with the trait that tonic requires.
struct Handler<F>(F);

impl<Q, A, F: Fn(Request<Q>) -> Result<A, Status>> tower_service::Service<Request<Q>> for Handler<F> {
    type Response = Response<A>;
    type Error = Status;
    type Future = Ready<Result<Response<A>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Q>) -> Self::Future {
        ready(self.0(request).map(Response::new))
    }
}
