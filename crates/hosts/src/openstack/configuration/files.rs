//! Reads the entry of a cloud from `clouds.yaml`, `secure.yaml` and `clouds-public.yaml`.

use std::path::PathBuf;

use serde_json::{Map, Value};

use super::{CloudError, CloudInputs, profiles};
use hoist_compose::parse::plain_1_1;

const NAMED_FILE: &str = "OS_CLIENT_CONFIG_FILE";

impl CloudInputs {
    /// Returns the profile and the entries of a cloud. Later ones win.
    pub(super) fn of_files(&self, name: &str) -> Result<Vec<Map<String, Value>>, CloudError> {
        let files = [
            self.read("clouds", NAMED_FILE)?,
            self.read("secure", "OS_CLIENT_SECURE_FILE")?,
        ];
        let entry = |(_, file): &(PathBuf, Value)| file["clouds"][name].as_object().cloned();
        let mut entries: Vec<_> = files.iter().flatten().filter_map(entry).collect();
        if entries.is_empty() {
            return Err(self.not_found(name, files[0].as_ref()));
        }
        let mut named = entries.iter().rev();
        if let Some(profile) = named.find_map(|entry| entry.get("profile").or(entry.get("cloud"))?.as_str()) {
            let public = self.read("clouds-public", "OS_CLIENT_VENDOR_FILE")?;
            let has_address = self.get("OS_AUTH_URL").is_some()
                || entries
                    .iter()
                    .any(|entry| entry.get("auth").is_some_and(|auth| auth["auth_url"].is_string()));
            let base = match public.and_then(|(_, public)| public["public-clouds"][profile].as_object().cloned()) {
                Some(own) => own,
                None => profiles::find(name, profile, has_address)?,
            };
            entries.insert(0, base);
        }
        Ok(entries)
    }

    fn not_found(&self, name: &str, file: Option<&(PathBuf, Value)>) -> CloudError {
        let missing = self.get(NAMED_FILE).filter(|file| !self.directory.join(file).exists());
        let (message, hint) = match (missing, file) {
            (Some(file), _) => (
                format!("no cloud `{name}`: `{NAMED_FILE}` names {file}, which does not exist"),
                "set it to the path of your `clouds.yaml`".to_owned(),
            ),
            (None, None) => {
                let folders = self.folders().map(|folder| folder.display().to_string());
                let folders = Vec::from_iter(indexmap::IndexSet::from(folders)).join(", ");
                (
                    format!("no `clouds.yaml` found for cloud `{name}`"),
                    format!("set `{NAMED_FILE}` to its path, or create it in one of these folders: {folders}"),
                )
            }
            (None, Some((file, content))) => {
                let known: Vec<String> = content["clouds"]
                    .as_object()
                    .into_iter()
                    .flat_map(Map::keys)
                    .cloned()
                    .collect();
                let hint = match known[..] {
                    [] => "add an entry for the cloud: the file has none".into(),
                    _ => format!("use an existing entry: {}", known.join(", ")),
                };
                (format!("no cloud `{name}` in {}", file.display()), hint)
            }
        };
        CloudError::Configuration { message, hint }
    }

    fn folders(&self) -> [PathBuf; 5] {
        let usual = self.home().join(".config");
        let own = self.get("XDG_CONFIG_HOME").map_or_else(|| usual.clone(), PathBuf::from);
        [
            self.directory.clone(),
            own.join("openstack"),
            usual.join("openstack"),
            "/etc/xdg/openstack".into(),
            "/etc/openstack".into(),
        ]
    }

    /// Reads the file that `variable` names, or else the first existing file with this name.
    fn read(&self, name: &str, variable: &str) -> Result<Option<(PathBuf, Value)>, CloudError> {
        let named = self.get(variable).map(|file| self.directory.join(file));
        let files = |folder: PathBuf| ["yaml", "yml", "json"].map(|ending| folder.join(format!("{name}.{ending}")));
        let Some(file) = named
            .into_iter()
            .chain(self.folders().into_iter().flat_map(files))
            .find(|file| file.exists())
        else {
            return Ok(None);
        };
        let text = std::fs::read_to_string(&file).map_err(|source| CloudError::file("reading", &file, source))?;
        let name = file.display().to_string();
        let parsed = plain_1_1(&name, &text).map_err(|reason| CloudError::Configuration {
            message: format!("cannot parse {name}: {reason}"),
            hint: "correct the file; `openstack configuration show` reads it too".into(),
        })?;
        Ok(Some((file, parsed)))
    }
}
