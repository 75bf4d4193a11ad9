//! Predicts what a pool loses if hosts fail, and finds changes that prevent it.
//!
//! - `model` holds the hosts, replicas and volumes of all projects. `observed` fills it from the
//!   cluster, and `planned` applies a plan to it.
//! - `failures` lists the sets of hosts that fail together.
//! - `fit` determines whether Swarm finds other hosts for the lost replicas, and `predict` what
//!   else is lost.
//! - `cures` tries `changes` on the model, and keeps those after which the prediction is better.

mod changes;
mod cures;
mod failures;
mod fit;
mod model;
mod observed;
mod planned;
mod predict;

pub use changes::Cure;
pub use cures::{Advice, advise};
pub use failures::{Failure, FailureDomain, Question};
pub use model::{GroupModel, LocalVolume, PoolModel, PoolRules, Recovery, Workload};
pub use observed::PoolState;
pub use predict::{Cause, Finding, Outcome, Prediction, predict};

/// The answer to a [`Question`].
#[derive(Debug, Clone)]
pub struct Survival {
    /// One for each failure.
    pub predictions: Vec<Prediction>,
    pub advice: Advice,
    /// Facts about the pool that limit the prediction.
    pub notes: Vec<String>,
}

impl Survival {
    /// Predicts all failures of the question, and searches cures for those that the pool does not
    /// survive.
    pub fn of(pool: &PoolModel, question: &Question) -> Survival {
        let predictions = predict(pool, question);
        let (advice, mut notes) = (advise(pool, question, &predictions), pool.notes());
        if (advice.cures.iter()).any(|cure| matches!(cure, Cure::AddHosts { .. })) {
            let cured = pool.cured(&advice.cures);
            let new = &cured.nodes[pool.nodes.len()..];
            let is_open = |domain: &&FailureDomain| new.iter().any(|node| domain.value(&cured, node).is_none());
            notes.extend(question.domains.iter().filter(is_open).map(|domain| {
                format!(
                    "the file gives the further hosts no {domain}; they help only if it differs from the existing ones"
                )
            }));
        }
        Survival {
            predictions,
            advice,
            notes,
        }
    }

    /// Returns the number of failures that the pool may not survive.
    pub fn failed(&self) -> usize {
        let failed = |prediction: &&Prediction| prediction.outcome() != Outcome::Survives;
        self.predictions.iter().filter(failed).count()
    }
}
