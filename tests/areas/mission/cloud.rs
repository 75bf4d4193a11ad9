//! Takes one server from an empty cloud to a page and back. `make test` runs this.

use hoist_test_support::assert_chosen_engine;

use crate::shared::lab::Lab;
use crate::shared::lab::page;

const COMPOSE: &str = "
x-hosts: {web: {openstack: {}}}
services:
  web:
    image: busybox
    init: true
    command: [sh, -c, 'echo from the cloud >/tmp/index.html; exec httpd -f -p 8000 -h /tmp']
    ports: [{target: 8000, published: 80, mode: host}]
";

#[test]
fn one_server_goes_from_an_empty_cloud_to_a_page_and_back() {
    let lab = Lab::with(COMPOSE);
    lab.succeed(&["up"]);

    let [servers, addresses] = lab.cloud.ask_all(["server list", "floating ip list"]);
    assert_eq!(servers.as_array().unwrap().len(), 1, "{servers}");
    let address = addresses[0]["Floating IP Address"].as_str().unwrap();
    assert_eq!(page(address), "from the cloud\n");
    assert_chosen_engine(&lab.hoist(&["hosts", "ls"]).succeeds().stdout);

    lab.remove_all();
}
