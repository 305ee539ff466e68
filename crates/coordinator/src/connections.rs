//! Per-connection state: the session, the requests in flight and the requests queued behind them.
//!
//! Commands to one shard execute in arrival order (`docs/internals/reads.md`, *The order of a
//! connection*). Most commands keep this order without
//! waiting for each other: strong writes have sequence numbers, a linearizable read names the write
//! that it must see, and weak writes reach the local replica in order. The other cases wait for
//! earlier commands to the same shard:
//!
//! * *A strong write* waits for reads and weak writes. If the linearizable reads before it are
//!   themselves waiting for an earlier write, the coordinator instead places them in the log
//!   between the two writes (`placed_reads`).
//! * *A linearizable read* waits for weak writes. If it has several legs, it waits for strong
//!   writes too, because it could not be repeated after a return (`returns`).
//! * *A read below linearizable*, called *ordered*, waits for everything. Only completed commands
//!   are guaranteed to precede it.
//! * *Any read* waits for an ordered read, which could otherwise be served much later.
//! * *A weak write* waits for everything except weak writes of the same kind.
//!
//! A request whose ladder has both strong and weak steps follows both rules, and so do the requests
//! behind it.
//!
//! Any number of linearizable reads can be in flight. A read that is lost and resent executes after
//! later ones, so the coordinator accepts their replies in request order, and resends a read whose
//! reply reflects an older state than its predecessor's. It accepts none before the replies to the
//! earlier writes, which may be returned.
//!
//! `pipelining` has the rules between shards.
//!
//! Invariant: queued requests start in arrival order.

use crate::by_group::ByGroup;
use crate::life_cycle::RecordId;
use crate::life_cycle::attempt::LegId;
use crate::life_cycle::returns::Backoff;
use crate::life_cycle::schedule::Clock;
use crate::pipelining::{SequencedActivity, SequencedKind};
use crate::plan::Operation;
use crate::precedence::Horizon;
use crate::read_line::ReadLine;
use crate::setbacks::Setbacks;
use crate::tasks::wait_command::ConnectionWrites;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::peer::sequencer::SEQUENCER_CHANNEL;
use proto::request::level::Level;
use proto::request::returned::Series;
use proto::request::session::Session;
use smallvec::SmallVec;
use std::collections::VecDeque;

/// Determines which requests of the same connection and shard wait for each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum OrderingClass {
    /// A linearizable read.
    #[default]
    Read,
    /// A read that may be served below linearizable.
    OrderedRead,
    /// A write that only goes through the log.
    Strong,
    /// A write through the log that may become a weak write if no leader accepts it.
    Either,
    /// A weak write. The level is set if it is the write's only level, the write uses the
    /// connection's session, and it goes to the local replica. Such writes stay in order.
    Weak(Option<Level>),
    /// A request that goes to the sequencer, or may. It is counted once, and not for each shard.
    Sequenced(SequencedKind),
}

impl OrderingClass {
    /// The class of a causal write that the local replica accepts without reading its key.
    pub(crate) const CAUSAL: OrderingClass = OrderingClass::Weak(Some(Level::Causal));

    /// Whether it is that of a read which goes to its shards.
    pub(crate) fn is_read(self) -> bool {
        matches!(self, OrderingClass::Read | OrderingClass::OrderedRead)
    }
}

/// One client connection.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    /// Everything that the connection's completed requests have written and observed.
    pub(crate) session: Session,
    /// Whether it has made a request with a causal step.
    pub(crate) is_causal: bool,
    /// The shards of its writes, for WAIT.
    pub(crate) written: ConnectionWrites,
    /// The requests that have not started, or were returned.
    pub(crate) queue: VecDeque<RecordId>,
    /// The blocking command or read of changes in progress.
    pub(crate) blocked_by: Option<RecordId>,
    /// The WAIT in progress.
    pub(crate) wait: Option<RecordId>,
    /// When its client has disconnected, for its next blocking command (`stop_waiting`).
    pub(crate) stopped: Option<Timestamp>,
    /// When one of its requests last completed without a failure.
    pub(crate) served: Clock,
    /// The weak writes of this node that its queued requests follow at most.
    pub(crate) horizon: Option<Box<Horizon>>,
    pub(crate) sequenced: SequencedActivity,
    pub(crate) backoff: Option<Box<Backoff>>,
    pub(crate) setbacks: Setbacks,
    pub(crate) line: ReadLine,
    /// What its causal writes in flight add to the session, as far as they have their numbers.
    numbered: Option<Box<Session>>,
    busy: ByGroup<GroupActivity>,
}

/// The operations of a connection in flight at one group.
#[derive(Debug, Default)]
struct GroupActivity {
    group: GroupId,
    reads: usize,
    /// Reads that may be served below linearizable. They are included in `reads`.
    ordered: usize,
    /// Writes through the log.
    writes: usize,
    last_write: u64,
    /// The series of those writes.
    series: Series,
    /// Weak writes.
    weak: usize,
    /// The common level of the weak writes, if they stay in order. With `None`, no request may
    /// start behind them.
    weak_order: Option<Level>,
    /// The number of the newest weak write.
    last_weak: u64,
    /// The number of the newest one that the local replica has given a dot.
    last_numbered: u64,
    /// A time that the shard had reached before any read in `read_queue` was sent.
    known: Timestamp,
    /// The pending linearizable reads, in arrival order, which is also the order of their IDs.
    read_queue: SmallVec<LegId, 1>,
    /// The reads whose reply arrived out of order, with the timestamp of the state that it
    /// reflects.
    early: Vec<(LegId, Timestamp)>,
    /// The newest state that an accepted read reply has reflected.
    shown: Timestamp,
}

/// The effects of removing a linearizable read from the queue.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadQueueUpdate {
    /// The read whose buffered reply can now be accepted.
    pub(crate) next: Option<LegId>,
    /// The reads whose buffered replies are now stale.
    pub(crate) again: Vec<LegId>,
}

/// Whether the coordinator can accept the reply to a linearizable read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyOrder {
    /// The reply is in order.
    Now,
    /// An earlier read or write of the same connection and shard is still pending.
    Early,
    /// An earlier read has returned a newer state.
    Old,
}

impl GroupActivity {
    fn remove_read(&mut self, read: LegId) {
        if let Ok(at) = self.read_queue.binary_search(&read) {
            self.read_queue.remove(at);
        }
        self.early.retain(|(early, _)| *early != read);
    }

    /// The read whose buffered reply waits for nothing any more.
    fn take_due_reply(&mut self) -> Option<LegId> {
        if self.writes != 0 {
            return None;
        }
        let first = self.read_queue.first()?;
        let at = self.early.iter().position(|(early, _)| early == first)?;
        Some(self.early.swap_remove(at).0)
    }

    fn allows(&self, ordering: OrderingClass) -> bool {
        // A multi-shard read leaves this shard's queue as soon as this shard has replied.
        let is_strong_free = self.read_queue.is_empty() && self.ordered == 0 && self.weak == 0;
        match ordering {
            OrderingClass::Read => self.ordered == 0 && self.weak == 0,
            OrderingClass::OrderedRead | OrderingClass::Sequenced(_) => false,
            OrderingClass::Strong => is_strong_free,
            OrderingClass::Either => is_strong_free && self.reads == 0 && self.writes == 0,
            OrderingClass::Weak(order) => {
                let keeps_order = order.is_some() && order == self.weak_order;
                self.reads == 0 && self.writes == 0 && (self.weak == 0 || keeps_order)
            }
        }
    }
}

impl Connection {
    /// Whether the connection has no requests and no state worth keeping.
    pub(crate) fn is_forgettable(&self) -> bool {
        self.is_quiet()
            && self.is_plain()
            && self.session.is_empty()
            && !(self.is_causal || self.session.is_causal)
            && self.written.is_empty()
            && self.wait.is_none()
            && self.stopped.is_none()
    }

    /// Whether nothing is in flight.
    pub(crate) fn is_quiet(&self) -> bool {
        self.busy.is_empty() && self.sequenced.is_empty() && self.line.is_empty()
    }

    /// Whether a new request waits at most for those in flight: none is queued, returned or
    /// blocked, and the session has no dots.
    #[inline]
    pub(crate) fn is_plain(&self) -> bool {
        self.queue.is_empty()
            && self.backoff.is_none()
            && self.blocked_by.is_none()
            && self.session.dots.is_empty()
    }

    /// Whether earlier returns allow no further request in flight.
    pub(crate) fn is_window_full(&self) -> bool {
        self.backoff.as_ref().is_some_and(|backoff| {
            let direct = self.busy.iter().map(|busy| busy.reads + busy.writes + busy.weak);
            !backoff.admits(direct.sum::<usize>() + self.sequenced.len())
        })
    }

    /// Empties a group's queue of linearizable reads. They still count as in flight.
    pub(crate) fn take_queued_reads(&mut self, group: GroupId) -> Vec<LegId> {
        let Some(busy) = self.busy.get_mut(group) else { return Vec::new() };
        busy.early.clear();
        busy.read_queue.drain(..).collect()
    }

    /// Whether a request is in flight at a shard, and not at the sequencer.
    pub(crate) fn has_direct_requests(&self) -> bool {
        !self.busy.is_empty() || !self.line.is_empty()
    }

    /// Whether a request for these groups would be in flight beside one at another group.
    #[inline]
    pub(crate) fn is_busy_beside(&self, mut groups: impl Iterator<Item = GroupId>) -> bool {
        match self.busy.values() {
            [] => false,
            [only] => groups.any(|group| group != only.group),
            _ => true,
        }
    }

    /// Whether a causal write of this group can depend on everything in flight at the others.
    /// Without a group, it must depend on everything.
    pub(crate) fn is_numbered_beside(&self, group: Option<GroupId>) -> bool {
        let is_numbered = |busy: &GroupActivity| {
            busy.reads + busy.writes == 0
                && busy.weak_order == Some(Level::Causal)
                && busy.last_numbered == busy.last_weak
        };
        self.busy.iter().all(|busy| Some(busy.group) == group || is_numbered(busy))
    }

    /// Records that the local replica has numbered a causal write, with the session after it.
    pub(crate) fn note_numbered(&mut self, group: GroupId, number: u64, session: &Session) {
        let busy = self.activity_at(group);
        busy.last_numbered = busy.last_numbered.max(number);
        self.numbered.get_or_insert_default().join(session);
    }

    /// What its next causal write depends on besides the session.
    pub(crate) fn numbered(&self) -> Option<&Session> {
        self.numbered.as_deref()
    }

    /// Records the start of a read of these groups, before it begins at any of them. It joins the
    /// line unless it `is_exempt`, or can rely on the order of one shard.
    #[inline]
    pub(crate) fn begin_read(
        &mut self,
        id: RecordId,
        groups: impl Iterator<Item = GroupId>,
        level: Option<Level>,
        is_exempt: bool,
    ) {
        self.line.begin(level, !self.has_direct_requests());
        if !self.line.is_empty() || !is_exempt && self.is_busy_beside(groups) {
            self.line.join(id, None);
        }
    }

    /// Records the newest version in the reply to a linearizable read, before it leaves its queue.
    #[inline]
    pub(crate) fn note_version(&mut self, group: GroupId, read: RecordId, seen: Timestamp) {
        if !self.line.is_empty() && self.busy.get(group).is_none_or(|busy| seen > busy.known) {
            self.line.note_news(read);
        }
    }

    /// Drops the record of buffered replies at a group. Returns the reads of its queue.
    pub(crate) fn discard_early_replies(&mut self, group: GroupId) -> Vec<LegId> {
        let Some(busy) = self.busy.get_mut(group) else { return Vec::new() };
        busy.early.clear();
        busy.read_queue.iter().copied().collect()
    }

    /// Whether no request is queued and none is in flight at this group.
    pub(crate) fn is_free_at(&self, group: GroupId) -> bool {
        self.is_plain() && self.sequenced.is_empty() && self.busy.get(group).is_none()
    }

    /// Whether these operations may run concurrently with those in flight.
    pub(crate) fn may_begin(&self, operations: &[(GroupId, Operation)], ordering: OrderingClass) -> bool {
        let mut groups = operations.iter().map(|(group, _)| *group);
        match ordering {
            OrderingClass::Read if operations.len() > 1 => self.may_read_together(groups),
            _ => groups.all(|group| self.allows(group, ordering)),
        }
    }

    /// Whether a linearizable read of these groups may run concurrently with what is in flight.
    pub(crate) fn may_read_together(&self, mut groups: impl Iterator<Item = GroupId>) -> bool {
        let allows = |busy: &GroupActivity| busy.allows(OrderingClass::Read) && busy.writes == 0;
        groups.all(|group| self.busy.get(group).is_none_or(allows))
    }

    /// Whether an operation at this group may run concurrently with those in flight.
    pub(crate) fn allows(&self, group: GroupId, ordering: OrderingClass) -> bool {
        self.busy.get(group).is_none_or(|busy| busy.allows(ordering))
    }

    /// Records the start of the strong write with this number: `begin` and `wrote`. Returns the
    /// series.
    pub(crate) fn begin_write(&mut self, group: GroupId, number: u64) -> &mut Series {
        self.line.begin_write();
        let busy = self.activity_at(group);
        busy.writes += 1;
        busy.last_write = number;
        &mut busy.series
    }

    /// Records the start of an operation of this class.
    pub(crate) fn begin(&mut self, group: GroupId, ordering: OrderingClass) {
        if let OrderingClass::Sequenced(kind) = ordering {
            return self.sequenced.begin(kind);
        }
        if !ordering.is_read() {
            self.line.begin_write();
        }
        let busy = self.activity_at(group);
        match ordering {
            OrderingClass::Sequenced(_) => {}
            OrderingClass::Read => busy.reads += 1,
            OrderingClass::OrderedRead => {
                busy.reads += 1;
                busy.ordered += 1;
            }
            OrderingClass::Strong => busy.writes += 1,
            OrderingClass::Either => {
                busy.writes += 1;
                busy.weak += 1;
                busy.weak_order = None;
            }
            OrderingClass::Weak(order) => {
                busy.weak_order = if busy.weak == 0 || busy.weak_order == order { order } else { None };
                busy.weak += 1;
            }
        }
    }

    /// Appends a linearizable read to this group's queue. The shard has reached the time `known`.
    pub(crate) fn enqueue_read(&mut self, group: GroupId, read: LegId, known: Timestamp) {
        let busy = self.activity_at(group);
        if busy.read_queue.is_empty() {
            busy.known = known;
        }
        busy.read_queue.push(read);
    }

    /// Checks a reply that reflects the state at `as_of`. An early reply is recorded, and
    /// `dequeue_read` reports it once it is in order or stale.
    pub(crate) fn reply_order(&mut self, group: GroupId, read: LegId, as_of: Timestamp) -> ReplyOrder {
        let order = self.order_of_reply(group, read, as_of);
        if order == ReplyOrder::Early {
            self.activity_at(group).early.push((read, as_of));
        }
        order
    }

    /// Like `reply_order`, but it records nothing.
    pub(crate) fn order_of_reply(&self, group: GroupId, read: LegId, as_of: Timestamp) -> ReplyOrder {
        match self.busy.get(group) {
            Some(busy) if as_of < busy.shown => ReplyOrder::Old,
            Some(busy)
                if (busy.writes > 0 || busy.read_queue.first() != Some(&read))
                    && busy.read_queue.binary_search(&read).is_ok() =>
            {
                ReplyOrder::Early
            }
            _ => ReplyOrder::Now,
        }
    }

    /// Removes a read that completed with the state at `as_of`, or was abandoned.
    pub(crate) fn dequeue_read(
        &mut self,
        group: GroupId,
        read: LegId,
        as_of: Option<Timestamp>,
    ) -> ReadQueueUpdate {
        let Some(busy) = self.busy.get_mut(group) else {
            return ReadQueueUpdate::default();
        };
        busy.shown = busy.shown.max(as_of.unwrap_or_default());
        busy.remove_read(read);
        // Resend all stale reads together. One at a time, each would make the next one stale.
        let again =
            busy.early.extract_if(.., |(_, shows)| *shows < busy.shown).map(|(read, _)| read).collect();
        ReadQueueUpdate { next: busy.take_due_reply(), again }
    }

    /// Whether any linearizable read is pending.
    pub(crate) fn has_queued_reads(&self) -> bool {
        self.busy.iter().any(|busy| !busy.read_queue.is_empty())
    }

    /// The linearizable reads that block a strong write to this group. Empty unless they are
    /// themselves waiting for earlier writes and nothing else blocks the write.
    pub(crate) fn reads_between_writes(&self, group: GroupId) -> Vec<LegId> {
        let busy = self.busy.get(group);
        let busy = busy.filter(|busy| busy.writes > 0 && busy.ordered == 0 && busy.weak == 0);
        busy.map_or_else(Vec::new, |busy| busy.read_queue.iter().copied().collect())
    }

    /// Records that a read was placed in the group's write channel under `number`. Later requests
    /// treat it like a strong write. Returns the series.
    pub(crate) fn is_placed(&mut self, group: GroupId, read: LegId, number: u64) -> &mut Series {
        let busy = self.activity_at(group);
        busy.remove_read(read);
        busy.reads -= 1;
        self.begin_write(group, number)
    }

    /// The reads whose replies arrived out of order.
    pub(crate) fn early(&self) -> impl Iterator<Item = LegId> + '_ {
        self.busy.iter().flat_map(|busy| busy.early.iter().map(|(read, _)| *read))
    }

    /// Records the number of a strong write in its channel. Returns the series of that channel.
    pub(crate) fn wrote(&mut self, channel: GroupId, number: u64) -> &mut Series {
        if channel == SEQUENCER_CHANNEL {
            return self.sequenced.series();
        }
        let busy = self.activity_at(channel);
        busy.last_write = number;
        &mut busy.series
    }

    /// Records the start of the weak write with this number.
    pub(crate) fn record_weak_write(&mut self, group: GroupId, number: u64) {
        if let Some(busy) = self.busy.get_mut(group) {
            busy.last_weak = number;
        }
    }

    /// Records that the local replica rejected weak write `number`, now renumbered `again`. Returns
    /// whether other writes of this connection were sent with it. If not, none starts until this
    /// one completes.
    pub(crate) fn is_overtaken(&mut self, group: GroupId, number: u64, again: u64) -> bool {
        let Some(busy) = self.busy.get_mut(group) else { return false };
        if busy.weak > 1 || busy.last_weak != number {
            return true;
        }
        busy.last_weak = again;
        busy.weak_order = None;
        false
    }

    /// The number of the strong write that a read of this group must see. 0 if there is none.
    pub(crate) fn write_before(&self, group: GroupId) -> u64 {
        let busy = self.busy.get(group).filter(|busy| busy.writes > 0);
        busy.map_or(0, |busy| busy.last_write)
    }

    /// Records the end of an operation of this class. Returns the read whose buffered reply can now
    /// be accepted.
    pub(crate) fn end(&mut self, group: GroupId, ordering: OrderingClass) -> Option<LegId> {
        let mut next = None;
        if let Some(busy) = self.busy.get_mut(group) {
            match ordering {
                OrderingClass::Read => busy.reads -= 1,
                OrderingClass::OrderedRead => {
                    busy.reads -= 1;
                    busy.ordered -= 1;
                }
                OrderingClass::Strong => busy.writes -= 1,
                OrderingClass::Either => {
                    busy.writes -= 1;
                    busy.weak -= 1;
                }
                OrderingClass::Weak(_) => busy.weak -= 1,
                OrderingClass::Sequenced(_) => {}
            }
            if busy.writes == 0 && matches!(ordering, OrderingClass::Strong | OrderingClass::Either) {
                (busy.series, next) = (Series::NONE, busy.take_due_reply());
            }
            if busy.reads + busy.writes + busy.weak == 0 {
                self.busy.remove(group);
                self.numbered.take_if(|_| self.busy.is_empty());
            }
        }
        next
    }

    fn activity_at(&mut self, group: GroupId) -> &mut GroupActivity {
        self.busy.get_or_insert_with(group, || GroupActivity { group, ..GroupActivity::default() })
    }
}

#[cfg(debug_assertions)]
impl Connection {
    /// `recount` is a new connection on which the requests in flight of this one have begun.
    pub(super) fn check_invariants(&self, recount: &Connection) {
        assert!(!self.session.is_too_wide(), "a connection's session does not fit in a token");
        self.sequenced.check_invariants(&recount.sequenced);
        assert_eq!(self.busy.len(), recount.busy.len(), "a connection has miscounted its busy groups");
        self.line.check_invariants();
        let only_reads =
            self.sequenced.is_empty() && self.busy.iter().all(|busy| busy.writes + busy.weak == 0);
        assert!(self.line.is_empty() || only_reads, "a read that may be repeated has a write beside it");
        let counts = |of: &GroupActivity| (of.group, of.reads, of.ordered, of.writes, of.weak);
        for busy in self.busy.iter() {
            assert!(
                recount.busy.iter().any(|counted| counts(counted) == counts(busy)),
                "a connection has miscounted its operations at group {}",
                busy.group
            );
            assert!(
                busy.read_queue.len() <= busy.reads - busy.ordered,
                "a read that has ended is still queued"
            );
            assert!(busy.read_queue.is_sorted(), "reads are out of order");
            for (read, shows) in &busy.early {
                assert!(
                    busy.read_queue.iter().skip(usize::from(busy.writes == 0)).any(|queued| queued == read),
                    "a buffered reply waits for no earlier request"
                );
                assert!(*shows >= busy.shown, "a stale reply is still buffered");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::ops::{Read, StringRead};

    const HERE: GroupId = GroupId(1);
    const CAUSAL: OrderingClass = OrderingClass::CAUSAL;

    /// Whether each of these may start: a linearizable read, an ordered read, a strong write, a
    /// write that may step down, a causal write and an eventual write.
    fn may_begin(connection: &Connection) -> [bool; 6] {
        let operation = [(HERE, Operation::Read(Read::String(StringRead::Get { key: Bytes::new() })))];
        let eventual = OrderingClass::Weak(Some(Level::Eventual));
        [
            OrderingClass::Read,
            OrderingClass::OrderedRead,
            OrderingClass::Strong,
            OrderingClass::Either,
            CAUSAL,
            eventual,
        ]
        .map(|ordering| connection.may_begin(&operation, ordering))
    }

    fn behind(ordering: OrderingClass) -> [bool; 6] {
        let mut connection = Connection::default();
        connection.begin(HERE, ordering);
        let read = LegId { record: RecordId(1), leg: 0 };
        if ordering == OrderingClass::Read {
            connection.enqueue_read(HERE, read, Timestamp::ZERO);
        }
        let what = may_begin(&connection);
        connection.dequeue_read(HERE, read, None);
        connection.end(HERE, ordering);
        assert_eq!(may_begin(&connection), [true; 6]);
        what
    }

    #[test]
    fn only_requests_that_could_overtake_wait() {
        assert_eq!(may_begin(&Connection::default()), [true; 6]);
        assert_eq!(behind(OrderingClass::Strong), [true, false, true, false, false, false]);
        assert_eq!(behind(OrderingClass::Read), [true, false, false, false, false, false]);
        assert_eq!(behind(OrderingClass::OrderedRead), [false; 6]);
        assert_eq!(behind(OrderingClass::Either), [false; 6]);
        assert_eq!(behind(CAUSAL), [false, false, false, false, true, false]);
        assert_eq!(behind(OrderingClass::Weak(None)), [false; 6]);
        let mut connection = Connection::default();
        connection.begin(GroupId(2), OrderingClass::OrderedRead);
        assert_eq!(may_begin(&connection), [true; 6], "a read of another shard does not block");
    }

    #[test]
    fn linearizable_read_replies_are_accepted_in_order_and_never_go_back_in_time() {
        let mut connection = Connection::default();
        let reads = [1, 2, 3, 4, 5].map(|id| LegId { record: RecordId(id), leg: 0 });
        let [first, second, third, fourth, fifth] = reads;
        for read in reads {
            connection.begin(HERE, OrderingClass::Read);
            connection.enqueue_read(HERE, read, Timestamp::ZERO);
        }
        for (read, as_of) in [(second, 9), (third, 5), (fourth, 6), (fifth, 7)] {
            assert_eq!(connection.reply_order(HERE, read, Timestamp(as_of)), ReplyOrder::Early);
        }
        assert_eq!(connection.reply_order(HERE, first, Timestamp(7)), ReplyOrder::Now);
        let given_up = connection.dequeue_read(HERE, second, None);
        assert_eq!(given_up, ReadQueueUpdate::default(), "the first read still heads the queue");
        let moves = connection.dequeue_read(HERE, first, Some(Timestamp(7)));
        assert_eq!(
            moves,
            ReadQueueUpdate { next: None, again: vec![third, fourth] },
            "both are resent together"
        );
        assert_eq!(
            connection.reply_order(HERE, fourth, Timestamp(6)),
            ReplyOrder::Old,
            "stale even if not first"
        );
        assert_eq!(connection.reply_order(HERE, fourth, Timestamp(8)), ReplyOrder::Early);
        assert_eq!(connection.dequeue_read(HERE, third, Some(Timestamp(7))).next, Some(fourth));
        assert_eq!(connection.dequeue_read(HERE, fourth, Some(Timestamp(8))).again, [fifth]);
        assert_eq!(connection.reply_order(HERE, fifth, Timestamp(8)), ReplyOrder::Now);
        assert_eq!(connection.reply_order(HERE, first, Timestamp(8)), ReplyOrder::Now, "a duplicate reply");
        assert_eq!(connection.reply_order(GroupId(2), first, Timestamp(1)), ReplyOrder::Now, "another shard");
        assert_eq!(connection.early().count(), 0);
    }

    #[test]
    fn a_rejected_weak_write_keeps_its_order_or_fails() {
        let mut connection = Connection::default();
        for number in [4, 5] {
            connection.begin(HERE, CAUSAL);
            connection.record_weak_write(HERE, number);
        }
        assert!(connection.is_overtaken(HERE, 4, 6), "5 was sent after it");
        assert!(connection.is_overtaken(HERE, 5, 7), "4 may still wait at the local replica");
        connection.end(HERE, CAUSAL);
        assert!(connection.is_overtaken(HERE, 4, 6), "5 has completed");
        assert!(!connection.is_overtaken(HERE, 5, 7), "4 has completed");
        assert!(!may_begin(&connection)[4], "no write may follow a retry");
    }

    #[test]
    fn a_read_that_waits_for_a_write_is_put_between_it_and_the_next() {
        let mut connection = Connection::default();
        let reads = [1, 2].map(|id| LegId { record: RecordId(id), leg: 0 });
        connection.begin(HERE, OrderingClass::Read);
        connection.enqueue_read(HERE, reads[0], Timestamp::ZERO);
        assert_eq!(connection.reads_between_writes(HERE), [], "served without the log");
        connection.begin(HERE, OrderingClass::Strong);
        connection.wrote(HERE, 7);
        connection.begin(HERE, OrderingClass::Read);
        connection.enqueue_read(HERE, reads[1], Timestamp::ZERO);
        assert!(!may_begin(&connection)[2]);
        assert_eq!(connection.reads_between_writes(HERE), reads);
        for (read, number) in reads.into_iter().zip([8, 9]) {
            connection.is_placed(HERE, read, number);
        }
        assert_eq!(may_begin(&connection), [true, false, true, false, false, false], "as behind writes");
        assert_eq!(connection.write_before(HERE), 9);
        for _ in 0..3 {
            assert_eq!(connection.end(HERE, OrderingClass::Strong), None);
        }
        assert!(connection.is_quiet());
    }

    #[test]
    fn a_read_completes_only_after_the_write_before_it() {
        let mut connection = Connection::default();
        let read = LegId { record: RecordId(2), leg: 0 };
        connection.begin(HERE, OrderingClass::Strong);
        connection.begin(HERE, OrderingClass::Read);
        connection.enqueue_read(HERE, read, Timestamp::ZERO);
        assert_eq!(connection.reply_order(HERE, read, Timestamp(1)), ReplyOrder::Early);
        assert_eq!(connection.end(HERE, OrderingClass::Strong), Some(read));
        assert_eq!(connection.reply_order(HERE, read, Timestamp(1)), ReplyOrder::Now);
    }

    #[test]
    fn a_read_names_the_in_flight_write_that_it_must_see() {
        let mut connection = Connection::default();
        connection.begin(HERE, OrderingClass::Strong);
        connection.wrote(HERE, 7);
        assert_eq!(connection.write_before(HERE), 7);
        connection.end(HERE, OrderingClass::Strong);
        assert_eq!(connection.write_before(HERE), 0);
    }
}
