use super::*;

fn inputs(directory: &Path, variables: &[(&str, &str)]) -> CloudInputs {
    let mut variables: BTreeMap<String, String> = variables
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    variables
        .entry("HOME".into())
        .or_insert_with(|| directory.join("home").display().to_string());
    CloudInputs {
        variables,
        directory: directory.join("here"),
        ask_password: Some(|_| Some("typed".to_owned())),
    }
}

fn write(path: &Path, text: &str) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, text).unwrap();
}

fn cloud(name: &str) -> Openstack {
    Openstack {
        cloud: Some(name.into()),
        ..Openstack::default()
    }
}

const CLOUDS: &str = "
clouds:
  base: &base
    region_name: RegionOne
    auth: {auth_url: 'https://one.example.org:5000/v3', username: ops, project_name: shop}
  dev:
    <<: *base
  numbers:
    auth: {auth_url: 'https://one.example.org', username: ops, password: 12345}
  other: {profile: vendor, auth: {application_credential_id: a1, application_credential_secret: s}}
  quick: {verify: false, interface: internalURL, auth: {auth_url: 'https://q', token: t}}
  certificate: {cert: ./me.pem, auth: {auth_url: 'https://q'}}
  oidc: {auth_type: v3oidcpassword, auth: {auth_url: 'https://q'}}
";

fn region(access: &CloudAccess) -> String {
    access.of_service(&[], "region_name").unwrap()
}

fn password(access: &CloudAccess) -> &Value {
    &access.credentials.request["auth"]["identity"]["password"]["user"]["password"]
}

#[test]
fn first_clouds_yaml_is_merged_with_secure_yaml() {
    let folder = tempfile::tempdir().unwrap();
    let access = || inputs(folder.path(), &[]).access(&cloud("dev")).unwrap();
    write(&folder.path().join("home/.config/openstack/clouds.yaml"), CLOUDS);
    assert_eq!(password(&access()), "typed");
    write(
        &folder.path().join("home/.config/openstack/secure.yaml"),
        "clouds: {dev: {auth: {password: hunter2}}}",
    );
    assert_eq!(access().auth_url.as_str(), "https://one.example.org:5000/v3");
    assert_eq!(password(&access()), "hunter2");
    assert_eq!(region(&access()), "RegionOne");
    write(
        &folder.path().join("here/clouds.yaml"),
        "clouds: {dev: {auth: {auth_url: 'https://here', username: ops}}}",
    );
    assert_eq!(access().auth_url.as_str(), "https://here/");
}

#[test]
fn os_client_config_file_is_the_only_file_read() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("here/clouds.yaml"), CLOUDS);
    let file = folder.path().join("mine.yaml");
    let inputs = inputs(
        folder.path(),
        &[("OS_CLIENT_CONFIG_FILE", file.to_str().unwrap()), ("OS_CLOUD", "mine")],
    );
    let error = inputs.access(&Openstack::default()).err().unwrap();
    assert!(
        error.to_string().ends_with("mine.yaml, which does not exist"),
        "{error}"
    );
    write(&file, "clouds: {mine: {auth: {auth_url: 'https://mine', token: t}}}");
    assert_eq!(
        inputs.access(&Openstack::default()).unwrap().auth_url.as_str(),
        "https://mine/"
    );
    let error = inputs.access(&cloud("dev")).err().unwrap();
    assert!(error.to_string().starts_with("no cloud `dev` in "), "{error}");
    assert_eq!(error.hint().as_deref(), Some("use an existing entry: mine"));
}

#[test]
fn cloud_can_be_configured_by_environment_variables() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("home/ca.pem"), "certificate");
    let variables = [
        ("OS_AUTH_URL", "https://v:5000/v3"),
        ("OS_USERNAME", "ops"),
        ("OS_PASSWORD", "p"),
        ("OS_TENANT_NAME", "shop"),
        ("OS_ENDPOINT_TYPE", "internalURL"),
        ("OS_CACERT", "~/ca.pem"),
        ("OS_INSECURE", "true"),
    ];
    let access = inputs(folder.path(), &variables).access(&Openstack::default()).unwrap();
    assert_eq!(access.of_service(&[], "interface").unwrap(), "internalURL");
    assert_eq!(access.cacert.as_deref(), Some("certificate"));
    assert!(!access.insecure, "only a file can disable the verification");
    assert_eq!(access.credentials.request["auth"]["scope"]["project"]["name"], "shop");
}

#[test]
fn application_credentials_omit_the_project() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("here/clouds.yaml"), CLOUDS);
    write(
        &folder.path().join("here/clouds-public.yaml"),
        "public-clouds: {vendor: {region_name: far, auth: {auth_url: 'https://vendor', project_name: x}}}",
    );
    let access = inputs(folder.path(), &[]).access(&cloud("other")).unwrap();
    assert_eq!(
        access.credentials.request["auth"]["identity"]["methods"][0],
        "application_credential"
    );
    assert_eq!(access.credentials.request["auth"].get("scope"), None);
    assert_eq!(region(&access), "far");
}

#[test]
fn token_verify_and_numeric_password_are_parsed() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("here/clouds.yaml"), CLOUDS);
    let inputs = inputs(folder.path(), &[]);
    let quick = inputs.access(&cloud("quick")).unwrap();
    assert_eq!((quick.credentials.token(), quick.insecure), (Some("t"), true));
    assert_eq!(password(&inputs.access(&cloud("numbers")).unwrap()), "12345");
}

#[test]
fn region_selects_the_keystone_of_a_known_profile() {
    let folder = tempfile::tempdir().unwrap();
    write(
        &folder.path().join("here/clouds.yaml"),
        "clouds: {t: {profile: otc, auth: {token: t}}}",
    );
    let keystone = |variables| inputs(folder.path(), variables).access(&cloud("t")).unwrap().auth_url;
    assert_eq!(keystone(&[]).as_str(), "https://iam.eu-de.otc.t-systems.com/v3");
    assert_eq!(
        keystone(&[("OS_REGION_NAME", "eu-nl")]).as_str(),
        "https://iam.eu-nl.otc.t-systems.com/v3"
    );
}

#[test]
fn group_settings_override_clouds_yaml() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("here/clouds.yaml"), CLOUDS);
    let settings = Openstack {
        region: Some("RegionTwo".into()),
        interface: Some(CloudInterface::Admin),
        insecure: true,
        ..cloud("dev")
    };
    let access = inputs(folder.path(), &[("OS_REGION_NAME", "other")])
        .access(&settings)
        .unwrap();
    assert_eq!(region(&access), "RegionTwo");
    assert_eq!(access.of_service(&[], "interface").unwrap(), "admin");
    assert!(access.insecure);
}

#[test]
fn unusable_configuration_is_rejected_with_a_reason() {
    let folder = tempfile::tempdir().unwrap();
    let nothing = inputs(folder.path(), &[]);
    let refusal = |settings: &Openstack, inputs: &CloudInputs| inputs.access(settings).err().unwrap().to_string();
    assert!(refusal(&Openstack::default(), &nothing).starts_with("no cloud is configured"));
    assert_eq!(
        refusal(&cloud("dev"), &nothing),
        "no `clouds.yaml` found for cloud `dev`"
    );
    write(&folder.path().join("here/clouds.yaml"), CLOUDS);
    let windows = inputs(folder.path(), &[("OS_AUTH_TYPE", "password\r")]);
    assert_eq!(
        refusal(&cloud("dev"), &windows),
        "`OS_AUTH_TYPE` ends with a carriage return"
    );
    let unattended = CloudInputs {
        ask_password: None,
        ..nothing.clone()
    };
    assert_eq!(
        refusal(&cloud("dev"), &unattended),
        "cloud `dev`: `password` is missing"
    );
    assert!(refusal(&cloud("certificate"), &nothing).contains("client certificate"));
    assert!(refusal(&cloud("oidc"), &nothing).contains("`v3oidcpassword` is not supported"));
    write(
        &folder.path().join("here/clouds.yaml"),
        "clouds: {dev: {auth: {password: hunter2}",
    );
    assert!(!refusal(&cloud("dev"), &nothing).contains("hunter2"));
}
