//! Attacks the identities of a pool with one machine: its CA, its operators and the host itself.

use std::path::Path;
use std::process::Command;

use hoist::hosts::{Host, HostKey};
use hoist_test_support::{Cleanup, Project, docker_command, engine_start, inside, run, send_signal};

use crate::security::project;
use crate::shared::bare_hosts;

/// The state folder of the operator who creates the pool.
const HOLDER: &str = "state";

struct Pool {
    project: Project,
    host: Host,
}

#[test]
fn identities_cannot_be_taken_or_brought_back() {
    let machines = format!("t-identities-machines-{}", std::process::id());
    let cleanup = Cleanup::default();
    cleanup.pool(&machines);
    let project = project("identities");
    let provider = bare_hosts::provider(&project.path("machines"));
    let created = bare_hosts::create(&provider, &machines, &[("m-1", "hoist-test-host")]);
    let host = tokio::runtime::Runtime::new().unwrap().block_on(created).remove(0);
    let HostKey::Pinned(key) = &host.login.host_key else {
        panic!("{host:?}")
    };
    project.compose(&format!(
        "x-hosts: {{lab: {{ssh: [{{host: {}, user: debian, identity_file: {}, host_key: '{key}'}}]}}}}\n\
         services: {{web: {{image: busybox, init: true, command: [sleep, '1000']}}}}\n",
        host.login.address,
        host.login.identity_file.as_ref().unwrap().display()
    ));
    let mut pool = Pool { project, host };

    planted_ca_is_not_adopted(&pool);
    host_of_another_cluster_is_not_changed(&pool);
    pool.project.hoist(&["hosts", "up"]);
    host_of_another_pool_is_not_changed(&pool);
    host_has_no_key_that_opens_an_engine(&pool);
    api_listens_only_on_the_management_address(&pool);
    only_approved_operators_get_certificates(&mut pool);
    revoked_operator_and_former_ca_stay_out(&mut pool);
    refused_certificate_restarts_no_engine(&pool);
    migration_removes_the_ca_key(&mut pool);
}

impl Pool {
    fn root(&self, script: &str) -> String {
        inside(&self.host.id, script)
    }

    /// Returns the files that Hoist manages, and the start time of the engine.
    fn snapshot(&self) -> String {
        let files = "find /etc/hoist /etc/docker /etc/systemd/system -type f 2>/dev/null | sort | xargs sha256sum";
        self.root(files) + &engine_start(&self.host.id)
    }

    /// Returns whether the engine accepts `cert.pem` and `key.pem` of a folder. The attacker does not
    /// verify the engine.
    fn accepts(&self, keys: &Path) -> bool {
        let address = format!("tcp://{}:2376", self.host.login.address);
        let mut docker = docker_command(&["--tls", "--host", &address, "ps"]);
        run(docker.env("DOCKER_CERT_PATH", keys)).code == Some(0)
    }

    /// Runs a command that must fail with these words, and must not change the host.
    #[track_caller]
    fn refuses(&self, command: &[&str], words: &[&str]) {
        let before = self.snapshot();
        let result = self.project.run(command);
        assert_eq!(self.snapshot(), before);
        result.fails(29, words);
    }

    fn key_file(&self, name: &str) -> String {
        std::fs::read_to_string(self.project.keys().join(name)).unwrap()
    }
}

fn copy(from: &Path, to: &Path) {
    run(Command::new("cp").arg("-aT").args([from, to])).succeeds();
}

fn planted_ca_is_not_adopted(pool: &Pool) {
    pool.root(
        "mkdir -p /etc/hoist/pki && cd /etc/hoist/pki && openssl req -x509 -nodes -days 3000 -subj /CN=planted \
         -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout ca-key.pem -out ca.pem",
    );
    pool.root("systemctl start docker");
    pool.refuses(&["up"], &["host `lab-1` has files of unknown origin", "`--adopt`"]);
    assert!(!pool.project.keys().join("ca.pem").exists());
    pool.root("rm -r /etc/hoist");
}

fn host_of_another_cluster_is_not_changed(pool: &Pool) {
    let id = pool.root("docker swarm init >/dev/null && docker info --format '{{.Swarm.Cluster.ID}}'");
    pool.refuses(&["up"], &["is in another cluster", &id]);
    pool.root("docker swarm leave --force");
}

fn host_of_another_pool_is_not_changed(pool: &Pool) {
    let owner = format!("belongs to pool `{}`", pool.project.name);
    pool.refuses(&["-p", "other", "up"], &[&owner]);
    pool.refuses(&["-p", "other", "up", "--adopt"], &[&owner]);
    // Over SSH, no certificate keeps the other pool away from the engine.
    pool.root("usermod -a -G docker debian");
    pool.project.write("ssh.yaml", "x-pool: {docker: {api: ssh}}");
    let other = ["-p", "other", "-f", "compose.yaml", "-f", "ssh.yaml"];
    let node = || pool.root("docker node inspect self --format '{{json .Spec}}'; docker config ls --quiet");
    let before = node();
    for command in [&["up"][..], &["hosts", "drain", "lab-1"], &["hosts", "down", "--force"]] {
        pool.refuses(&[&other, command].concat(), &[&owner]);
    }
    assert_eq!(node(), before);
}

fn host_has_no_key_that_opens_an_engine(pool: &Pool) {
    assert_eq!(
        pool.root("grep -rl 'PRIVATE KEY' /etc/hoist"),
        "/etc/hoist/pki/server-key.pem"
    );
    pool.root(
        "cd /etc/hoist/pki && openssl req -x509 -subj /CN=root -key server-key.pem -CA server.pem \
         -CAkey server-key.pem -addext extendedKeyUsage=clientAuth -out /tmp/signed.pem",
    );
    for chain in ["server.pem", "/tmp/signed.pem server.pem"] {
        for (name, files) in [("ca", "ca.pem"), ("cert", chain), ("key", "server-key.pem")] {
            let text = pool.root(&format!("cd /etc/hoist/pki && cat {files}"));
            pool.project.write(&format!("from-host/{name}.pem"), &text);
        }
        assert!(!pool.accepts(&pool.project.path("from-host")));
    }
    assert!(pool.accepts(&pool.project.keys()));
}

fn api_listens_only_on_the_management_address(pool: &Pool) {
    let listening = pool.root("ss -Hltn 'sport = :2376' | awk '{ print $4 }'");
    assert_eq!(listening, format!("{}:2376", pool.host.login.address));
}

fn only_approved_operators_get_certificates(pool: &mut Pool) {
    pool.project.forget_state("mallory");
    pool.refuses(&["up", "--adopt"], &["not enrolled", "`hoist hosts trust`"]);
    // The attacker asks first, under the name of a colleague.
    let printed = pool.project.hoist(&["hosts", "trust", "--name", "bob"]);
    let own = printed.split_whitespace().last().unwrap();
    pool.refuses(&["hosts", "trust", "--approve", own], &["does not have the key"]);
    for name in ["bob", "carol"] {
        pool.project.forget_state(HOLDER);
        pool.project.enrol(name);
        pool.project.hoist(&["ps"]);
        assert!(pool.accepts(&pool.project.keys()));
        assert!(!pool.project.keys().join("ca-key.pem").exists());
    }
    pool.project.forget_state("mallory");
    pool.refuses(&["ps"], &["has not signed the key of this machine"]);
    assert!(!pool.accepts(&pool.project.keys()));
}

fn revoked_operator_and_former_ca_stay_out(pool: &mut Pool) {
    pool.project.forget_state(HOLDER);
    let (former_key, former_keys) = (pool.key_file("ca-key.pem"), pool.project.path("former"));
    copy(&pool.project.keys(), &former_keys);
    let token = pool.root("docker swarm join-token --quiet manager");
    let revoke = ["pki", "revoke", "bob"];
    pool.project
        .act_when("new certificate", &revoke, |id| send_signal(id, "-KILL"));
    // The attacker pretends that the host has its new certificate.
    pool.root("docker node update --label-rm dev.hoist.trust $(docker node ls --quiet)");
    pool.project.hoist(&revoke);
    assert!(pool.accepts(&pool.project.keys()) && !pool.accepts(&former_keys));
    assert_ne!(pool.root("docker swarm join-token --quiet manager"), token);
    let status = pool.project.hoist_json(&["pki", "status", "--format", "json"]);
    let states: Vec<_> = status.as_array().unwrap().iter().map(|one| &one["state"]).collect();
    assert_eq!(states, ["valid", "valid", "valid", "valid", "revoked", "waiting"]);
    assert_eq!(status[1]["generation"], 2);

    pool.project.forget_state("bob");
    pool.refuses(&["up"], &["`bob` was revoked", "generation 2"]);
    // The lost laptop also had the former CA.
    copy(&former_keys.join("trust.json"), &pool.project.keys().join("trust.json"));
    std::fs::write(pool.project.keys().join("ca-key.pem"), former_key).unwrap();
    pool.refuses(&["up", "--adopt"], &["generation 2"]);
    pool.refuses(&["pki", "rotate", "--ca"], &["generation 2"]);
    assert!(!pool.accepts(&pool.project.keys()));

    pool.project.forget_state("carol");
    pool.project.hoist(&["up"]);
    assert!(pool.accepts(&pool.project.keys()));
    pool.project.forget_state(HOLDER);
}

/// Another server answers on the port of the API, with an expired certificate.
fn refused_certificate_restarts_no_engine(pool: &Pool) {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut parameters = rcgen::CertificateParams::new([pool.host.login.address.clone()]).unwrap();
    parameters.not_after = rcgen::date_time_ymd(2020, 5, 4);
    let both = parameters.self_signed(&key).unwrap().pem() + &key.serialize_pem();
    let rule = format!(
        "PREROUTING -p tcp --dport 2376 -j DNAT --to {}:4433",
        pool.host.login.address
    );
    pool.root(&format!(
        "echo '{both}' >/tmp/expired.pem && systemd-run openssl s_server -www -cert /tmp/expired.pem && \
         timeout 20 sh -c 'until ss -ltn | grep -q :4433; do sleep 0.1; done' && iptables -t nat -I {rule}"
    ));
    for command in ["ps", "up"] {
        pool.refuses(&[command], &["certificate of lab-1 expired on 2020-05-04"]);
    }
    pool.root(&format!("iptables -t nat -D {rule}"));
}

/// Gives the host and the state folder the files of the former version.
fn migration_removes_the_ca_key(pool: &mut Pool) {
    pool.root(&format!(
        "cd /etc/hoist && rm -r trust.json pool-key operators.pem pending && echo '{}' >pki/ca-key.pem && \
         docker node update --label-rm dev.hoist.trust $(docker node ls --quiet)",
        pool.key_file("ca-key.pem")
    ));
    for file in ["trust.json", "pool-key"] {
        std::fs::remove_file(pool.project.keys().join(file)).unwrap();
    }
    copy(pool.project.state(), &pool.project.state().with_file_name("former"));
    pool.refuses(&["up"], &["`hoist pki migrate`"]);
    let before = pool.snapshot();
    assert!(
        pool.project
            .hoist(&["pki", "migrate"])
            .contains("former CA on these hosts: lab-1")
    );
    assert_eq!(pool.snapshot(), before);
    pool.project.hoist(&["pki", "migrate", "--yes"]);
    host_has_no_key_that_opens_an_engine(pool);
    assert!(pool.project.hoist(&["plan"]).contains("nothing to do"));

    pool.project.forget_state("former");
    for command in [&["up"][..], &["pki", "migrate", "--yes"]] {
        pool.refuses(command, &["generation 0", "generation 1"]);
    }
    pool.project.hoist(&["hosts", "trust"]);
    assert!(!pool.accepts(&pool.project.keys()));
}
