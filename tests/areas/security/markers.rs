//! Puts unique secrets into a project, runs commands at full verbosity, and searches for them
//! in output, logs, revisions, labels, process arguments, layers and files.

use std::io::Read;
use std::path::Path;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hoist_test_support::{CommandResult, LocalHost, Project, Running, docker, inside, json};

use crate::security::project;

/// Services that use the secrets, to be appended to `services`. In a pool, they have both runtimes.
pub const SERVICES: &str = "
  vault: &vault
    image: busybox
    stop_grace_period: 0s
    command: [sh, -c, '${COMMAND:-sleep 3600}']
    environment: {DB_PASSWORD: $DB_PASSWORD}
    secrets: [file, variable, dotenv]
  placed: {<<: *vault, x-runtime: container}
secrets:
  file: {file: ./token}
  variable: {environment: TOKEN}
  dotenv: {environment: DOTENV_TOKEN}
";

/// Commands that change nothing.
const READING: &[&str] = &[
    "plan",
    "plan --format json",
    "up --dry-run --force-recreate",
    "rollback --dry-run --to 1",
    "ps",
    "ps --format json",
    "logs",
    "history",
    "history --format json",
    "diff",
    "diff 1",
    "volumes ls",
    "top",
    "images",
    "ls",
    "stats --no-stream",
];

/// The secrets of one project.
pub struct Markers {
    /// Values that must appear nowhere, also in Base64.
    secrets: Vec<String>,
    /// A variable of the services. Engines and revisions store it, and only `config` prints it.
    variable: String,
}

impl Markers {
    /// Creates the secrets of [`SERVICES`], a registry login, and the certificate `site.pem`.
    pub fn place(project: &mut Project) -> Markers {
        let [file, token, dotenv, login, variable] =
            ["file", "token", "dotenv", "login", "variable"].map(|place| format!("marker-{place}-{}", project.name));
        project.write("token", &file);
        project.set("TOKEN", &token);
        project.write(".env", &format!("DOTENV_TOKEN={dotenv}\nDB_PASSWORD={variable}\n"));
        let logins = serde_json::json!({"auths": {"127.0.0.1:9": {"username": "ann", "password": login}}});
        project.write("docker/config.json", &logins.to_string());
        project.set("DOCKER_CONFIG", project.path("docker").to_str().unwrap());
        let site = rcgen::generate_simple_self_signed(["shop.example.org".to_owned()]).unwrap();
        let key = site.signing_key.serialize_pem();
        project.write("site.pem", &(site.cert.pem() + &key));
        let secrets = [file, token, dotenv, login, key.lines().nth(1).unwrap().to_owned()];
        let secrets = secrets.into_iter().flat_map(with_base64).collect();
        Markers { secrets, variable }
    }

    /// Runs a command, and searches its output and the arguments of all processes meanwhile.
    pub fn run(&self, project: &Project, variables: &[(&str, &str)], command: &str) -> CommandResult {
        let words: Vec<&str> = ["-vv"].into_iter().chain(command.split(' ')).collect();
        let result = std::thread::scope(|scope| {
            let running =
                scope.spawn(|| hoist_test_support::run(project.command(&words).envs(variables.iter().copied())));
            while !running.is_finished() {
                for process in std::fs::read_dir("/proc").unwrap().flatten() {
                    let arguments = std::fs::read(process.path().join("cmdline")).unwrap_or_default();
                    self.search("process arguments", &arguments);
                }
                std::thread::sleep(Duration::from_millis(100));
            }
            running.join().unwrap()
        });
        self.search(command, result.output().as_bytes());
        // The state folder and the hosts may have these, but no output may.
        for (file, line) in [("pool-key", 0), ("ca-key.pem", 2), ("key.pem", 2)] {
            if let Ok(key) = std::fs::read_to_string(project.keys().join(file)) {
                let forms = with_base64(key.lines().nth(line).unwrap().to_owned());
                assert!(
                    !forms.iter().any(|form| result.output().contains(form)),
                    "`{command}` prints {file}"
                );
            }
        }
        assert!(
            command.starts_with("config") || !result.output().contains(&self.variable),
            "{result}"
        );
        result
    }

    /// Runs the commands that change nothing, then searches the operator's folders.
    pub fn search_commands(&self, project: &Project) {
        for command in READING.iter().chain(&["config", "config --format json"]) {
            self.run(project, &[], command).succeeds();
        }
        self.search_folder(project.folder().parent().unwrap(), &project.folder());
    }

    /// Searches the objects of the cluster, and the journal and the disks of a host.
    pub fn search_host(&self, host: &LocalHost) {
        for kind in ["service", "secret", "config", "network", "node", "container"] {
            let objects = inside(&host.id, &format!("docker {kind} inspect $(docker {kind} ls --quiet)"));
            self.search(kind, objects.as_bytes());
            for object in json(&objects).as_array().unwrap() {
                let data = object["Spec"]["Data"].as_str().unwrap_or_default();
                self.search(kind, &BASE64_STANDARD.decode(data).unwrap());
            }
        }
        self.search("the journal", inside(&host.id, "journalctl --all").as_bytes());
        let files_with = |values: &[String]| {
            let files = "find /etc /home /root /tmp /var /var/lib/docker -xdev -type f -size -1000k -print0";
            let values = values.join(" -e ");
            inside(&host.id, &format!("{files} | xargs -0 grep -lsF -e {values} || true"))
        };
        assert_ne!(
            files_with(std::slice::from_ref(&self.variable)),
            "",
            "the search finds nothing"
        );
        // Only root can read the files that containers mount.
        let found = files_with(&self.secrets);
        let elsewhere = found
            .lines()
            .filter(|file| !file.starts_with("/var/lib/hoist-secrets/"));
        assert_eq!(Vec::from_iter(elsewhere), [""; 0]);
    }

    fn search_folder(&self, folder: &Path, except: &Path) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_file() {
                self.search(path.to_str().unwrap(), &std::fs::read(&path).unwrap());
            } else if path.is_dir() && path != except {
                self.search_folder(&path, except);
            }
        }
    }

    /// Searches data, and its content if it is compressed, as revisions are.
    #[track_caller]
    fn search(&self, place: &str, data: &[u8]) {
        let mut all = data.to_vec();
        if let Some(start) = data.windows(3).position(|bytes| bytes == b"\x1f\x8b\x08") {
            let _not_compressed = flate2::read::GzDecoder::new(&data[start..]).read_to_end(&mut all);
        }
        let text = String::from_utf8_lossy(&all);
        for secret in &self.secrets {
            assert!(!text.contains(secret), "`{secret}` is in {place}");
        }
    }
}

/// Returns a value, and its forms at the three possible offsets in a Base64 text.
fn with_base64(value: String) -> Vec<String> {
    let whole_groups = |skip: usize| &value[skip..skip + (value.len() - skip) / 3 * 3];
    let encoded = (0..3).map(|skip| BASE64_STANDARD.encode(whole_groups(skip)));
    encoded.chain([value.clone()]).collect()
}

#[test]
fn secrets_appear_nowhere_with_one_engine() {
    let mut project = project("markers");
    let markers = Markers::place(&mut project);
    let temporary = project.state().with_file_name("run");
    project.set("TMPDIR", temporary.to_str().unwrap());
    project.compose(&format!("services:{SERVICES}"));
    markers.run(&project, &[], "plan").succeeds();
    let killed = Running::start(&mut project.command(&["-vv", "up"]));
    markers.search("a killed command", kill_after_upload(killed).output().as_bytes());
    for command in [
        "--log-file ../log up",
        "--progress json scale vault=2",
        "up --force-upgrade placed",
        "rollback placed",
        "up --force-upgrade placed",
        "confirm placed",
        "rollback --to 1",
        "unlock",
        "exec -e TOKEN placed true",
        "run --rm -e TOKEN placed true",
        "debug placed true",
        "stop -t 0",
        "start",
        "restart -t 0 placed",
    ] {
        markers.run(&project, &[], command).succeeds();
    }
    for container in ["vault", "placed"]
        .iter()
        .flat_map(|service| project.local_containers(service))
    {
        let id = container["Id"].as_str().unwrap();
        assert_eq!(inside(id, "cat /run/secrets/*").matches("marker-").count(), 3);
        markers.search("a container's definition", container.to_string().as_bytes());
        markers.search("a layer", docker(&["export", id]).as_bytes());
    }
    // These are refused, because no upgrade waits and there is no pool.
    for command in [
        "cancel placed",
        "resume placed",
        "recover --yes",
        "hosts rm lab-1",
        "volumes move data lab-1",
    ] {
        assert_ne!(markers.run(&project, &[], command).code, Some(0), "{command}");
    }
    assert_ne!(markers.run(&project, &[("COMMAND", "exit 3")], "up").code, Some(0));
    project.compose(&format!("services:{SERVICES}").replace("busybox", "127.0.0.1:9/private"));
    assert_ne!(markers.run(&project, &[], "up").code, Some(0));
    project.compose(&format!("services:{SERVICES}"));
    project.write("token", "rotated");
    markers.search_commands(&project);
    for command in ["up", "upgrade vault placed", "history prune --keep 1", "down"] {
        markers.run(&project, &[], command).succeeds();
    }

    // An error in a file with secrets must not quote them.
    let valid = std::fs::read_to_string(project.path(".env")).unwrap();
    for broken in [
        valid.replacen('\n', "\nno name=1\n", 1),
        valid.replacen('=', "=\"", 1),
        valid.replacen('=', "!=", 1),
        valid.replacen('=', "=${!", 1),
    ] {
        project.write(".env", &broken);
        assert_ne!(markers.run(&project, &[], "plan").code, Some(0));
    }
}

fn kill_after_upload(mut running: Running) -> CommandResult {
    assert!(running.read_until(|line| line.contains("/archive")));
    running.signal("-KILL");
    running.wait()
}
