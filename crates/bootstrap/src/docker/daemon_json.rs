//! Merges Hoist's settings into a host's `daemon.json`. Pure: text in, text out.
//!
//! Existing settings stay unless the pool's settings override them. The TLS settings always come
//! from Hoist.
//!
//! A record on the host lists the settings that Hoist changed, with their previous values. When a
//! setting is removed from the pool, Hoist restores the previous value. Without the record,
//! removing a wrong setting from the Compose file would not remove it from the host.

use serde_json::{Map, Value};

use crate::{Api, PKI_FOLDER};

const TLS_KEYS: [&str; 4] = ["tlsverify", "tlscacert", "tlscert", "tlskey"];

/// Settings that a running engine reloads on `SIGHUP`, from 20.10 on (*dockerd, configuration
/// reload behavior*).
///
/// Two reloadable settings are left out. An invalid `authorization-plugins` stops the engine, and
/// some `features` need a restart.
const RELOADABLE: [&str; 12] = [
    "allow-nondistributable-artifacts",
    "debug",
    "default-runtime",
    "insecure-registries",
    "labels",
    "live-restore",
    "max-concurrent-downloads",
    "max-concurrent-uploads",
    "max-download-attempts",
    "registry-mirrors",
    "runtimes",
    "shutdown-timeout",
];
/// Reloadable settings that return to their default on `SIGHUP` when they are removed from the
/// file. The others keep their value until a restart.
const RESET_ON_RELOAD: [&str; 3] = [
    "max-concurrent-downloads",
    "max-concurrent-uploads",
    "max-download-attempts",
];

/// The result of a merge.
#[derive(Debug, PartialEq)]
pub(crate) struct MergedConfig {
    /// The new text; `None` if the existing file needs no change.
    pub text: Option<String>,
    /// Whether a running engine can apply all differences without a restart.
    pub reloadable: bool,
    /// The new record; empty if there is nothing to record.
    pub record: String,
    /// Messages for the user.
    pub notes: Vec<String>,
}

impl MergedConfig {
    /// Sets the MTU of the default bridge, unless the file has one.
    pub fn add_mtu(&mut self, existing: Option<&str>, mtu: u32) {
        self.add_default(existing, "mtu", |_| Some(mtu.into()));
    }

    /// Lets logs rotate, unless the file has options for them or another driver.
    pub fn add_log_rotation(&mut self, existing: Option<&str>) {
        self.add_default(existing, "log-opts", |settings| {
            logs_to_files(settings).then(log_rotation)
        });
    }

    /// The record does not list such a setting, so later merges keep it.
    fn add_default(&mut self, existing: Option<&str>, key: &str, value: impl Fn(&Map<String, Value>) -> Option<Value>) {
        let text = self.text.as_deref().or(existing).unwrap_or_default();
        // `merge` has refused invalid text, so only an empty one fails here.
        let mut settings: Map<String, Value> = serde_json::from_str(text).unwrap_or_default();
        if let Some(value) = value(&settings).filter(|_| !settings.contains_key(key)) {
            settings.insert(key.to_owned(), value);
            self.text = Some(format!("{:#}\n", Value::Object(settings)));
            self.reloadable = false;
        }
    }
}

fn log_rotation() -> Value {
    hoist_engine::LOG_ROTATION.into_iter().collect()
}

fn logs_to_files(settings: &Map<String, Value>) -> bool {
    settings
        .get("log-driver")
        .is_none_or(|driver| driver == "json-file" || driver == "local")
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ConfigConflict {
    /// The file is not a JSON object.
    Invalid(String),
    /// The `hosts` key is set, which conflicts with sockets that systemd passes to the engine.
    Hosts { by_settings: bool },
}

/// Merges the pool's `settings` into the `existing` text of `daemon.json`. `record` is the record
/// of the last merge.
pub(crate) fn merge(
    existing: Option<&str>,
    record: Option<&str>,
    settings: &Map<String, Value>,
    api: Api,
) -> Result<MergedConfig, ConfigConflict> {
    let before = match existing.map(str::trim) {
        None | Some("") => Map::new(),
        Some(text) => serde_json::from_str::<Map<String, Value>>(text)
            .map_err(|error| ConfigConflict::Invalid(error.to_string()))?,
    };
    let mut after = before.clone();
    // Treat an unreadable record as missing. The settings that it listed then stay.
    let recorded: Map<String, Value> = record
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default();
    let record = apply(settings, &recorded, &mut after);
    if after.contains_key("hosts") {
        return Err(ConfigConflict::Hosts {
            by_settings: settings.contains_key("hosts"),
        });
    }
    // An engine does not start with options that its driver does not know.
    if !logs_to_files(&after) && after.get("log-opts") == Some(&log_rotation()) {
        after.shift_remove("log-opts");
    }
    let mut notes = Vec::new();
    set_tls(&mut after, api, &mut notes);
    if after.get("live-restore") == Some(&Value::Bool(true)) {
        notes.push("`live-restore` is disabled: Swarm mode does not support it".to_string());
        after.insert("live-restore".to_string(), Value::Bool(false));
    }
    let reloadable = is_reloadable(&before, &after);
    // If there are no settings, no file is written.
    let text = (after != before).then(|| format!("{:#}\n", Value::Object(after)));
    let record = if record.is_empty() && recorded.is_empty() {
        String::new()
    } else {
        format!("{:#}\n", Value::Object(record))
    };
    Ok(MergedConfig {
        text,
        reloadable,
        record,
        notes,
    })
}

/// Returns whether a running engine can apply the difference on `SIGHUP`.
fn is_reloadable(before: &Map<String, Value>, after: &Map<String, Value>) -> bool {
    let mut keys = before.keys().chain(after.keys());
    keys.all(|key| match (before.get(key), after.get(key)) {
        (before, after) if before == after => true,
        (_, Some(_)) => RELOADABLE.contains(&key.as_str()),
        (_, None) => RESET_ON_RELOAD.contains(&key.as_str()),
    })
}

/// Restores the previous values of settings that are no longer in the pool, applies the current
/// ones, and returns the new record.
fn apply(
    settings: &Map<String, Value>,
    recorded: &Map<String, Value>,
    after: &mut Map<String, Value>,
) -> Map<String, Value> {
    for (key, entry) in recorded.iter().filter(|(key, _)| !settings.contains_key(*key)) {
        // If someone changed the value since, keep that change.
        if after.get(key) == entry.get("set") {
            match entry.get("was") {
                Some(was) => after.insert(key.clone(), was.clone()),
                None => after.shift_remove(key),
            };
        }
    }
    let mut record = Map::new();
    for (key, value) in settings {
        let was = match recorded.get(key) {
            Some(entry) => entry.get("was").cloned(),
            None => after.get(key).cloned(),
        };
        let mut entry = Map::new();
        entry.insert("set".to_string(), value.clone());
        entry.extend(was.map(|was| ("was".to_string(), was)));
        record.insert(key.clone(), Value::Object(entry));
        after.insert(key.clone(), value.clone());
    }
    record
}

fn set_tls(after: &mut Map<String, Value>, api: Api, notes: &mut Vec<String>) {
    let own = |value: &Value| value.as_str().is_some_and(|path| path.starts_with(PKI_FOLDER));
    match api {
        Api::Tls => {
            if after.get("tlscacert").is_some_and(|value| !own(value)) {
                notes.push("its own TLS settings are replaced with those of the pool".to_string());
            }
            after.shift_remove("tls");
            let files = ["ca.pem", "server.pem", "server-key.pem"].map(|file| format!("{PKI_FOLDER}/{file}").into());
            for (key, value) in TLS_KEYS.into_iter().zip([Value::Bool(true)].into_iter().chain(files)) {
                after.insert(key.to_string(), value);
            }
        }
        // With TLS settings in the file, the plain socket would expect TLS. Remove Hoist's TLS
        // settings and keep all others.
        Api::Ssh | Api::InsecureTcp => {
            if after.get("tlscacert").is_some_and(own) {
                for key in TLS_KEYS {
                    after.shift_remove(key);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(text: &str) -> Map<String, Value> {
        serde_json::from_str(text).unwrap()
    }

    fn merged(existing: &str, own: &str, api: Api) -> MergedConfig {
        merge(Some(existing), None, &settings(own), api).unwrap()
    }

    #[test]
    fn missing_file_gets_the_tls_settings() {
        let text = merge(None, None, &Map::new(), Api::Tls).unwrap().text.unwrap();
        assert_eq!(
            text,
            "{\n  \"tlsverify\": true,\n  \"tlscacert\": \"/etc/hoist/pki/ca.pem\",\n  \"tlscert\": \
             \"/etc/hoist/pki/server.pem\",\n  \"tlskey\": \"/etc/hoist/pki/server-key.pem\"\n}\n"
        );
    }

    #[test]
    fn existing_settings_keep_their_order() {
        let existing = r#"{"log-driver": "local", "data-root": "/srv/docker", "dns": ["10.0.0.2"]}"#;
        let text = merged(existing, r#"{"log-driver": "journald", "mtu": 1400}"#, Api::Tls)
            .text
            .unwrap();
        let keys: Vec<String> = settings(&text).keys().cloned().collect();
        assert_eq!(
            keys,
            [
                "log-driver",
                "data-root",
                "dns",
                "mtu",
                "tlsverify",
                "tlscacert",
                "tlscert",
                "tlskey"
            ]
        );
        assert_eq!(settings(&text)["log-driver"], "journald");
        assert_eq!(settings(&text)["data-root"], "/srv/docker");
    }

    #[test]
    fn second_merge_changes_nothing() {
        let once = merged(r#"{"mtu": 1400}"#, "{}", Api::Tls).text.unwrap();
        assert_eq!(merged(&once, "{}", Api::Tls).text, None);
        assert_eq!(merge(None, None, &Map::new(), Api::Ssh).unwrap().text, None);
        assert_eq!(merged("  \n", "{}", Api::Ssh).text, None);
    }

    #[test]
    fn settings_cannot_disable_tls() {
        let text = merged("{}", r#"{"tlsverify": false, "tls": false}"#, Api::Tls)
            .text
            .unwrap();
        assert_eq!(settings(&text)["tlsverify"], true);
        assert!(!settings(&text).contains_key("tls"));
    }

    #[test]
    fn live_restore_is_disabled_with_a_note() {
        let merged = merged(r#"{"live-restore": true}"#, "{}", Api::Ssh);
        assert_eq!(settings(&merged.text.unwrap())["live-restore"], false);
        assert_eq!(merged.notes.len(), 1);
    }

    #[test]
    fn only_tls_settings_of_hoist_are_removed() {
        let own = merged("{}", "{}", Api::Tls).text.unwrap();
        assert_eq!(merged(&own, "{}", Api::InsecureTcp).text.as_deref(), Some("{}\n"));
        let foreign = r#"{"tlsverify": true, "tlscacert": "/etc/ssl/own.pem"}"#;
        assert_eq!(merged(foreign, "{}", Api::Ssh).text, None);
        assert_eq!(merged(foreign, "{}", Api::Tls).notes.len(), 1);
    }

    #[test]
    fn removed_setting_is_restored_to_its_previous_value() {
        let existing = r#"{"mtu": 1500, "debug": true}"#;
        let set = settings(r#"{"mtu": 1400, "log-driver": "local"}"#);
        let with = merge(Some(existing), None, &set, Api::Ssh).unwrap();
        let (text, record) = (with.text.unwrap(), with.record);
        let again = merge(Some(&text), Some(&record), &set, Api::Ssh).unwrap();
        assert_eq!((again.text, &again.record), (None, &record));
        let without = merge(Some(&text), Some(&record), &Map::new(), Api::Ssh).unwrap();
        assert_eq!(settings(&without.text.unwrap()), settings(existing));
        assert_eq!(without.record, "{}\n");

        // A value that someone changed in the meantime stays.
        let changed = text.replace("1400", "9000");
        let without = merge(Some(&changed), Some(&record), &Map::new(), Api::Ssh).unwrap();
        assert_eq!(settings(&without.text.unwrap())["mtu"], 9000);
    }

    #[test]
    fn only_reloadable_settings_need_no_restart() {
        for (before, own, reloadable) in [
            (
                "{}",
                r#"{"debug": true, "registry-mirrors": ["https://mirror.test"]}"#,
                true,
            ),
            (r#"{"labels": ["a=1"]}"#, r#"{"labels": ["a=2"]}"#, true),
            (
                r#"{"log-driver": "local"}"#,
                r#"{"log-driver": "local", "debug": true}"#,
                true,
            ),
            ("{}", r#"{"log-driver": "local"}"#, false),
            ("{}", r#"{"debug": true, "mtu": 1400}"#, false),
            ("{}", r#"{"features": {"containerd-snapshotter": true}}"#, false),
        ] {
            assert_eq!(merged(before, own, Api::Ssh).reloadable, reloadable, "{before} {own}");
        }
        // The engine reads TLS settings only when it starts.
        assert!(!merged("{}", r#"{"debug": true}"#, Api::Tls).reloadable);
    }

    #[test]
    fn removed_setting_needs_restart_unless_reset_on_reload() {
        for (set, reloadable) in [
            (r#"{"debug": true}"#, false),
            (r#"{"max-concurrent-downloads": 5}"#, true),
        ] {
            let with = merged("{}", set, Api::Ssh);
            let without = merge(with.text.as_deref(), Some(&with.record), &Map::new(), Api::Ssh).unwrap();
            assert_eq!(without.reloadable, reloadable, "{set}");
        }
    }

    #[test]
    fn invalid_file_is_a_conflict() {
        for text in ["{\"a\": ", "[]", "nonsense", "{\"a\": 1,}"] {
            assert!(matches!(
                merge(Some(text), None, &Map::new(), Api::Tls),
                Err(ConfigConflict::Invalid(_))
            ));
        }
    }

    #[test]
    fn hosts_setting_is_a_conflict() {
        let existing = r#"{"hosts": ["tcp://0.0.0.0:2375"]}"#;
        assert_eq!(
            merge(Some(existing), None, &Map::new(), Api::Tls),
            Err(ConfigConflict::Hosts { by_settings: false })
        );
        assert_eq!(
            merge(None, None, &settings(existing), Api::Tls),
            Err(ConfigConflict::Hosts { by_settings: true })
        );
    }

    #[test]
    fn logs_rotate_unless_they_have_other_settings() {
        let first = |own: &str| {
            let mut config = merged("{}", own, Api::Tls);
            config.add_log_rotation(None);
            config.text.unwrap()
        };
        let options = |text: &str| settings(text).get("log-opts").map(Value::to_string);
        assert_eq!(options(&first("{}")).unwrap(), r#"{"max-size":"20m","max-file":"5"}"#);
        assert_eq!(options(&first(r#"{"log-opts": {}}"#)).unwrap(), "{}");
        assert_eq!(merged(&first("{}"), "{}", Api::Tls).text, None);
        let journal = r#"{"log-driver": "journald"}"#;
        assert_eq!(options(&first(journal)), None);
        assert_eq!(options(&merged(&first("{}"), journal, Api::Tls).text.unwrap()), None);
    }
}
