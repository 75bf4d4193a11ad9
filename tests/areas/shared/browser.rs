//! Runs `hoist ui`, and drives Chromium through the WebDriver protocol.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use hoist_test_support::{Project, Running, run, wait_for};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

pub const ENTER: &str = "\u{e007}";
const LIMIT: Duration = Duration::from_secs(90);

pub struct Browser {
    pub ui: Running,
    /// The URL of the session.
    session: String,
    client: reqwest::Client,
    runtime: Runtime,
    _driver: Running,
}

impl Browser {
    /// Opens the link from a file, as `hoist ui` does.
    pub fn open(project: &Project, options: &[&str]) -> Browser {
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let mut driver = Running::reading_stdout(Command::new("chromedriver").arg(format!("--port={port}")));
        assert!(driver.read_until(|line| line.contains("started successfully")));
        let mut ui = Running::reading_stdout(project.command(&["ui", "--no-open"]).args(options));
        assert!(ui.read_until(|link| {
            project.write(
                "link.html",
                &format!("<meta http-equiv=refresh content='0;url={link}'>"),
            );
            true
        }));
        let client = reqwest::Client::builder().no_proxy().timeout(LIMIT).build().unwrap();
        let mut browser = Browser {
            ui,
            session: format!("http://127.0.0.1:{port}/session"),
            client,
            runtime: Runtime::new().unwrap(),
            _driver: driver,
        };
        let mut flags = vec![
            "--headless",
            "--disable-gpu",
            "--disable-quic",
            "--disable-component-update",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--disable-lcd-text",
            "--no-proxy-server",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ];
        flags.extend(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
        let session = browser.post(
            "",
            json!({"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": flags}}}}),
        );
        browser.session += &format!("/{}", session["sessionId"].as_str().unwrap());
        browser.emulate(1280, 800, "light");
        browser.post(
            "/url",
            json!({"url": format!("file://{}", project.path("link.html").display())}),
        );
        browser.shows("h1", "Overview");
        browser
    }

    fn call(&self, method: Method, path: &str, body: &Value) -> Result<Value, String> {
        let request = self
            .client
            .request(method, format!("{}{path}", self.session))
            .body(body.to_string());
        let text = self
            .runtime
            .block_on(async { request.send().await?.text().await })
            .map_err(|error| error.to_string())?;
        let value = serde_json::from_str::<Value>(&text).unwrap()["value"].take();
        if value["error"].is_string() {
            Err(value["message"].to_string())
        } else {
            Ok(value)
        }
    }

    #[track_caller]
    fn post(&self, path: &str, body: Value) -> Value {
        self.call(Method::POST, path, &body).unwrap()
    }

    fn devtools(&self, command: &str, parameters: Value) -> Value {
        self.post("/goog/cdp/execute", json!({"cmd": command, "params": parameters}))
    }

    fn try_evaluate(&self, expression: &str) -> Result<Value, String> {
        self.call(
            Method::POST,
            "/execute/sync",
            &json!({"script": format!("return {expression}"), "args": []}),
        )
    }

    #[track_caller]
    pub fn evaluate(&self, expression: &str) -> Value {
        self.try_evaluate(expression).unwrap()
    }

    /// Returns the id of the first element that has a text.
    fn find(&self, selector: &str, text: &str) -> Result<String, String> {
        let found = self.try_evaluate(&format!("[...document.querySelectorAll({selector:?})].find(one => one.innerText.includes({text:?})) ?? document.body.innerText"))?;
        let id = found.as_object().and_then(|element| element.values().next()?.as_str());
        id.map(str::to_owned).ok_or_else(|| found.to_string())
    }

    /// Waits for an element with a text, without loading the page again.
    #[track_caller]
    pub fn shows(&self, selector: &str, text: &str) -> Duration {
        wait_for(&format!("`{text}` in `{selector}`"), LIMIT, || {
            self.find(selector, text)
        })
        .1
    }

    /// Types into an element.
    #[track_caller]
    pub fn press(&self, selector: &str, text: &str, keys: &str) {
        let send = || {
            self.call(
                Method::POST,
                &format!("/element/{}/value", self.find(selector, text)?),
                &json!({"text": keys}),
            )
        };
        wait_for(&format!("`{text}` in `{selector}`"), LIMIT, send);
    }

    /// Uses a link or a button with the keyboard, and waits for the next page.
    #[track_caller]
    pub fn follow(&self, selector: &str, text: &str) {
        self.evaluate("document.head.id = 'former'");
        self.press(selector, text, ENTER);
        self.shows("head:not(#former) + body h1", "");
    }

    /// Asserts the command and the plan of the action on the page, and runs it.
    #[track_caller]
    pub fn confirm(&self, command: &str, plan: &str) {
        self.shows(".command", command);
        self.shows("pre", plan);
        self.follow(".primary", "");
        self.shows(".title .state", "succeeded");
    }

    /// Asks for a number of replicas on the page of a service.
    pub fn scale(&self, replicas: u8) {
        // End and Backspace.
        self.press("#replicas", "", &format!("\u{e010}\u{e003}{replicas}"));
        self.follow("button", "Scale");
    }

    fn emulate(&self, width: u64, height: u64, scheme: &str) {
        self.devtools(
            "Emulation.setDeviceMetricsOverride",
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}),
        );
        self.devtools(
            "Emulation.setEmulatedMedia",
            json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]}),
        );
    }

    /// Returns the faults of the page in light, in dark and on a phone. Writes a screenshot of each
    /// to `target/tmp/screenshots`.
    pub fn faults(&self, name: &str, axe: &str) -> Vec<String> {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("screenshots");
        std::fs::create_dir_all(&folder).unwrap();
        self.devtools("Runtime.evaluate", json!({"expression": axe}));
        let mut faults = Vec::new();
        for (kind, width, scheme) in [
            ("phone", 360, "light"),
            ("dark", 1280, "dark"),
            ("light", 1280, "light"),
        ] {
            self.emulate(width, 800, scheme);
            let found = self.evaluate("axe.run().then(all => all.violations.flatMap(one => one.nodes.map(node => `${one.id} ${node.target}`)))");
            faults.extend(
                found
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|one| format!("{name}, {kind}: {one}")),
            );
            if self.evaluate("[...document.querySelectorAll('html, .card:not(.graph)')].some(one => one.scrollWidth > one.clientWidth)") == true {
                faults.push(format!("{name}, {kind}: too wide"));
            }
            let clip = json!({"x": 0, "y": 0, "width": width, "height": self.evaluate("document.body.scrollHeight"), "scale": 1});
            let picture = self.devtools(
                "Page.captureScreenshot",
                json!({"clip": clip, "captureBeyondViewport": true}),
            );
            let picture = base64::engine::general_purpose::STANDARD.decode(picture["data"].as_str().unwrap());
            std::fs::write(folder.join(format!("{name}-{kind}.png")), picture.unwrap()).unwrap();
        }
        // Errors of the script, and what the content security policy has blocked.
        let console = self.post("/se/log", json!({"type": "browser"}));
        faults.extend(
            console
                .as_array()
                .unwrap()
                .iter()
                .filter(|one| one["source"] != "network")
                .map(|one| format!("{name}: {one}")),
        );
        faults
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Chromium would outlive its driver.
        let _ended = self.call(Method::DELETE, "", &json!({}));
    }
}

pub fn axe() -> String {
    run(&mut Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/setup/needs/axe"
    )))
    .succeeds()
    .stdout
    .clone()
}
