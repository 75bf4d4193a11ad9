//! Decides which files a host needs, and which of them are missing or outdated. Pure.

use minijinja::context;
use sha2::{Digest, Sha256};

use super::docker::daemon_json;
use super::facts::{State, Survey};
use super::pki::certificate_store::Keys;
use super::pki::x509::KeyedCertificate;
use super::templates::render;
use super::{Api, PKI_FOLDER, Settings};

pub(super) const DAEMON_JSON: &str = "/etc/docker/daemon.json";
const DAEMON_RECORD: &str = "/etc/hoist/daemon-settings.json";
const SOCKET_UNIT: &str = "/etc/systemd/system/docker-tcp.socket";
const DROP_IN: &str = "/etc/systemd/system/docker.service.d/hoist.conf";
const CLEANUP_DROP_IN: &str = "/etc/systemd/system/docker.service.d/hoist-cleanup.conf";

/// The files to write and remove, and the resulting sockets and messages.
pub(super) struct Files {
    /// Files that are missing on the host or differ.
    pub changed: Vec<File>,
    /// Existing files that must be removed.
    pub superfluous: Vec<&'static str>,
    /// The systemd sockets that the engine uses.
    pub sockets: &'static [&'static str],
    pub notes: Vec<String>,
    /// Whether a running engine can apply the changes to `daemon.json` without a restart.
    daemon_json_reloadable: bool,
}

/// How a running engine applies changed files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ApplyMethod {
    Nothing,
    /// With `SIGHUP`; containers keep running.
    Reload,
    /// With a restart; all containers stop.
    Restart,
}

impl Files {
    /// Returns how a running engine applies these files.
    pub fn apply_method(&self) -> ApplyMethod {
        let unread = |file: &&File| {
            [DAEMON_RECORD, CLEANUP_DROP_IN].contains(&file.path.as_str()) || file.path.ends_with("/ca-key.pem")
        };
        let mut read = self.changed.iter().filter(|file| !unread(file)).peekable();
        if self.superfluous.is_empty() && read.peek().is_none() {
            return ApplyMethod::Nothing;
        }
        match self.superfluous.is_empty() && self.daemon_json_reloadable && read.all(|file| file.path == DAEMON_JSON) {
            true => ApplyMethod::Reload,
            false => ApplyMethod::Restart,
        }
    }
}

/// Returns the engine's previous settings, to restore them when a running engine refuses the new
/// ones.
pub(super) fn settings_before(state: &State, files: &Files) -> Files {
    let before = [
        (DAEMON_RECORD, "600", &state.daemon_settings),
        (DAEMON_JSON, "keep", &state.daemon_json),
    ];
    let mut changed = Vec::new();
    let mut superfluous = Vec::new();
    for (path, mode, text) in before {
        match text {
            Some(text) => changed.push(File {
                path: path.to_string(),
                mode,
                text: text.clone(),
            }),
            None => superfluous.push(path),
        }
    }
    Files {
        changed,
        superfluous,
        sockets: files.sockets,
        notes: Vec::new(),
        daemon_json_reloadable: true,
    }
}

/// A file to write. Its text may be secret.
pub(super) struct File {
    pub path: String,
    /// The octal mode, such as `600`, or `keep` for the existing mode.
    mode: &'static str,
    text: String,
}

impl File {
    /// Returns the file as a value for the template.
    pub fn as_value(&self) -> minijinja::Value {
        context! { path => self.path.as_str(), mode => self.mode, text => self.text.as_str() }
    }
}

/// Why the needed files cannot be determined.
#[derive(Debug)]
pub(super) enum Refusal {
    /// `daemon.json` is not valid JSON.
    DaemonJson(String),
    /// The host's settings conflict with Hoist's.
    Unsuitable(String),
    /// A template or a certificate could not be created.
    Fault(String),
}

/// Determines the needed files. `keys` are the pool's keys if the API uses TLS. `names` are all
/// names and addresses of the engine.
pub(super) fn needed(
    settings: &Settings,
    survey: &Survey,
    keys: Option<&Keys>,
    name: &str,
    names: &[String],
    private_address: &str,
) -> Result<Files, Refusal> {
    let state = &survey.state;
    let merged = daemon_json::merge(
        state.daemon_json.as_deref(),
        state.daemon_settings.as_deref(),
        &settings.daemon,
        settings.api,
    )
    .map_err(refusal)?;
    let mut wanted = Vec::new();
    let mut add = |path: String, mode: &'static str, text: String| wanted.push(File { path, mode, text });
    // Write the record first, so that it covers every setting that may end up in `daemon.json`.
    if !merged.record.is_empty() {
        add(DAEMON_RECORD.to_string(), "600", merged.record);
    }
    if let Some(text) = merged.text {
        add(DAEMON_JSON.to_string(), "keep", text);
    }
    let sockets: &[&str] = if settings.api == Api::Ssh {
        &["docker.socket"]
    } else {
        let tls = settings.api == Api::Tls;
        let listen = if tls {
            settings.port.to_string()
        } else if private_address.contains(':') {
            format!("[{private_address}]:{}", settings.port)
        } else {
            format!("{private_address}:{}", settings.port)
        };
        let socket = render("docker-tcp.socket", context! { tls, listen }).map_err(fault)?;
        add(SOCKET_UNIT.to_string(), "644", socket);
        let drop_in = render("docker-service.conf", context! {}).map_err(fault)?;
        add(DROP_IN.to_string(), "644", drop_in);
        &["docker.socket", "docker-tcp.socket"]
    };
    let cleanup = render("docker-cleanup.conf", context! {}).map_err(fault)?;
    add(CLEANUP_DROP_IN.to_string(), "644", cleanup);
    if let Some(keys) = keys {
        let authority = &keys.authority;
        add(
            format!("{PKI_FOLDER}/ca-key.pem"),
            "600",
            authority.secret_key().to_string(),
        );
        add(format!("{PKI_FOLDER}/ca.pem"), "600", authority.certificate.clone());
        if !certificate_serves(state, keys, names) {
            let KeyedCertificate { certificate, key } = authority.server_certificate(name, names).map_err(fault)?;
            add(format!("{PKI_FOLDER}/server-key.pem"), "600", key);
            add(format!("{PKI_FOLDER}/server.pem"), "600", certificate);
        }
    }
    let changed = wanted.into_iter().filter(|file| !is_there(state, file)).collect();
    let superfluous = [SOCKET_UNIT, DROP_IN]
        .into_iter()
        .filter(|path| settings.api == Api::Ssh && state.files.contains_key(*path))
        .collect();
    Ok(Files {
        changed,
        superfluous,
        sockets,
        notes: merged.notes,
        daemon_json_reloadable: merged.reloadable,
    })
}

/// Returns whether the existing certificate can stay. After an interrupted run, it may not match
/// its key.
fn certificate_serves(state: &State, keys: &Keys, names: &[String]) -> bool {
    let private = |name: &str| {
        let file = state.files.get(&format!("{PKI_FOLDER}/{name}"));
        file.is_some_and(|file| file.mode == "600" && file.owner == "0")
    };
    let certificate = state.server_certificate.as_deref();
    !state.pending
        && private("server-key.pem")
        && private("server.pem")
        && certificate.is_some_and(|certificate| keys.authority.accepts_server(certificate, names))
}

fn is_there(state: &State, file: &File) -> bool {
    let digest: String = Sha256::digest(&file.text)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    state
        .files
        .get(&file.path)
        .is_some_and(|there| there.digest == digest && there.mode == file.mode && there.owner == "0")
}

fn refusal(conflict: daemon_json::Conflict) -> Refusal {
    match conflict {
        daemon_json::Conflict::Invalid(reason) => Refusal::DaemonJson(reason),
        daemon_json::Conflict::Hosts { by_settings: true } => Refusal::Unsuitable(
            "`hosts` is not allowed in the pool's `docker.daemon`: `docker.api` and `docker.port` set where the engine \
             listens"
                .to_string(),
        ),
        daemon_json::Conflict::Hosts { by_settings: false } => Refusal::Unsuitable(format!(
            "`hosts` in its {DAEMON_JSON} conflicts with the sockets that systemd passes to the engine: remove `hosts`"
        )),
    }
}

fn fault(error: impl std::fmt::Display) -> Refusal {
    Refusal::Fault(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::super::facts::FileState;
    use super::super::{CertificateStore, test_host, test_survey};
    use super::*;

    type NoFetch = fn() -> std::future::Ready<Result<(String, String), super::super::BootstrapError>>;

    fn names() -> Vec<String> {
        vec!["10.0.0.5".to_string(), "web-1".to_string()]
    }

    fn needed_with(settings: &Settings, survey: &Survey, keys: Option<&Keys>) -> Files {
        needed(settings, survey, keys, "web-1", &names(), "10.0.0.5").unwrap_or_else(|refusal| panic!("{refusal:?}"))
    }

    /// Returns the host's survey after the files were written.
    fn written(mut survey: Survey, files: &Files) -> Survey {
        for file in &files.changed {
            let there = FileState {
                digest: Sha256::digest(&file.text)
                    .iter()
                    .map(|byte| format!("{byte:02x}"))
                    .collect(),
                mode: file.mode.to_string(),
                owner: "0".to_string(),
            };
            survey.state.files.insert(file.path.clone(), there);
            if file.path.ends_with("server.pem") {
                survey.state.server_certificate = Some(file.text.clone());
            }
            if file.path == DAEMON_JSON {
                survey.state.daemon_json = Some(file.text.clone());
            }
        }
        survey
    }

    #[tokio::test]
    async fn only_missing_or_unsafe_files_are_written() {
        let state = tempfile::tempdir().unwrap();
        let certificate_store = CertificateStore::new(state.path(), "dev", ["web-1"]);
        let keys = certificate_store.keys("web-1", None::<NoFetch>).await.unwrap();
        let (_, settings) = test_host();
        let first = needed_with(&settings, &test_survey(), Some(&keys));
        assert_eq!(first.changed.len(), 8);
        let mut ready = written(test_survey(), &first);
        assert!(needed_with(&settings, &ready, Some(&keys)).changed.is_empty());

        // A private key that other users can read is replaced, together with its certificate.
        let key = format!("{PKI_FOLDER}/server-key.pem");
        ready.state.files.get_mut(&key).unwrap().mode = "644".to_string();
        let paths: Vec<String> = needed_with(&settings, &ready, Some(&keys))
            .changed
            .into_iter()
            .map(|file| file.path)
            .collect();
        assert_eq!(paths, [key, format!("{PKI_FOLDER}/server.pem")]);
    }

    #[test]
    fn engine_restarts_only_for_settings_without_reload() {
        let (_, mut settings) = test_host();
        settings.api = Api::InsecureTcp;
        let first = needed_with(&settings, &test_survey(), None);
        assert_eq!(first.apply_method(), ApplyMethod::Restart);
        let survey = written(test_survey(), &first);
        assert_eq!(
            needed_with(&settings, &survey, None).apply_method(),
            ApplyMethod::Nothing
        );
        settings.daemon.insert("debug".to_string(), true.into());
        assert_eq!(
            needed_with(&settings, &survey, None).apply_method(),
            ApplyMethod::Reload
        );
        settings.port += 1;
        assert_eq!(
            needed_with(&settings, &survey, None).apply_method(),
            ApplyMethod::Restart
        );
        settings.port -= 1;
        settings.daemon.insert("mtu".to_string(), 1400.into());
        assert_eq!(
            needed_with(&settings, &survey, None).apply_method(),
            ApplyMethod::Restart
        );
    }

    #[test]
    fn cleanup_drop_in_is_added_without_restart() {
        let (_, settings) = test_host();
        let mut survey = written(test_survey(), &needed_with(&settings, &test_survey(), None));
        survey.state.files.remove(CLEANUP_DROP_IN);
        let files = needed_with(&settings, &survey, None);
        assert!(files.changed.iter().any(|file| file.path == CLEANUP_DROP_IN));
        assert_eq!(files.apply_method(), ApplyMethod::Nothing);
    }

    #[test]
    fn switching_to_ssh_removes_the_tcp_socket() {
        let (_, mut settings) = test_host();
        settings.api = Api::InsecureTcp;
        let plain = needed_with(&settings, &test_survey(), None);
        assert!(plain.changed[0].text.contains("ListenStream=10.0.0.5:2376\n"));
        let survey = written(test_survey(), &plain);
        settings.api = Api::Ssh;
        let files = needed_with(&settings, &survey, None);
        assert_eq!(files.superfluous, [SOCKET_UNIT, DROP_IN]);
        assert_eq!(files.sockets, ["docker.socket"]);
        assert!(files.changed.is_empty());
    }
}
