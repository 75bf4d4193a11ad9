//! Provides every error that users see, with realistic data, for the tests of messages and exit
//! codes.

use std::io;

use super::CliError;
use hoist_compose::Diagnostic;
use hoist_deploy::DeployError;
use hoist_deploy::error::{HostFailure, HostFailureCause};
use hoist_test_support::compose_text;

/// An error as a command returns it.
pub struct Sample {
    /// The type and the variant: `StepError::NoHost`.
    pub name: &'static str,
    pub error: CliError,
}

/// Creates samples from the variants of an error type: `samples!(Type, wrap, Variant { … }, …)`.
/// `wrap` converts an error to a [`CliError`]. Further values of a variant follow after `|`.
///
/// A variant without a sample does not compile, because the `match` lists only those with one.
macro_rules! samples {
    ($type:ident, $wrap:expr, $($variant:ident $fields:tt $(| $again:ident $more:tt)*),+ $(,)?) => {{
        let name = |error: &$type| match error {
            $($type::$variant { .. } => concat!(stringify!($type), "::", stringify!($variant)),)+
        };
        let wrap = $wrap;
        let errors = [$($type::$variant $fields, $($type::$again $more,)*)+];
        let samples = errors.into_iter().map(|error| Sample { name: name(&error), error: wrap(error) });
        samples.collect::<Vec<Sample>>()
    }};
}

mod bootstrap;
mod deploy;
mod engine;
mod hosts;
mod operations;
mod plan;
mod steps;

/// Returns the samples of all error types, from the command line down to the engine.
pub fn all() -> Vec<Sample> {
    let all = [
        command_line(),
        deploy::deployments(),
        deploy::host_changes(),
        steps::steps(),
        plan::plans(),
        plan::ingress(),
        plan::preflight(),
        operations::volume_moves(),
        operations::upgrades(),
        operations::backups(),
        hosts::providers(),
        hosts::clouds(),
        bootstrap::bootstraps(),
        bootstrap::identities(),
        bootstrap::recoveries(),
        engine::calls(),
    ];
    all.into_iter().flatten().collect()
}

fn command_line() -> Vec<Sample> {
    samples!(
        CliError,
        std::convert::identity,
        NoFile {
            directory: "/home/ann/shop".into()
        },
        FileUnreadable {
            path: "compose.prod.yaml".into(),
            source: not_found()
        },
        FileUnwritable {
            path: "/srv/shop/compose.yaml".into(),
            source: denied()
        },
        Compose(findings("services:\n  web:\n    imagee: nginx:1.27\n")) | Compose(findings("services: [web\n")),
        Secret {
            message: "secret `db`: `op` has printed nothing".into(),
            hint: "run its `x-command` in the project's folder; it must print the value and exit with 0"
        },
        Usage {
            message: "no service `wbe`".into(),
            hint: Some("run `hoist config --services` to list the services".into())
        },
        Deploy(DeployError::NoHosts { pool: "dev".into() }),
        Engine(engine::refused()),
        Bootstrap(bootstrap::no_ssh()),
        NotSurvived { failed: 1, total: 3 },
        DrillFailed {
            failures: lines(["service `cache`"])
        },
        Exit(1),
        Program {
            program: "ssh".into(),
            source: not_found()
        },
    )
}

fn findings(text: &str) -> Vec<Diagnostic> {
    compose_text::load(text).expect_err("the text has an error")
}

fn not_found() -> io::Error {
    io::Error::from_raw_os_error(2)
}

fn denied() -> io::Error {
    io::Error::from_raw_os_error(13)
}

fn lines<const N: usize>(lines: [&str; N]) -> Vec<String> {
    lines.map(str::to_owned).into()
}

fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> Vec<(String, String)> {
    pairs.map(|(one, other)| (one.to_owned(), other.to_owned())).into()
}

/// Returns the error of a command that failed on one of three hosts.
fn on_host(error: HostFailureCause) -> CliError {
    let host = "lab-2".to_owned();
    CliError::Deploy(DeployError::Hosts {
        failed: vec![HostFailure { host, error }],
        total: 3,
        then: None,
    })
}
