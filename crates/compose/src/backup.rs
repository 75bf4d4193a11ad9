//! Reads `x-backup` of the project, its services and its volumes, and adds the job that runs restic.

use crate::findings::Findings;
use crate::jobs::BACKUP;
use crate::model::{Backup, Dump, Project};
use crate::source::Diagnostic;
use crate::tree::{Entry, Node, Put, Value};
use crate::typed::read::{entries, flag, list, optional_flag, text, text_map, whole};

const KEY: &str = "x-backup";
/// The key of the credentials that cannot change the repository.
const READ_ONLY: &str = "read_only";
const IMAGE: &str = "restic/restic:0.20.0";
const SCRIPT: &str = include_str!("../../../provision/backup.sh");
const BACKENDS: [&str; 7] = ["s3:", "swift:", "sftp:", "rest:", "b2:", "azure:", "gs:"];

/// Returns the settings. Files also use the key for an anchor of their own, such as a service.
pub fn settings(tree: &Node) -> Option<&Node> {
    // No attribute of a service has these names.
    let is_meant = |own: &&Node| {
        let names_server = entries(tree, KEY)
            .filter_map(|(_, entry)| entry.value.as_text())
            .any(|value| BACKENDS.iter().any(|start| value.starts_with(start)));
        let has = |key| own.get(key).is_some();
        has("repository") || has("password") && (has("schedule") || has("repo") || names_server)
    };
    tree.get(KEY).filter(is_meant)
}

/// Hides such an anchor from `check`.
pub fn without_anchor(tree: &mut Node, check: impl FnOnce(&mut Node)) {
    let is_anchor = settings(tree).is_none();
    let anchor = tree
        .as_map_mut()
        .filter(|_| is_anchor)
        .and_then(|root| root.shift_remove_entry(KEY));
    check(tree);
    if let Some(root) = tree.as_map_mut() {
        root.extend(anchor);
    }
}

/// Adds the job with its secrets and its schedule, so that later stages check and keep them.
pub fn add_job(tree: &mut Node, only_reads: bool, findings: &mut Findings) {
    let own = settings(tree).filter(|_| entries(tree, "x-hosts").next().is_some());
    let clashes = |entry: &Entry| own.is_some() || entry.value.get("triggers").is_some();
    if let Some((_, entry)) = entries(tree, "services").find(|(name, entry)| *name == BACKUP && clashes(entry)) {
        let hint = "choose another one";
        findings.error_hint(format!("`x-backup` needs the name `{BACKUP}`"), &entry.key, hint);
    }
    let Some(own) = own else { return };
    let word = |text: &str| Node::text(text, &own.place);
    let access = match own.get(READ_ONLY) {
        Some(read_only) if only_reads => read_only,
        _ => own,
    };
    let named = [(own, "password"), (access, "environment")];
    let named = named.map(|(settings, key)| Some((format!("/run/secrets/{key}"), settings.get(key)?)));
    let mut files = Vec::from_iter(entries(access, "files").map(|(path, entry)| (path.clone(), &entry.value)));
    files.sort_by(|one, other| one.0.cmp(&other.0));
    let secrets = named.into_iter().flatten().chain(files).map(|(path, key)| {
        if tree
            .get("secrets")
            .and_then(|all| all.get(key.as_text()?))
            .is_some_and(|found| flag(found, "external"))
        {
            let hint = "use `file` or `environment`: a restore needs it when the pool is gone";
            findings.error_hint("a secret of `x-backup` cannot be external", &key.place, hint);
        }
        Node::map(
            &key.place,
            [("source", key.clone()), ("target", word(&path)), ("mode", word("0400"))],
        )
    });
    let or = |key, default| own.get(key).cloned().unwrap_or_else(|| word(default));
    if text(own, "schedule").is_some_and(|own| own.is_empty()) {
        let place = &own.get("schedule").unwrap_or(own).place;
        return findings.error("`schedule` of `x-backup` is empty", place);
    }
    let triggers = [
        ("schedule", or("schedule", "@daily")),
        ("x-timezone", or("timezone", "UTC")),
        ("x-timeout", or("timeout", "6h")),
        ("x-catch-up", Node::boolean(true, &own.place)),
    ];
    let job = Node::map(
        &own.place,
        [
            ("image", or("image", IMAGE)),
            ("secrets", Node::new(Value::List(secrets.collect()), own.place.clone())),
            ("triggers", Node::map(&own.place, triggers)),
        ],
    );
    if let Some(services) = tree.get_mut("services").and_then(Node::as_map_mut) {
        services.put_default(BACKUP, job);
    }
}

/// Reads a converted tree that still has all services and volumes.
pub fn read(tree: &Node, findings: &mut Findings) -> Option<Backup> {
    let services = || entries(tree, "services").map(|(name, entry)| (name, &entry.value));
    let Some(own) = settings(tree) else {
        let dumps = services().filter_map(|(_, service)| service.get(KEY)?.get("dump"));
        for found in dumps.chain(["schedule", "keep"].iter().find_map(|key| tree.get(KEY)?.get(key))) {
            findings.warning("nothing is backed up without `x-backup.repository`", &found.place);
        }
        return None;
    };
    let mut backup = Backup {
        repository: repository(own, findings),
        options: text_map(own, "options").into_iter().collect(),
        pause: optional_flag(own, "pause").unwrap_or(true),
        ..Backup::default()
    };
    for (period, _) in entries(own, "keep") {
        let number = whole(own.get("keep")?, period, 1, i128::from(i32::MAX), findings);
        backup.keep.extend(number.map(|number| (period.clone(), number)));
    }
    let volumes = entries(tree, "volumes").map(|(_, entry)| (text(&entry.value, "name"), &entry.value));
    let mounts = services().flat_map(|(name, service)| {
        let mounts = list(service, "volumes").iter();
        mounts.map(|mount| {
            (
                data_of(tree, mount).or_else(|| implicit_volume(tree, name, mount)),
                mount,
            )
        })
    });
    for (name, node) in volumes.chain(mounts) {
        match (node.get(KEY), text(node, KEY).as_deref()) {
            (None, _) | (_, Some("true")) => {}
            (_, Some("false")) => backup.skipped.extend(name),
            (Some(found), _) => findings.error("`x-backup` of a volume must be `true` or `false`", &found.place),
        }
    }
    backup.dumps = services()
        .filter_map(|(name, service)| dump(tree, name, service, &backup.skipped, findings))
        .collect();
    backup.dumps.sort_by(|one, other| one.service.cmp(&other.service));
    for (index, one) in backup.dumps.iter().enumerate() {
        if let Some(other) = backup.dumps[..index].iter().find(|other| other.volume == one.volume) {
            let message = format!(
                "the volume has the dump of `{}` already, and can have only one",
                other.service
            );
            findings.error(message, &tree.get("services")?.get(&one.service)?.get(KEY)?.place);
        }
    }
    Some(backup)
}

fn repository(settings: &Node, findings: &mut Findings) -> String {
    let Some(name) = text(settings, "repository") else {
        return String::new();
    };
    let login = name.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
    let (problem, hint) = if login.is_some_and(|(login, _)| login.contains(':')) {
        (
            "has a password",
            "move it to the secret `environment`, as `RESTIC_REST_USERNAME` and `RESTIC_REST_PASSWORD`",
        )
    } else if !BACKENDS.iter().any(|start| name.starts_with(start)) {
        (
            "names no server",
            "start it with `s3:`, `swift:`, `sftp:`, `rest:`, `b2:`, `azure:` or `gs:`",
        )
    } else {
        return name;
    };
    // With a place, the message would quote the password.
    findings.push(Diagnostic::error(format!("`x-backup.repository` {problem}"), None).hint(hint));
    String::new()
}

/// Returns the name of a mount's volume, or its path.
fn data_of(tree: &Node, mount: &Node) -> Option<String> {
    let source = text(mount, "source")?;
    match text(mount, "type")?.as_str() {
        "volume" => text(tree.get("volumes")?.get(&source)?, "name"),
        _ => Some(source),
    }
}

/// Returns the name that a pool gives to an anonymous volume.
fn implicit_volume(tree: &Node, service: &str, mount: &Node) -> Option<String> {
    let key = crate::implicit_volume_key(service, &text(mount, "target")?);
    Some(format!("{}_{key}", text(tree, "name")?))
}

fn dump(tree: &Node, name: &str, service: &Node, skipped: &[String], findings: &mut Findings) -> Option<Dump> {
    let own = service.get(KEY).filter(|_| service.get("triggers").is_none())?;
    let mut refuse = |message: &str, hint: &str| {
        findings.error_hint(format!("`x-backup` of service `{name}` {message}"), &own.place, hint);
        None
    };
    let is_known = |(key, entry): (&String, &Entry)| {
        ["dump", "load", "volume"].contains(&key.as_str()) && entry.value.as_text().is_some_and(|own| !own.is_empty())
    };
    let Some(command) = text(own, "dump").filter(|_| entries(service, KEY).all(is_known)) else {
        return refuse(
            "needs `dump`, and may have `load` and `volume`",
            "write each as a string; `x-backup: false` belongs to a volume",
        );
    };
    let (load, target) = (text(own, "load"), text(own, "volume"));
    if load.is_some() && service.get("healthcheck").is_none_or(|check| flag(check, "disable")) {
        return refuse(
            "has `load`, which needs a `healthcheck`",
            "add one that passes when the service accepts data",
        );
    }
    let is_meant = |mount: &&Node| target.is_none() || [text(mount, "source"), text(mount, "target")].contains(&target);
    let mounts = list(service, "volumes")
        .iter()
        .filter(|mount| !flag(mount, "read_only"))
        .filter(is_meant);
    match &Vec::from_iter(
        mounts
            .filter_map(|mount| data_of(tree, mount))
            .filter(|own| !skipped.contains(own)),
    )[..]
    {
        [volume] => Some(Dump {
            service: name.to_owned(),
            volume: volume.clone(),
            command,
            load,
        }),
        _ => refuse(
            "needs exactly one writable volume that is backed up",
            "set `volume` to the key of the one with the dumped data, or to its path in the container",
        ),
    }
}

/// Gives the typed job its command and its variables.
pub fn complete(project: &mut Project, backup: Option<Backup>) {
    let job = project.services.get_mut(BACKUP).filter(|own| own.job.is_some());
    if let Some((job, backup)) = job.zip(backup.as_ref()) {
        job.entrypoint = Some(["sh", "-c", SCRIPT, "restic"].map(str::to_owned).into());
        job.init = Some(true);
        job.environment
            .insert("RESTIC_REPOSITORY".to_owned(), Some(backup.repository.clone()));
        if !backup.options.is_empty() {
            let lines = backup.options.iter().map(|(name, value)| format!("{name}={value}\n"));
            job.environment
                .insert("HOIST_OPTIONS".to_owned(), Some(lines.collect()));
        }
        job.environment.extend(
            backup
                .dumps
                .iter()
                .map(|dump| (dump.variable(), Some(dump.command.clone()))),
        );
    }
    project.backup = backup;
}
