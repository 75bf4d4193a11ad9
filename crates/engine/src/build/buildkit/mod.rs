//! Builds an image with the BuildKit of an engine.
//!
//! A build has one connection, which carries gRPC. Hoist starts the build and reads its progress. One call
//! is a tunnel for the session, in which the roles are reversed: the engine asks Hoist for files, blobs,
//! secrets, logins and SSH agents.

mod check;
mod content;
mod control;
mod file_sync;
mod folders;
mod layout;
mod progress;
mod request;
mod session;
mod ssh;
mod stores;
mod workers;

use std::pin::pin;
use std::time::Duration;

use bollard_buildkit_proto::moby::buildkit::v1::{SolveResponse, StatusRequest, StatusResponse};
use hoist_compose::model::Build;
use tonic::{Request, Status};

use self::progress::Progress;
use self::session::Session;
use super::service_image::{BuildEvent, BuildInputs, Report};
use crate::error::EngineError;
use crate::transport::connection::Engine;

pub(super) use self::control::Control;

const SOLVE: &str = "/moby.buildkit.v1.Control/Solve";
const STATUS: &str = "/moby.buildkit.v1.Control/Status";
/// Engine 28 searches for `git` when it starts, older ones when they need it.
const SIGNS_OF_MISSING_GIT: [&str; 2] = ["unknown scheme git", "\"git\": executable file not found"];
/// Starts the error if containerd collects the layers of the replaced image while the new one is unpacked onto them:
/// <https://github.com/moby/buildkit/issues/6521>.
const SIGN_OF_LOST_LAYER: &str = "failed to prepare extraction snapshot";
/// How long the progress may continue after the build. If the engine refuses a build, the request
/// for its progress waits for several seconds.
const LAST_PROGRESS: Duration = Duration::from_secs(2);

/// One build on one engine.
#[derive(Clone, Copy)]
pub(super) struct Job<'a> {
    pub(super) engine: &'a Engine,
    pub(super) image: &'a str,
    pub(super) build: &'a Build,
    pub(super) inputs: &'a BuildInputs,
    /// Whether the builder has named contexts. Otherwise Hoist changes the Dockerfile.
    pub(super) named_contexts: bool,
    pub(super) report: Report<'a>,
}

impl Job<'_> {
    /// Builds the image and returns its id.
    pub(super) async fn build(self, control: &Control) -> Result<String, EngineError> {
        again_after_lost_layer(self.report, || self.solve(control)).await
    }

    async fn solve(self, control: &Control) -> Result<String, EngineError> {
        let session = Session::open(self, control).await?;
        let request = request::solve(self, &session, self.frontend_options(control, &session.stores).await?);
        let mut progress = Progress::new(self.inputs.secrets.values(), |line| {
            (self.report)(BuildEvent::Line(line));
        });
        let solved = {
            let mut solving = pin!(control.call::<_, SolveResponse>(SOLVE, Request::new(request)));
            let mut following = pin!(async {
                let r#ref = session.id.clone();
                let mut updates = control
                    .follow::<_, StatusResponse>(STATUS, StatusRequest { r#ref })
                    .await?;
                while let Some(update) = updates.message().await? {
                    progress.update(&update);
                }
                Ok::<_, Status>(())
            });
            // Only the build itself decides the result.
            tokio::select! {
                _ = &mut following => solving.await,
                solved = &mut solving => {
                    let _incomplete = tokio::time::timeout(LAST_PROGRESS, following).await;
                    solved
                }
            }
        };
        let output = progress.finish();
        match solved {
            Ok(mut answer) => {
                session.stores.tag_exports(self, &answer.exporter_response)?;
                let id = answer.exporter_response.remove("containerimage.digest");
                id.ok_or_else(|| self.failed("the builder returned no image", output))
            }
            Err(status) => Err(self.failure(status, output)),
        }
    }

    fn failure(self, status: Status, output: Vec<String>) -> EngineError {
        // An answer of the engine has no cause, unlike a failure of the connection.
        match std::error::Error::source(&status) {
            Some(cause) => self.engine.unreachable(crate::error::cause_chain(cause)),
            None if SIGNS_OF_MISSING_GIT.iter().any(|sign| status.message().contains(sign)) => self.refused(
                format!("engine `{}` cannot fetch Git repositories", self.engine.name),
                "install `git` on the host of the engine, and restart the engine",
            ),
            None if status.message().contains("is not allowed by build daemon") => self.refused(
                format!(
                    "engine `{}`: {}",
                    self.engine.name,
                    progress::plain_reason(status.message())
                ),
                "allow it in `builder.entitlements` of the engine's `daemon.json`, or remove `privileged` or \
                 `entitlements` from `build`",
            ),
            None => self.failed(progress::plain_reason(status.message()), output),
        }
    }

    fn refused(self, reason: String, hint: &'static str) -> EngineError {
        let image = self.image.to_owned();
        EngineError::BuildRefused { image, reason, hint }
    }

    fn failed(self, reason: impl Into<String>, output: Vec<String>) -> EngineError {
        EngineError::Build {
            image: self.image.to_owned(),
            reason: reason.into(),
            output,
        }
    }
}

/// One repetition is enough, because the replaced image is gone by then.
async fn again_after_lost_layer<F>(report: Report<'_>, solve: impl Fn() -> F) -> Result<String, EngineError>
where
    F: Future<Output = Result<String, EngineError>>,
{
    match solve().await {
        Err(EngineError::Build { reason, .. }) if reason.starts_with(SIGN_OF_LOST_LAYER) => {}
        result => return result,
    }
    let line = "the engine has lost a layer while unpacking the image; building it again";
    report(BuildEvent::Line(line.to_owned()));
    solve().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_lost_layer_repeats_a_build_and_only_once() {
        let lost = "failed to prepare extraction snapshot \"extract-1\": parent snapshot sha256:79 does not exist";
        let step = &format!("process \"/bin/sh -c echo {lost}\" did not complete successfully");
        for (reason, failures, expected) in [(lost, 1, (true, 2)), (lost, 2, (false, 2)), (step, 1, (false, 1))] {
            let runs = std::cell::Cell::new(0);
            let solve = || async {
                if runs.replace(runs.get() + 1) == failures {
                    return Ok(String::new());
                }
                Err(EngineError::Build {
                    image: "app".to_owned(),
                    reason: reason.to_owned(),
                    output: Vec::new(),
                })
            };
            let built = again_after_lost_layer(&|_| (), solve).await;
            assert_eq!((built.is_ok(), runs.get()), expected, "{reason}");
        }
    }
}
