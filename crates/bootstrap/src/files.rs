//! Decides which files a host needs, and which of them are missing or outdated. Pure.

use minijinja::context;
use sha2::{Digest, Sha256};

use super::docker::daemon_json;
use super::facts::{BootstrapState, HostSurvey};
use super::pki::Certificate;
use super::ready::WRITING;
use super::templates::render;
use super::{Api, BootstrapError, BootstrapSettings, PKI_FOLDER};

pub(super) const DAEMON_JSON: &str = "/etc/docker/daemon.json";
const DAEMON_RECORD: &str = "/etc/hoist/daemon-settings.json";
const SOCKET_UNIT: &str = "/etc/systemd/system/docker-tcp.socket";
const DROP_IN: &str = "/etc/systemd/system/docker.service.d/hoist.conf";
const CLEANUP_DROP_IN: &str = "/etc/systemd/system/docker.service.d/hoist-cleanup.conf";

/// The files to write and remove, and the resulting sockets and messages.
pub(super) struct FileChanges {
    /// Files that are missing on the host or differ.
    pub changed: Vec<HostFile>,
    /// Existing files that must be removed.
    pub superfluous: Vec<&'static str>,
    /// The systemd sockets that the engine uses.
    pub sockets: &'static [&'static str],
    pub notes: Vec<String>,
    /// Whether the engine gets a new key and certificate.
    pub new_key: bool,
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

impl FileChanges {
    /// Adds the certificate for the engine's new key.
    pub fn add_certificate(&mut self, certificate: &Certificate) {
        self.changed.push(HostFile {
            path: format!("{PKI_FOLDER}/server.pem"),
            mode: "600",
            text: certificate.pem.clone(),
        });
    }

    /// Returns how a running engine applies these files.
    pub fn apply_method(&self) -> ApplyMethod {
        if self.new_key {
            return ApplyMethod::Restart;
        }
        let unread = |file: &&HostFile| [DAEMON_RECORD, CLEANUP_DROP_IN].contains(&file.path.as_str());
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
pub(super) fn settings_before(state: &BootstrapState, files: &FileChanges) -> FileChanges {
    let before = [
        (DAEMON_RECORD, "600", &state.daemon_settings),
        (DAEMON_JSON, "keep", &state.daemon_json),
    ];
    let mut changed = Vec::new();
    let mut superfluous = Vec::new();
    for (path, mode, text) in before {
        match text {
            Some(text) => changed.push(HostFile {
                path: path.to_string(),
                mode,
                text: text.clone(),
            }),
            None => superfluous.push(path),
        }
    }
    FileChanges {
        changed,
        superfluous,
        sockets: files.sockets,
        notes: Vec::new(),
        new_key: false,
        daemon_json_reloadable: true,
    }
}

/// A file to write. Its text may be secret.
pub(super) struct HostFile {
    pub path: String,
    /// The octal mode, such as `600`, or `keep` for the existing mode.
    mode: &'static str,
    text: String,
}

impl HostFile {
    /// Returns the file as a value for the template.
    pub fn as_value(&self) -> minijinja::Value {
        context! { path => self.path.as_str(), mode => self.mode, text => self.text.as_str() }
    }
}

/// Determines the needed files. `ca` is the certificate of the pool's CA in PEM if the API uses
/// TLS. The API listens on `addresses`.
pub(super) fn needed(
    host: &str,
    settings: &BootstrapSettings,
    survey: &HostSurvey,
    ca: Option<&str>,
    addresses: &[String],
) -> Result<FileChanges, BootstrapError> {
    let fault = |error: minijinja::Error| BootstrapError::step(host, WRITING, error);
    let state = &survey.state;
    let mut merged = daemon_json::merge(
        state.daemon_json.as_deref(),
        state.daemon_settings.as_deref(),
        &settings.daemon,
        settings.api,
    )
    .map_err(|conflict| refusal(host, conflict))?;
    // The default bridge takes its MTU only when the engine starts, which is no reason to restart it.
    let starts = survey.facts.docker_version.is_none() || (merged.text.is_some() && !merged.reloadable);
    if let Some(mtu) = survey.facts.outbound_mtu().filter(|_| starts && !state.mtu_option) {
        merged.add_mtu(state.daemon_json.as_deref(), mtu);
    }
    // The image of a local host has Docker already.
    let is_new = survey.facts.docker_version.is_none() || (state.never_ran && !state.in_cluster);
    if is_new && !state.log_option {
        merged.add_log_rotation(state.daemon_json.as_deref());
    }
    let mut wanted = Vec::new();
    let mut add = |path: String, mode: &'static str, text: String| wanted.push(HostFile { path, mode, text });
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
        let with_port = |address: &String| {
            if address.contains(':') {
                format!("[{address}]:{}", settings.port)
            } else {
                format!("{address}:{}", settings.port)
            }
        };
        let listen = Vec::from_iter(addresses.iter().map(with_port));
        let socket = render("docker-tcp.socket", context! { tls, listen }).map_err(fault)?;
        add(SOCKET_UNIT.to_string(), "644", socket);
        let drop_in = render("docker-service.conf", context! {}).map_err(fault)?;
        add(DROP_IN.to_string(), "644", drop_in);
        &["docker.socket", "docker-tcp.socket"]
    };
    let cleanup = render("docker-cleanup.conf", context! {}).map_err(fault)?;
    add(CLEANUP_DROP_IN.to_string(), "644", cleanup);
    if let Some(ca) = ca {
        add(format!("{PKI_FOLDER}/ca.pem"), "600", ca.to_owned());
    }
    let changed = wanted.into_iter().filter(|file| !is_installed(state, file)).collect();
    let superfluous = [SOCKET_UNIT, DROP_IN]
        .into_iter()
        .filter(|path| settings.api == Api::Ssh && state.files.contains_key(*path))
        .collect();
    Ok(FileChanges {
        changed,
        superfluous,
        sockets,
        notes: merged.notes,
        new_key: false,
        daemon_json_reloadable: merged.reloadable,
    })
}

fn is_installed(state: &BootstrapState, file: &HostFile) -> bool {
    let digest = hex::encode(Sha256::digest(&file.text));
    state
        .files
        .get(&file.path)
        .is_some_and(|existing| existing.digest == digest && existing.mode == file.mode && existing.owner == "0")
}

pub(super) fn refusal(host: &str, conflict: daemon_json::ConfigConflict) -> BootstrapError {
    let host = host.to_owned();
    let reason = match conflict {
        daemon_json::ConfigConflict::Invalid(reason) => return BootstrapError::DaemonJson { host, reason },
        daemon_json::ConfigConflict::Hosts { by_settings: true } => {
            "`hosts` is not allowed in the pool's `docker.daemon`: `docker.api` and `docker.port` set where the engine \
             listens"
                .to_string()
        }
        daemon_json::ConfigConflict::Hosts { by_settings: false } => format!(
            "`hosts` in its {DAEMON_JSON} conflicts with the sockets that systemd passes to the engine: remove `hosts`"
        ),
    };
    BootstrapError::Unsupported { host, reason }
}

#[cfg(test)]
mod tests {
    use super::super::facts::InstalledFile;
    use super::super::{test_host, test_survey};
    use super::*;

    fn needed_with(settings: &BootstrapSettings, survey: &HostSurvey, ca: Option<&str>) -> FileChanges {
        needed("web-1", settings, survey, ca, &["10.0.0.5".to_owned()]).unwrap_or_else(|refusal| panic!("{refusal:?}"))
    }

    /// Returns the host's survey after the files were written.
    fn written(mut survey: HostSurvey, files: &FileChanges) -> HostSurvey {
        for file in &files.changed {
            let existing = InstalledFile {
                digest: Sha256::digest(&file.text)
                    .iter()
                    .map(|byte| format!("{byte:02x}"))
                    .collect(),
                mode: file.mode.to_string(),
                owner: "0".to_string(),
            };
            survey.state.files.insert(file.path.clone(), existing);
            if file.path == DAEMON_JSON {
                survey.state.daemon_json = Some(file.text.clone());
            }
        }
        survey
    }

    #[test]
    fn only_missing_or_unsafe_files_are_written() {
        let (_, settings) = test_host();
        let first = needed_with(&settings, &test_survey(), Some("ca"));
        assert_eq!(first.changed.len(), 5);
        let mut ready = written(test_survey(), &first);
        assert!(needed_with(&settings, &ready, Some("ca")).changed.is_empty());

        let ca = format!("{PKI_FOLDER}/ca.pem");
        ready.state.files.get_mut(&ca).unwrap().mode = "666".to_string();
        assert_eq!(needed_with(&settings, &ready, Some("ca")).changed[0].path, ca);
    }

    #[test]
    fn default_bridge_gets_a_low_mtu_without_an_extra_restart() {
        let (_, mut settings) = test_host();
        let mtu = |settings: &BootstrapSettings, survey: &HostSurvey| {
            let files = needed_with(settings, survey, Some("ca"));
            let text = &files.changed.iter().find(|file| file.path == DAEMON_JSON)?.text;
            serde_json::from_str::<serde_json::Value>(text).unwrap()["mtu"].as_u64()
        };
        let mut new = test_survey();
        let mut running = written(new.clone(), &needed_with(&settings, &new, Some("ca")));
        running.facts.docker_version = Some("28.0.1".to_owned());
        for survey in [&mut new, &mut running] {
            survey.facts.interfaces.add_address("10.0.0.5/24 1450");
        }
        assert_eq!(mtu(&settings, &new), Some(1450));
        let ready = written(new.clone(), &needed_with(&settings, &new, Some("ca")));
        for survey in [&ready, &running] {
            assert!(needed_with(&settings, survey, Some("ca")).changed.is_empty());
        }
        new.state.mtu_option = true;
        assert_eq!(mtu(&settings, &new), None);
        settings.daemon.insert("mtu".to_owned(), 1300.into());
        assert_eq!(mtu(&settings, &running), Some(1300));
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
        assert!(
            plain
                .changed
                .iter()
                .any(|file| file.text.contains("ListenStream=10.0.0.5:2376\n"))
        );
        let survey = written(test_survey(), &plain);
        settings.api = Api::Ssh;
        let files = needed_with(&settings, &survey, None);
        assert_eq!(files.superfluous, [SOCKET_UNIT, DROP_IN]);
        assert_eq!(files.sockets, ["docker.socket"]);
        assert!(files.changed.is_empty());
    }
}
