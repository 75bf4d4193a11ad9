use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use super::*;

type Requests = Arc<Mutex<Vec<String>>>;

/// Starts a registry without TLS that demands a token. Returns its address and the requests for
/// tokens.
async fn registry_with_tokens() -> (String, Requests) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, requests) = (listener.local_addr().unwrap(), Requests::default());
    let recorded = Arc::clone(&requests);
    let service = service_fn(move |request: http::Request<Incoming>| {
        let recorded = Arc::clone(&recorded);
        async move {
            let (head, body) = request.into_parts();
            let login = head
                .headers
                .get("authorization")
                .map_or("", |one| one.to_str().unwrap());
            let body = String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap();
            let (status, text) = match (head.uri.path(), login) {
                ("/token", _) => {
                    let request = format!("{} {} {login}{body}", head.method, head.uri);
                    recorded.lock().unwrap().push(request);
                    (200, r#"{"access_token": "granted"}"#)
                }
                ("/v2/a/web/manifests/1", "Bearer granted") => (201, ""),
                _ => (401, r#"{"errors": [{"message": "denied"}]}"#),
            };
            let challenge = format!(r#"Bearer scope="a:pull,push",realm="http://{address}/token", service=r"#);
            let answer = http::Response::builder().header(WWW_AUTHENTICATE, challenge);
            answer.status(status).body(Full::new(Bytes::from(text)))
        }
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()));
        }
    });
    (address.to_string(), requests)
}

async fn put(address: &str, login: Value, is_insecure: bool) -> Result<(), String> {
    let credentials = Credentials::from_iter([(address.to_owned(), serde_json::from_value(login).unwrap())]);
    let image = ImageName::parse(&format!("{address}/a/web"));
    let repository = Repository::open(&image, &credentials, is_insecure, Path::new("/none")).await?;
    repository.put_manifest("1", OCI_INDEX, "{}").await
}

#[tokio::test]
async fn each_kind_of_login_gets_a_token() {
    let (address, requests) = registry_with_tokens().await;
    let password = serde_json::json!({"username": "a", "password": "b"});
    put(&address, password, true).await.unwrap();
    put(&address, serde_json::json!({"identitytoken": "c+"}), true)
        .await
        .unwrap();
    let refused = put(&address, serde_json::json!({"registrytoken": "old"}), true).await;
    assert_eq!(refused.unwrap_err(), "denied (401 Unauthorized)");
    let asked = "service=r&scope=repository%3Aa%2Fweb%3Apull%2Cpush";
    assert_eq!(
        *requests.lock().unwrap(),
        [
            format!("GET /token?{asked} Basic YTpi"),
            format!("POST /token {asked}&grant_type=refresh_token&client_id=hoist&refresh_token=c%2B"),
        ]
    );
}

#[tokio::test]
async fn secure_registry_gets_no_login_without_tls() {
    let (address, requests) = registry_with_tokens().await;
    let password = serde_json::json!({"username": "a", "password": "b"});
    put(&address, password, false).await.unwrap_err();
    assert!(requests.lock().unwrap().is_empty());
}

#[tokio::test]
async fn registry_is_insecure_by_name_or_by_address() {
    let config = serde_json::json!({
        "InsecureRegistryCIDRs": ["127.0.0.0/8", "::1/128"],
        "IndexConfigs": {"docker.io": {"Secure": true}, "192.0.2.1:5000": {"Secure": false}},
    });
    let config = serde_json::from_value(config).unwrap();
    for registry in ["192.0.2.1:5000", "127.9.0.1", "localhost:5000", "[::1]", "[::1]:5000"] {
        assert!(is_insecure(&config, registry).await, "{registry}");
    }
    for registry in ["docker.io", "192.0.2.1", "126.0.0.1:5000", "[::2]"] {
        assert!(!is_insecure(&config, registry).await, "{registry}");
    }
}
