//! Registers the pool's key with an external account binding (RFC 8555, 7.3.4). `instant-acme` binds only keys that
//! it creates itself, and the routers need the thumbprint before that.

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use instant_acme::Problem;
use serde_json::{Value, json};

use crate::{Failure, keys};
use hoist_engine::acme::ExternalAccount;

/// Reads the key, in either alphabet of Base64.
pub fn key(text: &str) -> Result<Vec<u8>, &'static str> {
    let bytes = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=').replace('+', "-").replace('/', "_"));
    bytes
        .ok()
        .filter(|own| !own.is_empty())
        .ok_or("it is not the CA's HMAC key in Base64")
}

fn signed<T: AsRef<[u8]>>(
    header: &Value,
    payload: &Value,
    sign: impl Fn(&[u8]) -> Result<T, Failure>,
) -> Result<Value, Failure> {
    let [header, payload] = [header, payload].map(|own| URL_SAFE_NO_PAD.encode(own.to_string()));
    let signature = URL_SAFE_NO_PAD.encode(sign(format!("{header}.{payload}").as_bytes())?);
    Ok(json!({"protected": header, "payload": payload, "signature": signature}))
}

/// Returns the CA's objection, if it has one.
pub(crate) async fn register(
    client: &reqwest::Client,
    account_key: &[u8],
    external: &ExternalAccount,
    email: Option<&str>,
) -> Result<Option<Problem>, Failure> {
    let directory: Value = serde_json::from_slice(&client.get(&external.directory).send().await?.bytes().await?)?;
    let [nonces, url] = ["newNonce", "newAccount"].map(|name| directory[name].as_str().unwrap_or_default());
    let answer = client.head(nonces).send().await?;
    let nonce = answer
        .headers()
        .get("replay-nonce")
        .ok_or("it sends no nonce")?
        .to_str()?;
    let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, account_key)?;
    let (public, shared) = (
        keys::as_jwk(pair.public_key().as_ref()),
        hmac::Key::new(hmac::HMAC_SHA256, &key(&external.key)?),
    );
    let binding = signed(
        &json!({"alg": "HS256", "kid": external.id, "url": url}),
        &public,
        |text| Ok(hmac::sign(&shared, text)),
    )?;
    let contact = Vec::from_iter(email.map(|own| format!("mailto:{own}")));
    let request = signed(
        &json!({"alg": "ES256", "jwk": public, "nonce": nonce, "url": url}),
        &json!({"termsOfServiceAgreed": true, "contact": contact, "externalAccountBinding": binding}),
        |text| Ok(pair.sign(&aws_lc_rs::rand::SystemRandom::new(), text)?),
    )?;
    let answer = client
        .post(url)
        .header("content-type", "application/jose+json")
        .body(request.to_string())
        .send()
        .await?;
    if answer.status().is_success() {
        return Ok(None);
    }
    let mut problem: Problem = serde_json::from_slice(&answer.bytes().await?)?;
    problem.detail = Some(format!(
        "external account `{}`: {}",
        external.id,
        problem.detail.unwrap_or_default()
    ));
    Ok(Some(problem))
}
