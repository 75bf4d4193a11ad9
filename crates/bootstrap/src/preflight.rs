//! Runs the preflight checks: whether a host can be bootstrapped at all. They change nothing.

use serde_json::{Map, Value};

use super::facts::HostSurvey;
use super::ssh::tunnel::FORWARDING;
use super::{Api, BootstrapError, BootstrapSettings, Sudo};
use hoist_compose::model::nftables_excludes_swarm;
use hoist_hosts::Host;

/// Minimum free disk space in bytes, for Docker and a few images.
const LEAST_DISK: u64 = 1 << 30;

pub(super) fn preflight(host: &Host, survey: &HostSurvey) -> Result<(), BootstrapError> {
    let facts = &survey.facts;
    let no_root = |reason: String| BootstrapError::NoRoot {
        host: host.name.clone(),
        user: facts.user.clone(),
        reason,
    };
    let unsupported = |reason: String| BootstrapError::Unsupported {
        host: host.name.clone(),
        reason,
    };
    match facts.sudo {
        Sudo::Root | Sudo::Passwordless => {}
        Sudo::Missing => return Err(no_root("sudo is not installed".to_string())),
        Sudo::AsksForPassword => {
            // sudo also refuses for other reasons, such as a missing terminal. Report its own
            // message then.
            let message = survey
                .state
                .sudo_error
                .clone()
                .filter(|message| !message.contains("password"));
            return Err(no_root(
                message.unwrap_or_else(|| "sudo asks for a password".to_string()),
            ));
        }
    }
    if !facts.systemd {
        return Err(unsupported("systemd is not running".to_string()));
    }
    if survey.state.snap && facts.docker_version.is_none() {
        return Err(BootstrapError::Obstacle {
            host: host.name.clone(),
            reason: "its Docker is a snap, which Hoist cannot configure, and a second engine would conflict with it"
                .to_owned(),
            hint: "copy the data that you need from /var/snap/docker/common/var-lib-docker/volumes, run \
                   `sudo snap remove docker` on the host, and run the same command again"
                .to_owned(),
        });
    }
    if facts.docker_version.is_none() && facts.free_disk < LEAST_DISK {
        let mebibytes = facts.free_disk >> 20;
        return Err(unsupported(format!(
            "only {mebibytes} MiB of disk space are free for Docker's data"
        )));
    }
    Ok(())
}

/// Refuses an engine whose firewall backend excludes Swarm mode, once it has the pool's settings.
pub(super) fn check_firewall_backend(
    host: &Host,
    settings: &BootstrapSettings,
    survey: &HostSurvey,
) -> Result<(), BootstrapError> {
    let state = &survey.state;
    // The merge of the settings reports a file that is not valid.
    let mut daemon: Map<String, Value> =
        serde_json::from_str(state.daemon_json.as_deref().unwrap_or_default()).unwrap_or_default();
    daemon.extend(settings.daemon.clone());
    let (place, fix) = if state.nftables_option {
        daemon.insert("firewall-backend".to_owned(), "nftables".into());
        (
            "the command line of its engine",
            "remove `--firewall-backend` from `docker.service` on the host",
        )
    } else {
        (
            "its /etc/docker/daemon.json",
            "add `docker: {daemon: {firewall-backend: iptables}}` to `x-pool`, which restarts the engine",
        )
    };
    if !nftables_excludes_swarm(&daemon) {
        return Ok(());
    }
    Err(BootstrapError::Obstacle {
        host: host.name.clone(),
        reason: format!("{place} sets the firewall backend `nftables`, which Swarm supports only as an experiment"),
        hint: format!("{fix}, and run the same command again"),
    })
}

/// Refuses to close the engine's TCP socket if SSH cannot take its place.
pub(super) fn check_forwarding(
    host: &Host,
    settings: &BootstrapSettings,
    survey: &HostSurvey,
) -> Result<(), BootstrapError> {
    if settings.api != Api::Ssh || !survey.state.forbids_forwarding {
        return Ok(());
    }
    Err(BootstrapError::step(
        &host.name,
        FORWARDING,
        "the settings of its sshd forbid it",
    ))
}

/// Returns a message if the host's firewall seems to block the cluster's ports.
///
/// This is no error, because the check may miss a rule: it can be defined elsewhere or written
/// differently.
pub(super) fn firewall_note(settings: &BootstrapSettings, survey: &HostSurvey) -> Option<String> {
    let firewall = survey.state.firewall.as_deref()?;
    let api = match settings.api {
        Api::Ssh => String::new(),
        Api::Tls | Api::InsecureTcp => format!("{}/tcp, ", settings.port),
    };
    Some(format!(
        "its firewall ({firewall}) has no rule for 2377/tcp; if hosts cannot join the cluster, open {api}2377/tcp, \
         7946/tcp, 7946/udp and 4789/udp, ESP for encrypted networks, and VRRP (IP protocol 112) for a virtual \
         address"
    ))
}

#[cfg(test)]
mod tests {
    use super::super::{test_host, test_survey};
    use super::*;

    fn refusal(change: impl FnOnce(&mut HostSurvey)) -> String {
        let mut survey = test_survey();
        change(&mut survey);
        preflight(&test_host().0, &survey).unwrap_err().to_string()
    }

    #[test]
    fn typical_host_passes_preflight_checks() {
        assert!(preflight(&test_host().0, &test_survey()).is_ok());
    }

    #[test]
    fn failed_preflight_checks_name_the_blocker() {
        let asks = refusal(|survey| survey.facts.sudo = Sudo::AsksForPassword);
        assert_eq!(
            asks,
            "host `web-1`: user `debian` cannot become root: sudo asks for a password"
        );
        let tty = refusal(|survey| {
            survey.facts.sudo = Sudo::AsksForPassword;
            survey.state.sudo_error = Some("sudo: sorry, you must have a tty to run sudo".to_string());
        });
        assert!(tty.contains("must have a tty"), "{tty}");
        assert!(refusal(|survey| survey.facts.systemd = false).contains("systemd"));
        assert!(refusal(|survey| survey.facts.free_disk = 5 << 20).contains("5 MiB"));
    }

    #[test]
    fn nftables_backend_is_refused_unless_swarm_can_run() {
        let is_refused = |on_host: &str, of_pool: &str, as_option: bool| {
            let ((host, mut settings), mut survey) = (test_host(), test_survey());
            settings.daemon = serde_json::from_str(of_pool).unwrap();
            survey.state.daemon_json = Some(on_host.to_owned());
            survey.state.nftables_option = as_option;
            check_firewall_backend(&host, &settings, &survey).is_err()
        };
        let nftables = r#"{"firewall-backend": "nftables"}"#;
        assert!(is_refused(nftables, "{}", false) && is_refused("", "{}", true));
        assert!(!is_refused("", "{}", false));
        for of_pool in [
            r#"{"firewall-backend": "iptables"}"#,
            r#"{"iptables": false}"#,
            r#"{"features": {"swarm-nftables": true}}"#,
        ] {
            assert!(!is_refused(nftables, of_pool, false), "{of_pool}");
        }
    }

    #[test]
    fn firewall_note_lists_the_ports_to_open() {
        let (_, mut settings) = test_host();
        let mut survey = test_survey();
        assert_eq!(firewall_note(&settings, &survey), None);
        survey.state.firewall = Some("ufw".to_string());
        assert!(
            firewall_note(&settings, &survey)
                .unwrap()
                .contains("open 2376/tcp, 2377/tcp")
        );
        settings.api = Api::Ssh;
        assert!(firewall_note(&settings, &survey).unwrap().contains("open 2377/tcp"));
    }
}
