//! Converts lists of strings.

use super::ValueConverter;
use super::texts::go_text;
use crate::canonical::to_list;
use crate::tree::{Node, Value};

impl ValueConverter<'_> {
    /// Converts a list of strings. Whole numbers become their digits, and null becomes the empty
    /// string.
    pub fn texts(&mut self, node: &mut Node, name: &str) {
        let Some(items) = node.as_list_mut() else {
            return self.mismatch(node, name, "a list");
        };
        for item in items {
            if item.is_null() {
                item.value = Value::Text(String::new());
            }
            self.text(item, &format!("an entry of {name}"));
        }
    }

    /// Converts a list of strings. A single string becomes a list.
    pub fn text_list(&mut self, node: &mut Node, name: &str) {
        to_list(node);
        self.texts(node, name);
    }

    /// Converts a health check to a list. A single string becomes a `CMD-SHELL` command.
    pub fn health_test(&mut self, node: &mut Node, name: &str) {
        if let Some(text) = node.as_text() {
            let items = vec![Node::text("CMD-SHELL", &node.place), Node::text(text, &node.place)];
            node.value = Value::List(items);
        }
        self.text_list(node, name);
    }

    /// Converts `extra_hosts` to a list of `HOST=ADDRESS`. The input is a list of `HOST=ADDRESS` or
    /// `HOST:ADDRESS`, or a mapping of hosts to one or more addresses.
    pub fn hosts(&mut self, node: &mut Node, name: &str) {
        self.no_extensions(node, name);
        let mut lines = Vec::new();
        match &mut node.value {
            Value::List(items) => {
                for item in items {
                    let text = go_text(item);
                    let Some((host, addresses)) = text.split_once('=').or_else(|| text.split_once(':')) else {
                        let message = format!("`{text}` in {name} has no address: write `HOST=ADDRESS`");
                        self.findings.error(message, &item.place);
                        continue;
                    };
                    self.host_name(host, item);
                    for address in addresses.split(',') {
                        lines.push(Node::text(host_line(host, address), &item.place));
                    }
                }
            }
            Value::Map(mapping) => {
                for (host, entry) in mapping.iter() {
                    self.host_name(host, &entry.value);
                    let addresses = match &entry.value.value {
                        Value::List(items) => items.as_slice(),
                        _ => std::slice::from_ref(&entry.value),
                    };
                    for address in addresses.iter().filter(|address| !address.is_invalid()) {
                        let text = if address.is_null() {
                            String::new()
                        } else {
                            go_text(address)
                        };
                        lines.push(Node::text(host_line(host, &text), &address.place));
                    }
                }
            }
            _ => return self.mismatch(node, name, "a list or a mapping"),
        }
        node.value = Value::List(lines);
    }

    fn host_name(&mut self, host: &str, node: &Node) {
        if host.is_empty() || host.contains([':', '=']) {
            let message = format!("invalid host name `{host}`");
            self.findings.error(message, &node.place);
        }
    }
}

/// Formats `HOST=ADDRESS` and removes the brackets of an IPv6 address.
fn host_line(host: &str, address: &str) -> String {
    let bare = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    format!("{host}={}", bare.filter(|bare| !bare.is_empty()).unwrap_or(address))
}
