//! Opens the watched paths of a service, and copies their files into containers.

use std::io;
use std::path::{Path, PathBuf};

use tokio::sync::mpsc::UnboundedSender;

use super::tree::Tree;
use crate::error::DeployError;
use crate::state::contents::bind_sources;
use hoist_compose::model::{MountKind, Project, Service, WatchAction, WatchRule};
use hoist_engine::local_files::{FileOwner, below};
use hoist_engine::{Engine, EngineError, Ignore};
use hoist_plan::resources::project_files;

/// Git's data, and the swap, backup and lock files of common editors.
const NEVER_SYNCED: &str = "**/.git\n**/.*.sw[a-px]\n**/*~\n**/.#*\n**/#*#\n**/*___jb_*___\n**/.DS_Store";

/// An entry of `develop.watch` with its files.
pub(super) struct ActiveRule {
    pub definition: WatchRule,
    pub tree: Tree,
    /// Where files are copied to. `None` if the action copies none, or a bind mount provides them.
    pub target: Option<PathBuf>,
}

fn unusable(path: &Path, error: &io::Error) -> DeployError {
    DeployError::content("watched path", path.display(), error)
}

/// Opens the rules of a service.
pub(super) fn of_service(service: &Service, events: &UnboundedSender<PathBuf>) -> Result<Vec<ActiveRule>, DeployError> {
    service
        .watch
        .iter()
        .map(|rule| ActiveRule::open(service, rule, events).map_err(|error| unusable(&rule.path, &error)))
        .collect()
}

/// Opens the sources of bind mounts of which the hosts have copies.
pub(super) fn mounted(
    project: &Project,
    service: &Service,
    events: &UnboundedSender<PathBuf>,
) -> Result<Vec<Tree>, DeployError> {
    let sources = service
        .mounts
        .iter()
        .filter_map(|mount| project_files::copied(project, mount));
    let open = |source: &Path| {
        let ignored = vec![
            (source.to_owned(), bind_sources::ignored(project)?),
            (PathBuf::new(), patterns(NEVER_SYNCED)?),
        ];
        Tree::open(&below(&project.directory, source), ignored, None, events.clone())
    };
    sources
        .map(|source| open(&source).map_err(|error| unusable(&source, &error)))
        .collect()
}

fn patterns(text: &str) -> io::Result<Ignore> {
    Ignore::parse(text).map_err(|reason| io::Error::other(format!("invalid pattern in {reason}")))
}

impl ActiveRule {
    fn open(service: &Service, rule: &WatchRule, events: &UnboundedSender<PathBuf>) -> io::Result<ActiveRule> {
        match rule.action {
            WatchAction::Rebuild if service.build.is_none() => {
                return Err(io::Error::other("`rebuild` needs a service with `build`"));
            }
            WatchAction::SyncExec if rule.exec.as_ref().is_none_or(|hook| hook.command.is_empty()) => {
                return Err(io::Error::other("`sync+exec` needs `exec.command`"));
            }
            _ => {}
        }
        let mut ignored = vec![
            (PathBuf::new(), patterns(NEVER_SYNCED)?),
            (PathBuf::new(), patterns(&rule.ignore.join("\n"))?),
        ];
        if let Some(build) = &service.build
            && let Ok(inner) = rule.path.strip_prefix(&build.context)
        {
            let own = build.context.join(format!(
                "{}.dockerignore",
                build.dockerfile.as_deref().unwrap_or("Dockerfile")
            ));
            let file = if own.is_file() {
                own
            } else {
                build.context.join(".dockerignore")
            };
            let list = bind_sources::read_patterns(&file, "")?;
            // A rule that names an excluded path, such as `.env`, would never apply.
            let name = inner.to_string_lossy();
            if name.is_empty() || !list.excludes(&name) || rule.path.is_dir() && list.may_include_again(&name) {
                ignored.push((inner.to_owned(), list));
            }
        }
        let included = (!rule.include.is_empty())
            .then(|| patterns(&rule.include.join("\n")))
            .transpose()?;
        let copies = !matches!(rule.action, WatchAction::Restart | WatchAction::Rebuild);
        let target = rule.target.as_ref().filter(|_| copies).map(|text| {
            let target = Path::new("/").join(text);
            match rule.path.file_name() {
                Some(name) if text.ends_with('/') && rule.path.is_file() => target.join(name),
                _ => target,
            }
        });
        // A copy would replace the watched file itself, and cause the next event.
        let is_mounted = |target: &PathBuf| {
            service.mounts.iter().any(|mount| {
            matches!(&mount.kind, MountKind::Bind { source, .. } if rule.path.strip_prefix(source).is_ok_and(|inner| below(&mount.target, inner) == *target))
        })
        };
        let target = target.filter(|target| !is_mounted(target));
        for mount in service
            .mounts
            .iter()
            .filter(|mount| matches!(mount.kind, MountKind::Bind { .. }))
        {
            if let Some(inner) = target
                .as_ref()
                .and_then(|target| Path::new(&mount.target).strip_prefix(target).ok())
            {
                ignored.push((PathBuf::new(), patterns(&globset::escape(&inner.to_string_lossy()))?));
            }
        }
        Ok(ActiveRule {
            definition: rule.clone(),
            tree: Tree::open(&rule.path, ignored, included, events.clone())?,
            target,
        })
    }

    /// Returns whether a container lacks files. `since` is its last batch; `None` for a new one.
    pub fn has_files_for(&self, since: Option<u64>) -> bool {
        self.target.is_some()
            && (self.tree.changed_since(since.unwrap_or(0)) || since.is_none() && self.definition.initial_sync)
    }

    /// Copies and deletes files in a container, and returns their number.
    pub async fn sync(&self, engine: &Engine, container: &str, since: Option<u64>) -> Result<usize, EngineError> {
        let Some(target) = self.target.as_ref().filter(|_| self.has_files_for(since)) else {
            return Ok(0);
        };
        let delta = self
            .tree
            .delta(since.unwrap_or(0), since.is_none() && self.definition.initial_sync);
        let config = engine.inspect_container(container).await?.config;
        let owner = owner(&config.and_then(|config| config.user).unwrap_or_default());
        // Start with the innermost folder: it may be a volume in a read-only container.
        let is_file = self.tree.files.contains_key(Path::new(""));
        for folder in target.ancestors().skip(usize::from(is_file)) {
            let prefix = target.strip_prefix(folder).unwrap_or(target);
            let files = || {
                delta
                    .copied
                    .iter()
                    .map(|name| (below(prefix, name), below(&self.tree.root, name)))
                    .collect()
            };
            let sent = match engine.send_files(container, folder, files(), owner).await {
                // Older engines look up the name on the host.
                Err(error) if owner == FileOwner::Named && !error.is_unreachable() => {
                    engine
                        .send_files(container, folder, files(), FileOwner::Ids(0, 0))
                        .await
                }
                other => other,
            };
            match sent {
                Err(error) if error.is_not_found() && folder.parent().is_some() => {}
                Err(error) => return Err(error),
                Ok(()) => break,
            }
        }
        for name in &delta.deleted {
            engine.delete_file(container, &below(target, name)).await?;
        }
        Ok(delta.copied.len() + delta.deleted.len())
    }
}

/// Returns the owner of files for a container that runs as `USER[:GROUP]`.
fn owner(text: &str) -> FileOwner {
    let (user, group) = text.split_once(':').unwrap_or((text, "0"));
    match user {
        "" | "root" => FileOwner::Ids(0, 0),
        _ => user.parse().map_or(FileOwner::Named, |user| {
            FileOwner::Ids(user, group.parse().unwrap_or(0))
        }),
    }
}
