//! Finds the place for DNS-01, or asks for a test token as the CA would, because CAs limit failed validations.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::Failure;
use crate::dns::Zones;
use crate::dns::challenges::Place;

const LIMIT: Duration = Duration::from_secs(3);
const TOKEN: &str = "hoist-self-check";

/// Where a name leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sight {
    pub text: String,
    /// Whether the CA would most likely fail. Silence is no such sign: many hosts cannot reach their
    /// own public address.
    pub is_wrong: bool,
}

/// DNS comes first, because the pool cannot see whether its port 80 is open to the CA.
pub(crate) async fn of<'a>(name: &str, thumbprint: &str, zones: &'a Zones) -> (Sight, Option<Place<'a>>) {
    let of_dns = |text, is_wrong| Sight {
        text: format!("DNS-01: {text}"),
        is_wrong,
    };
    let sight = match (Place::of(name, zones).await, name.strip_prefix("*.")) {
        (Ok(Some(place)), _) => {
            return (
                of_dns(format!("the pool can change {}", place.name), false),
                Some(place),
            );
        }
        (Ok(None), Some(domain)) => of_dns(
            format!(
                "`_acme-challenge.{domain}` is in no zone of `x-pool.dns` that the pool can change, and has no CNAME to one"
            ),
            true,
        ),
        (Err(error), Some(_)) => of_dns(error, true),
        (Ok(None), None) => over_http(name, thumbprint).await,
        (Err(error), None) => {
            let sight = over_http(name, thumbprint).await;
            of_dns(format!("{error}; HTTP-01: {}", sight.text), sight.is_wrong)
        }
    };
    (sight, None)
}

async fn over_http(name: &str, thumbprint: &str) -> Sight {
    let addresses = match tokio::time::timeout(LIMIT, tokio::net::lookup_host((name, 80))).await {
        Ok(Ok(found)) => BTreeSet::from_iter(found.map(|address| address.ip().to_string())),
        Ok(Err(_)) => {
            return Sight {
                text: "the name has no address in DNS".to_owned(),
                is_wrong: true,
            };
        }
        Err(_) => {
            return Sight {
                text: "DNS does not answer".to_owned(),
                is_wrong: false,
            };
        }
    };
    let (answer, is_wrong) = match gets_token(name, thumbprint).await {
        Ok(true) => ("the pool answers", false),
        Ok(false) => ("another server answers", true),
        Err(_) => ("nothing answers", false),
    };
    let text = format!(
        "the name leads to {}, where {answer}",
        Vec::from_iter(addresses).join(", ")
    );
    Sight { text, is_wrong }
}

async fn gets_token(name: &str, thumbprint: &str) -> Result<bool, Failure> {
    // Like Let's Encrypt, follow ten redirects to the usual ports, and accept any certificate there.
    let redirects = reqwest::redirect::Policy::custom(|attempt| match attempt.url().port_or_known_default() {
        Some(80 | 443) if attempt.previous().len() <= 10 => attempt.follow(),
        _ => attempt.stop(),
    });
    let client = reqwest::Client::builder()
        .tls_certs_only([])
        .tls_danger_accept_invalid_certs(true)
        .redirect(redirects);
    let request = client
        .timeout(LIMIT)
        .build()?
        .get(format!("http://{name}/.well-known/acme-challenge/{TOKEN}"));
    let (mut answer, expected, mut body) = (request.send().await?, format!("{TOKEN}.{thumbprint}"), Vec::new());
    while body.len() <= expected.len()
        && let Some(chunk) = answer.chunk().await?
    {
        body.extend(chunk);
    }
    Ok(body == expected.as_bytes())
}
