//! Gets a token from Keystone. Only a failure that may pass is repeated and called temporary.

use secrecy::SecretString;
use serde_json::Value;

use super::{body, exchange, is_closed_port, no_answer};
use crate::openstack::configuration::CloudAccess;
use crate::openstack::error::CloudError;
use crate::openstack::request::{AttemptOutcome, CloudRequest, CloudService, Verdict, judge, message};

const TRIES: u32 = 4;
const PATH: &str = "auth/tokens";

/// Parts of the messages of rustls.
const TLS_FAILURES: [&str; 5] = [
    "certificate",
    "handshake",
    "fatal alert",
    "corrupt message",
    "peer is incompatible",
];

/// Returns a token, and what Keystone says about it.
pub async fn log_in(client: &reqwest::Client, access: &CloudAccess) -> Result<(SecretString, Value), CloudError> {
    let action = format!("log in to OpenStack at {} with `{}`", access.auth_url, access.name);
    let request = CloudRequest::post(
        CloudService::Identity,
        PATH,
        access.credentials.request.clone(),
        &action,
    );
    let issued = ask(client, access, &request, None).await;
    let is_useless = match &issued {
        Ok((_, about)) => about["project"].is_null(),
        Err(error) => matches!(error, CloudError::Login { .. }),
    };
    // Keystone exchanges only some tokens. The others serve as they are.
    if let Some(token) = access.credentials.token().filter(|_| is_useless)
        && let request = CloudRequest::get(CloudService::Identity, PATH, action)
        && let Ok((_, about)) = ask(client, access, &request, Some(&token.into())).await
        && access.credentials.accept(&about["project"])
    {
        return Ok((token.into(), about));
    }
    issued
}

async fn ask(
    client: &reqwest::Client,
    access: &CloudAccess,
    request: &CloudRequest,
    token: Option<&SecretString>,
) -> Result<(SecretString, Value), CloudError> {
    let mut tries = 0;
    loop {
        tries += 1;
        let (outcome, issued) = exchange(client, request, &access.auth_url, token).await;
        // A second token does no harm, so the login counts as a query.
        match (judge(&http::Method::GET, &outcome, tries), issued) {
            (Verdict::Done, Some(token)) => return Ok((token, body(request, &outcome)?["token"].clone())),
            (verdict, _) => match (verdict, failure(access, request, &outcome)) {
                (Verdict::Again(pause), CloudError::NoAnswer { .. } | CloudError::NotListening { .. })
                    if tries < TRIES =>
                {
                    tokio::time::sleep(pause).await;
                }
                (_, error) => return Err(error),
            },
        }
    }
}

fn failure(access: &CloudAccess, request: &CloudRequest, outcome: &AttemptOutcome) -> CloudError {
    let no_keystone = |reason: &str| CloudError::Configuration {
        message: format!("no Keystone at {}: {reason}", access.auth_url),
        hint: "set `auth_url` to the identity endpoint that the provider's dashboard shows".into(),
    };
    match outcome {
        AttemptOutcome::Dropped { reason } if is_closed_port(reason) => CloudError::NotListening {
            service: "Keystone",
            url: access.auth_url.to_string(),
        },
        AttemptOutcome::Dropped { reason } if TLS_FAILURES.iter().any(|sign| reason.contains(sign)) => {
            tls_failure(access, reason)
        }
        AttemptOutcome::Dropped { reason } if reason.contains("not known") => no_keystone("its name does not resolve"),
        AttemptOutcome::Dropped { .. }
        | AttemptOutcome::Answered {
            status: 413 | 429 | 500..,
            ..
        } => no_answer(request, outcome),
        AttemptOutcome::Answered { status, body, .. } => {
            let (reason, token) = (message(body), access.credentials.token());
            let reason = match status {
                // Keystone quotes the request that it finds invalid.
                400 => "the settings are invalid (400)".to_owned(),
                401 | 403 => reason,
                404 if token.is_some() || reason.starts_with("Could not find") => reason,
                _ => return no_keystone(&format!("it returned {status} and no token")),
            };
            CloudError::Login {
                cloud: access.name.clone(),
                reason: token.map_or(reason.clone(), |token| reason.replace(token, "…")),
            }
        }
    }
}

pub fn tls_failure(access: &CloudAccess, reason: &str) -> CloudError {
    let cause = reason.rsplit("(Connect): ").next().unwrap_or(reason);
    CloudError::Configuration {
        message: format!("the TLS connection to Keystone at {} failed: {cause}", access.auth_url),
        hint: "check `auth_url`; for a cloud with its own CA, set `cacert` to the certificate of that CA".into(),
    }
}
