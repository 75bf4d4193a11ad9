//! Keeps concurrent steps from changing the same folder of secrets.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::{Mutex, OwnedMutexGuard};

/// A lock for each folder of secrets, by its name.
#[derive(Default)]
pub(crate) struct FolderLocks(Mutex<HashMap<String, Arc<Mutex<()>>>>);

impl FolderLocks {
    pub(super) async fn lock(&self, name: &str) -> OwnedMutexGuard<()> {
        let lock = Arc::clone(self.0.lock().await.entry(name.to_owned()).or_default());
        lock.lock_owned().await
    }
}
