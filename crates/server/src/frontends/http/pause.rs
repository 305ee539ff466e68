//! Pauses the HTTP thread, so that a paused node does not respond over HTTP either.
//!
//! The runtime has one thread, so one blocking task stalls all others. Responses that the core has
//! already delivered are written first.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// Turns that other tasks get before the thread is blocked.
const LAST_TURNS: usize = 64;

/// The pause flag, shared with the HTTP thread.
#[derive(Debug, Default)]
pub(super) struct PauseControl {
    is_paused: Mutex<bool>,
    has_changed: Condvar,
    begun: Notify,
}

/// The HTTP thread is paused for as long as this lives.
#[derive(Debug)]
pub(crate) struct PauseGuard(Arc<PauseControl>);

impl PauseControl {
    /// Pauses the thread until the guard is dropped.
    pub(super) fn begin(self: &Arc<PauseControl>) -> PauseGuard {
        *self.lock() = true;
        self.begun.notify_one();
        PauseGuard(self.clone())
    }

    /// The task that blocks its thread whenever a pause begins.
    pub(super) async fn hold(self: Arc<PauseControl>) {
        loop {
            self.begun.notified().await;
            for _ in 0..LAST_TURNS {
                tokio::task::yield_now().await;
            }
            let mut is_paused = self.lock();
            while *is_paused {
                is_paused = self.has_changed.wait(is_paused).unwrap_or_else(PoisonError::into_inner);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, bool> {
        self.is_paused.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for PauseGuard {
    fn drop(&mut self) {
        *self.0.lock() = false;
        self.0.has_changed.notify_all();
    }
}
