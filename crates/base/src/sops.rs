//! Recognises the files that SOPS has encrypted. Their names do not tell.

use std::path::Path;

use serde_json::Value;

/// The start of each encrypted value.
pub const ENCRYPTED: &str = "ENC[AES256_GCM,";

/// Returns the `--input-type` of an encrypted file. Each has an encrypted checksum in its metadata.
pub fn format(content: &[u8]) -> Option<&'static str> {
    let text = std::str::from_utf8(content)
        .ok()
        .filter(|text| text.contains(ENCRYPTED))?;
    if let Ok(Value::Object(fields)) = serde_json::from_str(text) {
        fields.get("sops")?.get("mac")?;
        let is_whole = fields.len() == 2 && fields.get("data").is_some_and(Value::is_string);
        return Some(if is_whole { "binary" } else { "json" });
    }
    let has = |start: &str| text.lines().any(|line| line.trim_start().starts_with(start));
    let formats = [
        ("dotenv", has("sops_mac=")),
        ("yaml", has("sops:") && has("mac:")),
        ("ini", has("[sops]")),
        // Such as after a conflict of a merge. `sops` says what is wrong.
        ("json", has("\"sops\":")),
    ];
    formats.into_iter().find_map(|(name, fits)| fits.then_some(name))
}

/// Returns whether a path is an encrypted file. Does not read a pipe.
pub fn is_encrypted(path: &Path) -> bool {
    path.is_file() && std::fs::read(path).is_ok_and(|content| format(&content).is_some())
}
