//! Renders the images of hosts, for `hoist image`.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::measure::{ago, decimal_size};
use super::tables::Table;
use hoist_deploy::commands::host_images::HostImage;
use hoist_engine::ImageName;
use hoist_engine::image_list::ListedImage;
use hoist_plan::resources::images::short_id;
use hoist_plan::resources::own_names;

/// One name of an image on a host. Both parts are empty if it has none.
pub struct Row<'a> {
    pub found: &'a HostImage,
    repository: &'a str,
    tag: &'a str,
}

/// Returns the repositories and tags to show. Hoist's own names appear only if there is no other.
fn names(image: &ListedImage) -> Vec<(&str, &str)> {
    let (own, others): (Vec<&String>, Vec<&String>) = image.tags.iter().partition(|tag| own_names::is_own(tag));
    let pulled = image.digests.iter().filter_map(|name| name.split_once('@'));
    let pulled = pulled.map(|(repository, _)| (repository, "")).next();
    match others.is_empty() {
        false => others.into_iter().filter_map(|tag| tag.rsplit_once(':')).collect(),
        true => vec![
            pulled
                .or_else(|| own.into_iter().next()?.rsplit_once(':'))
                .unwrap_or_default(),
        ],
    }
}

/// Returns a row for each name of each image. If `wanted` is not empty, only for these names.
pub fn rows<'a>(images: &'a [HostImage], wanted: &[String]) -> Vec<Row<'a>> {
    let is_wanted = |row: &Row<'_>| {
        let matches = |name: &String| {
            let listed = ImageName::parse(name).reference();
            let has_tag = name.rsplit('/').next().is_some_and(|last| last.contains(':'));
            let parts = listed.rsplit_once(':');
            parts.is_some_and(|(repository, tag)| repository == row.repository && (tag == row.tag || !has_tag))
        };
        wanted.is_empty() || wanted.iter().any(matches)
    };
    let all = images.iter().flat_map(|found| {
        let names = names(&found.image).into_iter();
        names.map(move |(repository, tag)| Row { found, repository, tag })
    });
    all.filter(is_wanted).collect()
}

/// Renders `hoist image ls` as a table and as JSON.
pub fn list(rows: &[Row<'_>], on_pool: bool) -> (String, String) {
    let headings = [
        "HOST",
        "REPOSITORY",
        "TAG",
        "PLATFORM",
        "IMAGE ID",
        "SIZE",
        "CREATED",
        "IN USE",
    ];
    let mut table = Table::new(headings).dropping(&["PLATFORM", "CREATED", "IMAGE ID"]);
    let mut objects = Vec::new();
    for Row { found, repository, tag } in rows {
        let image = &found.image;
        let names = [found.host.as_str(), repository, tag, &found.platform];
        let names = names.map(|name| if name.is_empty() { "<none>" } else { name }.to_owned());
        let in_use = if found.in_use { "yes" } else { "no" }.to_owned();
        let details = [
            short_id(&image.id),
            decimal_size(image.size),
            ago(image.created),
            in_use,
        ];
        table.row(names.into_iter().chain(details));
        objects.push(json!({
            "Host": found.host, "Repository": repository, "Tag": tag, "Platform": found.platform, "ID": image.id,
            "Size": image.size, "InUse": found.in_use,
            "Created": Timestamp::from_second(image.created).unwrap_or_default().to_string(),
        }));
    }
    (
        table.optional("HOST", on_pool).render(),
        Value::Array(objects).to_string(),
    )
}

/// Returns the id and a name of an image, for a message.
pub fn title(image: &ListedImage) -> String {
    let (repository, tag) = names(image).into_iter().next().unwrap_or_default();
    let name = format!("{repository}:{tag}");
    format!("{} ({})", short_id(&image.id), name.trim_end_matches(':'))
}
