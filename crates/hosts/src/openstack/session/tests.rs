//! Tests the handling of cloud errors. A small server sends scripted answers and records the calls.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::openstack::configuration::CloudInputs;
use crate::openstack::request::CloudService;
use hoist_compose::model::Openstack;

/// The answer to one API call.
enum ScriptedResponse {
    Json(u16, Value),
    Busy { seconds: u64 },
    Drop,
}

#[derive(Default)]
struct Script {
    /// Answers to API calls. Once they are used up, the server answers `200 {}`.
    answers: VecDeque<ScriptedResponse>,
    /// HTTP statuses for the first logins. Later logins succeed with a token.
    logins: VecDeque<u16>,
    /// The recorded calls as `METHOD path`. Logins include the login method.
    calls: Vec<String>,
}

struct Cloud {
    port: u16,
    script: Arc<Mutex<Script>>,
}

impl Cloud {
    async fn start(answers: impl IntoIterator<Item = ScriptedResponse>) -> Cloud {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let script = Arc::new(Mutex::new(Script {
            answers: answers.into_iter().collect(),
            ..Script::default()
        }));
        let shared = Arc::clone(&script);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, port, Arc::clone(&shared)));
            }
        });
        Cloud { port, script }
    }

    fn access(&self, more: &[(&str, &str)]) -> CloudAccess {
        let mut variables: std::collections::BTreeMap<String, String> = more
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        variables.insert("OS_AUTH_URL".into(), format!("http://127.0.0.1:{}/v3", self.port));
        let inputs = CloudInputs {
            variables,
            directory: "/".into(),
            ask_password: None,
        };
        inputs.access(&Openstack::default()).unwrap()
    }

    async fn session(&self) -> CloudSession {
        let login = [
            ("OS_USERNAME", "demo"),
            ("OS_PASSWORD", "secret"),
            ("OS_PROJECT_NAME", "demo"),
            ("OS_USER_DOMAIN_NAME", "Default"),
            ("OS_PROJECT_DOMAIN_NAME", "Default"),
        ];
        CloudSession::open(&self.access(&login), Caller::default())
            .await
            .unwrap()
    }

    /// Returns the recorded API calls, without logins.
    fn calls(&self) -> Vec<String> {
        let calls = self.script.lock().unwrap().calls.clone();
        calls.into_iter().filter(|call| call.contains("/network/")).collect()
    }

    fn logins(&self) -> Vec<String> {
        let calls = self.script.lock().unwrap().calls.clone();
        calls.into_iter().filter(|call| call.starts_with("login")).collect()
    }
}

async fn serve(mut stream: TcpStream, port: u16, script: Arc<Mutex<Script>>) {
    loop {
        let Some((head, body)) = read(&mut stream).await else {
            return;
        };
        let line = head.lines().next().unwrap_or_default();
        let mut words = line.split(' ');
        let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let answer = answer(method, path, &body, port, &script);
        let Some((status, headers, body)) = answer else { return };
        let text = format!(
            "HTTP/1.1 {status} X\r\nContent-Type: application/json\r\nContent-Length: {}\r\n{headers}\r\n{body}",
            body.len()
        );
        if stream.write_all(text.as_bytes()).await.is_err() {
            return;
        }
    }
}

/// Returns the answer to a call; `None` drops the connection.
fn answer(method: &str, path: &str, body: &str, port: u16, script: &Mutex<Script>) -> Option<(u16, String, String)> {
    let mut script = script.lock().unwrap();
    let plain = |status: u16, body: Value| Some((status, String::new(), body.to_string()));
    if path.contains("auth/tokens") {
        let sent: Value = serde_json::from_str(body).unwrap_or_default();
        script
            .calls
            .push(format!("login {}", sent["auth"]["identity"]["methods"][0]));
        return match script.logins.pop_front() {
            Some(status) => plain(
                status,
                json!({"error": {"code": status, "message": "no", "title": "X"}}),
            ),
            None => Some((201, "X-Subject-Token: t\r\n".into(), token(port).to_string())),
        };
    }
    script.calls.push(format!("{method} {}", path.trim_end_matches('?')));
    match script.answers.pop_front() {
        None => plain(200, json!({})),
        Some(ScriptedResponse::Json(status, body)) => plain(status, body),
        Some(ScriptedResponse::Busy { seconds }) => Some((429, format!("Retry-After: {seconds}\r\n"), "{}".into())),
        Some(ScriptedResponse::Drop) => None,
    }
}

fn token(port: u16) -> Value {
    let endpoint = json!({
        "id": "e", "interface": "public", "region": "R", "region_id": "R",
        "url": format!("http://127.0.0.1:{port}/network/"),
    });
    let mut internal = endpoint.clone();
    internal["interface"] = "internal".into();
    internal["url"] = format!("http://127.0.0.1:{port}/internal/network").into();
    json!({"token": {
        "methods": ["password"], "expires_at": "2999-01-01T00:00:00.000000Z", "issued_at": "2026-01-01T00:00:00.000000Z",
        "user": {"id": "u", "name": "demo", "domain": {"id": "default", "name": "Default"}, "password_expires_at": null},
        "project": {"id": "p", "name": "demo", "domain": {"id": "default", "name": "Default"}},
        "roles": [{"id": "r", "name": "member"}], "is_domain": false, "audit_ids": ["a"],
        "catalog": [{"id": "s", "type": "network", "name": "neutron", "endpoints": [endpoint, internal]}],
    }})
}

async fn read(stream: &mut TcpStream) -> Option<(String, String)> {
    let mut bytes = Vec::new();
    let mut buffer = [0; 4096];
    loop {
        if let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n") {
            let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
            let length = head
                .lines()
                .find_map(|line| {
                    line.to_lowercase()
                        .strip_prefix("content-length:")?
                        .trim()
                        .parse::<usize>()
                        .ok()
                })
                .unwrap_or(0);
            if bytes.len() >= end + 4 + length {
                let body = String::from_utf8_lossy(&bytes[end + 4..end + 4 + length]).into_owned();
                return Some((head, body));
            }
        }
        match stream.read(&mut buffer).await {
            Ok(0) | Err(_) => return None,
            Ok(count) => bytes.extend_from_slice(&buffer[..count]),
        }
    }
}

fn get() -> CloudRequest {
    CloudRequest::get(CloudService::Network, "networks", "list networks")
}

fn post() -> CloudRequest {
    CloudRequest::post(
        CloudService::Network,
        "networks",
        json!({"network": {}}),
        "create network `app`",
    )
}

async fn found() -> Result<Option<Value>, CloudError> {
    Ok(Some(json!({"id": "found"})))
}

async fn not_found() -> Result<Option<Value>, CloudError> {
    Ok(None)
}

fn created() -> ScriptedResponse {
    ScriptedResponse::Json(201, json!({"id": "created"}))
}

#[tokio::test]
async fn transient_errors_are_retried() {
    let answers = [
        ScriptedResponse::Busy { seconds: 0 },
        ScriptedResponse::Json(503, json!({})),
        ScriptedResponse::Drop,
        ScriptedResponse::Json(200, json!({"networks": [{"id": "1"}]})),
    ];
    let cloud = Cloud::start(answers).await;
    let list = cloud.session().await.list(&get(), "networks").await.unwrap();
    assert_eq!(list, [json!({"id": "1"})]);
    assert_eq!(cloud.calls(), ["GET /network/v2.0/networks"; 4]);
}

#[tokio::test]
async fn expired_token_is_renewed_during_a_request() {
    let cloud = Cloud::start([ScriptedResponse::Json(401, json!({}))]).await;
    let session = cloud.session().await;
    session.call(&get()).await.unwrap();
    assert_eq!(cloud.calls().len(), 2);
    assert!(cloud.logins().len() >= 2, "{:?}", cloud.logins());
}

#[tokio::test]
async fn create_is_repeated_only_if_the_resource_is_missing() {
    let cloud = Cloud::start([ScriptedResponse::Drop]).await;
    let session = cloud.session().await;
    assert_eq!(session.create(&post(), found).await.unwrap(), json!({"id": "found"}));
    assert_eq!(cloud.calls(), ["POST /network/v2.0/networks"]);

    let cloud = Cloud::start([ScriptedResponse::Json(502, json!({})), created()]).await;
    let session = cloud.session().await;
    assert_eq!(
        session.create(&post(), not_found).await.unwrap(),
        json!({"id": "created"})
    );
    assert_eq!(cloud.calls(), ["POST /network/v2.0/networks"; 2]);
}

#[tokio::test]
async fn create_conflict_returns_existing_resource_or_fails() {
    let conflict = || ScriptedResponse::Json(409, json!({"NeutronError": {"message": "Quota exceeded for networks"}}));
    let session = Cloud::start([conflict()]).await.session().await;
    assert_eq!(session.create(&post(), found).await.unwrap(), json!({"id": "found"}));
    let session = Cloud::start([conflict()]).await.session().await;
    let error = session.create(&post(), not_found).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "cannot create network `app`: the cloud returned 409: Quota exceeded for networks"
    );
    assert!(error.hint().unwrap().contains("quota"));
}

#[tokio::test]
async fn delete_retries_conflicts_and_accepts_missing_resources() {
    let delete = CloudRequest::delete(CloudService::Network, "ports/1", "remove port 1");
    let cloud = Cloud::start([
        ScriptedResponse::Json(409, json!({})),
        ScriptedResponse::Json(204, Value::Null),
    ])
    .await;
    cloud.session().await.remove(&delete).await.unwrap();
    assert_eq!(cloud.calls().len(), 2);
    let cloud = Cloud::start([ScriptedResponse::Json(404, json!({}))]).await;
    cloud.session().await.remove(&delete).await.unwrap();
}

fn page(id: &str, more: bool) -> ScriptedResponse {
    let links = if more {
        json!([{"rel": "next", "href": "x"}])
    } else {
        json!([])
    };
    ScriptedResponse::Json(200, json!({"networks": [{"id": id}], "networks_links": links}))
}

#[tokio::test]
async fn list_starts_again_if_its_marker_was_deleted() {
    for status in [400, 404] {
        let gone = ScriptedResponse::Json(status, json!({"message": "Marker None could not be found"}));
        let cloud = Cloud::start([page("1", true), gone, page("2", true), page("3", false)]).await;
        let list = cloud.session().await.list(&get(), "networks").await.unwrap();
        assert_eq!(list, [json!({"id": "2"}), json!({"id": "3"})]);
        assert_eq!(cloud.calls()[2], "GET /network/v2.0/networks");
    }
}

#[tokio::test]
async fn list_fails_if_a_page_is_always_refused() {
    let refusal = || ScriptedResponse::Json(400, json!({}));
    let later = Vec::from_iter((0..TRIES).flat_map(|_| [page("1", true), refusal()]));
    for answers in [vec![refusal()], later] {
        let count = answers.len();
        let cloud = Cloud::start(answers).await;
        let error = cloud.session().await.list(&get(), "networks").await.unwrap_err();
        assert_eq!((error.status(), cloud.calls().len()), (Some(400), count));
    }
}

#[tokio::test]
async fn all_pages_of_a_list_are_read() {
    let cloud = Cloud::start([page("1", true), page("2", false)]).await;
    assert_eq!(cloud.session().await.list(&get(), "networks").await.unwrap().len(), 2);
    assert_eq!(cloud.calls()[1], "GET /network/v2.0/networks?marker=1");
}

#[tokio::test]
async fn login_accepts_application_credentials_and_tokens() {
    let cloud = Cloud::start([]).await;
    let credential = [
        ("OS_AUTH_TYPE", "v3applicationcredential"),
        ("OS_APPLICATION_CREDENTIAL_ID", "id"),
        ("OS_APPLICATION_CREDENTIAL_SECRET", "secret"),
    ];
    CloudSession::open(&cloud.access(&credential), Caller::default())
        .await
        .unwrap();
    assert_eq!(cloud.logins(), ["login \"application_credential\""]);
    let cloud = Cloud::start([]).await;
    CloudSession::open(&cloud.access(&[("OS_TOKEN", "t")]), Caller::default())
        .await
        .unwrap();
    assert_eq!(cloud.logins()[0], "login \"token\"");
}

#[tokio::test]
async fn rejected_login_fails_and_server_error_is_retried() {
    let cloud = Cloud::start([]).await;
    let login = [
        ("OS_USERNAME", "demo"),
        ("OS_PASSWORD", "secret"),
        ("OS_USER_DOMAIN_NAME", "Default"),
    ];
    cloud.script.lock().unwrap().logins.push_back(401);
    let error = CloudSession::open(&cloud.access(&login), Caller::default())
        .await
        .unwrap_err();
    assert!(matches!(error, CloudError::Login { .. }), "{error}");
    assert!(!error.to_string().contains("secret"));
    assert_eq!(cloud.logins().len(), 1);
    cloud.script.lock().unwrap().logins.extend([503, 429]);
    CloudSession::open(&cloud.access(&login), Caller::default())
        .await
        .unwrap();
}

#[tokio::test]
async fn endpoints_are_selected_by_interface_and_region() {
    let cloud = Cloud::start([ScriptedResponse::Json(401, json!({}))]).await;
    let call = async |setting| {
        let session = CloudSession::open(&cloud.access(&[("OS_TOKEN", "t"), setting]), Caller::default()).await;
        session.unwrap().call(&get()).await
    };
    call(("OS_INTERFACE", "internal")).await.unwrap();
    assert_eq!(cloud.calls(), ["GET /internal/network/v2.0/networks"; 2]);
    for setting in [("OS_INTERFACE", "admin"), ("OS_REGION_NAME", "Moon")] {
        let error = call(setting).await.unwrap_err();
        assert!(error.to_string().contains(setting.1), "{error}");
        assert!(error.hint().unwrap().ends_with("`public` in `R`, `internal` in `R`"));
    }
}

#[tokio::test]
async fn wrong_address_of_keystone_is_not_called_temporary() {
    let cloud = Cloud::start([]).await;
    cloud.script.lock().unwrap().logins.push_back(405);
    let opened = CloudSession::open(&cloud.access(&[("OS_TOKEN", "t")]), Caller::default()).await;
    assert!(opened.unwrap_err().to_string().starts_with("no Keystone at"));
    assert_eq!(cloud.logins().len(), 1);
}

#[tokio::test]
async fn billed_resource_that_appears_late_is_not_doubled() {
    let cloud = Cloud::start([ScriptedResponse::Json(504, json!({}))]).await;
    let lists = Mutex::new(vec![Some(json!({"id": "late"})), None]);
    let find = || async { Ok(lists.lock().unwrap().pop().unwrap()) };
    assert_eq!(
        cloud.session().await.create_billed(&post(), find).await.unwrap()["id"],
        "late"
    );
    assert_eq!(cloud.calls().len(), 1);
}

#[tokio::test]
async fn server_groups_are_read_by_offset() {
    let pages = [json!([{"id": "1"}]), json!([{"id": "2"}]), json!([])];
    let cloud = Cloud::start(pages.map(|page| ScriptedResponse::Json(200, json!({"server_groups": page})))).await;
    assert_eq!(
        cloud.session().await.list(&get(), "server_groups").await.unwrap().len(),
        2
    );
    assert!(cloud.calls()[2].ends_with("?offset=2"));
}
