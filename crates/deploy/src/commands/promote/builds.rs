//! Compares how two environments build the image of a service.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use hoist_compose::model::{Encrypted, NamedContext};
use hoist_compose::{Project, Service};
use hoist_plan::resources::images;

/// Names the settings that differ. Leaves out their values, because an argument may be secret.
pub(super) fn differences(one: (&Project, &Service), other: (&Project, &Service)) -> Vec<String> {
    let [Some(first), Some(second)] = [one, other].map(|(project, own)| images::source(project, own).build.as_ref())
    else {
        return Vec::new();
    };
    let names = BTreeSet::from_iter(first.args.keys().chain(second.args.keys()));
    // A plan without a terminal does not know the encrypted ones.
    let is_sealed = |name: &String| {
        let value = second.args.get(name).and_then(Option::as_ref);
        value.is_some_and(|own| own.contains(Encrypted::PLACEHOLDER))
    };
    let arguments = names
        .into_iter()
        .filter(|name| first.args.get(*name) != second.args.get(*name) && !is_sealed(name));
    let [of_first, of_second] = [(one.0, first), (other.0, second)].map(|(project, build)| {
        let place = |path: &Path| relative(path, &project.directory);
        let dockerfile = build
            .dockerfile
            .as_ref()
            .map(|name| relative(&build.context.join(name), &build.context));
        let named = build.additional_contexts.iter().map(|(name, context)| match context {
            NamedContext::Files(path) => (name, format!("{:?}", place(path))),
            other => (name, format!("{other:?}")),
        });
        [
            ("`target`", format!("{:?}", build.target)),
            (
                "the Dockerfile",
                format!("{:?}", (dockerfile, &build.dockerfile_inline)),
            ),
            ("`context`", format!("{:?}", place(&build.context))),
            ("`additional_contexts`", format!("{:?}", BTreeSet::from_iter(named))),
        ]
    });
    let settings = of_first.into_iter().zip(of_second).filter(|(one, other)| one != other);
    (arguments.map(|name| format!("the argument `{name}`")))
        .chain(settings.map(|((name, _), _)| name.to_owned()))
        .collect()
}

/// Returns a path as seen from a folder, so that two checkouts compare equal. A URL stays as it is.
fn relative(path: &Path, folder: &Path) -> PathBuf {
    let found = folder.ancestors().enumerate().find_map(|(levels, parent)| {
        let rest = path.strip_prefix(parent).ok()?;
        Some(PathBuf::from_iter(vec![Path::new(".."); levels]).join(rest))
    });
    found.unwrap_or_else(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use hoist_test_support::compose_text::loaded;

    #[test]
    fn each_setting_that_changes_an_image_is_named() {
        let project = |build: &str| loaded(&format!("services: {{web: {{build: {build}}}}}")).project;
        let one = project("{context: web, args: {API: a}}");
        for (build, named) in [
            (
                "{context: ./web/, dockerfile: Dockerfile, args: [API=a], pull: true}",
                "",
            ),
            (
                "{context: web, args: {API: b, NEW: c}}",
                "the argument `API`, the argument `NEW`",
            ),
            ("{context: web, target: lean}", "the argument `API`, `target`"),
            ("{context: web, args: {API: a}, dockerfile: Live}", "the Dockerfile"),
            (
                "{context: web, args: {API: a}, dockerfile_inline: FROM a}",
                "the Dockerfile",
            ),
            ("{context: ../web, args: {API: a}}", "`context`"),
            (
                "{context: web, args: {API: a}, additional_contexts: {b: b}}",
                "`additional_contexts`",
            ),
        ] {
            let other = project(build);
            let found = super::differences((&one, &one.services["web"]), (&other, &other.services["web"]));
            assert_eq!(found.join(", "), named, "{build}");
        }
    }
}
