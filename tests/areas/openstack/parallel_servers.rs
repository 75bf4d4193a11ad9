//! Tests the creation of several servers at the same time, next to resources of other users. `down`
//! removes only resources of the pool.

use std::time::{Duration, Instant};

use crate::shared::cloud::{count, names};
use crate::shared::lab::{Lab, STOPS_AT_DOCKER};

#[test]
fn parallel_servers_leave_other_resources_unchanged() {
    let lab = Lab::with(&format!(
        "x-hosts: {{web: {{count: 3, openstack: {{server_group: soft-anti-affinity}}}}}}\n{STOPS_AT_DOCKER}\n\
         services: {{page: {{image: registry.invalid/page}}}}\n"
    ));
    let cloud = &lab.cloud;
    // Another user of the same OpenStack project has resources with the names that Hoist uses.
    cloud.typed(
        "network create app
        subnet create --network app --subnet-range 10.77.0.0/24 app
        router create trial
        security group create hoist-trial
        floating ip create public
        port create --network app trial-web-1
        server create --image debian-12 --flavor m1.tiny --network app --wait trial-web-1\n",
    );
    let others = cloud.inventory();
    assert_eq!(
        [
            count(&others, "servers"),
            count(&others, "ports"),
            count(&others, "routers")
        ],
        [1, 2, 1]
    );

    let hold = cloud.hold();
    let mut running = lab.begin(&["up"]);
    let began = Instant::now();
    // No build ends yet. If Hoist created one server after another, there would be only one new
    // server.
    while count(&cloud.inventory(), "servers") < 4 {
        assert!(began.elapsed() < Duration::from_secs(100), "{:#}", cloud.inventory());
        assert!(running.is_running(), "{:#}", cloud.inventory());
    }
    let building = cloud.ask(&["server", "list", "--status", "BUILD"]);
    assert_eq!(building.as_array().unwrap().len(), 3, "{building}");
    drop(hold);
    assert_ne!(running.wait().code, Some(0));
    let existing = cloud.inventory();
    assert_eq!(
        names(&existing, "servers"),
        ["trial-web-1", "trial-web-1", "trial-web-2", "trial-web-3"]
    );
    assert_eq!(names(&existing, "server_groups"), ["hoist-trial-web"]);
    let groups = cloud.ask(&["server", "group", "list", "--long"]);
    assert_eq!(groups[0]["Members"].to_string().matches('-').count(), 3 * 4, "{groups}");
    assert_eq!(
        count(&existing, "networks"),
        2,
        "the network of another user must not be used: {existing:#}"
    );

    // A second run creates no duplicates. It makes at most 11 API calls for all three hosts.
    let calls = cloud.watch();
    lab.up_to_docker();
    let asked = calls.of_hoist();
    assert!(asked.len() <= 11, "{} calls: {asked:#?}", asked.len());
    assert_eq!(cloud.inventory(), existing);

    lab.succeed(&["down", "--hosts"]);
    assert_eq!(cloud.inventory(), others, "only the resources of the pool are removed");
}
