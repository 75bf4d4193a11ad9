//! The attacker is on the network between the operator, the hosts, the cloud and the package sources.

use std::io::Read;
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, mpsc};

use hoist_test_support::{pool_resources, run};

use crate::security::project;

const SERVICES: &str = "services: {web: {image: busybox, init: true, command: [sleep, '600']}}\n";

#[test]
fn requested_encryption_is_never_left_out() {
    let project = project("encrypt");
    project.compose(&format!(
        "x-hosts: {{lab: {{local: {{image: hoist-test-host}}}}}}\nx-pool: {{encrypt: true}}\n{SERVICES}"
    ));
    let result = project.run(&["up"]);
    if result.code == Some(0) {
        let network = project.hosts()[0].inspect("network", &format!("{}_default", project.name));
        assert!(network["Options"].get("encrypted").is_some(), "{network:#}");
    } else {
        result.fails(28, &["no ESP"]);
        assert_eq!(pool_resources(&project.name), Vec::<String>::new());
    }
}

#[test]
fn open_docker_api_is_a_warning_in_every_command() {
    let project = project("open");
    project.compose(&format!(
        "x-hosts: {{lab: {{local: {{}}}}}}\nx-pool: {{docker: {{api: insecure-tcp}}}}\n{SERVICES}"
    ));
    for command in ["config", "plan", "ps", "logs", "history", "unlock", "hosts ls", "down"] {
        let result = project.run(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(result.stderr.matches("is `insecure-tcp`").count(), 1, "{result}");
    }
}

#[test]
fn false_keystone_gets_no_request_and_the_cause_is_shown() {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = own.signing_key.serialize_der().try_into().unwrap();
    let config = rustls::ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key);
    let config = Arc::new(config.unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/v3", listener.local_addr().unwrap());
    let (sender, received) = mpsc::channel();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let connection = rustls::ServerConnection::new(Arc::clone(&config)).unwrap();
            let read = rustls::StreamOwned::new(connection, stream.unwrap()).read(&mut [0; 100]);
            sender.send(read.unwrap_or(0)).unwrap();
        }
    });
    let project = project("keystone");
    project.compose(&format!(
        "x-hosts: {{web: {{openstack: {{image: a, flavor: b, allow: [192.0.2.1]}}}}}}\n{SERVICES}"
    ));
    let list = |url| project.run_with(&[("OS_AUTH_URL", url), ("OS_TOKEN", "token")], &["hosts", "ls"]);
    list(&url).fails(27, &["invalid peer certificate", "`cacert`"]);
    assert_eq!(received.try_iter().max(), Some(0));
    assert!(list("http://127.0.0.1:1/v3").stderr.contains("uses no TLS"));
}

#[test]
fn package_key_with_another_fingerprint_is_not_trusted() {
    let folder = tempfile::tempdir().unwrap();
    let attack = r#"
        export GNUPGHOME=$PWD
        for name in vendor attacker; do gpg -q --batch --passphrase '' --quick-generate-key $name ed25519; done
        gpgconf --kill gpg-agent
        pinned=$(gpg --with-colons --list-keys vendor | awk -F : '$1 == "fpr" { print $10 }')
        gpg --armor --export attacker >replaced
        gpg --armor --export >added
        for download in replaced added; do
          trust_key "file://$PWD/$download" "$pinned" trusted >&2
          echo "$? [$(gpg --with-colons --show-keys trusted | awk -F : '$1 == "uid" { print $10 }')]"
        done
    "#;
    let script = [include_str!("../../../provision/trust-key.sh"), attack].concat();
    let result = run(Command::new("sh").args(["-c", &script]).current_dir(&folder));
    assert_eq!(result.stdout, "3 []\n0 [vendor]\n", "{result}");
}
