//! What this node has sent of the unresolved writes to each replica, and what it sends next.
//!
//! A *stream* has the writes of one origin in one shard, for one peer. All streams to a peer share
//! its send window (`worker::network::send_window`). The writes of an origin enter it in the order
//! of their numbers, across shards, so a link that breaks leaves the peer with a prefix of them.
//!
//! A stream goes back only on evidence: its link broke, or the peer reports that it lacks a write
//! that has already left the link. If the peer then reports the same gap again, it cannot take the
//! write yet, and the stream pauses for a time that doubles.
//!
//! Invariants:
//! * A stream exists only while writes of its origin are held in its shard.
//! * A ready stream exists, and is not paused.

use super::Unresolved;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::Origin;
use proto::time::Mono;
use proto::wire::SharedOperation;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use worker::network::{Outbox, ResendTimer};

/// The peer, the origin and the shard of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamId {
    pub(super) peer: NodeId,
    pub(super) origin: Origin,
    pub(super) group: GroupId,
}

#[derive(Debug, Default)]
struct Stream {
    /// The writes up to this number were sent, or the peer has them.
    sent: u64,
    sent_at: Mono,
    /// The number after which it last began. The peer has had the earlier writes for some time.
    resumed: u64,
    /// The writes up to this number have left the link.
    delivered: u64,
    /// An earlier `sent` and `sent_at`, so that `delivered` advances while writes keep being sent.
    checkpoint: Option<(u64, Mono)>,
    /// The number after which the peer last reported a gap.
    gap: Option<u64>,
    /// Whether it has reported that gap again after the writes were resent.
    is_refused: bool,
    pause: ResendTimer,
}

impl Stream {
    fn note_delivery(&mut self, peer: NodeId, outbox: &Outbox) {
        if outbox.has_delivered(peer, self.sent_at) {
            self.delivered = self.sent;
            self.checkpoint = None;
            return;
        }
        if let Some((number, _)) = self.checkpoint.take_if(|(_, at)| outbox.has_delivered(peer, *at)) {
            self.delivered = number;
        }
        self.checkpoint.get_or_insert((self.sent, self.sent_at));
    }

    fn continue_after(&mut self, number: u64) {
        self.sent = number;
        self.delivered = number;
        self.checkpoint = None;
        self.resumed = number;
    }
}

/// All streams of one worker.
#[derive(Debug, Default)]
pub(super) struct Streams {
    streams: BTreeMap<StreamId, Stream>,
    /// For each peer, the streams that may have unsent writes.
    ready: SmallMap<NodeId, BTreeSet<StreamId>>,
}

impl Streams {
    /// Whether any stream may have unsent writes.
    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The first peer after this one that has a ready stream.
    pub(super) fn ready_peer_after(&self, peer: NodeId) -> Option<NodeId> {
        self.ready.keys().copied().find(|ready| *ready > peer)
    }

    /// The number after which a stream continues, if it is ready.
    pub(super) fn ready_after(&self, id: StreamId) -> Option<u64> {
        self.ready.get(&id.peer)?.get(&id).map(|id| self.streams[id].sent)
    }

    /// The number up to which a stream was sent.
    pub(super) fn sent(&self, id: StreamId) -> Option<u64> {
        self.streams.get(&id).map(|stream| stream.sent)
    }

    /// Whether the peer still lacks a write that was sent to it twice.
    pub(super) fn is_refused(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| stream.is_refused)
    }

    /// Makes a stream ready, unless it is paused or has sent everything up to `newest`.
    pub(super) fn wake(&mut self, id: StreamId, newest: u64, now: Mono) {
        let stream = self.streams.entry(id).or_default();
        if stream.sent < newest && stream.pause.is_due(now) {
            self.ready.entry(id.peer).or_default().insert(id);
        }
    }

    /// Handles a peer's report that it lacks nothing up to the number `has`.
    pub(super) fn reported(&mut self, id: StreamId, has: u64, now: Mono, outbox: &Outbox) {
        let stream = self.streams.entry(id).or_default();
        stream.note_delivery(id.peer, outbox);
        if stream.gap.take_if(|gap| has > *gap).is_some() {
            stream.is_refused = false;
            stream.pause = ResendTimer::default();
        }
        if has >= stream.sent {
            stream.continue_after(has);
        } else if has < stream.delivered {
            reached(Mark::StreamResent);
            stream.continue_after(has);
            stream.is_refused = stream.gap.replace(has).is_some();
            if stream.is_refused {
                stream.pause.back_off(now, outbox.round_trips().reply_timeout(id.peer));
                self.rest(id);
            }
        }
    }

    /// Handles a peer's acknowledgement of the writes up to `number`.
    pub(super) fn acknowledged(&mut self, id: StreamId, number: u64) {
        if let Some(stream) = self.streams.get_mut(&id)
            && stream.gap.take_if(|gap| number > *gap).is_some()
        {
            stream.is_refused = false;
            stream.pause = ResendTimer::default();
        }
    }

    /// Handles the loss of the frames to a peer. Each of its streams goes back to the number that
    /// `acknowledged` returns, or ends.
    pub(super) fn link_broke(&mut self, peer: NodeId, acknowledged: impl Fn(StreamId) -> Option<u64>) {
        self.ready.remove(&peer);
        self.streams.retain(|id, stream| {
            if id.peer != peer {
                return true;
            }
            let Some(number) = acknowledged(*id) else { return false };
            let number = number.min(stream.sent);
            *stream = Stream::default();
            stream.continue_after(number);
            true
        });
    }

    /// Ends the streams that are no longer `wanted`, and follows the delivery of the others. Called
    /// once per tick.
    pub(super) fn tick(&mut self, outbox: &Outbox, wanted: impl Fn(StreamId) -> bool) {
        self.streams.retain(|id, stream| {
            stream.note_delivery(id.peer, outbox);
            debug_assert!(stream.delivered <= stream.sent);
            wanted(*id)
        });
        self.ready.retain(|peer, ready| {
            ready.retain(|id| self.streams.contains_key(id));
            !ready.is_empty() && outbox.reaches(*peer)
        });
    }

    /// Takes the next writes for a peer, up to about `room` bytes, and returns those of each
    /// stream as `prepare` has left them, which also gets the number after which the stream began.
    pub(super) fn take<'a>(
        &mut self,
        peer: NodeId,
        mut room: usize,
        now: Mono,
        holdings: impl Fn(GroupId) -> Option<&'a Unresolved>,
        prepare: impl Fn(StreamId, u64, &SharedOperation) -> SharedOperation,
    ) -> Vec<(StreamId, Vec<SharedOperation>)> {
        let ready = self.ready.remove(&peer).unwrap_or_default();
        let run_of =
            |id: StreamId| Some((id, holdings(id.group)?.run(id.origin, self.streams[&id].sent).peekable()));
        let mut runs: Vec<_> = ready.into_iter().filter_map(run_of).collect();
        let mut taken: Vec<_> = runs.iter().map(|(id, _)| (*id, Vec::new())).collect();
        let firsts =
            runs.iter_mut().enumerate().filter_map(|(at, (_, run))| Some(Reverse((run.peek()?.dot, at))));
        let mut next: BinaryHeap<_> = firsts.collect();
        while room > 0
            && let Some(Reverse((_, at))) = next.pop()
            && let Some(operation) = runs[at].1.next()
        {
            let operation = prepare(runs[at].0, self.streams[&runs[at].0].resumed, operation);
            room = room.saturating_sub(operation.weight_bytes());
            taken[at].1.push(operation);
            next.extend(runs[at].1.peek().map(|operation| Reverse((operation.dot, at))));
        }
        if !next.is_empty() {
            self.ready.insert(peer, next.into_iter().map(|Reverse((_, at))| taken[at].0).collect());
        }
        taken.retain(|(id, operations)| {
            let (Some(last), Some(stream)) = (operations.last(), self.streams.get_mut(id)) else {
                return false;
            };
            stream.sent = last.dot.number;
            stream.sent_at = now;
            true
        });
        taken
    }

    fn rest(&mut self, id: StreamId) {
        if let Some(ready) = self.ready.get_mut(&id.peer)
            && ready.remove(&id)
            && ready.is_empty()
        {
            self.ready.remove(&id.peer);
        }
    }
}

#[cfg(debug_assertions)]
impl Streams {
    pub(super) fn check_invariants(&self) {
        for stream in self.streams.values() {
            assert!(stream.delivered <= stream.sent, "a write counts as delivered before it is sent");
        }
        for (peer, ready) in &self.ready {
            assert!(!ready.is_empty(), "a peer is ready without a stream");
            for id in ready {
                assert!(id.peer == *peer && self.streams.contains_key(id), "a ready stream does not exist");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::hlc::Timestamp;
    use proto::ids::LogIndex;
    use proto::log::tentative::{Dot, Operation};
    use proto::ops::{StringWrite, Write};
    use std::time::Duration;

    const PEER: NodeId = NodeId(2);

    fn stream(group: u32) -> StreamId {
        StreamId { peer: PEER, origin: Origin::first_of(NodeId(1)), group: GroupId(group) }
    }

    fn holding(numbers: &[u64]) -> Unresolved {
        let mut holdings = Unresolved::default();
        let mut predecessor = 0;
        for &number in numbers {
            let operation = Operation::new(
                Dot { origin: stream(1).origin, number },
                std::mem::replace(&mut predecessor, number),
                Timestamp(number),
                Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 }),
            );
            holdings.insert(operation.into(), LogIndex(number), Mono(0), true);
        }
        holdings
    }

    /// The numbers of the writes that fit into `room`. Group 1 has the first holdings.
    fn take(streams: &mut Streams, shards: &[Unresolved], room: usize, now: Mono) -> Vec<u64> {
        for (group, _) in (1..).zip(shards) {
            streams.wake(stream(group), u64::MAX, now);
        }
        let taken =
            streams.take(PEER, room, now, |group| shards.get(group.0 as usize - 1), |_, _, it| it.clone());
        taken.iter().flat_map(|(_, operations)| operations).map(|operation| operation.dot.number).collect()
    }

    fn linked_outbox() -> Outbox {
        let mut outbox = Outbox::new(NodeId(1));
        outbox.set_hops(&[(PEER, PEER)].into());
        outbox
    }

    fn echo(outbox: &mut Outbox, sent_at: Mono) {
        outbox.round_trips_mut().record(PEER, Duration::ZERO, sent_at, sent_at, Default::default());
        outbox.follow_echoes();
    }

    #[test]
    fn writes_are_sent_in_number_order_across_shards() {
        let mut streams = Streams::default();
        let shards = [holding(&[2, 3, 6]), holding(&[1, 4, 5])];
        let sent: Vec<u64> = (0..7).flat_map(|_| take(&mut streams, &shards, 1, Mono(0))).collect();
        assert_eq!(sent, [1, 2, 3, 4, 5, 6]);
        assert!(!streams.has_ready());
    }

    #[test]
    fn write_is_resent_only_once_it_has_left_the_link_and_then_with_a_pause() {
        let mut streams = Streams::default();
        let shards = [holding(&[1, 2])];
        let mut outbox = linked_outbox();
        assert_eq!(take(&mut streams, &shards, usize::MAX, Mono(1)), [1, 2]);
        streams.reported(stream(1), 1, Mono(2), &outbox);
        assert_eq!(take(&mut streams, &shards, usize::MAX, Mono(2)), [], "it may still be on the way");
        echo(&mut outbox, Mono(3));
        streams.reported(stream(1), 1, Mono(4), &outbox);
        assert_eq!(take(&mut streams, &shards, usize::MAX, Mono(4)), [2]);
        echo(&mut outbox, Mono(5));
        streams.reported(stream(1), 1, Mono(6), &outbox);
        assert!(streams.is_refused(stream(1)));
        assert_eq!(take(&mut streams, &shards, usize::MAX, Mono(7)), []);
        assert_eq!(take(&mut streams, &shards, usize::MAX, Mono(0) + Duration::from_secs(1)), [2]);
    }
}
