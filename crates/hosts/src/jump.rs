//! The jump host of a login.

use std::sync::{Arc, Mutex, PoisonError};

use crate::Host;

/// A jump host of the pool gets its address and its keys while other hosts wait for it, so all clones
/// show its present state. All values compare as equal, because they are not part of a host's identity.
#[derive(Debug, Clone, Default)]
pub struct Jump(Arc<Mutex<Option<Host>>>);

impl Jump {
    /// Returns the jump host if it runs.
    pub fn host(&self) -> Option<Host> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns one that never changes.
    #[doc(hidden)]
    pub fn to(host: Option<Host>) -> Jump {
        Jump(Arc::new(Mutex::new(host)))
    }

    pub(crate) fn set(&self, host: Option<Host>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = host.filter(|host| host.running);
    }
}

impl PartialEq for Jump {
    fn eq(&self, _: &Jump) -> bool {
        true
    }
}
