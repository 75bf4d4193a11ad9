//! Makes Hoist a plugin of the `docker` command, if the program is named `docker-hoist`.
//!
//! `docker` first asks for the plugin's metadata. It then passes its whole command line: its own
//! options, the word `hoist`, and the rest.

use std::ffi::OsString;
use std::io::Read;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::{Parser, Subcommand};
use rustix::process::{Signal, getpid, kill_process};

use super::error::CliError;
use crate::ui::output::Output;

type EnvironmentPairs = Vec<(String, String)>;

/// The options of `docker` itself.
#[derive(Parser)]
#[command(name = "docker")]
struct DockerArguments {
    #[arg(long)]
    config: Option<String>,
    #[arg(short, long)]
    context: Option<String>,
    #[arg(short = 'H', long)]
    host: Option<String>,
    #[arg(short = 'D', long)]
    debug: bool,
    #[arg(short, long)]
    log_level: Option<String>,
    // Hoist never uses TLS without verifying the engine.
    #[arg(long, alias = "tls", overrides_with = "tlsverify")]
    tlsverify: bool,
    #[arg(long)]
    tlscacert: Option<PathBuf>,
    #[arg(long)]
    tlscert: Option<PathBuf>,
    #[arg(long)]
    tlskey: Option<PathBuf>,
    #[command(subcommand)]
    rest: PluginCommand,
}

#[derive(Subcommand)]
enum PluginCommand {
    #[command(external_subcommand)]
    Words(Vec<OsString>),
}

/// Prints the plugin metadata that `docker` requires.
pub fn metadata(output: &Output) -> Result<(), CliError> {
    let metadata = serde_json::json!({
        "SchemaVersion": "0.1.0",
        "Vendor": "Hoist",
        "Version": env!("CARGO_PKG_VERSION"),
        "ShortDescription": env!("CARGO_PKG_DESCRIPTION"),
    });
    output.data(&format!("{metadata}\n"));
    Ok(())
}

/// Returns Hoist's own command line, and the options of `docker` as variables. If `docker` started
/// this process, its signals reach this process from now on.
///
/// # Errors
///
/// `docker` has an option that Hoist does not support.
pub fn split(words: Vec<OsString>) -> Result<(Vec<OsString>, EnvironmentPairs), clap::Error> {
    let is_plugin = words
        .first()
        .is_some_and(|program| Path::new(program).ends_with("docker-hoist"))
        && std::env::var_os("DOCKER_CLI_PLUGIN_ORIGINAL_CLI_COMMAND").is_some()
        && words.iter().any(|word| word == "hoist");
    if !is_plugin {
        return Ok((words, Vec::new()));
    }
    // `docker help hoist up`
    if words.get(1).is_some_and(|word| word == "help") {
        let help = ["docker hoist".into(), "help".into()];
        return Ok((help.into_iter().chain(words.into_iter().skip(3)).collect(), Vec::new()));
    }
    let docker = DockerArguments::try_parse_from(words)?;
    let variables = docker.variables()?;
    let PluginCommand::Words(mut words) = docker.rest;
    words[0] = "docker hoist".into();
    end_with_docker();
    Ok((words, variables))
}

impl DockerArguments {
    fn variables(&self) -> Result<EnvironmentPairs, clap::Error> {
        let debug = self.debug || self.log_level.as_deref() == Some("debug");
        // `-H` overrides a context of the environment.
        let context = self
            .context
            .clone()
            .or(self.host.as_ref().map(|_| "default".to_owned()));
        let variables = [
            ("DOCKER_CONFIG", self.config.clone()),
            ("DOCKER_CONTEXT", context),
            ("DOCKER_HOST", self.host.clone()),
            ("DOCKER_TLS_VERIFY", self.tlsverify.then(|| "1".to_owned())),
            ("DOCKER_CERT_PATH", self.certificate_folder()?),
            ("HOIST_LOG", debug.then(|| "debug".to_owned())),
        ];
        Ok(variables
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect())
    }

    fn certificate_folder(&self) -> Result<Option<String>, clap::Error> {
        let files = [
            (&self.tlscacert, "ca.pem"),
            (&self.tlscert, "cert.pem"),
            (&self.tlskey, "key.pem"),
        ];
        let Some(folder) = files.iter().find_map(|(path, _)| path.as_ref()?.parent()) else {
            return Ok(None);
        };
        if files.iter().all(|(path, name)| **path == Some(folder.join(name))) {
            return Ok(Some(Path::new(".").join(folder).display().to_string()));
        }
        let message = "the TLS options must name `ca.pem`, `cert.pem` and `key.pem` of one folder\n  \
            hint: create a Docker context with your files, and use `docker --context NAME hoist`\n";
        Err(clap::Error::raw(ErrorKind::InvalidValue, message))
    }
}

/// Without a terminal, `docker` does not pass signals on. It closes a socket instead.
fn end_with_docker() {
    let Some(mut socket) = std::env::var("DOCKER_CLI_PLUGIN_SOCKET")
        .ok()
        .and_then(|name| connect(&name).ok())
    else {
        return;
    };
    std::thread::spawn(move || {
        if socket.read_to_end(&mut Vec::new()).is_ok() {
            kill_process(getpid(), Signal::TERM).expect("a process may signal itself");
        }
    });
}

fn connect(name: &str) -> std::io::Result<UnixStream> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.strip_prefix('@') {
        use std::os::linux::net::SocketAddrExt;
        return UnixStream::connect_addr(&std::os::unix::net::SocketAddr::from_abstract_name(name)?);
    }
    UnixStream::connect(name)
}
