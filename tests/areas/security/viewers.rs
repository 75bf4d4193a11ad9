//! Attacks a pool as a viewer. All that a viewer must not get has `marker` in it.

mod client;

use std::time::Duration;

use base64::prelude::*;
use hoist_test_support::{CommandResult, LocalHost, Project, Running, docker, inside, json, run, run_parts, wait_for};
use serde_json::Value;

use self::client::{Session, files, unpacked, with_key};
use crate::security::project;

const HOSTS: &str = "
x-hosts:
  lab: {count: '${HOSTS:-2}', local: {image: hoist-test-host}}
  old: {local: {image: 'hoist-test-host:13'}}
x-pool: {name: POOL, managers: 3, notify: [{url: 'http://127.0.0.1:9/marker-url'}]}
";
const SERVICES: &str = "
services:
  web: &web
    image: busybox
    init: true
    entrypoint: [sh, -c, 'echo started; exec httpd -f -p 80 -h /etc', marker-entrypoint]
    command: [marker-command]
    environment: {MODE: marker-variable}
    labels: {marker-key: marker-label}
    healthcheck: {test: [CMD, echo, marker-check], interval: 2s}
    logging: {driver: json-file, options: {tag: marker-option}}
    configs: [page]
    secrets: [token]
    deploy: {mode: global, labels: {tier: marker-service-label}}
    x-ingress: {port: 80, host: shop.test, access_log: true, health: /passwd}
  placed:
    {image: busybox, init: true, command: [sh, -c, 'sleep 3600', marker-placed], environment: {A: marker-placed},
     labels: {a: marker-placed}, volumes: ['data:/data'], x-runtime: container, secrets: [token],
     post_start: [{command: ['true', marker-hook]}]}
jobs:
  tick: {image: busybox, command: ['true', marker-job], triggers: {schedule: [{cron: '0 3 1 1 *'}]}}
configs: {page: {content: marker-config, labels: {a: marker-config-label}}}
secrets: {token: {environment: TOKEN, labels: {a: marker-secret-label}}}
volumes: {data: {labels: {a: marker-volume-label}}}
networks: {default: {labels: {a: marker-network-label}}}
";
const OTHER: &str = "
services:
  blog:
    {image: busybox, init: true, command: httpd -f -p 80 -h /etc, volumes: ['data:/data'], environment: {A: marker-variable},
     x-ingress: {port: 80, host: marker.test, access_log: true}}
volumes: {data: }
";
/// The routes of the Engine API, but for those that the filter knows.
const CLOSED: &str = "
GET /version /events /system/df /swarm/unlockkey /plugins /nodes/self /tasks/ID /tasks/ID/logs /services/ID/logs
GET /secrets/ID /networks/ID /volumes/ID /containers/ID/top /containers/ID/changes /containers/ID/export
GET /containers/ID/archive?path=/etc/passwd /containers/ID/attach/ws /exec/ID/json /images/busybox/json /images/search
GET /images/busybox/history /images/busybox/get /images/get /distribution/busybox/json /plugins/privileges /debug/vars
GET /containers/ID/json/../archive /containers/ID/checkpoints /containers/%2e%2e/json
HEAD /containers/ID/archive?path=/
PUT /containers/ID/archive?path=/ /volumes/ID
POST /containers/create /containers/prune /containers/ID/start /containers/ID/stop /containers/ID/restart
POST /containers/ID/kill /containers/ID/update /containers/ID/rename /containers/ID/pause /containers/ID/unpause
POST /containers/ID/attach /containers/ID/wait /containers/ID/resize /containers/ID/exec /exec/ID/start /commit /build
POST /build/prune /images/create /images/load /images/prune /images/busybox/tag /images/busybox/push /auth /session /grpc
POST /networks/create /networks/prune /networks/ID/connect /networks/ID/disconnect /volumes/create /volumes/prune
POST /swarm/init /swarm/join /swarm/leave /swarm/update /swarm/unlock /nodes/ID/update /services/create
POST /services/ID/update /secrets/create /secrets/ID/update /configs/create /configs/ID/update /plugins/pull /info
DELETE /containers/ID /images/busybox /networks/ID /volumes/ID /nodes/ID /services/ID /secrets/ID /configs/ID";

struct Pool {
    operator: Project,
    /// Another machine with a checkout, and no engine.
    viewer: Project,
    value: String,
    other: String,
}

#[test]
fn viewer_only_reads() {
    let mut operator = project("viewer");
    let (hosts, other) = (HOSTS.replace("POOL", &operator.name), "marker-project".to_owned());
    operator.set("TOKEN", "marker-secret");
    operator.compose(&(hosts.clone() + SERVICES));
    operator.write("other.yaml", &(hosts.clone() + OTHER));
    operator.hoist(&["up"]);
    run(&mut operator.command_of(&other, &["-p", &other, "-f", "other.yaml", "up"])).succeeds();
    operator.hoist(&["run", "tick"]);
    let value = operator.hoist(&["viewer", "create", "ann"]);
    let mut viewer = Project::new(env!("CARGO_BIN_EXE_hoist"), "viewer");
    // It knows the file, but no value.
    viewer.compose(&(hosts + SERVICES).replace("marker", "guess"));
    viewer.set("DOCKER_HOST", "unix:///nowhere");
    viewer.set("HOIST_CREDENTIALS", &value);
    let pool = Pool {
        operator,
        viewer,
        value,
        other,
    };
    for host in pool.operator.hosts() {
        for name in ["shop.test", "marker.test"] {
            let url = format!("http://{}/passwd", host.address);
            run(std::process::Command::new("curl").args([
                "--fail",
                "--noproxy",
                "*",
                "-H",
                &format!("Host: {name}"),
                &url,
            ]))
            .succeeds();
        }
    }
    run_parts(
        &pool,
        &[
            ("commands", Pool::commands),
            ("no_files", Pool::without_files_or_variables),
            ("page", Pool::page),
            ("plan", Pool::plan),
            ("skill", Pool::skill),
            ("answers", Pool::answers),
            ("refusals", Pool::refusals),
            ("limits", Pool::limits),
            ("own_key", Pool::own_key),
            ("new_host", Pool::new_host),
            ("revocation", Pool::revocation),
        ],
    );
}

fn words(text: &str) -> Vec<&str> {
    text.split(' ').collect()
}

fn without_markers(text: &str) {
    let found = text
        .find("marker")
        .map(|place| &text[text.floor_char_boundary(place.saturating_sub(300))..]);
    assert!(found.is_none(), "{:.600}", found.unwrap());
}

impl Pool {
    fn ssh(&self, options: &[&str], host: &LocalHost, command: &[&str]) -> std::process::Command {
        let mut ssh = with_key("ssh", &self.viewer, &files(&self.value)["viewer-key"]);
        ssh.args(options)
            .arg(format!("hoist-viewer@{}", host.address))
            .args(command);
        ssh
    }

    fn session(&self, host: &LocalHost) -> Session {
        Session::open(self.ssh(&[], host, &["view ann"]))
    }

    /// Returns the JSON of a viewer and of an operator.
    fn both(&self, command: &str) -> [Value; 2] {
        let command = format!("{command} --format json");
        let [viewer, operator] = [&self.viewer, &self.operator].map(|own| own.run(&words(&command)));
        without_markers(&viewer.output());
        assert_eq!(viewer.code, operator.code, "{viewer}");
        [viewer, operator].map(|own| own.stdout.parse().unwrap_or_else(|_| own.json_lines().into()))
    }

    fn commands(&self) {
        assert_eq!(
            Vec::from_iter(files(&self.value).as_object().unwrap().keys()),
            ["viewer-key", "viewer.json"]
        );
        let [viewer, operator] = self.both("status");
        for part in ["services", "hosts", "jobs", "revision"] {
            assert!(!operator[part].is_null(), "{operator}");
            assert_eq!(viewer[part], operator[part]);
        }
        let causes = |status: &Value| {
            Vec::from_iter(
                status["problems"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|own| own["command"].clone()),
            )
        };
        assert_eq!(causes(&viewer), causes(&operator));
        for (command, fields) in [
            ("ps", "Name State Health Image Publishers"),
            ("jobs ls", "name state last next"),
            ("hosts ls", "name role state address provider"),
            ("history", "revision command user"),
            ("stats --no-stream", "Name"),
        ] {
            let [viewer, operator] = self.both(command).map(|all| {
                let of_row =
                    |row: &Value| Vec::from_iter(fields.split(' ').map(|key| row.get(key).expect(key).clone()));
                Vec::from_iter(all.as_array().unwrap().iter().map(of_row))
            });
            assert!(
                !viewer.is_empty() && viewer == operator,
                "{command}: {viewer:?} {operator:?}"
            );
        }
        wait_for("the counts of the routers", Duration::from_secs(20), || {
            let [viewer, operator] = self.both("traffic");
            let counts = [&viewer, &operator].map(|own| own[0]["requests"].as_u64());
            (counts[0] >= Some(3) && counts[0] == counts[1])
                .then_some(())
                .ok_or(viewer.to_string())
        });
        assert_eq!(self.viewer.hoist(&["logs", "web"]).matches("started").count(), 3);
        let of_controller = self.viewer.run(&["logs", "hoist-controller"]);
        assert!(
            of_controller.stdout.is_empty() && of_controller.stderr.contains("is left out"),
            "{of_controller}"
        );
        let requests = [&self.viewer, &self.operator].map(|own| own.hoist(&words("logs --requests --tail 9")));
        assert!(
            requests[0].contains("/passwd") && requests[0] == requests[1],
            "{requests:?}"
        );
        for command in [
            "up",
            "up --dry-run",
            "down",
            "history prune",
            "hosts ssh lab-1",
            "viewer ls",
            "ci create x",
            "audit",
            "exec web true",
            "backup now",
        ] {
            self.viewer.run(&words(command)).fails(2, &["this access only reads"]);
        }
        run(&mut self.viewer.command_of("other", &["ps"])).fails(29, &["sees only project"]);
    }

    fn without_files_or_variables(&self) {
        let mut bare = Project::new(env!("CARGO_BIN_EXE_hoist"), "viewer");
        bare.set("DOCKER_HOST", "unix:///nowhere");
        bare.set("HOIST_CREDENTIALS", &self.value);
        let expected = self.operator.run(&words("status --format json"));
        let services =
            |result: &CommandResult| (result.code, json(&result.stdout)["services"].as_array().unwrap().len());
        let run_bare = |command: &str| run(bare.command(&words(command)).env_remove("COMPOSE_PROJECT_NAME"));
        assert_eq!(services(&run_bare("status --format json")), services(&expected));
        for (command, text) in [
            ("ps", "web"),
            ("history", "up"),
            ("hosts ls", "lab-1"),
            ("backup ls", "VOLUME"),
        ] {
            assert!(run_bare(command).succeeds().stdout.contains(text), "{command}");
        }
        assert_eq!(run_bare("ls --quiet").succeeds().stdout.trim(), self.operator.name);

        let file = std::fs::read_to_string(self.viewer.path("compose.yaml")).unwrap();
        let secrets = "services: {web: {env_file: missing.env, environment: {KEY: '${KEY:?}'}}}";
        bare.compose(&format!("{file}\n---\nname: {}\n{secrets}", self.operator.name));
        assert!(run_bare("status").stdout.contains("web"));
        assert!(run_bare("plan").succeeds().stdout.contains("environment.KEY"));
    }

    fn page(&self) {
        let browser = crate::shared::browser::Browser::open(&self.viewer, &[]);
        browser.shows("body", "placed");
        for (link, text) in [
            ("Project", "tick"),
            ("Routes", "shop.test"),
            ("Deployments", "Revision 1"),
        ] {
            without_markers(browser.evaluate("document.body.innerHTML").as_str().unwrap());
            browser.follow("nav a", link);
            browser.shows("main", text);
        }
    }

    fn plan(&self) {
        let same = self.viewer.hoist(&["plan", "--exit-code"]);
        assert!(
            same.contains("not compared") && same.contains("`command`, ") && same.contains("3 services up to date"),
            "{same}"
        );
        let file = std::fs::read_to_string(self.viewer.path("compose.yaml")).unwrap();
        let changed = file
            .replace("{MODE:", "{NEW: x, MODE:")
            .replace("interval: 2s", "interval: 3s");
        self.viewer.write(
            "changed.yaml",
            &changed.replace("\njobs:", "\n  cache: {image: busybox}\njobs:"),
        );
        let plan = self.viewer.run(&["-f", "changed.yaml", "plan", "--exit-code"]);
        for part in [
            "environment.NEW: added",
            "healthcheck.interval: 2s → 3s",
            "+ cache",
            "1 to create, 1 to change",
        ] {
            assert!(plan.exits(58).stdout.contains(part), "{plan}");
        }
        // A right guess has the same plan as a wrong one.
        self.viewer.write("right.yaml", &file.replace("guess", "marker"));
        assert_eq!(self.viewer.hoist(&["-f", "right.yaml", "plan", "--exit-code"]), same);
    }

    /// Those in blocks run, and the others must exist.
    fn skill(&self) {
        let text = include_str!("../../../skills/hoist/SKILL.md");
        for command in text.lines().filter_map(|line| line.strip_prefix("hoist ")) {
            let result = self.operator.run(&words(command));
            assert!(matches!(result.code, Some(0 | 56)), "{result}");
            let expected = if command.starts_with("up") {
                Some(2)
            } else {
                result.code
            };
            assert_eq!(self.viewer.run(&words(command)).code, expected, "{command}");
        }
        for command in text
            .split("`hoist ")
            .skip(1)
            .map(|rest| rest.split('`').next().unwrap())
        {
            let (options, names): (Vec<_>, Vec<_>) = command.split(' ').partition(|word| word.starts_with('-'));
            let help = self.operator.hoist(&[&names[..], &["--help"]].concat());
            assert!(options.iter().all(|own| help.contains(own)), "{command}");
        }
    }

    fn answers(&self) {
        let file = std::fs::read_to_string(self.operator.path("compose.yaml")).unwrap();
        let broken = "
  broken: {image: busybox, command: [/marker-missing], restart: 'no', deploy: {update_config: {failure_action: pause}}}
jobs:";
        self.operator.write("broken.yaml", &file.replace("\njobs:", broken));
        self.operator.run(&["-f", "broken.yaml", "up"]).exits(32);
        let hosts = self.operator.hosts();
        let service = hosts[0].inspect("service", &format!("{}_web", self.operator.name));
        let digest = service["Spec"]["Labels"]["com.docker.compose.config-hash"]
            .as_str()
            .unwrap();
        for host in &hosts {
            let session = self.session(host);
            let lists =
                "viewer info swarm nodes services tasks configs secrets networks volumes containers/json images/json";
            let mut all = String::from_iter(lists.split(' ').map(|path| session.get(&format!("/{path}"))));
            for config in json(&session.get("/configs")).as_array().unwrap() {
                let content = BASE64_STANDARD
                    .decode(config["Spec"]["Data"].as_str().unwrap())
                    .unwrap();
                all += &if content.starts_with(b"\x1f") {
                    unpacked(&content)
                } else {
                    String::from_utf8(content).unwrap()
                };
            }
            for id in host.docker(&["ps", "--all", "--quiet", "--no-trunc"]).lines() {
                let is_visible = all.contains(&format!("\"Id\":\"{id}\""));
                for call in
                    ["json", "logs?stdout=1&details=1", "stats?one-shot=1"].map(|own| format!("/containers/{id}/{own}"))
                {
                    match is_visible {
                        true => all += &session.get(&call),
                        false => assert_eq!(session.status("GET", &call), 404),
                    }
                }
            }
            without_markers(&all);
            assert!(
                ["no such file", "MODE", "traffic-1 1", "shop.test"]
                    .iter()
                    .all(|own| all.contains(own)),
                "{all}"
            );
            assert!(!all.contains(digest) && !all.contains("SWMTKN") && !all.contains("dev.hoist.mac"));
            // The engine would confirm these guesses.
            for (list, label) in [
                ("services", "tier=marker-service-label".to_owned()),
                ("tasks", format!("com.docker.compose.config-hash={digest}")),
                ("containers/json", "marker-key=marker-label".to_owned()),
                ("services", format!("com.docker.compose.project={}", self.other)),
            ] {
                assert_eq!(
                    session.get(&format!("/{list}?filters={{\"label\":[\"{label}\"]}}")),
                    "[]"
                );
            }
            assert_eq!(session.status("GET", &format!("/services/{}_blog", self.other)), 404);
        }
        for command in ["status", "ps --all", "history --show-values"] {
            let output = self.viewer.run(&words(command)).output();
            without_markers(&output);
            assert!(output.contains("broken"), "{output}");
        }
        self.operator.hoist(&["up", "--remove-orphans"]);
        // Swarm removes containers later, which the next part would take for the work of a viewer.
        wait_for("the removal of its containers", Duration::from_secs(60), || {
            let left = ["ps", "--all", "--quiet", "--filter", "name=_broken"];
            let left = String::from_iter(hosts.iter().map(|host| host.docker(&left)));
            left.is_empty().then_some(()).ok_or(left)
        });
    }

    fn refusals(&self) {
        for host in self.operator.hosts().iter().skip(1) {
            let state = "docker ps -aq --no-trunc; docker images -q; docker volume ls -q; docker network ls -q; docker secret ls -q; \
                docker service inspect -f '{{.Version.Index}}' $(docker service ls -q); cat /var/lib/hoist-viewer/.ssh/*";
            let (before, session, id) = (
                inside(&host.id, state),
                self.session(host),
                host.running("web").remove(0),
            );
            for (method, paths) in CLOSED.lines().filter_map(|line| line.split_once(' ')) {
                for path in paths.split(' ') {
                    assert_eq!(session.status(method, &path.replace("ID", &id)), 403, "{method} {path}");
                }
            }
            for command in [
                &[][..],
                &["id"],
                &["view ann; id"],
                &["to lab-1"],
                &["to 127.0.0.1"],
                &["scp -t /tmp"],
            ] {
                let result = run(&mut self.ssh(&["-T"], host, command));
                assert!(result.code == Some(1) && result.stdout.is_empty(), "{result}");
            }
            for (options, refusal) in [
                ("-W 127.0.0.1:22", "administratively prohibited"),
                ("-N -o ExitOnForwardFailure=yes -R 0:127.0.0.1:9", "forwarding failed"),
                ("-tt", "PTY allocation request failed"),
            ] {
                run(&mut self.ssh(&words(options), host, &[])).fails(255, &[refusal]);
            }
            let socket = self.viewer.path(&host.name);
            let forward = format!("{}:/var/run/docker.sock", socket.display());
            let mut tunnel = Running::start(&mut self.ssh(&["-N", "-v", "-L", &forward], host, &[]));
            assert!(tunnel.read_until(|line| line.contains("Entering interactive session")));
            let _stream = std::os::unix::net::UnixStream::connect(socket).unwrap();
            assert!(tunnel.read_until(|line| line.contains("open failed")));
            tunnel.kill();
            let mut copy = with_key("scp", &self.viewer, &files(&self.value)["viewer-key"]);
            let (from, to) = (
                format!("hoist-viewer@{}:pool-key", host.address),
                self.viewer.path("copy"),
            );
            assert!(run(copy.arg(from).arg(&to)).stderr.contains("Connection closed") && !to.exists());
            assert_eq!(inside(&host.id, state), before);
        }
    }

    fn limits(&self) {
        let host = &self.operator.hosts()[0];
        let (session, log) = (
            self.session(host),
            format!("/containers/{}/logs?follow=1", host.running("web")[0]),
        );
        assert_eq!(session.status("GET", &format!("/info?{}", "a".repeat(20_000))), 403);
        let open = Vec::from_iter((0..256).map(|_| session.begin("GET", &log).unwrap()));
        assert!(open.iter().all(|own| own.status() == 200));
        assert_eq!(session.status("GET", &log), 429);
        let more = Vec::from_iter(
            (1..16)
                .map(|_| self.session(host))
                .inspect(|own| drop(own.get("/_ping"))),
        );
        run(&mut self.ssh(&[], host, &["view ann"])).fails(1, &["16 sessions"]);
        drop(more);
    }

    fn own_key(&self) {
        let (mut bob, key) = (
            Project::new(env!("CARGO_BIN_EXE_hoist"), "viewer"),
            self.operator.path("bob"),
        );
        run(std::process::Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-f"])
            .arg(&key))
        .succeeds();
        self.operator
            .run(&words("viewer create bob --key bob"))
            .fails(29, &["no public SSH key"]);
        self.operator
            .run(&words("viewer create ann --pool"))
            .fails(29, &["exists, and sees project"]);
        let value = self.operator.hoist(&words("viewer create bob --key bob.pub --pool"));
        assert_eq!(
            Vec::from_iter(files(&value).as_object().unwrap().keys()),
            ["viewer.json"]
        );
        bob.compose(&(HOSTS.replace("POOL", &self.operator.name) + OTHER));
        bob.configure_ssh(&format!("IdentityFile {}", key.display()));
        bob.set("HOIST_CREDENTIALS", &value);
        let other = run(&mut bob.command_of(&self.other, &["ps", "--no-trunc"]));
        assert!(
            other.succeeds().stdout.contains("blog") && !other.stdout.contains("httpd"),
            "{other}"
        );
        let all = self.operator.hoist_json(&words("viewer ls --format json"));
        assert_eq!(
            [&all[0]["project"], &all[1]["project"]],
            [&self.operator.name.as_str().into(), &Value::Null]
        );
        self.operator.hoist(&words("viewer revoke bob"));
        bob.run(&["ps"]).fails(21, &["was revoked"]);
        self.operator
            .run(&words("viewer revoke bob"))
            .fails(29, &["no viewer `bob`"]);
    }

    /// It is a worker, and the viewer's value does not have it.
    fn new_host(&self) {
        self.operator.run_with(&[("HOSTS", "3")], &["up"]).succeeds();
        assert_eq!(self.viewer.hoist(&["logs", "web"]).matches("started").count(), 4);
        self.operator
            .run_with(&[("HOSTS", "3")], &["plan", "--exit-code"])
            .succeeds();
    }

    fn revocation(&self) {
        let (hosts, three) = (self.operator.hosts(), [("HOSTS", "3")]);
        docker(&["kill", &hosts[0].id]);
        wait_for("a new leader", Duration::from_secs(90), || {
            let status = self.viewer.run(&["status"]);
            (status.code == Some(57) && status.stdout.contains("placed") && status.stdout.contains("`down`"))
                .then_some(())
                .ok_or(status.output())
        });
        let session = self.session(&hosts[1]);
        let log = session.begin(
            "GET",
            &format!("/containers/{}/logs?follow=1", hosts[1].running("web")[0]),
        );
        self.operator
            .run_with(&three, &words("viewer revoke ann"))
            .fails(29, &["host `lab-1` keeps its former viewers"]);
        assert!(!session.begin("GET", "/_ping").is_ok_and(|own| own.status() == 200));
        assert!(session.is_cut(log.unwrap()));
        self.operator.run_with(&three, &["hosts", "up"]).succeeds();
        for host in self.operator.hosts() {
            assert_eq!(
                inside(
                    &host.id,
                    "getent passwd hoist-viewer; ls -d /var/lib/hoist-v* /usr/local/lib/hoist-v* 2>/dev/null; true"
                ),
                ""
            );
        }
        self.viewer.run(&["ps"]).fails(21, &["was revoked"]);
        let audit = self.operator.hoist(&["audit"]);
        assert!(
            ["viewer create ann", "viewer create --pool bob", "viewer revoke ann"]
                .iter()
                .all(|own| audit.contains(own)),
            "{audit}"
        );
    }
}

#[test]
fn secret_of_staging_opens_nothing_in_production() {
    let operator = project("confined");
    let staging = format!("{}-staging", operator.name);
    operator.cleanup.pool(&staging);
    operator.compose("x-hosts: {lab: {local: {image: hoist-test-host}}}\n");
    operator.write(
        "compose.staging.yaml",
        "x-hosts: {lab: {local: {image: hoist-test-host}}}\n",
    );
    let [_, _, value] =
        ["hosts up", "--env staging hosts up", "--env staging ci create deploy"].map(|own| operator.hoist(&words(own)));
    let (files, production) = (files(&value), operator.hosts().remove(0));
    let with_value = |command| operator.run_with(&[("HOIST_CREDENTIALS", &value)], &words(command));
    let own = with_value("--env staging hosts ls --format json");
    let own = json(&own.succeeds().stdout)[0]["address"].as_str().unwrap().to_owned();
    with_value("hosts ls").fails(2, &["is for pool"]);
    for name in ["cert.pem", "key.pem"] {
        operator.write(name, files[name].as_str().unwrap());
    }
    for (address, opens) in [(&own, true), (&production.address, false)] {
        let login = run(with_key("ssh", &operator, &files["id_ed25519"]).args([&format!("debian@{address}"), "true"]));
        let mut curl = std::process::Command::new("curl");
        curl.current_dir(operator.folder())
            .args(words("--fail --noproxy * --insecure --cert cert.pem --key key.pem"));
        let call = run(curl.arg(format!("https://{address}:2376/_ping")));
        assert_eq!(
            [login.code == Some(0), call.code == Some(0)],
            [opens; 2],
            "{login}{call}"
        );
    }
    assert_ne!(
        files["pool-key"],
        std::fs::read_to_string(operator.keys().join("pool-key")).unwrap()
    );
}
