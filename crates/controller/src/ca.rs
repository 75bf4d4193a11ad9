//! Talks ACME (RFC 8555) with one CA.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::BodyExt;
use instant_acme::{
    Account, AuthorizationStatus, BodyWrapper, BytesResponse, CertificateIdentifier, ChallengeStatus, ChallengeType,
    Error, HttpClient, Identifier, Key, NewOrder, Order, OrderStatus, Problem, RetryPolicy,
};
use rustls_pki_types::PrivatePkcs8KeyDer;
use tokio::sync::Mutex;

use crate::dns::challenges::Place;
use crate::keys::{self, NewSecret};
use crate::{Failure, external_account, now, read};
use hoist_engine::Engine;
use hoist_engine::acme::{self, Certificate, ExternalAccount, Issuer};
use hoist_engine::error::{Logged, cause_chain};

const ANSWER_LIMIT: Duration = Duration::from_secs(20);
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(60));
/// How often a call starts again because the CA has refused its nonces.
const NONCE_TRIES: usize = 10;

/// Why an order has not given a certificate. Each text includes that of the CA.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OrderError {
    /// The CA has not found the pool under the name. The order is over.
    #[error("{0}")]
    Validation(String),
    /// The CA refuses the request. The order is over.
    #[error("{0}")]
    Refused(String),
    /// The order can continue later.
    #[error("{0}")]
    Unavailable(String),
    /// A wildcard has no place for DNS-01, so the CA was not asked.
    #[error("{0}")]
    NoPlace(String),
    #[error("the CA refuses its own nonces")]
    Nonce,
}

fn text_of(problem: &Problem) -> String {
    problem.to_string().replacen("API error", "the CA says", 1)
}

impl From<Error> for OrderError {
    fn from(error: Error) -> OrderError {
        let Error::Api(problem) = error else {
            return OrderError::Unavailable(format!("the CA gives no usable answer: {}", cause_chain(&error)));
        };
        match (
            problem.r#type.as_deref().and_then(|kind| kind.rsplit(':').next()),
            problem.status,
        ) {
            (Some("badNonce"), _) => OrderError::Nonce,
            // An order is not ready if another controller has finalized it.
            (Some("rateLimited" | "serverInternal" | "orderNotReady") | None, _) | (_, Some(429 | 500..)) => {
                OrderError::Unavailable(text_of(&problem))
            }
            _ => OrderError::Refused(text_of(&problem)),
        }
    }
}

/// A client with time limits, which notes how long the CA wants to be left alone.
#[derive(Clone)]
struct Http {
    client: reqwest::Client,
    retry_at: Arc<AtomicI64>,
}

impl HttpClient for Http {
    fn request(&self, request: http::Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let Http { client, retry_at } = self.clone();
        let answer = async move {
            let (parts, body) = request.into_parts();
            let request = http::Request::from_parts(parts, body.collect().await?.to_bytes());
            let answer = client.execute(request.try_into()?).await?;
            if matches!(answer.status().as_u16(), 429 | 503)
                && let Some(value) = answer.headers().get(http::header::RETRY_AFTER)
            {
                retry_at.fetch_max(retry_time(value.to_str()?, now()), Ordering::Relaxed);
            }
            Ok::<_, Failure>(http::Response::from(answer).into())
        };
        Box::pin(async move { answer.await.map_err(Error::Other) })
    }
}

/// Reads `Retry-After`, which is a number of seconds or a date.
fn retry_time(value: &str, now: i64) -> i64 {
    let date = |_| jiff::fmt::rfc2822::parse(value).map_or(now, |time| time.timestamp().as_second());
    value.parse().map_or_else(date, |seconds| now.saturating_add(seconds))
}

async fn despite_nonces<T>(call: impl AsyncFn() -> Result<T, OrderError>) -> Result<T, OrderError> {
    for _ in 1..NONCE_TRIES {
        match call().await {
            Err(OrderError::Nonce) => {}
            outcome => return outcome,
        }
    }
    call().await
}

fn renewal_id(certificate: &Certificate) -> Option<CertificateIdentifier<'_>> {
    let (ca, serial) = certificate.renewal_id.as_ref()?.split_once('.')?;
    Some(CertificateIdentifier {
        authority_key_identifier: ca.into(),
        serial: serial.into(),
    })
}

/// The pool's account at one CA.
pub(crate) struct Ca {
    pub issuer: Issuer,
    key: Vec<u8>,
    external: Option<ExternalAccount>,
    http: Http,
    account: Mutex<Option<Account>>,
}

impl Ca {
    pub(crate) fn new(issuer: &Issuer, external: Option<ExternalAccount>) -> Result<Ca, Failure> {
        let secret = |name: &str| read(&format!("/run/secrets/{name}"));
        let roots = match &issuer.ca {
            Some(name) => reqwest::Certificate::from_pem_bundle(&secret(name)?)?,
            None => crate::outside::public_roots()?,
        };
        let client = reqwest::Client::builder()
            .tls_certs_only(roots)
            .https_only(true)
            .timeout(ANSWER_LIMIT)
            .build()?;
        Ok(Ca {
            issuer: issuer.clone(),
            key: secret(acme::ACCOUNT)?,
            external,
            http: Http {
                client,
                retry_at: Arc::default(),
            },
            account: Mutex::default(),
        })
    }

    /// Returns the time before which the CA wants no repetition of a call that has just failed. The
    /// next call registers again, in case the CA has lost the account.
    pub(crate) async fn after_failure(&self) -> i64 {
        let retry_at = self.http.retry_at.swap(0, Ordering::Relaxed);
        self.account.lock().await.take();
        retry_at
    }

    async fn account(&self) -> Result<Account, Error> {
        let mut known = self.account.lock().await;
        if let Some(account) = &*known {
            return Ok(account.clone());
        }
        let der = PrivatePkcs8KeyDer::from(self.key.clone());
        let key = || Key::from_pkcs8_der(der.clone_key()).map(|own| (own, der.clone_key().into()));
        let (builder, directory) = (
            || Account::builder_with_http(Box::new(self.http.clone())),
            || self.issuer.directory.clone(),
        );
        let (account, _) = match &self.external {
            None => builder().create_from_key(key()?, directory()).await?,
            // Some CAs accept a binding only once.
            Some(external) => match builder().from_key(key()?, directory()).await {
                Err(Error::Api(_)) => {
                    let registering = external_account::register(
                        &self.http.client,
                        &self.key,
                        external,
                        self.issuer.email.as_deref(),
                    );
                    if let Some(problem) = registering.await.map_err(Error::Other)? {
                        return Err(Error::Api(problem));
                    }
                    builder().from_key(key()?, directory()).await?
                }
                found => found?,
            },
        };
        if let Some(email) = &self.issuer.email {
            account.update_contacts(&[&format!("mailto:{email}")]).await?;
        }
        Ok(known.insert(account).clone())
    }

    /// Returns the middle of the CA's window for a renewal (RFC 9773), and when to ask again.
    pub(crate) async fn suggested_time(&self, certificate: &Certificate) -> Option<(i64, Duration)> {
        let account = despite_nonces(async || Ok(self.account().await?)).await.logged()?;
        let (answer, pause) = account.renewal_info(&renewal_id(certificate)?).await.logged()?;
        let window = answer.suggested_window;
        Some((
            window.start.unix_timestamp().midpoint(window.end.unix_timestamp()),
            pause,
        ))
    }

    /// Starts an order, and returns its URL.
    pub(crate) async fn begin(&self, name: &str, replaces: Option<&Certificate>) -> Result<String, OrderError> {
        let names = [Identifier::Dns(name.to_owned())];
        let order = despite_nonces(async || {
            let account = self.account().await?;
            if let Some(id) = replaces.and_then(renewal_id) {
                match account.new_order(&NewOrder::new(&names).replaces(id)).await {
                    Err(Error::Unsupported(_)) => {}
                    outcome => match outcome.map_err(OrderError::from) {
                        // Another order has replaced it, or it is that of another account.
                        Err(OrderError::Refused(_)) => {}
                        outcome => return outcome,
                    },
                }
            }
            Ok(account.new_order(&NewOrder::new(&names)).await?)
        });
        Ok(order.await?.url().to_owned())
    }

    /// Takes an order from any state to its certificate. Without a `place` for DNS-01, it uses HTTP-01.
    pub(crate) async fn finish(
        &self,
        name: &str,
        url: &str,
        engine: &Engine,
        place: Option<&Place<'_>>,
    ) -> Result<NewSecret, OrderError> {
        let unusable = |error: Failure| OrderError::Unavailable(cause_chain(&*error));
        let key = keys::of_order(&self.key, url).map_err(unusable)?;
        let request = keys::parameters(name).and_then(|own| own.serialize_request(&key));
        let request = request.map_err(|error| unusable(error.into()))?;
        let chain = despite_nonces(async || {
            let mut order = self.account().await?.order(url.to_owned()).await?;
            if order.state().status == OrderStatus::Pending {
                validate(&mut order, engine, place).await?;
            }
            match order.state().status {
                OrderStatus::Invalid => return Err(OrderError::Validation(why_invalid(&mut order).await?)),
                OrderStatus::Ready => order.finalize_csr(request.der()).await?,
                _ => {}
            }
            order
                .poll_certificate(&POLLING)
                .await
                .map_err(|error| match error.into() {
                    // The CA may have signed, and another order would count against its weekly limit.
                    OrderError::Refused(text) => OrderError::Unavailable(text),
                    error => error,
                })
        });
        keys::issued(name, &self.issuer.directory, url, &chain.await?, &key).map_err(unusable)
    }
}

/// Lets the CA ask DNS, or the routers, which need no preparation. Afterwards the order is ready or invalid.
async fn validate(order: &mut Order, engine: &Engine, place: Option<&Place<'_>>) -> Result<(), OrderError> {
    let url = order.url().to_owned();
    let mut all = order.authorizations();
    while let Some(mut authorization) = all.next().await.transpose()? {
        if authorization.status != AuthorizationStatus::Pending {
            continue;
        }
        let place = place.filter(|_| {
            authorization
                .challenges
                .iter()
                .any(|own| own.r#type == ChallengeType::Dns01)
        });
        let Some(mut challenge) =
            authorization.challenge(place.map_or(ChallengeType::Http01, |_| ChallengeType::Dns01))
        else {
            return Err(OrderError::Refused(
                "the CA offers no challenge that the pool can answer".to_owned(),
            ));
        };
        if let Some(place) = place {
            let published = place
                .publish(engine, &url, &challenge.key_authorization().dns_value())
                .await;
            published.map_err(|error| OrderError::Unavailable(format!("DNS-01: {error}")))?;
        }
        if challenge.status == ChallengeStatus::Pending
            && let Err(error) = challenge.set_ready().await
        {
            match error.into() {
                // Another controller was faster, or the validation has failed at once.
                OrderError::Refused(_) => {}
                error => return Err(error),
            }
        }
    }
    match order.poll_ready(&POLLING).await {
        Err(error) if order.state().status != OrderStatus::Invalid => Err(error.into()),
        _ => Ok(()),
    }
}

async fn why_invalid(order: &mut Order) -> Result<String, Error> {
    let mut problem = order.state().error.clone();
    if let Some(mut authorization) = order.authorizations().next().await.transpose()? {
        let challenges = &authorization.refresh().await?.challenges;
        match challenges
            .iter()
            .find_map(|one| Some((&one.r#type, one.error.as_ref()?)))
        {
            Some((ChallengeType::Dns01, own)) => return Ok(format!("DNS-01: {}", text_of(own))),
            found => problem = found.map(|(_, own)| own.clone()).or(problem),
        }
    }
    Ok(problem
        .as_ref()
        .map_or_else(|| "the CA says that the order is invalid".to_owned(), text_of))
}

#[cfg(test)]
mod tests {
    #[test]
    fn retry_after_is_a_duration_or_a_date() {
        let times = ["90", "Thu, 01 Jan 1970 01:00:00 GMT", "soon"].map(|value| super::retry_time(value, 10));
        assert_eq!(times, [100, 3600, 10]);
    }
}
