//! Builds the request for a token (Identity API v3) from the settings of a cloud.

use serde_json::{Value, json};

use super::{CloudError, CloudSettings, wrong};

/// Has no `Debug`, because it contains secrets.
#[derive(Clone)]
pub struct Credentials {
    /// The body of `POST /auth/tokens`.
    pub request: Value,
}

impl Credentials {
    pub(super) fn of(
        cloud: &str,
        settings: &CloudSettings,
        ask_password: Option<fn(&str) -> Option<String>>,
    ) -> Result<Credentials, CloudError> {
        let missing = |key: &str| {
            let hint = format!(
                "set `OS_{}`, or `{key}` under `auth` in `clouds.yaml` or `secure.yaml`",
                key.to_uppercase()
            );
            wrong(cloud, format!("`{key}` is missing"), hint)
        };
        let required = |key: &str| settings.get(key).ok_or_else(|| missing(key));
        let user = || reference(settings, "user", "username").ok_or_else(|| missing("username"));
        let mut identity = serde_json::Map::new();
        for kind in auth_types(settings).split(',') {
            let (method, proof) = match kind.trim_start_matches("v3") {
                "password" => {
                    let mut user = user()?;
                    let password = settings.get("password").map(str::to_owned);
                    let password = password.or_else(|| ask_password?(&format!("OpenStack password for {cloud}: ")));
                    user["password"] = password.ok_or_else(|| missing("password"))?.into();
                    ("password", json!({"user": user}))
                }
                "token" => ("token", json!({"id": required("token")?})),
                "applicationcredential" | "application_credential" => {
                    let secret = required("application_credential_secret")?;
                    let proof = match (
                        required("application_credential_id"),
                        settings.get("application_credential_name"),
                    ) {
                        (Err(_), Some(name)) => json!({"name": name, "user": user()?, "secret": secret}),
                        (id, _) => json!({"id": id?, "secret": secret}),
                    };
                    ("application_credential", proof)
                }
                _ => {
                    let hint = "use an application credential, or `OS_AUTH_TYPE=token` with `OS_TOKEN` from `openstack token issue`";
                    return Err(wrong(cloud, format!("`auth_type` `{kind}` is not supported"), hint));
                }
            };
            identity.insert(method.to_owned(), proof);
        }
        let scope = match settings.get("trust_id") {
            // The credential belongs to a project, and Keystone refuses a login that names it again.
            _ if identity.contains_key("application_credential") => None,
            Some(id) => Some(json!({"OS-TRUST:trust": {"id": id}})),
            None => reference(settings, "project", "project_name").map(|project| json!({"project": project})),
        };
        identity.insert("methods".to_owned(), identity.keys().cloned().collect());
        let mut request = json!({"auth": {"identity": identity}});
        if let Some(scope) = scope {
            request["auth"]["scope"] = scope;
        }
        Ok(Credentials { request })
    }

    /// Returns the token that the operator logs in with.
    pub fn token(&self) -> Option<&str> {
        self.request["auth"]["identity"]["token"]["id"].as_str()
    }

    /// Returns whether a token for this project is what the settings ask for.
    pub fn accept(&self, project: &Value) -> bool {
        let wanted = &self.request["auth"]["scope"]["project"];
        ["id", "name"]
            .iter()
            .all(|key| wanted[key].is_null() || wanted[key] == project[key])
    }
}

/// Returns the methods of the login, with commas.
fn auth_types(settings: &CloudSettings) -> &str {
    let has = |key| settings.get(key).is_some();
    match settings.get("auth_type") {
        Some("v3multifactor") => settings.get("auth_methods").unwrap_or("password"),
        Some(kind) => kind,
        None if has("application_credential_secret") => "applicationcredential",
        None if has("token") && !has("password") => "token",
        None => "password",
    }
}

/// Names the user or the project: by its id, or else by its name and domain.
fn reference(settings: &CloudSettings, kind: &str, name: &str) -> Option<Value> {
    if let Some(id) = settings.get(&format!("{kind}_id")) {
        return Some(json!({"id": id}));
    }
    let (own_id, own_name) = (format!("{kind}_domain_id"), format!("{kind}_domain_name"));
    let keys = [
        &own_id,
        "domain_id",
        &own_name,
        "domain_name",
        "default_domain_id",
        "default_domain_name",
        "default_domain",
    ];
    let domain = keys.iter().find_map(|key| {
        let field = if key.ends_with("name") { "name" } else { "id" };
        Some(json!({field: settings.get(key)?}))
    });
    Some(json!({"name": settings.get(name)?, "domain": domain}))
}
