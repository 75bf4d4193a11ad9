use std::time::Duration;

use super::*;

/// The folder with `docker-credential-fake`.
const HELPERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/client_config/logins");

struct Fixture {
    logins: Logins,
    problems: Arc<Mutex<Vec<String>>>,
    _folder: tempfile::TempDir,
}

impl Fixture {
    fn new(config: &str) -> Fixture {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("config.json");
        std::fs::write(&file, config).unwrap();
        let problems = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&problems);
        let path = format!("{HELPERS}:/usr/bin:/bin");
        Fixture {
            logins: Logins::new(file, Some(path.into()), move |problem| {
                seen.lock().unwrap().push(format!("{problem}; {}", problem.hint()));
            }),
            problems,
            _folder: folder,
        }
    }

    async fn login(&self, image: &str) -> Option<DockerCredentials> {
        let image = ImageName::parse(image);
        self.logins.for_image(&image).await.for_image(&image)
    }

    async fn password(&self, image: &str) -> Option<String> {
        self.login(image).await?.password
    }

    fn problems(&self) -> Vec<String> {
        self.problems.lock().unwrap().clone()
    }
}

#[tokio::test]
async fn stored_logins_are_found_by_registry() {
    let fixture = Fixture::new(
        r#"{"auths": {
            "docker.io": {"auth": "YW5uYTpwOnc="},
            "https://index.docker.io/v1/": {},
            "https://r.example/v2/": {"username": "bob", "password": "one"},
            "localhost:5000": {"username": "bob", "password": "two"},
            "empty.example": {}
        }}"#,
    );
    let hub = fixture.login("nginx").await.unwrap();
    assert_eq!(
        (hub.username.as_deref(), hub.password.as_deref()),
        (Some("anna"), Some("p:w"))
    );
    assert_eq!(fixture.password("r.example/a").await.as_deref(), Some("one"));
    assert_eq!(fixture.password("localhost:5000/a/b:1").await.as_deref(), Some("two"));
    assert!(fixture.login("empty.example/a").await.is_none());
    assert!(fixture.login("other.example/a").await.is_none());
    assert!(fixture.problems().is_empty());
}

#[tokio::test]
async fn helper_of_a_registry_precedes_store_and_file() {
    let fixture = Fixture::new(
        r#"{
            "auths": {
                "r.example": {"username": "bob", "password": "stored"},
                "plain.example": {"username": "bob", "password": "stored"}
            },
            "credHelpers": {"https://r.example": "fake", "plain.example": ""},
            "credsStore": "absent"
        }"#,
    );
    let found = fixture.login("r.example/a").await.unwrap();
    assert_eq!(found.username.as_deref(), Some("ann"));
    assert_eq!(found.serveraddress.as_deref(), Some("r.example"));
    assert_eq!(fixture.password("plain.example/a").await.as_deref(), Some("stored"));
    assert!(fixture.problems().is_empty());
}

#[tokio::test]
async fn helper_is_asked_once_for_each_registry() {
    let fixture = Fixture::new(r#"{"credsStore": "fake"}"#);
    let (one, other) = tokio::join!(fixture.password("r.example/a"), fixture.password("r.example/b"));
    assert!(one.is_some());
    assert_eq!(one, other);
    assert_eq!(one, fixture.password("r.example/c").await);
    assert_ne!(one, fixture.password("other.example/a").await);
}

#[tokio::test]
async fn helper_knows_docker_hub_by_its_address() {
    let fixture = Fixture::new(r#"{"credsStore": "fake"}"#);
    let hub = fixture.login("nginx").await.unwrap();
    assert_eq!(hub.serveraddress.as_deref(), Some("https://index.docker.io/v1/"));
}

#[tokio::test]
async fn helper_can_return_an_identity_token() {
    let fixture = Fixture::new(r#"{"credsStore": "fake"}"#);
    let found = fixture.login("token.example/a").await.unwrap();
    assert_eq!(found.identitytoken.as_deref(), Some("identity"));
    assert!(found.username.is_none() && found.password.is_none());
}

#[tokio::test]
async fn registry_without_a_login_is_asked_anonymously() {
    let fixture = Fixture::new(r#"{"credsStore": "fake"}"#);
    assert!(fixture.login("unknown.example/a").await.is_none());
    assert!(fixture.problems().is_empty());
}

#[tokio::test]
async fn problem_names_registry_helper_and_file() {
    let fixture = Fixture::new(r#"{"credsStore": "absent", "credHelpers": {"expired.example": "fake"}}"#);
    for _ in 0..2 {
        assert!(fixture.login("r.example/a").await.is_none());
        assert!(fixture.login("expired.example/a").await.is_none());
    }
    let problems = fixture.problems();
    assert_eq!(problems.len(), 2, "{problems:?}");
    for words in [
        "`r.example`",
        "`docker-credential-absent` is not installed",
        "config.json",
        "`credsStore`",
    ] {
        assert!(problems[0].contains(words), "{problems:?}");
    }
    for words in [
        "`docker-credential-fake` failed: the session has expired",
        "`credHelpers`",
    ] {
        assert!(problems[1].contains(words), "{problems:?}");
    }
}

#[tokio::test]
async fn problems_and_debug_output_contain_no_secrets() {
    let fixture = Fixture::new(r#"{"credsStore": "fake"}"#);
    for registry in ["failing.example", "garbled.example"] {
        assert!(fixture.login(&format!("{registry}/a")).await.is_none());
    }
    let broken = Fixture::new(r#"{"auths": {"r.example": {"password": "hunter2"}}, "credsStore": ["hunter2"]}"#);
    assert!(broken.login("r.example/a").await.is_none());
    let problems = [fixture.problems(), broken.problems()].concat();
    assert_eq!(problems.len(), 3);
    assert!(!problems.concat().contains("hunter2"), "{problems:?}");
    let credentials = fixture.logins.for_image(&ImageName::parse("r.example/a")).await;
    let shown = format!("{credentials:?}");
    assert!(shown.contains("r.example") && !shown.contains("process"), "{shown}");
}

#[tokio::test]
async fn helper_that_hangs_is_stopped() {
    let path = OsString::from(format!("{HELPERS}:/usr/bin:/bin"));
    let helper = Helper {
        timeout: Duration::from_millis(200),
        ..Helper::new("fake", Some(&path))
    };
    let reason = helper.get("slow.example").await.unwrap_err();
    assert_eq!(reason, "did not answer within 0.2 s");
}

#[tokio::test]
async fn build_gets_the_logins_of_all_known_registries() {
    let fixture = Fixture::new(
        r#"{"auths": {"r.example": {}}, "credHelpers": {"unknown.example": "fake"}, "credsStore": "fake"}"#,
    );
    let all = fixture.logins.for_build().await.for_build();
    let mut registries: Vec<&str> = all.keys().map(String::as_str).collect();
    registries.sort_unstable();
    assert_eq!(
        registries,
        ["https://index.docker.io/v1/", "listed.example", "r.example"]
    );
}

#[tokio::test]
async fn build_reports_no_problems_of_unused_registries() {
    let fixture = Fixture::new(r#"{"credHelpers": {"expired.example": "fake", "path.example": "../fake"}}"#);
    fixture.logins.for_build().await;
    assert_eq!(fixture.problems(), Vec::<String>::new());
    assert!(fixture.login("path.example/a").await.is_none());
    let problems = fixture.problems();
    assert!(problems[0].contains("is not the name of a program"), "{problems:?}");
}

#[tokio::test]
async fn variable_precedes_helpers_and_is_never_quoted() {
    let with = |variable| {
        let mut fixture = Fixture::new(r#"{"credsStore": "fake"}"#);
        fixture.logins = fixture.logins.with_variable(Some(variable));
        fixture
    };
    let valid = with(r#"{"auths": {"r.example": {"auth": "YW5uYTpwOnc="}}}"#);
    assert_eq!(valid.password("r.example/a").await.as_deref(), Some("p:w"));
    let invalid = with(r#"{"auths": "swordfish"}"#);
    assert_eq!(
        invalid.login("r.example/a").await.unwrap().username.as_deref(),
        Some("ann")
    );
    let problems = invalid.problems().concat();
    assert!(
        problems.contains("`DOCKER_AUTH_CONFIG` is ignored") && !problems.contains("swordfish"),
        "{problems}"
    );
}
