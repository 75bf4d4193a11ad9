//! Chooses between BuildKit and the classic builder, and reports what the engine cannot do.

use hoist_compose::model::{Build, NamedContext};

use super::cache::Cache;
use super::context::is_remote;
use super::named_contexts;
use super::service_image::{BuildEvent, Report};
use crate::error::EngineError;
use crate::transport::connection::Engine;

/// What the BuildKit of an engine can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Generation {
    /// `DOCKER_BUILDKIT=0`.
    TurnedOff,
    Missing,
    /// Engines 19.03 and 20.10.
    Basic,
    /// Since engine 23: named contexts, `shm_size`, `ulimits` and folders of Git repositories.
    WithNamedContexts,
    /// Since engine 27.
    WithChecks,
    /// Since API 1.53, the engine serves gRPC next to its API, and `/grpc` is deprecated.
    WithHttp2,
}

impl Generation {
    /// Returns the generation for the newest API version of an engine, such as `1.41`.
    pub(super) fn of_api(version: &str) -> Generation {
        let numbers = version.split_once('.');
        match numbers.and_then(|(major, minor)| major.parse::<u32>().ok().zip(minor.parse::<u32>().ok())) {
            Some(version) if version >= (1, 53) => Generation::WithHttp2,
            Some(version) if version >= (1, 46) => Generation::WithChecks,
            Some(version) if version >= (1, 42) => Generation::WithNamedContexts,
            Some(version) if version >= (1, 40) => Generation::Basic,
            _ => Generation::Missing,
        }
    }
}

/// How an image is built.
#[derive(Debug)]
pub(super) struct Choice {
    pub(super) buildkit: bool,
    /// Whether the builder has named contexts. Otherwise Hoist changes the Dockerfile.
    pub(super) named_contexts: bool,
    /// The build without the settings that `warnings` mentions.
    pub(super) build: Build,
    warnings: Vec<String>,
}

/// What a build needs and the engine lacks, and a hint.
type Lack = (String, &'static str);

const NEWER_ENGINE: &str = "build on Docker Engine 23 or later, with BuildKit";

/// Chooses the builder and reports the warnings.
pub(super) async fn choose(
    engine: &Engine,
    image: &str,
    build: &Build,
    generation: Generation,
    report: Report<'_>,
) -> Result<Choice, EngineError> {
    // The call is slow, and few builds depend on its result.
    let depends_on_store = needs_containerd(build).is_some() || !build.cache_to.is_empty();
    let containerd = depends_on_store && engine.uses_containerd_store().await?;
    let mut choice = match decide(build, generation, containerd) {
        Ok(choice) => choice,
        Err((need, hint)) => return Err(refusal(engine, image, &need, hint).await),
    };
    if !choice.named_contexts {
        for name in named_contexts::unused(build) {
            choice.warnings.push(format!(
                "the additional context `{name}` has no effect: this builder needs its name literally after `FROM` or \
                 `from=`"
            ));
        }
    }
    if !choice.warnings.is_empty() {
        let engine = describe(engine).await;
        for warning in &choice.warnings {
            report(BuildEvent::Warning(format!("image `{image}`: {warning} ({engine})")));
        }
    }
    Ok(choice)
}

/// Returns the error for a build that needs something which this engine lacks.
pub(super) async fn refusal(engine: &Engine, image: &str, need: &str, hint: &'static str) -> EngineError {
    EngineError::BuildRefused {
        image: image.to_owned(),
        reason: format!("{need} ({})", describe(engine).await),
        hint,
    }
}

async fn describe(engine: &Engine) -> String {
    match engine.version().await {
        Ok(found) => format!("engine `{}` has version {}", engine.name, found.version),
        Err(_) => format!("engine `{}`", engine.name),
    }
}

fn decide(build: &Build, generation: Generation, containerd: bool) -> Result<Choice, Lack> {
    let mut warnings = Vec::new();
    let classic = reason_for_classic(build, generation);
    if let Some((reason, hint)) = &classic {
        if let Some(setting) = needs_buildkit(build) {
            return Err((format!("{setting} needs BuildKit, but {reason}"), hint));
        }
        if generation != Generation::TurnedOff {
            warnings.push(format!(
                "using the classic builder, which has no `RUN --mount`, because {reason}"
            ));
        }
    }
    if let Some(setting) = needs_containerd(build).filter(|_| !containerd) {
        return Err((
            format!("{setting} needs an engine with the containerd image store"),
            "remove the setting, or build on Docker Engine 25 or later with the feature `containerd-snapshotter`",
        ));
    }
    let buildkit = classic.is_none();
    let named_contexts = buildkit && generation >= Generation::WithNamedContexts;
    let mut build = build.clone();
    let has_remote_dockerfile = is_remote(&build.context) && build.dockerfile_inline.is_none();
    if !named_contexts && has_remote_dockerfile && !build.additional_contexts.is_empty() {
        let need = "this builder supports `additional_contexts` only with a local Dockerfile";
        return Err((need.to_owned(), NEWER_ENGINE));
    }
    let mut contexts = build.additional_contexts.values();
    if build.pull && contexts.any(|context| named_contexts::to_copy(context, named_contexts).is_some()) {
        build.pull = false;
        warnings.push("`pull` has no effect: the builder would try to pull the additional contexts".to_owned());
    }
    // The specification demands that an unsupported cache does not prevent the build.
    let mut keep = |key: &str, text: &str| {
        let kind = Cache::parse(text).kind;
        let reason = match (kind.as_str(), key) {
            ("registry", "cache_from") => return true,
            _ if !buildkit => "it needs BuildKit",
            ("inline", _) => return true,
            _ if containerd || key == "cache_from" => return true,
            _ => "it needs the containerd image store; `type=inline` does not",
        };
        warnings.push(format!("`{key}` of type `{kind}` has no effect: {reason}"));
        false
    };
    build.cache_from.retain(|text| keep("cache_from", text));
    build.cache_to.retain(|text| keep("cache_to", text));
    Ok(Choice {
        buildkit,
        named_contexts,
        build,
        warnings,
    })
}

fn reason_for_classic(build: &Build, generation: Generation) -> Option<Lack> {
    let is_basic = generation == Generation::Basic;
    let too_old = |setting: &str| Some((format!("the BuildKit of this engine has no {setting}"), NEWER_ENGINE));
    let context = build.context.to_string_lossy();
    let fragment = context.split_once('#').filter(|_| is_remote(&build.context));
    let network = build.network.as_deref();
    match generation {
        Generation::TurnedOff => Some(("`DOCKER_BUILDKIT` turns it off".to_owned(), "unset `DOCKER_BUILDKIT`")),
        Generation::Missing => Some(("this engine has no BuildKit".to_owned(), NEWER_ENGINE)),
        _ if build.memory.is_some() => Some(("BuildKit cannot limit memory".to_owned(), "omit `--memory`")),
        _ if !matches!(network, None | Some("" | "default" | "bridge" | "host" | "none")) => Some((
            "BuildKit cannot use a named network".to_owned(),
            "set `build.network` to `host` or `none`, or remove it",
        )),
        _ if is_basic && build.shm_size.is_some() => too_old("`shm_size`"),
        _ if is_basic && !build.ulimits.is_empty() => too_old("`ulimits`"),
        _ if is_basic && fragment.is_some_and(|(_, fragment)| fragment.contains(':')) => {
            too_old("contexts in a folder of a Git repository")
        }
        _ => None,
    }
}

fn needs_buildkit(build: &Build) -> Option<&'static str> {
    let is_remote_files = |context: &NamedContext| matches!(context, NamedContext::Files(source) if is_remote(source));
    first(&[
        (!build.secrets.is_empty(), "`secrets`"),
        (!build.ssh.is_empty(), "`ssh`"),
        (!build.no_cache_filter.is_empty(), "`no_cache_filter`"),
        (
            // The classic builder allows the network of the host anyway.
            build.entitlements.iter().any(|name| name != "network.host"),
            "`entitlements` or `privileged`",
        ),
        (
            is_remote(&build.context) && build.dockerfile_inline.is_some(),
            "`dockerfile_inline` with a remote context",
        ),
        (
            build.additional_contexts.values().any(is_remote_files),
            "a URL in `additional_contexts`",
        ),
    ])
    .or(needs_containerd(build))
}

fn needs_containerd(build: &Build) -> Option<&'static str> {
    let is_layout = |context: &NamedContext| matches!(context, NamedContext::Layout(_));
    first(&[
        (build.platforms.len() > 1, "a build for several `platforms`"),
        (build.provenance.is_some(), "`provenance`"),
        (build.sbom.is_some(), "`sbom`"),
        (build.additional_contexts.values().any(is_layout), "`oci-layout://`"),
    ])
}

fn first(settings: &[(bool, &'static str)]) -> Option<&'static str> {
    settings.iter().find(|(is_set, _)| *is_set).map(|(_, name)| *name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_buildkit_leaves_shm_size_to_the_classic_builder() {
        let mut build = Build {
            shm_size: Some(1),
            ..Build::default()
        };
        assert!(decide(&build, Generation::of_api("1.45"), false).unwrap().buildkit);
        let choice = decide(&build, Generation::of_api("1.41"), false).unwrap();
        assert!(!choice.buildkit && choice.warnings[0].contains("`shm_size`"));
        build.secrets.insert("token".to_owned(), "token".to_owned());
        let (need, _) = decide(&build, Generation::Basic, false).unwrap_err();
        assert!(need.contains("`secrets`") && need.contains("`shm_size`"), "{need}");
    }

    #[test]
    fn classic_builder_causes_a_warning_unless_it_was_asked_for() {
        let warnings = |generation| decide(&Build::default(), generation, false).unwrap().warnings.len();
        assert_eq!(warnings(Generation::of_api("")), 1);
        assert_eq!(warnings(Generation::TurnedOff), 0);
    }

    #[test]
    fn attestations_need_the_containerd_store() {
        let build = Build {
            provenance: Some(String::new()),
            ..Build::default()
        };
        assert!(decide(&build, Generation::WithChecks, true).is_ok());
        assert!(decide(&build, Generation::WithChecks, false).is_err());
        assert!(decide(&build, Generation::TurnedOff, true).is_err());
    }

    #[test]
    fn unsupported_caches_are_left_out_with_a_warning() {
        let build = Build {
            cache_to: ["type=inline", "shop:cache", "type=local,dest=x"]
                .map(String::from)
                .into(),
            ..Build::default()
        };
        for (generation, containerd, kept) in [
            (Generation::WithChecks, true, 3),
            (Generation::WithChecks, false, 1),
            (Generation::TurnedOff, true, 0),
        ] {
            let choice = decide(&build, generation, containerd).unwrap();
            assert_eq!(choice.build.cache_to, build.cache_to[..kept]);
            assert_eq!(choice.warnings.len(), 3 - kept);
        }
    }
}
