//! Finds hosts that lack their firewall rules, or the rules with which their engine encrypts networks,
//! for `up`, `status` and `doctor`. The Engine API shows neither, so this logs in.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;

use super::{DesiredRules, OPEN, OPEN_PORTS, filters, has_kind, is_closed, warn_of_open};
use crate::operator::Operator;
use crate::pool::PoolSurvey;
use crate::state::json_file;
use hoist_bootstrap::SshSession;
use hoist_bootstrap::firewall::{self, RulesState};
use hoist_bootstrap::prober::within;
use hoist_compose::Project;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;
use hoist_plan::problem::{Problem, Severity};
use hoist_plan::resources::encryption;
use hoist_plan::shell::word;

const LOGIN_LIMIT: Duration = Duration::from_secs(5);
const ANSWER_LIMIT: Duration = Duration::from_secs(20);
/// Seconds for which `status` uses the answers again. In a loop, it would otherwise run into a host's
/// limit on logins.
const REUSED_FOR: i64 = 10;

/// The answer of each host by its name, or why there is none.
type Answers = BTreeMap<String, Result<RulesState, String>>;

/// The command that restores the rules of an engine.
pub const RESTART_ENGINE: &str = "hoist doctor --heal";

/// Returns the problems of a pool's rules. The subject of each is a host.
pub async fn problems(project: &Project, operator: &Operator, survey: &PoolSurvey) -> Vec<Problem> {
    judge(project, operator, survey, &ask(project, operator, survey).await)
}

/// Does the same as [`problems`], with recent answers if there are any. `now` is in Unix time.
pub(crate) async fn recent_problems(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    now: i64,
) -> Vec<Problem> {
    if crate::pool::viewing::access(project, operator).is_some() {
        let cause = "the firewall rules of its hosts are not checked: this access only reads";
        let note = with_rules(project, survey)
            .next()
            .map(|_| Problem::new(Severity::Note, "pool", cause, "hoist hosts ls"));
        // Without the Compose file, nothing says which rules the hosts should have.
        let mut problems = Vec::new();
        if !project.services.is_empty() {
            problems = judge(project, operator, survey, &Answers::new());
        }
        problems.extend(note);
        return problems;
    }
    let file = recent(project, operator);
    let answers = match json_file::read::<(i64, Answers)>(&file) {
        Some((time, answers)) if (0..REUSED_FOR).contains(&(now - time)) => answers,
        _ => {
            let answers = ask(project, operator, survey).await;
            if !answers.is_empty()
                && let Err(error) = json_file::write(&file, &(now, &answers))
            {
                tracing::debug!(%error, "the answers about firewall rules were not stored");
            }
            answers
        }
    };
    judge(project, operator, survey, &answers)
}

/// Adds the hosts whose rules a command can restore to those that need a bootstrap, and warns of the
/// other problems.
pub(crate) async fn add_unready(project: &Project, operator: &Operator, survey: &mut PoolSurvey) {
    forget(project, operator);
    let desired = DesiredRules::new(project, operator, &survey.difference.keep, &survey.nodes);
    let answers = ask(project, operator, survey).await;
    let mut restorable = Vec::new();
    for (host, node) in members(survey) {
        let is_unready = survey.unready.iter().any(|(other, _)| other.name == host.name);
        match answers.get(&host.name) {
            Some(Ok(state)) => {
                if let Some(problem) = unencrypted(host, state) {
                    let message = format!("host `{}`: {}", host.name, problem.cause);
                    (operator.events).warn_with(
                        message,
                        format!("run `{RESTART_ENGINE}`, which drains the host and restarts its engine"),
                    );
                }
                if !is_unready && is_closed(node) && !state.is_loaded {
                    restorable.push((host.clone(), "its firewall rules are gone".into()));
                } else if !is_unready && has_kind(node, OPEN) {
                    match can_load(&desired, operator, host).await {
                        Ok(()) => restorable.push((host.clone(), "it can load firewall rules now".into())),
                        Err(reason) => warn_of_open(operator, &host.name, &reason),
                    }
                }
            }
            // The bootstrap reports a failed login.
            Some(Err(reason)) if !is_unready => {
                (operator.events).warn(format!("host `{}`: {}", host.name, not_checked(reason)))
            }
            _ => {}
        }
    }
    survey.add_without_rules(restorable);
}

/// Makes the next `status` ask the hosts.
pub(crate) fn forget(project: &Project, operator: &Operator) {
    if let Err(error) = std::fs::remove_file(recent(project, operator))
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::debug!(%error, "the answers about firewall rules were not removed");
    }
}

fn recent(project: &Project, operator: &Operator) -> PathBuf {
    operator.state.join("pools").join(&project.pool.name).join("rules.json")
}

/// Returns the working hosts with their nodes.
fn members(survey: &PoolSurvey) -> impl Iterator<Item = (&Host, &ObservedNode)> {
    let running = survey.difference.keep.iter().filter(|host| host.running);
    running.filter_map(|host| {
        Some((
            host,
            ObservedNode::of_host(&survey.nodes, &host.name).filter(|node| node.ready)?,
        ))
    })
}

fn with_rules<'a>(project: &Project, survey: &'a PoolSurvey) -> impl Iterator<Item = (&'a Host, &'a ObservedNode)> {
    let encrypts = survey.nodes.len() > 1 && encryption::is_on(project, &survey.nodes);
    members(survey).filter(move |(_, node)| encrypts || is_closed(node) || has_kind(node, OPEN))
}

async fn ask(project: &Project, operator: &Operator, survey: &PoolSurvey) -> Answers {
    let asked = with_rules(project, survey).map(async |(host, _)| {
        let answer = async { within(ANSWER_LIMIT, firewall::state(&log_in(host, operator).await?)).await };
        (host.name.clone(), answer.await)
    });
    join_all(asked).await.into_iter().collect()
}

async fn can_load(desired: &DesiredRules<'_>, operator: &Operator, host: &Host) -> Result<(), String> {
    let (rules, _) = desired.of(host.provider).unwrap_or_default();
    let session = log_in(host, operator).await?;
    within(ANSWER_LIMIT, firewall::can_load(&session, &rules, &desired.settings)).await?
}

async fn log_in(host: &Host, operator: &Operator) -> Result<SshSession, String> {
    let session = SshSession::connect(host, &operator.runtime, LOGIN_LIMIT, &|_| ()).await;
    session.map_err(|error| cause_chain(&error))
}

fn judge(project: &Project, operator: &Operator, survey: &PoolSurvey, answers: &Answers) -> Vec<Problem> {
    let desired = DesiredRules::new(project, operator, &survey.difference.keep, &survey.nodes);
    let mut problems = Vec::new();
    for (host, node) in members(survey) {
        let warning = |cause: String| Problem::new(Severity::Warning, &host.name, cause, "hoist up");
        let answer = answers.get(&host.name);
        let state = answer.and_then(|answer| answer.as_ref().ok());
        if is_closed(node) && state.is_some_and(|state| !state.is_loaded) {
            problems.push(warning(format!(
                "its firewall rules are gone or would not load at boot; without them, {OPEN_PORTS}"
            )));
        } else if has_kind(node, OPEN) {
            problems.push(warning(format!("it cannot load firewall rules, so {OPEN_PORTS}")));
        } else if desired.begins_to_close(host.provider, node) {
            problems.push(warning(format!("it has no firewall rules yet, so {OPEN_PORTS}")));
        } else if desired.closes(host.provider) && !filters(node) && desired.differs(host.provider, node) {
            problems.push(warning(
                "its firewall rules differ from the present members or the file".to_owned(),
            ));
        }
        problems.extend(state.and_then(|state| unencrypted(host, state)));
        if let Some(Err(reason)) = answer {
            // A note, because the other checks of `status` need no SSH.
            let command = format!("hoist hosts ssh {} true", word(&host.name));
            problems.push(Problem::new(Severity::Note, &host.name, not_checked(reason), command));
        }
    }
    problems
}

fn not_checked(reason: &str) -> String {
    format!("its firewall rules are not checked: {reason}")
}

fn unencrypted(host: &Host, state: &RulesState) -> Option<Problem> {
    let cause = format!(
        "its engine has lost the rules that encrypt {}, as after a reload of firewalld; that traffic is sent in \
         clear, and hosts that have their rules drop it",
        state.unencrypted.join(", ")
    );
    (!state.unencrypted.is_empty()).then(|| Problem::new(Severity::Error, &host.name, cause, RESTART_ENGINE))
}
