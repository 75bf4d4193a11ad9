//! Tests the guards of `hoist ui`, which need no engine.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

use hoist_test_support::{Running, isolate, run, user_folder, wait_for};
use tempfile::TempDir;

const SCALE: &str = "kind=scale&name=web&number=2";

struct Ui {
    running: Running,
    host: String,
    /// The path and the query of the link.
    link: String,
    /// The header with the cookie, and the path that it is for.
    cookie: String,
    base: String,
    folder: TempDir,
}

fn command(folder: &TempDir, options: &[&str]) -> Command {
    let path = folder.path();
    std::fs::write(path.join("compose.yaml"), "name: shop\nservices: {web: {image: web}}").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_hoist"));
    isolate(&mut command, path).current_dir(path).arg("ui").args(options);
    command
        .env("PATH", path)
        .env("DOCKER_HOST", format!("unix://{}/none", path.display()));
    command
}

impl Ui {
    fn start(options: &[&str]) -> Ui {
        let folder = user_folder();
        for opener in ["xdg-open", "open"].map(|name| folder.path().join(name)) {
            std::fs::write(&opener, "#!/bin/sh\necho \"$*\" >opened\n").unwrap();
            std::fs::set_permissions(opener, PermissionsExt::from_mode(0o755)).unwrap();
        }
        let (mut running, mut url) = (Running::reading_stdout(&mut command(&folder, options)), String::new());
        assert!(running.read_until(|line| {
            line.clone_into(&mut url);
            true
        }));
        let (host, link) = url.trim().strip_prefix("http://").unwrap().split_once('/').unwrap();
        let mut ui = Ui {
            running,
            host: host.to_owned(),
            link: format!("/{link}"),
            cookie: String::new(),
            base: String::new(),
            folder,
        };
        let answer = ui.send("GET", &ui.link, "", "");
        let cookie = answer
            .lines()
            .find_map(|line| line.strip_prefix("set-cookie: "))
            .unwrap();
        let (cookie, base) = cookie
            .strip_suffix("; HttpOnly; SameSite=Strict")
            .unwrap()
            .split_once("; Path=")
            .unwrap();
        (ui.cookie, ui.base) = (format!("Cookie: {cookie}\r\n"), base.to_owned());
        ui
    }

    fn send(&self, method: &str, path: &str, headers: &str, body: &str) -> String {
        let host = if headers.contains("Host:") {
            String::new()
        } else {
            format!("Host: {}\r\n", self.host)
        };
        let form = format!(
            "Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}",
            body.len()
        );
        let (mut stream, mut answer) = (TcpStream::connect(&self.host).unwrap(), String::new());
        let request = format!("{method} {path} HTTP/1.1\r\n{host}{headers}Connection: close\r\n{form}\r\n\r\n{body}");
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }

    /// Returns the status of a request for a page. With a body, it is a `POST`.
    fn status(&self, page: &str, headers: &str, body: &str) -> u16 {
        let answer = self.send(
            if body.is_empty() { "GET" } else { "POST" },
            &format!("{}{page}", self.base),
            headers,
            body,
        );
        assert!(
            answer.contains("content-security-policy: default-src 'none';"),
            "{answer}"
        );
        answer[9..12].parse().unwrap()
    }

    fn of_own_form(&self) -> String {
        format!("{}Origin: http://{}\r\n", self.cookie, self.host)
    }
}

#[test]
fn only_the_token_of_this_start_admits() {
    let (former, ui) = (Ui::start(&["--no-open"]), Ui::start(&["--no-open"]));
    assert_eq!(ui.status("overview", &ui.cookie, ""), 200);
    for page in [
        "",
        "overview",
        "overview/events",
        "style.css",
        "?token=",
        &former.link[1..],
    ] {
        for cookie in ["", "Cookie: hoist=\r\n", &former.cookie] {
            assert_eq!(ui.status(page, cookie, ""), 401, "{page}");
        }
    }
    assert_eq!(ui.status("run", &ui.of_own_form().replace(&ui.cookie, ""), SCALE), 401);
    assert!(!ui.folder.path().join("opened").exists());
}

#[test]
fn page_needs_no_second_request_for_its_script() {
    let ui = Ui::start(&["--no-open"]);
    let page = ui.send("GET", &format!("{}overview", ui.base), &ui.cookie, "");
    assert!(
        page.contains("new EventSource(") && !page.contains("<script src"),
        "{page}"
    );
}

#[test]
fn other_hosts_and_origins_are_refused() {
    let ui = Ui::start(&["--no-open"]);
    let other = format!("Host: {}", ui.host.replace("127.0.0.1", "other.test"));
    for header in [
        &other,
        "Host: 127.0.0.1:1",
        "Origin: http://127.0.0.1:1",
        "Origin: null",
    ] {
        for (page, body) in [("overview", ""), (&ui.link[1..], ""), ("run", SCALE)] {
            assert_eq!(
                ui.status(page, &format!("{}{header}\r\n", ui.cookie), body),
                403,
                "{header}"
            );
        }
    }
    assert_eq!(ui.status("run", &ui.cookie, SCALE), 403);
}

#[test]
fn paths_outside_the_assets_are_not_found() {
    let ui = Ui::start(&["--no-open"]);
    assert_eq!(ui.status("style.css", &ui.cookie, ""), 200);
    for path in [
        "compose.yaml",
        "../compose.yaml",
        "..%2fcompose.yaml",
        "%2fetc%2fpasswd",
        "layout",
    ] {
        assert_eq!(ui.status(path, &ui.cookie, ""), 404, "{path}");
    }
}

#[test]
fn actions_need_a_post_plain_names_a_plan_and_permission() {
    let (ui, reading) = (Ui::start(&["--no-open"]), Ui::start(&["--no-open", "--read-only"]));
    assert_eq!(ui.status(&format!("run?{SCALE}"), &ui.of_own_form(), ""), 405);
    for body in [
        "kind=restart&name=--help",
        "kind=restart&name=a+b",
        "kind=restart",
        "kind=down",
        "kind=scale&name=web&number=-1",
    ] {
        assert_eq!(ui.status("run", &ui.of_own_form(), body), 400, "{body}");
    }
    assert_eq!(
        [ui, reading].map(|one| one.status("run", &one.of_own_form(), SCALE)),
        [409, 403]
    );
}

#[test]
fn browser_gets_the_token_in_a_private_file() {
    let mut ui = Ui::start(&[]);
    let (file, _) = wait_for("the browser", Duration::from_secs(30), || {
        let line = std::fs::read_to_string(ui.folder.path().join("opened")).unwrap_or_default();
        line.strip_suffix('\n').map(str::to_owned).ok_or_else(String::new)
    });
    assert!(std::fs::read_to_string(&file).unwrap().contains(&ui.link));
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    ui.running.signal("-TERM");
    ui.running.wait().succeeds();
    assert!(std::fs::metadata(file).is_err());
}

#[test]
fn taken_port_and_missing_engine_are_explained() {
    let ui = Ui::start(&["--no-open"]);
    run(&mut command(
        &user_folder(),
        &["--port", ui.host.split_once(':').unwrap().1],
    ))
    .fails(2, &["cannot listen", "--port"]);
    wait_for("the error", Duration::from_secs(30), || {
        let page = ui.send("GET", &format!("{}overview", ui.base), &ui.cookie, "");
        page.contains("No connection").then_some(()).ok_or(page)
    });
}
