//! Renders the results of `hoist pki` and `hoist hosts trust`.

use serde_json::json;

use super::tables::{Table, array};
use crate::bootstrap::pki::date;
use hoist_deploy::commands::pki::enrol::EnrolmentResult;
use hoist_deploy::commands::pki::migrate::Migration;
use hoist_deploy::commands::pki::status::PoolIdentity;

pub fn status(identities: &[PoolIdentity]) -> String {
    let mut table = Table::new(["KIND", "NAME", "STATE", "GENERATION", "EXPIRES", "FINGERPRINT", "NOTE"])
        .dropping(&["GENERATION", "NOTE"]);
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    for one in identities {
        table.row([
            one.kind.to_owned(),
            one.name.clone(),
            one.state.to_owned(),
            or_dash(one.generation.map(|number| number.to_string())),
            or_dash(one.expires.map(date)),
            or_dash(one.fingerprint.clone()),
            one.note.clone(),
        ]);
    }
    table.render()
}

pub fn status_json(identities: &[PoolIdentity]) -> String {
    array(identities.iter().map(|one| {
        let expires = one.expires.and_then(|time| jiff::Timestamp::from_second(time).ok());
        json!({
            "kind": one.kind, "name": one.name, "state": one.state, "generation": one.generation,
            "expires": expires.map(|time| time.to_string()), "fingerprint": one.fingerprint, "note": one.note,
        })
    }))
}

pub fn requested(requested: &EnrolmentResult) -> String {
    let next = match &requested.waiting {
        None => "This machine is enrolled.".to_owned(),
        Some(request) => format!(
            "If no machine has the CA key any more, replace it with `hoist pki rotate --ca --adopt`.\n\
             Otherwise, ask the holder of the CA key to approve `{}`:\n  hoist hosts trust --approve {}",
            request.name,
            request.fingerprint()
        ),
    };
    format!(
        "The CA of generation {} has the fingerprint {}.\n{next}\n",
        requested.generation, requested.ca_fingerprint
    )
}

pub fn migration(migration: &Migration) -> String {
    let on_hosts = |step: &str, hosts: &[String]| (!hosts.is_empty()).then(|| format!("{step}: {}", hosts.join(", ")));
    let steps = [
        Some("add MACs to the revisions and ingress routes of all projects".to_owned()),
        Some("create a new CA, whose key stays on this machine".to_owned()),
        Some("write the trust record and the pool key to all hosts".to_owned()),
        on_hosts(
            "delete the key of the former CA on these hosts",
            &migration.hosts_with_ca_key,
        ),
        on_hosts(
            "drain these hosts and restart their engines, one after another",
            &migration.restarts,
        ),
        Some("replace the join tokens of the cluster".to_owned()),
    ];
    let mut text = format!("Steps to migrate pool `{}`:\n", migration.pool);
    for (number, step) in (1..).zip(steps.into_iter().flatten()) {
        text += &format!("  {number}. {step}\n");
    }
    text += "Afterwards, other operators need this version of Hoist, and run `hoist hosts trust`.\n";
    if migration.digests_change {
        text += "The next `hoist up` of each project updates the services that have configs or secrets.\n";
    }
    text
}
