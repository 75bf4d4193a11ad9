//! Defines the options that choose failures to predict, and answers them.

use clap::Args;

use crate::cli::error::CliError;
use hoist_deploy::commands::survive::survival::{FailureDomain, PoolModel, Question, Survival};

/// Parses how many hosts fail at the same time. Seven managers, the most, tolerate three.
pub fn at_once() -> clap::builder::RangedU64ValueParser<usize> {
    (1..=3).into()
}

#[derive(Debug, Args)]
pub struct FailureFlags {
    /// What fails together: `host`, `zone`, `group` or `label:KEY`; can be repeated [default: `host`, and `zone` if there are several]
    #[arg(long, value_name = "DOMAIN", value_parser = domain)]
    pub by: Vec<FailureDomain>,
}

fn domain(text: &str) -> Result<FailureDomain, String> {
    match (text, text.strip_prefix("label:")) {
        ("host", _) => Ok(FailureDomain::Host),
        ("zone", _) => Ok(FailureDomain::Zone),
        ("group", _) => Ok(FailureDomain::Group),
        (_, Some(key)) if !key.is_empty() => Ok(FailureDomain::Label(key.to_owned())),
        _ => Err("use `host`, `zone`, `group` or `label:KEY`".to_owned()),
    }
}

impl FailureFlags {
    /// Predicts all failures of `at_once` members of each domain.
    ///
    /// # Errors
    ///
    /// No host has a value for one of the domains.
    pub fn predict(&self, pool: &PoolModel, at_once: usize) -> Result<Survival, CliError> {
        if let Some(unknown) = self.by.iter().find(|domain| domain.values(pool) == 0) {
            let (message, hint) = match unknown {
                FailureDomain::Zone => (
                    "no group has an `availability_zone`".to_owned(),
                    "give the hosts a label for their zone, and use `--by label:KEY`",
                ),
                other => (
                    format!("no host has a value for `{other}`"),
                    "run `hoist hosts ls` to list the hosts with their labels",
                ),
            };
            let hint = Some(hint.to_owned());
            return Err(CliError::Usage { message, hint });
        }
        let domains = match self.by.is_empty() {
            true if FailureDomain::Zone.values(pool) > 1 => vec![FailureDomain::Host, FailureDomain::Zone],
            true => vec![FailureDomain::Host],
            false => self.by.clone(),
        };
        Ok(Survival::of(pool, &Question { at_once, domains }))
    }
}

/// Fails unless the pool survives all failures.
pub fn check(survival: &Survival) -> Result<(), CliError> {
    match survival.failed() {
        0 => Ok(()),
        failed => Err(CliError::NotSurvived {
            failed,
            total: survival.predictions.len(),
        }),
    }
}
