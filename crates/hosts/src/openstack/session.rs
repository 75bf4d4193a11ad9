//! Logs in to a cloud, sends API calls and handles their errors.
//!
//! The SDK only logs in and sends requests. This module selects endpoints and renews the token,
//! because the SDK (0.22) deadlocks with every interface but `public`: it finds no Keystone, asks
//! for the catalog without a token, and waits for its own renewal of the token.

mod token;

use std::time::Duration;

use futures_util::TryFutureExt;
use openstack_sdk::api::AsyncClient;
use openstack_sdk::{AsyncOpenStack, AuthError, OpenStackError};
use openstack_sdk_auth_applicationcredential::ApplicationCredentialAuthenticator;
use openstack_sdk_auth_password::PasswordAuthenticator;
use openstack_sdk_auth_token::TokenAuthenticator;
use serde_json::Value;
use tokio::sync::Mutex;
use url::Url;

use super::caller::Caller;
use super::configuration::CloudAccess;
use super::error::CloudError;
use super::request::{AttemptOutcome, CloudRequest, CloudService, TRIES, Verdict, judge, message, retry_after};
use hoist_engine::error::cause_chain;
use hoist_engine::{RetryPolicy, retry};
pub use token::SignedRequest;

// The SDK finds login methods only if they are linked into the program, and the linker drops unused
// code. The published SDK crate does not refer to them, so these statics do.
#[used]
static APPLICATION_CREDENTIAL: &ApplicationCredentialAuthenticator = &openstack_sdk_auth_applicationcredential::ANCHOR;
#[used]
static PASSWORD: &PasswordAuthenticator = &openstack_sdk_auth_password::ANCHOR;
#[used]
static TOKEN: &TokenAuthenticator = &openstack_sdk_auth_token::ANCHOR;

/// Time limit for one answer. On a busy cloud, Neutron needs long for calls about ports.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);
/// Attempts to log in. [`ANSWER_TIMEOUT`] limits each of them.
const LOGIN: RetryPolicy = RetryPolicy {
    first: Duration::from_secs(1),
    longest: Duration::from_secs(4),
    attempts: 4,
    limit: Duration::MAX,
};

/// Parts of the messages of rustls.
const TLS_FAILURES: [&str; 5] = [
    "certificate",
    "handshake",
    "fatal alert",
    "corrupt message",
    "peer is incompatible",
];

/// A logged-in session.
pub struct CloudSession {
    access: CloudAccess,
    /// The client, and how many logins preceded its own.
    client: Mutex<(AsyncOpenStack, u32)>,
    catalog: Vec<CatalogEndpoint>,
    /// The id of the project of this login.
    pub project_id: Option<String>,
    pub user_id: Option<String>,
    pub caller: Caller,
}

/// An entry of the service catalog.
pub struct CatalogEndpoint {
    service_type: String,
    interface: String,
    pub region: String,
    url: Url,
}

impl std::fmt::Debug for CloudSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}

impl CloudSession {
    /// Logs in to the cloud.
    ///
    /// # Errors
    ///
    /// [`CloudError::Login`] if the cloud refuses the credentials. [`CloudError::NotListening`] or
    /// [`CloudError::NoAnswer`] if it does not answer.
    pub async fn open(access: &CloudAccess, caller: Caller) -> Result<CloudSession, CloudError> {
        if Url::parse(&access.auth_url).is_ok_and(|url| url.scheme() == "http") {
            caller.warn.show(format!(
                "Keystone at {} uses no TLS: the credentials travel unencrypted; use an `https://` address",
                access.auth_url
            ));
        }
        let client = caller
            .wait(&format!("log in at {}", access.auth_url), log_in(access))
            .await?;
        let services = client.get_token_catalog().unwrap_or_default();
        let catalog = services.iter().flat_map(|service| {
            service.endpoints.iter().filter_map(|endpoint| {
                Some(CatalogEndpoint {
                    service_type: service.service_type.clone(),
                    interface: endpoint.interface.clone(),
                    region: endpoint.region.clone().unwrap_or_default(),
                    url: endpoint.url.parse().ok()?,
                })
            })
        });
        Ok(CloudSession {
            access: access.clone(),
            catalog: catalog.collect(),
            project_id: client.get_auth_info().and_then(|login| login.token.project?.id),
            user_id: client.get_auth_info().map(|login| login.token.user.id),
            client: Mutex::new((client, 0)),
            caller,
        })
    }

    /// Returns the endpoint of a service for the configured interface and region.
    ///
    /// # Errors
    ///
    /// [`CloudError::Configuration`] with the endpoints that the service has.
    pub fn endpoint(&self, service: CloudService) -> Result<&CatalogEndpoint, CloudError> {
        let interface = self.access.config.interface.as_deref().unwrap_or("public");
        let region = self.access.config.region_name.as_deref();
        let all = || {
            self.catalog
                .iter()
                .filter(|found| service.types().contains(&found.service_type.as_str()))
        };
        let fits = |found: &&CatalogEndpoint| {
            found.interface == interface && region.is_none_or(|region| region == found.region)
        };
        all().find(fits).ok_or_else(|| {
            let others: Vec<String> = all()
                .map(|found| format!("`{}` in `{}`", found.interface, found.region))
                .collect();
            let region = region
                .map(|region| format!(" in region `{region}`"))
                .unwrap_or_default();
            CloudError::Configuration {
                message: format!("the cloud has no `{interface}` endpoint of {}{region}", service.name()),
                hint: match others.is_empty() {
                    true => "check that the login names a project, and ask the cloud's operator for the service".into(),
                    false => format!("set `interface` and `region` to one of: {}", others.join(", ")),
                },
            }
        })
    }

    /// Sends a call, with retries if necessary. Returns `Null` if the answer is empty.
    ///
    /// # Errors
    ///
    /// [`CloudError::Refused`] if the cloud refuses the call. [`CloudError::NoAnswer`] after
    /// [`TRIES`] attempts, or after the first one if the call creates a resource.
    /// [`CloudSession::create`] then checks whether the resource exists.
    pub async fn call(&self, request: &CloudRequest) -> Result<Value, CloudError> {
        match self.caller.wait(&request.action, self.call_with_retries(request)).await {
            // Callers repeat the other methods themselves, and the service may be restarting.
            Err(CloudError::NoAnswer { reason, .. })
                if request.method == http::Method::GET && is_closed_port(&reason) =>
            {
                Err(CloudError::NotListening {
                    service: request.service.name(),
                    url: self.endpoint(request.service)?.url.to_string(),
                })
            }
            outcome => outcome,
        }
    }

    /// Sends a call that a cloud may not offer to this user; `Null` if it does not.
    ///
    /// # Errors
    ///
    /// Same as [`CloudSession::call`].
    pub async fn call_if_offered(&self, request: &CloudRequest) -> Result<Value, CloudError> {
        match self.call(request).await {
            Err(error) if error.is_not_offered() => Ok(Value::Null),
            outcome => outcome,
        }
    }

    async fn call_with_retries(&self, request: &CloudRequest) -> Result<Value, CloudError> {
        let mut tries = 0;
        loop {
            tries += 1;
            let outcome = self.send(request).await?;
            match judge(&request.method, &outcome, tries) {
                Verdict::Done => return body(request, &outcome),
                Verdict::Again(pause) if tries < TRIES => tokio::time::sleep(pause).await,
                Verdict::Unsure(pause) => {
                    tokio::time::sleep(pause).await;
                    return Err(no_answer(request, &outcome));
                }
                Verdict::Again(_) if !refuses(&outcome) => return Err(no_answer(request, &outcome)),
                Verdict::Again(_) | Verdict::Refused => return Err(refused(request, &outcome)),
            }
        }
    }

    /// Creates a resource exactly once. If an answer was lost or the cloud reports a conflict,
    /// `find` first checks whether the resource already exists.
    ///
    /// # Errors
    ///
    /// Same as [`CloudSession::call`].
    pub async fn create<F>(&self, request: &CloudRequest, find: impl Fn() -> F) -> Result<Value, CloudError>
    where
        F: Future<Output = Result<Option<Value>, CloudError>>,
    {
        let mut tries = 0;
        loop {
            tries += 1;
            let error = match self.call(request).await {
                Ok(created) => return Ok(created),
                Err(error) => error,
            };
            let lost = matches!(error, CloudError::NoAnswer { .. });
            if !lost && error.status() != Some(409) {
                return Err(error);
            }
            match find().await? {
                Some(found) => return Ok(found),
                None if lost && tries < TRIES => {}
                None => return Err(error),
            }
        }
    }

    /// Removes a resource. Succeeds if it does not exist.
    ///
    /// # Errors
    ///
    /// Same as [`CloudSession::call`].
    pub async fn remove(&self, request: &CloudRequest) -> Result<(), CloudError> {
        match self.call(request).await {
            Err(error) if error.is_not_found() => Ok(()),
            Err(error) => Err(error),
            Ok(_) => Ok(()),
        }
    }

    /// Returns every item of a list, from all pages. `key` is the field of the answer with the
    /// items.
    ///
    /// # Errors
    ///
    /// Same as [`CloudSession::call`].
    pub async fn list(&self, request: &CloudRequest, key: &str) -> Result<Vec<Value>, CloudError> {
        let mut all = Vec::new();
        let mut page = request.clone();
        loop {
            let mut answer = self.call(&page).await?;
            let Some(Value::Array(items)) = answer.get_mut(key).map(Value::take) else {
                return Err(CloudError::Answer {
                    action: request.action.clone(),
                    reason: format!("missing field `{key}`"),
                });
            };
            let more = answer.get("next").is_some_and(Value::is_string)
                || answer
                    .get(format!("{key}_links"))
                    .and_then(Value::as_array)
                    .is_some_and(|links| links.iter().any(|link| link["rel"] == "next"));
            // Keypairs have no id at the top level. Nova continues after their name.
            let id = |item: &Value| {
                item["id"]
                    .as_str()
                    .or(item["keypair"]["name"].as_str())
                    .map(str::to_owned)
            };
            let marker = items.last().and_then(id);
            all.extend(items);
            match (more, marker) {
                (true, Some(marker)) => {
                    page = request.clone().query("marker", marker);
                }
                _ => return Ok(all),
            }
        }
    }

    /// Sends a request once, or twice if its token has expired.
    async fn send(&self, request: &CloudRequest) -> Result<AttemptOutcome, CloudError> {
        let (client, login) = self.client.lock().await.clone();
        let outcome = self.send_with(&client, request).await?;
        if !matches!(outcome, AttemptOutcome::Answered { status: 401, .. }) {
            return Ok(outcome);
        }
        let mut current = self.client.lock().await;
        // A parallel call may have renewed the token already.
        if current.1 == login {
            *current = (log_in(&self.access).await?, login + 1);
        }
        let client = current.0.clone();
        drop(current);
        self.send_with(&client, request).await
    }

    async fn send_with(&self, client: &AsyncOpenStack, request: &CloudRequest) -> Result<AttemptOutcome, CloudError> {
        let (head, body) = request.to_http(&self.endpoint(request.service)?.url);
        let answer = client.rest_async(head, body).await;
        tracing::debug!(action = request.action, method = %request.method, path = request.path,
            status = answer.as_ref().ok().map(|answer| answer.status().as_u16()), "OpenStack call");
        Ok(match answer {
            Ok(answer) => AttemptOutcome::Answered {
                status: answer.status().as_u16(),
                retry_after: retry_after(answer.headers()),
                body: answer.into_body().to_vec(),
            },
            Err(error) => AttemptOutcome::Dropped {
                reason: cause_chain(&error),
            },
        })
    }
}

async fn log_in(access: &CloudAccess) -> Result<AsyncOpenStack, CloudError> {
    let mut config = access.config.clone();
    // The SDK knows `auth_url` only as the public endpoint of Keystone.
    config.interface = Some("public".to_owned());
    // Do not store the token on disk: a file that grants access to the cloud would outlive this
    // run.
    let connect = || {
        let builder = AsyncOpenStack::builder(&config)
            .disable_auth_cache(true)
            .max_auth_retries(0);
        builder.http_timeout(ANSWER_TIMEOUT).connect().inspect_err(|error| {
            tracing::debug!(
                cloud = access.name,
                reason = cause_chain(error),
                "login to OpenStack failed"
            );
        })
    };
    let connected = Box::pin(retry(LOGIN, |error| !is_refusal(error), connect)).await;
    let error = match connected {
        Ok(client) => return Ok(client),
        Err(error) => error,
    };
    let reason = cause_chain(&error);
    if is_refusal(&error) {
        return Err(CloudError::Login {
            cloud: access.name.clone(),
            reason,
        });
    }
    Err(match connection_failure(access).await {
        Some(cause) if is_closed_port(&cause) => CloudError::NotListening {
            service: "Keystone",
            url: access.auth_url.clone(),
        },
        Some(cause) if TLS_FAILURES.iter().any(|sign| cause.contains(sign)) => CloudError::Configuration {
            message: format!("the TLS connection to Keystone at {} failed: {cause}", access.auth_url),
            hint: "check `auth_url`; for a cloud with its own CA, set `cacert` to the certificate of that CA".into(),
        },
        cause => CloudError::NoAnswer {
            action: format!("log in to OpenStack at {} with `{}`", access.auth_url, access.name),
            reason: cause.unwrap_or(reason),
        },
    })
}

/// Requests Keystone's address without credentials, and returns the innermost cause of a failure.
/// The SDK does not report why it found no Keystone there.
async fn connection_failure(access: &CloudAccess) -> Option<String> {
    let mut client = reqwest::Client::builder()
        .timeout(Duration::from_secs(5))
        .tls_danger_accept_invalid_certs(access.config.verify == Some(false));
    if let Some(file) = &access.config.cacert {
        client = client.tls_certs_merge(reqwest::Certificate::from_pem_bundle(&std::fs::read(file).ok()?).ok()?);
    }
    let error = client.build().ok()?.get(&access.auth_url).send().await.err()?;
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
    causes.last().map(ToString::to_string)
}

fn is_closed_port(reason: &str) -> bool {
    reason.contains("Connection refused")
}

fn refuses(outcome: &AttemptOutcome) -> bool {
    matches!(outcome, AttemptOutcome::Answered { status, .. } if *status < 500)
}

fn body(request: &CloudRequest, outcome: &AttemptOutcome) -> Result<Value, CloudError> {
    let AttemptOutcome::Answered { body, .. } = outcome else {
        return Ok(Value::Null);
    };
    if body.is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_slice(body).map_err(|error| CloudError::Answer {
        action: request.action.clone(),
        reason: error.to_string(),
    })
}

fn refused(request: &CloudRequest, outcome: &AttemptOutcome) -> CloudError {
    match outcome {
        AttemptOutcome::Answered { status, body, .. } => CloudError::Refused {
            action: request.action.clone(),
            status: *status,
            message: message(body),
        },
        AttemptOutcome::Dropped { .. } => no_answer(request, outcome),
    }
}

fn no_answer(request: &CloudRequest, outcome: &AttemptOutcome) -> CloudError {
    CloudError::NoAnswer {
        action: request.action.clone(),
        reason: match outcome {
            AttemptOutcome::Answered { status, body, .. } => format!("{status}: {}", message(body)),
            AttemptOutcome::Dropped { reason } => reason.clone(),
        },
    }
}

/// Returns whether a login failed because of the operator's settings. Any other failure may be
/// temporary.
fn is_refusal(error: &OpenStackError) -> bool {
    match error {
        OpenStackError::AuthError { source } => match source {
            AuthError::Identity(failure) => failure.code < 500 && failure.code != 429,
            AuthError::AuthReceipt(_) | AuthError::AuthValueNotSupplied(_) | AuthError::AuthToken { .. } => true,
            _ => false,
        },
        OpenStackError::NoAuth | OpenStackError::NonInteractiveMode { .. } | OpenStackError::IOWithPath { .. } => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests;
