//! Keeps the records of routes in Designate.

use std::collections::BTreeSet;

use crate::shared::lab::Lab;
use crate::shared::load::SLOW_PAGE;

/// Returns lines such as `NAME. TYPE VALUE`.
fn records(lab: &Lab, zone: &str) -> BTreeSet<String> {
    let (sets, mut all) = (
        lab.cloud.ask(&["recordset", "list", &format!("{zone}.")]),
        BTreeSet::new(),
    );
    for set in sets.as_array().unwrap().iter().filter(|set| set["type"] != "SOA") {
        let [name, kind, values] = ["name", "type", "records"].map(|key| set[key].as_str().unwrap());
        all.extend(values.lines().map(|value| format!("{name} {kind} {value}")));
    }
    all
}

#[test]
fn commands_keep_the_records_in_designate() {
    let zone = &format!("shop{}.test", fastrand::u32(..));
    let lab = Lab::with(&format!(
        "x-hosts: {{web: {{count: 2, openstack: {{}}}}}}\nx-pool: {{dns: [{{zone: {zone}, provider: designate}}]}}{SLOW_PAGE}"
    ));
    lab.edit(
        "{port: 8000}",
        &format!("{{port: 8000, host: [{zone}, '*.{zone}', old.{zone}]}}"),
    );
    lab.cloud.start_optional("LAB_DESIGNATE");
    lab.hoist(&["up"]).fails(27, &["Designate has no zone"]);
    lab.cloud.typed(&format!(
        "zone create --email admin@{zone} {zone}.\nrecordset create {zone}. old --type A --record 10.9.9.9\n"
    ));
    let before = records(&lab, zone);
    lab.cloud.faults(&["designate POST /recordsets 502 after"]);
    lab.hoist(&["up"]).fails(27, &[&format!("`old.{zone}. A 10.9.9.9`")]);
    assert_eq!(lab.cloud.faults_left(), "");
    let all = records(&lab, zone);
    for own in lab.cloud.inventory()["floating_ips"].as_array().unwrap() {
        let record = format!("{zone}. A {}", own["floating_ip_address"].as_str().unwrap());
        assert!(all.contains(&record) && all.contains(&format!("*.{record}")), "{all:?}");
    }
    let marks = Vec::from_iter(all.iter().filter_map(|own| Some(own.split_once(" TXT ")?.0)));
    assert_eq!(marks, [format!("_hoist.{zone}."), format!("_wildcard._hoist.{zone}.")]);
    assert_eq!(all.len(), before.len() + 6, "{all:?}");
    lab.edit(&format!(", old.{zone}"), "");
    lab.succeed(&["up"]);
    lab.succeed(&["plan", "--exit-code"]);

    let sets = lab.cloud.ask(&["recordset", "list", &format!("{zone}.")]);
    let is_wildcard = |set: &&serde_json::Value| set["name"] == format!("*.{zone}.");
    let id = sets.as_array().unwrap().iter().find(is_wildcard).unwrap()["id"].as_str();
    lab.cloud
        .openstack(&["recordset", "delete", &format!("{zone}."), id.unwrap()]);
    lab.says(&["plan"], &["DNS record", &format!("*.{zone}")]);
    lab.says(&["up"], &[&format!("DNS record `*.{zone}`"), "1 change"]);
    assert_eq!(records(&lab, zone), all);

    lab.says(&["hosts", "drain", "web-2"], &["has left DNS"]);
    assert_eq!(records(&lab, zone).len(), before.len() + 4);
    lab.succeed(&["hosts", "activate", "web-2"]);
    assert_eq!(records(&lab, zone), all);
    lab.remove_all();
    assert_eq!(records(&lab, zone), before);
}
