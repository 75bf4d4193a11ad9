//! Converts the settings of a build to a request for BuildKit's Dockerfile frontend.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};

use bollard_buildkit_proto::moby::buildkit::v1::{
    CacheOptions, CacheOptionsEntry, Exporter, ListWorkersRequest, ListWorkersResponse, SolveRequest,
};
use hoist_compose::model::{Build, NamedContext};
use serde_json::json;

use super::session::Session;
use super::stores::Stores;
use super::{Control, Job, folders};
use crate::build::cache::Cache;
use crate::build::context::is_remote;
use crate::error::EngineError;

pub(super) const FRONTEND: &str = "dockerfile.v0";
/// Stores the image in the engine, with both image stores.
const EXPORTER: &str = "moby";
const HOST_GATEWAY: &str = "host-gateway";

pub(super) type Options = HashMap<String, String>;

/// Returns the request that builds and tags the image. The build has the id of its session.
pub(super) fn solve(job: Job<'_>, session: &Session, options: Options) -> SolveRequest {
    let build = job.build;
    let names: Vec<&str> = [job.image]
        .into_iter()
        .chain(build.tags.iter().map(String::as_str))
        .collect();
    let export = Options::from([("name".to_owned(), names.join(","))]);
    let caches = |caches: &[Cache]| {
        let entry = |cache: &Cache| CacheOptionsEntry {
            r#type: cache.kind.clone(),
            attrs: cache.attributes.clone(),
        };
        caches.iter().map(entry).collect()
    };
    let mut entitlements = build.entitlements.clone();
    if build.network.as_deref() == Some("host") {
        entitlements.push("network.host".to_owned());
    }
    SolveRequest {
        r#ref: session.id.clone(),
        session: session.id.clone(),
        frontend: FRONTEND.to_owned(),
        frontend_attrs: options,
        // Engines before 26 know only these two fields.
        exporter_deprecated: EXPORTER.to_owned(),
        exporter_attrs_deprecated: export.clone(),
        exporters: vec![Exporter {
            r#type: EXPORTER.to_owned(),
            attrs: export,
        }],
        cache: Some(CacheOptions {
            imports: caches(&session.stores.cache_from),
            exports: caches(&session.stores.cache_to),
            ..CacheOptions::default()
        }),
        entitlements,
        ..SolveRequest::default()
    }
}

impl Job<'_> {
    /// Returns the options of the frontend.
    pub(super) async fn frontend_options(self, control: &Control, stores: &Stores) -> Result<Options, EngineError> {
        let mut options = options(self.build, stores);
        if self.named_contexts {
            options.extend(named_contexts(self.build, stores));
        }
        let mut hosts = Vec::new();
        for (name, address) in &self.build.extra_hosts {
            hosts.push(match address.as_str() {
                HOST_GATEWAY => format!("{name}={}", self.host_gateway(control).await?),
                address => format!("{name}={}", address.trim_matches(['[', ']'])),
            });
        }
        if !hosts.is_empty() {
            options.insert("add-hosts".to_owned(), hosts.join(","));
        }
        Ok(options)
    }

    /// Returns the address for `host-gateway`, which BuildKit leaves to its client.
    async fn host_gateway(self, control: &Control) -> Result<String, EngineError> {
        let listed = control.call(
            "/moby.buildkit.v1.Control/ListWorkers",
            tonic::Request::new(ListWorkersRequest::default()),
        );
        let workers: ListWorkersResponse = listed.await.map_err(|status| self.failure(status, Vec::new()))?;
        let label = "org.mobyproject.buildkit.worker.moby.host-gateway-ip";
        let mut labelled = workers.record.iter().filter_map(|worker| worker.labels.get(label));
        if let Some(address) = labelled.find(|address| address.parse::<IpAddr>().is_ok()) {
            return Ok(address.clone());
        }
        // Older engines lack the label. Their default is the address of the default bridge.
        let bridge = self.engine.docker.inspect_network("bridge", None).await;
        let bridge = bridge.map_err(self.engine.failed("inspect network `bridge`"))?;
        let ranges = bridge.ipam.and_then(|ipam| ipam.config).unwrap_or_default();
        // An engine that has just created the bridge reports only the subnet.
        let address = ranges.into_iter().find_map(|range| {
            let stated = range.gateway.filter(|address| !address.is_empty());
            stated.or_else(|| first_address(&range.subnet?))
        });
        address.ok_or_else(|| self.failed("the engine reports no address for `host-gateway`", Vec::new()))
    }
}

fn first_address(subnet: &str) -> Option<String> {
    let network: Ipv4Addr = subnet.split_once('/')?.0.parse().ok()?;
    Some(Ipv4Addr::from_bits(network.to_bits() | 1).to_string())
}

fn options(build: &Build, stores: &Stores) -> Options {
    let joined = |items: Vec<String>| (!items.is_empty()).then(|| items.join(","));
    let limits = build.ulimits.iter();
    let limits = limits.map(|(name, limit)| format!("{name}={}:{}", limit.soft, limit.hard));
    let imports: Vec<_> = (stores.cache_from.iter())
        .map(|cache| json!({"Type": cache.kind, "Attrs": cache.attributes}))
        .collect();
    let remote = is_remote(&build.context).then(|| build.context.to_string_lossy().into_owned());
    let is_inline = build.dockerfile_inline.is_some();
    let filename = match (&remote, &build.dockerfile) {
        (Some(_), Some(path)) => path.clone(),
        _ => folders::dockerfile_name(build),
    };
    // Without `local`, the containerd image store asks the registry for images that it has.
    let resolve_mode = if build.pull { "pull" } else { "local" };
    let uncached_stages = Some(build.no_cache_filter.join(",")).filter(|stages| !stages.is_empty());
    let network = build.network.clone();
    let settings = [
        ("filename", Some(filename)),
        ("dockerfilekey", is_inline.then(|| folders::DOCKERFILE.to_owned())),
        ("context", remote),
        ("target", build.target.clone()),
        ("no-cache", build.no_cache.then(String::new).or(uncached_stages)),
        ("image-resolve-mode", Some(resolve_mode.to_owned())),
        (
            "force-network-mode",
            network.filter(|name| name == "host" || name == "none"),
        ),
        ("shm-size", build.shm_size.map(|bytes| bytes.to_string())),
        ("ulimit", joined(limits.collect())),
        ("platform", joined(build.platforms.clone())),
        (
            "cache-imports",
            (!imports.is_empty()).then(|| json!(imports).to_string()),
        ),
        ("attest:provenance", build.provenance.clone()),
        ("attest:sbom", build.sbom.clone()),
    ];
    let settings = settings.map(|(key, value)| (key.to_owned(), value));
    let arguments = build.args.iter();
    let arguments = arguments.map(|(name, value)| (format!("build-arg:{name}"), value.clone()));
    let labels = build.labels.iter();
    let labels = labels.map(|(name, value)| (format!("label:{name}"), Some(value.clone())));
    let all = settings.into_iter().chain(arguments).chain(labels);
    all.filter_map(|(key, value)| Some((key, value?))).collect()
}

fn named_contexts(build: &Build, stores: &Stores) -> Options {
    let mut options = Options::new();
    for (index, (name, context)) in build.additional_contexts.iter().enumerate() {
        let source = match context {
            NamedContext::Service(image) | NamedContext::Image(image) => format!("docker-image://{image}"),
            NamedContext::Layout(_) => stores.contexts[name].clone(),
            NamedContext::Files(url) if is_remote(url) => url.to_string_lossy().into_owned(),
            NamedContext::Files(_) => format!("local:{}", folders::additional(index)),
        };
        // The frontend searches for the shortest spelling of a name.
        let short = name
            .trim_start_matches("docker.io/library/")
            .trim_start_matches("docker.io/");
        options.insert(format!("context:{}", short.trim_end_matches(":latest")), source);
        // An old frontend from `# syntax=` would otherwise ignore the contexts.
        let capability = "moby.buildkit.frontend.contexts+forward";
        options.insert("frontend.caps".to_owned(), capability.to_owned());
    }
    options
}
