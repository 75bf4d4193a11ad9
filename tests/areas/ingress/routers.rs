//! Checks the configurations and scripts of the ingress with HAProxy, in the image that Hoist builds.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use hoist::plan::ingress::{Claim, ClaimedRoute, RouteOptions, RouteProtocol, system};
use hoist_test_support::{Cleanup, docker, docker_command, inside, try_inside, wait_for};

/// Returns routes of all kinds, with characters that need quoting in the configuration.
pub(super) fn claims() -> Vec<Claim> {
    let plain = |port: u16, listen: u16| ClaimedRoute {
        port,
        listen,
        protocol: RouteProtocol::Http,
        hosts: Vec::new(),
        path: None,
        sticky: false,
        health: None,
        drain: None,
        certificate: None,
        options: Default::default(),
    };
    let of = |service: &str, routes| Claim {
        project: "shop".to_owned(),
        service: service.to_owned(),
        name: format!("shop_{service}"),
        replicas: Some(3),
        routes,
        replaces: (service == "next").then(|| "web".to_owned()),
        leaves: false,
    };
    let secure = ClaimedRoute {
        hosts: vec!["shop.example.org".to_owned(), "*.example.org".to_owned()],
        path: Some("/a b'\"#{}\\$HOME,%[x]".to_owned()),
        sticky: true,
        health: Some("/up?full=1&a='b#".to_owned()),
        certificate: Some("certificate".to_owned()),
        options: RouteOptions {
            redirect_from: vec!["www.example.net".to_owned()],
            hsts: Some(0),
            users: Some("certificate".to_owned()),
            allow: vec!["2001:db8::/32".to_owned()],
            strip_path: true,
            access_log: true,
            compress: true,
            trusted_proxies: vec!["192.0.2.0/24".to_owned()],
            proxy_protocol: true,
            ..RouteOptions::default()
        },
        ..plain(8000, 443)
    };
    let tcp = |listen: u16, sticky: bool, certificate: Option<&str>| ClaimedRoute {
        protocol: RouteProtocol::Tcp,
        sticky,
        certificate: certificate.map(str::to_owned),
        ..plain(5432, listen)
    };
    vec![
        of("web", vec![secure.clone(), plain(8000, 80)]),
        of("next", vec![secure, plain(8001, 80)]),
        of(
            "db",
            vec![
                tcp(5432, true, None),
                tcp(8404, false, None),
                tcp(5433, false, Some("certificate")),
            ],
        ),
    ]
}

/// The image that pools get. `setup/needs/haproxy` provides it.
pub(super) const IMAGE: &str = "haproxy:3.2";

/// Returns the image that Hoist builds if it cannot get the official one.
fn fallback_image() -> String {
    let provision = Path::new(env!("CARGO_MANIFEST_DIR")).join("provision/ingress");
    docker(&["build", "--quiet", provision.to_str().unwrap()])
}

#[test]
fn haproxy_accepts_generated_configurations() {
    for image in [IMAGE, &fallback_image()] {
        accepts_generated_configurations(image);
    }
}

fn accepts_generated_configurations(image: &str) {
    let created = rcgen::generate_simple_self_signed(["shop.example.org".to_owned()]).unwrap();
    let pem = created.cert.pem() + &created.signing_key.serialize_pem();
    let system = system(&claims(), 3).unwrap().unwrap();
    assert_eq!(system.configs.len(), 6);
    for config in system.configs {
        let script = format!(
            "mkdir -p /run/secrets && cat >/run/secrets/certificate <<'END'\n{pem}\nEND\nhaproxy -c -f /dev/stdin"
        );
        let run = [
            "run",
            "--rm",
            "--interactive",
            "--network",
            "none",
            "--env",
            "LISTENERS=10.64.1.0/24",
            "--env=SOCKETS=/tmp/sockets",
        ];
        let mut child = docker_command(&[&run[..], &["--user=0", image, "bash", "-c", &script]].concat())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child
            .stdin
            .take()
            .unwrap()
            .write_all(config.content.as_bytes())
            .unwrap();
        let output = child.wait_with_output().unwrap();
        let messages = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success(), "{messages}\n{}", config.content);
        for word in ["WARNING", "ALERT"] {
            assert!(!messages.contains(word), "{messages}\n{}", config.content);
        }
    }
}

fn start_router(name: &str) {
    let start = r#"echo 'global
        stats socket ipv4@127.0.0.1:8405 level operator
    frontend web
        mode http
        bind :80
        http-request return status 200' >/tmp/config; exec bash -c "$0" router "$1" /tmp/config"#;
    let run = include_str!("../../../provision/ingress/run.sh");
    let count = include_str!("../../../provision/ingress/count.awk");
    let options = ["run", "--detach", "--network=none", "--user=65534", "--name", name];
    let program = [
        "--env=SOCKETS=/tmp/sockets",
        "--user=0",
        IMAGE,
        "bash",
        "-c",
        start,
        run,
        count,
    ];
    docker(&[&options[..], &program].concat());
    wait_inside(name, "grep -qx mawk /proc/*/comm");
}

pub(super) fn wait_inside(container: &str, script: &str) {
    wait_for(script, Duration::from_secs(60), || {
        let result = try_inside(container, script);
        (result.code == Some(0)).then_some(()).ok_or(result.output())
    });
}

fn exit_code(container: &str) -> String {
    let ended = || {
        let state = docker(&["inspect", "--format={{.State.Status}} {{.State.ExitCode}}", container]);
        state.strip_prefix("exited ").map(str::to_owned).ok_or(state)
    };
    wait_for("the router's end", Duration::from_secs(60), ended).0
}

#[test]
fn stopping_router_stays_only_while_it_has_a_connection() {
    let (busy, frozen) = ("hoist-engine-test-busy-router", "hoist-engine-test-frozen-router");
    let cleanup = Cleanup::default();
    cleanup.container(busy).container(frozen);
    start_router(busy);
    // Only 127.0.0.1 counts as the router's own address.
    let client = r"exec 3<>/dev/tcp/127.0.0.2/80; printf 'GET / HTTP/1.0\r\n' >&3; touch /tmp/connected
        until [ -e /tmp/finish ]; do sleep 0.2; done; printf '\r\n' >&3; cat <&3";
    docker(&["exec", "--detach", busy, "bash", "-c", client]);
    wait_inside(busy, "test -e /tmp/connected");
    docker(&["kill", "--signal=USR1", busy]);

    start_router(frozen);
    inside(frozen, "kill -STOP $(grep -lx haproxy /proc/*/comm | cut -d/ -f3)");
    docker(&["kill", "--signal=USR1", frozen]);
    assert_eq!(exit_code(frozen), "137");

    docker(&["exec", "--detach", busy, "touch", "/tmp/finish"]);
    assert_eq!(exit_code(busy), "0");
}

/// The replica closes a connection in place of an answer, after 2 s of idleness or for `/drop`.
const EXCHANGE: &str = r#"
use IO::Socket::INET;
my $replica = IO::Socket::INET->new(LocalAddr => '127.0.0.1:8000', Listen => 9);
unless (fork) {
    while (my $router = $replica->accept) {
        next if fork;
        my $last;
        while (sysread $router, my $request, 9999) {
            last if $request =~ m{/drop} || $last && time - $last > 2;
            syswrite $router, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
            $last = time;
        }
        exit;
    }
}
sleep 2;
my $client = IO::Socket::INET->new('127.0.0.1:80');
syswrite $client, "PROXY TCP4 192.0.2.1 192.0.2.2 1000 80\r\n";
for ([0, '/'], [4, '/'], [0, '/drop']) {
    sleep $_->[0];
    syswrite $client, "POST $_->[1] HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n";
    sysread $client, my $answer, 9999;
    print substr($answer, 9, 3), ',';
}
"#;

#[test]
fn router_counts_dropped_requests_and_the_fuller_disk() {
    let (name, cleanup) = ("hoist-engine-test-counting-router", Cleanup::default());
    cleanup.container(name);
    let mut web = claims().remove(0);
    web.routes.remove(0);
    let configs = system(&[web], 1).unwrap().unwrap().configs;
    let config = &configs
        .iter()
        .find(|own| own.content.contains("stats socket"))
        .unwrap()
        .content;
    let config = config.replace(
        "server-template replica 1-128 tasks.shop_web:",
        "server replica 127.0.0.1:",
    );
    // With blocks of 1 MiB, /etc/hosts is on a nearly full disk.
    let start = r#"printf '%s\n' "$2" >/tmp/config
        echo 'for path; do case $path in /) echo disk 9000 8000 8000 1048576 2;; /etc/hosts) echo disk 500 20 20 1048576 2;; esac; done' >/tmp/stat
        chmod +x /tmp/stat; PATH=/tmp:$PATH exec bash -c "$0" router "$1" /tmp/config"#;
    let scripts = [
        include_str!("../../../provision/ingress/run.sh"),
        include_str!("../../../provision/ingress/count.awk"),
    ];
    let options = [
        "run",
        "--detach",
        "--network=none",
        "--env=LISTENERS=127.0.0.1",
        "--env=SOCKETS=/tmp/sockets",
        "--name",
        name,
    ];
    docker(
        &[
            &options[..],
            &["--user=0", IMAGE, "bash", "-c", start],
            &scripts,
            &[&config],
        ]
        .concat(),
    );
    wait_inside(name, "grep -qx mawk /proc/*/comm");
    assert_eq!(docker(&["exec", name, "perl", "-e", EXCHANGE]), "200,200,,");

    docker(&["kill", "--signal=USR1", name]);
    assert_eq!(exit_code(name), "0");
    let log = hoist_test_support::run(&mut docker_command(&["logs", name])).output();
    let lines = log.lines().filter_map(|line| line.strip_prefix("traffic-1 "));
    let (mut counts, mut disk) = ([0; 3], None);
    for (key, list) in lines
        .flat_map(|line| line.split(' '))
        .filter_map(|word| word.split_once(':'))
    {
        match key {
            "host" => disk = list.splitn(5, ',').last(),
            _ => (counts.iter_mut().zip(list.split(','))).for_each(|(sum, own)| *sum += own.parse::<u64>().unwrap()),
        }
    }
    assert_eq!((counts, disk), ([3, 0, 1], Some("500,480")), "{log}");
}
