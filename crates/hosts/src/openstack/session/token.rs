//! Lends the token of a session to transfers that take longer than a call, and to hosts.

use secrecy::{ExposeSecret, SecretString};

use super::{AttemptOutcome, CloudError, CloudRequest, CloudService, CloudSession, exchange};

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
    /// The cloud lacks the service.
    pub async fn sign(&self, request: &CloudRequest) -> Result<SignedRequest, CloudError> {
        let (head, _) = request.to_http(&self.endpoint(request.service)?.url);
        Ok(SignedRequest {
            url: head.uri_ref().map(ToString::to_string).unwrap_or_default(),
            token: self.token.lock().await.clone(),
            cacert: self.access.cacert.clone(),
            insecure: self.access.insecure,
        })
    }

    /// Returns whether the token is the one in the operator's settings, which Hoist must not revoke.
    pub async fn has_operators_token(&self) -> bool {
        self.access.credentials.token() == Some(self.token.lock().await.expose_secret())
    }

    /// Revokes the token of this session, unless it is the one in the operator's settings. Returns
    /// the reason of a failure.
    pub async fn revoke_token(&self) -> Result<(), String> {
        if self.has_operators_token().await {
            return Ok(());
        }
        let token = self.token.lock().await.clone();
        let request = CloudRequest::delete(CloudService::Identity, "auth/tokens", "revoke a token");
        match exchange(&self.client, &request, &self.access.auth_url, Some(&token))
            .await
            .0
        {
            AttemptOutcome::Answered { status: 200..=299, .. } => Ok(()),
            AttemptOutcome::Answered { status, .. } => Err(format!("Keystone returned {status}")),
            AttemptOutcome::Dropped { reason } => Err(reason),
        }
    }
}
