//! The requests that wait for room for their large replies (`docs/internals/client-memory.md`).
//!
//! A node without room *defers* a request: it drops the reply to a read, or returns a write, and
//! names the size. This table *releases* such requests, so that they are sent again, while this
//! worker's clients have room. The oldest goes first, but small ones that fit may pass it.
//!
//! The room of another node is unknown. So each node has a window for the released bytes, which
//! grows with each reply, and halves when a released request is deferred again.
//!
//! A read of several shards *holds* the replies of its finished legs, which take room too. The
//! oldest request goes on regardless of them, so that such reads cannot wait for each other.
//!
//! Invariant: a request is either waiting or released, and in the queue of one node.

use crate::life_cycle::RecordId;
use crate::limits::MAX_HELD_REPLY_BYTES;
use proto::ids::NodeId;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The bounds of the pause after a node has deferred the only released request again.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(320);
/// If a released request gets no response for this long, its node may be gone. All requests of that
/// node then go their usual way, to another replica or to their deadlines.
const SILENCE: Duration = Duration::from_secs(1);

/// A shorter reply of a leg is not counted as held.
pub(crate) const MIN_HELD_BYTES: usize = 1024;

/// A deferred write, or one deferred read of a request. They are ordered by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Deferred {
    pub(crate) record: RecordId,
    /// The number of the read, unless it is a write.
    pub(crate) read: Option<u64>,
}

/// The requests that one node has deferred.
#[derive(Debug, Default)]
struct Queue {
    waiting: BTreeMap<Deferred, usize>,
    by_size: BTreeSet<(usize, Deferred)>,
    /// With their sizes, and when they were released or last known to be on their way.
    released: BTreeMap<Deferred, (usize, Mono)>,
    released_bytes: usize,
    window_bytes: usize,
    pause: Duration,
    paused_until: Mono,
    /// The bytes that have passed the oldest request. It comes next when they reach its own size.
    passed_bytes: usize,
}

impl Queue {
    fn remove_waiting(&mut self, request: Deferred) -> Option<usize> {
        let bytes = self.waiting.remove(&request)?;
        self.by_size.remove(&(bytes, request));
        Some(bytes)
    }

    fn remove_released(&mut self, request: Deferred) -> Option<usize> {
        let (bytes, _) = self.released.remove(&request)?;
        self.released_bytes -= bytes;
        Some(bytes)
    }

    /// The request to release next, and whether it is one that passes the oldest.
    fn next(&self, room_bytes: usize, now: Mono) -> Option<(bool, Deferred)> {
        if now < self.paused_until || self.released_bytes > self.window_bytes {
            return None;
        }
        let (oldest, oldest_bytes) = self.waiting.first_key_value()?;
        let (bytes, smallest) = self.by_size.first()?;
        let passes = self.passed_bytes < *oldest_bytes && *bytes <= room_bytes.min(*oldest_bytes) / 2;
        Some((passes, if passes { *smallest } else { *oldest }))
    }
}

/// The deferred requests of one worker.
#[derive(Debug, Default)]
pub(crate) struct Deferrals {
    queues: BTreeMap<NodeId, Queue>,
    held: BTreeMap<RecordId, usize>,
    held_bytes: usize,
    /// The large replies that wait in the `read_line` of any connection.
    line_bytes: usize,
}

impl Deferrals {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Counts the reply of a leg until its request has them all.
    pub(crate) fn hold(&mut self, record: RecordId, bytes: usize) {
        *self.held.entry(record).or_default() += bytes;
        self.held_bytes += bytes;
    }

    #[inline]
    pub(crate) fn end_hold(&mut self, record: RecordId) {
        if self.held_bytes > 0 {
            self.held_bytes -= self.held.remove(&record).unwrap_or(0);
        }
    }

    /// Ends the holds of the requests that have ended without all their replies.
    pub(crate) fn end_holds(&mut self, has_ended: impl Fn(RecordId) -> bool) {
        for (_, bytes) in self.held.extract_if(.., |record, _| has_ended(*record)) {
            self.held_bytes -= bytes;
        }
    }

    /// Counts a reply that waits in a line, if there is room for it. Returns whether there was.
    pub(crate) fn enter_line(&mut self, bytes: usize) -> bool {
        let has_room = self.line_bytes + bytes <= MAX_HELD_REPLY_BYTES;
        self.line_bytes += if has_room { bytes } else { 0 };
        has_room
    }

    pub(crate) fn leave_line(&mut self, bytes: usize) {
        self.line_bytes -= bytes;
    }

    #[cfg(debug_assertions)]
    pub(crate) fn line_bytes(&self) -> usize {
        self.line_bytes
    }

    /// Adds a request that this node has deferred.
    pub(crate) fn add(&mut self, node: NodeId, request: Deferred, bytes: usize, now: Mono) {
        for queue in self.queues.values_mut() {
            queue.remove_waiting(request);
            if queue.remove_released(request).is_some() {
                queue.window_bytes /= 2;
                if queue.released.is_empty() {
                    queue.pause = (2 * queue.pause).clamp(MIN_PAUSE, MAX_PAUSE);
                    queue.paused_until = now + queue.pause;
                }
            }
        }
        let queue = self.queues.entry(node).or_default();
        queue.waiting.insert(request, bytes);
        queue.by_size.insert((bytes, request));
    }

    /// Removes a request that has its reply, or has ended.
    pub(crate) fn remove(&mut self, request: Deferred) {
        self.queues.retain(|_, queue| {
            queue.remove_waiting(request);
            if let Some(bytes) = queue.remove_released(request) {
                queue.window_bytes = queue.window_bytes.saturating_add(bytes / 4);
                queue.pause = Duration::ZERO;
            }
            !queue.waiting.is_empty() || !queue.released.is_empty()
        });
    }

    pub(crate) fn is_waiting(&self, request: Deferred) -> bool {
        self.queues.values().any(|queue| queue.waiting.contains_key(&request))
    }

    pub(crate) fn is_released(&self, request: Deferred) -> bool {
        self.queues.values().any(|queue| queue.released.contains_key(&request))
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = Deferred> {
        self.queues.values().flat_map(|queue| queue.waiting.keys().copied())
    }

    /// The waiting and the released requests.
    pub(crate) fn all(&self) -> impl Iterator<Item = Deferred> {
        self.waiting().chain(self.queues.values().flat_map(|queue| queue.released.keys().copied()))
    }

    /// How much of this room the released requests and the held replies leave.
    pub(crate) fn room_left(&self, free_bytes: usize) -> usize {
        free_bytes.saturating_sub(self.released_bytes() + self.held_bytes)
    }

    fn released_bytes(&self) -> usize {
        self.queues.values().map(|queue| queue.released_bytes).sum()
    }

    fn oldest(&self) -> Option<RecordId> {
        let firsts =
            self.queues.values().flat_map(|it| [it.waiting.keys().next(), it.released.keys().next()]);
        firsts.flatten().map(|request| request.record).min()
    }

    fn next(&self, free_bytes: usize, now: Mono) -> Option<(NodeId, Deferred)> {
        if free_bytes <= self.released_bytes() {
            return None;
        }
        let room_bytes = self.room_left(free_bytes);
        let candidates = self.queues.iter().filter_map(|(node, it)| Some((it.next(room_bytes, now)?, *node)));
        let ((_, request), node) = candidates.min_by_key(|((passes, request), _)| (!passes, *request))?;
        (room_bytes > 0 || self.oldest() == Some(request.record)).then_some((node, request))
    }

    /// Whether `release` would find a request.
    pub(crate) fn can_release(&self, free_bytes: usize, now: Mono) -> bool {
        self.next(free_bytes, now).is_some()
    }

    /// Releases the next request, if there is room. The caller sends it again.
    pub(crate) fn release(&mut self, free_bytes: usize, now: Mono) -> Option<Deferred> {
        let (node, request) = self.next(free_bytes, now)?;
        let queue = self.queues.get_mut(&node)?;
        let passes = queue.waiting.keys().next() != Some(&request);
        let bytes = queue.remove_waiting(request)?;
        queue.passed_bytes = if passes { queue.passed_bytes + bytes } else { 0 };
        queue.released.insert(request, (bytes, now));
        queue.released_bytes += bytes;
        Some(request)
    }

    /// Records that the reply to a released request is on its way.
    pub(crate) fn note_progress(&mut self, request: Deferred, now: Mono) {
        for queue in self.queues.values_mut() {
            if let Some((_, since)) = queue.released.get_mut(&request) {
                *since = now;
            }
        }
    }

    /// Gives up the queues of the nodes that are silent, although nothing holds up their replies.
    /// Returns the requests that have waited there.
    pub(crate) fn take_stranded(&mut self, is_held_up: impl Fn(NodeId) -> bool, now: Mono) -> Vec<Deferred> {
        let is_silent = |node: &NodeId, queue: &mut Queue| {
            if is_held_up(*node) {
                for (_, since) in queue.released.values_mut() {
                    *since = now;
                }
            }
            queue.released.values().map(|(_, since)| *since).max().is_some_and(|at| now - at >= SILENCE)
        };
        self.queues.extract_if(.., is_silent).flat_map(|(_, queue)| queue.waiting.into_keys()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);
    const MIB: usize = 1 << 20;

    fn write(id: u64) -> Deferred {
        Deferred { record: RecordId(id), read: None }
    }

    fn with_sizes(sizes: &[usize]) -> Deferrals {
        let mut deferrals = Deferrals::default();
        for (id, bytes) in (1..).zip(sizes) {
            deferrals.add(NODE, write(id), *bytes, Mono(0));
        }
        deferrals
    }

    #[test]
    fn small_requests_pass_the_oldest_without_starving_it() {
        let mut deferrals = with_sizes(&[2 * MIB, 2 * MIB, MIB, MIB, MIB]);
        assert_eq!(deferrals.release(0, Mono(0)), None);
        let mut order = Vec::new();
        while let Some(request) = deferrals.release(4 * MIB, Mono(0)) {
            order.push(request.record.0);
            deferrals.remove(request);
        }
        assert_eq!(order, [3, 4, 1, 5, 2]);
        assert!(deferrals.is_empty());
    }

    #[test]
    fn one_node_does_not_serve_later_reads_while_held_replies_fill_the_room() {
        const OTHER: NodeId = NodeId(3);
        let leg = |record, read| Deferred { record: RecordId(record), read: Some(read) };
        let mut deferrals = Deferrals::default();
        deferrals.add(OTHER, leg(1, 1), MIB, Mono(0));
        deferrals.add(NODE, leg(2, 2), MIB, Mono(0));
        deferrals.hold(RecordId(1), 8 * MIB);
        assert_eq!(deferrals.release(4 * MIB, Mono(0)), Some(leg(1, 1)));
        assert_eq!(deferrals.release(4 * MIB, Mono(0)), None);
        deferrals.end_hold(RecordId(1));
        assert_eq!(deferrals.release(4 * MIB, Mono(0)), Some(leg(2, 2)));
    }

    #[test]
    fn a_node_that_defers_again_gets_a_pause_and_a_silent_one_loses_its_queue() {
        let mut deferrals = with_sizes(&[MIB, MIB]);
        assert_eq!(deferrals.release(usize::MAX, Mono(0)), Some(write(1)));
        deferrals.add(NODE, write(1), MIB, Mono(0));
        assert!(!deferrals.can_release(usize::MAX, Mono(0)));
        let now = Mono(0) + MIN_PAUSE;
        assert_eq!(deferrals.release(usize::MAX, now), Some(write(1)));
        assert_eq!(deferrals.take_stranded(|_| true, now + SILENCE), []);
        assert_eq!(deferrals.take_stranded(|_| false, now + 2 * SILENCE), [write(2)]);
        assert!(deferrals.is_empty());
    }
}
