//! Bounds the memory of the large values that clients send and receive.
//!
//! A few such values would exhaust the budgets in `connection::buffers`, so they have their own.
//!
//! * `budget`: the memory for large requests, and the queue of those that wait for it.
//! * `claims`: when a Redis connection takes and returns its part of that.
//! * `replies`: the values that wait to be written to clients.

mod budget;
mod claims;
mod replies;

pub use budget::{RequestBudget, Reservation};
pub(crate) use claims::Claims;
pub use replies::LargeReplies;
pub(crate) use replies::has_large_value;

use observe::metrics::Metrics;
use std::sync::Arc;

/// The accounts that all workers of a node share with its HTTP API.
#[derive(Clone, Debug)]
pub struct LargeValues {
    /// For those in requests.
    pub requests: RequestBudget,
    /// For those in replies.
    pub replies: LargeReplies,
}

impl LargeValues {
    /// The empty accounts of a node with these metrics.
    pub fn new(metrics: Arc<Metrics>) -> LargeValues {
        LargeValues { requests: RequestBudget::new(metrics), replies: LargeReplies::default() }
    }
}
