//! Renders what a backup contains, without any content.

use serde_json::json;

use crate::ui::tables::Table;
use crate::ui::{measure, plural, text};
use hoist_deploy::commands::save_file::inventory::{Inventory, SavedArchive};
use hoist_plan::resources::{images, project_files};

/// Renders the output of `hoist save` and `hoist restore`.
pub fn table(inventory: &Inventory) -> String {
    let mut table = Table::new(["KIND", "NAME", "SAVED FROM", "CONTENT", "CHECKSUM"]).dropping(&["CHECKSUM"]);
    let mut row = |kind: &str, name: &str, host: &str, content: &str, checksum: &str| {
        table.row([kind, name, host, content, checksum.get(..12).unwrap_or("-")].map(text::one_line));
    };
    let content = |archive: &SavedArchive| {
        let entries = usize::try_from(archive.entries).unwrap_or(usize::MAX);
        format!("{}, {}", plural::count(entries, "path"), measure::size(archive.bytes))
    };
    for project in &inventory.projects {
        let counts = [
            plural::count(project.current.applied.services.len(), "service"),
            plural::count(project.revisions.len(), "revision"),
            plural::count(project.configs.len(), "config"),
            plural::count(project.secrets.len(), "secret"),
        ];
        row("project", &project.name, "-", &counts.join(", "), "");
        for source in &project.files {
            let name = format!("{}: {}", project.name, project_files::shown(&source.path));
            row(
                "files",
                &name,
                &source.host,
                &content(&source.archive),
                &source.archive.checksum,
            );
        }
    }
    for volume in &inventory.volumes {
        row(
            "volume",
            &volume.name,
            &volume.host,
            &content(&volume.archive),
            &volume.archive.checksum,
        );
    }
    for image in &inventory.images {
        let stream = inventory.streams.get(image.stream).cloned().unwrap_or_default();
        let content = format!("{}, {}", image.platform, measure::size(stream.bytes));
        row("image", &images::short_id(&image.id), "-", &content, &stream.sha256);
    }
    let Inventory {
        id,
        pool,
        at,
        user,
        machine,
        ..
    } = inventory;
    let how = if inventory.live {
        ", without pausing containers"
    } else {
        ""
    };
    let head = format!("backup {id} of pool `{pool}`, saved at {at} by {user}@{machine}{how}");
    let mut lines = vec![text::one_line(&head), table.render().trim_end().to_owned()];
    lines.extend((inventory.not_saved.iter()).map(|what| format!("not saved: {}", text::one_line(what))));
    lines.join("\n")
}

/// Renders the same as one JSON object.
pub fn json(inventory: &Inventory) -> String {
    let projects = inventory.projects.iter().map(|project| {
        let files = project.files.iter().map(|source| {
            let (path, archive) = (project_files::shown(&source.path), &source.archive);
            json!({"path": path, "host": source.host, "archive": archive})
        });
        json!({
            "name": project.name,
            "services": project.current.applied.services.keys().collect::<Vec<_>>(),
            "revisions": project.revisions.iter().map(|revision| revision.number).collect::<Vec<_>>(),
            "configs": project.configs.iter().map(|config| &config.name).collect::<Vec<_>>(),
            "secrets": project.secrets.iter().map(|secret| &secret.name).collect::<Vec<_>>(),
            "files": files.collect::<Vec<_>>(),
        })
    });
    let volumes = inventory.volumes.iter();
    let volumes = volumes.map(|volume| json!({"name": volume.name, "host": volume.host, "archive": volume.archive}));
    let all = json!({
        "id": inventory.id,
        "pool": inventory.pool,
        "at": inventory.at,
        "user": inventory.user,
        "machine": inventory.machine,
        "live": inventory.live,
        "projects": projects.collect::<Vec<_>>(),
        "volumes": volumes.collect::<Vec<_>>(),
        "images": inventory.images,
        "not_saved": inventory.not_saved,
    });
    all.to_string()
}
