//! Plans a drill: the twin of a project, the faults for a seed, and the verdict for what was
//! measured.

pub mod schedule;
pub mod twin;
pub mod verdict;
