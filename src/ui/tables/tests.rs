//! Tests the layout of tables, and the output of `hosts ls`.

use super::*;

fn plain(text: &str) -> String {
    anstream::adapter::strip_str(text).to_string()
}

fn some_hosts() -> Vec<HostStatus> {
    let host = |name: &str, role: &str, state: &str| HostStatus {
        name: name.to_owned(),
        group: "lab".to_owned(),
        provider: "local".to_owned(),
        address: "172.20.0.2".to_owned(),
        role: role.to_owned(),
        state: state.to_owned(),
        engine_version: "20.10.24".to_owned(),
        labels: vec!["tier=web".to_owned(), "disk=ssd".to_owned()],
        replicas: 4,
    };
    vec![
        host("lab-1", "manager (leader)", "ready"),
        host("lab-2", "", "not joined"),
    ]
}

#[test]
fn hosts_are_rendered_as_table_json_and_names() {
    insta::assert_snapshot!(plain(&hosts(&some_hosts())), @"
    NAME    GROUP   PROVIDER   ADDRESS      ROLE               STATE        ENGINE     REPLICAS   LABELS
    lab-1   lab     local      172.20.0.2   manager (leader)   ready        20.10.24   4          tier=web,disk=ssd
    lab-2   lab     local      172.20.0.2                      not joined   20.10.24   4          tier=web,disk=ssd
    ");
    insta::assert_snapshot!(hosts_json(&some_hosts()[..1]), @r#"
    [
      {"name":"lab-1","group":"lab","provider":"local","address":"172.20.0.2","role":"manager (leader)","state":"ready","engine_version":"20.10.24","labels":["tier=web","disk=ssd"],"replicas":4}
    ]
    "#);
    assert_eq!(host_names(&some_hosts()), "lab-1\nlab-2\n");
}

#[test]
fn narrow_table_drops_then_wraps_then_cuts() {
    let render = |width| {
        let mut table = TERMINAL_WIDTH.sync_scope(width, || Table::new(["NAME", "AGE", "ADVICE"]).dropping(&["AGE"]));
        table.row(["a-name-of-20-letters", "1 day", "it is down: run `hoist logs web`"].map(str::to_owned));
        table.render()
    };
    assert_eq!(render(None), render(Some(63)));
    insta::assert_snapshot!([61, 60, 40, 32].map(|width| render(Some(width))).concat(), @"
    NAME                  AGE    ADVICE
    a-name-of-20-letters  1 day  it is down: run `hoist logs web`
    NAME                  ADVICE
    a-name-of-20-letters  it is down: run `hoist logs web`
    NAME                  ADVICE
    a-name-of-20-letters  it is down: run
                          `hoist logs web`
    NAME            ADVICE
    a-name-of-20-…  it is down: run
                    `hoist logs web`
    ");
}
