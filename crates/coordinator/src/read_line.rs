//! The reads of one connection that are in flight at several shards at once
//! (`docs/internals/reads.md`, *The order of a connection*).
//!
//! A read that starts beside earlier ones at other shards joins the *line*. It may be served before
//! them, so its result is held until their results are accepted. It is *stale*, and is repeated
//! with all reads behind it, if one of those has shown something that it may have missed:
//!
//! * *News*: at `linearizable`, a version that its shard was not known to have when it was sent. At
//!   any level, a tentative write on which the session did not depend.
//! * At `sequential` and `causal`, a time beyond that up to which the held result is valid.
//!
//! The reads that were in flight when the line began are *ahead* of it, and are never repeated. So
//! the first read of a repetition always completes.
//!
//! Invariant: while the line has reads, the connection has nothing in flight but reads of one
//! level.

use crate::ClientReply;
use crate::life_cycle::RecordId;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, RequestId};
use proto::request::command::Request;
use proto::request::level::Level;
use proto::request::outcome::Lookups;
use std::collections::VecDeque;

/// The most reads in a line. A repetition halves this *window*, and each accepted read adds one.
const MAX_WINDOW: usize = 1024;

/// How a read's result relates to the time of its connection's session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Validity {
    /// The newest version that it has shown.
    pub(crate) from: Timestamp,
    /// The latest session time at which it would have been the same.
    pub(crate) until: Timestamp,
}

impl Validity {
    /// That of a read whose result does not depend on the session, nor the session on it.
    pub(crate) const ALWAYS: Validity = Validity { from: Timestamp::ZERO, until: Timestamp(u64::MAX) };
}

/// The result of a read.
#[derive(Debug)]
pub(crate) struct ReadResult {
    pub(crate) reply: ClientReply,
    pub(crate) validity: Validity,
    pub(crate) lookups: Lookups,
}

/// A read that is no longer in flight, and waits for its turn.
#[derive(Debug)]
pub(crate) struct HeldRead {
    pub(crate) request: RequestId,
    pub(crate) body: Request,
    /// Without one, the read is stale.
    pub(crate) result: Option<ReadResult>,
    /// What its result counts against the limit on large held replies.
    pub(crate) counted_bytes: usize,
}

/// The reads of a connection.
#[derive(Debug, Default)]
pub(crate) struct ReadLine {
    /// All reads in flight, also while there is no line.
    in_flight: usize,
    ahead: usize,
    /// The level of everything in flight, if that is only reads which others may join.
    level: Option<Level>,
    reads: VecDeque<(RecordId, Option<Box<HeldRead>>)>,
    first_stale: Option<RecordId>,
    /// The newest version in the results that were accepted since the line began.
    time: Timestamp,
    /// The shards of the line's reads at other workers. See `bit_of`.
    at_siblings: u64,
    /// Whether any other read has joined it.
    has_own_reads: bool,
    /// By how much the window is below its maximum.
    narrowed_by: usize,
}

impl ReadLine {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.reads.is_empty()
    }

    /// Whether a read of this level may join now.
    pub(crate) fn admits(&self, level: Option<Level>) -> bool {
        level.is_some()
            && level == self.level
            && (self.is_empty() || self.first_stale.is_none())
            && self.reads.len() < MAX_WINDOW - self.narrowed_by
    }

    /// Records the start of a read. `level` is `None` if no read may join behind it.
    #[inline]
    pub(crate) fn begin(&mut self, level: Option<Level>, is_first: bool) {
        self.level = if is_first || level == self.level { level } else { None };
        self.in_flight += 1;
    }

    /// Adds the read that has just begun. If it goes to another worker, that needs its shard.
    pub(crate) fn join(&mut self, id: RecordId, at_sibling: Option<GroupId>) {
        if self.is_empty() {
            self.ahead = self.in_flight - 1;
            self.first_stale = None;
            self.time = Timestamp::ZERO;
            self.at_siblings = 0;
            self.has_own_reads = false;
        }
        self.reads.push_back((id, None));
        match at_sibling {
            Some(group) => self.at_siblings |= bit_of(group),
            None => self.has_own_reads = true,
        }
    }

    /// Whether it may repeat a read of a shard that is not at another worker.
    pub(crate) fn has_own_reads(&self) -> bool {
        self.has_own_reads && !self.is_empty()
    }

    /// Records the start of a write.
    #[inline]
    pub(crate) fn begin_write(&mut self) {
        self.level = None;
    }

    /// Whether a read of this shard may be at another worker, where no other path may overtake it.
    pub(crate) fn is_at_sibling(&self, group: GroupId) -> bool {
        !self.is_empty() && self.at_siblings & bit_of(group) != 0
    }

    /// Records that a read is no longer in flight.
    #[inline]
    pub(crate) fn end(&mut self, id: RecordId) {
        self.in_flight -= 1;
        if self.reads.front().is_some_and(|(first, _)| id < *first) {
            self.ahead -= 1;
        }
    }

    /// Makes the reads stale that have started behind this one.
    pub(crate) fn note_news(&mut self, id: RecordId) {
        let next = self.reads.partition_point(|(other, _)| *other <= id);
        if let Some((next, _)) = self.reads.get(next) {
            self.make_stale(*next);
        }
    }

    fn make_stale(&mut self, id: RecordId) {
        self.first_stale = Some(self.first_stale.map_or(id, |first| first.min(id)));
    }

    fn place_of(&self, id: RecordId) -> Option<usize> {
        self.reads.binary_search_by_key(&id, |(id, _)| *id).ok()
    }

    pub(crate) fn has(&self, id: RecordId) -> bool {
        self.place_of(id).is_some()
    }

    /// Whether the result of this read would be accepted at once.
    pub(crate) fn is_next(&self, id: RecordId, validity: Validity) -> bool {
        self.ahead == 0
            && self.reads.front().is_some_and(|(first, _)| *first == id)
            && self.first_stale.is_none_or(|first| id < first)
            && self.time <= validity.until
    }

    /// Records the end of a read whose reply need not wait: it was ahead, or has failed.
    pub(crate) fn pass(&mut self, id: RecordId, validity: Validity) {
        if let Some(place) = self.place_of(id) {
            self.reads.remove(place);
        }
        self.time = self.time.max(validity.from);
    }

    /// Keeps a read of the line until its turn.
    pub(crate) fn hold(&mut self, id: RecordId, read: HeldRead) {
        if read.result.is_none() {
            self.make_stale(id);
        }
        if let Some(place) = self.place_of(id) {
            self.reads[place].1 = Some(Box::new(read));
        }
    }

    /// Takes the first read if its result stands. Also returns the time of the results before it.
    pub(crate) fn accept(&mut self) -> Option<(Box<HeldRead>, Timestamp)> {
        let (id, held) = self.reads.front()?;
        let validity = held.as_ref()?.result.as_ref()?.validity;
        if self.ahead > 0 || self.first_stale.is_some_and(|first| first <= *id) {
            return None;
        }
        if validity.until < self.time {
            self.make_stale(*id);
            return None;
        }
        let before = self.time;
        self.time = before.max(validity.from);
        self.narrowed_by = self.narrowed_by.saturating_sub(1);
        Some((self.reads.pop_front()?.1?, before))
    }

    /// Takes the reads that `accept` has left, once none is in flight.
    pub(crate) fn take_stale(&mut self) -> Vec<(RecordId, Box<HeldRead>)> {
        if self.in_flight > 0 || self.is_empty() {
            return Vec::new();
        }
        self.narrowed_by += (MAX_WINDOW - self.narrowed_by) / 2;
        self.reads.drain(..).filter_map(|(id, held)| Some((id, held?))).collect()
    }

    /// The sum of `HeldRead::counted_bytes`.
    pub(crate) fn counted_bytes(&self) -> usize {
        self.reads.iter().filter_map(|(_, held)| Some(held.as_ref()?.counted_bytes)).sum()
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        if !self.is_empty() {
            let unfinished = self.reads.iter().filter(|(_, held)| held.is_none()).count();
            assert_eq!(self.in_flight, self.ahead + unfinished, "a line has miscounted its reads");
            assert!(self.in_flight > 0 && self.level.is_some(), "a held read waits for no other read");
            assert!(self.reads.iter().is_sorted_by_key(|(id, _)| id), "a line is out of order");
        }
    }
}

/// A collision between two groups only causes needless waiting.
fn bit_of(group: GroupId) -> u64 {
    1 << (group.0 % 64)
}
