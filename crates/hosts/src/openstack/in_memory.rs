//! Lets a simulation take the place of a cloud. No option, file or environment variable leads here.

use std::sync::Arc;

use futures_util::future::BoxFuture;

/// Answers one call of any service.
pub type Cloud = Arc<dyn Fn(http::Request<Vec<u8>>) -> BoxFuture<'static, http::Response<Vec<u8>>> + Send + Sync>;

tokio::task_local! {
    /// Gets the calls of the task in its scope.
    pub static CLOUD: Cloud;
}
