//! Installs Docker with the host's package manager, and retries while a package mirror may recover.
//!
//! This module decides whether to install, from which source, and how often to try. The scripts
//! `provision/install-docker.*.sh.j2` run the package manager.

use std::time::Duration;

use globset::Glob;
use minijinja::context;

use super::security_modules::missing_packages;
use super::source::DockerSource;
use crate::facts::HostSurvey;
use crate::ssh::session::{ScriptOutput, SshSession};
use crate::templates::render;
use crate::{BootstrapError, BootstrapProgress, BootstrapSettings, Install, OnBootstrapProgress};

/// Pauses between attempts. There is one more attempt than pauses.
const PAUSES: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(7),
    Duration::from_secs(15),
];
const STEP: &str = "installing Docker";
/// Exit code of the script if a retry cannot help.
const NEVER: i32 = 3;
/// The oldest supported major version: 20.10 is the first release with Engine API 1.41.
const OLDEST_MAJOR: u32 = 20;

/// The packages to install on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InstallAction {
    pub docker: DockerAction,
    /// Packages that the engine needs in addition to Docker: see [`super::security_modules`].
    pub others: Vec<&'static str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DockerAction {
    Nothing,
    /// Docker is installed, but an interrupted run may have left half-configured packages, or the
    /// engine still runs in its former version.
    Repair,
    Install,
}

impl InstallAction {
    pub fn is_nothing(&self) -> bool {
        self.docker == DockerAction::Nothing && self.others.is_empty()
    }

    /// Returns a message if Docker stays as it is but other packages are installed.
    pub fn note(&self) -> Option<String> {
        (self.docker == DockerAction::Nothing && !self.others.is_empty()).then(|| {
            let packages = self.others.join(", ");
            format!("installing {packages}: Docker needs it to start containers with this kernel")
        })
    }
}

/// Returns the install action, or the reason why Docker cannot be installed.
pub(crate) fn install_action(settings: &BootstrapSettings, survey: &HostSurvey) -> Result<InstallAction, String> {
    let docker = docker_action(settings, survey)?;
    let others = match settings.install {
        // Hoist must not install anything. If a package is missing, the test container reports the
        // problem.
        Install::Never => Vec::new(),
        Install::Auto | Install::Distro | Install::DockerCe => missing_packages(survey),
    };
    Ok(InstallAction { docker, others })
}

fn docker_action(settings: &BootstrapSettings, survey: &HostSurvey) -> Result<DockerAction, String> {
    let facts = &survey.facts;
    let wanted = settings.version.as_deref();
    let runs_other = (survey.state.replaced_version.as_deref()).is_some_and(|running| !is_version(running, wanted));
    let action = match facts.docker_version.as_deref() {
        Some(existing) if is_version(existing, wanted) => {
            let major = existing.split('.').next().and_then(|major| major.parse::<u32>().ok());
            if major.is_some_and(|major| major < OLDEST_MAJOR) {
                return Err(format!("it has Docker {existing}, but 20.10 or later is required"));
            }
            if survey.state.pending || runs_other {
                DockerAction::Repair
            } else {
                DockerAction::Nothing
            }
        }
        existing if settings.install == Install::Never => {
            return Err(match (existing, wanted) {
                (Some(existing), Some(wanted)) => {
                    format!("it has Docker {existing}, but `version: {wanted}` and `install: never` are set")
                }
                _ => "Docker is not installed, and `install: never` is set".to_string(),
            });
        }
        _ => DockerAction::Install,
    };
    match (action, settings.install, &facts.package_manager) {
        (DockerAction::Repair, Install::Never, _) | (DockerAction::Repair, _, None) => Ok(DockerAction::Nothing),
        (DockerAction::Install, _, None) => Err(format!(
            "it has none of the package managers apt, dnf and zypper ({} {})",
            facts.distribution, facts.distribution_version
        )),
        (action, ..) => Ok(action),
    }
}

/// Installs the packages.
///
/// # Errors
///
/// [`BootstrapError::Install`] with the package manager's reason and its last lines.
pub(crate) async fn install(
    session: &SshSession,
    action: &InstallAction,
    settings: &BootstrapSettings,
    survey: &HostSurvey,
    source: &DockerSource,
    progress: OnBootstrapProgress<'_>,
) -> Result<(), BootstrapError> {
    let Some(manager) = survey.facts.package_manager.as_deref().filter(|_| !action.is_nothing()) else {
        return Ok(());
    };
    let run = |choice| {
        run_attempts(session, progress, move |attempt| {
            script(manager, action, settings, choice, attempt)
        })
    };
    // zypper has only the distribution's package, and an installed engine keeps its source.
    let is_free = settings.install == Install::Auto && manager != "zypper" && survey.facts.docker_version.is_none();
    if !is_free {
        return run(Choice::Own).await.map(drop);
    }
    let ask = async {
        let is_dockers = run(Choice::OnlyPrint).await?.stdout.contains("source=docker-ce");
        Ok(if is_dockers { Install::DockerCe } else { Install::Distro })
    };
    run(Choice::Agreed(source.agree(ask).await?)).await.map(drop)
}

/// How the script chooses the source with `install: auto`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    Own,
    /// It prints its choice, and installs no engine.
    OnlyPrint,
    Agreed(Install),
}

/// Runs the script of each attempt until one succeeds.
async fn run_attempts(
    session: &SshSession,
    progress: OnBootstrapProgress<'_>,
    script: impl Fn(u32) -> Result<String, minijinja::Error>,
) -> Result<ScriptOutput, BootstrapError> {
    let host = session.host();
    for attempt in 1.. {
        progress(BootstrapProgress::InstallingDocker { attempt });
        let script = script(attempt).map_err(|error| session.failed(STEP, error))?;
        let output = session.run_as_root(STEP, &script).await?;
        if output.success() {
            return Ok(output);
        }
        match PAUSES.get(attempt as usize - 1) {
            Some(pause) if output.status != Some(NEVER) => tokio::time::sleep(*pause).await,
            _ => {
                return Err(BootstrapError::Install {
                    host: host.to_string(),
                    attempts: attempt,
                    reason: reason(&output),
                    output: output.last_lines(20),
                });
            }
        }
    }
    unreachable!("the loop above only ends by returning")
}

/// Returns the script that installs Docker in an image of Debian's family, as bootstrap would on a
/// host. `None` if Hoist must install nothing, or if the settings cannot be put into a script, which
/// bootstrap reports.
pub fn image_install_script(settings: &BootstrapSettings) -> Option<String> {
    install_script("apt", settings)
}

/// Returns the same script for any package manager: `apt`, `dnf` or `zypper`.
pub fn install_script(manager: &str, settings: &BootstrapSettings) -> Option<String> {
    let action = InstallAction {
        docker: DockerAction::Install,
        others: Vec::new(),
    };
    // A first attempt would trust the package lists of a cached layer.
    let render = || script(manager, &action, settings, Choice::Own, 2).ok();
    (settings.install != Install::Never).then(render)?
}

fn script(
    manager: &str,
    action: &InstallAction,
    settings: &BootstrapSettings,
    choice: Choice,
    attempt: u32,
) -> Result<String, minijinja::Error> {
    let values = context! {
        source => match settings.install {
            Install::Auto | Install::Never => "auto",
            Install::Distro => "distro",
            Install::DockerCe => "docker-ce",
        },
        version => settings.version.as_deref().unwrap_or_default(),
        agreed => if let Choice::Agreed(source) = choice { source.as_str() } else { "" },
        only_print => choice == Choice::OnlyPrint,
        attempt,
        docker => action.docker == DockerAction::Install,
        repair => action.docker == DockerAction::Repair,
        others => action.others.clone(),
    };
    render(&format!("install-docker.{manager}.sh"), values)
}

/// Returns whether an installed version matches: a pattern such as `28.*`, or the beginning of a
/// version, such as `28` or `28.1`.
pub fn is_version(existing: &str, wanted: Option<&str>) -> bool {
    let Some(wanted) = wanted else { return true };
    [wanted.to_string(), format!("{wanted}[-.+~]*")]
        .iter()
        .any(|pattern| Glob::new(pattern).is_ok_and(|glob| glob.compile_matcher().is_match(existing)))
}

/// Returns the line that names the package manager's error.
pub(crate) fn reason(output: &ScriptOutput) -> String {
    let lines = output.last_lines(40);
    let telling = |line: &&String| {
        ["E: ", "Error: ", "error: ", "Problem: ", "dpkg: error"]
            .iter()
            .any(|start| line.starts_with(start))
    };
    // apt prints the cause first and a summary last.
    let first = lines.iter().find(telling).or(lines.last());
    let line = first
        .map(String::as_str)
        .unwrap_or("the SSH connection was lost, or the package manager was killed");
    line.trim_start_matches("E: ").trim_start_matches("Error: ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{test_host, test_survey};

    #[test]
    fn version_matches_a_pattern_or_prefix() {
        assert!(is_version("20.10.24+dfsg1", None));
        assert!(is_version("20.10.24+dfsg1", Some("20.10.24")));
        assert!(is_version("28.0.1", Some("28.*")));
        assert!(is_version("28.0.1", Some("28")));
        assert!(is_version("28.1.0", Some("28.1")));
        assert!(!is_version("28.10.0", Some("28.1")));
        assert!(!is_version("20.10.24", Some("28.*")));
    }

    #[test]
    fn existing_docker_is_kept_or_repaired() {
        let (_, mut settings) = test_host();
        let mut survey = test_survey();
        assert_eq!(docker_action(&settings, &survey), Ok(DockerAction::Install));
        survey.facts.docker_version = Some("26.1.5+dfsg1".to_string());
        assert_eq!(docker_action(&settings, &survey), Ok(DockerAction::Nothing));
        survey.state.pending = true;
        assert_eq!(docker_action(&settings, &survey), Ok(DockerAction::Repair));
        settings.install = Install::Never;
        assert_eq!(docker_action(&settings, &survey), Ok(DockerAction::Nothing));
        settings.version = Some("28.*".to_string());
        assert!(docker_action(&settings, &survey).unwrap_err().contains("28.*"));
    }

    #[test]
    fn engine_that_still_runs_another_version_is_repaired() {
        let (_, mut settings) = test_host();
        let mut survey = test_survey();
        survey.facts.docker_version = Some("26.1.5".to_string());
        survey.state.replaced_version = Some("20.10.24".to_string());
        assert_eq!(docker_action(&settings, &survey), Ok(DockerAction::Nothing));
        settings.version = Some("26".to_string());
        assert_eq!(docker_action(&settings, &survey), Ok(DockerAction::Repair));
    }

    #[test]
    fn impossible_docker_installation_is_rejected() {
        let (_, mut settings) = test_host();
        let mut survey = test_survey();
        survey.facts.docker_version = Some("19.03.8".to_string());
        assert!(docker_action(&settings, &survey).is_err());
        survey.facts.docker_version = None;
        survey.facts.package_manager = None;
        assert!(docker_action(&settings, &survey).unwrap_err().contains("apt"));
        settings.install = Install::Never;
        assert!(
            docker_action(&settings, &survey)
                .unwrap_err()
                .contains("install: never")
        );
    }

    #[test]
    fn security_packages_are_added_to_existing_docker_too() {
        let (_, mut settings) = test_host();
        let mut survey = test_survey();
        survey.facts.apparmor = true;
        let bare = install_action(&settings, &survey).unwrap();
        assert_eq!(bare.docker, DockerAction::Install);
        assert_eq!(bare.others, ["apparmor"]);
        survey.facts.docker_version = Some("26.1.5+dfsg1".to_string());
        let found = install_action(&settings, &survey).unwrap();
        assert_eq!(found.docker, DockerAction::Nothing);
        assert_eq!(found.others, ["apparmor"]);
        assert!(found.note().unwrap().contains("apparmor") && bare.note().is_none());
        settings.install = Install::Never;
        assert!(install_action(&settings, &survey).unwrap().is_nothing());
        settings.install = Install::Auto;
        survey.state.apparmor_parser = true;
        assert!(install_action(&settings, &survey).unwrap().is_nothing());
    }

    /// Returns the lines of the script that call the package manager's `install`.
    fn installing_lines(manager: &str, docker: bool, others: &[&'static str]) -> String {
        let values = context! {
            source => "auto", version => "", attempt => 1, docker, repair => false, others => others.to_vec(),
            agreed => "", only_print => false,
        };
        let script = render(&format!("install-docker.{manager}.sh"), values).unwrap();
        let joined = script.replace("\\\n", "");
        let lines: Vec<&str> = joined
            .lines()
            .filter(|line| line.contains(" install ") || line.contains("for package in $packages"))
            .collect();
        lines.join("\n")
    }

    #[test]
    fn each_package_manager_installs_security_packages() {
        for (manager, package) in [
            ("apt", "apparmor"),
            ("dnf", "container-selinux"),
            ("zypper", "apparmor-parser"),
        ] {
            for docker in [true, false] {
                let with = installing_lines(manager, docker, &[package]);
                assert!(with.contains(package), "{manager}, Docker {docker}:\n{with}");
                let without = installing_lines(manager, docker, &[]);
                assert!(!without.contains(package), "{manager}, Docker {docker}:\n{without}");
            }
            assert!(
                !installing_lines(manager, false, &[package]).contains("docker"),
                "{manager}"
            );
        }
    }

    #[test]
    fn install_error_shows_the_cause_instead_of_the_summary() {
        let output = ScriptOutput {
            status: Some(1),
            stdout: "Err:1 http://mirror bookworm InRelease\nE: Failed to fetch http://mirror: Connection refused\n\
                     E: Some index files failed to download.\n"
                .to_string(),
            stderr: String::new(),
        };
        assert_eq!(reason(&output), "Failed to fetch http://mirror: Connection refused");
    }
}
