//! Asks for a test token as the CA would, because CAs limit failed validations.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::Failure;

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

pub(crate) async fn of(name: &str, thumbprint: &str) -> Sight {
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
    let client = reqwest::Client::builder()
        .tls_certs_only([])
        .redirect(reqwest::redirect::Policy::none());
    let request = client
        .timeout(LIMIT)
        .build()?
        .get(format!("http://{name}/.well-known/acme-challenge/{TOKEN}"));
    let (answer, expected) = (request.send().await?, format!("{TOKEN}.{thumbprint}"));
    Ok(answer.content_length() == Some(expected.len() as u64) && answer.bytes().await? == expected)
}
