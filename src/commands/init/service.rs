//! Describes the service for a folder that has only a Dockerfile.

use std::io::ErrorKind;
use std::path::Path;

use serde_json::json;

use super::questions::Questions;
use super::{insertion, usage};
use crate::cli::error::CliError;
use crate::cli::project;
use crate::ui::output::Output;

/// The usual ports of plain HTTP, in order of preference.
const HTTP_PORTS: [u16; 5] = [80, 8080, 8000, 3000, 5000];

/// Returns the text of a Compose file with the service `web`.
pub fn for_folder(folder: &Path, questions: &Questions<'_>, output: &Output) -> Result<String, CliError> {
    let (_, text) = project::read(folder, Path::new("Dockerfile")).map_err(|error| match error {
        CliError::FileUnreadable { source, .. } if source.kind() == ErrorKind::NotFound => usage(
            format!("no Compose file and no Dockerfile in {}", folder.display()),
            "run `hoist init` in the folder of your application",
        ),
        other => other,
    })?;
    let mut exposed = hoist_engine::exposed_ports(&text);
    let mut service = json!({"build": "."});
    if let Some(port) = page_port(&exposed, questions)? {
        service["x-ingress"] = json!({"port": port});
        exposed.retain(|other| *other != port.to_string());
        // Further ports are often those of debuggers and metrics, which must not become public.
        if !exposed.is_empty() {
            service["expose"] = json!(exposed);
            output.remark(&format!(
                "Not published, unless you add `ports`: {}",
                exposed.join(", ")
            ));
        }
    } else if exposed.is_empty() {
        output.warning(
            "the Dockerfile exposes no port, so `web` publishes none",
            Some("to serve a page, add `x-ingress: {port: PORT}` to the service"),
        );
    } else {
        let published = |port: &String| format!("{}:{port}", port.split('/').next().unwrap_or_default());
        service["ports"] = exposed.iter().map(published).collect();
    }
    Ok(insertion::yaml(&json!({"services": {"web": service}})))
}

/// Returns the port to which port 80 of the hosts leads.
fn page_port(exposed: &[String], questions: &Questions<'_>) -> Result<Option<u16>, CliError> {
    const SUBJECT: &str = "HTTP port of the container";
    if exposed.is_empty() {
        return questions.ask(SUBJECT, Some("none"), |answer| match answer.parse::<u16>() {
            Ok(port @ 1..) => Ok(Some(port)),
            _ if answer == "none" => Ok(None),
            _ => Err("expected a port number or `none`".to_owned()),
        });
    }
    let mut ports: Vec<(u16, &str)> = exposed
        .iter()
        .filter_map(|port| Some((port.parse::<u16>().ok()?, port.as_str())))
        .collect();
    if ports.is_empty() {
        return Ok(None);
    }
    // Other ports below 1024 belong to other protocols, such as SSH and HTTPS.
    ports.sort_by_key(|&(port, _)| (HTTP_PORTS.map(|usual| usual != port), port < 1024));
    let choices: Vec<&str> = ports.iter().map(|&(_, text)| text).collect();
    Ok(Some(ports[questions.choose(SUBJECT, &choices)?].0))
}
