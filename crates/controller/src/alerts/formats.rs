//! Writes a message in the form of a webhook. Names and logs stay text in each.

use serde_json::json;

use crate::outside::Request;
use hoist_base::difference::confidential::mentions_secret;
use hoist_engine::alerts::{Message, Webhook};

/// ntfy turns a longer message into an attachment.
const MOST_BYTES: usize = 4000;
/// Discord, which takes Slack's format, refuses more than 2,000 characters.
const MOST_IN_CHAT: usize = 1900;

pub(super) fn request(webhook: &Webhook, pool: &str, message: &Message, log: &[String]) -> Request {
    let shown = |line: &String| match mentions_secret(line) {
        true => "(a line that may have a secret)".to_owned(),
        false => format!("{:.200}", hoist_base::visible::line(line)),
    };
    let log = Vec::from_iter(log.iter().map(shown));
    let mut text = format!("[{pool}] {}", message.text);
    text.extend(log.iter().map(|line| format!("\n| {line}")));
    text.truncate(text.floor_char_boundary(MOST_BYTES));
    let of_json = |body: serde_json::Value| (vec![("content-type", "application/json")], body.to_string());
    let (headers, body) = match webhook.format.as_str() {
        "slack" => {
            let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            let text = format!("{text:.MOST_IN_CHAT$}");
            of_json(
                json!({"text": text, "mrkdwn": false, "parse": "none", "unfurl_links": false, "unfurl_media": false}),
            )
        }
        "ntfy" => {
            let priority = if ["problem", "failed"].contains(&message.state.as_str()) {
                "high"
            } else {
                "default"
            };
            (
                vec![
                    ("content-type", "text/plain; charset=utf-8"),
                    ("x-title", "Hoist"),
                    ("x-priority", priority),
                ],
                text,
            )
        }
        _ => of_json(json!({
            "id": message.number, "time": message.time, "pool": pool, "event": message.event,
            "state": message.state, "subjects": message.subjects, "text": message.text, "log": log,
        })),
    };
    Request {
        url: webhook.url.clone(),
        headers,
        body: Some(body),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(format: &str, log: &[&str]) -> String {
        let webhook = Webhook {
            name: String::new(),
            url: String::new(),
            format: format.to_owned(),
        };
        let message = Message {
            text: "job `a&b` has failed".to_owned(),
            ..Message::default()
        };
        request(
            &webhook,
            "lab",
            &message,
            &Vec::from_iter(log.iter().map(|&line| line.to_owned())),
        )
        .body
        .unwrap()
    }

    #[test]
    fn logs_stay_text() {
        let log = [
            "<!channel> \"}",
            "postgres://ann:swordfish@db/shop",
            "\x1b[2J\r\nX-Email: a",
        ];
        let parsed = |format| serde_json::from_str::<serde_json::Value>(&body(format, &log)).unwrap();
        assert_eq!(parsed("json")["log"][0], log[0]);
        assert!(
            parsed("slack")["text"]
                .as_str()
                .unwrap()
                .starts_with("[lab] job `a&amp;b` has failed\n| &lt;!channel&gt; \"}\n")
        );
        assert_eq!(parsed("slack")["mrkdwn"], false);
        let plain = body("ntfy", &log);
        assert!(
            plain.lines().count() == 4 && !plain.contains(['\x1b', '\r']) && !plain.contains("swordfish"),
            "{plain}"
        );
        assert!(body("ntfy", &["語".repeat(500).as_str(); 10]).len() <= MOST_BYTES);
        assert!(body("slack", &["&".repeat(200).as_str(); 10]).len() <= 2000);
    }
}
