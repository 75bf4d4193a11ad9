//! Translates the name of a balancer inside the stack, where services call the balanced services
//! directly.

use std::collections::BTreeSet;

use crate::conversion::Conversion;
use crate::links::Links;
use hoist_compose::source::Place;

use super::super::service_links::AliasTarget;
use super::super::stack::Stack;
use super::{ResolvedRule, same_port};

/// Stores the targets of the balancer's name. The balanced services get the name as an alias if
/// other services could use it.
pub(super) fn name(
    stack: &mut Stack,
    name: &str,
    routes: &[ResolvedRule],
    place: &Place,
    links: &mut Links,
    conversion: &mut Conversion,
) {
    let services: BTreeSet<&str> = routes.iter().map(|route| route.service.as_str()).collect();
    let services: Vec<String> = services.into_iter().map(str::to_owned).collect();
    let internal = routes.iter().any(|route| route.rule.internal);
    let called = internal || routes.iter().any(|route| route.rule.spec.host.as_deref() == Some(name));
    let mut behind = AliasTarget::default();
    if services.is_empty() {
        behind.nothing = Some(format!("the balancer `{name}` has no target service in the output"));
    } else if stands_for(routes, services.len()) {
        if called {
            links.alias_all(&services, name);
        }
        if internal {
            let text = format!("The services of the internal balancer `{name}` have its name as a network alias.");
            conversion.add_comment(Vec::new(), text);
        }
        behind.services = services;
    } else {
        let direct: BTreeSet<String> = routes.iter().map(|route| direct(route, name)).collect();
        let direct: Vec<String> = direct.into_iter().collect();
        let why = format!(
            "`{name}` does not resolve inside the project: use {}",
            direct.join(", ")
        );
        if called {
            conversion.warn(Vec::new(), &why, place);
        }
        behind.nothing = Some(why);
    }
    stack.behind.insert(name.to_owned(), behind);
}

/// Returns whether a call to the services directly has the same result as a call to the balancer.
fn stands_for(routes: &[ResolvedRule], services: usize) -> bool {
    routes.iter().all(|route| {
        let spec = &route.rule.spec;
        let ports = spec.target.as_ref().zip(route.rule.inside.as_ref());
        let encrypted = matches!(spec.protocol.as_deref(), Some("https" | "tls"));
        let chooses = spec.host.is_some() || spec.path.is_some();
        !encrypted && ports.is_some_and(|(target, inside)| same_port(target, inside)) && (services == 1 || !chooses)
    })
}

/// Returns how to call a service without the balancer `name`, and which requests the balancer sent
/// to it.
fn direct(route: &ResolvedRule, name: &str) -> String {
    let spec = &route.rule.spec;
    let host = spec.host.as_deref().filter(|host| *host != name);
    let asked = format!(
        "{}{}",
        host.unwrap_or_default(),
        spec.path.as_deref().unwrap_or_default()
    );
    let mut text = format!("`{}`", route.service);
    text.extend(spec.target.iter().map(|port| format!(" on port {port}")));
    if !asked.is_empty() {
        text.push_str(&format!(" for `{asked}`"));
    }
    text
}
