//! Calls of the Engine API and their answers, independent of the connection.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::{Value, json};

/// One request to an engine.
#[derive(Debug, Clone)]
pub(crate) struct ApiCall {
    pub method: String,
    /// The decoded parts of the path, without the API version.
    pub path: Vec<String>,
    /// The path with its parameters, as the client has sent it.
    pub target: String,
    parameters: Vec<(String, String)>,
    pub body: Bytes,
    /// The number of changes to the simulation when the call arrived. A call that waits for an event
    /// concerns only later ones.
    pub arrived: u64,
    /// For an open stream of events: the number of the first event that it has not passed yet.
    pub next_event: Option<u64>,
}

/// An engine's answer to a call.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum SimulatedResponse {
    Empty(u16),
    Json(u16, Value),
    /// JSON text with status 200.
    Report(Bytes),
    /// Frames of a log, or progress messages.
    Stream(Vec<u8>),
    /// Lines of a stream of events that stays open. The same call with `next` as its
    /// [`ApiCall::next_event`] waits for further ones.
    Events {
        lines: Vec<u8>,
        next: u64,
    },
    /// A tar archive, with the description of the archived path.
    Archive {
        stat: Value,
        archive: Vec<u8>,
    },
    /// The connection becomes the input and output of a command, which ends at once. Contains the
    /// frames of its output.
    Attached(Vec<Vec<u8>>),
    /// The call waits. It must be repeated after the next change.
    Later,
}

/// An error status with its message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The HTTP status, such as 404.
    pub status: u16,
    /// The engine's message.
    pub message: String,
}

pub(crate) type ApiResult = Result<SimulatedResponse, Refusal>;

impl Refusal {
    fn new(status: u16, message: impl Into<String>) -> Self {
        let message = message.into();
        Refusal { status, message }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Refusal::new(400, message)
    }

    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Refusal::new(403, message)
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Refusal::new(404, message)
    }

    pub(crate) fn conflict(message: impl Into<String>) -> Self {
        Refusal::new(409, message)
    }

    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Refusal::new(500, message)
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Refusal::new(503, message)
    }

    /// Refuses a call that real engines support, but the simulation does not.
    pub(crate) fn not_simulated(what: impl std::fmt::Display) -> Self {
        Refusal::new(501, format!("the simulated engine does not know {what}"))
    }

    /// An error of a manager. Engines pass it on with the code of gRPC, which also determines the
    /// status.
    pub(crate) fn of_manager(code: &str, message: impl std::fmt::Display) -> Self {
        let status = match code {
            "InvalidArgument" | "FailedPrecondition" => 400,
            "PermissionDenied" => 403,
            "NotFound" => 404,
            "AlreadyExists" => 409,
            "Unimplemented" => 501,
            _ => 500,
        };
        Refusal::new(status, format!("rpc error: code = {code} desc = {message}"))
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.message, self.status)
    }
}

impl std::error::Error for Refusal {}

impl ApiCall {
    /// Reads the target of a request: the path with its parameters.
    pub(crate) fn new(method: &str, target: &str, body: Bytes, arrived: u64) -> ApiCall {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut path: Vec<String> = path.split('/').skip(1).map(decoded).collect();
        let is_version = |part: &String| {
            part.strip_prefix("v1.")
                .is_some_and(|minor| minor.parse::<u32>().is_ok())
        };
        if path.first().is_some_and(is_version) {
            path.remove(0);
        }
        let parameters = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decoded(name), decoded(value))
        });
        ApiCall {
            method: method.to_owned(),
            path,
            target: target.to_owned(),
            parameters: parameters.collect(),
            body,
            arrived,
            next_event: None,
        }
    }

    /// Returns a parameter; an empty text if it is missing.
    pub(crate) fn parameter(&self, name: &str) -> &str {
        let found = self.parameters.iter().find(|(key, _)| key == name);
        found.map_or("", |(_, value)| value)
    }

    /// Replaces the value of a parameter that the call has.
    pub(crate) fn replace_parameter(&mut self, name: &str, value: &str) {
        for (_, own) in self.parameters.iter_mut().filter(|(key, _)| key == name) {
            value.clone_into(own);
        }
    }

    /// Returns whether a parameter is set (moby: `httputils.BoolValue`).
    pub(crate) fn flag(&self, name: &str) -> bool {
        !matches!(
            self.parameter(name).to_lowercase().trim(),
            "" | "0" | "no" | "false" | "none"
        )
    }

    /// Returns the body; `null` if it is empty.
    pub(crate) fn json(&self) -> Result<Value, Refusal> {
        match self.body.is_empty() {
            true => Ok(Value::Null),
            false => serde_json::from_slice(&self.body).map_err(|error| Refusal::invalid(error.to_string())),
        }
    }

    /// Returns the filters of a list call: `{"label": ["a=b"]}`, or in the older form
    /// `{"label": {"a=b": true}}`.
    pub(crate) fn filters(&self) -> Result<BTreeMap<String, Vec<String>>, Refusal> {
        let text = self.parameter("filters");
        if text.is_empty() {
            return Ok(BTreeMap::new());
        }
        let read: Value = serde_json::from_str(text).map_err(|error| Refusal::invalid(error.to_string()))?;
        let values = |value: &Value| match value {
            Value::Array(items) => items.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            Value::Object(items) => items.keys().cloned().collect(),
            _ => Vec::new(),
        };
        let fields = read.as_object().into_iter().flatten();
        Ok(fields.map(|(name, value)| (name.clone(), values(value))).collect())
    }
}

impl SimulatedResponse {
    pub(crate) fn ok(body: Value) -> ApiResult {
        Ok(SimulatedResponse::Json(200, body))
    }

    /// Returns a list of JSON texts.
    pub(crate) fn list(reports: impl Iterator<Item = Result<Bytes, Refusal>>) -> ApiResult {
        let reports = reports.collect::<Result<Vec<_>, _>>()?;
        let items = reports.iter().flat_map(|report| [&b","[..], &report[..]]).skip(1);
        let parts: Vec<&[u8]> = [&b"["[..]].into_iter().chain(items).chain([&b"]"[..]]).collect();
        Ok(SimulatedResponse::Report(parts.concat().into()))
    }

    pub(crate) fn created(id: &str) -> ApiResult {
        Ok(SimulatedResponse::Json(201, json!({ "ID": id })))
    }

    pub(crate) fn done() -> ApiResult {
        Ok(SimulatedResponse::Empty(204))
    }
}

fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => {
                let digits = [rest.next(), rest.next()].map(|digit| digit.unwrap_or(b'0'));
                let digits = std::str::from_utf8(&digits).unwrap_or("00");
                u8::from_str_radix(digits, 16).unwrap_or(b'?')
            }
            other => other,
        });
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_parameters_and_filters_are_decoded() {
        let target = "/v1.41/images/localhost%3A5000/a/json?all=true&filters=%7B%22label%22%3A%5B%22a%3Db%22%5D%7D";
        let call = ApiCall::new("GET", target, Bytes::new(), 0);
        assert_eq!(call.path, ["images", "localhost:5000", "a", "json"]);
        assert!(call.flag("all") && !call.flag("size"));
        assert_eq!(call.filters().unwrap()["label"], ["a=b"]);
    }
}
