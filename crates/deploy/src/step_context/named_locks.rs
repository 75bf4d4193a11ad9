//! Keeps concurrent steps from working on the same object.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::{Mutex, OwnedMutexGuard};

/// A lock for each name.
#[derive(Default)]
pub(crate) struct NamedLocks(Mutex<HashMap<String, Arc<Mutex<()>>>>);

impl NamedLocks {
    pub(crate) async fn lock(&self, name: &str) -> OwnedMutexGuard<()> {
        let lock = Arc::clone(self.0.lock().await.entry(name.to_owned()).or_default());
        lock.lock_owned().await
    }
}
