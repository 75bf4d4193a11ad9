//! Keeps records in a stand-in that follows Cloudflare's reference for zones, records and batches.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, body::Incoming};
use parking_lot::Mutex;

use super::*;
use crate::dns::records::Name;

#[derive(Default)]
struct Account {
    records: Vec<Value>,
    calls: usize,
    is_blocked: bool,
}

type Shared = Arc<Mutex<Account>>;

/// The records that a free zone may have.
const QUOTA: usize = 200;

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
        if all.len() >= QUOTA {
            return Err((400, "Record quota exceeded."));
        }
        one["id"] = hex::encode(one.to_string()).into();
        all.push(one);
    }
    Ok(all)
}

async fn answer(request: Request<Incoming>, account: Shared) -> http::Result<Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    let body = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap_or_default();
    let url = reqwest::Url::parse(&format!("http://api{}", head.uri)).unwrap();
    let (query, mut account) = (
        HashMap::<String, String>::from_iter(url.query_pairs().into_owned()),
        account.lock(),
    );
    account.calls += 1;
    let (is_blocked, all) = (account.is_blocked, &mut account.records);
    let number = |key: &str| query[key].parse::<usize>().unwrap();
    let outcome = match (head.method.as_str(), url.path()) {
        _ if is_blocked => Err((429, "Please wait and consider throttling your request speed")),
        _ if head.headers["authorization"] != "Bearer right" => Err((403, "Invalid access token")),
        ("GET", "/zones") => Ok(Value::from_iter(
            (query["name"] == "shop.test").then(|| json!({"id": "z1", "name": "shop.test"})),
        )),
        ("GET", "/zones/z1/dns_records") => Ok(all
            .iter()
            .skip((number("page") - 1) * number("per_page"))
            .take(number("per_page"))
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
    Response::builder()
        .status(status)
        .header("retry-after", "2")
        .body(body.to_string().into())
}

async fn start(zone: &str, token: &str) -> (Cloudflare, Shared) {
    let (listener, account) = (
        tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(),
        Shared::default(),
    );
    let mut own = Cloudflare::new(&format!("http://{}", listener.local_addr().unwrap()), zone, token).unwrap();
    own.client = reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .build()
        .unwrap();
    let shared = account.clone();
    tokio::spawn(async move {
        while let (Ok((stream, _)), shared) = (listener.accept().await, shared.clone()) {
            let service = hyper::service::service_fn(move |request| answer(request, shared.clone()));
            tokio::spawn(
                hyper::server::conn::http1::Builder::new()
                    .serve_connection(hyper_util::rt::TokioIo::new(stream), service),
            );
        }
    });
    (own, account)
}

/// Returns the values of the name afterwards, and the foreign one.
async fn pointed(zone: &Cloudflare, owner: &str, targets: Option<&str>) -> (String, Option<String>) {
    let targets = targets.map(|all| all.split_whitespace().map(|own| own.parse().unwrap()).collect());
    let name = Name {
        name: "*.shop.test",
        zone: "shop.test",
        owner,
    };
    let published = name.point(zone, None, targets.as_ref()).await.unwrap();
    let values = Vec::from_iter(zone.read("*.shop.test").await.unwrap().into_iter().map(|own| own.value));
    (values.join(" "), published.foreign.map(|own| own.value))
}

#[tokio::test]
async fn records_follow_the_hosts_and_keep_the_proxy_and_the_last_one() {
    let (zone, account) = &start("shop.test", "right").await;
    for _ in 0..2 {
        assert_eq!(
            pointed(zone, "ann", Some("10.0.0.1 fd00::2")).await,
            ("10.0.0.1 fd00::2".into(), None)
        );
    }
    account.lock().records.last_mut().unwrap()["proxied"] = true.into();
    for targets in ["10.0.0.3", ""] {
        assert_eq!(pointed(zone, "ann", Some(targets)).await.0, "10.0.0.3");
    }
    assert_eq!(account.lock().records.pop().unwrap()["proxied"], true);
    // Only the mark is left, as after a crash.
    assert_eq!(pointed(zone, "ann", Some("10.0.0.4")).await.0, "10.0.0.4");
    pointed(zone, "ann", None).await;
    assert!(account.lock().records.is_empty());
}

#[tokio::test]
async fn records_of_people_and_of_other_pools_stay() {
    let (zone, account) = &start("shop.test", "right").await;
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
    assert_eq!(account.lock().records.len(), 1);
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

/// Adds the records of lines such as `NAME TYPE VALUE`.
fn load(account: &Shared, lines: &str) {
    account.lock().records.extend(lines.lines().map(|line| {
        let [name, kind, content] = Vec::from_iter(line.splitn(3, ' ')).try_into().unwrap();
        json!({"id": line, "name": name, "type": kind, "content": content})
    }));
}

/// Points these names at the targets, as one round of the controller does. Returns the errors and the calls.
async fn round(zone: &Cloudflare, account: &Shared, names: &[String], targets: &str) -> (Vec<String>, usize) {
    let targets = targets.split(' ').map(|own| own.parse().unwrap()).collect();
    let (before, mut errors) = (account.lock().calls, Vec::new());
    let listed = zone.list().await.unwrap();
    for name in names {
        let name = Name {
            name,
            zone: "shop.test",
            owner: "hoist-trial-5f1c",
        };
        errors.extend(name.point(zone, listed.as_deref(), Some(&targets)).await.err());
    }
    (errors, account.lock().calls - before)
}

fn numbered(count: usize) -> Vec<String> {
    Vec::from_iter((0..count).map(|number| format!("app{number}.shop.test")))
}

#[tokio::test]
async fn names_of_others_cost_one_call_for_each_page() {
    let (zone, account) = &start("shop.test", "right").await;
    let names = numbered(PAGE + 1);
    names
        .iter()
        .for_each(|name| load(account, &format!("{name} A 10.9.9.9")));
    zone.path().await.unwrap();
    assert_eq!(round(zone, account, &names[PAGE - 45..], "10.0.0.1").await, (vec![], 2));
}

#[tokio::test]
async fn full_zone_is_left_alone_but_loses_a_dead_host() {
    let (zone, account) = &start("shop.test", "right").await;
    let (names, five) = (numbered(40), "10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4 10.0.0.5");
    let (errors, _) = round(zone, account, &names, five).await;
    assert_eq!(errors.len(), 40 - QUOTA / 6, "each name has one mark");
    assert!(errors[0].contains("quota"), "{errors:?}");
    assert_eq!(round(zone, account, &names, five).await, (errors, 1));

    load(account, "a.shop.test A 10.9.9.9\nb.shop.test A 10.9.9.9");
    let four = five.trim_start_matches("10.0.0.1 ");
    assert_eq!(round(zone, account, &names[..1], four).await.0, [""; 0]);
    assert_eq!(zone.read(&names[0]).await.unwrap().len(), 4);
}

#[tokio::test]
async fn blocked_account_gets_no_call_until_its_time() {
    let (zone, account) = &start("shop.test", "right").await;
    account.lock().is_blocked = true;
    for _ in 0..3 {
        assert!(zone.list().await.unwrap_err().contains("429"));
    }
    assert_eq!(std::mem::take(&mut *account.lock()).calls, 1);
    tokio::time::sleep(Duration::from_secs(2)).await;
    zone.list().await.unwrap();
}

#[tokio::test]
async fn recorded_marks_open_and_none_stays_below_a_name() {
    let samples = [
        include_str!("../marks/format-9.txt"),
        include_str!("../marks/format-11.txt"),
    ];
    let names = ["shop.test", "*.shop.test", "api.shop.test"].map(str::to_owned);
    for sample in samples {
        let (zone, account) = &start("shop.test", "right").await;
        load(account, sample);
        assert_eq!(
            round(zone, account, &names, "198.51.100.7 198.51.100.23").await.0,
            [""; 0]
        );
        let records = account.lock().records.clone();
        let line = |own: &Value| {
            ["name", "type", "content"]
                .map(|key| own[key].as_str().unwrap())
                .join(" ")
        };
        assert_eq!(
            BTreeSet::from_iter(records.iter().map(line)),
            samples[1].lines().map(str::to_owned).collect()
        );
        // An address is never removed and made again.
        assert!(records.iter().all(|own| own["type"] == "TXT" || own["id"] == line(own)));
    }
}
