//! Tests the errors in keys for clouds that need no cloud to be found.

use hoist_test_support::Project;

#[test]
fn contradictions_are_errors_of_the_file() {
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "cloud-keys");
    for (settings, volume, message) in [
        ("bastion: true", "", "with `bastion`, the Docker API goes through SSH"),
        ("bastion: 'door:x'", "", "invalid `bastion`"),
        ("availability_zone: [a, b]", "", "which the group `web` sets too"),
        ("floating_ip: {keep: true}", "", "needs `network`"),
        (
            "floating_ip: {network: public, addresses: [www]}",
            "",
            "must be an IP address",
        ),
        ("", "driver_opts: {size: 20G}", "a whole number of GiB"),
        ("", "driver_opts: {sise: 20}", "has no option `sise`"),
        ("", "name: a b", "cannot be the name of a Cinder volume"),
    ] {
        project.compose(&format!(
            "x-pool: {{docker: {{api: tls}}}}\n\
             x-hosts: {{web: {{labels: {{zone: z}}, openstack: {{image: i, flavor: f, {settings}}}}}}}\n\
             services: {{db: {{image: busybox, volumes: ['data:/data']}}}}\n\
             volumes: {{data: {{driver: cinder, {volume}}}}}\n"
        ));
        let result = project.run(&["config"]);
        assert!(
            result.code != Some(0) && result.stderr.contains(message),
            "{message}: {result}"
        );
    }
}
