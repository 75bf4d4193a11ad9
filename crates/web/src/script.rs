//! Puts the script into each page.
//!
//! Chromium drops its open requests whenever the machine gains or loses an address, as it does when a
//! container starts. A page that had to fetch its script would then never change.

use std::sync::LazyLock;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const SCRIPT: &str = include_str!("../assets/live.js");

/// The source by which a content security policy allows this script and no other.
pub(crate) static SOURCE: LazyLock<String> =
    LazyLock::new(|| format!("'sha256-{}'", STANDARD.encode(digest(&SHA256, SCRIPT.as_bytes()))));

pub(crate) fn add_to(page: &str) -> String {
    page.replacen(
        "</head>",
        &format!("<script type=\"module\">{SCRIPT}</script>\n</head>"),
        1,
    )
}
