//! Sends API calls with the token of a login, and handles their errors.

mod login;
mod token;

use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};
use serde_json::Value;
use tokio::sync::Mutex;
use url::Url;

use super::caller::Caller;
use super::configuration::CloudAccess;
use super::error::CloudError;
use super::request::{AttemptOutcome, CloudRequest, CloudService, TRIES, Verdict, judge, message, retry_after};
use hoist_engine::error::cause_chain;
pub use token::SignedRequest;

/// Time limit for one answer. On a busy cloud, Neutron needs long for calls about ports.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);
const CONNECT_LIMIT: Duration = Duration::from_secs(30);

/// How long a call whose answer was lost may still be running behind a proxy.
const LATE_EFFECT: Duration = Duration::from_secs(20);

/// A logged-in session.
pub struct CloudSession {
    access: CloudAccess,
    client: reqwest::Client,
    token: Mutex<SecretString>,
    catalog: Vec<CatalogEndpoint>,
    /// The id of the project of this login.
    pub project_id: Option<String>,
    pub user_id: Option<String>,
    project_name: String,
    user_name: String,
    pub caller: Caller,
}

/// An entry of the service catalog.
#[derive(Clone)]
pub struct CatalogEndpoint {
    service_type: String,
    interface: String,
    pub region: String,
    url: Url,
}

/// Returns the settings of all connections to a cloud. `cacert` has certificates in PEM.
pub fn http_client(cacert: Option<&str>, insecure: bool) -> reqwest::Result<reqwest::ClientBuilder> {
    // A redirect must not pass a token or a password to another server.
    let redirects = reqwest::redirect::Policy::custom(|attempt| match attempt.previous() {
        [first, rest @ ..] if rest.len() < 5 && first.origin() == attempt.url().origin() => attempt.follow(),
        _ => attempt.stop(),
    });
    Ok(reqwest::Client::builder()
        .user_agent(concat!("hoist/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_LIMIT)
        .redirect(redirects)
        .tls_danger_accept_invalid_certs(insecure)
        .tls_certs_merge(reqwest::Certificate::from_pem_bundle(
            cacert.unwrap_or_default().as_bytes(),
        )?))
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
        if access.auth_url.scheme() == "http" {
            caller.warn.show(format!(
                "Keystone at {} uses no TLS: the credentials travel unencrypted; use an `https://` address",
                access.auth_url
            ));
        }
        let client = http_client(access.cacert.as_deref(), access.insecure);
        let client = client.and_then(|client| client.timeout(ANSWER_TIMEOUT).build());
        let client = client.map_err(|error| login::tls_failure(access, &cause_chain(&error)))?;
        let action = format!("log in at {}", access.auth_url);
        let (token, about) = caller.wait(&action, login::log_in(&client, access)).await?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let catalog = about["catalog"].as_array().into_iter().flatten().flat_map(|service| {
            service["endpoints"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|endpoint| {
                    Some(CatalogEndpoint {
                        service_type: text(&service["type"])?,
                        interface: text(&endpoint["interface"])?,
                        region: text(&endpoint["region"])
                            .or(text(&endpoint["region_id"]))
                            .unwrap_or_default(),
                        url: endpoint["url"].as_str()?.parse().ok()?,
                    })
                })
        });
        Ok(CloudSession {
            access: access.clone(),
            catalog: catalog.collect(),
            project_id: text(&about["project"]["id"]),
            user_id: text(&about["user"]["id"]),
            project_name: text(&about["project"]["name"]).unwrap_or_default(),
            user_name: text(&about["user"]["name"]).unwrap_or_default(),
            client,
            token: Mutex::new(token),
            caller,
        })
    }

    /// Says where the servers of this login are.
    pub fn describe(&self) -> String {
        let region = self
            .endpoint(CloudService::Compute)
            .map(|found| found.region)
            .unwrap_or_default();
        let (cloud, project, user) = (&self.access.name, &self.project_name, &self.user_name);
        format!("cloud `{cloud}`: project `{project}`, region `{region}`, user `{user}`")
    }

    /// Returns the endpoint of a service for the configured interface and region.
    ///
    /// # Errors
    ///
    /// [`CloudError::Configuration`] with the endpoints that the service has.
    pub fn endpoint(&self, service: CloudService) -> Result<CatalogEndpoint, CloudError> {
        let setting = |key| self.access.of_service(service.types(), key);
        let (interface, region) = (setting("interface"), setting("region_name"));
        let (interface, region) = (
            interface.as_deref().unwrap_or("public").trim_end_matches("URL"),
            region.as_deref(),
        );
        let all = || {
            self.catalog
                .iter()
                .filter(|found| service.types().contains(&found.service_type.as_str()))
        };
        let fits = |found: &&CatalogEndpoint| {
            found.interface == interface && region.is_none_or(|region| region == found.region)
        };
        if let Some(text) = setting("endpoint_override") {
            let url = text
                .replace("%(project_id)s", self.project_id.as_deref().unwrap_or_default())
                .parse();
            return Ok(CatalogEndpoint {
                service_type: service.types()[0].to_owned(),
                interface: interface.to_owned(),
                region: region
                    .or(all().find(fits).map(|found| found.region.as_str()))
                    .unwrap_or_default()
                    .to_owned(),
                url: url.map_err(|error| CloudError::Configuration {
                    message: format!("the `endpoint_override` of {} is no URL: {error}", service.name()),
                    hint: "correct it in `clouds.yaml`".into(),
                })?,
            });
        }
        all().find(fits).cloned().ok_or_else(|| {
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

    /// Does the same as [`Self::create`] for a resource that is billed, and whose duplicate the cloud
    /// would accept. Gives a call without an answer time to take effect.
    ///
    /// # Errors
    ///
    /// Same as [`CloudSession::call`].
    pub async fn create_billed<F>(&self, request: &CloudRequest, find: impl Fn() -> F) -> Result<Value, CloudError>
    where
        F: Future<Output = Result<Option<Value>, CloudError>>,
    {
        let find_late = || async {
            let began = tokio::time::Instant::now();
            loop {
                match find().await? {
                    None if began.elapsed() < LATE_EFFECT => tokio::time::sleep(Duration::from_secs(2)).await,
                    found => return Ok(found),
                }
            }
        };
        self.create(request, find_late).await
    }

    /// Removes a resource. Succeeds if it does not exist.
    ///
    /// # Errors
    ///
    /// Same as [`CloudSession::call`].
    pub async fn remove(&self, request: &CloudRequest) -> Result<(), CloudError> {
        match self.call(request).await {
            Err(error) if error.is_not_found() => Ok(()),
            outcome => outcome.map(drop),
        }
    }

    /// Does the same as [`Self::remove`] with a `DELETE` of `path`.
    pub async fn delete(&self, service: CloudService, path: String, action: String) -> Result<(), CloudError> {
        self.remove(&CloudRequest::delete(service, path, action)).await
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
        let mut tries = 1;
        loop {
            let mut answer = match self.call(&page).await {
                // A page starts after the last item of the previous one. If that item was deleted
                // meanwhile, the cloud refuses the page, and the list must start again.
                Err(error) if !all.is_empty() && tries < TRIES && matches!(error.status(), Some(400 | 404)) => {
                    tries += 1;
                    all.clear();
                    page = request.clone();
                    continue;
                }
                outcome => outcome?,
            };
            let Some(Value::Array(items)) = answer.get_mut(key).map(Value::take) else {
                return Err(CloudError::answer(&request.action, format!("missing field `{key}`")));
            };
            let more = answer.get("next").is_some_and(Value::is_string)
                || request.service == CloudService::Dns && answer["links"]["next"].is_string()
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
            if items.first().is_some_and(|first| all.contains(first)) {
                // The cloud has ignored the position.
                return Ok(all);
            }
            all.extend(items);
            match (more, marker) {
                // This list has neither links nor markers.
                (_, Some(_)) if key == "server_groups" => page = request.clone().query("offset", all.len().to_string()),
                (true, Some(marker)) => {
                    page = request.clone().query("marker", marker);
                }
                _ => return Ok(all),
            }
        }
    }

    /// Sends a request once, or twice if its token has expired.
    async fn send(&self, request: &CloudRequest) -> Result<AttemptOutcome, CloudError> {
        let (url, used) = (self.endpoint(request.service)?.url, self.token.lock().await.clone());
        let (outcome, _) = exchange(&self.client, request, &url, Some(&used)).await;
        if !matches!(outcome, AttemptOutcome::Answered { status: 401, .. }) {
            return Ok(outcome);
        }
        let mut current = self.token.lock().await;
        // A parallel call may have renewed the token already.
        if current.expose_secret() == used.expose_secret() {
            (*current, _) = Box::pin(login::log_in(&self.client, &self.access)).await?;
        }
        let token = current.clone();
        drop(current);
        Ok(exchange(&self.client, request, &url, Some(&token)).await.0)
    }
}

/// Sends a request once. Returns the answer, and the token that it contains. A request to Keystone is
/// about its own token.
async fn exchange(
    client: &reqwest::Client,
    request: &CloudRequest,
    endpoint: &Url,
    token: Option<&SecretString>,
) -> (AttemptOutcome, Option<SecretString>) {
    const SUBJECT: &str = "X-Subject-Token";
    let (mut head, body) = request.to_http(endpoint);
    if let Some(mut token) = token.and_then(|token| http::HeaderValue::from_str(token.expose_secret()).ok()) {
        token.set_sensitive(true);
        if request.service == CloudService::Identity {
            head = head.header(SUBJECT, token.clone());
        }
        head = head.header("X-Auth-Token", token);
    }
    let answered = async {
        let answer = match super::in_memory::CLOUD.try_with(Clone::clone) {
            Ok(simulated) => simulated(head.body(body)?).await.into(),
            Err(_) => client.execute(head.body(body)?.try_into()?).await?,
        };
        let (status, retry_after) = (answer.status().as_u16(), retry_after(answer.headers()));
        let issued = answer
            .headers()
            .get(SUBJECT)
            .and_then(|token| Some(token.to_str().ok()?.into()));
        tracing::debug!(action = request.action, method = %request.method, path = request.path, status, "OpenStack call");
        let body = answer.bytes().await?.to_vec();
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>((
            AttemptOutcome::Answered {
                status,
                retry_after,
                body,
            },
            issued,
        ))
    };
    answered.await.unwrap_or_else(|error| {
        let reason = cause_chain(error.as_ref());
        tracing::debug!(action = request.action, reason, "no answer from OpenStack");
        (AttemptOutcome::Dropped { reason }, None)
    })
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
    serde_json::from_slice(body).map_err(|error| CloudError::answer(&request.action, error))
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

#[cfg(test)]
mod tests;
