//! Takes the files of a developer to production, staging and a preview, by the guide "One repository". Each secret has a
//! marker with the name of its environment.

use std::cell::RefCell;
use std::path::Path;
use std::process::Command;

use hoist_test_support::{CommandResult, docker, inside, run, run_parts, try_inside};

use super::Servers;
use crate::shared::expect::assert_has;

const GUIDE: &str = include_str!("../../../docs/guides/one-repository.md");
const POSTGRES: &str = include_str!("../shared/postgres/Dockerfile");
/// Like the official image, this one reads the password only when it has no data.
const START: &str = r#"
ENV PGDATA=/var/lib/postgresql/data
CMD chown postgres $PGDATA && exec setpriv --reuid postgres --regid postgres --clear-groups sh -c 'cd /tmp; \
  test -e $PGDATA/PG_VERSION || { echo "$POSTGRES_PASSWORD" >pw; initdb --pwfile pw --auth-host scram-sha-256; \
  echo host all all all scram-sha-256 >>$PGDATA/pg_hba.conf; }; exec postgres -c listen_addresses=*'
"#;
const OPEN_PORT: &str = "    ports: ['5432:5432']\n";

struct Shop {
    servers: Servers,
    outsider: String,
    /// All that Hoist has printed.
    output: RefCell<String>,
}

#[test]
fn files_of_a_developer_reach_three_environments() {
    let mut servers = Servers::create("developer", &["hoist-test-host"; 3]);
    let key = servers.hosts[0].login.identity_file.clone().unwrap();
    (servers.project).configure_ssh(&format!("IdentityFile {}", key.display()));
    let shop = Shop {
        outsider: servers.outsider(),
        servers,
        output: RefCell::default(),
    };
    write_files(&shop);
    production(&shop);
    run_parts(
        &shop,
        &[
            ("staging", staging),
            ("preview", preview),
            ("markers", no_marker_has_left_its_environment),
            ("closed", only_routes_and_logins_are_open),
            ("guide", dump_and_new_password),
            ("down", last_environment_closes_the_machines),
        ],
    );
}

impl Shop {
    fn run(&self, words: &str) -> CommandResult {
        let result = self.servers.project.run(&words.split(' ').collect::<Vec<_>>());
        self.output.borrow_mut().push_str(&result.output());
        result
    }

    fn edit(&self, file: &str, from: &str, to: &str) {
        let text = std::fs::read_to_string(self.servers.project.path(file)).unwrap();
        assert!(text.contains(from), "{text}");
        self.servers.project.write(file, &text.replace(from, to));
    }

    fn write_values(&self, environment: &str) {
        let values =
            format!("SITE={environment}.test\nSECRET_KEY=marker-{environment}\nDB_PASSWORD=marker-{environment}-db\n");
        self.servers.project.write(&format!(".env.{environment}"), &values);
    }

    /// Returns the status of a request from outside.
    fn status(&self, host: usize, name: &str, path: &str) -> String {
        let url = format!("http://{}{path}", self.servers.address(host));
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--noproxy",
            "*",
            "--output",
            "/dev/null",
            "--write-out",
            "%{http_code}",
        ]);
        run(curl.args(["--header", &format!("Host: {name}"), &url])).stdout
    }

    /// Runs the block of the guide that has this text, without the commands for a laptop.
    fn follow(&self, text: &str) {
        let block = GUIDE.split("```sh\n").find(|block| block.contains(text)).unwrap();
        let lines = block.split("```").next().unwrap().lines();
        let script: Vec<&str> = lines.filter(|line| !line.starts_with("docker compose")).collect();
        self.shell(&script.join("\n")).succeeds();
    }

    /// Runs a script in which `hoist` is the program under test.
    fn shell(&self, script: &str) -> CommandResult {
        let hoist = self.servers.project.command(&[]);
        let mut shell = Command::new("sh");
        for (name, value) in hoist.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        let script = format!("hoist() {{ {} \"$@\"; }}\n{script}", env!("CARGO_BIN_EXE_hoist"));
        run(shell.current_dir(self.servers.project.folder()).args(["-ec", &script]))
    }
}

/// Turns the example back into what a developer has.
fn write_files(shop: &Shop) {
    let project = &shop.servers.project;
    project.copy_folder(&Path::new(env!("CARGO_MANIFEST_DIR")).join("compose-examples/one-repository"));
    let database = format!("{}-postgres", project.name);
    project.write("../db/Dockerfile", &format!("{POSTGRES}{START}"));
    docker(&["build", "--tag", &database, project.path("../db").to_str().unwrap()]);
    project.cleanup.image(&database);
    for environment in ["production", "staging", "preview-42"] {
        project.cleanup.image(&format!("{}-{environment}-web", project.name));
    }
    let text = std::fs::read_to_string(project.path("compose.yaml")).unwrap();
    project.compose(text.split("x-hosts:").next().unwrap());
    shop.edit("compose.yaml", "      tls: auto\n", "");
    shop.edit(
        "compose.yaml",
        "    init: true\n",
        "    init: true\n    volumes: ['.:/app/mounted:ro']\n",
    );
    shop.edit("compose.yaml", "postgres:17\n", &format!("{database}\n{OPEN_PORT}"));
    std::fs::rename(project.path(".env.example"), project.path(".env")).unwrap();
    shop.edit(".env", "=dev", "=marker-laptop");
    std::fs::rename(project.path("compose.preview.yaml"), project.path("../preview.yaml")).unwrap();
    std::fs::remove_file(project.path(".dockerignore")).unwrap();
    project.write(".git/config", "marker-laptop");
}

fn production(shop: &Shop) {
    let servers = &shop.servers;
    let init = format!(
        "init --ssh debian@{} --ssh debian@{}",
        servers.address(0),
        servers.address(1)
    );
    assert_has(
        &shop.run(&init).succeeds().stderr,
        &[
            "`DB_PASSWORD`",
            ".env.production",
            "hoist forward db 5432",
            "hoist --env production up",
        ],
    );
    shop.edit("compose.yaml", OPEN_PORT, "");
    shop.write_values("production");
    shop.run("--env production up --accept-new-host-keys").succeeds();
    assert_eq!(shop.status(1, "production.test", "/mounted/index.html"), "200");
    shop.run("up").fails(12, &["next to its environment `production`"]);
}

fn staging(shop: &Shop) {
    shop.servers.project.write(".env.staging", "SITE=staging.test");
    shop.run("--env staging up")
        .fails(12, &["`SECRET_KEY`", "set each in `.env.staging`"]);
    shop.write_values("staging");
    shop.run("--env staging up").succeeds();
    shop.run("promote staging production").succeeds();
    assert_eq!(shop.status(0, "staging.test", "/"), "200");
}

fn preview(shop: &Shop) {
    let (servers, up) = (&shop.servers, "--env preview-42 up --accept-new-host-keys");
    std::fs::rename(
        servers.project.path("../preview.yaml"),
        servers.project.path("compose.preview.yaml"),
    )
    .unwrap();
    shop.edit("compose.preview.yaml", "203.0.113.20", servers.address(2));
    shop.run(up).fails(12, &["`SECRET_KEY`", "set each in `.env.preview`"]);
    shop.write_values("preview");

    // With a public address, it joins only once the file accepts what it lacks.
    servers.on(
        2,
        "ip address add 203.0.113.20/32 dev eth0; apt-get -qy install --no-install-recommends nftables",
    );
    if servers.on(2, "test -e /sys/module/esp4 || echo missing") == "missing" {
        shop.run(up).fails(28, &["no ESP", "`x-pool.encrypt: false`"]);
    }
    let settings = "x-pool: {encrypt: false, docker: {install: never}}";
    shop.edit(
        "compose.preview.yaml",
        "x-preview: {}",
        &format!("x-preview: {{}}\n{settings}"),
    );
    servers.on(2, "mv /usr/sbin/nft /usr/sbin/away");
    let refused = shop.run(up);
    servers.on(2, "mv /usr/sbin/away /usr/sbin/nft");
    refused.fails(28, &["public address and cannot load firewall rules"]);
    assert_eq!(
        servers.on(2, "docker info --format {{.Swarm.LocalNodeState}}"),
        "inactive"
    );

    shop.run(up).succeeds();
    assert_eq!(shop.status(2, "preview-42.preview.example.org", "/"), "200");
}

fn no_marker_has_left_its_environment(shop: &Shop) {
    shop.edit(".env.production", "SECRET_KEY=", "SECRET_KEY=new-");
    for words in ["plan", "plan --format json", "diff", "up", "history"] {
        shop.run(&format!("--env production {words}")).succeeds();
    }
    assert!(!shop.output.borrow().contains("marker"));
    for (environment, word) in [
        ("production", "production"),
        ("staging", "staging"),
        ("preview-42", "preview"),
    ] {
        // The image and the mount are both in `/app`.
        let script = "env; find /app -type f -exec cat {} +";
        let all = shop
            .servers
            .project
            .hoist(&["--env", environment, "exec", "web", "sh", "-c", script]);
        assert_eq!(all.matches("marker").count(), 2, "{all}");
        assert_eq!(all.matches(&format!("marker-{word}")).count(), 2, "{all}");
        assert!(!all.contains("DEBUG=1"));
    }
}

fn only_routes_and_logins_are_open(shop: &Shop) {
    for host in 0..3 {
        let listening = "ss -Hltn | awk '{ sub(/.*:/, \"\", $4); print $4 }'";
        let ports = shop
            .servers
            .on(host, &format!("({listening}; echo 5432; echo 8000) | sort -nu | xargs"));
        let connect = format!(
            "for port in {ports}; do if timeout 1 bash -c \": </dev/tcp/{}/$port\" 2>/dev/null; then echo $port; fi; done",
            shop.servers.address(host)
        );
        assert_eq!(inside(&shop.outsider, &connect), "22\n80\n2376");
        let rules = shop.servers.on(host, "nft list chain inet hoist metadata");
        assert_has(&rules, &["hook forward", "ip daddr 169.254.169.254 reject"]);
    }
}

fn dump_and_new_password(shop: &Shop) {
    let sql = |statement: &str| format!("hoist --env production exec -T db psql -qtAU postgres -c '{statement}'\n");
    let dump = "hoist --env production exec -T db pg_dump -U postgres -Fc postgres >../shop.dump\n";
    let script = [
        &sql("CREATE TABLE orders AS SELECT 7 AS n"),
        dump,
        &sql("DELETE FROM orders"),
    ];
    shop.shell(&script.concat()).succeeds();
    shop.follow("pg_restore");
    let log_in = r#"url=$(hoist --env production exec -T web sh -c 'echo $DATABASE_URL')"#;
    let query = r#"hoist --env production exec -T db psql -qtA "$url" -c 'SELECT n FROM orders'"#;
    let former = shop.shell(&format!("{log_in}\necho $url")).stdout;
    let database = || shop.run("--env production ps --quiet db").stdout;
    let before = database();
    shop.follow("CREATE ROLE");
    assert_eq!(shop.shell(&format!("{log_in}\n{query}")).succeeds().stdout.trim(), "7");
    assert_eq!(database(), before);
    let refused = shop.shell(&format!("url={former}\n{query}"));
    assert!(refused.stderr.contains("password authentication failed"), "{refused}");
}

fn last_environment_closes_the_machines(shop: &Shop) {
    let early = shop.run("--env staging down --volumes --hosts --force");
    assert!(early.succeeds().stderr.contains("the hosts stay"), "{early}");
    assert_eq!(shop.status(0, "production.test", "/"), "200");
    shop.servers.on(
        0,
        "mkdir -p /var/lib/hoist-secrets && docker volume create --label dev.hoist.system=a left",
    );
    shop.run("--env preview-7 down --hosts")
        .fails(14, &["(`hoist --env preview-42 down`)"]);
    shop.follow("down --volumes --hosts");
    for host in 0..3 {
        let connect = format!("bash -c ': </dev/tcp/{}/2376'", shop.servers.address(host));
        try_inside(&shop.outsider, &connect).exits(1);
        let left =
            "systemctl restart docker; ls -d /etc/hoist/p[ko]* /var/lib/hoist-secrets 2>/dev/null; docker volume ls -q";
        assert_eq!(shop.servers.on(host, left), "");
    }
    shop.run("--env production down --volumes --hosts").succeeds();
    shop.run("--env production hosts up").succeeds();
}
