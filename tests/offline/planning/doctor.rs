//! Tests the diagnosis of `hoist doctor` on a pool of three hosts that exists only as data.

mod pool;

use std::time::Duration;

use hoist::plan::diagnosis::examination::Examination;
use hoist::plan::diagnosis::probes::{Answer, ProbeKind};
use hoist::plan::diagnosis::{Confirmation, Cure, Finding, cure, diagnose};
use hoist_engine::labels;
use hoist_engine::observation::TaskState;
use hoist_engine::quorum::QuorumAnswer;
use pool::{NOW, answer, health, healthy, lose_datagrams, lose_pings, lose_segments, probed, state, with_records};

fn named(findings: &[Finding]) -> Vec<String> {
    let name = |one: &Finding| format!("{} {} {}", one.severity.as_str(), one.check.as_str(), one.subject);
    findings.iter().map(name).collect()
}

/// Asserts that this is the only finding, and returns it.
#[track_caller]
fn only(examined: &Examination, name: &str, cause: &str) -> Finding {
    let mut findings = diagnose(examined);
    assert_eq!(named(&findings), [name], "{findings:#?}");
    assert!(findings[0].cause.contains(cause), "{findings:#?}");
    findings.remove(0)
}

fn with_stale_address(host: &str, address: [u8; 4]) -> Examination {
    with_records(healthy(), |own, found| {
        found.extend((own == host).then_some(std::net::Ipv4Addr::from(address)))
    })
}

#[test]
fn healthy_pool_has_no_finding_and_one_examination() {
    let examined = healthy();
    // Six paths with four ports each.
    let is_of_path = |kind: &ProbeKind| matches!(kind, ProbeKind::Connect { .. } | ProbeKind::Datagrams { .. });
    assert_eq!(
        examined.probes.iter().filter(|probe| is_of_path(&probe.kind)).count(),
        24
    );
    assert_eq!(diagnose(&examined), []);
    assert_eq!(Confirmation::default().add(Vec::new()), None);
}

#[test]
fn lost_host_is_created_again_while_the_file_has_it() {
    let mut examined = healthy();
    let mut lost = state(&mut examined).nodes[2].clone();
    (lost.id, lost.ready) = ("former".into(), false);
    lost.labels.insert(labels::HOST.into(), "d".into());
    state(&mut examined).nodes.push(lost);
    let command = |examined: &Examination| {
        let mut findings = diagnose(examined).into_iter();
        findings.find(|finding| finding.subject == "d").unwrap().command
    };
    assert!(command(&examined).ends_with("docker node rm former"));
    examined.missing_hosts.push("d".into());
    assert_eq!(command(&examined), "hoist up");
}

#[test]
fn blocked_port_names_its_direction_and_hides_its_effects() {
    let mut examined = healthy();
    lose_datagrams(&mut examined, "b", |one| one.sender == 0 && one.port == 4789);
    lose_pings(&mut examined, |ends, _| ends.map(|end| &*end.host) == ["a", "b"]);
    let finding = only(&examined, "error port b", "port 4789/udp cannot be reached from a (");
    assert!(finding.command.ends_with("-s 192.0.2.1 -p udp --dport 4789 -j ACCEPT"));
}

#[test]
fn narrow_path_is_compared_with_the_mtu_of_the_network() {
    let narrow = |mut examined: Examination| {
        lose_datagrams(&mut examined, "c", |one| one.size > 1410);
        examined
    };
    only(
        &narrow(healthy()),
        "error mtu c",
        "1500 bytes from a, b do not arrive, but packets of 1400",
    );
    let mut examined = healthy();
    let option = ("com.docker.network.driver.mtu".to_owned(), "1400".to_owned());
    state(&mut examined).networks[0].definition.options = Some([option].into());
    assert_eq!(diagnose(&narrow(probed(examined))), []);
}

#[test]
fn overlay_that_loses_only_large_packets_is_named() {
    let mut examined = healthy();
    lose_pings(&mut examined, |_, full| full);
    only(&examined, "error mtu shop_default", "loses those of its full size");
}

#[test]
fn host_that_loses_only_tcp_gets_a_hint_at_its_card() {
    let mut examined = healthy();
    health(&mut examined, 1).interface = Some("ens192".to_owned());
    lose_segments(&mut examined, "b");
    let finding = only(&examined, "error overlay b", "exchange pings, but no TCP");
    assert_eq!(finding.command, "hoist hosts ssh b sudo ethtool -K ens192 tx off");
    // A network that loses all large packets has another cause.
    lose_pings(&mut examined, |_, full| full);
    only(&examined, "error mtu shop_default", "loses those of its full size");
}

#[test]
fn stale_address_on_one_host_is_cured_by_its_engine() {
    let finding = only(
        &with_stale_address("b", [10, 0, 1, 99]),
        "error dns b",
        "stale address 10.0.1.99",
    );
    assert_eq!(cure(&[finding]), Ok(Some(&Cure::RestartEngine("b".into()))));
    let everywhere = with_records(healthy(), |_, found| {
        found.extend([std::net::Ipv4Addr::new(10, 0, 1, 99)])
    });
    let findings = diagnose(&everywhere);
    assert_eq!((findings.len(), cure(&findings)), (3, Ok(None)));
}

#[test]
fn replica_that_no_host_resolves_is_cured_by_its_service() {
    let forget = |examined| with_records(examined, |_, found| found.retain(|address| address.octets()[3] != 2));
    let finding = only(&forget(healthy()), "error dns shop_web.2", "lacks 10.0.1.2");
    assert_eq!(finding.cure, Some(Cure::RestartService("web".into())));

    let mut with_data = forget(healthy());
    with_data.replicas[0].has_anonymous_volume = true;
    assert_eq!(only(&with_data, "error dns shop_web.2", "deletes the data").cure, None);

    let mut foreign = forget(healthy());
    foreign.replicas[1]
        .labels
        .insert(labels::PROJECT.into(), "x; reboot".into());
    let finding = only(&foreign, "error dns shop_web.2", "lacks");
    assert_eq!(
        (&*finding.command, finding.cure),
        ("hoist -p 'x; reboot' restart --no-deps web", None)
    );
}

#[test]
fn starting_and_stopping_replicas_may_be_in_dns_or_not() {
    for (now, desired) in [
        (TaskState::Starting, TaskState::Running),
        (TaskState::Running, TaskState::Shutdown),
    ] {
        let mut examined = healthy();
        let task = &mut state(&mut examined).tasks[0];
        (task.state, task.desired_state) = (now, desired);
        let examined = probed(examined);
        assert_eq!(diagnose(&examined), []);
        let listed = with_records(examined, |_, found| {
            found.extend([std::net::Ipv4Addr::new(10, 0, 1, 1)])
        });
        assert_eq!(diagnose(&listed), []);
    }
}

#[test]
fn lost_packets_are_traced_to_a_replica_or_to_a_host() {
    let mut examined = healthy();
    lose_pings(&mut examined, |ends, _| ends.iter().any(|end| end.name == "shop_web.5"));
    let finding = only(&examined, "error overlay shop_web.5", "at 10.0.1.5, on b");
    assert_eq!(finding.cure, Some(Cure::RestartService("web".into())));

    let mut examined = healthy();
    lose_pings(&mut examined, |[one, other], _| {
        (one.host == "c") != (other.host == "c")
    });
    let finding = only(&examined, "error overlay c", "those of a, b do not reach each other");
    assert_eq!(finding.cure, Some(Cure::RestartEngine("c".into())));

    let mut examined = healthy();
    lose_pings(&mut examined, |[one, other], _| {
        one.host != other.host && one.host != "c" && other.host != "c"
    });
    assert_eq!(only(&examined, "error overlay a", "either host").cure, None);
}

#[test]
fn lone_replica_is_not_blamed_for_the_host_of_its_peers() {
    let mut examined = healthy();
    // One replica stays on `a`, and two on `c`.
    state(&mut examined)
        .tasks
        .retain(|task| matches!(task.slot, Some(1 | 3 | 6)));
    let mut examined = probed(examined);
    lose_pings(&mut examined, |[one, other], _| one.host != other.host);
    assert_eq!(only(&examined, "error overlay a", "either host").cure, None);
}

#[test]
fn host_is_not_blamed_for_the_answers_of_a_detached_replica() {
    let mut examined = with_records(healthy(), |_, found| found.retain(|address| address.octets()[3] != 2));
    answer(&mut examined, |probe, answer| {
        if let (ProbeKind::Resolve { source: 1, .. }, Answer::Addresses { found, .. }) = (&probe.kind, answer) {
            found.clear();
        }
    });
    only(&examined, "error dns shop_web.2", "on all hosts");
}

#[test]
fn load_balancer_without_a_replica_is_named() {
    let mut examined = healthy();
    state(&mut examined).nodes[1]
        .labels
        .insert(labels::IPVS.into(), "true".into());
    let mut examined = probed(examined);
    assert_eq!(diagnose(&examined), []);
    answer(&mut examined, |probe, answer| {
        if let (ProbeKind::Backends { .. }, Answer::Addresses { found, .. }) = (&probe.kind, answer) {
            found.pop_first();
        }
    });
    only(
        &examined,
        "error virtual-ip b",
        "lacks the backend 10.0.1.1 (shop_web.1)",
    );
}

#[test]
fn clock_is_blamed_only_beyond_the_error_of_measurement() {
    let with_clocks = |clocks: [(f64, f64); 3]| {
        let mut examined = healthy();
        (0..3).for_each(|host| health(&mut examined, host).clock = Some(clocks[host]));
        examined
    };
    let (right, ahead) = ((-0.01, 0.01), (30.0, 30.1));
    assert_eq!(diagnose(&with_clocks([right, (-0.1, 12.0), (-9.0, 0.1)])), []);
    only(
        &with_clocks([right, ahead, right]),
        "warning clock b",
        "30 s ahead of that of this machine",
    );
    only(
        &with_clocks([ahead; 3]),
        "warning clock this machine",
        "30 s behind that of a",
    );
}

#[test]
fn wrong_date_explains_a_refused_certificate() {
    let mut examined = healthy();
    let refusal = "received fatal alert: CertificateExpired".to_owned();
    examined.hosts[1].answer = Some(QuorumAnswer::Silent(refusal.clone()));
    examined.hosts[1].containers = Err(refusal);
    only(&examined, "error certificate b", "TLS to the engine fails");
    health(&mut examined, 1).clock = Some((-200_000.1, -200_000.0));
    only(&examined, "error clock b", "200000 s behind");
}

#[test]
fn automatic_reboots_of_several_hosts_are_a_warning() {
    let mut examined = healthy();
    health(&mut examined, 0).reboots_by_itself = true;
    only(&examined, "note updates a", "reboots it without a drain;");
    health(&mut examined, 2).reboots_by_itself = true;
    let findings = diagnose(&examined);
    assert_eq!(named(&findings), ["warning updates a", "warning updates c"]);
    assert!(findings[0].cause.contains("at the same time as c;"), "{findings:#?}");
}

#[test]
fn disks_inodes_memory_and_certificates_have_limits() {
    let changed = |change: fn(&mut hoist::plan::diagnosis::examination::HostHealth)| {
        let mut examined = healthy();
        change(health(&mut examined, 0));
        examined
    };
    only(
        &changed(|host| host.file_systems[0].free_bytes = 0),
        "error disk a",
        "is full",
    );
    only(
        &changed(|host| host.file_systems[0].free_bytes = 5 << 30),
        "warning disk a",
        "almost full",
    );
    assert_eq!(diagnose(&changed(|host| host.file_systems[0].bytes = 10 << 40)), []);
    only(
        &changed(|host| host.file_systems[0].free_inodes = 9),
        "error inodes a",
        "9 of",
    );
    only(
        &changed(|host| host.memory = Some((8 << 30, 1 << 20))),
        "error memory a",
        "1 of 8192 MiB",
    );
    only(
        &changed(|host| host.engine_certificate = Some(NOW + 600)),
        "warning certificate a",
        "expires on",
    );
    only(
        &changed(|host| host.node_certificate = Some(NOW - 1)),
        "error certificate a",
        "node expired on",
    );
}

#[test]
fn checks_that_cannot_run_are_not_healthy() {
    let mut examined = healthy();
    examined.hosts[2].health = Err("no answer".into());
    only(&probed(examined), "unknown host c", "not checked: no answer");

    let mut examined = healthy();
    examined.hosts[2].arrivals = None;
    only(&examined, "unknown port c", "cannot record");

    let mut examined = healthy();
    examined.answers[0] = Answer::NotRun("no socket".into());
    only(&examined, "unknown port b", "no socket");

    let mut examined = healthy();
    examined.cluster = Some(Err("no answer".into()));
    only(&probed(examined), "unknown quorum pool", "not checked");
}

#[test]
fn lost_quorum_is_named_with_the_missing_hosts() {
    let mut examined = healthy();
    examined.cluster = None;
    examined.hosts[0].answer = Some(QuorumAnswer::NoLeader);
    for host in &mut examined.hosts[1..] {
        (host.running, host.answer) = (false, None);
        (host.containers, host.health) = (Err("stopped".into()), Err("stopped".into()));
    }
    let findings = diagnose(&probed(examined));
    assert_eq!(
        named(&findings),
        [
            "error host b",
            "error host c",
            "error quorum pool",
            "unknown quorum pool"
        ]
    );
    assert!(findings[2].cause.contains("without b, c"), "{findings:#?}");
}

#[test]
fn task_is_stuck_only_after_some_time() {
    let new_for = |seconds: f64| {
        let mut examined = healthy();
        let task = &mut state(&mut examined).tasks[0];
        (task.state, task.since) = (TaskState::New, task.since - seconds);
        probed(examined)
    };
    assert_eq!(diagnose(&new_for(5.0)), []);
    only(&new_for(90.0), "warning task shop_web", "no free address");
}

#[test]
fn leftover_of_a_move_counts_only_without_a_lock() {
    let mut examined = healthy();
    state(&mut examined).services[0]
        .labels
        .insert(labels::OFF_HOST.into(), String::new());
    only(&examined, "warning orphan shop_web", "interrupted move");
    state(&mut examined)
        .locks
        .push([(labels::LOCK.into(), "shop".into())].into());
    only(&examined, "note orphan shop", "has locked the project");
}

#[test]
fn route_without_a_listener_is_an_error_unless_up_runs() {
    let mut examined = healthy();
    let route = r#"[{"port":8000,"listen":80,"protocol":"http"}]"#;
    (state(&mut examined).services[0].labels).insert(labels::INGRESS.into(), route.into());
    let mut examined = probed(examined);
    answer(&mut examined, |probe, answer| {
        if matches!(probe.kind, ProbeKind::Published { .. }) {
            *answer = Answer::Failed("Connection refused".into());
        }
    });
    let finding = only(
        &examined,
        "error ingress shop_web",
        "port 80 does not serve it on a, b, c",
    );
    assert_eq!(finding.command, "hoist up");
    (state(&mut examined).locks).push([(labels::LOCK.into(), "shop".into())].into());
    assert_eq!(
        named(&diagnose(&examined)),
        ["note ingress shop_web", "note orphan shop"]
    );
}

#[test]
fn only_the_same_evidence_confirms_a_finding() {
    let confirmed = |addresses: &[u8]| {
        let mut confirmation = Confirmation::default();
        let add = |last: &u8| confirmation.add(diagnose(&with_stale_address("b", [10, 0, 1, *last])));
        let pauses: Vec<Option<Duration>> = addresses.iter().map(add).collect();
        assert_eq!(pauses.iter().position(Option::is_none), Some(addresses.len() - 1));
        named(&confirmation.findings())
    };
    assert_eq!(confirmed(&[90, 90, 90]), ["error dns b"]);
    assert_eq!(confirmed(&[90, 91, 91, 91]), ["error dns b"]);
    assert_eq!(confirmed(&[90, 90, 91, 90]), ["note dns b"]);
}

#[test]
fn host_that_fails_in_the_last_examination_is_no_note() {
    let mut confirmation = Confirmation::default();
    for last in [90, 91, 92] {
        confirmation.add(diagnose(&with_stale_address("b", [10, 0, 1, last])));
    }
    let mut examined = healthy();
    examined.hosts[1].running = false;
    assert_eq!(confirmation.add(diagnose(&examined)), None);
    assert_eq!(named(&confirmation.findings()), ["unknown host b"]);
}

#[test]
fn damaged_ca_key_is_reported() {
    let mut examined = healthy();
    examined.damaged_ca_key = Some("ca-key.pem".into());
    assert_eq!(named(&diagnose(&examined)), ["warning certificate this machine"]);
}

#[test]
fn nothing_is_restarted_while_a_port_is_blocked() {
    let mut examined = with_stale_address("b", [10, 0, 1, 99]);
    lose_datagrams(&mut examined, "b", |one| one.port == 7946);
    let findings = diagnose(&examined);
    assert_eq!(named(&findings), ["error port b", "error dns b"]);
    assert_eq!(cure(&findings), Err(&findings[0]));

    answer(&mut examined, |probe, answer| {
        if matches!(&probe.kind, ProbeKind::Connect { peer, port: 7946, .. } if peer == "b") {
            *answer = Answer::Failed("no answer".into());
        }
    });
    let stale = diagnose(&examined).pop().unwrap();
    assert!(
        stale.cause.ends_with("open it first") && stale.cure.is_none(),
        "{stale:?}"
    );
}

#[test]
fn findings_fit_80_columns_and_commands_stay_whole() {
    let shown = |examined: &Examination| {
        let text =
            hoist::ui::tables::TERMINAL_WIDTH.sync_scope(Some(80), || hoist::ui::doctor::table(&diagnose(examined)));
        anstream::adapter::strip_str(&text).to_string()
    };
    let mut examined = healthy();
    let mut nodes = state(&mut examined).nodes.clone();
    nodes[0].labels.insert(labels::IPVS.into(), "false".into());
    examined
        .kernel_notes
        .extend(hoist::plan::standing_notes::no_ipvs(&nodes));
    let without_problems = shown(&examined);
    lose_datagrams(&mut examined, "b", |one| one.sender == 0 && one.port == 4789);
    insta::with_settings!({prepend_module_to_snapshot => false}, {
        insta::assert_snapshot!("doctor", [without_problems, shown(&examined)].join("\n"));
    });
}
