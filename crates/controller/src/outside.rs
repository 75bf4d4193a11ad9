//! Gives access to the clock and to webhooks, which the simulation replaces.

use std::time::Duration;

use hoist_engine::error::cause_chain;

const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// A call of a webhook. It has no `Debug`, because the URL may have a token.
pub struct Request {
    pub url: String,
    pub headers: Vec<(&'static str, &'static str)>,
    /// `None` for a `GET`.
    pub body: Option<String>,
}

/// All that the controller uses apart from its engine.
pub trait Outside {
    /// Returns the seconds since 1970.
    fn now(&self) -> i64;

    /// Returns the status of the answer. An error must not have the URL.
    fn send(&self, request: Request) -> impl Future<Output = Result<u16, String>>;
}

pub(crate) struct Internet(reqwest::Client);

pub(crate) fn public_roots() -> reqwest::Result<Vec<reqwest::Certificate>> {
    let all = webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter();
    all.map(|root| reqwest::Certificate::from_der(root)).collect()
}

/// Returns a client for public APIs.
pub(crate) fn client() -> reqwest::Result<reqwest::Client> {
    // A redirect would drop the message, and then report success.
    let client = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
    client
        .tls_certs_only(public_roots()?)
        .user_agent("hoist")
        .timeout(ANSWER_LIMIT)
        .build()
}

impl Internet {
    pub(crate) fn new() -> reqwest::Result<Internet> {
        client().map(Internet)
    }
}

impl Outside for Internet {
    fn now(&self) -> i64 {
        crate::now()
    }

    async fn send(&self, Request { url, headers, body }: Request) -> Result<u16, String> {
        let request = body.map_or_else(|| self.0.get(&url), |body| self.0.post(&url).body(body));
        let request = headers
            .into_iter()
            .fold(request, |request, (name, value)| request.header(name, value));
        let answer = request
            .send()
            .await
            .map_err(|error| cause_chain(&error.without_url()))?;
        Ok(answer.status().as_u16())
    }
}
