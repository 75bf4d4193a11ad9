use super::attributes::{Attributes, FieldRule, content, entries, items, named_items, pairs, set, value};
use super::shown::FieldUnit;
use super::{Consequence, Difference, Reason};
use serde_json::{Value, json};

const RULES: &[FieldRule] = &[
    value("Command", "command"),
    value("Grace", "stop_grace_period").unit(FieldUnit::Seconds).or(&["10"]),
    value("Hostname", "hostname").assigned(),
    value("Memory", "deploy.resources.limits.memory|mem_limit").unit(FieldUnit::Bytes),
    set("Capabilities", "cap_add"),
    pairs("Env", "environment"),
    entries("Labels", "deploy.labels").with(Consequence::ChangedInPlace),
    items(
        "Mounts",
        "volumes",
        key,
        &[value("Key", "target"), value("Source", "source")],
    ),
    named_items(
        "Networks",
        "networks",
        key,
        &[value("Key", "name"), set("Aliases", "aliases")],
    ),
    items("Configs", "configs", key, &[value("Key", "target"), content("Name")]),
];

fn key(item: &Value) -> String {
    item["Key"].as_str().unwrap().to_owned()
}

fn differences(old: &Value, new: &Value) -> Vec<Difference> {
    let read = |object| Attributes::of(object, RULES, Consequence::ReplicasReplaced);
    read(old).differences_to(&read(new), &|name| name == "mem_limit")
}

fn texts(old: &Value, new: &Value) -> Vec<String> {
    differences(old, new).iter().map(ToString::to_string).collect()
}

#[test]
fn equal_definitions_in_other_syntax_have_no_difference() {
    let old = json!({
        "Command": [], "Grace": 10, "Hostname": "4f2a", "Capabilities": ["B", "A"], "Env": ["B=2", "A=1"], "Other": {"A": 0},
    });
    let new = json!({"Command": null, "Capabilities": ["A", "B"], "Env": ["A=1", "B=2"]});
    assert_eq!(texts(&old, &new), [""; 0]);
}

#[test]
fn each_difference_names_its_attribute() {
    let old = json!({
        "Command": ["a"], "Grace": 20, "Memory": 1024, "Env": ["A=1", "GONE=1", "EMPTY"], "Labels": {"a": "1"},
        "Mounts": [{"Key": "/a", "Source": "one"}, {"Key": "/b", "Source": "two"}],
        "Networks": [{"Key": "back", "Aliases": ["b"]}],
        "Configs": [{"Key": "/etc/a", "Name": "shop_a_0123456789ab"}],
    });
    let new = json!({
        "Command": ["a", "b"], "Memory": 2048, "Env": ["A=2", "EMPTY="], "Labels": {"a": ""},
        "Mounts": [{"Key": "/a", "Source": "other"}, {"Key": "/c", "Source": "two"}],
        "Networks": [{"Key": "back", "Aliases": ["a", "b"]}, {"Key": "front"}],
        "Configs": [{"Key": "/etc/a", "Name": "shop_a_ba9876543210"}],
        "Unknown": {"Field": true},
    });
    assert_eq!(
        texts(&old, &new),
        [
            "Unknown.Field: (not set) → true",
            "command: [a] → [a, b]",
            "configs[/etc/a].content: changed",
            "deploy.labels.a: 1 → \"\"",
            "mem_limit: 1k → 2k",
            "environment.A: 1 → 2",
            "environment.EMPTY: (not set) → \"\"",
            "environment.GONE: 1 → (not set)",
            "networks.back.aliases: [b] → [a, b]",
            "networks.front: added",
            "stop_grace_period: 20s → (not set)",
            "volumes[/a].source: one → other",
            "volumes[/b]: removed",
            "volumes[/c]: added",
        ]
    );
}

#[test]
fn consequence_is_that_of_the_attribute() {
    let found = differences(&json!({"Labels": {"a": "1"}}), &json!({"Command": ["a"]}));
    let consequences: Vec<Consequence> = found.iter().map(|difference| difference.consequence).collect();
    assert_eq!(
        consequences,
        [Consequence::ReplicasReplaced, Consequence::ChangedInPlace]
    );
}

#[test]
fn reason_contains_one_difference_or_counts_them() {
    let one = differences(&json!({}), &json!({"Command": ["a"]}));
    assert_eq!(Reason::from(one).text, "command: (not set) → [a]");
    let two = differences(&json!({}), &json!({"Command": ["a"], "Grace": 5}));
    assert_eq!(Reason::from(two).text, "2 attributes changed");
}

#[test]
fn secret_values_are_not_shown() {
    let found = texts(
        &json!({"Env": ["DB_PASSWORD=one"]}),
        &json!({"Env": ["DB_PASSWORD=two"]}),
    );
    assert_eq!(found, ["environment.DB_PASSWORD: changed"]);
}

#[test]
fn ignored_attribute_differs_if_the_engine_has_another_value() {
    let mut found = differences(&json!({"Grace": 1}), &json!({"Grace": 2, "Command": ["a"]}));
    super::without_ignored(&mut found, &["command", "stop_grace_period"].map(String::from));
    assert_eq!(Reason::from(found).text, "stop_grace_period: 1s → 2s");
}
