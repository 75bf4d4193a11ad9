//! The value that each change of a pool, a cloud or a zone needs.

/// Shows that a command has taken its lock, or that the pool has no leader to hold one. Only [`Lock`](super::Lock)
/// lends it, so a dry run and a planner have none.
pub(crate) struct Held(pub(super) ());

impl Held {
    /// For work that must do without the lock. `tests/offline/architecture` lists where that is.
    pub(crate) const WAIVED: &Held = &Held(());
}
