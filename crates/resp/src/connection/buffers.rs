//! Accounts for the request and reply bytes that the clients of all workers hold, for the node's
//! two budgets.
//!
//! Each frontend counts its own bytes and synchronizes with the others once per turn.

use crate::large::{Claims, LargeReplies, LargeValues};
use crate::limits::{
    MAX_CONNECTION_UNREAD_BYTES, MAX_CROWDED_CONNECTION_UNREAD_BYTES, MAX_NODE_REPLY_BYTES,
    MAX_NODE_REQUEST_BYTES,
};
use proto::ids::ConnectionId;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Smaller changes are not published, so that threads rarely write to shared memory.
const STEP_BYTES: usize = 256 * 1024;

/// The accounts of one frontend.
#[derive(Debug)]
pub(crate) struct Buffers {
    pub(crate) requests: Account,
    /// Without the large values in them.
    pub(crate) replies: Account,
    pub(crate) claims: Claims,
    pub(crate) large_replies: LargeReplies,
    /// The one connection that may continue a large command while the budget is exhausted.
    privileged: Option<ConnectionId>,
}

impl Buffers {
    pub(crate) fn new([requests, replies]: [Account; 2], large: LargeValues) -> Buffers {
        let claims = Claims::new(large.requests);
        Buffers { requests, replies, claims, large_replies: large.replies, privileged: None }
    }

    /// Whether the node's request budget is exhausted.
    pub(crate) fn are_requests_full(&self) -> bool {
        self.requests.bytes() > MAX_NODE_REQUEST_BYTES
    }

    /// How many reply bytes any one connection may leave unread now.
    pub(crate) fn unread_allowance(&self) -> usize {
        if self.replies.bytes() < MAX_NODE_REPLY_BYTES / 2 {
            MAX_CONNECTION_UNREAD_BYTES
        } else {
            MAX_CROWDED_CONNECTION_UNREAD_BYTES
        }
    }

    /// Makes this connection the privileged one, unless another is. Returns whether it is.
    pub(crate) fn claim_privilege(&mut self, id: ConnectionId) -> bool {
        *self.privileged.get_or_insert(id) == id
    }

    pub(crate) fn release_privilege(&mut self, id: ConnectionId) {
        self.privileged.take_if(|privileged| *privileged == id);
    }

    /// Whether a large command of this connection must wait for that of another.
    pub(crate) fn delays_large(&self, id: ConnectionId) -> bool {
        self.are_requests_full() && self.privileged.is_some_and(|other| other != id)
    }
}

/// The bytes of one kind. Clone a new one for each frontend.
#[derive(Clone, Debug, Default)]
pub(crate) struct Account {
    pub(crate) own_bytes: usize,
    published_bytes: usize,
    other_bytes: usize,
    /// The sum of the bytes that all frontends have published.
    sum: Arc<AtomicUsize>,
}

impl Account {
    /// The bytes of the whole node.
    pub(crate) fn bytes(&self) -> usize {
        self.own_bytes + self.other_bytes
    }

    /// Updates a connection's share from `before_bytes` to `now_bytes`.
    pub(crate) fn count(&mut self, now_bytes: usize, before_bytes: usize) {
        self.own_bytes = self.own_bytes + now_bytes - before_bytes;
    }

    /// Publishes this frontend's bytes and reads those of the others.
    pub(crate) fn synchronize(&mut self) {
        if self.own_bytes.abs_diff(self.published_bytes) >= STEP_BYTES {
            self.sum.fetch_add(self.own_bytes.wrapping_sub(self.published_bytes), Ordering::Relaxed);
            self.published_bytes = self.own_bytes;
        }
        self.other_bytes = self.sum.load(Ordering::Relaxed) - self.published_bytes;
    }
}
