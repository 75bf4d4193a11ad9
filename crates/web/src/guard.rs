//! Admits only the browser that has the link.
//!
//! The token of the link is exchanged for a cookie. Browsers send cookies to all ports of a host, so
//! the pages are below a random path, and other servers on this machine never get the cookie.

use std::io;
use std::sync::{Arc, LazyLock};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};

static POLICY: LazyLock<String> = LazyLock::new(|| {
    format!(
        "default-src 'none'; script-src {}; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
        *crate::script::SOURCE
    )
});
const HEADERS: [(&str, &str); 5] = [
    ("x-content-type-options", "nosniff"),
    // With `no-referrer`, forms would send no origin.
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cache-control", "no-store"),
];

pub(crate) struct Guard {
    port: u16,
    /// `token=…` and `hoist=…`.
    query: String,
    cookie: String,
    /// The start of all paths, with a slash at each end.
    pub base: String,
}

fn random(bytes: usize) -> io::Result<String> {
    let mut all = vec![0; bytes];
    aws_lc_rs::rand::fill(&mut all).map_err(|_| io::Error::other("no random numbers"))?;
    Ok(hex::encode(all))
}

fn equals(given: &str, secret: &str) -> bool {
    verify_slices_are_equal(given.as_bytes(), secret.as_bytes()).is_ok()
}

impl Guard {
    pub(crate) fn new(port: u16) -> io::Result<Guard> {
        Ok(Guard {
            port,
            query: format!("token={}", random(16)?),
            cookie: format!("hoist={}", random(32)?),
            base: format!("/{}/", random(8)?),
        })
    }

    pub(crate) fn link(&self) -> String {
        format!("http://127.0.0.1:{}/?{}", self.port, self.query)
    }

    /// Returns the answer to a request that does not reach a page.
    fn answer(&self, request: &Request) -> Option<Response> {
        let value = |name| {
            request
                .headers()
                .get(name)
                .map(|value| String::from_utf8_lossy(value.as_bytes()))
        };
        let host = value(header::HOST).unwrap_or_default();
        let (name, port) = host.split_once(':').unwrap_or((&host, "80"));
        // The owner of any other name can point it at this machine.
        let is_own_host = ["127.0.0.1", "localhost"].contains(&name) && port == self.port.to_string();
        let is_own_origin = match value(header::ORIGIN) {
            Some(origin) => origin == format!("http://{host}"),
            None => request.method() == Method::GET,
        };
        if !is_own_host || !is_own_origin {
            return Some((StatusCode::FORBIDDEN, "This request comes from another site.\n").into_response());
        }
        if equals(request.uri().query().unwrap_or_default(), &self.query) {
            let Guard { cookie, base, .. } = self;
            let cookie = format!("{cookie}; Path={base}; HttpOnly; SameSite=Strict");
            // After a redirect from another site, a browser would withhold a strict cookie.
            let page = format!("<!doctype html><title>Hoist</title><meta http-equiv=refresh content='0;url={base}'>");
            return Some(([(header::SET_COOKIE, cookie)], Html(page)).into_response());
        }
        let is_admitted =
            value(header::COOKIE).is_some_and(|all| all.split(';').any(|one| equals(one.trim(), &self.cookie)));
        let refusal = (
            StatusCode::UNAUTHORIZED,
            "Open the link that `hoist ui` has printed. Each start has a new one.\n",
        );
        (!is_admitted).then(|| refusal.into_response())
    }
}

pub(crate) async fn check(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let mut response = match guard.answer(&request) {
        Some(answer) => answer,
        None => next.run(request).await,
    };
    for (name, value) in HEADERS
        .into_iter()
        .chain([("content-security-policy", POLICY.as_str())])
    {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
