//! Normalises values that an engine reports in a different syntax than it received them.

use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

/// Normalises the values of a container that `report` returned.
pub(super) fn normalise(container: &mut Value) {
    let config = &mut container["Config"];
    // It removes the entrypoint of the image.
    if config["Entrypoint"] == json!([""]) {
        config["Entrypoint"] = Value::Null;
    }
    rewrite(config.get_mut("WorkingDir"), |path| {
        let clean: PathBuf = Path::new(path).components().collect();
        Some(clean.to_str()?.to_owned())
    });
    for link in container["HostConfig"]["Links"].as_array_mut().into_iter().flatten() {
        // `/db:/web/alias` stands for `db:alias`.
        rewrite(Some(link), |link| {
            let (name, alias) = link.strip_prefix('/')?.split_once(':')?;
            Some(format!("{name}:{}", alias.rsplit('/').next()?))
        });
    }
    for network in container["Networks"].as_array_mut().into_iter().flatten() {
        rewrite(network.pointer_mut("/Endpoint/MacAddress"), |address| {
            Some(address.to_ascii_lowercase())
        });
        rewrite(network.pointer_mut("/Endpoint/IPAMConfig/IPv6Address"), |address| {
            Some(address.parse::<Ipv6Addr>().ok()?.to_string())
        });
    }
}

/// Replaces a text, unless `normal` returns `None`.
fn rewrite(value: Option<&mut Value>, normal: impl Fn(&str) -> Option<String>) {
    if let Some(Value::String(text)) = value
        && let Some(new) = normal(text)
    {
        *text = new;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_and_report_are_equal() {
        let container = |entrypoint: Value, folder: &str, link: &str, mac: &str, address: &str| {
            let mut container = json!({
                "Config": {"Entrypoint": entrypoint, "WorkingDir": folder},
                "HostConfig": {"Links": [link]},
                "Networks": [{"Endpoint": {"MacAddress": mac, "IPAMConfig": {"IPv6Address": address}}}],
            });
            normalise(&mut container);
            container
        };
        assert_eq!(
            container(json!([""]), "/srv/./app/", "db:sql", "02:42:AC:11:00:0A", "FD00:0::5"),
            container(Value::Null, "/srv/app", "/db:/web/sql", "02:42:ac:11:00:0a", "fd00::5")
        );
    }
}
