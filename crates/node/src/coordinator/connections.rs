//! One client connection: its session, its requests in flight, and those that wait behind them.
//!
//! Program order is the order of replies, and commands to one shard keep the order in which they
//! came (`docs/internals/protocol.md`, *Sessions*, rule 7). Most commands keep it without waiting for each
//! other. Strong writes are numbered, a linearizable read names the write that it must see, and
//! weak writes reach this node's own replica in order. The others wait for earlier ones at the same
//! shard:
//!
//! * *A strong write* waits for reads and weak writes. If linearizable reads before it wait for an
//!   earlier write themselves, the coordinator puts them into the log between the two instead
//!   (`placed_reads`).
//! * *A linearizable read* waits for weak writes.
//! * *A read below linearizable*, called *ordered*, waits for everything. It is only sure to follow
//!   the others once they are answered.
//! * *Any read* waits for an ordered one, which may be answered long after it.
//! * *A weak write* waits for everything but weak writes of its own kind.
//!
//! A request that may be tried both as strong and as weak waits like both, and others wait for it
//! as for both.
//!
//! Linearizable reads may all be in flight at once. One that was lost and sent again is read later
//! than those behind it. So the coordinator takes their answers in line, and sends a read again if
//! its answer shows an older state than the one before it.
//!
//! Invariant: waiting requests begin in the order in which they came.

use crate::coordinator::transactions::optimistic::ScriptHash;
use crate::coordinator::in_flight::LadderPosition;
use crate::coordinator::plan::{Gather, Operation};
use crate::coordinator::streams::PartId;
use crate::coordinator::wait_command::Written;
use proto::command::Request;
use proto::error::Failure;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, RequestId};
use proto::level::Level;
use proto::session::Session;
use proto::time::Mono;
use std::collections::VecDeque;
use std::time::Duration;

/// A request that waits.
#[derive(Debug)]
pub struct Waiting {
    /// Its id.
    pub request: RequestId,
    /// The request itself.
    pub body: Request,
    /// When it came.
    pub arrived: Mono,
    /// How long it may take.
    pub patience: Duration,
}

/// The plan of the first waiting request.
#[derive(Debug)]
pub(crate) struct Planned {
    /// How its answers become one.
    pub(crate) gather: Gather,
    /// Its operations, by group.
    pub(crate) operations: Vec<(GroupId, Operation)>,
    /// For which others it waits, and which wait for it.
    pub(crate) nature: Nature,
    /// Its scripts, if they may use other shards than they say.
    pub(crate) scripts: Option<ScriptHash>,
    /// Whether they run alone for that reason.
    pub(crate) may_leave: bool,
    /// Its position on its ladder. If a rung has begun, the request waits for its session only.
    pub(crate) climb: LadderPosition,
    /// The end of the present rung.
    pub(crate) until: Option<Mono>,
    /// For what its session waits: the failure that the client gets if that takes too long.
    pub(crate) hindrance: Option<Failure>,
    /// Its session before any watermark replaced a dot. Only a planted bug uses it.
    pub(crate) unfolded: Option<Session>,
}

/// The nature of a request: how it and others of its connection at the same shard wait for each
/// other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nature {
    /// A linearizable read.
    Read,
    /// A read that may be answered below linearizable.
    OrderedRead,
    /// A write that only goes through the log.
    Strong,
    /// A write through the log that may become a weak write if no leader takes it.
    Either,
    /// A weak write. A level is given if it has only that one, uses the connection's session, and
    /// goes to this node's own replica. Then it keeps its order among others like it.
    Weak(Option<Level>),
}

/// One client connection.
#[derive(Debug, Default)]
pub struct Connection {
    /// All that the connection has written and seen, as far as it was answered.
    pub session: Session,
    /// The shards of its writes, for WAIT.
    pub(crate) written: Written,
    /// The WAIT that is under way.
    pub(crate) wait: Option<u64>,
    /// Requests that have not begun.
    pub waiting: VecDeque<Waiting>,
    /// When a request of the connection was last answered from the state. The deadline of the first
    /// waiting request counts from then, if that is later than its arrival.
    pub(crate) served: Mono,
    /// The plan of the first waiting request, if that was found to wait.
    pub(crate) planned: Option<Planned>,
    /// When to look at the connection again, because the first waiting request waits for its
    /// session.
    pub(crate) wake: Option<Mono>,
    busy: Vec<Busy>,
}

/// The operations of a connection in flight at one group.
#[derive(Debug)]
struct Busy {
    group: GroupId,
    reads: usize,
    /// The reads that may be answered below linearizable. They count in `reads` too.
    ordered: usize,
    /// Writes through the log.
    writes: usize,
    last_write: u64,
    /// Weak writes.
    weak: usize,
    /// The level of all weak writes, if they are in order. With `None` nothing may begin behind
    /// them.
    weak_order: Option<Level>,
    /// The number of the newest weak write.
    last_weak: u64,
    /// The linearizable reads without an answer, in the order in which they came.
    line: VecDeque<PartId>,
    /// Those of them whose answer came before that of an earlier one, with the time of the state
    /// that it shows.
    early: Vec<(PartId, Timestamp)>,
    /// The newest state that the answer of a read has shown.
    shown: Timestamp,
}

/// The consequences when a linearizable read leaves the line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LineMoves {
    /// The answer to this read came early, and is taken now.
    pub(crate) next: Option<PartId>,
    /// The answers to these reads came early, and are too old now.
    pub(crate) again: Vec<PartId>,
}

/// Whether the coordinator takes an answer to a linearizable read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// It is taken.
    Now,
    /// An earlier read of its connection and shard has no answer yet.
    Early,
    /// An earlier read has shown a newer state.
    Old,
}

impl Busy {
    fn lets(&self, nature: Nature) -> bool {
        // A read of several shards may have its answer from this one already, and no longer stands
        // in line.
        let is_strong_free = self.line.is_empty() && self.ordered == 0 && self.weak == 0;
        match nature {
            Nature::Read => self.ordered == 0 && self.weak == 0,
            Nature::OrderedRead => false,
            Nature::Strong => is_strong_free,
            Nature::Either => is_strong_free && self.reads == 0 && self.writes == 0,
            Nature::Weak(order) => {
                let keeps_order = order.is_some() && order == self.weak_order;
                self.reads == 0 && self.writes == 0 && (self.weak == 0 || keeps_order)
            }
        }
    }
}

impl Connection {
    /// Whether the connection has nothing in flight, nothing that waits, and nothing to remember.
    pub fn is_forgettable(&self) -> bool {
        self.is_quiet()
            && self.waiting.is_empty()
            && self.session.is_empty()
            && self.written.is_empty()
            && self.wait.is_none()
    }

    /// Whether nothing is in flight.
    pub fn is_quiet(&self) -> bool {
        self.busy.is_empty()
    }

    /// Whether nothing waits, and nothing is in flight at this group.
    pub(crate) fn is_free_at(&self, group: GroupId) -> bool {
        self.waiting.is_empty() && self.busy.iter().all(|busy| busy.group != group)
    }

    /// Whether these operations may begin beside those in flight.
    pub(crate) fn may_begin(&self, operations: &[(GroupId, Operation)], nature: Nature) -> bool {
        self.busy.is_empty()
            || operations.iter().all(|(group, _)| {
                self.busy.iter().find(|busy| busy.group == *group).is_none_or(|busy| busy.lets(nature))
            })
    }

    /// An operation of this nature begins.
    pub(crate) fn begin(&mut self, group: GroupId, nature: Nature) {
        let busy = self.busy_at(group);
        match nature {
            Nature::Read => busy.reads += 1,
            Nature::OrderedRead => {
                busy.reads += 1;
                busy.ordered += 1;
            }
            Nature::Strong => busy.writes += 1,
            Nature::Either => {
                busy.writes += 1;
                busy.weak += 1;
                busy.weak_order = None;
            }
            Nature::Weak(order) => {
                busy.weak_order = order.filter(|_| busy.weak == 0 || busy.weak_order == order);
                busy.weak += 1;
            }
        }
    }

    /// A linearizable read of this group begins.
    pub(crate) fn stands_in_line(&mut self, group: GroupId, read: PartId) {
        self.busy_at(group).line.push_back(read);
    }

    /// Whether to take an answer to this read, from the state of `as_of`. The line keeps an early
    /// one, and names it when its turn comes or when it is too old.
    pub(crate) fn turn(&mut self, group: GroupId, read: PartId, as_of: Timestamp) -> Turn {
        let Some(busy) = self.busy.iter_mut().find(|busy| busy.group == group) else { return Turn::Now };
        if as_of < busy.shown {
            return Turn::Old;
        }
        if busy.line.front().is_some_and(|first| *first != read) && busy.line.contains(&read) {
            busy.early.push((read, as_of));
            return Turn::Early;
        }
        Turn::Now
    }

    /// A read has its answer, from the state of `as_of`, or will get none.
    pub(crate) fn leaves_line(
        &mut self,
        group: GroupId,
        read: PartId,
        as_of: Option<Timestamp>,
    ) -> LineMoves {
        let Some(busy) = self.busy.iter_mut().find(|busy| busy.group == group) else {
            return LineMoves::default();
        };
        busy.shown = busy.shown.max(as_of.unwrap_or_default());
        busy.line.retain(|waiting| *waiting != read);
        busy.early.retain(|(early, _)| *early != read);
        // All of them at once. If they were sent again one after the other, each would make the
        // next one too old.
        let again =
            busy.early.extract_if(.., |(_, shows)| *shows < busy.shown).map(|(read, _)| read).collect();
        let first = busy.line.front();
        let next = busy.early.iter().position(|(early, _)| first == Some(early));
        LineMoves { next: next.map(|at| busy.early.swap_remove(at).0), again }
    }

    /// Whether there are linearizable reads without an answer.
    pub(crate) fn has_reads_in_line(&self) -> bool {
        self.busy.iter().any(|busy| !busy.line.is_empty())
    }

    /// The linearizable reads for which a strong write to this group waits. Empty unless they wait
    /// for earlier writes themselves and nothing else is in the way.
    pub(crate) fn reads_between_writes(&self, group: GroupId) -> Vec<PartId> {
        let busy = self.busy.iter().find(|busy| busy.group == group);
        let busy = busy.filter(|busy| busy.writes > 0 && busy.ordered == 0 && busy.weak == 0);
        busy.map_or_else(Vec::new, |busy| busy.line.iter().copied().collect())
    }

    /// A read of this group stands in its stream now, under this number. Others treat it like a
    /// strong write.
    pub(crate) fn is_placed(&mut self, group: GroupId, read: PartId, number: u64) {
        let busy = self.busy_at(group);
        busy.line.retain(|waiting| *waiting != read);
        busy.early.retain(|(early, _)| *early != read);
        (busy.reads, busy.writes, busy.last_write) = (busy.reads - 1, busy.writes + 1, number);
    }

    /// The deadline of the first waiting request. The time until earlier ones were answered does
    /// not count.
    pub(crate) fn first_is_due(&self) -> Option<Mono> {
        self.waiting.front().map(|first| first.arrived.max(self.served) + first.patience)
    }

    /// The reads whose answers came early.
    pub(crate) fn early(&self) -> impl Iterator<Item = PartId> + '_ {
        self.busy.iter().flat_map(|busy| busy.early.iter().map(|(read, _)| *read))
    }

    /// A strong write with this number has begun.
    pub(crate) fn wrote(&mut self, group: GroupId, number: u64) {
        self.busy_at(group).last_write = number;
    }

    /// A weak write with this number has begun.
    pub(crate) fn wrote_weakly(&mut self, group: GroupId, number: u64) {
        self.busy_at(group).last_weak = number;
    }

    /// This node's own replica did not take weak write `number`, which has the number `again` from
    /// now on. Returns whether other writes of this connection followed it. If not, none will
    /// follow until it is answered.
    pub(crate) fn is_overtaken(&mut self, group: GroupId, number: u64, again: u64) -> bool {
        let Some(busy) = self.busy.iter_mut().find(|busy| busy.group == group) else { return false };
        if busy.weak > 1 && busy.last_weak != number {
            return true;
        }
        (busy.last_weak, busy.weak_order) = (again, None);
        false
    }

    /// The number of the strong write that a read of this group must see. 0 if there is none.
    pub(crate) fn write_before(&self, group: GroupId) -> u64 {
        let busy = self.busy.iter().find(|busy| busy.group == group && busy.writes > 0);
        busy.map_or(0, |busy| busy.last_write)
    }

    /// An operation of this nature has ended.
    pub(crate) fn end(&mut self, group: GroupId, nature: Nature) {
        if let Some(busy) = self.busy.iter_mut().find(|busy| busy.group == group) {
            match nature {
                Nature::Read => busy.reads -= 1,
                Nature::OrderedRead => {
                    busy.reads -= 1;
                    busy.ordered -= 1;
                }
                Nature::Strong => busy.writes -= 1,
                Nature::Either => {
                    busy.writes -= 1;
                    busy.weak -= 1;
                }
                Nature::Weak(_) => busy.weak -= 1,
            }
        }
        self.busy.retain(|busy| busy.reads > 0 || busy.writes > 0 || busy.weak > 0);
    }

    fn busy_at(&mut self, group: GroupId) -> &mut Busy {
        let at = match self.busy.iter().position(|busy| busy.group == group) {
            Some(at) => at,
            None => {
                self.busy.push(Busy {
                    group,
                    reads: 0,
                    ordered: 0,
                    writes: 0,
                    last_write: 0,
                    weak: 0,
                    weak_order: None,
                    last_weak: 0,
                    line: VecDeque::new(),
                    early: Vec::new(),
                    shown: Timestamp::ZERO,
                });
                self.busy.len() - 1
            }
        };
        &mut self.busy[at]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::ops::{Read, StringRead};

    const HERE: GroupId = GroupId(1);
    const CAUSAL: Nature = Nature::Weak(Some(Level::Causal));

    /// Whether each of these may begin: a linearizable read, an ordered read, a strong write, one
    /// that may step down, a causal and an eventual write.
    fn may_begin(connection: &Connection) -> [bool; 6] {
        let operation = [(HERE, Operation::Read(Read::String(StringRead::Get { key: Bytes::new() })))];
        let eventual = Nature::Weak(Some(Level::Eventual));
        [Nature::Read, Nature::OrderedRead, Nature::Strong, Nature::Either, CAUSAL, eventual]
            .map(|nature| connection.may_begin(&operation, nature))
    }

    fn behind(nature: Nature) -> [bool; 6] {
        let mut connection = Connection::default();
        connection.begin(HERE, nature);
        let read = PartId { flight: 1, part: 0 };
        if nature == Nature::Read {
            connection.stands_in_line(HERE, read);
        }
        let what = may_begin(&connection);
        connection.leaves_line(HERE, read, None);
        connection.end(HERE, nature);
        assert_eq!(may_begin(&connection), [true; 6]);
        what
    }

    #[test]
    fn what_could_overtake_waits_and_nothing_else() {
        assert_eq!(may_begin(&Connection::default()), [true; 6]);
        assert_eq!(behind(Nature::Strong), [true, false, true, false, false, false]);
        assert_eq!(behind(Nature::Read), [true, false, false, false, false, false]);
        assert_eq!(behind(Nature::OrderedRead), [false; 6]);
        assert_eq!(behind(Nature::Either), [false; 6]);
        assert_eq!(behind(CAUSAL), [false, false, false, false, true, false]);
        assert_eq!(behind(Nature::Weak(None)), [false; 6]);
        let mut connection = Connection::default();
        connection.begin(GroupId(2), Nature::OrderedRead);
        assert_eq!(may_begin(&connection), [true; 6], "another shard's read is no hindrance");
    }

    #[test]
    fn answers_to_linearizable_reads_are_taken_in_line_and_never_older_than_the_one_before() {
        let mut connection = Connection::default();
        let reads = [1, 2, 3, 4, 5].map(|flight| PartId { flight, part: 0 });
        let [first, second, third, fourth, fifth] = reads;
        for read in reads {
            connection.begin(HERE, Nature::Read);
            connection.stands_in_line(HERE, read);
        }
        for (read, as_of) in [(second, 9), (third, 5), (fourth, 6), (fifth, 7)] {
            assert_eq!(connection.turn(HERE, read, Timestamp(as_of)), Turn::Early);
        }
        assert_eq!(connection.turn(HERE, first, Timestamp(7)), Turn::Now);
        let given_up = connection.leaves_line(HERE, second, None);
        assert_eq!(given_up, LineMoves::default(), "the first is still the first");
        let moves = connection.leaves_line(HERE, first, Some(Timestamp(7)));
        assert_eq!(moves, LineMoves { next: None, again: vec![third, fourth] }, "both at once");
        assert_eq!(connection.turn(HERE, fourth, Timestamp(6)), Turn::Old, "though it is not the first");
        assert_eq!(connection.turn(HERE, fourth, Timestamp(8)), Turn::Early);
        assert_eq!(connection.leaves_line(HERE, third, Some(Timestamp(7))).next, Some(fourth));
        assert_eq!(connection.leaves_line(HERE, fourth, Some(Timestamp(8))).again, [fifth]);
        assert_eq!(connection.turn(HERE, fifth, Timestamp(8)), Turn::Now);
        assert_eq!(connection.turn(HERE, first, Timestamp(8)), Turn::Now, "an answer that came twice");
        assert_eq!(connection.turn(GroupId(2), first, Timestamp(1)), Turn::Now, "another shard");
        assert_eq!(connection.early().count(), 0);
    }

    #[test]
    fn a_weak_write_that_was_refused_keeps_its_place_or_gives_up() {
        let mut connection = Connection::default();
        for number in [4, 5] {
            connection.begin(HERE, CAUSAL);
            connection.wrote_weakly(HERE, number);
        }
        assert!(connection.is_overtaken(HERE, 4, 6), "5 went behind it");
        assert!(!connection.is_overtaken(HERE, 5, 7));
        assert!(!may_begin(&connection)[4], "nothing may go behind what is tried again");
    }

    #[test]
    fn a_read_that_waits_for_a_write_is_put_between_it_and_the_next() {
        let mut connection = Connection::default();
        let reads = [1, 2].map(|flight| PartId { flight, part: 0 });
        connection.begin(HERE, Nature::Read);
        connection.stands_in_line(HERE, reads[0]);
        assert_eq!(connection.reads_between_writes(HERE), [], "it is answered without the log");
        connection.begin(HERE, Nature::Strong);
        connection.wrote(HERE, 7);
        connection.begin(HERE, Nature::Read);
        connection.stands_in_line(HERE, reads[1]);
        assert!(!may_begin(&connection)[2]);
        assert_eq!(connection.reads_between_writes(HERE), reads);
        for (read, number) in reads.into_iter().zip([8, 9]) {
            connection.is_placed(HERE, read, number);
        }
        assert_eq!(may_begin(&connection), [true, false, true, false, false, false], "as behind writes");
        assert_eq!(connection.write_before(HERE), 9);
        (0..3).for_each(|_| connection.end(HERE, Nature::Strong));
        assert!(connection.is_quiet());
    }

    #[test]
    fn a_read_names_the_write_that_it_must_see_while_that_is_under_way() {
        let mut connection = Connection::default();
        connection.begin(HERE, Nature::Strong);
        connection.wrote(HERE, 7);
        assert_eq!(connection.write_before(HERE), 7);
        connection.end(HERE, Nature::Strong);
        assert_eq!(connection.write_before(HERE), 0);
    }
}
