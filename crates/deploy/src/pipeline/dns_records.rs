//! Plans the step for the records of `x-pool.dns`. `steps/dns_records.rs` runs it.

use crate::session::Session;
use crate::steps::dns_records::{designate, problems};
use hoist_engine::Observation;
use hoist_engine::dns::Zone;
use hoist_plan::{Action, Note, Plan, dns_records};

const CHECK: &str = "the DNS records are checked, and restored where they differ";

/// Returns `None` for a pool without zones. Only the controller can read its zones, so for those the plan compares
/// with what it has last seen, and a command that `applies_file` always has it check them.
pub(super) async fn plan(
    session: &Session,
    observed: &Observation,
    plan: &mut Plan,
    applies_file: bool,
) -> Option<Action> {
    let (project, zones) = (&*session.project, Zone::all(&observed.unattended.receivers));
    let providers = session.providers.as_ref();
    let providers = providers.filter(|_| !project.notify.zones.is_empty() || !zones.is_empty())?;
    let mut stored = observed.unattended.dns.clone();
    if applies_file {
        designate::observe(providers, &zones, &mut stored).await;
    }
    let (changes, found) = dns_records::changes(project, observed, stored, plan, applies_file);
    // A real run reports what its step finds.
    if session.is_dry_run {
        let known = problems(&found, |name| found.wanted.contains(name)).map(|problem| problem.to_string());
        let check = (applies_file && changes.is_empty()).then(|| CHECK.to_owned());
        plan.notes.extend(known.into_iter().chain(check).map(Note::of));
    }
    Some(Action::SettleRecords {
        checks_all: applies_file,
        changes,
    })
}
