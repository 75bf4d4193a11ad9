//! Defines the options of commands that start a process in a container.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::{ArgAction, Args};
use indexmap::IndexMap;

use crate::cli::error::CliError;
use crate::cli::fetch::EnvFiles;
use crate::cli::settings::Settings;
use crate::cli::{discovery, project};
use crate::ui::diagnostics;
use hoist_compose::dotenv;

/// The streams and the environment of the process.
#[derive(Debug, Args)]
pub struct ProcessOptions {
    /// Set a variable; without a value, take it from the shell or `.env`
    #[arg(short, long = "env", value_name = "NAME[=VALUE]")]
    pub environment: Vec<String>,
    /// Pass the standard input to the process
    #[arg(short, long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = true, action = ArgAction::Set)]
    pub interactive: bool,
    /// Do not allocate a terminal [default: true if input or output is redirected]
    #[arg(short = 'T', long, visible_alias = "no-TTY", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    no_tty: Option<bool>,
    /// Allocate a terminal even if the output is redirected
    #[arg(short, long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", conflicts_with = "no_tty")]
    tty: Option<bool>,
    /// Run the process as this user
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub user: Option<String>,
    /// Run the process in this folder
    #[arg(short, long, value_name = "PATH")]
    pub workdir: Option<String>,
}

impl ProcessOptions {
    /// Returns whether the process gets a terminal. Redirected input rules that out, because a
    /// terminal changes bytes and does not forward the end of input.
    pub fn has_terminal(&self) -> bool {
        let asked = self.no_tty.map(|no_tty| !no_tty).or(self.tty);
        asked.unwrap_or_else(|| io::stdout().is_terminal()) && (!self.interactive || io::stdin().is_terminal())
    }

    /// Returns the variables of these files and of `--env`, which wins. Omits those without a
    /// value.
    pub fn variables(&self, files: &[PathBuf], settings: &Settings) -> Result<IndexMap<String, String>, CliError> {
        let mut variables = IndexMap::new();
        if files.is_empty() && self.environment.is_empty() {
            return Ok(variables);
        }
        let reader = EnvFiles::decrypting(&settings.environment);
        let found = match files.is_empty() {
            true => discovery::variables(settings, &self.environment),
            false => discovery::find(settings, &reader).map(|found| found.variables),
        };
        let known = match found {
            Err(CliError::NoFile { .. }) => settings.environment.variables.clone(),
            found => found?,
        };
        self.check_no_environment(&known, settings)?;
        let lookup = |name: &str| known.get(name).cloned();
        for file in files {
            let (_, mut text) = project::read(&settings.environment.directory, file)?;
            if hoist_base::sops::format(text.as_bytes()).is_some() {
                let plain = reader.read(&settings.environment.directory.join(file));
                reader.check()?;
                let plain = plain.map_err(CliError::unreadable(file))?;
                text = String::from_utf8_lossy(&plain).into_owned();
            }
            let mut warnings = dotenv::parse_with_warnings(&file.display().to_string(), &text, &lookup, &mut variables)
                .map_err(|found| CliError::Compose(vec![*found]))?;
            reader.redact(&mut warnings);
            diagnostics::report(&settings.output(), &warnings);
        }
        variables.extend(self.environment.iter().filter_map(|entry| match entry.split_once('=') {
            Some((name, value)) => Some((name.to_owned(), value.to_owned())),
            None => Some((entry.clone(), lookup(entry)?)),
        }));
        Ok(variables)
    }

    /// `exec --env staging db …` would run in production.
    fn check_no_environment(&self, known: &BTreeMap<String, String>, settings: &Settings) -> Result<(), CliError> {
        let is_environment = |name: &&String| {
            !name.contains('=')
                && !known.contains_key(*name)
                && discovery::find(settings, &EnvFiles::default())
                    .is_ok_and(|found| found.originals.environments().contains(name))
        };
        self.environment.iter().find(is_environment).map_or(Ok(()), |name| {
            Err(CliError::Usage {
                message: format!("after this command, `--env {name}` names a variable, and none is set"),
                hint: Some(format!(
                    "for the environment, put it before the command: `hoist --env {name} …`"
                )),
            })
        })
    }

    /// Returns [`Self::variables`] as `NAME=VALUE`.
    pub fn assignments(&self, files: &[PathBuf], settings: &Settings) -> Result<Vec<String>, CliError> {
        let variables = self.variables(files, settings)?;
        Ok(variables
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect())
    }
}
