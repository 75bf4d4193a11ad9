//! Detects cycles in `depends_on`.

use std::collections::HashSet;

use crate::findings::Findings;
use crate::source::Place;
use crate::tree::Node;
use crate::typed::read::entries;

/// Reports each cycle of `depends_on` once, with its path.
pub fn check(project: &Node, findings: &mut Findings) {
    let Some(services) = project.get("services").and_then(Node::as_map) else {
        return;
    };
    let mut done: HashSet<&str> = HashSet::new();
    for start in services.keys() {
        let mut path: Vec<&str> = Vec::new();
        // Each level holds the dependencies still to visit. The search is iterative, so that a long
        // chain cannot exhaust the stack.
        let mut levels: Vec<Vec<(&str, &Place)>> = Vec::new();
        if done.contains(start.as_str()) {
            continue;
        }
        path.push(start);
        levels.push(dependencies(project, start));
        while let Some(level) = levels.last_mut() {
            let Some((name, place)) = level.pop() else {
                levels.pop();
                if let Some(name) = path.pop() {
                    done.insert(name);
                }
                continue;
            };
            if path.last() == Some(&name) {
                findings.error(format!("the service `{name}` depends on itself"), place);
            } else if let Some(at) = path.iter().position(|known| *known == name) {
                let mut cycle: Vec<&str> = path[at..].to_vec();
                cycle.push(name);
                let message = format!("dependency cycle: {}", cycle.join(" → "));
                findings.error(message, place);
            } else if !done.contains(name) {
                path.push(name);
                levels.push(dependencies(project, name));
            }
        }
    }
}

/// Returns the dependencies of a service in reverse order.
fn dependencies<'a>(project: &'a Node, name: &str) -> Vec<(&'a str, &'a Place)> {
    let service = project.get("services").and_then(|services| services.get(name));
    let mut names: Vec<(&str, &Place)> = service
        .into_iter()
        .flat_map(|service| entries(service, "depends_on"))
        .map(|(name, entry)| (name.as_str(), &entry.key))
        .collect();
    names.reverse();
    names
}
