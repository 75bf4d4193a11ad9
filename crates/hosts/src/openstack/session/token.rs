//! Uses the token of a session outside of the SDK: for transfers that take longer than a call, and
//! on hosts.

use openstack_sdk::api::AsyncClient;
use secrecy::{ExposeSecret, SecretString};
use url::Url;

use super::{CloudError, CloudRequest, CloudService, CloudSession, cause_chain};

/// All that another HTTP client needs to send one request.
#[derive(Debug)]
pub struct SignedRequest {
    pub url: String,
    pub token: SecretString,
    /// CA certificates in PEM, if the cloud has its own.
    pub cacert: Option<String>,
    /// Whether the cloud's certificate is not verified.
    pub insecure: bool,
}

impl CloudSession {
    /// Returns the address of a request and the current token.
    ///
    /// # Errors
    ///
    /// The cloud lacks the service, or the file of `cacert` cannot be read.
    pub async fn sign(&self, request: &CloudRequest) -> Result<SignedRequest, CloudError> {
        let (head, _) = request.to_http(&self.endpoint(request.service)?.url);
        let token = self.client.lock().await.0.get_auth_token();
        let read = |file: &String| {
            std::fs::read_to_string(file).map_err(|source| CloudError::File {
                action: "reading",
                path: file.into(),
                source,
            })
        };
        Ok(SignedRequest {
            url: head.uri_ref().map(ToString::to_string).unwrap_or_default(),
            token: token.ok_or_else(|| CloudError::Answer {
                action: request.action.clone(),
                reason: "the login returned no token".to_owned(),
            })?,
            cacert: self.access.config.cacert.as_ref().map(read).transpose()?,
            insecure: self.access.config.verify == Some(false),
        })
    }

    /// Revokes the token of this session, unless it is the one in the operator's settings. Returns
    /// the reason of a failure.
    pub async fn revoke_token(&self) -> Result<(), String> {
        let client = self.client.lock().await.0.clone();
        let configured = self.access.config.auth.as_ref().and_then(|auth| auth.token.as_ref());
        let is_own =
            |token: &SecretString| configured.is_none_or(|other| other.expose_secret() != token.expose_secret());
        let Some(token) = client.get_auth_token().filter(is_own) else {
            return Ok(());
        };
        let keystone = Url::parse(&self.access.auth_url).map_err(|error| error.to_string())?;
        let request = CloudRequest::delete(CloudService::Identity, "auth/tokens", "revoke a token");
        let mut subject = http::HeaderValue::from_str(token.expose_secret()).map_err(|error| error.to_string())?;
        subject.set_sensitive(true);
        let (head, body) = request.to_http(&keystone);
        let answer = client.rest_async(head.header("X-Subject-Token", subject), body).await;
        match answer.map_err(|error| cause_chain(&error))?.status() {
            status if status.is_success() => Ok(()),
            status => Err(format!("Keystone returned {status}")),
        }
    }
}
