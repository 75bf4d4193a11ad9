//! Negotiates the version of the Engine API without a round trip of its own.
//!
//! Every answer names the engine's newest version. Calls before the first answer have none, and are
//! repeated if the engine refuses that, or answers in a version that Hoist does not know.

use std::sync::atomic::{AtomicU32, Ordering};

use http::{Method, Request, Response, StatusCode, Uri};

/// The newest version `1.N` whose answers fit the models. Engine 29.7 has 1.55.
const NEWEST: u32 = 56;

/// The `N` of the version that calls to one engine have; 0 before its first answer.
#[derive(Debug, Default)]
pub(super) struct ApiVersion(AtomicU32);

impl ApiVersion {
    /// Puts the version before the path, and returns it.
    pub(super) fn apply<B>(&self, request: &mut Request<B>) -> u32 {
        let version = self.0.load(Ordering::Relaxed);
        if version > 0 {
            change_target(request, |target| format!("/v1.{version}{target}"));
        }
        version
    }

    /// Reads the answer to a call with the version `sent`. Returns whether to repeat the call. That
    /// also happens after the engine was replaced by an older or much newer one.
    pub(super) fn learn<B>(&self, method: &Method, sent: u32, answer: &Response<B>) -> bool {
        let named = answer
            .headers()
            .get("api-version")
            .and_then(|value| value.to_str().ok());
        let Some(newest) = named.and_then(|text| text.strip_prefix("1.")?.parse::<u32>().ok()) else {
            return false;
        };
        let agreed = newest.min(NEWEST);
        self.0.store(agreed, Ordering::Relaxed);
        let is_unknown = sent == 0 && newest > NEWEST && method == Method::GET;
        is_unknown || (sent != agreed && answer.status() == StatusCode::BAD_REQUEST)
    }
}

/// Removes the version that bollard puts before every path, whichever versions the engine has.
pub(super) fn without_default<B>(mut request: Request<B>) -> Request<B> {
    let default = format!("/v{}", bollard::API_DEFAULT_VERSION);
    change_target(&mut request, |target| target.trim_prefix(&default).to_owned());
    request
}

/// Changes the path and the query of a request.
fn change_target<B>(request: &mut Request<B>, change: impl FnOnce(&str) -> String) {
    let mut parts = request.uri().clone().into_parts();
    parts.path_and_query = (parts.path_and_query).and_then(|target| change(target.as_str()).parse().ok());
    if let Ok(uri) = Uri::from_parts(parts) {
        *request.uri_mut() = uri;
    }
}
