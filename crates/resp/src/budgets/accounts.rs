//! Accounts for the request and reply bytes that the clients of all workers hold, for the node's
//! two budgets.
//!
//! Each frontend counts its own bytes and synchronizes with the others once per turn.

use super::Budgets;
use super::claims::Claims;
use crate::limits::MAX_REPLY_BYTES;
use proto::limits::MAX_SMALL_REPLY_BYTES;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Smaller changes are not published, so that threads rarely write to shared memory.
const STEP_BYTES: usize = 256 * 1024;

/// The accounts of one frontend.
#[derive(Debug)]
pub(crate) struct Buffers {
    pub(crate) requests: Account,
    /// Without what counts in `budgets.replies` itself.
    pub(crate) replies: Account,
    pub(crate) claims: Claims,
    pub(crate) budgets: Budgets,
}

impl Buffers {
    pub(crate) fn new([requests, replies]: [Account; 2], budgets: Budgets) -> Buffers {
        let claims = Claims::new(budgets.requests.clone());
        Buffers { requests, replies, claims, budgets }
    }

    /// The bytes of all unread replies of the node.
    #[inline]
    pub(crate) fn reply_bytes(&self) -> usize {
        self.replies.bytes() + self.budgets.replies.bytes()
    }

    /// The room in the budget for replies.
    #[inline]
    pub(crate) fn free_reply_bytes(&self) -> usize {
        self.budgets.replies.limit_bytes().saturating_sub(self.reply_bytes())
    }

    /// Whether more than half of that budget is in use.
    #[inline]
    pub(crate) fn are_replies_crowded(&self) -> bool {
        self.reply_bytes() > self.budgets.replies.limit_bytes() / 2
    }

    /// How many reply bytes any one connection may leave unread now. One that does not read takes
    /// at most half of the room that it finds.
    pub(crate) fn unread_allowance(&self) -> usize {
        if self.are_replies_crowded() {
            self.free_reply_bytes().max(MAX_SMALL_REPLY_BYTES)
        } else {
            usize::MAX
        }
    }

    /// Above so many bytes in its connections, the node disconnects clients at once. Only messages
    /// and replies that cannot wait for room can take it there.
    pub(crate) fn hard_limit_bytes(&self) -> usize {
        self.budgets.replies.limit_bytes() + MAX_REPLY_BYTES
    }

    /// Whether all unread replies together exceed that limit.
    #[inline]
    pub(crate) fn is_beyond_hard_limit(&self) -> bool {
        self.reply_bytes() > self.hard_limit_bytes()
    }

    /// Asks that any of so many workers may make one more reply, although the budget is full. They
    /// count differently by what they have not published.
    pub(crate) fn ask_for_overdraft(&self, workers: usize) {
        self.budgets.replies.note_stuck(self.reply_bytes() + workers * STEP_BYTES);
    }

    /// The room for the core of one of so many workers. It changes only in steps, so that small
    /// replies do not cause a report.
    #[inline]
    pub(crate) fn reply_room(&self, workers: usize) -> usize {
        match self.free_reply_bytes() {
            0 => (self.reply_bytes() < self.budgets.replies.overdraft_bytes()).into(),
            bytes => bytes.div_ceil(workers).next_multiple_of(STEP_BYTES),
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MIN_REPLY_BUDGET_BYTES;
    use proto::values::reply::Reply;

    #[test]
    fn an_overdraft_is_open_to_every_worker_until_a_reply_has_used_it() {
        let budgets = Budgets::new(Arc::default());
        let accounts: [Account; 2] = Default::default();
        let [stuck, other] = [(); 2].map(|()| Buffers::new(accounts.clone(), budgets.clone()));
        let mut held = Reply::bulk(vec![0; MIN_REPLY_BUDGET_BYTES]);
        budgets.replies.share_in(&mut held);
        assert_eq!(other.reply_room(2), 0);
        stuck.ask_for_overdraft(2);
        budgets.replies.sweep();
        assert_eq!([&stuck, &other, &other].map(|it| it.reply_room(2)), [1; 3]);
        let reply = budgets.replies.count(2 * STEP_BYTES);
        assert_eq!(other.reply_room(2), 0);
        drop(reply);
        budgets.replies.sweep();
        assert_eq!(other.reply_room(2), 0);

        // It is not needed while a client can make room.
        stuck.ask_for_overdraft(2);
        budgets.replies.note_backlog();
        budgets.replies.sweep();
        assert_eq!(other.reply_room(2), 0);
        let _response = budgets.replies.count(8 * STEP_BYTES);
        stuck.ask_for_overdraft(2);
        budgets.replies.sweep();
        assert_eq!(other.reply_room(2), 0);
    }
}
