//! Notes the copied files that the user of a service cannot read or write.
//!
//! Docker Desktop shows mounted files as those of any user, but copies keep their numeric owner. Only a
//! container tells who its user is, so this runs after the steps, also if they have failed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;

use super::Planned;
use crate::session::Session;
use hoist_compose::model::Mount;
use hoist_compose::{Project, Service};
use hoist_engine::local_files::below;
use hoist_engine::{Engine, EngineError, labels};
use hoist_plan::Action;
use hoist_plan::resources::project_files;
use hoist_plan::shell::word;

const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// How much of each source is examined, in bytes.
const LARGEST_READ: usize = 2 << 20;
const READ: u32 = 4;
const WRITE: u32 = 2;
const ENTER: u32 = 1;

/// Examines the services that a plan changes, and those whose files it copies.
pub(super) async fn note<Sequence>(session: &Session, planned: &Planned<Sequence>) {
    let (project, operator, touched) = (&*session.project, &session.operator, planned.touched());
    let is_copied = |wanted: &Path| {
        let mut actions = planned.plan.steps.iter().map(|step| &step.action);
        actions.any(|action| matches!(action, Action::CopyFiles { source, .. } if source == wanted))
    };
    let mut checks = Vec::new();
    for service in project.services.values() {
        let mounts = service.mounts.iter();
        let mut mounts =
            Vec::from_iter(mounts.filter_map(|mount| Some((mount, project_files::copied(project, mount)?))));
        mounts.retain(|(_, source)| touched.contains(&service.name) || is_copied(source));
        for engine in session.pool.engines.hosts.values().filter(|_| !mounts.is_empty()) {
            checks.push(tokio::time::timeout(
                ANSWER_LIMIT,
                on_host(project, service, mounts.clone(), engine),
            ));
        }
    }
    let mut notes = BTreeSet::new();
    for answer in (operator.interrupt.run_until_cancelled(join_all(checks)).await).unwrap_or_default() {
        match answer {
            Ok(Ok(found)) => notes.extend(found),
            // The steps report a host that fails, and a replica may be gone by now.
            failure => tracing::debug!(?failure, "skipped the check of mounted files"),
        }
    }
    notes.into_iter().for_each(|note| operator.events.note(note));
}

async fn on_host(
    project: &Project,
    service: &Service,
    mounts: Vec<(&Mount, PathBuf)>,
    engine: &Engine,
) -> Result<Vec<String>, EngineError> {
    let own =
        [(labels::PROJECT, &project.name), (labels::SERVICE, &service.name)].map(|(key, name)| format!("{key}={name}"));
    let containers = engine.containers(&[&own[0], &own[1]]).await?;
    let (mut users, mut notes) = (BTreeMap::new(), Vec::new());
    for (mount, source) in mounts {
        let copy = project_files::on_host(&project.name, &source);
        let mounting = containers.iter().filter(|found| found.details.mounts.contains(&copy));
        let Some(id) = mounting.max_by_key(|found| found.created).map(|found| &found.id) else {
            continue;
        };
        if !users.contains_key(id) {
            users.insert(id, User::of_container(engine, id).await?);
        }
        let Some(user) = &users[id] else { continue };
        let archive = engine.archive_start(id, &mount.target, LARGEST_READ).await?;
        let (name, number) = (&service.name, user.id);
        notes.extend(user.obstacle(&archive, !mount.read_only).map(|obstacle| match obstacle {
            Obstacle::Unreadable(inner) => {
                let shown = project_files::shown(&below(&source, inner));
                format!(
                    "service `{name}` runs as user {number}, who cannot read `{shown}`; run `chmod -R a+rX {}` and \
                     `hoist up`",
                    word(&project_files::shown(&source))
                )
            }
            Obstacle::Unwritable => format!(
                "service `{name}` runs as user {number}, who cannot write to `{}` on {host}; add `:ro` to the mount, or \
                 run `hoist hosts ssh {host} {}`",
                project_files::shown(&source),
                word(&format!("sudo chown -R {number} {}", word(&copy))),
                host = engine.name
            ),
        }));
    }
    Ok(notes)
}

/// The user of a container's first process.
#[derive(Debug, PartialEq, Eq)]
struct User {
    id: u64,
    groups: BTreeSet<u64>,
}

#[derive(Debug, PartialEq, Eq)]
enum Obstacle {
    /// The path is relative to the source.
    Unreadable(PathBuf),
    Unwritable,
}

impl User {
    /// Returns `None` for root, and for a name that the image lacks.
    async fn of_container(engine: &Engine, id: &str) -> Result<Option<User>, EngineError> {
        let found = engine.inspect_container(id).await?;
        let user = found.config.and_then(|config| config.user).unwrap_or_default();
        if matches!(user.split(':').next(), Some("" | "0" | "root")) {
            return Ok(None);
        }
        let text = async |path| match engine.archive_start(id, path, LARGEST_READ).await {
            Err(error) if error.is_not_found() => Ok(String::new()),
            archive => archive.map(|archive| first_file(&archive).unwrap_or_default()),
        };
        let added = found.host_config.and_then(|config| config.group_add);
        let (users, groups) = (text("/etc/passwd").await?, text("/etc/group").await?);
        Ok(User::resolve(&user, &added.unwrap_or_default(), &users, &groups))
    }

    /// Resolves `USER[:GROUP]` as the engine does, with the texts of `/etc/passwd` and `/etc/group`.
    fn resolve(user: &str, added: &[String], users: &str, groups: &str) -> Option<User> {
        let (user, group) = user
            .split_once(':')
            .map_or((user, None), |(user, group)| (user, Some(group)));
        let field = |line: &str, index| line.split(':').nth(index).unwrap_or_default().to_owned();
        let number = |line: &str, index| field(line, index).parse::<u64>().ok();
        let account = users
            .lines()
            .find(|line| field(line, 0) == user || field(line, 2) == user);
        let id = user
            .parse()
            .ok()
            .or_else(|| number(account?, 2))
            .filter(|id| *id != 0)?;
        let of_group =
            |name: &str| (name.parse().ok()).or_else(|| number(groups.lines().find(|line| field(line, 0) == name)?, 2));
        let mut all = BTreeSet::from_iter(added.iter().map(String::as_str).chain(group).filter_map(of_group));
        match (group, account) {
            (Some(_), _) => {}
            (None, None) => drop(all.insert(0)),
            (None, Some(account)) => {
                let is_member = |line: &&str| field(line, 3).split(',').any(|name| name == field(account, 0));
                all.extend(groups.lines().filter(is_member).filter_map(|line| number(line, 2)));
                all.extend(number(account, 3));
            }
        }
        Some(User { id, groups: all })
    }

    fn may(&self, header: &tar::Header, wanted: u32) -> Option<bool> {
        let shift = match (header.uid().ok()? == self.id, self.groups.contains(&header.gid().ok()?)) {
            (true, _) => 6,
            (false, true) => 3,
            (false, false) => 0,
        };
        Some((header.mode().ok()? >> shift) & wanted == wanted)
    }

    /// Examines the archive of a source, which may be cut. Only the source itself must be writable.
    fn obstacle(&self, archive: &[u8], must_write: bool) -> Option<Obstacle> {
        let mut archive = tar::Archive::new(archive);
        for (index, entry) in archive.entries().ok()?.map_while(Result::ok).enumerate() {
            let header = entry.header();
            if index == 0 && must_write && !self.may(header, WRITE)? {
                return Some(Obstacle::Unwritable);
            }
            if !self.may(header, if header.entry_type().is_dir() { ENTER } else { READ })? {
                return Some(Obstacle::Unreadable(entry.path().ok()?.components().skip(1).collect()));
            }
        }
        None
    }
}

fn first_file(archive: &[u8]) -> Option<String> {
    std::io::read_to_string(tar::Archive::new(archive).entries().ok()?.next()?.ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_has_the_groups_that_the_engine_gives() {
        let users = "root:x:0:0::/root:/bin/sh\ntoor:x:0:0::/:\nnode:x:1000:1001::/home/node:/bin/sh";
        let resolve = |user, added: &[String]| {
            let user = User::resolve(user, added, users, "staff:x:20:ann,node\nwww:x:33:")?;
            Some((user.id, Vec::from_iter(user.groups)))
        };
        assert_eq!(resolve("node", &[]), Some((1000, vec![20, 1001])));
        assert_eq!(resolve("1000", &["7".into()]), Some((1000, vec![7, 20, 1001])));
        assert_eq!(resolve("node:www", &[]), Some((1000, vec![33])));
        assert_eq!(resolve("4711", &[]), Some((4711, vec![0])));
        assert_eq!((resolve("toor", &[]), resolve("missing", &[])), (None, None));
    }

    #[test]
    fn owner_group_and_others_each_have_their_own_permissions() {
        let obstacle = |id, group, modes: [u32; 2], must_write| {
            let mut archive = tar::Builder::new(Vec::new());
            for (name, kind, mode) in [
                ("data", tar::EntryType::Directory, modes[0]),
                ("data/key", tar::EntryType::Regular, modes[1]),
            ] {
                let mut header = tar::Header::new_gnu();
                header.set_entry_type(kind);
                header.set_mode(mode);
                header.set_uid(501);
                header.set_gid(20);
                header.set_size(0);
                archive.append_data(&mut header, name, &[][..]).unwrap();
            }
            let groups = [group].into();
            User { id, groups }.obstacle(&archive.into_inner().unwrap(), must_write)
        };
        assert_eq!(obstacle(1000, 0, [0o755, 0o644], false), None);
        assert_eq!(obstacle(1000, 0, [0o755, 0o644], true), Some(Obstacle::Unwritable));
        assert_eq!(obstacle(1000, 20, [0o775, 0o640], true), None);
        assert_eq!(obstacle(501, 0, [0o700, 0o600], true), None);
        assert_eq!(
            obstacle(1000, 20, [0o755, 0o604], false),
            Some(Obstacle::Unreadable("key".into()))
        );
        assert_eq!(
            obstacle(1000, 0, [0o744, 0o644], false),
            Some(Obstacle::Unreadable("".into()))
        );
    }
}
