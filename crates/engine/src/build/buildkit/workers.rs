//! Asks the BuildKit of an engine which platforms it can run.

use std::collections::BTreeSet;

use bollard_buildkit_proto::moby::buildkit::v1::{ListWorkersRequest, ListWorkersResponse};
use tonic::Request;

use crate::error::EngineError;
use crate::transport::connection::Engine;

const LIST_WORKERS: &str = "/moby.buildkit.v1.Control/ListWorkers";

impl Engine {
    /// Returns the platforms whose programs a build can run, natively or with an emulator, such as
    /// `linux/arm64`. An engine without BuildKit reports none.
    ///
    /// # Errors
    ///
    /// The engine does not answer.
    #[doc(hidden)]
    pub async fn build_platforms(&self) -> Result<BTreeSet<String>, EngineError> {
        let (Some(control), _) = self.connect_buildkit().await? else {
            return Ok(BTreeSet::new());
        };
        let listed = control.call::<_, ListWorkersResponse>(LIST_WORKERS, Request::new(ListWorkersRequest::default()));
        let listed =
            (listed.await).map_err(|status| self.refused("list the platforms of builds", None, status.message()))?;
        let platforms = listed.record.iter().flat_map(|worker| &worker.platforms);
        Ok(platforms
            .map(|one| format!("{}/{}", one.os, one.architecture))
            .collect())
    }
}
