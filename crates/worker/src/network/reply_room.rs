//! The memory that a worker may use for large replies (`docs/internals/client-memory.md`).
//!
//! There are two budgets. The frontend reports the room for replies to this node's clients. That
//! for other nodes follows from the memory limit, and the outbox knows how much of it is in use.
//!
//! A write gets its reply only when it is durable. So the worker *promises* room when it accepts
//! the write, and the promise counts until the reply is sent.
//!
//! Invariant: `promised_here` and `promised_elsewhere` are the sums of the promises.

use proto::ids::{CoordinatorId, GroupId};
use proto::limits::{MAX_SMALL_REPLY_BYTES, TRAFFIC_BUDGET_DIVISOR};
use proto::log::upload::Chunking;
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

/// The bounds of the budget for other nodes, in replies of the largest size that travels whole.
const MIN_WHOLE_REPLIES: usize = 4;
const MAX_WHOLE_REPLIES: usize = 32;
/// The promises stay within so many of those, because other writes queue behind these in the log.
const MAX_PROMISED_WHOLE_REPLIES: usize = 2;
/// A promise ends after this time, because its write may never be applied here.
const PROMISE_TIME: Duration = Duration::from_secs(2);

/// A write, by its coordinator, the group of its write channel unless it is weak, and its number.
pub(crate) type WriteId = (CoordinatorId, Option<GroupId>, u64);

#[derive(Clone, Copy, Debug)]
struct Promise {
    bytes: usize,
    is_here: bool,
    /// The first tick since it was made.
    since: Option<Mono>,
}

/// The room of one worker.
#[derive(Debug)]
pub struct ReplyRoom {
    whole_bytes: usize,
    small_bytes: usize,
    /// The frontend's last report, less the replies since then.
    free_bytes: usize,
    peer_budget_bytes: usize,
    promises: BTreeMap<WriteId, Promise>,
    promised_here: usize,
    promised_elsewhere: usize,
    /// A copy of the newest promise, until it is old.
    newest: Option<Promise>,
}

impl Default for ReplyRoom {
    fn default() -> ReplyRoom {
        ReplyRoom::new(Chunking::default())
    }
}

impl ReplyRoom {
    /// Its sizes shrink with those of `chunking`, so tests with small values reach every path.
    pub(crate) fn new(Chunking { whole_bytes, .. }: Chunking) -> ReplyRoom {
        ReplyRoom {
            whole_bytes,
            small_bytes: MAX_SMALL_REPLY_BYTES.min(whole_bytes / 4),
            free_bytes: usize::MAX,
            peer_budget_bytes: MIN_WHOLE_REPLIES * whole_bytes,
            promises: BTreeMap::new(),
            promised_here: 0,
            promised_elsewhere: 0,
            newest: None,
        }
    }

    /// Whether a reply of this weight needs room.
    #[inline]
    pub fn is_large(&self, bytes: usize) -> bool {
        bytes > self.small_bytes
    }

    /// The room that the frontend has reported, less what was taken since.
    #[inline]
    pub fn reported_bytes(&self) -> usize {
        self.free_bytes
    }

    /// Records the frontend's report.
    pub(crate) fn report(&mut self, bytes: usize) {
        self.free_bytes = bytes;
    }

    /// The room for replies to this node's clients. One reply may exceed it, unless it is 0.
    pub fn free_bytes(&self) -> usize {
        self.free_bytes.saturating_sub(self.promised_here)
    }

    /// Counts a reply for a client of this node.
    pub fn take(&mut self, bytes: usize) {
        self.free_bytes = self.free_bytes.saturating_sub(bytes);
    }

    /// Whether replies for other nodes have room beside so many bytes of them.
    pub(crate) fn has_room_for_peers(&self, used_bytes: usize) -> bool {
        used_bytes + self.promised_elsewhere < self.peer_budget_bytes
    }

    /// Whether one more promise may be made.
    pub(crate) fn may_promise(&self) -> bool {
        self.promised_here + self.promised_elsewhere < MAX_PROMISED_WHOLE_REPLIES * self.whole_bytes
    }

    pub(crate) fn promise(&mut self, write: WriteId, bytes: usize, is_here: bool) {
        self.end_promise(write);
        *self.promised(is_here) += bytes;
        self.promises.insert(write, *self.newest.insert(Promise { bytes, is_here, since: None }));
    }

    /// The weight of the newest large reply to a write, if that was recent.
    pub(crate) fn recent_bytes(&self) -> Option<usize> {
        self.newest.map(|promise| promise.bytes)
    }

    #[inline]
    pub(crate) fn has_promises(&self) -> bool {
        !self.promises.is_empty()
    }

    /// Ends the promise of a write, if it has one. A reply for this node takes its place.
    pub(crate) fn end_promise(&mut self, write: WriteId) {
        if let Some(Promise { bytes, is_here, .. }) = self.promises.remove(&write) {
            *self.promised(is_here) -= bytes;
            if is_here {
                self.take(bytes);
            }
        }
    }

    fn promised(&mut self, is_here: bool) -> &mut usize {
        if is_here { &mut self.promised_here } else { &mut self.promised_elsewhere }
    }

    /// Follows the memory limit of a node with so many workers, and ends old promises. Called once
    /// per tick.
    pub(crate) fn tick(&mut self, limit_bytes: Option<u64>, workers: usize, now: Mono) {
        let share_bytes = limit_bytes.map_or(usize::MAX, |limit| (limit / TRAFFIC_BUDGET_DIVISOR) as usize);
        let whole_bytes = self.whole_bytes;
        self.peer_budget_bytes =
            share_bytes.clamp(MIN_WHOLE_REPLIES * whole_bytes, MAX_WHOLE_REPLIES * whole_bytes) / workers;
        let is_old = |it: &mut Promise| now - *it.since.get_or_insert(now) >= PROMISE_TIME;
        self.newest.take_if(is_old);
        for (_, promise) in self.promises.extract_if(.., |_, it| is_old(it)).collect::<Vec<_>>() {
            *self.promised(promise.is_here) -= promise.bytes;
        }
    }
}

#[cfg(debug_assertions)]
impl ReplyRoom {
    pub(crate) fn check_invariants(&self) {
        let sum = |is_here| -> usize {
            self.promises.values().filter(|it| it.is_here == is_here).map(|it| it.bytes).sum()
        };
        assert_eq!((self.promised_here, self.promised_elsewhere), (sum(true), sum(false)));
    }
}
