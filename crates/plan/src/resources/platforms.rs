//! Converts the names of processors to the platforms of images.

use hoist_compose::{Project, Service};
use hoist_engine::observation::ObservedNode;

/// Returns the platforms of images that a machine runs without an emulator, its own first. Empty if
/// the processor is unknown. `machine` is the output of `uname -m`.
pub fn runnable(operating_system: &str, machine: &str) -> Vec<String> {
    let architectures: &[&str] = match machine {
        "x86_64" => &["amd64", "x86_64", "386"],
        "i386" | "i686" => &["386"],
        "aarch64" => &["arm64", "aarch64", "arm"],
        "armv6l" | "armv7l" => &["arm"],
        "ppc64le" => &["ppc64le"],
        "riscv64" => &["riscv64"],
        "s390x" => &["s390x"],
        _ => &[],
    };
    let platforms = architectures.iter().map(|name| format!("{operating_system}/{name}"));
    platforms.collect()
}

/// Returns the platform of a machine, such as `linux/amd64`.
pub fn own(operating_system: &str, machine: &str) -> String {
    let known = runnable(operating_system, machine).into_iter().next();
    known.unwrap_or_else(|| format!("{operating_system}/{machine}"))
}

/// Returns the platform of a host.
pub fn of_node(node: &ObservedNode) -> String {
    own(&node.operating_system, &node.architecture)
}

/// Returns the platform for which a service's image is pulled and its containers are created.
/// `DOCKER_DEFAULT_PLATFORM` does not count on a pool, whose operators may differ in it.
#[doc(hidden)]
pub fn of_service<'a>(project: &'a Project, service: &'a Service) -> Option<&'a str> {
    let default = project.default_platform.as_ref().filter(|_| project.hosts.is_empty());
    service.platform.as_ref().or(default).map(String::as_str)
}

/// Returns a platform of a Compose file as images report it: `linux/arm64` for `linux/arm64/v8` and
/// for `aarch64`.
pub fn without_variant(platform: &str) -> String {
    let mut parts = platform.split('/');
    match (parts.next().unwrap_or_default(), parts.next()) {
        (operating_system, Some(architecture)) => own(operating_system, architecture),
        (architecture, None) => own("linux", architecture),
    }
}

/// Returns whether the hosts have several platforms.
pub fn are_mixed(nodes: &[ObservedNode]) -> bool {
    nodes.windows(2).any(|pair| of_node(&pair[0]) != of_node(&pair[1]))
}
