//! Sends requests that bollard does not support, and converts failures to [`EngineError`].
//!
//! bollard cannot repeat a parameter, does not know all parameters, and does not expose log frames.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Either, Full};
use hyper::body::Incoming;
use serde::de::DeserializeOwned;

use super::connection::Engine;
use super::http_client::Body;
use crate::error::{EngineError, cause_chain};

/// The host of every request URI. HTTP requires one, but the connection always goes to the
/// endpoint.
pub(super) const ORIGIN: &str = "http://docker";

/// A path with its encoded parameters.
pub(crate) struct RequestTarget {
    text: String,
    separator: char,
}

impl RequestTarget {
    pub(crate) fn new(path: impl Into<String>) -> RequestTarget {
        RequestTarget {
            text: path.into(),
            separator: '?',
        }
    }

    pub(crate) fn with(mut self, name: &str, value: &str) -> RequestTarget {
        self.text.push(self.separator);
        self.text.push_str(name);
        self.text.push('=');
        encode(value, &mut self.text);
        self.separator = '&';
        self
    }

    pub(crate) fn with_all<'a>(self, name: &str, values: impl IntoIterator<Item = &'a str>) -> RequestTarget {
        values.into_iter().fold(self, |target, value| target.with(name, value))
    }

    pub(crate) fn with_some(self, name: &str, value: Option<&str>) -> RequestTarget {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    pub(crate) fn with_flag(self, name: &str, value: bool) -> RequestTarget {
        if value { self.with(name, "1") } else { self }
    }
}

fn encode(value: &str, into: &mut String) {
    for byte in value.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => into.push(char::from(byte)),
            other => into.push_str(&format!("%{other:02X}")),
        }
    }
}

/// Returns the filters of a list call, such as `{"label": ["a=b"]}`.
pub(crate) fn filters(pairs: &[(&str, &[&str])]) -> std::collections::HashMap<String, Vec<String>> {
    pairs
        .iter()
        .filter(|(_, values)| !values.is_empty())
        .map(|(name, values)| {
            let values = values.iter().map(|value| (*value).to_owned()).collect();
            ((*name).to_owned(), values)
        })
        .collect()
}

impl Engine {
    pub(crate) async fn get_json<T: DeserializeOwned>(
        &self,
        action: &str,
        target: RequestTarget,
    ) -> Result<T, EngineError> {
        self.parse_json(action, &self.get_body(action, target).await?)
    }

    pub(crate) async fn get_body(&self, action: &str, target: RequestTarget) -> Result<Bytes, EngineError> {
        let response = self
            .request(action, Method::GET, target, &[], empty_body(), None)
            .await?;
        self.read_body(response).await
    }

    pub(crate) async fn post_json<T: DeserializeOwned>(
        &self,
        action: &str,
        target: RequestTarget,
        body: &serde_json::Value,
    ) -> Result<T, EngineError> {
        let headers = [("content-type", "application/json")];
        let body = Either::Left(Full::new(Bytes::from(body.to_string())));
        let response = self.request(action, Method::POST, target, &headers, body, None).await?;
        self.read_json(action, response).await
    }

    pub(crate) async fn read_json<T: DeserializeOwned>(
        &self,
        action: &str,
        response: Response<Incoming>,
    ) -> Result<T, EngineError> {
        self.parse_json(action, &self.read_body(response).await?)
    }

    async fn read_body(&self, response: Response<Incoming>) -> Result<Bytes, EngineError> {
        let body = response.into_body().collect().await;
        Ok(body.map_err(|error| self.unreachable(error))?.to_bytes())
    }

    pub(crate) fn parse_json<T: DeserializeOwned>(&self, action: &str, text: &[u8]) -> Result<T, EngineError> {
        serde_json::from_slice(text)
            .map_err(|error| self.refused(action, None, &format!("the answer cannot be read: {error}")))
    }

    /// Sends a request and waits for the headers of the response. An error status becomes an error
    /// with the engine's message.
    pub(crate) async fn request(
        &self,
        action: &str,
        method: Method,
        target: RequestTarget,
        headers: &[(&str, &str)],
        body: Body,
        timeout: Option<Duration>,
    ) -> Result<Response<Incoming>, EngineError> {
        let mut builder = Request::builder()
            .method(method)
            .uri(format!("{ORIGIN}{}", target.text));
        for (name, value) in headers {
            builder = builder.header(*name, *value);
        }
        let request = builder
            .body(body)
            .map_err(|error| self.refused(action, None, &error.to_string()))?;
        let timeout = timeout.unwrap_or_else(|| self.docker.timeout());
        match tokio::time::timeout(timeout, self.route.clone().send(request)).await {
            Ok(answered) => answered.map_err(|error| self.failed(action)(error.into())),
            Err(_) => Err(self.interrupted(action, silence(timeout))),
        }
    }

    /// Returns a function for `map_err` that converts an error of bollard. The result names this
    /// engine and the action.
    pub(crate) fn failed(&self, action: impl Into<String>) -> impl FnOnce(bollard::errors::Error) -> EngineError {
        use bollard::errors::Error as Cause;
        let action = action.into();
        move |error| match error {
            Cause::HyperLegacyError { err } => self.lost(cause_of(&err).into()),
            Cause::HyperResponseError { err } => self.interrupted(&action, err),
            Cause::IOError { err } => self.interrupted(&action, err),
            Cause::RequestTimeoutError => self.interrupted(&action, silence(self.docker.timeout())),
            Cause::DockerResponseServerError { status_code, message } => {
                self.refused(&action, Some(status_code), &message)
            }
            Cause::DockerStreamError { error } => self.refused(&action, None, &error),
            other => self.refused(&action, None, &cause_chain(&other)),
        }
    }

    pub(crate) fn unreachable(&self, source: impl Into<Box<dyn Error + Send + Sync>>) -> EngineError {
        let source = source.into();
        tracing::debug!(host = %self.name, reason = cause_chain(source.as_ref()), "engine does not answer");
        self.lost(source)
    }

    /// Returns the error of a call that began but got no complete response.
    fn interrupted(&self, action: &str, source: impl Into<Box<dyn Error + Send + Sync>>) -> EngineError {
        let source = source.into();
        tracing::debug!(host = %self.name, action, reason = cause_chain(source.as_ref()), "engine call failed");
        self.lost(source)
    }

    /// Returns the error without a line in the log. The transport logs connections that fail.
    fn lost(&self, source: Box<dyn Error + Send + Sync>) -> EngineError {
        EngineError::Unreachable {
            engine: self.name.clone(),
            endpoint: self.endpoint.to_string(),
            source,
        }
    }

    pub(crate) fn silent(&self, timeout: Duration) -> EngineError {
        self.unreachable(silence(timeout))
    }

    pub(crate) fn refused(&self, action: &str, status: Option<u16>, message: &str) -> EngineError {
        // The transport logs refusals of the engine.
        if status.is_none() {
            tracing::debug!(host = %self.name, action, reason = message, "engine call failed");
        }
        if lost_quorum(status, message) {
            return EngineError::NoQuorum {
                engine: self.name.clone(),
                action: action.to_owned(),
                message: message.to_owned(),
            };
        }
        EngineError::Call {
            engine: self.name.clone(),
            action: action.to_owned(),
            status,
            message: message.to_owned(),
        }
    }
}

fn silence(timeout: Duration) -> String {
    format!("no answer within {} s", timeout.as_secs())
}

/// Returns the engine's message from the body of an error response.
pub(super) fn error_message(body: &[u8]) -> String {
    let message = serde_json::from_slice::<serde_json::Value>(body)
        .ok()
        .and_then(|value| value.get("message")?.as_str().map(str::to_owned));
    crate::error::without_environment(message.unwrap_or_else(|| String::from_utf8_lossy(body).trim().to_owned()))
}

/// Returns whether a manager has no leader. The manager reports this directly, or its internal call
/// times out (swarmkit: `raft.ErrLostLeader`, a gRPC deadline).
pub(super) fn lost_quorum(status: Option<u16>, message: &str) -> bool {
    status.is_some_and(|status| status >= 500)
        && (message.contains("does not have a leader")
            || message.contains("too few managers are online")
            || message.contains("code = DeadlineExceeded")
            || message.contains("lost leader"))
}

/// Returns the cause of a client error with all its own causes, in one line. The message of the
/// HTTP client itself ("client error (Connect)") contains no further information.
pub(super) fn cause_of(error: &hyper_util::client::legacy::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause_chain)
}

pub(crate) fn empty_body() -> Body {
    Either::Left(Full::new(Bytes::new()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_encoded_and_may_repeat() {
        let target = RequestTarget::new("/build")
            .with("t", "a/b:1")
            .with_all("extrahosts", ["x:1", "y=2&"])
            .with_flag("nocache", false)
            .with_some("target", None);
        assert_eq!(target.text, "/build?t=a%2Fb%3A1&extrahosts=x%3A1&extrahosts=y%3D2%26");
    }

    #[test]
    fn missing_leader_is_detected_by_its_message() {
        assert!(lost_quorum(
            Some(503),
            "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few managers are online."
        ));
        assert!(!lost_quorum(Some(500), "network not found"));
        assert!(!lost_quorum(None, "does not have a leader"));
    }
}
