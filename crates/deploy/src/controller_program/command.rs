//! Words the command that adds a build of the controller to this installation.

use std::path::Path;

use hoist_plan::shell::word;

const DOCKERFILE: &str = "crates/controller/program.Dockerfile";

/// `own` is the folder of `hoist`, and `output` the folder that gets the build.
pub(super) fn hint(own: Option<&Path>, platform: &str, output: &Path) -> String {
    // `cargo install` records where each program came from. Other installations have no such file.
    let record = own.and_then(|own| std::fs::read_to_string(own.with_file_name(".crates.toml")).ok());
    let source = record.as_deref().and_then(installed_from);
    // Without an address in the manifest, this is no URL.
    let source = source.unwrap_or(concat!("git+", env!("CARGO_PKG_REPOSITORY")));
    let (place, sources) = match arguments(source, hoist_base::commit::get()) {
        Some(sources) => ("", sources),
        None => ("in Hoist's sources, ", format!("--file {DOCKERFILE} .")),
    };
    let output = word(&output.to_string_lossy());
    format!("{place}build it with `DOCKER_BUILDKIT=1 docker build --platform {platform} --output {output} {sources}`")
}

/// Returns the source in a line such as `"hoist 0.1.0 (git+URL#COMMIT)" = ["hoist"]`.
fn installed_from(record: &str) -> Option<&str> {
    let start = concat!("\"hoist ", env!("CARGO_PKG_VERSION"), " (");
    let mut sources = record
        .lines()
        .filter_map(|line| line.strip_prefix(start)?.split_once(")\" = "));
    Some(sources.find(|(source, _)| !source.starts_with("registry+"))?.0)
}

/// Returns the arguments of `docker build` for a source in Cargo's notation.
fn arguments(source: &str, commit: Option<&str>) -> Option<String> {
    let address = url::Url::parse(source.split_once('+')?.1).ok()?;
    if let Some(folder) = (address.scheme() == "file").then(|| address.to_file_path().ok()) {
        let [file, folder] = [folder.as_ref()?.join(DOCKERFILE), folder?].map(|path| word(&path.to_string_lossy()));
        return Some(format!("--file {file} {folder}"));
    }
    // Docker takes an address for that of a repository only if it ends with `.git`.
    let mut repository = address.clone();
    let path = address.path().trim_end_matches('/').trim_end_matches(".git");
    repository.set_path(&format!("{path}.git"));
    repository.set_query(None);
    // `cargo binstall` records the newest commit, but installs a release.
    repository.set_fragment(commit.or(address.fragment()));
    repository.set_password(None).ok()?;
    // The name of a user may be a token.
    if repository.scheme() != "ssh" {
        repository.set_username("").ok()?;
    }
    Some(format!("--file {DOCKERFILE} {}", word(repository.as_str())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_builds_the_sources_that_cargo_has_installed() {
        let root = tempfile::tempdir().unwrap();
        let sources = |source: &str| {
            let version = env!("CARGO_PKG_VERSION");
            let record =
                format!("[v1]\n\"hoister 1.0.0 (path+file:///other)\" = []\n\"hoist {version} ({source})\" = []\n");
            std::fs::write(root.path().join(".crates.toml"), record).unwrap();
            let hint = hint(Some(&root.path().join("bin")), "linux/amd64", Path::new("/a state"));
            let start =
                "build it with `DOCKER_BUILDKIT=1 docker build --platform linux/amd64 --output '/a state' --file ";
            hint.strip_prefix(start).unwrap().replace(DOCKERFILE, "FILE")
        };
        assert_eq!(
            sources("git+https://token:secret@example.org/team/hoist?branch=next#1f"),
            "FILE 'https://example.org/team/hoist.git#1f'`"
        );
        assert_eq!(
            sources("git+ssh://git@example.org/hoist.git#1f"),
            "FILE 'ssh://git@example.org/hoist.git#1f'`"
        );
        assert_eq!(sources("path+file:///my%20clone"), "'/my clone/FILE' '/my clone'`");
        assert_eq!(sources("git+file:///clone#1f"), "/clone/FILE /clone`");
        let of_release = arguments("git+https://example.org/hoist#1f", Some("2e")).unwrap();
        assert!(of_release.ends_with("hoist.git#2e'"), "{of_release}");
        assert_eq!(arguments("git+", None), None);
    }
}
