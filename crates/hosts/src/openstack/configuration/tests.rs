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

#[test]
fn first_clouds_yaml_is_merged_with_secure_yaml() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("home/.config/openstack/clouds.yaml"), CLOUDS);
    write(
        &folder.path().join("home/.config/openstack/secure.yaml"),
        "clouds: {dev: {auth: {password: hunter2}}}",
    );
    let access = inputs(folder.path(), &[]).access(&cloud("dev")).unwrap();
    assert_eq!(access.auth_url, "https://one.example.org:5000/v3");
    let auth = serde_json::to_value(access.config.auth.unwrap()).unwrap();
    assert_eq!(
        (auth["username"].as_str(), auth["password"].as_str()),
        (Some("ops"), Some("hunter2"))
    );
    assert_eq!(access.config.region_name.as_deref(), Some("RegionOne"));
    write(
        &folder.path().join("here/clouds.yaml"),
        "clouds: {dev: {auth: {auth_url: 'https://here'}}}",
    );
    assert_eq!(
        inputs(folder.path(), &[]).access(&cloud("dev")).unwrap().auth_url,
        "https://here"
    );
}

#[test]
fn os_client_config_file_is_the_only_file_read() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("here/clouds.yaml"), CLOUDS);
    write(
        &folder.path().join("mine.yaml"),
        "clouds: {mine: {auth: {auth_url: 'https://mine'}}}",
    );
    let file = folder.path().join("mine.yaml").display().to_string();
    let inputs = inputs(folder.path(), &[("OS_CLIENT_CONFIG_FILE", &file), ("OS_CLOUD", "mine")]);
    assert_eq!(inputs.access(&Openstack::default()).unwrap().auth_url, "https://mine");
    let error = inputs.access(&cloud("dev")).err().unwrap();
    assert!(error.to_string().starts_with("no cloud `dev` in "), "{error}");
    assert_eq!(error.hint().as_deref(), Some("use an existing entry: mine"));
}

#[test]
fn cloud_can_be_configured_by_environment_variables() {
    let folder = tempfile::tempdir().unwrap();
    let variables = [
        ("OS_AUTH_URL", "https://v:5000/v3"),
        ("OS_USERNAME", "ops"),
        ("OS_PASSWORD", "p"),
        ("OS_TENANT_NAME", "shop"),
        ("OS_ENDPOINT_TYPE", "internalURL"),
        ("OS_CACERT", "/ca.pem"),
        ("OS_INSECURE", "true"),
    ];
    let access = inputs(folder.path(), &variables).access(&Openstack::default()).unwrap();
    assert_eq!(access.config.interface.as_deref(), Some("internal"));
    assert_eq!(access.config.cacert.as_deref(), Some("/ca.pem"));
    assert_eq!(access.config.verify, None, "only a file can disable the verification");
    assert_eq!(access.config.auth.unwrap().project_name.as_deref(), Some("shop"));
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
    assert_eq!(access.config.auth_type.as_deref(), Some("v3applicationcredential"));
    assert_eq!(access.config.region_name.as_deref(), Some("far"));
    assert_eq!(access.config.auth.unwrap().project_name, None);
}

#[test]
fn token_verify_and_numeric_password_are_parsed() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("here/clouds.yaml"), CLOUDS);
    let inputs = inputs(folder.path(), &[]);
    let quick = inputs.access(&cloud("quick")).unwrap().config;
    assert_eq!(
        (quick.auth_type.as_deref(), quick.verify),
        (Some("v3token"), Some(false))
    );
    assert_eq!(quick.interface.as_deref(), Some("internal"));
    let numbers = inputs.access(&cloud("numbers")).unwrap().config.auth.unwrap();
    assert_eq!(serde_json::to_value(numbers).unwrap()["password"], "12345");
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
    let config = inputs(folder.path(), &[]).access(&settings).unwrap().config;
    assert_eq!(config.region_name.as_deref(), Some("RegionTwo"));
    assert_eq!(
        (config.interface.as_deref(), config.verify),
        (Some("admin"), Some(false))
    );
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
    assert!(refusal(&cloud("certificate"), &nothing).contains("client certificate"));
    assert!(refusal(&cloud("oidc"), &nothing).contains("`v3oidcpassword` is not supported"));
    write(
        &folder.path().join("here/clouds.yaml"),
        "clouds: {dev: {auth: {password: hunter2}",
    );
    assert!(!refusal(&cloud("dev"), &nothing).contains("hunter2"));
}
