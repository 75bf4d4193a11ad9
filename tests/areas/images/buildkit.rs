//! Tests builds with BuildKit, on the engine of this machine and on newer ones.

use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::process::Stdio;
use std::time::Duration;

use hoist_test_support::{LocalHost, Project, docker_command, inside, run, wait_for, write_ssh_key};
use serde_json::json;

/// The user `ann` with the password `build-password`, for `htpasswd` and for `config.json`.
const PASSWORD_FILE: &str = "ann:$2b$04$uoskNL2EMZbONYOT41a6KeeM3y/jgAx38b4IqEQrs4P2BhmWuj0Sa";
const LOGIN: &str = "YW5uOmJ1aWxkLXBhc3N3b3Jk";

/// Runs `docker` on the engine of a project.
fn docker(project: &Project, words: &[&str]) -> String {
    let result = run(&mut crate::shared::one_engine::other_program(project, "docker", words));
    result.succeeds().stdout.trim().to_owned()
}

/// Defines the service `app`, and returns the name of its image. The name of the project in the
/// Dockerfile keeps the cache of earlier tests out of the build.
fn define(project: &Project, build: &str, dockerfile: &str) -> String {
    project.compose(&format!(
        "services: {{app: {{build: {{context: app, {build}}}}}}}\n\
         secrets: {{file: {{file: token}}, variable: {{environment: TOKEN}}}}"
    ));
    let unique = format!("\nENV PROJECT={}\n", project.name);
    project.write("app/Dockerfile", &dockerfile.replacen('\n', &unique, 1));
    let image = format!("{}-app", project.name);
    project.cleanup.image(&image);
    image
}

fn free_address() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().to_string()
}

/// Returns how many bytes of the context a build has sent.
fn sent(output: &str) -> u64 {
    let sizes = output.lines().filter_map(|line| {
        let (_, size) = line.split_once("transferring context: ")?;
        size.split(' ').next()?.parse::<u64>().ok()
    });
    sizes.sum()
}

fn context_is_sent_once(project: &Project) {
    let image = define(
        project,
        "",
        "FROM busybox\nCOPY link/ /linked/\nCOPY large grün* /c/\nCOPY src /c/src\n\
         RUN test -f /linked/file -a -f /c/grün -a ! -e /c/src/key -a -f /c/src/keep/me && cat /c/src/small",
    );
    project.write("app/.dockerignore", "src/k*\n!src/keep/me");
    for name in ["real/file", "grün", "src/key", "src/keep/me", "src/small"] {
        project.write(&format!("app/{name}"), "first");
    }
    project.write("app/large", &"x".repeat(1_000_000));
    project.write("app/unused", &"x".repeat(1_000_000));
    symlink("real", project.path("app/link")).unwrap();
    let id = || docker(project, &["image", "inspect", "--format", "{{.Id}}", &image]);

    let output = project.hoist(&["build"]);
    assert!((1_000_000..1_100_000).contains(&sent(&output)), "{output}");
    let first = id();
    project.cleanup.image(&first);
    let output = project.hoist(&["build"]);
    assert!(output.contains("CACHED") && !output.contains(" first"), "{output}");
    assert_eq!(id(), first);

    project.write("app/src/small", "other");
    let output = project.hoist(&["build"]);
    assert!(output.contains(" other") && sent(&output) < 10_000, "{output}");
}

fn secrets_and_keys_are_mounted(project: &Project) {
    let image = define(
        project,
        "secrets: [file, {source: variable, target: renamed}], ssh: [deploy=key]",
        "FROM hoist-test-host\n\
         RUN --mount=type=secret,id=file --mount=type=secret,id=renamed --mount=type=ssh,id=deploy \\\n\
         cat /run/secrets/file && rev /run/secrets/* && ! ssh-add -D && ssh-add -L >/key && ssh-add -T /key && cat /key",
    );
    project.write("token", "from-file\n");
    write_ssh_key(&project.path("key"));
    project.run(&["build"]).fails(1, &["`TOKEN` is not set"]);
    let variables = [("TOKEN", "from-variable\n")];
    let output = project.run_with(&variables, &["build"]).succeeds().output();
    let key = std::fs::read_to_string(project.path("key.pub")).unwrap();
    for expected in ["elif-morf", "elbairav-morf", "***", key.trim()] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
    let stored = docker(project, &["history", "--no-trunc", &image]) + &docker(project, &["inspect", &image]);
    assert!(!(output + &stored).contains("from-file"));
    project
        .run_with(&variables, &["build", "--ssh", "default"])
        .fails(1, &["`SSH_AUTH_SOCK` is not set"]);
    project
        .run_with(&[variables[0], ("DOCKER_BUILDKIT", "0")], &["build"])
        .fails(1, &["`secrets` needs BuildKit", "has version 2"]);
}

fn settings_reach_the_steps(project: &Project) {
    let tag = format!("{}:other", project.name);
    project.cleanup.image(&tag);
    define(
        project,
        &format!(
            "target: one, args: {{WORD: plum}}, labels: {{a: b}}, tags: ['{tag}'], network: none, no_cache: true, \
             extra_hosts: [a=10.9.8.7, b=host-gateway], additional_contexts: {{more: more, base: 'docker-image://busybox'}}"
        ),
        "FROM base AS one\nARG WORD\nCOPY --from=more / /more\n\
         RUN --mount=from=more,target=/m test $WORD = plum -a -f /m/a -a -f /more/a -a ! -e /more/b && \\\n\
         grep 10.9.8.7 /etc/hosts && grep '^172.*b' /etc/hosts && ! ip link show eth0\n\
         FROM one\nRUN false",
    );
    for name in ["a", "b", ".dockerignore"] {
        project.write(&format!("more/{name}"), "b");
    }
    project.hoist(&["build"]);
    let label = docker(project, &["inspect", "--format", "{{.Config.Labels.a}}", &tag]);
    assert_eq!(label, "b");

    // Engine 20.10 needs the classic builder for these.
    define(
        project,
        "shm_size: 7m, ulimits: {nofile: {soft: 111, hard: 222}}, network: host, additional_contexts: {more: more}",
        "FROM busybox\nCOPY --from=more a /\nRUN test $(ulimit -n) = 111 && grep 'shm.*size=7168k' /proc/mounts",
    );
    project.hoist(&["build"]);
}

fn archive_is_fetched_by_the_engine(project: &Project) {
    let (address, name) = (free_address(), format!("{}-http", project.name));
    project.cleanup.container(&name).image(&format!("{}-app", project.name));
    let script = format!(
        "cd /tmp; printf 'FROM busybox\\nCOPY file /' >Remote; echo {name} >file; tar cf c.tar Remote file; \
         for n in 1 2 3; do head -c 512 /dev/zero >>c.tar; cp c.tar $n.tar; done; \
         httpd -p {address}; touch ready; sleep 600"
    );
    let start = ["run", "-d", "--network=host", "--name", &name];
    docker(project, &[&start[..], &["busybox", "sh", "-c", &script]].concat());
    let waiting = "until test -e /tmp/ready; do sleep 0.1; done";
    docker(project, &["exec", &name, "sh", "-c", waiting]);
    // The archives differ in size and so in ETag. Engine 20.10 rejects the `304` of busybox.
    let url = |number: u8| format!("http://{address}/{number}.tar");
    let temporary_images = || docker(project, &["images", "-q", "hoist-build-context"]);
    let before = temporary_images();
    let inline = "FROM busybox\nCOPY --from=more file /more\nCOPY file /\nRUN cmp /file /more";
    for build in [
        json!({"context": url(1), "dockerfile": "Remote"}),
        json!({"context": url(2), "dockerfile_inline": inline, "additional_contexts": {"more": url(3)}}),
    ] {
        project.compose(&json!({"services": {"app": {"build": build}}}).to_string());
        assert!(project.hoist(&["build"]).contains("COPY file /"));
    }
    assert_eq!(temporary_images(), before);
}

fn registry_gets_the_login(project: &Project) {
    let (address, name) = (free_address(), format!("{}-registry", project.name));
    let base = format!("{address}/base");
    project.cleanup.container(&name).image(&base);
    let variables = [
        format!("-eREGISTRY_HTTP_ADDR={address}"),
        "-eREGISTRY_AUTH_HTPASSWD_REALM=test".to_owned(),
        "-eREGISTRY_AUTH_HTPASSWD_PATH=/passwords".to_owned(),
    ];
    let create = ["create", "--network=host", "--name", &name].into_iter();
    let words = create.chain(variables.iter().map(String::as_str)).chain(["registry:3"]);
    docker(project, &words.collect::<Vec<_>>());
    project.write("passwords", PASSWORD_FILE);
    docker(project, &["cp", "passwords", &format!("{name}:/passwords")]);
    docker(project, &["start", &name]);
    let config = json!({"auths": {&address: {"auth": LOGIN}}});
    project.write("login/config.json", &config.to_string());
    docker(project, &["tag", "busybox", &base]);
    wait_for("the registry", Duration::from_secs(30), || {
        let pushed = run(&mut crate::shared::one_engine::other_program(
            project,
            "docker",
            &["--config=login", "push", &base],
        ));
        pushed.stdout.contains("digest:").then_some(()).ok_or(pushed.output())
    });
    docker(project, &["rmi", &base]);

    let build = format!("pull: true, cache_from: ['{base}'], cache_to: [type=inline]");
    define(project, &build, &format!("FROM {base}\nRUN true"));
    project.run(&["build"]).fails(1, &["401 Unauthorized"]);
    let login = project.path("login");
    let built = project.run_with(&[("DOCKER_CONFIG", login.to_str().unwrap())], &["build"]);
    let output = built.succeeds().output();
    assert!(output.contains("importing cache manifest"), "{output}");
    assert!(!output.contains("build-password"));
}

const PARTS: [fn(&Project); 5] = [
    context_is_sent_once,
    secrets_and_keys_are_mounted,
    settings_reach_the_steps,
    archive_is_fetched_by_the_engine,
    registry_gets_the_login,
];

#[test]
fn buildkit_of_this_machine_applies_the_settings() {
    let project = crate::shared::one_engine::project("buildkit", "");
    PARTS.iter().for_each(|part| part(&project));
}

#[test]
fn printed_bake_file_names_secrets_without_contents() {
    let project = crate::shared::one_engine::project("bake", "");
    let image = define(&project, "secrets: [variable]", "FROM busybox\n");
    let words = ["build", "--print", "--ssh=default", "--provenance=mode=max"];
    let printed = project.run_with(&[("TOKEN", "hunter22")], &words);
    let target = json!({
        "context": project.path("app"), "dockerfile": "Dockerfile", "tags": [image], "ssh": ["default"],
        "secret": ["id=variable,type=env,env=TOKEN"], "attest": ["type=provenance,mode=max"], "output": ["type=docker"],
    });
    assert_eq!(
        hoist_test_support::json(&printed.succeeds().stdout),
        json!({"group": {"default": {"targets": ["app"]}}, "target": {"app": target}})
    );
}

/// Builds from a repository that the SSH server of the host itself serves.
fn git_context_is_fetched_over_ssh(project: &Project, host: &LocalHost) {
    let build = |context: &str, ssh: &[&str]| {
        project.compose(&json!({"services": {"app": {"build": {"context": context, "ssh": ssh}}}}).to_string());
        project.run(&["build", "--no-cache"])
    };
    let urls = [
        "git@127.0.0.1:app.git#main",
        "ssh://git@127.0.0.1/home/git/app.git#main:sub",
    ];
    write_ssh_key(&project.path("git-key"));
    build(urls[0], &["default=git-key"]).fails(1, &["install `git`"]);
    let key = std::fs::read_to_string(project.path("git-key.pub")).unwrap();
    let script = format!(
        "set -e; apt-get install -qy --no-install-recommends git; systemctl restart docker
        useradd -m -p '*' git; cd /home/git; mkdir -p .ssh app.git/sub; echo '{key}' >.ssh/authorized_keys
        cd app.git; printf 'FROM busybox\\nCOPY file /\\nRUN rev /file' | tee Dockerfile >sub/Dockerfile
        echo top >file; echo below >sub/file
        git init -b main; git config maintenance.auto false
        git add .; git -c user.name=a -c user.email=a@example.org commit -m a; chown -R git .."
    );
    inside(&host.id, &script);
    build(urls[0], &[]).fails(1, &["`build.ssh` has no `default`"]);
    for (url, expected) in urls.into_iter().zip([" pot", " woleb"]) {
        let output = build(url, &["default=git-key"]).succeeds().output();
        assert!(output.contains(expected), "{output}");
    }
}

/// Exports a cache to a folder, and imports it into an engine that has none.
fn cache_is_kept_in_a_folder(project: &Project) {
    let build = "cache_from: ['type=local,src=cache'], cache_to: ['type=local,dest=cache,mode=max']";
    let steps = "FROM busybox\nRUN head -c 20000000 /dev/urandom >/large && echo olleh | rev";
    let image = define(project, build, steps);
    let output = project.run(&["build"]).succeeds().output();
    assert!(
        output.contains("finds no cache") && output.contains(" hello"),
        "{output}"
    );
    let content = || docker(project, &["run", "--rm", "--network=none", &image, "md5sum", "/large"]);
    let first = content();
    docker(project, &["rmi", &image]);
    docker(project, &["builder", "prune", "-af"]);
    let output = project.run(&["build"]).succeeds().output();
    assert!(
        !output.contains("finds no cache") && !output.contains(" hello"),
        "{output}"
    );
    assert_eq!(content(), first);
}

fn layout_is_a_context(project: &Project) {
    let image = define(project, "", "FROM busybox\nRUN echo tuoyal >/file");
    project.hoist(&["build"]);
    docker(project, &["save", "-o", "layout.tar", &image]);
    std::fs::create_dir(project.path("layout")).unwrap();
    run(&mut crate::shared::one_engine::other_program(
        project,
        "tar",
        &["xf", "layout.tar", "-C", "layout"],
    ))
    .succeeds();
    docker(project, &["rmi", &image]);
    docker(project, &["builder", "prune", "-af"]);
    let build = |reference: &str| {
        let contexts = format!("additional_contexts: {{base: 'oci-layout://{reference}'}}");
        define(project, &contexts, "FROM base\nRUN rev /file");
        project.run(&["build"])
    };
    assert!(build("./layout").succeeds().stdout.contains(" layout"));
    build("layout:latest").succeeds();
    build("layout:other").fails(1, &["has no tag `other`"]);
}

/// Uses a scanner that follows BuildKit's protocol, and names its result after `/file`.
fn sbom_is_attached(project: &Project) {
    let scanner = format!("{}-scanner", project.name);
    let statement = json!({
        "_type": "https://in-toto.io/Statement/v0.1", "predicateType": "https://spdx.dev/Document",
        "predicate": {"spdxVersion": "SPDX-2.3", "SPDXID": "SPDXRef-DOCUMENT", "name": "scanned-%s"},
    });
    let script =
        format!("printf '{statement}' $(cat $BUILDKIT_SCAN_SOURCE/file) >$BUILDKIT_SCAN_DESTINATION/sbom.spdx.json");
    let dockerfile = format!("FROM busybox\nCMD {}", json!(["sh", "-c", script]));
    define(project, &format!("tags: [{scanner}]"), &dockerfile);
    project.hoist(&["build"]);
    let build = format!("sbom: generator={scanner}, provenance: mode=max");
    let image = define(project, &build, "FROM busybox\nRUN echo plum >/file");
    project.hoist(&["build"]);
    docker(project, &["save", "-o", "attested.tar", &image]);
    let archive = std::fs::read(project.path("attested.tar")).unwrap();
    let archive = String::from_utf8_lossy(&archive);
    for expected in ["scanned-plum", "https://slsa.dev/provenance/", "llbDefinition"] {
        assert!(archive.contains(expected), "{expected}");
    }
}

/// Runs all parts over TLS on a host with this tag of `hoist-test-host`, and then `more`.
fn on_host(tag: &str, containerd: bool, more: impl Fn(&Project)) {
    let compose = json!({
        "x-hosts": {"lab": {"local": {"image": format!("hoist-test-host:{tag}")}}},
        "x-pool": {"docker": {"daemon": {"features": {"containerd-snapshotter": containerd}}}},
        "services": {"app": {"image": "busybox"}},
    });
    let pool = crate::shared::one_engine::project(&format!("builder-{tag}"), &compose.to_string());
    pool.hoist(&["hosts", "up"]);
    let host = &pool.hosts()[0];
    let mut save = docker_command(&["save", "busybox", "registry:3", "hoist-test-host:latest"]);
    let mut saving = save.stdout(Stdio::piped()).spawn().unwrap();
    let loaded = host.command(&["load"]).stdin(saving.stdout.take().unwrap()).output();
    assert!(saving.wait().unwrap().success() && loaded.unwrap().status.success());

    let mut project = crate::shared::one_engine::project(&format!("buildkit-{tag}"), "");
    project.set("DOCKER_HOST", &format!("tcp://{}:2376", host.address));
    project.set("DOCKER_TLS_VERIFY", "1");
    project.set("DOCKER_CERT_PATH", pool.keys().to_str().unwrap());
    PARTS.iter().for_each(|part| part(&project));
    git_context_is_fetched_over_ssh(&project, host);
    more(&project);
}

#[test]
fn buildkit_of_engine_26_applies_the_settings() {
    on_host("13", false, |project| {
        define(project, "privileged: true", "FROM busybox\n");
        project
            .run(&["build"])
            .fails(1, &["security.insecure", "`builder.entitlements`"]);
        define(project, "additional_contexts: {a: 'oci-layout://a'}", "FROM a\n");
        project
            .run(&["build"])
            .fails(1, &["`oci-layout://` needs an engine with the containerd image store"]);
        for option in ["--check", "--provenance=true"] {
            project.run(&["build", option]).fails(1, &["has version 26."]);
        }
    });
}

#[test]
fn containerd_store_has_platforms_and_attestations() {
    on_host("unstable", true, |project| {
        let build = "platforms: [linux/amd64, linux/arm64], provenance: mode=max";
        let image = define(project, build, "FROM scratch\nCOPY Dockerfile /");
        let output = project.hoist(&["build"]);
        assert!(output.contains("attestation manifest"), "{output}");
        let tree = docker(project, &["image", "ls", "--tree", &image]);
        assert!(tree.contains("linux/amd64") && tree.contains("linux/arm64"), "{tree}");

        define(project, "", "FROM busybox AS one\n");
        project.hoist(&["build", "--check"]);
        define(project, "", "FROM busybox as one\n");
        project.run(&["build", "--check"]).fails(1, &["line 1", "FromAsCasing"]);

        cache_is_kept_in_a_folder(project);
        layout_is_a_context(project);
        sbom_is_attached(project);
    });
}
