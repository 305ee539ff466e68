//! Write channels. A channel carries all strong writes from this node's clients to one group, in
//! one numbered sequence. Together with the dedup table it applies each write exactly once.
//!
//! There is one channel per group rather than per connection, so the dedup table needs only one row
//! per node (`docs/internals/writes.md`, *Write channels*). Retransmission is go-back-N: after a
//! failover, a broken link or a reported gap, the coordinator resends everything from that point.
//! The dedup table replies to duplicates.
//!
//! A timeout sends only *probes*: numbers without their writes, each naming itself as its
//! predecessor. No leader accepts one. It repeats the reply if it has applied that number, reports
//! a gap if it lacks it, and otherwise ignores the probe.
//!
//! A write that is still unsent at its deadline is withdrawn. If it was sent, the client gets
//! *unknown*, and the coordinator resends its sequence number without the write so that later
//! numbers are not blocked.
//!
//! Invariants: numbers are sent in order, and each names its predecessor. A sent entry is kept
//! until it and all earlier entries have a reply.

mod channels;
mod merging;
mod open_returns;
mod pace;
pub(crate) mod uploads;
mod withdrawals;

pub(crate) use channels::WriteChannels;
pub(crate) use withdrawals::script_withdrawn;

use crate::life_cycle::attempt::LegId;
use crate::limits::MAX_WRITE_CHANNEL_BYTES;
use crate::transactions::cross_shard::timed_out;
use instruments::marks::{Mark, reached};
use merging::OpenMerge;
use open_returns::OpenReturns;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId};
use proto::log::entry::{ChannelPosition, ClientRequestId, EntryAction};
use proto::peer::sequencer::{HOME, SEQUENCER_CHANNEL};
use proto::peer::{ForwardedWrite, Message, RejectReason};
use proto::request::error::{ErrorKind, Failure};
use proto::request::returned::Series;
use proto::time::Mono;
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::time::Duration;
use withdrawals::Withdrawals;
use worker::limits::MAX_WRITE_CHANNEL_WINDOW;
use worker::network::{Outbox, ResendTimer};
use worker::outcomes::no_quorum;
use worker::time::{Deadline, Excused};

/// The shortest delay before retrying after a rejection.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// A node's rejection of a forwarded request.
#[derive(Clone, Copy)]
pub struct Rejection<'a> {
    /// The node.
    pub from: NodeId,
    /// Its reason.
    pub why: RejectReason,
    /// When the rejection arrived.
    pub now: Mono,
    /// The outbox of the coordinator.
    pub outbox: &'a Outbox,
}

#[derive(Debug)]
struct Pending {
    number: u64,
    /// The leg that waits for the reply. `None` once it has one.
    waiter: Option<LegId>,
    /// `Nothing` once the entry is completed or abandoned.
    action: EntryAction,
    client: Option<ClientRequestId>,
    /// The time of the writer's session when the request began.
    session: Timestamp,
    deadline: Deadline,
    series: Series,
    /// Whether its write is sent with that of the next entry, and its number is skipped.
    is_merged_into_next: bool,
    /// Until when its large reply counts as on its way.
    expects_reply_until: Mono,
    /// The nodes to which it was sent. Only a rejection by the local node removes one.
    sent_to: SmallVec<NodeId, 2>,
}

impl Pending {
    fn is_answered(&self) -> bool {
        self.waiter.is_none()
            && matches!(self.action, EntryAction::Nothing)
            && self.sent_to.first() == Some(&NodeId(0))
    }
}

/// Whether an action is one write, or a request for the sequencer.
fn is_command(action: &EntryAction) -> bool {
    matches!(action, EntryAction::Apply(_) | EntryAction::Sequence { .. })
}

/// The write channel to one group.
#[derive(Debug)]
pub(crate) struct WriteChannel {
    group: GroupId,
    next_number: u64,
    /// The highest number that has a reply, along with all lower ones.
    acknowledged: u64,
    /// Its value at the last call of `note_progress`.
    acknowledged_before: u64,
    /// The count of excused time when `acknowledged` last advanced.
    progressed: Excused,
    /// The predecessor of the first entry of `pending`. It equals `acknowledged`, unless the group
    /// has lost acknowledged entries through quorum loss.
    before_pending: u64,
    open_returns: OpenReturns,
    open_merge: OpenMerge,
    pending: VecDeque<Pending>,
    pending_bytes: usize,
    /// How many entries at the front of `pending` were sent to the current target.
    sent: usize,
    target: Option<NodeId>,
    quiet_until: Mono,
    /// The last number that was in flight at a rejection.
    last_in_flight: u64,
    /// When to probe, and how long after a reply.
    probe: ResendTimer,
    timeout: Duration,
    withdrawals: Withdrawals,
}

impl WriteChannel {
    /// Creates an empty channel to a group, or to the sequencer for `SEQUENCER_CHANNEL`.
    pub(crate) fn new(group: GroupId) -> WriteChannel {
        WriteChannel {
            group,
            next_number: 1,
            acknowledged: 0,
            acknowledged_before: 0,
            progressed: Excused::default(),
            before_pending: 0,
            open_returns: OpenReturns::default(),
            open_merge: OpenMerge::default(),
            pending: VecDeque::new(),
            pending_bytes: 0,
            sent: 0,
            target: None,
            quiet_until: Mono(0),
            last_in_flight: 0,
            probe: ResendTimer::default(),
            timeout: Duration::ZERO,
            withdrawals: Withdrawals::default(),
        }
    }

    /// The group whose leader receives the entries.
    pub(crate) fn destination(&self) -> GroupId {
        if self.group == SEQUENCER_CHANNEL { HOME } else { self.group }
    }

    /// Whether no entry is pending.
    pub(crate) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Whether any entry is unsent.
    pub(crate) fn has_unsent(&self) -> bool {
        self.sent < self.pending.len()
    }

    /// Whether further writes should wait for room. If the oldest one has timed out, that would be
    /// in vain.
    #[inline]
    pub(crate) fn pushes_back(&self) -> bool {
        (self.pending.len() >= MAX_WRITE_CHANNEL_WINDOW || self.pending_bytes >= MAX_WRITE_CHANNEL_BYTES / 2)
            && self.pending[0].waiter.is_some()
    }

    /// Whether this many further entries fit in the window.
    pub(crate) fn has_room_for(&self, count: usize) -> bool {
        self.pending.len() + count <= MAX_WRITE_CHANNEL_WINDOW
    }

    /// Makes the newest entry returnable, as part of this series or as the first of a new one.
    #[inline]
    pub(crate) fn join_series(&mut self, series: &mut Series) {
        if let Some(newest) = self.pending.back_mut() {
            if *series == Series::NONE {
                *series = Series::beginning_at(newest.number);
            }
            newest.series = *series;
        }
    }

    /// Queues a write, or a read that must follow the earlier writes, for the next `send`. Returns
    /// its sequence number.
    pub(crate) fn add(
        &mut self,
        waiter: LegId,
        action: EntryAction,
        client: Option<ClientRequestId>,
        session: Timestamp,
        deadline: Deadline,
    ) -> Result<u64, Failure> {
        let bytes = action.weight_bytes();
        if self.pending.len() >= MAX_WRITE_CHANNEL_WINDOW
            || self.pending_bytes + bytes > MAX_WRITE_CHANNEL_BYTES
        {
            return Err(channel_full());
        }
        self.pending_bytes += bytes;
        let number = self.next_number;
        self.next_number += 1;
        self.pending.push_back(Pending {
            number,
            waiter: Some(waiter),
            action,
            client,
            session,
            deadline,
            series: Series::NONE,
            is_merged_into_next: false,
            expects_reply_until: Mono(0),
            sent_to: SmallVec::new(),
        });
        Ok(number)
    }

    /// Queues an entry that only acknowledges the replies so far. The replicas keep a reply until
    /// then, which matters for a large one.
    pub(crate) fn acknowledge(&mut self, now: Mono) {
        let nothing = EntryAction::Nothing;
        let bytes = nothing.weight_bytes();
        if self.add(uploads::UPLOAD, nothing, None, Timestamp::ZERO, Deadline::fixed(now)).is_ok() {
            // An entry without an action does not count.
            self.pending_bytes -= bytes;
        }
    }

    /// Sends the leader all entries that it has not been sent yet.
    pub(crate) fn send(
        &mut self,
        leader: Option<NodeId>,
        incarnation: Incarnation,
        now: Mono,
        outbox: &mut Outbox,
    ) {
        self.withdraw_abandoned(leader);
        if self.target != leader {
            self.withdraw_scripts();
            self.target = leader;
            self.sent = 0;
            self.quiet_until = self.quiet_until.min(now + RETRY_DELAY);
        }
        let Some(target) = leader.filter(|leader| outbox.may_hand_to(*leader)) else {
            // A silent leader is probed as soon as it returns.
            self.probe = ResendTimer::default();
            return;
        };
        if now < self.quiet_until {
            return;
        }
        let group = self.destination();
        let me = outbox.coordinator();
        let coordinator = if self.group == SEQUENCER_CHANNEL { me.to_sequencer() } else { me };
        if self.sent == 0 {
            self.timeout = outbox.round_trips().request_timeout(target);
            self.probe.start(now, self.timeout);
        } else if self.probe.is_due(now) && !outbox.is_held_up(target, self.timeout, now) {
            self.send_probes(target, coordinator, incarnation, now, outbox);
        }
        let mut previous =
            if self.sent == 0 { self.before_pending } else { self.pending[self.sent - 1].number };
        let acknowledged = self.acknowledgement();
        let excused = outbox.excused();
        self.open_merge.close();
        for at in self.sent..self.pending.len() {
            self.pending[at].sent_to.push(target);
            let pending = &self.pending[at];
            if pending.is_merged_into_next {
                continue;
            }
            let (action, session, deadline) = if self.sent == at {
                (pending.action.clone(), pending.session, self.deadline_of(pending.deadline).due(excused))
            } else {
                self.merged(self.sent..at + 1, excused)
            };
            let position =
                ChannelPosition { coordinator, incarnation, number: pending.number, previous, acknowledged };
            previous = pending.number;
            self.sent = at + 1;
            let deadline_ms = u32::try_from((deadline - now).as_millis()).unwrap_or(u32::MAX);
            let forward = ForwardedWrite {
                position,
                deadline_ms,
                session,
                client: pending.client.clone(),
                action,
                series: pending.series,
                users_revision: outbox.users_revision(),
            };
            outbox.send(target, Message::ForwardWrite { group, forward });
        }
    }

    /// The number up to which the replicas may forget the replies.
    fn acknowledgement(&mut self) -> u64 {
        self.open_returns.limit(self.acknowledged, self.pending.front().map(|first| first.number))
    }

    /// Asks the target about each entry that it was sent.
    fn send_probes(
        &mut self,
        target: NodeId,
        coordinator: CoordinatorId,
        incarnation: Incarnation,
        now: Mono,
        outbox: &mut Outbox,
    ) {
        reached(Mark::WriteChannelProbed);
        self.timeout = outbox.round_trips().request_timeout(target);
        self.probe.back_off_late(now, self.timeout);
        let group = self.destination();
        let acknowledged = self.acknowledgement();
        let is_open = |pending: &&mut Pending| !pending.is_answered() && now >= pending.expects_reply_until;
        for pending in self.pending.iter_mut().take(self.sent).filter(is_open) {
            // The probe's rejection must not pass for that of the write.
            pending.sent_to.push(target);
            if pending.is_merged_into_next {
                continue;
            }
            let number = pending.number;
            let forward = ForwardedWrite {
                position: ChannelPosition {
                    coordinator,
                    incarnation,
                    number,
                    previous: number,
                    acknowledged,
                },
                deadline_ms: 0,
                session: Timestamp::ZERO,
                client: None,
                action: EntryAction::Nothing,
                series: Series::NONE,
                users_revision: outbox.users_revision(),
            };
            outbox.send(target, Message::ForwardWrite { group, forward });
        }
    }

    /// Records that the large reply to a number is on its way. The dedup table may already have
    /// dropped it, so a probe could only end the write as unknown.
    pub(crate) fn expect_reply(&mut self, number: u64, now: Mono) {
        if let Some(at) = self.at(number) {
            self.pending[at].expects_reply_until = now + self.timeout;
        }
    }

    /// Whether that was recorded recently.
    pub(crate) fn expects_reply(&self, number: u64, now: Mono) -> bool {
        self.at(number).is_some_and(|at| now < self.pending[at].expects_reply_until)
    }

    /// Sends everything again if this node is the target.
    pub(crate) fn link_broke(&mut self, node: NodeId) {
        if self.target == Some(node) {
            self.sent = 0;
        }
    }

    /// The deadline of a request in this channel. Its allowance starts again with each reply, so a
    /// pipeline of slow commands can take longer than any one of them may.
    #[inline]
    pub(crate) fn deadline_of(&self, deadline: Deadline) -> Deadline {
        deadline.with_allowance_from(self.progressed)
    }

    /// Dates the replies since the last call. Called with the count of excused time before it
    /// grows, so that a reply costs nothing.
    pub(crate) fn note_progress(&mut self, excused: Excused) {
        if std::mem::replace(&mut self.acknowledged_before, self.acknowledged) < self.acknowledged {
            self.progressed = excused;
        }
    }

    /// Handles the reply to a sequence number and advances the window. Returns the waiting leg.
    pub(crate) fn answered(&mut self, number: u64, now: Mono) -> Option<LegId> {
        self.probe.start(now, self.timeout);
        self.withdrawals.target_replied();
        let at = self.at(number)?;
        let waiter = self.empty(at);
        let pending = &mut self.pending[at];
        pending.deadline = Deadline::fixed(Mono(0));
        // A completed entry stays until all earlier ones complete. If it is resent, the dedup table
        // replies to it.
        pending.sent_to.clear();
        pending.client = None;
        pending.sent_to.push(NodeId(0));
        while let Some(first) = self.pending.front().filter(|first| first.is_answered()) {
            self.acknowledged = first.number;
            self.before_pending = first.number;
            self.pending.pop_front();
            self.sent = self.sent.saturating_sub(1);
        }
        waiter
    }

    /// Like `answered`, for a return. Also returns the action.
    pub(crate) fn returned(&mut self, number: u64, now: Mono) -> Option<(LegId, EntryAction)> {
        let action = self.pending[self.at(number)?].action.clone();
        self.open_returns.add(number, self.next_number - 1);
        Some((self.answered(number, now)?, action))
    }

    /// Handles the rejection of an entry. It is resent later, possibly to another node.
    pub(crate) fn rejected(&mut self, number: u64, &Rejection { from, why, now, outbox }: &Rejection<'_>) {
        self.probe.start(now, self.timeout);
        let Some(at) = self.at(number) else { return };
        let first = self.first_sent_with(at);
        // Only a rejection by the local node is final. A forward to another node may have been
        // duplicated in transit, and the duplicate may still be accepted.
        let once = self.pending[at].sent_to.iter().filter(|node| **node == from).count() == 1;
        if from == outbox.me() && once {
            for pending in self.pending.range_mut(first..=at) {
                pending.sent_to.retain(|node| *node != from);
            }
        }
        if self.target != Some(from) {
            return;
        }
        let first_unsent = match why {
            RejectReason::NotLeader { .. } => 0,
            RejectReason::Busy | RejectReason::Behind => self.sent.min(first),
            RejectReason::Gap { after } => {
                self.before_pending = after.min(self.acknowledged);
                let from_here = self.pending.iter().position(|pending| pending.number > after).unwrap_or(0);
                self.sent.min(self.first_sent_with(from_here))
            }
        };
        if first_unsent < self.sent {
            // The entries in flight are rejected too. Each rejection would restart an earlier
            // resend.
            let round_trip =
                outbox.round_trips().of(from).map_or(Duration::ZERO, |round_trip| round_trip.mean);
            self.quiet_until = now + RETRY_DELAY.max(round_trip);
            self.last_in_flight = self.pending[self.sent - 1].number;
            self.sent = first_unsent;
        }
        if number >= self.last_in_flight {
            self.quiet_until = self.quiet_until.min(now + RETRY_DELAY);
        }
    }

    /// Expires an entry at its deadline. Withdraws it if no node has it; otherwise its number stays
    /// in use. Returns the error for the client.
    pub(crate) fn expire(&mut self, number: u64) -> Option<Failure> {
        let at = self.at(number)?;
        self.pending[at].waiter?;
        if self.pending[at].sent_to.is_empty() {
            self.abandon_entry(at);
            return Some(no_quorum());
        }
        let failure = timed_out(&self.pending[at].action);
        self.abandon_entry(at);
        Some(failure)
    }

    /// The waiting leg of a pending number, unless its client has gone or its script is withdrawn.
    pub(crate) fn retryable(&self, number: u64) -> Option<LegId> {
        let pending = &self.pending[self.at(number)?];
        if self.withdrawals.is_abandoned(number) || pending.action == EntryAction::Nothing {
            return None;
        }
        pending.waiter
    }

    /// The legs behind the last entry that any node has, the newest first.
    pub(crate) fn never_sent(&self) -> impl Iterator<Item = LegId> {
        let unsent = self.pending.iter().rev().take_while(|pending| pending.sent_to.is_empty());
        unsent.filter_map(|pending| pending.waiter)
    }

    /// The leg that waits for a pending number.
    pub(crate) fn waiter_of(&self, number: u64) -> Option<LegId> {
        self.pending[self.at(number)?].waiter
    }

    /// The action of a pending number.
    pub(crate) fn action(&self, number: u64) -> Option<&EntryAction> {
        Some(&self.pending[self.at(number)?].action)
    }

    /// Whether this number is a pending read.
    pub(crate) fn is_read(&self, number: u64) -> bool {
        matches!(self.action(number), Some(EntryAction::Read(_)))
    }

    /// Whether this number is a write that no node has.
    pub(crate) fn can_withdraw(&self, number: u64) -> bool {
        self.at(number).is_some_and(|at| {
            let pending = &self.pending[at];
            let may_be_weak = is_command(&pending.action) || matches!(pending.action, EntryAction::Atomic(_));
            pending.waiter.is_some() && may_be_weak && pending.sent_to.is_empty()
        })
    }

    /// Withdraws a write that no node has, so that it can be retried at another level. Its number
    /// is not reused.
    pub(crate) fn withdraw(&mut self, number: u64) -> Option<EntryAction> {
        let at = self.at(number)?;
        if !self.can_withdraw(number) {
            return None;
        }
        reached(Mark::WriteTakenBack);
        let action = self.pending[at].action.clone();
        self.abandon_entry(at);
        Some(action)
    }

    /// Abandons an entry. Removes it if it was never sent; otherwise keeps its number without the
    /// write.
    fn abandon_entry(&mut self, at: usize) -> Option<LegId> {
        let waiter = self.empty(at);
        let pending = &mut self.pending[at];
        pending.client = None;
        // Clear the session. A leader whose clock is too far behind it would reject this number and
        // block all later ones.
        pending.session = Timestamp::ZERO;
        if at >= self.sent
            && pending.sent_to.is_empty()
            && self.pending.iter().skip(at).all(|later| later.sent_to.is_empty())
        {
            self.remove_unsent(at);
        }
        waiter
    }

    /// Removes the write from an entry. Returns the leg that waited for it.
    fn empty(&mut self, at: usize) -> Option<LegId> {
        let pending = &mut self.pending[at];
        if !matches!(pending.action, EntryAction::Nothing) {
            self.pending_bytes -= pending.action.weight_bytes();
        }
        self.withdrawals.forget(pending.number, &pending.action);
        pending.action = EntryAction::Nothing;
        pending.waiter.take()
    }

    fn at(&self, number: u64) -> Option<usize> {
        // The numbers rarely have gaps.
        let likely = number.wrapping_sub(self.pending.front()?.number) as usize;
        if self.pending.get(likely).is_some_and(|pending| pending.number == number) {
            return Some(likely);
        }
        let at = self.pending.partition_point(|pending| pending.number < number);
        self.pending.get(at).filter(|pending| pending.number == number).map(|_| at)
    }
}

/// The error when a write found no room in its channel.
pub(crate) fn channel_full() -> Failure {
    Failure::new(
        ErrorKind::Retry,
        "this node has too many writes in flight to the shard; nothing was applied: reduce the write rate or the pipeline depth, and retry",
    )
}

#[cfg(debug_assertions)]
impl WriteChannel {
    /// Returns the number of legs that wait.
    pub(super) fn check_invariants(&self) -> usize {
        assert!(self.before_pending <= self.acknowledged, "a write names an unacknowledged predecessor");
        assert!(self.sent <= self.pending.len(), "more writes are sent than pending");
        assert!(self.pending.len() <= MAX_WRITE_CHANNEL_WINDOW, "a write channel exceeds its window");
        self.check_merges();
        let mut previous = self.acknowledged;
        let mut bytes = 0;
        let mut waiters = 0;
        for pending in &self.pending {
            assert!(
                previous < pending.number && pending.number < self.next_number,
                "writes are out of order"
            );
            previous = pending.number;
            waiters += usize::from(pending.waiter.is_some_and(|waiter| waiter != uploads::UPLOAD));
            if !matches!(pending.action, EntryAction::Nothing) {
                assert!(pending.waiter.is_some(), "a write can be resent although its client has a reply");
                bytes += pending.action.weight_bytes();
            }
        }
        assert_eq!(self.pending_bytes, bytes, "a write channel has miscounted its bytes");
        self.check_withdrawals();
        waiters
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::ops::{StringWrite, Write};

    const DEADLINE: Deadline = Deadline::fixed(Mono(u64::MAX));

    #[test]
    fn an_unsent_write_is_withdrawn_without_blocking_its_successors() {
        let mut outbox = Outbox::new(NodeId(1));
        let mut channel = WriteChannel::new(GroupId(1));
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        let mut add = |leg| {
            let waiter = LegId { leg, ..LegId::default() };
            channel
                .add(waiter, EntryAction::Apply(write.clone()), None, Timestamp::ZERO, DEADLINE)
                .expect("there is room")
        };
        let first = add(0);
        let second = add(1);
        assert_eq!(channel.withdraw(first), Some(EntryAction::Apply(write.clone())));
        assert_eq!(channel.withdraw(first), None);
        assert_eq!(channel.expire(first), None, "the write was withdrawn");
        channel.send(Some(NodeId(1)), Incarnation(1), Mono(1), &mut outbox);
        assert!(!channel.can_withdraw(second));
        assert_eq!(channel.withdraw(second), None);
    }

    /// The error that the writer gets at its deadline, after node `leader` rejected its write. The
    /// local node is 1.
    fn error_after_rejection_by(leader: NodeId) -> ErrorKind {
        let mut outbox = Outbox::new(NodeId(1));
        outbox.set_hops(&[(NodeId(2), NodeId(2))].into());
        let mut channel = WriteChannel::new(GroupId(1));
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        let number = channel
            .add(LegId::default(), EntryAction::Apply(write), None, Timestamp::ZERO, DEADLINE)
            .expect("there is room");
        channel.send(Some(leader), Incarnation(1), Mono(1), &mut outbox);
        let why = RejectReason::NotLeader { leader: NodeId(0) };
        channel.rejected(number, &Rejection { from: leader, why, now: Mono(2), outbox: &outbox });
        channel.expire(number).expect("the write is pending").kind
    }

    #[test]
    fn a_timeout_sends_a_probe_and_only_a_gap_the_write() {
        let mut outbox = Outbox::new(NodeId(1));
        let me = NodeId(1);
        let mut channel = WriteChannel::new(GroupId(1));
        let write = EntryAction::Apply(Write::String(StringWrite::IncrBy {
            key: Bytes::from_static(b"k"),
            delta: 1,
        }));
        let waiter = LegId::default();
        let number =
            channel.add(waiter, write.clone(), None, Timestamp::ZERO, DEADLINE).expect("there is room");
        let at = |ms| Mono(0) + Duration::from_millis(ms);
        let sent_at = |channel: &mut WriteChannel, outbox: &mut Outbox, ms| {
            channel.send(Some(me), Incarnation(1), at(ms), outbox);
            match outbox.next_loopback()? {
                Message::ForwardWrite { forward, .. } => Some((forward.position.previous, forward.action)),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(sent_at(&mut channel, &mut outbox, 0), Some((0, write.clone())));
        for ms in (300..=1_800).step_by(300) {
            assert_eq!(sent_at(&mut channel, &mut outbox, ms), Some((number, EntryAction::Nothing)));
        }
        assert_eq!(sent_at(&mut channel, &mut outbox, 2_300), None, "the timeout has doubled");
        let why = RejectReason::Gap { after: 0 };
        channel.rejected(number, &Rejection { from: me, why, now: at(2_310), outbox: &outbox });
        assert!(!channel.can_withdraw(number), "only the probe was rejected");
        assert_eq!(sent_at(&mut channel, &mut outbox, 2_320), Some((0, write)));
    }

    #[test]
    fn a_return_is_acknowledged_only_with_the_rest_of_its_series() {
        let mut channel = WriteChannel::new(GroupId(1));
        let add = |channel: &mut WriteChannel| {
            let action = EntryAction::Apply(Write::String(StringWrite::GetDel { key: Bytes::new() }));
            channel.add(LegId::default(), action, None, Timestamp::ZERO, DEADLINE).expect("room")
        };
        let [first, second, third] = [(); 3].map(|()| add(&mut channel));
        channel.answered(first, Mono(0));
        channel.returned(second, Mono(0));
        let later = add(&mut channel);
        assert_eq!(channel.acknowledgement(), first);
        channel.returned(third, Mono(0));
        assert_eq!(channel.acknowledgement(), second);
        channel.answered(later, Mono(0));
        assert_eq!(channel.acknowledgement(), later);
    }

    /// A leader rejects a session that is too far ahead of its clock. It must not keep rejecting
    /// the number after the write is abandoned.
    #[test]
    fn an_abandoned_write_is_resent_without_its_session() {
        let mut outbox = Outbox::new(NodeId(1));
        let mut channel = WriteChannel::new(GroupId(1));
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        let waiter = LegId::default();
        let number = channel
            .add(waiter, EntryAction::Apply(write), None, Timestamp(99), DEADLINE)
            .expect("there is room");
        channel.send(Some(NodeId(1)), Incarnation(1), Mono(1), &mut outbox);
        channel.expire(number);
        assert_eq!(channel.pending[0].session, Timestamp::ZERO);
    }

    /// A duplicated forward can be rejected once and still be applied, so the writer must not
    /// receive NOQUORUM.
    #[test]
    fn a_rejection_by_another_node_does_not_prove_that_nothing_was_applied() {
        assert_eq!(error_after_rejection_by(NodeId(2)), ErrorKind::Unknown);
        assert_eq!(error_after_rejection_by(NodeId(1)), ErrorKind::NoQuorum);
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "miscounted its bytes")]
    fn the_check_finds_miscounted_bytes() {
        let mut channel = WriteChannel::new(GroupId(1));
        channel.pending_bytes += 1;
        channel.check_invariants();
    }
}
