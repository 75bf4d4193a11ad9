//! Runs the build checks of the Dockerfile frontend.
//!
//! Only BuildKit's gateway service returns their result. It serves a build that has no frontend,
//! until the client ends that build.

use bollard_buildkit_proto::moby::buildkit::v1::{SolveRequest, SolveResponse, frontend};
use serde_json::Value;
use tonic::Status;

use super::request::FRONTEND;
use super::session::Session;
use super::{Control, Job, SOLVE};
use crate::build::service_image::BuildEvent;
use crate::error::EngineError;

impl Job<'_> {
    /// Reports the findings as lines, and fails if there are any.
    pub(in crate::build) async fn check(self, control: &Control) -> Result<(), EngineError> {
        let session = Session::open(self, control).await?;
        let mut options = self.frontend_options(control, &session.stores).await?;
        options.insert("requestid".to_owned(), "frontend.lint".to_owned());
        let capability = "moby.buildkit.frontend.subrequests+forward";
        options.insert("frontend.caps".to_owned(), capability.to_owned());
        let empty = SolveRequest {
            r#ref: session.id.clone(),
            session: session.id.clone(),
            internal: true,
            ..SolveRequest::default()
        };
        let checking = async {
            let request = frontend::SolveRequest {
                frontend: FRONTEND.to_owned(),
                frontend_opt: options,
                allow_result_return: true,
                allow_result_array_ref: true,
                ..Default::default()
            };
            let method = "/moby.buildkit.v1.frontend.LLBBridge/Solve";
            let answer: frontend::SolveResponse = control.call(method, for_build(&session.id, request)).await?;
            let end = frontend::ReturnRequest {
                result: Some(frontend::Result::default()),
                error: None,
            };
            let method = "/moby.buildkit.v1.frontend.LLBBridge/Return";
            let _: frontend::ReturnResponse = control.call(method, for_build(&session.id, end)).await?;
            Ok::<_, Status>(answer.result.unwrap_or_default().metadata)
        };
        let checked = tokio::try_join!(
            checking,
            control.call::<_, SolveResponse>(SOLVE, tonic::Request::new(empty))
        );
        let (results, _) = checked.map_err(|status| self.failure(status, Vec::new()))?;
        let result = |name: &str| results.get(name).map(Vec::as_slice).unwrap_or_default();
        let findings: Value = serde_json::from_slice(result("result.json"))
            .map_err(|_| self.failed("the frontend of the Dockerfile has no build checks", Vec::new()))?;
        for line in String::from_utf8_lossy(result("result.txt")).lines() {
            (self.report)(BuildEvent::Line(line.to_owned()));
        }
        let warnings = findings["warnings"].as_array().into_iter().flatten();
        let warnings: Vec<String> = warnings.map(summary).collect();
        match findings["buildError"]["message"].as_str() {
            Some(reason) => Err(self.failed(reason, warnings)),
            None if warnings.is_empty() => Ok(()),
            None => Err(self.failed("the Dockerfile does not pass the build checks", warnings)),
        }
    }
}

fn summary(warning: &Value) -> String {
    let text = |key: &str| warning[key].as_str().unwrap_or_default();
    let line = warning["location"]["ranges"][0]["start"]["line"].as_u64();
    let place = line.map(|line| format!("line {line}: ")).unwrap_or_default();
    format!("{place}{} ({})", text("detail"), text("ruleName"))
}

fn for_build<T>(id: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    if let Ok(id) = id.parse() {
        request.metadata_mut().insert("buildkit-controlapi-buildid", id);
    }
    request
}
