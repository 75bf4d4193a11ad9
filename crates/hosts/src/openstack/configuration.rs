//! Finds the cloud's settings and credentials as the `openstack` client does.
//!
//! Later sources win: a profile, `clouds.yaml`, `secure.yaml`, the `values` of the region, the
//! `OS_*` variables, and `x-openstack`. Error messages and debug output contain no secrets.

mod credentials;
mod files;
mod profiles;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

pub use credentials::Credentials;

use super::error::CloudError;
use hoist_compose::model::{CloudInterface, Openstack};

const OF_VARIABLES: &str = "the OS_* variables";

/// The inputs from the operator's machine.
#[derive(Clone, Default)]
pub struct CloudInputs {
    /// All environment variables. Only `OS_*`, `HOME` and `XDG_CONFIG_HOME` are used.
    pub variables: BTreeMap<String, String>,
    /// The working directory of the command.
    pub directory: PathBuf,
    /// Shows a question and returns the password. `None` without a terminal.
    pub ask_password: Option<fn(&str) -> Option<String>>,
}

/// Leaves out the variables, because they may contain passwords.
impl std::fmt::Debug for CloudInputs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CloudInputs")
            .field("directory", &self.directory)
            .finish_non_exhaustive()
    }
}

/// The settings for logging in to one cloud.
#[derive(Clone)]
pub struct CloudAccess {
    /// The cloud's entry in `clouds.yaml`, or `the OS_* variables`.
    pub name: String,
    pub auth_url: url::Url,
    pub credentials: Credentials,
    /// CA certificates in PEM, if the cloud has its own.
    pub cacert: Option<String>,
    pub insecure: bool,
    settings: CloudSettings,
}

impl CloudAccess {
    /// Returns a setting such as `interface` for a service with these types: its own
    /// (`compute_interface`), or else that of all services.
    pub fn of_service(&self, types: &[&str], key: &str) -> Option<String> {
        let own = types.iter().map(|kind| format!("{}_{key}", kind.replace('-', "_")));
        own.chain([key.to_owned()]).find_map(|key| self.settings.expanded(&key))
    }
}

/// The keys of a cloud and of its `auth`, in one map.
#[derive(Clone, Default)]
struct CloudSettings(BTreeMap<String, String>);

impl CloudSettings {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Returns a value with its `{region_name}` filled in.
    fn expanded(&self, key: &str) -> Option<String> {
        Some(
            self.get(key)?
                .replace("{region_name}", self.get("region_name").unwrap_or_default()),
        )
    }

    fn is(&self, key: &str, truth: bool) -> bool {
        self.get(key)
            .is_some_and(|text| text.eq_ignore_ascii_case(&truth.to_string()))
    }

    /// Overrides settings. Within one source, the present name of a key wins over a former one.
    fn add(&mut self, source: &Map<String, Value>) {
        if let Some(auth) = source.get("auth").and_then(Value::as_object) {
            self.add(auth);
            if let Some(domain) = auth.get("default_domain").and_then(text) {
                self.0.insert("default_domain_name".to_owned(), domain);
            }
        }
        let mut entries = Vec::new();
        for (key, value) in source {
            let key = key.replace('-', "_");
            let present = match key.as_str() {
                "auth_token" => "token".to_owned(),
                "auth_plugin" => "auth_type".to_owned(),
                "user_name" => "username".to_owned(),
                other => other
                    .replace("tenant_", "project_")
                    .replace("endpoint_type", "interface"),
            };
            entries.extend(text(value).map(|value| (present == key, present, value)));
        }
        entries.sort();
        self.0.extend(entries.into_iter().map(|(_, key, value)| (key, value)));
    }
}

/// Returns a scalar as text, and a list with commas. `None` if that is empty.
fn text(value: &Value) -> Option<String> {
    let written = match value {
        Value::Null | Value::Object(_) => return None,
        Value::String(text) => text.clone(),
        Value::Array(items) => Vec::from_iter(items.iter().filter_map(text)).join(","),
        other => other.to_string(),
    };
    Some(written).filter(|text| !text.is_empty())
}

/// Returns the regions of an entry or a profile, each with its own settings.
fn regions(source: &Map<String, Value>) -> Option<Vec<(String, Map<String, Value>)>> {
    let listed = ["regions", "region_name", "region-name"]
        .iter()
        .find_map(|key| source.get(*key))?;
    let all = match listed {
        Value::Array(all) => all.clone(),
        other => text(other)?.split(',').map(Value::from).collect(),
    };
    let read = |region: &Value| {
        let values = region["values"].as_object().cloned().unwrap_or_default();
        Some((text(region.get("name").unwrap_or(region))?, values))
    };
    Some(all.iter().filter_map(read).collect())
}

fn wrong(cloud: &str, message: impl std::fmt::Display, hint: impl Into<String>) -> CloudError {
    CloudError::Configuration {
        message: format!("cloud `{cloud}`: {message}"),
        hint: hint.into(),
    }
}

impl CloudInputs {
    fn get(&self, name: &str) -> Option<&str> {
        self.variables
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    pub(super) fn home(&self) -> &Path {
        Path::new(self.get("HOME").unwrap_or("/"))
    }

    /// Selects the cloud and merges all of its settings. Downloads a profile that is a URL.
    ///
    /// # Errors
    ///
    /// [`CloudError::Configuration`] with what is missing, and where to set it.
    pub fn access(&self, file: &Openstack) -> Result<CloudAccess, CloudError> {
        let variables = self.of_variables()?;
        let named = file.cloud.as_deref().or_else(|| self.get("OS_CLOUD"));
        let (name, sources) = match named.filter(|name| *name != self.get("OS_CLOUD_NAME").unwrap_or("envvars")) {
            Some(name) => (name, self.of_files(name)?),
            None if self.get("OS_AUTH_URL").is_some() => (OF_VARIABLES, Vec::new()),
            None => {
                return Err(CloudError::Configuration {
                    message:
                        "no cloud is configured: `cloud` in `x-openstack`, `OS_CLOUD` and `OS_AUTH_URL` are not set"
                            .into(),
                    hint: "set `cloud` to an entry of `clouds.yaml`, or set the `OS_*` variables".into(),
                });
            }
        };
        let known = sources.iter().rev().find_map(regions).unwrap_or_default();
        let region =
            (file.region.as_deref().or(self.get("OS_REGION_NAME"))).or(known.first().map(|(name, _)| name.as_str()));
        let of_region = known
            .iter()
            .filter(|(name, _)| Some(name.as_str()) == region)
            .map(|(_, values)| values);
        let interface = file.interface.map(|interface| match interface {
            CloudInterface::Public => "public",
            CloudInterface::Internal => "internal",
            CloudInterface::Admin => "admin",
        });
        let own = [
            ("region_name", region),
            ("interface", interface),
            ("cacert", file.cacert.as_ref().and_then(|path| path.to_str())),
            // The client lets its own default win over this key of a file.
            ("default_domain", self.get("OS_DEFAULT_DOMAIN").or(Some("default"))),
        ];
        let own = Map::from_iter(own.map(|(key, value)| (key.to_owned(), value.into())));
        let mut settings = CloudSettings::default();
        for source in sources.iter().chain(of_region).chain([&variables, &own]) {
            settings.add(source);
        }
        if let Some(key) = ["cert", "key"].into_iter().find(|key| settings.get(key).is_some()) {
            let message = format!("`{key}`: login with a client certificate is not supported");
            return Err(wrong(name, message, "use an application credential"));
        }
        let auth_url = settings
            .expanded("auth_url")
            .and_then(|text| text.parse::<url::Url>().ok());
        let Some(auth_url) = auth_url.filter(|url| ["http", "https"].contains(&url.scheme())) else {
            let hint = "set it to the address of Keystone: https://…:5000/v3";
            return Err(wrong(name, "`auth_url` is missing or no URL", hint));
        };
        let insecure = file.insecure || settings.is("verify", false) || settings.is("insecure", true);
        let cacert = settings.expanded("cacert").filter(|_| !insecure);
        Ok(CloudAccess {
            name: name.to_owned(),
            auth_url,
            cacert: cacert.map(|file| self.read_certificates(&file)).transpose()?,
            credentials: Credentials::of(name, &settings, self.ask_password)?,
            insecure,
            settings,
        })
    }

    /// Returns the variables with the keys of `clouds.yaml`. Only a file can disable the check of
    /// certificates.
    fn of_variables(&self) -> Result<Map<String, Value>, CloudError> {
        let mut all = Map::new();
        for (name, value) in &self.variables {
            let Some(key) = name
                .strip_prefix("OS_")
                .filter(|key| !["INSECURE", "VERIFY"].contains(key))
            else {
                continue;
            };
            if value.ends_with('\r') {
                return Err(CloudError::Configuration {
                    message: format!("`{name}` ends with a carriage return"),
                    hint:
                        "its `openrc` file has the line ends of Windows: convert it with `dos2unix`, and load it again"
                            .into(),
                });
            }
            all.insert(key.to_lowercase(), value.as_str().into());
        }
        Ok(all)
    }

    fn read_certificates(&self, file: &str) -> Result<String, CloudError> {
        let path = match file.strip_prefix("~/") {
            Some(rest) => self.home().join(rest),
            None => self.directory.join(file),
        };
        std::fs::read_to_string(&path).map_err(|source| CloudError::file("reading the `cacert` file", &path, source))
    }
}

#[cfg(test)]
mod tests;
