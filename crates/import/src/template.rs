//! Finds template actions such as `{{ … }}` in files that are not YAML until they are rendered.
//!
//! `rancher/templates.rs` executes the actions of Go templates.

use std::path::Path;
use std::sync::Arc;

use hoist_compose::source::{Diagnostic, Place, Source};

/// Start and end of an action: Go and Jinja expressions, Jinja statements, ERB.
const MARKS: [(&str, &str); 3] = [("{{", "}}"), ("{%", "%}"), ("<%", "%>")];
/// Names that Rancher defines for the actions of a stack's template. Other programs in a command do
/// not use them. The exception is `.Stack`, which output formats of Rancher's own commands also
/// use.
const VALUES: [&str; 2] = [".Values", ".Release"];
const STACK: &str = ".Stack";

/// Returns the location of the first action if the text is a template.
///
/// In valid YAML (`broken` is `None`), an action counts if it uses a name that only Rancher
/// defines. Every action counts if the file name ends in `.tpl` or `.tmpl`, because Rancher renders
/// all of them. `{{.Name}}` in a command or a log tag does not count.
///
/// In invalid YAML, an action also counts if it replaces a key or a value and is not after the
/// syntax error.
pub(crate) fn action(name: &Path, text: &str, broken: Option<&Diagnostic>) -> Option<Place> {
    // Rancher does not render a file that begins with this comment.
    let comment = text.trim_start().strip_prefix('#');
    if comment.is_some_and(|comment| comment.trim_start().starts_with("notemplating")) {
        return None;
    }
    let template = name.extension().is_some_and(|end| end == "tpl" || end == "tmpl");
    let fault = broken.and_then(|found| Some(found.place.as_ref()?.line_column().0));
    let mut scalar = BlockScalarTracker::default();
    let mut start = 0;
    for (number, line) in text.split_inclusive('\n').enumerate() {
        let inside = scalar.holds(line);
        if let Some((at, length)) = in_line(line, template, inside, fault.map(|fault| number < fault)) {
            return Some(Place {
                source: Arc::new(Source::new(name.display().to_string(), text)),
                start: start + at,
                length,
            });
        }
        start += line.len();
    }
    None
}

/// Returns the start and the length of the first action in a line that makes the text a template.
fn in_line(line: &str, template: bool, inside: bool, before_fault: Option<bool>) -> Option<(usize, usize)> {
    let mut from = 0;
    while let Some((at, end)) = next(line, from) {
        let length = line[at..]
            .find(end)
            .map_or(line[at..].trim_end().len(), |found| found + end.len());
        let body = &line[at..at + length];
        let bare = !inside && in_place_of_yaml(&line[..at]);
        let rancher = VALUES.iter().any(|name| uses(body, name))
            || (uses(body, STACK) && !line.contains("--format") && !line.contains("rancher stack"));
        if (end == "}}" && (template || rancher)) || (bare && before_fault == Some(true)) {
            return Some((at, length));
        }
        from = at + length;
    }
    None
}

/// Returns the start of the next action after `from`, and the characters that end it.
fn next(line: &str, from: usize) -> Option<(usize, &'static str)> {
    let found = MARKS
        .iter()
        .filter_map(|(begin, end)| Some((from + line[from..].find(begin)?, *end)));
    found.min_by_key(|(at, _)| *at)
}

/// Returns whether an action uses exactly this name, not a longer one.
fn uses(body: &str, name: &str) -> bool {
    body.match_indices(name).any(|(at, _)| {
        let before = body[..at].chars().next_back();
        let after = body[at + name.len()..].chars().next();
        !before.is_some_and(|c| c.is_alphanumeric() || c == '_' || c == '.')
            && !after.is_some_and(|c| c.is_alphanumeric() || c == '_')
    })
}

/// Returns whether a key or a whole value can follow this part of a line.
fn in_place_of_yaml(before: &str) -> bool {
    let before = before.trim();
    before.is_empty() || before == "-" || before.ends_with(':') || before.ends_with(" -")
}

/// Tracks block scalars, because their lines can contain any text.
#[derive(Default)]
struct BlockScalarTracker {
    /// Indentation of the line that started the current block scalar.
    began: Option<usize>,
}

impl BlockScalarTracker {
    /// Returns whether the line is inside a block scalar.
    fn holds(&mut self, line: &str) -> bool {
        let body = line.trim_end();
        let indentation = body.len() - body.trim_start().len();
        if let Some(began) = self.began {
            if body.is_empty() || indentation > began {
                return true;
            }
            self.began = None;
        }
        let header = body.rsplit([' ', ':']).next().unwrap_or_default();
        let is_header =
            header.starts_with(['|', '>']) && header[1..].chars().all(|c| c == '-' || c == '+' || c.is_ascii_digit());
        if is_header {
            self.began = Some(indentation);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::action;

    fn found(name: &str, text: &str) -> Option<(usize, usize)> {
        let source = std::sync::Arc::new(hoist_compose::source::Source::new(name, text));
        let broken = hoist_compose::parse::parse_foreign(&source).err();
        action(Path::new(name), text, broken.as_deref()).map(|place| place.line_column())
    }

    #[test]
    fn template_action_is_located() {
        for (text, place) in [
            (
                "web:\n  image: x\n{{- if eq .Values.A \"b\" }}\n  tty: true\n{{- end }}\n",
                (3, 1),
            ),
            ("web:\n  image: {{ .Values.IMAGE }}\n", (2, 10)),
            ("web:\n  image: x:{{.Values.TAG}}\n", (2, 12)),
            ("web:\n  image: x\n  links:\n  - {{ db }}\n", (4, 5)),
            ("web:\n  image: x\n  {% if tls %}\n  tty: true\n  {% endif %}\n", (3, 3)),
            ("web:\n  image: x\n# {{ if .Values.TLS }}\n  tty: true\n", (3, 3)),
            ("web:\n  image: x\n  labels: {a: 'b={{.Stack.Name}}/web'}\n", (3, 18)),
        ] {
            assert_eq!(found("docker-compose.yml", text), Some(place), "{text}");
        }
        let text = "web: {image: x, command: 'list {{.Names}}'}\n";
        assert_eq!(found("docker-compose.yml.tpl", text), Some((1, 32)));
    }

    #[test]
    fn template_syntax_of_other_programs_is_ignored() {
        for text in [
            "web: {image: x, command: 'docker ps --format {{.Names}}', log_opt: {tag: '{{.Name}}/{{.ID}}'}}\n",
            "web: {image: x, command: \"rancher stacks ls --format '{{.Stack.Name}}'\"}\n",
            "web:\n  image: x\n  command: |\n    {{ range service \"db\" }}\n    {{ .Address }}{{ end }}\n",
            "# notemplating\nweb: {image: x, command: '{{ .Values.A }}'}\n",
            // The syntax error has another cause and comes first.
            "web:\n\timage: x\n  command: '{{.Name}}'\n",
            "web:\n  command: |\n    {{ range service \"db\" }}\n  image: x: y\n",
        ] {
            assert_eq!(found("docker-compose.yml", text), None, "{text}");
        }
    }
}
