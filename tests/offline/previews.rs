//! Checks what a preview gets of the project's files, and what it refuses.

use hoist_test_support::{CommandResult, Project};
use serde_json::{Value, json};

const SHOP: &str = "
x-hosts: {site: {ssh: [debian@192.0.2.1]}}
x-pool: {notify: [{secret: hook}], dns: [{zone: example.org, provider: cloudflare, secret: hook}]}
x-backup: {repository: 's3:https://s3.example.org/shop', password: hook}
services:
  web: {image: busybox, volumes: ['data:/data'], x-backup: {dump: 'true'}, x-ingress: {port: 80, host: example.org, tls: auto}}
jobs: {mail: {image: busybox, triggers: {schedule: '@daily'}}}
volumes: {data: {}}
secrets: {hook: {x-command: 'false'}}
";
const ROUTE: &str = "services: {web: {x-ingress: {host: '${HOIST_ENV}.preview.example.org'}}}";
const HOSTS: &str = "x-hosts: {site: {ssh: [debian@192.0.2.2]}}";

/// `more`: a further document of the project's own file.
fn shop(more: &str, preview: &str) -> Project {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "preview");
    project.name = "shop".to_owned();
    project.compose(&format!("{SHOP}---\nname: shop\n{more}"));
    project.write("compose.preview.yaml", preview);
    project
}

fn usual(more: &str) -> Project {
    shop(more, &format!("x-preview: {{}}\n{HOSTS}\n{ROUTE}"))
}

fn config(project: &Project, name: &str) -> Value {
    project.hoist_json(&["--env", name, "config", "--format", "json"])
}

fn up(project: &Project) -> CommandResult {
    project.run(&["--env", "preview-42", "up", "--wait"])
}

#[test]
fn previews_share_a_pool_and_do_nothing_unattended() {
    let own = config(&usual(""), "preview-42");
    assert_eq!(
        [&own["name"], &own["x-pool"]],
        [&json!("shop-preview-42"), &json!({"name": "shop-preview"})]
    );
    let written = usual("").hoist(&["--env", "preview-42", "config"]);
    assert!(written.contains("host: preview-42.preview.example.org"), "{written}");
    assert_eq!(
        [&own["x-backup"], &own["secrets"], &own["jobs"]["mail"]["triggers"]],
        [&Value::Null; 3]
    );
    let settings = json!({"expires": "3d", "limit": "10", "data": "", "share_pool": false});
    assert_eq!(own["x-hoist-environment"]["preview"], settings);
}

#[test]
fn names_of_branches_become_labels_of_dns_or_are_refused() {
    let (project, long) = (usual(""), format!("preview-{}", "dependabot/".repeat(9)));
    let name = |branch: &str| {
        config(&project, branch)["x-hoist-environment"]["name"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let all = ["preview-fix-login", "preview-Fix/login", "preview-fix_login", &long].map(name);
    assert_eq!(
        all,
        [
            "preview-fix-login",
            "preview-fix-login-b79192",
            "preview-fix-login-3162cf",
            "preview-dependabot-dependabo-c2d225"
        ]
    );
    assert_eq!(name(&all[1]), all[1]);
    for name in ["preview-", "preview-/"] {
        project.run(&["--env", name, "config"]).fails(2, &["lower-case"]);
    }
    project.write(".env.preview-42", "");
    up(&project).fails(2, &["name of a preview, but has files of its own"]);
}

#[test]
fn without_x_preview_such_names_are_environments() {
    let project = shop("x-preview: &other [1]", "# x-preview\nservices: {}");
    up(&project).fails(2, &["no `compose.preview.yaml` with `x-preview`"]);
    project.write(".env.preview-42", "");
    for name in ["preview", "preview-42"] {
        let own = config(&project, name);
        assert!(own["x-backup"].is_object() && own["x-hoist-environment"]["preview"].is_null());
    }
}

#[test]
fn only_the_project_itself_can_offer_its_pool() {
    let on_its_pool = |settings: &str| format!("x-preview: {{{settings}}}\n{ROUTE}");
    up(&shop("", &on_its_pool(""))).fails(11, &["would be root on pool `shop` of production"]);
    up(&shop("", &on_its_pool("share_pool: true"))).fails(11, &["only the project's own file"]);
    let allowed = shop("x-preview: {share_pool: true}", &on_its_pool(""));
    allowed.run(&["--strict", "--env", "preview-42", "config"]).succeeds();
    up(&shop("x-hosts: !reset", &on_its_pool(""))).fails(11, &["needs a pool"]);
}

#[test]
fn shared_resources_are_refused_and_the_hints_help() {
    let web = |entry: &str| format!("services: {{web: {{{entry}}}}}");
    let own_volume = "volumes: {data: !override {}}".to_owned();
    for (more, message, cure) in [
        (web("ports: ['8080:80']"), "fixed port 8080", web("ports: !reset ")),
        (
            web("volumes: ['/srv:/srv']"),
            "shared path `/srv`",
            web("volumes: ['data:/srv']"),
        ),
        (
            web("x-ingress: {redirect_from: [www.example.org]}"),
            "serve `www.example.org`",
            web("x-ingress: {redirect_from: !reset }"),
        ),
        (
            web("x-ingress: {tls: !override {cert: a, key: b}}"),
            "private key",
            web("x-ingress: {tls: !override auto}"),
        ),
        (
            "volumes: {data: {external: true}}".to_owned(),
            "external volume `data`",
            own_volume.clone(),
        ),
        (
            "volumes: {data: {x-shared: true}}".to_owned(),
            "shared volume `data`",
            own_volume.clone(),
        ),
        (
            "volumes: {data: {name: rows}}".to_owned(),
            "shared volume `data`",
            own_volume.clone(),
        ),
        (
            "volumes: {data: {driver_opts: {type: nfs, device: ':/a'}}}".to_owned(),
            "shared volume",
            own_volume.clone(),
        ),
        (
            "networks: {default: {external: true, name: all}}".to_owned(),
            "external network",
            "networks: {default: {}}".to_owned(),
        ),
    ] {
        up(&usual(&more)).fails(11, &[message]);
        let cured = shop(&more, &format!("x-preview: {{}}\n{HOSTS}\n{ROUTE}\n---\n{cure}"));
        cured.run(&["--strict", "--env", "preview-42", "config"]).succeeds();
    }
    let cloud = "x-hosts: !override {site: {count: 1, openstack: {image: a, flavor: b}}}\nvolumes: {data: {driver: cinder, driver_opts: {size: 1}}}";
    up(&shop(
        cloud,
        &format!("x-preview: {{}}\nx-hosts: {{site: {{count: 1}}}}\n{ROUTE}"),
    ))
    .fails(11, &["Cinder volume `data`"]);
    up(&shop("", &format!("x-preview: {{}}\n{HOSTS}"))).fails(11, &["serve `example.org`", "${HOIST_ENV}"]);
}

#[test]
fn wrong_settings_name_their_line() {
    for (settings, code, message) in [
        ("{expires: 3}", 11, "`expires` must be a duration"),
        ("{limit: 0}", 11, "`limit` must be"),
        ("{expire: 3d}", 11, "no such key"),
        ("[1]", 11, "must be a mapping"),
        ("{data: stagin}", 2, "no environment `stagin`"),
        ("{data: preview-1}", 2, "has no `x-backup`"),
    ] {
        up(&shop("", &format!("x-preview: {settings}\n{HOSTS}\n{ROUTE}"))).fails(code, &[message]);
    }
}

#[test]
fn encrypted_values_of_production_stay_out() {
    let project = usual("services: {web: {env_file: web.env, environment: [TOKEN, MODE, OWN]}}");
    let sealed = |name| format!("{name}=ENC[AES256_GCM,data:AA==,iv:AA==,tag:AA==,type:str]\n");
    let end = format!("{}sops_version=3.9.0\n", sealed("sops_mac"));
    project.write(
        ".env",
        &format!("{}{}MODE=plain\n{end}", sealed("TOKEN"), sealed("OWN")),
    );
    project.write("web.env", &format!("{}{end}", sealed("KEY")));
    project.write(".env.preview", "OWN=of-$HOIST_ENV");
    let environment = &config(&project, "preview-42")["services"]["web"]["environment"];
    assert_eq!(
        environment,
        &json!({"TOKEN": null, "MODE": "plain", "OWN": "of-preview-42"})
    );
    assert_eq!(
        config(&project, "")["services"]["web"]["environment"]["KEY"],
        "encrypted-by-sops"
    );
    // No `sops` is there, so any attempt to decrypt would fail before the refusal.
    project.write("compose.preview.yaml", &format!("x-preview: {{}}\n{ROUTE}"));
    let output = up(&project).exits(11).output();
    assert!(
        output.contains("from .env, and so lacks TOKEN\n") && output.contains("lacks KEY"),
        "{output}"
    );
}

#[test]
fn one_refusal_lists_secrets_and_backups_that_it_could_delete() {
    let preview = |settings: &str| format!("x-preview: {{data: production, {settings}}}\n{HOSTS}\n{ROUTE}");
    let web = "services: {web: {secrets: [hook], environment: [API_KEY]}}\nsecrets: {hook: {x-command: echo a}}";
    let project = shop(web, &preview(""));
    project.write(".env", "API_KEY=marker");
    let output = up(&project).exits(11).output();
    for part in ["can delete the backups", "the secret `hook`", "`API_KEY` from `.env`"] {
        assert!(output.contains(part), "{part}: {output}");
    }
    // Each command fails, so the error names the first secret that the preview fetches.
    let secrets = "secrets: {hook: {x-command: echo a}, writer: {x-command: 'false'}, reader: {x-command: 'false'}}";
    let backup = |more: &str| format!("x-backup: {{environment: writer, {more}}}\n{secrets}");
    up(&shop(&backup("read_only: {environment: reader}"), &preview(""))).fails(9, &["secret `reader`"]);
    up(&shop(&backup(""), &preview("share_backups: true"))).fails(9, &["secret `writer`"]);
}
