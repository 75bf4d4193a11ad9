//! Tests failures of single API calls. Hoist neither creates duplicates nor leaves resources
//! behind.

use crate::shared::cloud::{assert_tagged, count, names};
use crate::shared::lab::{Lab, POOL, STOPS_AT_DOCKER};

#[test]
fn api_faults_create_no_duplicate_resources() {
    let lab = Lab::with(&format!(
        "x-hosts: {{web: {{openstack: {{}}}}}}\n{STOPS_AT_DOCKER}\nservices: {{page: {{image: registry.invalid/page}}}}\n"
    ));
    let cloud = &lab.cloud;
    let calls = cloud.watch();
    cloud.faults(&[
        "keystone POST /auth/tokens 503 before",
        "neutron POST /networks 502 after",
        "neutron POST /subnets drop after",
        "neutron POST /routers 500 before",
        "neutron POST /security-groups 429 before",
        "neutron POST /security-group-rules 504 after",
        "neutron POST /ports 504 after",
        "neutron POST /ports 409 after",
        "neutron POST /floatingips drop after",
        "neutron PUT /add_router_interface drop after",
        "nova POST /servers 502 after",
        "nova POST /os-keypairs drop after",
        "nova GET /servers/detail 401 before",
        "neutron GET /networks drop before",
    ]);
    let messages = lab.up_to_docker();
    let existing = cloud.inventory();
    assert_eq!(cloud.faults_left(), "", "not all faults were triggered: {messages}");
    assert_tagged(&existing, POOL);
    assert_eq!(names(&existing, "servers"), ["trial-web-1"], "{messages}");
    assert_eq!(names(&existing, "ports"), ["trial-router", "trial-web-1"], "{messages}");
    let once = [
        "networks",
        "subnets",
        "routers",
        "floating_ips",
        "security_groups",
        "keypairs",
    ];
    for kind in once {
        assert_eq!(count(&existing, kind), 1, "{kind}: {messages}");
    }
    assert_eq!(
        existing["security_groups"][0]["rules"].as_array().unwrap().len(),
        6,
        "{existing:#}"
    );
    // After a lost response, Hoist lists the resource and does not request it again. It repeats
    // requests that were rejected temporarily.
    let asked = calls.of_hoist();
    let times = |call: &str| asked.iter().filter(|asked| asked.starts_with(call)).count();
    assert_eq!(times("neutron POST /v2.0/networks?"), 1, "{asked:#?}");
    assert_eq!(times("nova POST /v2.1/servers?"), 1, "{asked:#?}");
    assert_eq!(times("neutron POST /v2.0/security-groups?"), 2, "{asked:#?}");
    assert!(
        times("keystone POST /v3/auth/tokens?") >= 3,
        "a new token after each refusal: {asked:#?}"
    );

    cloud.faults(&[
        "nova DELETE /servers drop after",
        "neutron DELETE /ports 503 before",
        "neutron DELETE /routers 409 before",
        "neutron DELETE /networks drop after",
        "neutron PUT /remove_router_interface drop after",
        "neutron DELETE /security-groups 429 before",
    ]);
    lab.remove_all();
    assert_eq!(cloud.faults_left(), "");
}

#[test]
fn persistent_api_failure_is_reported_with_hint() {
    let lab = Lab::with(&format!(
        "x-hosts: {{web: {{openstack: {{}}}}}}\n{STOPS_AT_DOCKER}\nservices: {{page: {{image: registry.invalid/page}}}}\n"
    ));
    let cloud = &lab.cloud;
    cloud.faults(&["neutron POST /routers 503 before"; 6]);
    let messages = lab.hoist(&["up"]).output();
    assert!(
        messages.contains("error: cannot create router `trial`: no answer from the cloud: 503"),
        "{messages}"
    );
    assert!(messages.contains("hint: run the same command again"), "{messages}");
    let existing = cloud.inventory();
    assert_tagged(&existing, POOL);
    assert_eq!([count(&existing, "networks"), count(&existing, "routers")], [1, 0]);
    lab.remove_all();
}

/// Without its tag, a server is missing in Hoist's list, as the servers of a cell that is down are.
#[test]
fn server_that_the_list_lacks_keeps_its_port_and_address() {
    let lab = Lab::with(&format!(
        "x-hosts: {{web: {{openstack: {{}}}}}}\n{STOPS_AT_DOCKER}\nservices: {{page: {{image: registry.invalid/page}}}}\n"
    ));
    lab.up_to_docker();
    let before = lab.cloud.inventory();
    let tag = &format!("hoist-pool={POOL}");
    let change_tag = |verb| {
        lab.cloud.openstack(&[
            "--os-compute-api-version",
            "2.26",
            "server",
            verb,
            "--tag",
            tag,
            "trial-web-1",
        ])
    };
    change_tag("unset");
    let unchecked = "cannot check what would be deleted on host `web-1`";
    lab.hoist(&["down", "-v", "--hosts"]).fails(15, &[unchecked, "--force"]);
    lab.hoist(&["up"])
        .fails(27, &["cannot tell whether host `web-1` exists", tag]);
    let after = lab.cloud.inventory();
    for kind in ["servers", "ports", "floating_ips"] {
        assert_eq!(count(&after, kind), count(&before, kind), "{kind}");
    }
    change_tag("set");
    lab.remove_all();
}
