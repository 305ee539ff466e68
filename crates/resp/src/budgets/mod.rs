//! Bounds the memory of what clients send and receive (`docs/internals/client-memory.md`).
//!
//! * `requests`: the budget for requests, and the queue of those that wait for it.
//! * `claims`: when a Redis connection takes and returns its part of that.
//! * `replies`: the budget for replies, and which readers must make room in it.
//! * `shared_values`: counts a value once, however many replies contain it.
//! * `accounts`: what one worker's connections add to both budgets.

mod accounts;
mod claims;
mod replies;
mod requests;
mod shared_values;

pub(crate) use accounts::{Account, Buffers};
pub use replies::{Counted, Eviction, ReplyBudget};
pub use requests::{RequestBudget, Reservation, next_step_bytes};
pub(crate) use shared_values::has_large_value;

use observe::metrics::Metrics;
use proto::limits::TRAFFIC_BUDGET_DIVISOR;
use std::sync::Arc;

/// The budgets that all workers of a node share with its HTTP API.
#[derive(Clone, Debug)]
pub struct Budgets {
    /// For requests.
    pub requests: RequestBudget,
    /// For replies.
    pub replies: ReplyBudget,
}

impl Budgets {
    /// The empty budgets of a node with these metrics.
    pub fn new(metrics: Arc<Metrics>) -> Budgets {
        Budgets { requests: RequestBudget::new(metrics), replies: ReplyBudget::default() }
    }

    /// Sizes them for a node with this memory limit.
    pub(crate) fn follow_limit(&self, limit_bytes: Option<u64>) {
        let share_bytes = limit_bytes.map_or(usize::MAX, |limit| (limit / TRAFFIC_BUDGET_DIVISOR) as usize);
        self.requests.resize(share_bytes);
        self.replies.resize(share_bytes);
    }
}
