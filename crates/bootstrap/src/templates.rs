//! Renders the scripts and configuration files of `provision/`.
//!
//! One function builds the whole environment, because the order matters. minijinja chooses a
//! template's escaping when the template is added. If the callback were set later, values would
//! enter scripts unquoted.

use std::sync::LazyLock;

use minijinja::value::Value;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, syntax::SyntaxConfig};

const TEMPLATES: [(&str, &str); 10] = [
    (
        "docker-tcp.socket",
        include_str!("../../../provision/docker-tcp.socket.j2"),
    ),
    (
        "docker-service.conf",
        include_str!("../../../provision/docker-service.conf.j2"),
    ),
    (
        "docker-cleanup.conf",
        include_str!("../../../provision/docker-cleanup.conf.j2"),
    ),
    ("write-files.sh", include_str!("../../../provision/write-files.sh.j2")),
    ("activate.sh", include_str!("../../../provision/activate.sh.j2")),
    ("listening.sh", include_str!("../../../provision/listening.sh.j2")),
    (
        "first-container.sh",
        include_str!("../../../provision/first-container.sh.j2"),
    ),
    (
        "install-docker.apt.sh",
        concat!(
            include_str!("../../../provision/trust-key.sh"),
            include_str!("../../../provision/docker-repository.sh"),
            include_str!("../../../provision/install-docker.apt.sh.j2")
        ),
    ),
    (
        "install-docker.dnf.sh",
        concat!(
            include_str!("../../../provision/trust-key.sh"),
            include_str!("../../../provision/docker-repository.sh"),
            include_str!("../../../provision/install-docker.dnf.sh.j2")
        ),
    ),
    (
        "install-docker.zypper.sh",
        include_str!("../../../provision/install-docker.zypper.sh.j2"),
    ),
];

/// Disables the engine's TCP socket. Has no variables.
pub(super) const CLOSE_API: &str = include_str!("../../../provision/close-api.sh");

/// Prints how recent the stored cluster state of a manager is. Variable: `root`.
pub(super) const CLUSTER_STATE: &str = include_str!("../../../provision/cluster-state.sh");
/// Prints the id of the host's node and the nodes of its cluster. Has no variables.
pub(super) const CLUSTER_NODES: &str = include_str!("../../../provision/cluster-nodes.sh");
/// Copies the stored cluster state. Variables: `root`, `restart`.
pub(super) const KEEP_CLUSTER_STATE: &str = include_str!("../../../provision/keep-cluster-state.sh");
/// Restarts an engine whose overlay networks have not survived a recovery.
pub(super) const RESTORE_NETWORKS: &str = include_str!("../../../provision/restore-networks.sh");
/// Deletes the stored cluster state and restarts the engine. Variable: `root`.
pub(super) const FORGET_CLUSTER: &str = include_str!("../../../provision/forget-cluster.sh");

/// Returns the script with assignments of these shell variables before it.
///
/// # Errors
///
/// A value cannot be quoted for a shell.
pub(super) fn with_variables(script: &str, variables: &[(&str, &str)]) -> Result<String, shlex::QuoteError> {
    let mut whole = String::new();
    for (name, value) in variables {
        whole.push_str(&format!("{name}={}\n", shlex::try_quote(value)?));
    }
    whole.push_str(script);
    Ok(whole)
}

/// Returns all templates, for the bootstrap digest.
pub(super) fn all() -> impl Iterator<Item = &'static str> {
    TEMPLATES.iter().map(|(_, text)| *text)
}

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(environment);

/// Renders the template with this name. In a `.sh` template, each value is quoted as one shell
/// word.
///
/// # Errors
///
/// A value is missing or cannot be quoted for a shell because it contains a NUL byte.
pub(super) fn render(name: &str, values: Value) -> Result<String, Error> {
    ENVIRONMENT.get_template(name)?.render(values)
}

fn environment() -> Environment<'static> {
    let mut environment = Environment::new();
    environment.set_auto_escape_callback(|name| {
        if name.ends_with(".sh") {
            AutoEscape::Custom("sh".into())
        } else {
            AutoEscape::None
        }
    });
    environment.set_formatter(|out, state, value| {
        let shell = matches!(state.auto_escape(), AutoEscape::Custom(kind) if kind == "sh");
        if !shell || value.is_safe() || value.is_undefined() {
            return minijinja::escape_formatter(out, state, value);
        }
        let text = value.to_string();
        let word = shlex::try_quote(&text).map_err(|error| {
            Error::new(ErrorKind::BadEscape, "the value cannot be quoted for a shell").with_source(error)
        })?;
        out.write_str(&word).map_err(Error::from)
    });
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    let syntax = SyntaxConfig::builder()
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true)
        .build()
        .expect("these are the default delimiters");
    environment.set_syntax(syntax);
    for (name, text) in TEMPLATES {
        environment
            .add_template(name, text)
            .expect("the templates are compiled in, and a test renders each");
    }
    environment
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::process::{Command, Stdio};

    use minijinja::context;

    use super::*;

    const HOSTILE: &str = "web 1'; touch /tmp/hoist-was-here; $(reboot) `reboot` \"\\\n#{{ x }} *";

    /// Returns every script with hostile values, once for each of its branches.
    fn scripts() -> Vec<(String, String)> {
        let mut scripts = vec![
            (
                "facts".to_string(),
                include_str!("../../../provision/facts.sh").to_string(),
            ),
            ("close-api".to_string(), CLOSE_API.to_string()),
        ];
        for (name, script, variables) in [
            (
                "read-trust",
                include_str!("../../../provision/pki/read-trust.sh"),
                vec![],
            ),
            (
                "create-key",
                include_str!("../../../provision/pki/create-key.sh"),
                vec![],
            ),
            ("release", include_str!("../../../provision/pki/release.sh"), vec![]),
            (
                "write-request",
                include_str!("../../../provision/pki/write-request.sh"),
                vec!["fingerprint", "request"],
            ),
            (
                "write-trust",
                include_str!("../../../provision/pki/write-trust.sh"),
                vec!["record", "pool_key", "certificates", "decided"],
            ),
            (
                "read-viewers",
                include_str!("../../../provision/viewers/read.sh"),
                vec!["file", "programs"],
            ),
            (
                "write-viewers",
                include_str!("../../../provision/viewers/write.sh"),
                vec!["user", "home", "file", "roster", "keys", "build"],
            ),
            ("remove-viewers", crate::viewers::REMOVE, vec![]),
            ("patch-status", crate::patch::STATUS, vec!["packages"]),
            ("patch-upgrade", crate::patch::UPGRADE, vec![]),
            ("boot", include_str!("../../../provision/patch/boot.sh"), vec![]),
            (
                "reboot",
                include_str!("../../../provision/patch/reboot.sh"),
                vec!["pause"],
            ),
            ("cluster-state", CLUSTER_STATE, vec!["root"]),
            ("forget-cluster", FORGET_CLUSTER, vec!["root"]),
            ("keep-cluster-state", KEEP_CLUSTER_STATE, vec!["root", "restart"]),
            ("restore-networks", RESTORE_NETWORKS, vec![]),
        ] {
            let variables: Vec<_> = variables.into_iter().map(|name| (name, HOSTILE)).collect();
            scripts.push((name.to_string(), with_variables(script, &variables).unwrap()));
        }
        let names: Vec<&str> = TEMPLATES
            .iter()
            .map(|(name, _)| *name)
            .filter(|name| name.ends_with(".sh"))
            .collect();
        assert_eq!(names.len(), 7);
        for name in names {
            for (branch, docker, repair) in [
                (HOSTILE, true, false),
                ("docker-ce", false, true),
                ("auto", false, false),
            ] {
                let values = context! {
                    files => [context! { path => HOSTILE, mode => HOSTILE, text => HOSTILE }],
                    superfluous => [HOSTILE], new_key => docker,
                    sockets => ["docker.socket", HOSTILE],
                    user => HOSTILE, restart => HOSTILE, reload => HOSTILE, pause => HOSTILE, port => HOSTILE,
                    source => branch, version => HOSTILE, attempt => HOSTILE, agreed => HOSTILE, only_print => false,
                    docker, repair, record => HOSTILE,
                    others => if repair { vec![] } else { vec![HOSTILE, "apparmor"] },
                };
                scripts.push((format!("{name} ({branch})"), render(name, values).unwrap()));
            }
        }
        scripts
    }

    fn accepts(program: &str, arguments: &[&str], name: &str, script: &str) {
        let mut child = Command::new(program)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("{program} is needed: {error}"));
        child.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        assert!(
            output.status.success(),
            "{program} on {name}:\n{}{}\n{script}",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
    }

    #[test]
    fn scripts_have_valid_shell_syntax() {
        for (name, script) in scripts() {
            accepts("sh", &["-n"], &name, &script);
        }
    }

    #[test]
    fn scripts_pass_shellcheck() {
        for (name, script) in scripts() {
            accepts(
                "shellcheck",
                &["--shell", "sh", "--severity", "warning", "-"],
                &name,
                &script,
            );
        }
    }

    #[test]
    fn hostile_values_are_quoted() {
        let quoted = shlex::try_quote(HOSTILE).unwrap();
        for (name, script) in scripts() {
            let without = script.replace(&*quoted, "");
            assert!(!without.contains("hoist-was-here"), "{name}:\n{script}");
        }
        // Check with a real shell too.
        let script = render("listening.sh", context! { port => HOSTILE }).unwrap();
        let assignment: String = script
            .split("for file")
            .next()
            .unwrap()
            .lines()
            .skip(2)
            .collect::<Vec<_>>()
            .join("\n");
        let output = Command::new("sh")
            .args(["-c", &format!("{assignment}\nprintf %s \"$port\"")])
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), HOSTILE);
    }

    #[test]
    fn missing_or_invalid_values_are_errors() {
        assert!(render("activate.sh", context! { restart => "no" }).is_err());
        assert!(render("listening.sh", context! { port => "a\0b" }).is_err());
    }

    #[test]
    fn socket_unit_warns_about_missing_authentication() {
        let tls = render("docker-tcp.socket", context! { tls => true, listen => vec!["2376"] }).unwrap();
        assert!(tls.contains("\nListenStream=2376\n") && !tls.contains("WITHOUT"));
        let plain = render(
            "docker-tcp.socket",
            context! { tls => false, listen => vec!["10.0.0.5:2375"] },
        )
        .unwrap();
        assert!(plain.contains("\nListenStream=10.0.0.5:2375\n") && plain.contains("WITHOUT ANY AUTHENTICATION"));
    }
}
