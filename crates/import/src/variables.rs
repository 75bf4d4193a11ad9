//! Chooses variable names for the output that common environments do not already set.

/// Variables that shells, logins, Docker, Compose and OpenStack clients set or read. `ALLOW` is
/// included because `import` writes it to `x-hosts`.
#[rustfmt::skip]
const TAKEN: &[&str] = &[
    "ALLOW", "BASH", "COLUMNS", "DISPLAY", "DOCKER_CERT_PATH", "DOCKER_CONFIG", "DOCKER_CONTEXT", "DOCKER_DEFAULT_PLATFORM",
    "DOCKER_HOST", "DOCKER_TLS_VERIFY", "EDITOR", "ENV", "EUID", "GID", "GROUPS", "HOME", "HOST", "HOSTNAME", "HOSTTYPE",
    "HTTPS_PROXY", "HTTP_PROXY", "IFS", "LANG", "LANGUAGE", "LINES", "LOGNAME", "MACHTYPE", "MAIL", "NO_PROXY", "OLDPWD",
    "OSTYPE", "PAGER", "PATH", "PPID", "PS1", "PWD", "RANDOM", "SECONDS", "SHELL", "SHLVL", "SSH_AUTH_SOCK", "SSH_CLIENT",
    "SSH_CONNECTION", "SSH_TTY", "TEMP", "TERM", "TMP", "TMPDIR", "TZ", "UID", "USER", "USERNAME", "VISUAL",
];
const PREFIXES: &[&str] = &["BASH_", "COMPOSE_", "HOIST_", "LC_", "OS_", "XDG_"];

/// Returns the variable name for a name in the input. Reserved names get the prefix `STACK_`:
/// otherwise `USER` of the shell would override the default.
pub(crate) fn free(name: &str) -> String {
    match TAKEN.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
        true => format!("STACK_{name}"),
        false => name.to_owned(),
    }
}

/// Returns the length in bytes of the variable that starts with this dollar sign.
pub(crate) fn length(form: &str) -> usize {
    let after = &form[1..];
    if after.starts_with('$') {
        return 2;
    }
    if !after.starts_with('{') {
        let name = after.find(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
        return 1 + name.unwrap_or(after.len());
    }
    let mut depth = 0;
    for (at, character) in after.char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth == 1 => return 2 + at,
            '}' => depth -= 1,
            _ => {}
        }
    }
    form.len()
}
