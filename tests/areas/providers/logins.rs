//! Logs in with many forms of `clouds.yaml` and `OS_*`, and compares user, project and region with
//! those of the official client.

use std::fs::File;
use std::process::Stdio;

use hoist_test_support::{Running, run};
use serde_json::Value;

use crate::shared::lab::{Lab, STOPS_AT_DOCKER};

/// Each line has the entry `c` of `clouds.yaml`, the variables without `OS_`, and the entry of
/// `secure.yaml`. The test fills in the words in capitals.
const FORMS: &str = "
auth: {URL, username: demo, project_id: <demo>, project_name: demo, user_domain_name: Default}, REGIONS | PASSWORD=lab
auth: {URL, DEMO}, REGIONS | REGION_NAME=RegionTwo
auth: {URL, DEMO}, region_name: [RegionTwo, RegionOne]
auth: {URL, DEMO}, region_name: 'RegionTwo,RegionOne'
auth: {URL, DEMO}, regions: [{name: RegionTwo, values: {auth: {OPS, project_name: shop, domain_name: corp}}}]
auth: {URL, DEMO}, interface: internal
auth: {URL, DEMO}, region_name: RegionOne, endpoint_type: internalURL
auth: {URL, DEMO}, default_domain: corp
auth: {URL, DEMO}, auth_type: v3password, verify: no
auth: {URL, DEMO}, compute_interface: admin, compute_endpoint_override: 'http://127.0.0.1:8774/v2.1'
auth: {URL, DEMO, domain_id: default}, auth_type: v3multifactor, auth_methods: [v3password]
auth: {auth_url: 'http://127.0.0.1:5000', DEMO}
auth: {auth_url: 'http://127.0.0.1:5000/v3/', DEMO}
auth: {auth_url: 'http://127.0.0.1:5000/v3', username: demo, password: wrong, project_name: demo} | PASSWORD=lab
URL, DEMO
auth: {URL, username: demo, password: lab, tenant_name: demo}
auth: {URL, username: demo, password: lab, tenant_id: <demo>}
auth: {URL, OPS, project_name: shop, domain_name: corp}
auth: {URL, OPS, project_name: shop, domain_id: <corp>}
auth: {URL, OPS, project_name: demo, user_domain_name: corp}
auth: {URL, OPS, project_name: demo, domain_name: corp, project_domain_name: Default}
auth: {URL, OPS, project-name: shop, user-domain-name: corp, project-domain-name: corp}
auth: {URL, user_id: <ops>, password: 12e3, project_id: <shop>}
auth: {URL, OPS, project_name: shop} | DEFAULT_DOMAIN=<corp>
auth: {URL, OPS, project_name: demo, user_domain_name: corp} | PROJECT_ID=<shop>
auth: {URL, OPS, project_id: <shop>, user_domain_name: corp} | PROJECT_NAME=demo
auth: {URL, DEMO} | USERNAME=ops PASSWORD=12e3 USER_DOMAIN_NAME=corp
auth: {URL, username: demo, password: old, project_name: demo} | | auth: {password: lab}
| CLOUD=c | auth: {URL, DEMO}
profile: vendor, auth: {DEMO}
profile: 'http://127.0.0.1:8099', auth: {DEMO}
profile: unknown, auth: {URL, DEMO}
APPLICATION, auth: {URL, application_credential_id: <credential>, application_credential_secret: s3}
APPLICATION, auth: {URL, application_credential_name: NAMED, application_credential_secret: s3, user_id: <user>}
APPLICATION, auth: {URL, application_credential_name: NAMED, username: demo, user_domain_name: Default} | APPLICATION_CREDENTIAL_SECRET=s3
auth_type: token, auth: {URL, token: <token>, project_id: <demo>}
auth: {URL, OPS, user_domain_name: corp, trust_id: <trust>}
| KEYSTONE USERNAME=demo PASSWORD=lab TENANT_NAME=demo
| KEYSTONE USERNAME=ops PASSWORD=12e3 PROJECT_NAME=shop DOMAIN_NAME=corp REGION_NAME=RegionTwo
| KEYSTONE TOKEN=<token> PROJECT_ID=<demo> AUTH_TYPE=v3token
| KEYSTONE AUTH_TYPE=v3applicationcredential APPLICATION_CREDENTIAL_ID=<credential> APPLICATION_CREDENTIAL_SECRET=s3";

const WORDS: [(&str, &str); 6] = [
    ("URL,", "auth_url: 'http://127.0.0.1:5000/v3',"),
    ("KEYSTONE", "AUTH_URL=http://127.0.0.1:5000/v3"),
    ("DEMO", "username: demo, password: lab, project_name: demo"),
    ("OPS", "username: ops, password: 12e3"),
    ("REGIONS", "regions: [RegionOne, RegionTwo]"),
    ("APPLICATION,", "auth_type: v3applicationcredential,"),
];

const PROFILE: &str = r#"{"auth": {"auth_url": "http://127.0.0.1:5000/v3"}, "regions": ["RegionTwo"]}"#;

fn lab() -> Lab {
    let mut lab = Lab::with(&format!(
        "x-hosts: {{web: {{openstack: {{}}}}}}\n{STOPS_AT_DOCKER}\nservices: {{page: {{image: registry.invalid/page}}}}\n"
    ));
    lab.edit("  cloud: lab\n", "");
    lab.unset("OS_CLIENT_CONFIG_FILE");
    lab
}

/// Returns the ids that the forms name in angle brackets.
fn ids(lab: &Lab, credential: &str) -> Vec<(&'static str, String)> {
    let shown = [
        "domain show corp",
        "project show demo",
        "project show shop",
        "user show demo",
        "user show ops",
        "role show member",
    ];
    let shown = shown.map(|command| format!("{command} -f value -c id\n")).concat();
    let printed = lab
        .cloud
        .typed_by_admin(&format!("image set --public debian-12\n{shown}"));
    let mut all: Vec<String> = printed.split_whitespace().map(str::to_owned).collect();
    let created = lab.cloud.ask_all([
        &format!("application credential create --secret s3 {credential}"),
        "token issue",
        &format!(
            "trust create --project {} --role {} {} {}",
            all[1], all[5], all[3], all[4]
        ),
    ]);
    all.extend(created.map(|one| one.get("id").unwrap_or(&one["ID"]).as_str().unwrap().to_owned()));
    [
        "corp",
        "demo",
        "shop",
        "user",
        "ops",
        "role",
        "credential",
        "token",
        "trust",
    ]
    .into_iter()
    .zip(all)
    .collect()
}

#[test]
fn each_form_gives_the_login_of_the_official_client() {
    let (lab, credential) = (lab(), format!("c{}", fastrand::u32(..)));
    let ids = ids(&lab, &credential);
    let name = |id: &Value| ids.iter().find(|(_, own)| id == own).unwrap().0.replace("user", "demo");
    let mut forms = WORDS
        .iter()
        .fold(FORMS.replace("NAMED", &credential), |text, (word, value)| {
            text.replace(word, value)
        });
    forms = ids
        .iter()
        .fold(forms, |text, (word, id)| text.replace(&format!("<{word}>"), id));
    lab.write_file(
        "project/clouds-public.yaml",
        &format!("public-clouds: {{vendor: {PROFILE}}}"),
    );
    lab.write_file(
        "site/.well-known/openstack/api",
        &format!(r#"{{"name": "site", "profile": {PROFILE}}}"#),
    );
    let _site =
        Running::start(
            lab.program("python3")
                .args(["-m", "http.server", "-b", "127.0.0.1", "-d", "../site", "8099"]),
        );
    lab.write_file("home/questions", "token issue -f json\nconfiguration show -f json\n");
    let mut differences = Vec::new();
    for form in forms.trim().lines() {
        let parts: Vec<&str> = form.split('|').map(str::trim).chain(["", ""]).collect();
        for (file, entry) in [("clouds", parts[0]), ("secure", parts[2])] {
            let key = if entry.is_empty() { "other" } else { "c" };
            lab.write_file(
                &format!("project/{file}.yaml"),
                &format!("clouds: {{{key}: {{{entry}}}}}"),
            );
        }
        let variables = parts[1]
            .split_whitespace()
            // Without it, the client has no default domain.
            .chain(["IDENTITY_API_VERSION=3"])
            .chain((!parts[0].is_empty()).then_some("CLOUD=c"));
        let variables = variables.map(|pair| {
            pair.split_once('=')
                .map(|(key, value)| (format!("OS_{key}"), value))
                .unwrap()
        });
        let mut client = lab.program(lab.cloud.state.with_file_name("venv/bin/openstack").to_str().unwrap());
        client
            .envs(variables.clone())
            .stdin(File::open(lab.home().join("questions")).unwrap());
        let client = client.stdout(Stdio::piped()).spawn().unwrap();
        let planned = run(lab.command_in("project", &["plan"]).envs(variables));
        let printed = client.wait_with_output().unwrap().stdout;
        let answers: Vec<Value> = serde_json::Deserializer::from_slice(&printed)
            .into_iter()
            .map_while(Result::ok)
            .collect();
        let [token, settings] = &answers[..] else {
            differences.push(format!("{form}: the client gets no token"));
            continue;
        };
        let region = settings["region_name"].as_str().unwrap_or_default();
        let expected = [
            format!("project `{}`, region `{region}", name(&token["project_id"])),
            format!("user `{}`", name(&token["user_id"])),
        ];
        if planned.code != Some(0) || !expected.iter().all(|part| planned.output().contains(part)) {
            differences.push(format!("{form}: {expected:?}: {planned}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn password_is_asked_once_and_only_on_a_terminal() {
    let mut lab = lab();
    let entry = "auth_url: 'http://127.0.0.1:5000', username: ops, user_domain_name: corp, project_name: demo";
    lab.write_file("project/clouds.yaml", &format!("clouds: {{c: {{auth: {{{entry}}}}}}}"));
    lab.set("OS_CLOUD", "c");
    lab.hoist(&["plan"])
        .fails(27, &["`password` is missing", "set `OS_PASSWORD`"]);
    let typing = "(timeout 30 sh -c 'until grep -qs password screen; do sleep 0.1; done'; printf '12x\\177e3\\r') \
                  | script --quiet --flush --return --command \"$0 down\" screen";
    let screen = run(lab.program("sh").args(["-c", typing, env!("CARGO_BIN_EXE_hoist")]))
        .succeeds()
        .output();
    assert!(
        screen.matches("OpenStack password for c: ").count() == 1 && !screen.contains("12x"),
        "{screen}"
    );

    lab.set("OS_AUTH_TYPE", "token");
    lab.set("OS_TOKEN", "expired-token");
    assert!(
        !lab.hoist(&["plan"])
            .fails(27, &["refuses the login", "check the password, token"])
            .output()
            .contains("expired-token")
    );
    // Without a project, Keystone would exchange it for a token without a catalog.
    lab.set("OS_TOKEN", lab.cloud.ask(&["token", "issue"])["id"].as_str().unwrap());
    lab.write_file(
        "project/clouds.yaml",
        "clouds: {c: {auth: {auth_url: 'http://127.0.0.1:5000'}}}",
    );
    lab.says(&["plan"], &["project `demo`"]);
}
