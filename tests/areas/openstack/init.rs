//! Tests that `init --openstack` and `up` lead from a Dockerfile to a page.

use crate::shared::lab::page;
use crate::shared::lab::{Lab, name_server};

const DOCKERFILE: &str = "FROM busybox
EXPOSE 8000
CMD echo Hello >/tmp/index.html; trap 'exit 0' TERM; httpd -f -p 8000 -h /tmp & wait
";

#[test]
fn init_and_up_serve_a_page_from_the_cloud() {
    let mut lab = Lab::new();
    lab.set("COMPOSE_PROJECT_NAME", "t-cloud-init");
    let cleanup = hoist_test_support::Cleanup::default();
    cleanup.image("t-cloud-init-web");
    lab.write_file("project/Dockerfile", DOCKERFILE);
    // The lab gives servers no resolver by default, so `init` must find it in a subnet.
    let resolver = name_server();
    lab.cloud.typed(&format!(
        "network create office\n\
         subnet create --network office --subnet-range 10.77.0.0/24 --dns-nameserver {resolver} office\n"
    ));

    let chosen = [
        "Image: debian",
        "Flavor: m1.small",
        "network: public",
        resolver.as_str(),
    ];
    lab.says(&["init", "--openstack", "lab"], &chosen);
    lab.succeed(&["up"]);

    let [addresses] = lab.cloud.ask_all(["floating ip list"]);
    assert_eq!(page(addresses[0]["Floating IP Address"].as_str().unwrap()), "Hello\n");

    // A pipeline needs the login to the cloud, but no record and no SSH key of this machine.
    let secret = lab.hoist(&["ci", "create", "github"]).succeeds().stdout.clone();
    lab.set("HOIST_CREDENTIALS", &secret);
    let (keys, aside) = (lab.home().join(".ssh"), lab.home().join("aside"));
    std::fs::rename(&keys, &aside).unwrap();
    lab.says(&["up"], &["nothing to change"]);
    lab.succeed(&["hosts", "ssh", "site-1", "true"]);
    std::fs::rename(aside, keys).unwrap();
    lab.unset("HOIST_CREDENTIALS");
    lab.cloud.openstack(&["network", "delete", "office"]);
    lab.remove_all();
}
