//! Reads `pull_policy` and `pull_refresh_after`.

use std::time::Duration;

use crate::findings::Findings;
use crate::model::PullPolicy;
use crate::tree::Node;
use crate::{nearest, units};

const DAY: Duration = Duration::from_secs(24 * 3600);
const WORDS: [&str; 8] = [
    "always",
    "never",
    "missing",
    "if_not_present",
    "build",
    "daily",
    "weekly",
    "refresh",
];

pub fn read(service: &Node, findings: &mut Findings) -> Option<PullPolicy> {
    let node = service.get("pull_policy");
    let after = service.get("pull_refresh_after");
    if let Some(after) = after.filter(|_| node.and_then(Node::as_text) != Some("refresh")) {
        let message = "`pull_refresh_after` has no effect without `pull_policy: refresh`";
        findings.warning(message, &after.place);
    }
    let node = node?;
    match node.as_text()? {
        "always" => Some(PullPolicy::Always),
        "never" => Some(PullPolicy::Never),
        "missing" | "if_not_present" => Some(PullPolicy::Missing),
        "build" => Some(PullPolicy::Build),
        "daily" => Some(PullPolicy::Refresh(DAY)),
        "weekly" => Some(PullPolicy::Refresh(7 * DAY)),
        "refresh" => match after {
            Some(after) => interval(after.as_text()?, after, findings),
            None => {
                let message = "`pull_policy: refresh` works like `missing` without `pull_refresh_after`";
                findings.warning(message, &node.place);
                Some(PullPolicy::Missing)
            }
        },
        text => match text.strip_prefix("every_") {
            Some(every) => interval(every, node, findings),
            None => {
                let message = format!("`pull_policy` cannot be `{text}`");
                findings.error_optional_hint(message, &node.place, nearest::hint(text, WORDS));
                None
            }
        },
    }
}

fn interval(text: &str, node: &Node, findings: &mut Findings) -> Option<PullPolicy> {
    let interval = units::parse_duration(text);
    if interval.is_none() {
        let hint = "use numbers with the units `w`, `d`, `h`, `m` and `s`, such as `1d12h`";
        let message = format!("`{text}` is not an interval between pulls");
        findings.error_hint(message, &node.place, hint);
    }
    interval.map(PullPolicy::Refresh)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{errors, loaded, warnings};

    fn file(attributes: &str) -> String {
        format!("services: {{a: {{image: x, {attributes}}}}}")
    }

    #[test]
    fn intervals_are_read() {
        for (attributes, hours) in [
            ("pull_policy: daily", 24),
            ("pull_policy: weekly", 168),
            ("pull_policy: every_1d12h", 36),
            ("pull_policy: refresh, pull_refresh_after: 2h", 2),
        ] {
            let expected = PullPolicy::Refresh(Duration::from_secs(hours * 3600));
            assert_eq!(
                loaded(&file(attributes)).project.services["a"].pull_policy,
                Some(expected)
            );
            assert_eq!(warnings(&file(attributes)), [""; 0]);
        }
    }

    #[test]
    fn invalid_or_unused_intervals_are_reported() {
        assert!(errors(&file("pull_policy: every_1hour"))[0].contains("`1hour` is not an interval"));
        assert!(errors(&file("pull_policy: refresh, pull_refresh_after: soon"))[0].contains("`soon` is not"));
        assert!(warnings(&file("pull_policy: daily, pull_refresh_after: 1h"))[0].contains("has no effect"));
    }
}
