//! Defines OpenStack API calls as data, and decides how to handle their answers. Pure.

use std::time::Duration;

use http::{HeaderMap, Method};
use serde_json::Value;
use url::Url;

/// The first microversion of Nova (Pike) in which the call that creates a server sets its tags.
const COMPUTE_VERSION: &str = "2.52";

/// The first one (Stein) in which a boot volume has a type.
pub const TYPED_BOOT_VOLUME: &str = "2.67";

/// Maximum number of attempts for one call.
pub const TRIES: u32 = 6;

/// The longest pause that a cloud may request. A longer one counts as an error.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloudService {
    Compute,
    Dns,
    Identity,
    Image,
    LoadBalancer,
    Network,
    Volume,
}

impl CloudService {
    /// Returns the types under which catalogs list the service (OpenStack Service Types Authority).
    pub fn types(self) -> &'static [&'static str] {
        match self {
            CloudService::Compute => &["compute"],
            CloudService::Dns => &["dns"],
            CloudService::Identity => &["identity"],
            CloudService::Image => &["image"],
            CloudService::LoadBalancer => &["load-balancer"],
            CloudService::Network => &["network"],
            CloudService::Volume => &["block-storage", "volumev3", "block-store"],
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            CloudService::Compute => "Nova",
            CloudService::Dns => "Designate",
            CloudService::Identity => "Keystone",
            CloudService::Image => "Glance",
            CloudService::LoadBalancer => "Octavia",
            CloudService::Network => "Neutron",
            CloudService::Volume => "Cinder",
        }
    }

    /// Returns the API version for the path. Some clouds include it in their catalog, and others do
    /// not.
    fn version(self) -> &'static str {
        match self {
            CloudService::Compute => "v2.1",
            CloudService::Dns | CloudService::Image | CloudService::LoadBalancer => "v2",
            CloudService::Network => "v2.0",
            CloudService::Identity | CloudService::Volume => "v3",
        }
    }

    /// Returns the prefix for a path if the catalog lists the service at `url_path`.
    pub fn prefix(self, url_path: &str) -> &'static str {
        let has_version = url_path.split('/').any(|part| {
            part.strip_prefix('v')
                .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
        });
        if has_version { "" } else { self.version() }
    }
}

/// One API call.
#[derive(Debug, Clone)]
pub struct CloudRequest {
    pub service: CloudService,
    pub method: Method,
    /// The path below the service's versioned root, without a leading slash.
    pub path: String,
    pub query: Vec<(&'static str, String)>,
    pub body: Option<Value>,
    /// The attempted action, for messages, such as `list networks`.
    pub action: String,
    /// The microversion, if the service is Nova.
    pub version: &'static str,
}

impl CloudRequest {
    fn new(service: CloudService, method: Method, path: impl Into<String>, action: impl Into<String>) -> CloudRequest {
        CloudRequest {
            service,
            method,
            path: path.into(),
            query: Vec::new(),
            body: None,
            action: action.into(),
            version: COMPUTE_VERSION,
        }
    }

    pub fn get(service: CloudService, path: impl Into<String>, action: impl Into<String>) -> CloudRequest {
        CloudRequest::new(service, Method::GET, path, action)
    }

    pub fn post(
        service: CloudService,
        path: impl Into<String>,
        body: Value,
        action: impl Into<String>,
    ) -> CloudRequest {
        CloudRequest {
            body: Some(body),
            ..CloudRequest::new(service, Method::POST, path, action)
        }
    }

    pub fn put(service: CloudService, path: impl Into<String>, body: Value, action: impl Into<String>) -> CloudRequest {
        CloudRequest {
            body: Some(body),
            ..CloudRequest::new(service, Method::PUT, path, action)
        }
    }

    pub fn delete(service: CloudService, path: impl Into<String>, action: impl Into<String>) -> CloudRequest {
        CloudRequest::new(service, Method::DELETE, path, action)
    }

    pub fn server_action(server: &str, body: Value, action: impl Into<String>) -> CloudRequest {
        CloudRequest::post(CloudService::Compute, format!("servers/{server}/action"), body, action)
    }

    pub fn query(mut self, key: &'static str, value: impl Into<String>) -> CloudRequest {
        self.query.push((key, value.into()));
        self
    }

    /// Returns head and body of the HTTP request to the service at `endpoint`.
    pub fn to_http(&self, endpoint: &Url) -> (http::request::Builder, Vec<u8>) {
        let mut url = endpoint.clone();
        // Nova's `/v2` ignores microversions, and Keystone's `/v2.0` is gone.
        let parts = endpoint
            .path()
            .trim_end_matches('/')
            .split('/')
            .map(|part| match (self.service, part) {
                (CloudService::Compute, "v2") | (CloudService::Identity, "v2.0") => self.service.version(),
                _ => part,
            });
        let root = format!(
            "{}/{}",
            Vec::from_iter(parts).join("/"),
            self.service.prefix(endpoint.path())
        );
        url.set_path(&format!("{}/{}", root.trim_end_matches('/'), self.path));
        if !self.query.is_empty() {
            url.query_pairs_mut().extend_pairs(&self.query);
        }
        let mut head = http::Request::builder()
            .method(&self.method)
            .uri(url.as_str())
            .header("Accept", "application/json");
        if self.service == CloudService::Compute {
            head = head.header("OpenStack-API-Version", format!("compute {}", self.version));
        }
        match &self.body {
            None => (head, Vec::new()),
            Some(body) => (
                head.header("Content-Type", "application/json"),
                body.to_string().into_bytes(),
            ),
        }
    }
}

/// The result of one attempt.
#[derive(Debug)]
pub enum AttemptOutcome {
    Answered {
        status: u16,
        retry_after: Option<Duration>,
        body: Vec<u8>,
    },
    /// The connection broke. It is unknown whether the call arrived.
    Dropped { reason: String },
}

/// How to continue after an attempt.
#[derive(Debug, PartialEq)]
pub enum Verdict {
    Done,
    /// Repeat the call after this pause. The cloud did not execute it, or repeating it is safe.
    Again(Duration),
    /// The cloud may have executed the call, so it must not be repeated without a check.
    Unsure(Duration),
    Refused,
}

/// Decides how to continue after an attempt. `tries` is the number of attempts, including this one.
pub fn judge(method: &Method, outcome: &AttemptOutcome, tries: u32) -> Verdict {
    let usual = Duration::from_millis(500 << tries.min(5).saturating_sub(1));
    let repeat = |pause| {
        if *method == Method::POST {
            Verdict::Unsure(pause)
        } else {
            Verdict::Again(pause)
        }
    };
    match outcome {
        AttemptOutcome::Dropped { .. } => repeat(usual),
        AttemptOutcome::Answered {
            status, retry_after, ..
        } => {
            let pause = retry_after.unwrap_or(usual);
            match status {
                200..=299 => Verdict::Done,
                _ if pause > LONGEST_PAUSE => Verdict::Refused,
                // The cloud rejected the call without executing it.
                429 => Verdict::Again(pause),
                // Older limiters answer so. An exceeded quota has no pause, or one of 0.
                413 if retry_after.is_some_and(|pause| !pause.is_zero()) => Verdict::Again(pause),
                // Another resource still uses this one but is being deleted, such as the server of
                // a port or the router of a subnet.
                409 if *method == Method::DELETE => Verdict::Again(pause),
                500 | 502 | 503 | 504 => repeat(pause),
                _ => Verdict::Refused,
            }
        }
    }
}

/// Reads `Retry-After` in seconds. Ignores dates, because the clocks may differ.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("retry-after")?.to_str().ok()?;
    text.trim().parse().ok().map(Duration::from_secs)
}

/// Returns the cloud's message from the body of a refusal. Each service nests it differently.
pub fn message(body: &[u8]) -> String {
    fn find(value: &Value) -> Option<&str> {
        let map = value.as_object()?;
        for key in ["message", "faultstring", "detail"] {
            if let Some(text) = map.get(key).and_then(Value::as_str).filter(|text| !text.is_empty()) {
                return Some(text);
            }
        }
        map.values().find_map(find)
    }
    let text = String::from_utf8_lossy(body);
    let found = serde_json::from_slice::<Value>(body).ok();
    let message = found.as_ref().and_then(find).unwrap_or(&text);
    let line = message.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(400) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None if line.is_empty() => "no details".to_owned(),
        None => line,
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn answered(status: u16) -> AttemptOutcome {
        AttemptOutcome::Answered {
            status,
            retry_after: None,
            body: Vec::new(),
        }
    }

    fn dropped() -> AttemptOutcome {
        AttemptOutcome::Dropped { reason: "reset".into() }
    }

    #[test]
    fn idempotent_requests_are_retried_with_backoff() {
        for (tries, pause) in [(1, 500), (2, 1000), (3, 2000), (9, 8000)] {
            let pause = Duration::from_millis(pause);
            assert_eq!(judge(&Method::GET, &dropped(), tries), Verdict::Again(pause));
            assert_eq!(judge(&Method::DELETE, &answered(503), tries), Verdict::Again(pause));
        }
    }

    #[test]
    fn post_with_an_unknown_result_is_not_retried() {
        for outcome in [dropped(), answered(500), answered(502), answered(504)] {
            let verdict = judge(&Method::POST, &outcome, 1);
            assert!(matches!(verdict, Verdict::Unsure(_)), "{outcome:?}: {verdict:?}");
        }
    }

    #[test]
    fn retry_after_is_respected_up_to_a_limit() {
        let busy = |seconds| AttemptOutcome::Answered {
            status: 429,
            retry_after: Some(Duration::from_secs(seconds)),
            body: Vec::new(),
        };
        assert_eq!(
            judge(&Method::POST, &busy(3), 1),
            Verdict::Again(Duration::from_secs(3))
        );
        assert_eq!(judge(&Method::GET, &busy(3600), 1), Verdict::Refused);
    }

    #[test]
    fn conflicts_are_retried_only_for_deletes() {
        assert!(matches!(judge(&Method::DELETE, &answered(409), 1), Verdict::Again(_)));
        assert_eq!(judge(&Method::POST, &answered(409), 1), Verdict::Refused);
        assert_eq!(judge(&Method::GET, &answered(404), 1), Verdict::Refused);
    }

    #[test]
    fn error_messages_are_extracted_from_responses() {
        let nova = br#"{"forbidden": {"code": 403, "message": "Quota exceeded for instances"}}"#;
        let neutron = br#"{"NeutronError": {"type": "X", "message": "Network not found", "detail": ""}}"#;
        assert_eq!(message(nova), "Quota exceeded for instances");
        assert_eq!(message(neutron), "Network not found");
        assert_eq!(message(b"<html>\n bad  gateway</html>"), "<html> bad gateway</html>");
        assert_eq!(message(b""), "no details");
    }

    #[test]
    fn api_version_is_added_only_if_the_endpoint_has_none() {
        assert_eq!(CloudService::Network.prefix("/"), "v2.0");
        assert_eq!(CloudService::Network.prefix("/networking"), "v2.0");
        assert_eq!(CloudService::Network.prefix("/v2.0/"), "");
        assert_eq!(CloudService::Compute.prefix("/compute/v2.1/3f"), "");
        assert_eq!(CloudService::Image.prefix("/volume-images"), "v2");
    }

    #[test]
    fn retry_after_is_parsed_only_as_seconds() {
        let mut headers = HeaderMap::new();
        headers.insert("retry-after", HeaderValue::from_static("7"));
        assert_eq!(retry_after(&headers), Some(Duration::from_secs(7)));
        headers.insert("retry-after", HeaderValue::from_static("Wed, 21 Oct 2026 07:28:00 GMT"));
        assert_eq!(retry_after(&headers), None);
    }

    #[test]
    fn status_413_is_a_rate_limit_only_with_a_pause() {
        let verdict = |seconds| {
            let retry_after = Some(Duration::from_secs(seconds));
            judge(
                &Method::POST,
                &AttemptOutcome::Answered {
                    status: 413,
                    retry_after,
                    body: Vec::new(),
                },
                1,
            )
        };
        assert_eq!(
            [verdict(2), verdict(0)],
            [Verdict::Again(Duration::from_secs(2)), Verdict::Refused]
        );
    }
}
