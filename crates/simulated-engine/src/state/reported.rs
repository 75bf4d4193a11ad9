//! Keeps the JSON report of an object until the object changes.
//!
//! Clients that wait list the same objects again and again, and each seed starts from a copy of the
//! same state. So copies share an object and its report until one of them changes it.

use std::collections::VecDeque;
use std::hash::Hash;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use serde_json::Value;

use crate::call::Refusal;
use crate::fault::hash;

/// The number of reports that an object keeps. That of a container changes with its age.
const KEPT: usize = 64;

/// An object with its last reports. Any mutable access discards them.
#[derive(Debug, Clone)]
pub(super) struct Reported<T>(Arc<(T, LastReports)>);

/// The hashes of the circumstances with their reports, the newest first.
#[derive(Debug, Default)]
struct LastReports(Mutex<VecDeque<(u64, Bytes)>>);

impl Clone for LastReports {
    /// An object is copied only to be changed.
    fn clone(&self) -> Self {
        LastReports::default()
    }
}

impl<T> Reported<T> {
    /// Returns the result of `write` as JSON text. `circumstances` must contain everything that
    /// `write` reads besides the object.
    pub(super) fn report(
        &self,
        circumstances: impl Hash,
        write: impl FnOnce() -> Result<Value, Refusal>,
    ) -> Result<Bytes, Refusal> {
        let (_, LastReports(last)) = &*self.0;
        let (mut last, key) = (last.lock().unwrap_or_else(PoisonError::into_inner), hash(circumstances));
        if let Some((_, text)) = last.iter().find(|(of, _)| *of == key) {
            return Ok(text.clone());
        }
        let text = Bytes::from(serde_json::to_vec(&write()?).unwrap_or_default());
        last.push_front((key, text.clone()));
        last.truncate(KEPT);
        Ok(text)
    }
}

impl<T> From<T> for Reported<T> {
    fn from(object: T) -> Self {
        Reported(Arc::new((object, LastReports::default())))
    }
}

impl<T> Deref for Reported<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.0
    }
}

impl<T: Clone> DerefMut for Reported<T> {
    fn deref_mut(&mut self) -> &mut T {
        let (object, last) = Arc::make_mut(&mut self.0);
        *last = LastReports::default();
        object
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_follows_the_object_and_its_circumstances() {
        let sum = |number: &Reported<u64>, other: u64| number.report(other, || Ok((**number + other).into())).unwrap();
        let mut number = Reported::from(1);
        assert_eq!(sum(&number, 10), "11");
        assert_eq!(sum(&number, 20), "21");
        *number = 2;
        assert_eq!(sum(&number, 20), "22");
        let copy = number.clone();
        *number = 3;
        assert_eq!(sum(&number, 20), "23");
        assert_eq!(copy.report(20_u64, || unreachable!()).unwrap(), "22");
    }
}
