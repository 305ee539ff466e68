//! The locks around the little state that the workers of one node share.

use std::sync::{MutexGuard, PoisonError};

#[allow(clippy::disallowed_types, reason = "a driver that runs a node on one thread never waits for it")]
pub(crate) type Mutex<T> = std::sync::Mutex<T>;

/// Ignores poisoning: no critical section leaves its data inconsistent.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
