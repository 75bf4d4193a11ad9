//! Tests the log of a command: it names the command, the project and the host, and contains no
//! secrets. A small server answers like an engine and a cloud.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};

const COMPOSE: &str = "
name: shop
services:
  web:
    image: registry.example/web:1
    configs: [settings]
    secrets: [token]
configs: {settings: {content: 'config-swordfish'}}
secrets: {token: {file: ./token}}
";

/// Returns status and body of an answer. The engine has the image only after it was `pulled`.
fn reply(method: &str, path: &str, address: &str, pulled: bool) -> (u16, String) {
    let (status, text) = match (method, path) {
        ("GET", "/containers/json" | "/networks" | "/images/json") => (200, "[]"),
        ("DELETE", _) => (200, "[]"),
        ("GET", "/volumes") => (200, r#"{"Volumes": []}"#),
        ("GET", "/images/registry.example/web:1/json") if !pulled => (404, r#"{"message": "No such image"}"#),
        ("GET", "/images/registry.example/web:1/json") => (200, r#"{"Id": "sha256:aa", "Config": {}}"#),
        ("POST", "/networks/create" | "/containers/create") => (201, r#"{"Id": "c1", "Warning": "", "Warnings": []}"#),
        ("PUT", "/containers/c1/archive") => (500, r#"{"message": "the disk is full"}"#),
        ("GET", "/v3" | "/v3/") => {
            let version =
                r#"{"id": "v3.14", "status": "stable", "links": [{"rel": "self", "href": "http://ADDRESS/v3/"}]}"#;
            return (200, format!(r#"{{"version": {version}}}"#).replace("ADDRESS", address));
        }
        ("POST", "/v3/auth/tokens") => (
            401,
            r#"{"error": {"code": 401, "title": "Unauthorized", "message": "wrong"}}"#,
        ),
        _ => (200, "{}"),
    };
    (status, text.to_owned())
}

/// Starts the server. Returns its address and everything that it receives.
fn server() -> (String, Arc<Mutex<Vec<u8>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let received = Arc::new(Mutex::new(Vec::new()));
    let all = Arc::clone(&received);
    std::thread::spawn(move || {
        for connection in listener.incoming() {
            let all = Arc::clone(&all);
            std::thread::spawn(move || answer(connection.unwrap(), &all));
        }
    });
    (address, received)
}

/// Reads one request and answers it.
fn answer(connection: TcpStream, all: &Mutex<Vec<u8>>) {
    let mut request = BufReader::new(&connection);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if request.read_line(&mut head).unwrap_or(0) == 0 {
            return;
        }
    }
    let length = head.to_lowercase().lines().find_map(|line| {
        let value = line.strip_prefix("content-length: ")?;
        value.parse::<usize>().ok()
    });
    let mut body = vec![0; length.unwrap_or(0)];
    request.read_exact(&mut body).unwrap();
    all.lock().unwrap().extend([head.as_bytes(), &body].concat());
    let pulled = String::from_utf8_lossy(&all.lock().unwrap()).contains("POST /images/create");
    let mut words = head.split([' ', '?']);
    let (method, path) = (words.next().unwrap(), words.next().unwrap());
    let address = connection.local_addr().unwrap().to_string();
    let (status, text) = match head.contains("archive?path=%2Fpath") {
        // The host accepts the secret, so that the config is sent too.
        true => (200, String::new()),
        false => reply(method, path, &address, pulled),
    };
    let length = text.len();
    write!(
        &connection,
        "HTTP/1.1 {status} Said\r\ncontent-type: application/json\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{text}"
    )
    .unwrap();
}

/// Runs a command that must fail, and returns its log.
fn log(files: &[(&str, &str)], variables: &[(&str, &str)], arguments: &[&str]) -> String {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let output = Command::new(env!("CARGO_BIN_EXE_hoist"))
        .current_dir(folder.path())
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("HOME", folder.path())
        .env("DOCKER_CONFIG", folder.path())
        .envs(variables.iter().copied())
        .args(["--log-file", "log"])
        .args(arguments)
        .output()
        .unwrap();
    assert!(!output.status.success(), "{output:?}");
    std::fs::read_to_string(folder.path().join("log")).unwrap()
}

/// Returns the only line with these words.
fn line<'a>(log: &'a str, words: &str) -> &'a str {
    let found: Vec<&str> = log.lines().filter(|line| line.contains(words)).collect();
    assert_eq!(found.len(), 1, "`{words}` in:\n{log}");
    found[0]
}

#[test]
fn failed_call_is_explained_without_secrets() {
    let files = [
        ("compose.yaml", COMPOSE),
        ("token", "secret-swordfish"),
        (
            "config.json",
            r#"{"auths": {"registry.example": {"username": "ann", "password": "swordfish"}}}"#,
        ),
    ];
    for level in ["-v", "-vv"] {
        let (address, received) = server();
        let host = format!("tcp://{address}");
        let log = log(&files, &[("DOCKER_HOST", &host)], &[level, "up", "--pull"]);
        let failed = line(&log, "the disk is full");
        for words in [
            "command{name=up project=shop}",
            "step{",
            "service `web`",
            "call{host=default method=PUT path=/containers/c1/archive}",
            "status=500",
        ] {
            assert!(failed.contains(words), "`{words}` in {failed}");
        }
        assert_eq!(log.contains("path=/images/create"), level == "-vv", "{log}");
        assert!(!log.contains("swordfish"), "{log}");
        let received = String::from_utf8_lossy(&received.lock().unwrap()).into_owned();
        for sent in ["x-registry-auth", "config-swordfish", "secret-swordfish"] {
            assert!(received.contains(sent), "the engine got no `{sent}`:\n{received}");
        }
    }
}

#[test]
fn lines_of_concurrent_tasks_name_host_and_attempt() {
    let compose = "
name: shop
x-hosts: {lab: {ssh: ['ann@127.0.0.1:1', 'ann@127.0.0.1:2']}}
services: {web: {image: nginx}}
";
    let arguments = ["-v", "--ssh-timeout", "1", "hosts", "up"];
    let log = log(&[("compose.yaml", compose)], &[], &arguments);
    for (host, port) in [("lab-1", "port 1:"), ("lab-2", "port 2:")] {
        let own = format!(":host{{name={host}}}:ssh{{host={host} address=127.0.0.1}}");
        let is_named = |line: &&str| line.contains("command{name=hosts project=shop}:") && line.contains(&own);
        let ignored = format!("ignored: host `{host}`");
        let is_attempt = |line: &&str| line.contains(port) && !line.contains(&ignored);
        let failed: Vec<&str> = log.lines().filter(is_attempt).collect();
        assert!(log.contains(&ignored), "{log}");
        assert!(failed.iter().all(is_named), "{log}");
        assert!(failed[1].contains("attempt{number=2}"), "{log}");
    }
}

#[test]
fn password_of_a_cloud_is_not_in_the_log() {
    let (address, received) = server();
    let compose = "
name: shop
x-openstack: {image: debian, flavor: small, allow: [192.0.2.1/32], network: {name: shop, cidr: 10.20.0.0/24}}
x-hosts: {lab: {openstack: {}}}
services: {web: {image: nginx}}
";
    let url = format!("http://{address}/v3");
    let variables = [
        ("OS_AUTH_URL", url.as_str()),
        ("OS_USERNAME", "ann"),
        ("OS_PASSWORD", "swordfish"),
        ("OS_PROJECT_NAME", "shop"),
        ("OS_USER_DOMAIN_NAME", "Default"),
        ("OS_PROJECT_DOMAIN_NAME", "Default"),
    ];
    let log = log(&[("compose.yaml", compose)], &variables, &["-vv", "hosts", "ls"]);
    let failed = line(&log, "status=401");
    assert!(failed.contains("command{name=hosts project=shop}"), "{failed}");
    assert!(!log.contains("swordfish"), "{log}");
    assert!(String::from_utf8_lossy(&received.lock().unwrap()).contains("swordfish"));
}

#[test]
fn client_key_is_not_in_the_log() {
    let files = [
        ("compose.yaml", COMPOSE),
        ("token", ""),
        (
            "ca.pem",
            "-----BEGIN CERTIFICATE-----\nc3dvcmRmaXNo\n-----END CERTIFICATE-----\n",
        ),
        ("cert.pem", "c3dvcmRmaXNo"),
        (
            "key.pem",
            "-----BEGIN PRIVATE KEY-----\nc3dvcmRmaXNo\n-----END PRIVATE KEY-----\n",
        ),
    ];
    let variables = [("DOCKER_HOST", "tcp://127.0.0.1:1"), ("DOCKER_TLS_VERIFY", "1")];
    let log = log(&files, &variables, &["-vv", "ps"]);
    assert!(log.contains("command{name=ps"), "{log}");
    assert!(!log.contains("c3dvcmRmaXNo"), "{log}");
}
