//! The streams: each has all strong writes from this node's clients to one group, in one numbered
//! sequence. With the dedup table it makes each write take effect exactly once.
//!
//! There is one stream for each group, not for each connection, so the dedup table needs only one
//! row for each node (`docs/internals/decisions/0020`). Sending is go-back-N: after a change of leader, a gap
//! or a silence, the coordinator sends again from there on. The dedup table answers repetitions.
//!
//! If a write was never sent, the coordinator takes it back at its deadline. If it was, the client
//! gets *unknown*. The coordinator then sends its number once more, without the write, so that the
//! numbers behind it are not held back.
//!
//! A script runs at the leader before it is in the log, so one that takes its leader down would do
//! the same to the next. The stream withdraws scripts from a leader that got stuck, and those that
//! have seen `MAX_LEADERS_LOST_PER_SCRIPT` leaders die. It then sends only their numbers.
//!
//! Invariants: numbers leave in order, and each names the one before it. An entry that was sent
//! stays until it and all before it are answered.

use crate::marks::{Mark, reached};
use crate::resources::outbox::Outbox;
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, Incarnation, NodeId};
use proto::limits::{MAX_BUSY_MS, MAX_LEADERS_LOST_PER_SCRIPT, MAX_STREAM_BYTES, MAX_STREAM_WINDOW};
use proto::log_entry::{ClientNumber, Deed, StreamPosition};
use proto::ops::Write;
use proto::peer::{ForwardedWrite, Message, WhyNotTaken};
use proto::time::Mono;
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// After so long without an answer the coordinator sends the stream again.
const PATIENCE: Duration = Duration::from_millis(300);
/// After a refusal the coordinator waits for so long before the next attempt.
const BREATH: Duration = Duration::from_millis(10);
/// A leader that is replaced after it was busy for so long without an answer counts as stuck.
const STUCK: Duration = Duration::from_millis(MAX_BUSY_MS / 2);

/// The name of one part of a client's request (`in_flight`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartId {
    /// The number of the request in flight.
    pub flight: u64,
    /// The index of the part.
    pub part: usize,
}

#[derive(Debug)]
struct Pending {
    number: u64,
    /// The part that waits for the answer. `None` once it is answered.
    waiter: Option<PartId>,
    /// `Nothing` once it is answered or given up.
    deed: Deed,
    client: Option<ClientNumber>,
    /// The time of the writer's session when the request began.
    session: Timestamp,
    deadline: Mono,
    /// The nodes to which it was sent. Only a refusal by this node itself removes one.
    handed_to: SmallVec<[NodeId; 2]>,
}

impl Pending {
    fn is_script_at(&self, node: NodeId) -> bool {
        matches!(self.deed, Deed::Run(_)) && self.handed_to.contains(&node)
    }
}

/// The stream to one group.
#[derive(Debug)]
pub struct Stream {
    group: GroupId,
    next_number: u64,
    /// The newest number that is answered together with all before it.
    acknowledged: u64,
    /// The number that the first of `pending` names as the one before it. It is `acknowledged`,
    /// unless the group has forgotten what it had answered, because it lost its majority.
    before_pending: u64,
    pending: VecDeque<Pending>,
    pending_bytes: usize,
    /// How many of `pending`, from the front, were sent to the present target.
    sent: usize,
    target: Option<NodeId>,
    quiet_until: Mono,
    last_word: Mono,
    /// When the target was first and last reported as busy since its last answer.
    busy: Option<(Mono, Mono)>,
    /// For scripts, by number: the leaders that were lost while they held them.
    lost_leaders: BTreeMap<u64, BTreeSet<NodeId>>,
    /// The scripts that were withdrawn and have no answer yet.
    withdrawn: BTreeSet<u64>,
    /// Pops whose clients have disconnected, each with the only leader that may get it.
    abandoned: BTreeMap<u64, Option<NodeId>>,
}

impl Stream {
    /// An empty stream to a group.
    pub fn new(group: GroupId) -> Stream {
        Stream {
            group,
            next_number: 1,
            acknowledged: 0,
            before_pending: 0,
            pending: VecDeque::new(),
            pending_bytes: 0,
            sent: 0,
            target: None,
            quiet_until: Mono(0),
            last_word: Mono(0),
            busy: None,
            lost_leaders: BTreeMap::new(),
            withdrawn: BTreeSet::new(),
            abandoned: BTreeMap::new(),
        }
    }

    /// Whether nothing waits for an answer.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Whether something waits to be sent.
    pub fn has_unsent(&self) -> bool {
        self.sent < self.pending.len()
    }

    /// Adds a write, or a read that stands behind the writes before it. Returns its number. It
    /// leaves with the next `send`.
    pub fn add(
        &mut self,
        waiter: PartId,
        deed: Deed,
        client: Option<ClientNumber>,
        session: Timestamp,
        deadline: Mono,
    ) -> Result<u64, Failure> {
        let bytes = deed.weight_bytes();
        if self.pending.len() >= MAX_STREAM_WINDOW || self.pending_bytes + bytes > MAX_STREAM_BYTES {
            return Err(Failure::new(
                ErrorKind::Retry,
                "this node has too many writes to one shard under way; slow down and try again",
            ));
        }
        self.pending_bytes += bytes;
        let number = self.next_number;
        self.next_number += 1;
        self.pending.push_back(Pending {
            number,
            waiter: Some(waiter),
            deed,
            client,
            session,
            deadline,
            handed_to: SmallVec::new(),
        });
        Ok(number)
    }

    /// Sends the leader all that it was not sent yet.
    pub fn send(&mut self, leader: Option<NodeId>, incarnation: Incarnation, now: Mono, outbox: &mut Outbox) {
        if !self.abandoned.is_empty() {
            self.withdraw_abandoned(leader);
        }
        if self.target != leader {
            self.withdraw_scripts();
            self.target = leader;
            self.sent = 0;
        } else if self.sent > 0 && now - self.last_word > PATIENCE {
            reached(Mark::StreamSentAgain);
            self.sent = 0;
        }
        let Some(target) = leader.filter(|leader| now >= self.quiet_until && outbox.may_hand_to(*leader))
        else {
            return;
        };
        if self.sent >= self.pending.len() {
            return;
        }
        if self.sent == 0 {
            self.last_word = now;
        }
        let mut previous =
            if self.sent == 0 { self.before_pending } else { self.pending[self.sent - 1].number };
        for pending in self.pending.iter_mut().skip(self.sent) {
            let position = StreamPosition {
                coordinator: outbox.coordinator(),
                incarnation,
                number: pending.number,
                previous,
                acknowledged: self.acknowledged,
            };
            previous = pending.number;
            pending.handed_to.push(target);
            let deadline_ms = u64::try_from((pending.deadline - now).as_millis()).unwrap_or(u64::MAX);
            let forward = ForwardedWrite {
                position,
                deadline_ms,
                session: pending.session,
                client: pending.client.clone(),
                deed: pending.deed.clone(),
            };
            outbox.send(target, Message::ForwardWrite { group: self.group, forward });
        }
        self.sent = self.pending.len();
    }

    /// The target is about to change. Withdraws the scripts that may have ended the old one.
    fn withdraw_scripts(&mut self) {
        let is_stuck = self.busy.take().is_some_and(|(first, last)| last - first >= STUCK);
        let Some(target) = self.target else { return };
        for pending in self.pending.iter_mut().filter(|pending| pending.is_script_at(target)) {
            let lost = self.lost_leaders.get(&pending.number).map_or(0, BTreeSet::len);
            if is_stuck || lost >= MAX_LEADERS_LOST_PER_SCRIPT {
                self.pending_bytes -= std::mem::replace(&mut pending.deed, Deed::Nothing).weight_bytes();
                pending.client = None;
                self.withdrawn.insert(pending.number);
            }
        }
    }

    /// The client of this pop has disconnected. At another leader it would arrive much later, and
    /// could take an element that was pushed in between.
    pub(crate) fn abandon(&mut self, number: u64) {
        let pending = self.at(number).map(|at| &self.pending[at]);
        if let Some(pending) = pending.filter(|pending| matches!(pending.deed, Deed::Apply(_))) {
            self.abandoned.insert(number, pending.handed_to.last().copied());
        }
    }

    fn withdraw_abandoned(&mut self, leader: Option<NodeId>) {
        let Some(leader) = leader else { return };
        let is_moved = |_: &u64, only: &mut Option<NodeId>| *only.get_or_insert(leader) != leader;
        for (number, _) in self.abandoned.extract_if(.., is_moved).collect::<Vec<_>>() {
            if let Some(pending) = self.at(number).map(|at| &mut self.pending[at]) {
                self.pending_bytes -= std::mem::replace(&mut pending.deed, Deed::Nothing).weight_bytes();
                pending.client = None;
            }
        }
    }

    /// Whether this number, which has no answer yet, is that of a withdrawn script.
    pub(crate) fn is_withdrawn(&self, number: u64) -> bool {
        self.withdrawn.contains(&number)
    }

    /// This node is busy. If it is the target, its silence is no reason to send again.
    pub(crate) fn target_is_busy(&mut self, node: NodeId, now: Mono) {
        if self.target == Some(node) && self.sent > 0 {
            self.last_word = now;
            self.busy.get_or_insert((now, now)).1 = now;
        }
    }

    /// The link to this node broke.
    pub(crate) fn target_is_lost(&mut self, node: NodeId) {
        if self.target == Some(node) {
            for pending in self.pending.iter().filter(|pending| pending.is_script_at(node)) {
                self.lost_leaders.entry(pending.number).or_default().insert(node);
            }
        }
    }

    /// Sets a later deadline for a write that has no answer.
    pub(crate) fn extend(&mut self, number: u64, deadline: Mono) {
        if let Some(at) = self.at(number).filter(|at| self.pending[*at].waiter.is_some()) {
            self.pending[at].deadline = deadline;
        }
    }

    /// The answer to a number has arrived. Returns the part that waits for it, and moves the stream
    /// on.
    pub fn answered(&mut self, number: u64, now: Mono) -> Option<PartId> {
        (self.last_word, self.busy) = (now, None);
        let at = self.at(number)?;
        let waiter = self.empty(at);
        let pending = &mut self.pending[at];
        pending.deadline = Mono(0);
        // An answered entry keeps its place until all before it are answered. If it is sent again,
        // the dedup table answers it.
        pending.handed_to.clear();
        pending.client = None;
        pending.handed_to.push(NodeId(0));
        while let Some(first) = self.pending.front() {
            let done =
                first.waiter.is_none() && first.deed == Deed::Nothing && first.handed_to[..] == [NodeId(0)];
            if !done {
                break;
            }
            (self.acknowledged, self.before_pending) = (first.number, first.number);
            self.pending.pop_front();
            self.sent = self.sent.saturating_sub(1);
        }
        waiter
    }

    /// `from` has refused a number. The stream sends it again, later or to another node.
    pub fn refused(&mut self, from: NodeId, own: bool, number: u64, why: WhyNotTaken, now: Mono) {
        self.last_word = now;
        let Some(at) = self.at(number) else { return };
        let pending = &mut self.pending[at];
        // Only a refusal by this node itself is certain. On the way to another node the forward may
        // have been doubled, and a later copy may be taken.
        let once = pending.handed_to.iter().filter(|node| **node == from).count() == 1;
        if own && once {
            pending.handed_to.retain(|node| *node != from);
        }
        if self.target != Some(from) {
            return;
        }
        self.quiet_until = now + BREATH;
        self.sent = match why {
            WhyNotTaken::NotLeader { .. } => 0,
            WhyNotTaken::Busy => self.sent.min(at),
            WhyNotTaken::Gap { after } => {
                self.before_pending = after.min(self.acknowledged);
                let from_here = self.pending.iter().position(|pending| pending.number > after).unwrap_or(0);
                self.sent.min(from_here)
            }
        };
    }

    /// The deadline of an entry has passed. Takes it back if no node has it; otherwise its number
    /// is used up. Returns the failure for the client.
    pub fn expire(&mut self, number: u64) -> Option<Failure> {
        let at = self.at(number)?;
        self.pending[at].waiter?;
        if self.pending[at].handed_to.is_empty() {
            self.give_up(at);
            return Some(no_quorum());
        }
        self.give_up(at);
        Some(Failure::unknown())
    }

    /// Whether this number is a read without an answer.
    pub fn is_read(&self, number: u64) -> bool {
        self.at(number).is_some_and(|at| matches!(self.pending[at].deed, Deed::Read(_)))
    }

    /// Whether this number is a write that no node has.
    pub fn can_take_back(&self, number: u64) -> bool {
        self.at(number).is_some_and(|at| {
            let pending = &self.pending[at];
            pending.waiter.is_some() && matches!(pending.deed, Deed::Apply(_)) && pending.handed_to.is_empty()
        })
    }

    /// Takes back a write that no node has, so that it may be tried in another way. Its number is
    /// used up.
    pub fn take_back(&mut self, number: u64) -> Option<Write> {
        let at = self.at(number).filter(|_| self.can_take_back(number))?;
        reached(Mark::WriteTakenBack);
        let deed = self.pending[at].deed.clone();
        self.give_up(at);
        if let Deed::Apply(write) = deed { Some(write) } else { None }
    }

    /// Nobody waits for this entry any more. Removes it if it was never sent. Otherwise its number
    /// stays, without a write.
    fn give_up(&mut self, at: usize) -> Option<PartId> {
        let waiter = self.empty(at);
        let pending = &mut self.pending[at];
        pending.client = None;
        // The number no longer needs the session. A leader that finds the session too far ahead of
        // its clock would refuse the number, and all behind it.
        pending.session = Timestamp::ZERO;
        if at >= self.sent
            && pending.handed_to.is_empty()
            && self.pending.iter().skip(at).all(|later| later.handed_to.is_empty())
        {
            self.pending.remove(at);
        }
        waiter
    }

    /// Takes the write out of this place. Returns the part that waited for it.
    fn empty(&mut self, at: usize) -> Option<PartId> {
        let pending = &mut self.pending[at];
        let deed = std::mem::replace(&mut pending.deed, Deed::Nothing);
        if deed != Deed::Nothing {
            self.pending_bytes -= deed.weight_bytes();
        }
        if !self.abandoned.is_empty() {
            self.abandoned.remove(&pending.number);
        }
        if matches!(deed, Deed::Run(_) | Deed::Nothing) {
            self.lost_leaders.remove(&pending.number);
            self.withdrawn.remove(&pending.number);
        }
        pending.waiter.take()
    }

    fn at(&self, number: u64) -> Option<usize> {
        // Answers come in order, nearly always.
        if self.pending.front()?.number == number {
            return Some(0);
        }
        let at = self.pending.partition_point(|pending| pending.number < number);
        self.pending.get(at).filter(|pending| pending.number == number).map(|_| at)
    }
}

/// The failure of a script that was withdrawn, unless the log has its result.
pub(crate) fn script_withdrawn() -> Failure {
    Failure::new(
        ErrorKind::Unknown,
        "the shard's leader failed while it held this script, which may be the cause, so the script was not sent to the next leader; check the logs of the nodes and your data before you run it again",
    )
}

/// The failure if no node was sent the write.
pub fn no_quorum() -> Failure {
    Failure::new(
        ErrorKind::NoQuorum,
        "no majority of the shard's replicas could be reached by the deadline; nothing was applied: try again, or see `quartet status`",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::ops::StringWrite;

    #[test]
    fn what_nobody_has_is_taken_back_and_does_not_hold_up_its_successors() {
        let mut outbox = Outbox::new(NodeId(1));
        let mut stream = Stream::new(GroupId(1));
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        let mut add = |part| {
            let waiter = PartId { flight: 1, part };
            stream
                .add(waiter, Deed::Apply(write.clone()), None, Timestamp::ZERO, Mono(5))
                .expect("there is room")
        };
        let (first, second) = (add(0), add(1));
        assert_eq!(stream.take_back(first), Some(write.clone()));
        assert_eq!(stream.take_back(first), None);
        assert_eq!(stream.expire(first), None, "nobody waits");
        stream.send(Some(NodeId(1)), Incarnation(1), Mono(1), &mut outbox);
        assert!(!stream.can_take_back(second));
        assert_eq!(stream.take_back(second), None);
    }

    /// The failure that the writer gets at its deadline, after node `leader` was sent its write and
    /// refused it. This node is 1.
    fn told_after_a_refusal_by(leader: NodeId) -> ErrorKind {
        let mut outbox = Outbox::new(NodeId(1));
        outbox.set_hops(&[(NodeId(2), NodeId(2))].into());
        let mut stream = Stream::new(GroupId(1));
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        let number = stream
            .add(PartId { flight: 1, part: 0 }, Deed::Apply(write), None, Timestamp::ZERO, Mono(1_000))
            .expect("there is room");
        stream.send(Some(leader), Incarnation(1), Mono(1), &mut outbox);
        let why = WhyNotTaken::NotLeader { leader: NodeId(0) };
        stream.refused(leader, leader == NodeId(1), number, why, Mono(2));
        stream.expire(number).expect("somebody waits").kind
    }

    /// A leader refuses a session that is too far ahead of its clock. It must not refuse the number
    /// for ever once nobody waits for it any more.
    #[test]
    fn a_number_that_is_only_used_up_comes_with_no_session() {
        let mut outbox = Outbox::new(NodeId(1));
        let mut stream = Stream::new(GroupId(1));
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        let waiter = PartId { flight: 1, part: 0 };
        let number =
            stream.add(waiter, Deed::Apply(write), None, Timestamp(99), Mono(5)).expect("there is room");
        stream.send(Some(NodeId(1)), Incarnation(1), Mono(1), &mut outbox);
        stream.expire(number);
        assert_eq!(stream.pending[0].session, Timestamp::ZERO);
    }

    /// The simulator found this with seed 56555005408212. A doubled forward was refused, and its
    /// copy was applied after the writer had received NOQUORUM.
    #[test]
    fn a_refusal_by_another_node_does_not_prove_that_nothing_was_handed_over() {
        assert_eq!(told_after_a_refusal_by(NodeId(2)), ErrorKind::Unknown);
        assert_eq!(told_after_a_refusal_by(NodeId(1)), ErrorKind::NoQuorum);
    }
}
