//! Keeps records in a stand-in that follows Cloudflare's reference for zones, records and batches.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, body::Incoming};
use parking_lot::Mutex;

use super::*;
use crate::dns::records::point;

type Records = Arc<Mutex<Vec<Value>>>;

fn batch(mut all: Vec<Value>, body: &Value) -> Result<Vec<Value>, (u16, &'static str)> {
    for one in body["deletes"].as_array().into_iter().flatten() {
        all.remove(
            all.iter()
                .position(|own| own["id"] == one["id"])
                .ok_or((404, "Record does not exist."))?,
        );
    }
    for mut one in body["posts"].as_array().into_iter().flatten().cloned() {
        assert!(matches!(one["ttl"].as_u64(), Some(1 | 60..=86400)), "{one}");
        assert!(
            one["type"] != "TXT" || one["proxied"] == false && one["content"].as_str().unwrap().starts_with('"'),
            "{one}"
        );
        if all
            .iter()
            .any(|own| own["name"] == one["name"] && (own["content"] == one["content"] || own["type"] == "CNAME"))
        {
            return Err((400, "An identical record already exists."));
        }
        one["id"] = hex::encode(one.to_string()).into();
        all.push(one);
    }
    Ok(all)
}

async fn answer(request: Request<Incoming>, records: Records) -> http::Result<Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    let body = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap_or_default();
    let url = reqwest::Url::parse(&format!("http://api{}", head.uri)).unwrap();
    let (query, mut all) = (
        HashMap::<String, String>::from_iter(url.query_pairs().into_owned()),
        records.lock(),
    );
    let outcome = match (head.method.as_str(), url.path()) {
        _ if head.headers["authorization"] != "Bearer right" => Err((403, "Invalid access token")),
        ("GET", "/zones") => Ok(Value::from_iter(
            (query["name"] == "shop.test").then(|| json!({"id": "z1", "name": "shop.test"})),
        )),
        ("GET", "/zones/z1/dns_records") => Ok(all
            .iter()
            .filter(|own| own["name"] == query["name.exact"])
            .cloned()
            .collect()),
        ("POST", "/zones/z1/dns_records/batch") => batch(all.clone(), &body).map(|new| *all = new).map(|()| body),
        _ => Err((400, "No route for that URI")),
    };
    let (status, body) = match outcome {
        Ok(result) => (200, json!({"success": true, "errors": [], "result": result})),
        Err((status, message)) => (
            status,
            json!({"success": false, "errors": [{"message": message}], "result": null}),
        ),
    };
    Response::builder().status(status).body(body.to_string().into())
}

async fn start(zone: &str, token: &str) -> (Cloudflare, Records) {
    let (listener, records) = (
        tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(),
        Records::default(),
    );
    let mut own = Cloudflare::new(&format!("http://{}", listener.local_addr().unwrap()), zone, token).unwrap();
    own.client = reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .build()
        .unwrap();
    let shared = records.clone();
    tokio::spawn(async move {
        while let (Ok((stream, _)), shared) = (listener.accept().await, shared.clone()) {
            let service = hyper::service::service_fn(move |request| answer(request, shared.clone()));
            tokio::spawn(
                hyper::server::conn::http1::Builder::new()
                    .serve_connection(hyper_util::rt::TokioIo::new(stream), service),
            );
        }
    });
    (own, records)
}

/// Returns the values of the name afterwards, and the foreign one.
async fn pointed(zone: &Cloudflare, owner: &str, targets: Option<&str>) -> (String, Option<String>) {
    let targets = targets.map(|all| all.split_whitespace().map(|own| own.parse().unwrap()).collect());
    let published = point(zone, owner, "*.shop.test", targets.as_ref()).await.unwrap();
    let values = Vec::from_iter(zone.read("*.shop.test").await.unwrap().into_iter().map(|own| own.value));
    (values.join(" "), published.foreign.map(|own| own.value))
}

#[tokio::test]
async fn records_follow_the_hosts_and_keep_the_proxy_and_the_last_one() {
    let (zone, records) = &start("shop.test", "right").await;
    for _ in 0..2 {
        assert_eq!(
            pointed(zone, "ann", Some("10.0.0.1 fd00::2")).await,
            ("10.0.0.1 fd00::2".into(), None)
        );
    }
    records.lock().last_mut().unwrap()["proxied"] = true.into();
    for targets in ["10.0.0.3", ""] {
        assert_eq!(pointed(zone, "ann", Some(targets)).await.0, "10.0.0.3");
    }
    assert_eq!(records.lock().pop().unwrap()["proxied"], true);
    // Only the mark is left, as after a crash.
    assert_eq!(pointed(zone, "ann", Some("10.0.0.4")).await.0, "10.0.0.4");
    pointed(zone, "ann", None).await;
    assert!(records.lock().is_empty());
}

#[tokio::test]
async fn records_of_people_and_of_other_pools_stay() {
    let (zone, records) = &start("shop.test", "right").await;
    pointed(zone, "ann", Some("10.0.0.1")).await;
    for targets in [Some("10.0.0.1 10.0.0.2"), None] {
        assert_eq!(
            pointed(zone, "an", targets).await,
            ("10.0.0.1".into(), Some("10.0.0.1".into()))
        );
    }
    zone.change(&[Record::new("*.shop.test", "A", "10.0.0.9")], &[])
        .await
        .unwrap();
    assert_eq!(
        pointed(zone, "ann", Some("10.0.0.2 10.0.0.9")).await,
        ("10.0.0.9 10.0.0.2".into(), Some("10.0.0.9".into()))
    );
    assert_eq!(pointed(zone, "ann", None).await.0, "10.0.0.9");
    assert_eq!(records.lock().len(), 1);
}

#[tokio::test]
async fn two_challenges_share_a_name_and_changes_can_be_repeated() {
    let (zone, _) = start("shop.test", "right").await;
    let both = ["a", "b"].map(|value| Record::new("_acme-challenge.shop.test", "TXT", value));
    for (add, remove) in [(0..1, 0..0), (0..2, 0..0), (0..0, 0..1), (0..0, 0..1)] {
        zone.change(&both[add], &both[remove]).await.unwrap();
    }
    assert_eq!(zone.read(&both[0].name).await.unwrap(), both[1..]);
}

#[tokio::test]
async fn wrong_token_and_wrong_zone_are_named() {
    for (zone, token, expected) in [
        (
            "shop.test",
            "wrong",
            "Cloudflare answers 403 Forbidden for zone `shop.test`: Invalid access token",
        ),
        ("blog.test", "right", "Cloudflare shows this token no zone `blog.test`"),
    ] {
        assert_eq!(start(zone, token).await.0.read(zone).await.unwrap_err(), expected);
    }
}
