//! Gets the values of secrets from other programs: the commands of `x-command`, and `sops`.

mod env_files;
mod program;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

pub(crate) use env_files::EnvFiles;

use super::error::CliError;
use super::settings::Environment;
use hoist_base::sops;
use hoist_compose::model::FileSource;
use hoist_compose::{Project, limits};

/// Exit codes of `sops` (*getsops/sops*: `cmd/sops/codes`).
const NO_KEY: i32 = 128;
const WRONG_CHECKSUM: i32 = 51;

/// Reads a file. A pipe has its content only once, so that is kept.
pub(crate) fn read_bytes(path: &Path) -> std::io::Result<Vec<u8>> {
    static PIPES: Mutex<BTreeMap<PathBuf, Vec<u8>>> = Mutex::new(BTreeMap::new());
    let read = || limits::read(std::fs::File::open(path)?);
    if path.is_file() {
        return read();
    }
    once(&PIPES, path.canonicalize().unwrap_or_else(|_| path.to_owned()), read)
}

/// Returns a path for messages: relative to a folder, if it is in there.
pub(crate) fn shown_path(path: &Path, folder: &Path) -> String {
    path.strip_prefix(folder).unwrap_or(path).display().to_string()
}

fn once<K: Ord, E>(
    known: &Mutex<BTreeMap<K, Vec<u8>>>,
    key: K,
    get: impl FnOnce() -> Result<Vec<u8>, E>,
) -> Result<Vec<u8>, E> {
    let mut known = known.lock().unwrap_or_else(PoisonError::into_inner);
    match known.get(&key) {
        Some(content) => Ok(content.clone()),
        None => Ok(known.entry(key).or_insert(get()?).clone()),
    }
}

/// Decrypts the content of a file, once: a key may ask for a passphrase or a touch.
fn decrypt(
    path: &Path,
    content: Vec<u8>,
    [from, to]: [&'static str; 2],
    environment: &Environment,
) -> Result<Vec<u8>, CliError> {
    type Request = (Vec<u8>, &'static str);
    static DECRYPTED: Mutex<BTreeMap<Request, Vec<u8>>> = Mutex::new(BTreeMap::new());
    let words = [
        "sops",
        "--decrypt",
        "--input-type",
        from,
        "--output-type",
        to,
        "/dev/stdin",
    ]
    .map(str::to_owned);
    once(&DECRYPTED, (content.clone(), to), || {
        program::output(&words, Some(content), environment, program::LIMIT)
    })
    .map_err(|failure| CliError::Secret {
        message: format!("cannot decrypt {}: `sops` {failure}", path.display()),
        hint: match failure {
            program::Failure::Start(_) => "install SOPS, and put `sops` in a folder of `PATH`",
            program::Failure::Status(status) if status.code() == Some(NO_KEY) => {
                "give `sops` a key of the file, such as with `SOPS_AGE_KEY_FILE`"
            }
            program::Failure::Status(status) if status.code() == Some(WRONG_CHECKSUM) => {
                "the file was changed without `sops`; undo that, or check the change and save it with `sops --ignore-mac FILE`"
            }
            _ => "see the message of `sops` above",
        },
    })
}

/// Returns the keys of the secrets that the builds of a project use, and with `all` also its replicas and routes.
fn used(project: &Project, all: bool) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for service in project.services.values() {
        keys.extend(service.build.iter().flat_map(|build| build.secrets.values()).cloned());
        if all {
            keys.extend(service.secrets.iter().map(|own| own.source.clone()));
            keys.extend(
                service
                    .ingress
                    .iter()
                    .filter_map(|route| route.options.basic_auth.clone()),
            );
        }
    }
    keys
}

/// Gives the secrets of builds, or `all`, their values. Returns these.
pub(super) fn secrets(project: &mut Project, all: bool, environment: &Environment) -> Result<Vec<Vec<u8>>, CliError> {
    let in_project = Environment {
        directory: project.directory.clone(),
        ..environment.clone()
    };
    let (used, printed, mut values) = (used(project, all), Mutex::default(), Vec::new());
    let secrets = project.secrets.iter_mut().filter(|(key, _)| used.contains(*key));
    let receivers = project
        .notify
        .sources()
        .filter(|_| all && !project.hosts.is_empty())
        .map(|own| ("a secret of `x-pool`".to_owned(), own));
    for (subject, source) in secrets
        .map(|(key, own)| (format!("secret `{key}`"), &mut own.source))
        .chain(receivers)
    {
        let value =
            match &*source {
                FileSource::Command(words) => once(&printed, words.clone(), || of_command(words, &in_project))
                    .map_err(|failure| CliError::Secret {
                        // An argument may be a token.
                        message: format!("{subject}: `{}` {failure}", words[0]),
                        hint: "run its `x-command` in the project's folder; it must print the value and exit with 0",
                    })?,
                // The deployment reports a file that cannot be read.
                FileSource::File(path) => match read_bytes(path).map(|content| (sops::format(&content), content)) {
                    Ok((Some(mut format), content)) => {
                        // A document whose only key is `data` has the form of a binary file.
                        if format == "binary" && path.extension().is_some_and(|end| end == "json") {
                            format = "json";
                        }
                        decrypt(path, content, [format; 2], environment)?
                    }
                    Ok((None, content)) if !path.is_file() => content,
                    _ => continue,
                },
                _ => continue,
            };
        values.push(value.clone());
        *source = FileSource::Fetched(value);
    }
    Ok(values)
}

fn of_command(words: &[String], environment: &Environment) -> Result<Vec<u8>, program::Failure> {
    let mut value = program::output(words, None, environment, program::LIMIT)?;
    value.pop_if(|last| *last == b'\n');
    if value.is_empty() {
        Err(program::Failure::Empty)
    } else {
        Ok(value)
    }
}
