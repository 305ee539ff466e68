//! A leader's volatile state, which ends with its leadership: queued proposals, the accepted
//! position of each coordinator's write channel, and reads.
//!
//! Invariant: accepted writes are proposed in the order of acceptance, or returned to their
//! coordinator.

use crate::execution::ProposedScripts;
use crate::leader::admission::Admission;
use crate::leader::channel_order::{Acceptance, AcceptedWrites};
use crate::leader::deferred::Deferred;
use crate::leader::proposal::{Proposal, push_entry, weight};
use crate::leader::tentative_window::TentativeWindow;
use crate::legacy::two_phase::TwoPhaseLeader;
use crate::limits::MAX_QUEUED_EVICTIONS;
use crate::membership::Leaving;
use crate::read_leases::Grants;
use crate::reads::leader_reads::Reads;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation, ReplicaId, Term};
use proto::limits::{MAX_COMPOUND_BYTES, MAX_UNCOMMITTED_BYTES_PER_GROUP};
use proto::log::batch::{BatchId, SubBatch};
use proto::log::compound_entry::CompoundBuilder;
use proto::log::tentative::{Dot, Dots, Operation, Origin, Watermark};
use proto::peer::eviction::Victims;
use proto::peer::quota::Quota;
use proto::peer::{ForwardedWrite, RejectedRequest};
use proto::time::Mono;
use proto::wire::SharedOperation;
use shard::Rebuild;
use shard::arbitration::Verdict;
use smallvec::SmallVec;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use worker::limits::MAX_WRITE_CHANNEL_WINDOW;
use worker::outcomes::GrowthRejection;
use worker::time::{Deadline, Excused, Step};

/// The maximum size of the entries proposed in one batch.
const BATCH_BYTES: usize = 4 * 1024 * 1024;

/// Proposals that are ready for the log.
#[derive(Debug, Default)]
pub(crate) struct EncodedBatch {
    /// The data of each Raft entry.
    pub(crate) entries: SmallVec<Bytes, 2>,
    /// Whether the last one is the part of a transaction without a sequencer.
    pub(crate) ends_in_legacy_prepare: bool,
}

/// The progress of the newest `Expire`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Expiring {
    #[default]
    Not,
    Waits,
    Proposed(Timestamp),
}

/// The volatile state of a leader.
#[derive(Debug, Default)]
pub struct LeaderState {
    proposals: VecDeque<Proposal>,
    deferred: Deferred,
    /// The size of both.
    proposal_bytes: usize,
    /// The batch and the attempt of the one sub-batch in the queue.
    queued_sub_batch: Option<(BatchId, u32)>,
    /// False if no queued proposal is the part of a transaction without a sequencer.
    may_have_legacy_prepare: bool,
    queued_evictions: usize,
    accepted: AcceptedWrites,
    /// For each origin the newest tentative write that waits, or was proposed in this leadership.
    submitted: Dots,
    window: TentativeWindow,
    /// The newest timestamp that was proposed in this leadership.
    proposed: Timestamp,
    /// The newest `Expire`, until it is applied.
    expiring: Expiring,
    /// Since when this shard's last entry has been older than the newest time of any session or
    /// shard.
    behind_since: Option<Mono>,
    poison_noted: bool,

    /// The time of the quota that this leadership has last proposed to replace.
    replaced_quota: Option<Timestamp>,
    /// The protocol version whose rules it has proposed.
    proposed_rules: u8,
    /// The newest rebuild of each replica that was proposed in this leadership.
    rebuilds: SmallMap<ReplicaId, Rebuild>,
    /// The origins whose closing was proposed in this leadership.
    closed: BTreeSet<Origin>,
    /// The listings that were proposed to end in this leadership.
    left: BTreeSet<(Origin, Timestamp)>,
    /// Removed replicas that have asked for permission to be deleted.
    pub(crate) leaving: Leaving,
    /// The term in which this leader last began to change voters. Only a planted bug uses it.
    pub(crate) began_change: Option<Term>,
    /// The excused time at the first write since the queue was last empty. All later writes share
    /// its allowance, so that a queue that never empties still sheds load.
    allowance_from: Option<Excused>,
    pub(crate) scripts: ProposedScripts,
    /// Cross-shard transactions without a sequencer.
    pub(crate) two_phase: TwoPhaseLeader,
    /// Linearizable reads.
    pub(crate) reads: Reads,
    /// The read leases of followers.
    pub(crate) grants: Grants,
}

impl LeaderState {
    /// Resets the state when a leadership begins or ends.
    pub(crate) fn begin_leadership(&mut self) {
        self.accepted = AcceptedWrites::default();
        self.submitted = Dots::NONE;
        self.window = TentativeWindow::default();
        self.proposed = Timestamp::ZERO;
        self.behind_since = None;
        self.expiring = Expiring::Not;
        self.poison_noted = false;

        self.replaced_quota = None;
        self.proposed_rules = 0;
        self.rebuilds.clear();
        self.closed.clear();
        self.left.clear();
        self.leaving.clear();
        self.grants = Grants::default();
        self.two_phase = TwoPhaseLeader::default();
    }

    /// Records that the replica is poisoned. Returns `true` the first time.
    pub(crate) fn note_poison(&mut self) -> bool {
        !std::mem::replace(&mut self.poison_noted, true)
    }

    /// Whether a proposal waits.
    pub(crate) fn proposals_wait(&self) -> bool {
        !self.proposals.is_empty()
    }

    /// Accepts a coordinator's write if it is next in sequence. The write channel is applied up to
    /// `mark`. A write that is rejected for lack of space consumes its sequence number in the log
    /// like any other.
    pub fn accept(
        &mut self,
        forward: ForwardedWrite,
        refused: Option<GrowthRejection>,
        mark: u64,
        now: Mono,
        excused: Excused,
    ) -> Acceptance {
        let is_full = self.proposals.len() >= 4 * MAX_WRITE_CHANNEL_WINDOW
            || self.proposal_bytes >= MAX_UNCOMMITTED_BYTES_PER_GROUP;
        if let Err(response) = self.accepted.take(&forward.position, mark, is_full) {
            return response;
        }
        let at = now + Duration::from_millis(forward.deadline_ms.into());
        let deadline = Deadline::excusing(Duration::ZERO, at, excused)
            .with_allowance_from(*self.allowance_from.get_or_insert(excused));
        let proposal = Proposal::Write { forward, deadline, refused };
        self.may_have_legacy_prepare |= proposal.is_legacy_prepare();
        self.push(proposal);
        Acceptance::Accepted
    }

    /// Whether the part of a transaction without a sequencer is queued.
    pub(crate) fn has_queued_legacy_prepare(&mut self) -> bool {
        self.may_have_legacy_prepare =
            self.may_have_legacy_prepare && self.proposals.iter().any(Proposal::is_legacy_prepare);
        self.may_have_legacy_prepare
    }

    /// Whether a tentative write may be proposed next, given a state with these `marks`: the queue
    /// has space, and every write that must precede it is resolved or proposed. This keeps each
    /// origin's writes in order, and after the writes of other origins that it held.
    pub fn takes_tentative(&self, operation: &Operation, marks: &Dots) -> bool {
        let dot = operation.dot;
        let newest = |origin: Origin| self.newest_tentative(origin, marks);
        let is_next = operation.predecessor == newest(dot.origin) && dot.number > operation.predecessor;
        let follows = operation.held.iter().all(|held| newest(held.origin) >= held.number);
        is_next && follows && self.window.has_room() && self.proposal_bytes < MAX_UNCOMMITTED_BYTES_PER_GROUP
    }

    /// Queues a tentative write if it may be next. Otherwise a custodian proposes it again.
    pub fn accept_tentative(&mut self, operation: SharedOperation, marks: &Dots) {
        if !self.takes_tentative(&operation, marks) {
            return reached(Mark::SubmittedOutOfOrder);
        }
        self.submitted.add(operation.dot);
        self.window.queued();

        self.push(Proposal::Tentative(operation));
    }

    /// The newest write of an origin that is resolved, for a state with these `marks`, or proposed.
    pub fn newest_tentative(&self, origin: Origin, marks: &Dots) -> u64 {
        self.submitted.of(origin).max(marks.of(origin))
    }

    /// Whether this tentative write waits for proposal, or was proposed in this leadership.
    pub(crate) fn has_accepted(&self, dot: Dot) -> bool {
        self.submitted.of(dot.origin) >= dot.number
    }

    /// Forgets which tentative writes were proposed, because one came too early. Custodians send
    /// them again.
    pub(crate) fn forget_submitted(&mut self) {
        self.submitted = Dots::NONE;
    }

    /// Handles the verdict on a tentative write.
    pub(crate) fn tentative_applied(&mut self, verdict: Verdict) {
        let is_rejected = matches!(verdict, Verdict::TooEarly | Verdict::LacksCopy);
        self.window.applied(!is_rejected);
        if is_rejected {
            self.forget_submitted();
        }
        if verdict == Verdict::LacksCopy {
            self.window.rejected();
        }
    }

    /// Whether applied tentative writes have made room for waiting ones since the last call.
    pub fn take_tentative_room(&mut self) -> bool {
        self.window.take_opened()
    }

    /// Proposes the promises of some origins, and that of all hints.
    pub fn propose_promises(
        &mut self,
        promises: Vec<(Origin, Timestamp)>,
        hints: Timestamp,
        watermarks: Vec<Watermark>,
    ) {
        self.push(Proposal::Promises { promises, hints, watermarks });
    }

    /// Proposes to evict keys, unless too many evictions are queued.
    pub(crate) fn propose_eviction(&mut self, victims: Victims) {
        if self.queued_evictions < MAX_QUEUED_EVICTIONS {
            self.queued_evictions += 1;
            self.push(Proposal::Evict(victims));
        }
    }

    /// Proposes to record the changes of a scope, unless the queue is long. The caller retries.
    pub(crate) fn propose_recording(&mut self, recording: Proposal) {
        if self.proposals.len() < 4 * MAX_WRITE_CHANNEL_WINDOW
            && self.proposal_bytes < MAX_UNCOMMITTED_BYTES_PER_GROUP
        {
            self.push(recording);
        }
    }

    /// Proposes a new size for the history of changes. Queued writes may wait for its memory.
    pub(crate) fn propose_history_size(&mut self, max_bytes: u64) {
        if !self.proposals.iter().any(|queued| matches!(queued, Proposal::RecordChanges(None, _))) {
            self.push_front(Proposal::RecordChanges(None, max_bytes));
        }
    }

    /// Proposes a quota ahead of the queued writes, unless one is already proposed in place of the
    /// quota of time `since`.
    pub fn propose_quota(&mut self, since: Timestamp, quota: Quota, seed: u64) {
        if self.replaced_quota.replace(since) != Some(since) {
            self.push_front(Proposal::Quota(quota, seed));
        }
    }

    /// Proposes the rules of a protocol version once: ahead of the queued writes, but never ahead
    /// of the shard's first quota.
    pub(crate) fn propose_rules(&mut self, version: u8) {
        if std::mem::replace(&mut self.proposed_rules, version) < version {
            let quota = self.proposals.iter().position(|queued| matches!(queued, Proposal::Quota(..)));
            let quota = quota.and_then(|at| self.proposals.remove(at));
            self.push_front(Proposal::Rules(version));
            if let Some(quota) = quota {
                self.proposal_bytes -= weight(&quota);
                self.push_front(quota);
            }
        }
    }

    /// Proposes the members that may store hints.
    pub fn propose_hint_origins(&mut self, nodes: Vec<proto::ids::NodeId>) {
        self.push(Proposal::HintOrigins(nodes));
    }

    /// Whether a write of a client is queued.
    pub(crate) fn has_client_write(&self) -> bool {
        let is_write = |queued| matches!(queued, &Proposal::Write { .. } | &Proposal::Tentative(_));
        self.queued_sub_batch.is_some() || self.proposals.iter().any(is_write)
    }

    /// Moves the queued evictions ahead of all proposals that can wait.
    pub(crate) fn promote_evictions(&mut self) {
        if self.queued_evictions > 0 {
            self.proposals.make_contiguous().sort_by_key(|queued| match queued {
                Proposal::Stepped(_) | Proposal::Expire(_) => 0,
                Proposal::Evict(_) => 1,
                _ => 2,
            });
        }
    }

    /// Proposes a stage of migration, unless one is queued.
    pub fn propose_migration(&mut self, stage: proto::log::migration::Stage) {
        if !self.proposals.iter().any(|queued| matches!(queued, Proposal::Migration(_))) {
            self.push(Proposal::Migration(stage));
        }
    }

    /// Proposes a change of the cluster metadata.
    pub fn propose_metadata(&mut self, change: Bytes) {
        self.push(Proposal::Metadata(change));
    }

    /// Proposes to admit a rebuilt replica. Returns `false` if this leadership has already proposed
    /// that.
    pub(crate) fn propose_admitted(&mut self, replica: ReplicaId, rebuild: Rebuild, base: u64) -> bool {
        let is_new = self.rebuilds.insert(replica, rebuild) != Some(rebuild);
        if is_new {
            self.push(Proposal::Admitted(replica, rebuild, base));
        }
        is_new
    }

    /// Proposes to close an origin of which no node holds an unresolved write.
    pub fn propose_closed(&mut self, origin: Origin) {
        if self.closed.insert(origin) {
            self.push(Proposal::Closed(origin));
        }
    }

    /// Proposes that an origin leaves the list that it joined at this time.
    pub fn propose_left(&mut self, origin: Origin, since: Timestamp) {
        if self.left.insert((origin, since)) {
            self.push(Proposal::Left(origin, since));
        }
    }

    /// Proposes an empty entry unconditionally. `last` is the timestamp of the shard's last entry.
    pub(crate) fn want_entry(&mut self, last: Timestamp) {
        self.push(Proposal::Empty { at: last.max(self.proposed).next() });
    }

    /// Advances the safe time to `at` for a reader.
    ///
    /// The reader repeats its request until that happens, which may take as long as a WAL fsync. So
    /// the leader proposes an empty entry only if that advances the time beyond the entries in
    /// flight. The entry gets exactly the requested time, so that no other shard has to catch up
    /// with it.
    pub(crate) fn want_time(&mut self, at: Timestamp) {
        if at <= self.proposed {
            return;
        }
        let queued = self.proposals.iter_mut().find_map(|proposal| match proposal {
            Proposal::Empty { at } => Some(at),
            _ => None,
        });
        match queued {
            Some(queued) => *queued = at.max(*queued),
            None => self.push(Proposal::Empty { at }),
        }
    }

    /// Queues an entry that removes `most` expired items, ahead of all other proposals. Only one
    /// such entry is in flight at a time. `last` is the timestamp of the shard's last entry.
    pub(crate) fn expire(&mut self, last: Timestamp, most: u32) {
        if match self.expiring {
            Expiring::Not => true,
            Expiring::Waits => false,
            Expiring::Proposed(at) => at <= last,
        } {
            self.expiring = Expiring::Waits;
            self.push_front(Proposal::Expire(most));
        }
    }

    /// Queues an empty entry if the shard has been behind the `newest` time for an `interval`.
    /// Called once per tick. `last` is the timestamp of the shard's last entry.
    pub(crate) fn keep_up(&mut self, last: Timestamp, newest: Timestamp, now: Mono, interval: Duration) {
        if newest <= last.max(self.proposed) {
            self.behind_since = None;
        } else if now - *self.behind_since.get_or_insert(now) >= interval {
            self.behind_since = None;
            reached(Mark::EmptyEntryAtRest);
            self.want_time(newest);
        }
    }

    /// If the time was set forward since the shard's last entry, the next entry records by how
    /// much. That entry gets the time `at`, so no part of the step is recorded twice.
    pub(crate) fn keep_step(&mut self, step: Step, last: Timestamp, at: Timestamp) {
        let by_ms = step.until(at).ahead_of(last.max(self.proposed));
        if by_ms > 0 && !matches!(self.proposals.front(), Some(Proposal::Stepped(_))) {
            reached(Mark::StepTold);
            let proposal = Proposal::Stepped(by_ms);
            self.proposal_bytes += weight(&proposal);
            self.proposals.push_front(proposal);
        }
    }

    fn push(&mut self, proposal: Proposal) {
        self.proposal_bytes += weight(&proposal);
        self.proposals.push_back(proposal);
    }

    /// Queues a proposal ahead of all others.
    pub(crate) fn push_front(&mut self, proposal: Proposal) {
        self.proposal_bytes += weight(&proposal);
        // A time step must come first, or this entry would count it as elapsed time.
        let place = usize::from(matches!(self.proposals.front(), Some(Proposal::Stepped(_))));
        self.proposals.insert(place, proposal);
    }

    /// Queues a sub-batch, unless it or a later one is queued. It replaces an earlier one,
    /// whose sequencer has moved on or was deposed.
    pub(crate) fn queue_sub_batch(&mut self, sub_batch: Box<SubBatch>, goes_first: bool) {
        if self.queued_sub_batch.is_some_and(|queued| queued >= (sub_batch.id, sub_batch.attempt)) {
            return;
        }
        if let Some((earlier, _)) = self.queued_sub_batch {
            self.drop_sub_batch(earlier);
        }
        self.queued_sub_batch = Some((sub_batch.id, sub_batch.attempt));
        if goes_first {
            self.push_front(Proposal::SubBatch(sub_batch))
        } else {
            self.push(Proposal::SubBatch(sub_batch))
        }
    }

    /// Removes the queued sub-batch of this batch, if there is one.
    pub(crate) fn drop_sub_batch(&mut self, id: BatchId) {
        if self.queued_sub_batch.take_if(|(queued, _)| *queued == id).is_some()
            && let Some(sub_batch) = self.deferred.take_sub_batch().or_else(|| {
                let is_sub_batch = |queued: &Proposal| matches!(queued, Proposal::SubBatch(_));
                self.proposals.remove(self.proposals.iter().position(is_sub_batch)?)
            })
        {
            self.proposal_bytes -= weight(&sub_batch);
        }
    }

    /// Whether a proposal waits beside the queue.
    pub(crate) fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Puts the deferred tentative writes back at the head of the queue.
    pub(crate) fn resume_writes(&mut self) {
        for proposal in self.deferred.take_writes().into_iter().rev() {
            self.proposal_bytes -= weight(&proposal);
            self.push_front(proposal);
        }
    }

    /// Puts the deferred sub-batch at the end of the queue.
    pub(crate) fn resume_sub_batch(&mut self) {
        self.proposals.extend(self.deferred.take_sub_batch());
    }

    /// Moves the queued sub-batch, if there is one, behind all other proposals.
    pub(crate) fn postpone_sub_batch(&mut self) {
        let at = self.proposals.iter().position(|queued| matches!(queued, Proposal::SubBatch(_)));
        let sub_batch = at.and_then(|at| self.proposals.remove(at));
        self.proposals.extend(sub_batch);
    }

    /// Takes the next batch of proposals, and encodes them. `admit` decides about each, and
    /// receives the number of earlier ones in the batch. The batch ends before a proposal that must
    /// wait. Consecutive writes share an entry.
    pub(crate) fn next_batch(
        &mut self,
        now: Mono,
        excused: Excused,
        mut stamp: impl FnMut() -> Timestamp,
        mut admit: impl FnMut(usize, &mut Proposal) -> Admission,
    ) -> EncodedBatch {
        let mut batch = EncodedBatch::default();
        let mut compound = CompoundBuilder::default();
        let mut count = 0;
        let mut bytes = 0;
        while !batch.ends_in_legacy_prepare
            && let Some(next) = self.proposals.front_mut()
        {
            let queued_bytes = weight(next);
            if bytes + queued_bytes > BATCH_BYTES && count > 0 {
                break;
            }
            let is_void = matches!(next, Proposal::Write { deadline, refused, .. } if refused.is_some() || now >= deadline.due(excused));
            let admission = match next {
                _ if is_void => Admission::Propose,
                Proposal::Tentative(operation) if self.deferred.precede(operation) => Admission::Defer,
                _ => admit(count, next),
            };
            let is_discarded = matches!(admission, Admission::Discard);
            let mut entry_bytes = queued_bytes;
            match (admission, &mut *next) {
                (Admission::Wait, _) => break,
                (Admission::Defer, _) => {
                    reached(Mark::ProposalDeferred);
                    if let Some(next) = self.proposals.pop_front() {
                        self.deferred.add(next);
                    }
                    continue;
                }
                (Admission::Replace(action), Proposal::Write { forward, .. }) => {
                    entry_bytes = action.weight_bytes();
                    forward.action = *action;
                }
                (Admission::OutOfMemory, Proposal::Write { refused, .. }) => {
                    reached(Mark::WriteRefusedForMemory);
                    *refused = Some(GrowthRejection::ForMemory);
                }
                (Admission::Discard, Proposal::Tentative(_)) => self.window.discarded(),
                (_, Proposal::SubBatch(_)) => self.queued_sub_batch = None,
                (_, Proposal::Evict(_)) => self.queued_evictions -= 1,
                _ => {}
            }
            if !is_discarded {
                let proposed = if let Proposal::Empty { at } = next { *at } else { stamp() };
                self.proposed = self.proposed.max(proposed);
                if matches!(next, Proposal::Expire(_)) {
                    self.expiring = Expiring::Proposed(proposed);
                }
                let shares = next.may_share_entry();
                if !(compound.is_empty() || shares && compound.has_room(entry_bytes)) {
                    batch.entries.push(compound.finish());
                }
                let queue_bytes = if shares { self.proposal_bytes.min(MAX_COMPOUND_BYTES) } else { 0 };
                push_entry(next, proposed, is_void, &mut compound, queue_bytes.max(entry_bytes));
                if !shares {
                    batch.entries.push(compound.finish());
                }
                count += 1;
                bytes += queued_bytes;
                batch.ends_in_legacy_prepare = next.is_legacy_prepare();
            }
            let unlocks = matches!(next, Proposal::BatchOutcome { .. } | Proposal::BatchCommit(_));
            self.proposal_bytes -= queued_bytes;
            self.proposals.pop_front();
            if unlocks {
                self.resume_writes();
            }
        }
        if !compound.is_empty() {
            batch.entries.push(compound.finish());
        }
        if self.proposals.is_empty() {
            self.allowance_from = None;
        }
        batch
    }

    /// Ends a leadership. Returns every write that was not proposed and every read, to be sent back
    /// to their coordinators.
    pub(crate) fn give_up(&mut self) -> Vec<(CoordinatorId, Incarnation, RejectedRequest)> {
        let mut back = Vec::new();
        for proposal in self.proposals.drain(..) {
            if let Proposal::Write { forward, .. } = proposal {
                let position = forward.position;
                back.push((
                    position.coordinator,
                    position.incarnation,
                    RejectedRequest::Write(position.number),
                ));
            }
        }
        self.proposal_bytes = 0;
        self.queued_sub_batch = None;
        self.queued_evictions = 0;
        self.deferred = Deferred::default();
        self.allowance_from = None;
        if !back.is_empty() {
            reached(Mark::WorkSentBack);
        }
        back.extend(
            self.reads
                .give_up()
                .into_iter()
                .map(|read| (read.coordinator, read.incarnation, RejectedRequest::Read(read.id))),
        );
        back
    }
}

#[cfg(debug_assertions)]
impl LeaderState {
    pub(crate) fn check_invariants(&self) {
        let mut bytes = 0;
        let mut evictions = 0;
        let mut sub_batch = None;
        let mut has_expire = false;
        let mut order = AcceptedWrites::default();
        for (at, proposal) in self.proposals.iter().chain(self.deferred.iter()).enumerate() {
            bytes += weight(proposal);
            match proposal {
                Proposal::Write { forward, .. } => self.accepted.check_queued(&forward.position, &mut order),
                Proposal::SubBatch(queued) => {
                    assert!(
                        sub_batch.replace((queued.id, queued.attempt)).is_none(),
                        "two sub-batches are queued"
                    );
                }
                Proposal::Stepped(_) => assert!(at == 0, "an entry would count a time step as elapsed time"),
                Proposal::Evict(_) => evictions += 1,
                Proposal::Expire(_) => has_expire = true,
                _ => {}
            }
        }
        assert_eq!(self.proposal_bytes, bytes, "a leader has miscounted its queued bytes");
        assert_eq!(self.queued_evictions, evictions, "a leader has miscounted its queued evictions");
        assert!(evictions <= MAX_QUEUED_EVICTIONS, "too many evictions are queued");
        assert!(self.queued_sub_batch == sub_batch, "a leader's record of its queued sub-batch is wrong");
        assert!(
            matches!(self.expiring, Expiring::Waits) == has_expire,
            "a leader has lost track of an Expire"
        );
        self.reads.check_invariants();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::limits::MAX_COMPOUND_ENTRIES;
    use proto::log::entry::{ChannelPosition, EntryAction, LogEntry};
    use proto::ops::{StringWrite, Write};

    fn forward(number: u64, previous: u64) -> ForwardedWrite {
        let position = ChannelPosition {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            number,
            previous,
            acknowledged: 0,
        };
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        ForwardedWrite {
            users_revision: 0,
            series: Default::default(),
            position,
            deadline_ms: 10,
            session: Timestamp::ZERO,
            client: None,
            action: EntryAction::Apply(write),
        }
    }

    fn accept(leader_state: &mut LeaderState, forward: ForwardedWrite) -> Acceptance {
        leader_state.accept(forward, None, 0, Mono(0), Excused::default())
    }

    fn propose(leader_state: &mut LeaderState, now: Mono, stamp: impl FnMut() -> Timestamp) -> EncodedBatch {
        leader_state.next_batch(now, Excused::default(), stamp, |_, _| Admission::Propose)
    }

    #[test]
    fn writes_of_a_coordinator_are_accepted_only_in_order() {
        let mut leader_state = LeaderState::default();
        assert_eq!(accept(&mut leader_state, forward(2, 1)), Acceptance::Gap { after: 0 });
        assert_eq!(accept(&mut leader_state, forward(1, 0)), Acceptance::Accepted);
        assert_eq!(accept(&mut leader_state, forward(2, 1)), Acceptance::Accepted);
        let entries = propose(&mut leader_state, Mono(0), || Timestamp(1)).entries;
        assert_eq!(proto::log::compound_entry::entries(&entries[0]).count(), 2);
        assert_eq!(
            accept(&mut leader_state, forward(2, 1)),
            Acceptance::Accepted,
            "a duplicate is not proposed again"
        );
        assert!(!leader_state.proposals_wait());
    }

    #[test]
    fn write_of_an_earlier_incarnation_causes_no_duplicate() {
        let mut leader_state = LeaderState::default();
        let delayed = forward(1, 0);
        let mut newer = forward(1, 0);
        newer.position.incarnation = Incarnation(2);
        assert_eq!(accept(&mut leader_state, newer.clone()), Acceptance::Accepted);
        assert_eq!(accept(&mut leader_state, delayed), Acceptance::Stale);
        assert_eq!(accept(&mut leader_state, newer), Acceptance::Accepted);
        let entries = propose(&mut leader_state, Mono(0), || Timestamp(1)).entries;
        let writes = entries.iter().flat_map(proto::log::compound_entry::entries);
        assert_eq!(writes.count(), 1, "the duplicate is not proposed again");
    }

    #[test]
    fn repeated_time_requests_produce_one_empty_entry() {
        let mut leader_state = LeaderState::default();
        leader_state.want_time(Timestamp(5));
        leader_state.want_time(Timestamp(7));
        let entries = propose(&mut leader_state, Mono(0), || panic!("no new time")).entries;
        assert_eq!(entries.len(), 1);
        let entry: LogEntry = postcard::from_bytes(&entries[0]).unwrap();
        assert_eq!(entry, LogEntry::Empty { proposed: Timestamp(7) });
        leader_state.want_time(Timestamp(7));
        assert!(!leader_state.proposals_wait());
        leader_state.want_time(Timestamp(8));
        assert!(leader_state.proposals_wait());
    }

    #[test]
    fn time_step_is_logged_once_and_only_after_the_time_has_moved() {
        let before = Timestamp::from_wall_ms(1_000);
        let after = Timestamp::from_wall_ms(9_000);
        let mut leader_state = LeaderState::default();
        let mut entries_at = |at: Timestamp| -> Vec<LogEntry> {
            leader_state.keep_step(Step { from_ms: 1_000, to_ms: 9_000 }, before, at);
            let batch = propose(&mut leader_state, Mono(0), || at);
            batch.entries.iter().map(|entry| postcard::from_bytes(entry).unwrap()).collect()
        };
        assert_eq!(entries_at(before), []);
        assert_eq!(entries_at(after), [LogEntry::Stepped { proposed: after, by_ms: 8_000 }]);
        assert_eq!(entries_at(after), []);
    }

    #[test]
    fn idle_shard_catches_up_once_after_the_interval() {
        let mut leader_state = LeaderState::default();
        let interval = Duration::from_nanos(100);
        leader_state.keep_up(Timestamp(5), Timestamp(5), Mono(0), interval);
        leader_state.keep_up(Timestamp(5), Timestamp(6), Mono(10), interval);
        leader_state.keep_up(Timestamp(5), Timestamp(8), Mono(109), interval);
        assert!(!leader_state.proposals_wait());
        leader_state.keep_up(Timestamp(5), Timestamp(9), Mono(110), interval);
        let entries = propose(&mut leader_state, Mono(0), || panic!("no new time")).entries;
        assert_eq!(entries.len(), 1);
        for now in [111, 300, 900] {
            leader_state.keep_up(Timestamp(5), Timestamp(9), Mono(now), interval);
            assert!(!leader_state.proposals_wait(), "the proposed entry already covers this time");
        }
    }

    #[test]
    fn one_expire_entry_is_in_flight_and_goes_first() {
        let mut leader_state = LeaderState::default();
        accept(&mut leader_state, forward(1, 0));
        leader_state.expire(Timestamp(5), 7);
        leader_state.expire(Timestamp(5), 7);
        let entries = propose(&mut leader_state, Mono(0), || Timestamp(9)).entries;
        let first: LogEntry = postcard::from_bytes(&entries[0]).unwrap();
        assert_eq!((entries.len(), first), (2, LogEntry::Expire { proposed: Timestamp(9), most: 7 }));
        leader_state.expire(Timestamp(8), 7);
        assert!(!leader_state.proposals_wait());
        leader_state.expire(Timestamp(9), 7);
        assert!(leader_state.proposals_wait());
    }

    #[test]
    fn a_write_past_its_deadline_is_proposed_as_nothing() {
        let mut leader_state = LeaderState::default();
        accept(&mut leader_state, forward(1, 0));
        let entries = propose(&mut leader_state, Mono(11_000_000), || Timestamp(1)).entries;
        let entry: LogEntry = postcard::from_bytes(&entries[0]).unwrap();
        std::assert_matches!(entry, LogEntry::Write { action: EntryAction::Nothing, .. });
    }

    #[test]
    fn a_rejected_write_is_proposed_as_its_rejection() {
        let mut leader_state = LeaderState::default();
        leader_state.accept(forward(1, 0), Some(GrowthRejection::ForMemory), 0, Mono(0), Excused::default());
        let batch = propose(&mut leader_state, Mono(0), || Timestamp(1));
        let entry: LogEntry = postcard::from_bytes(&batch.entries[0]).unwrap();
        std::assert_matches!(entry, LogEntry::Write { action: EntryAction::RejectOutOfMemory, .. });
    }

    #[test]
    fn writes_share_entries_up_to_another_proposal_or_the_limit_of_a_compound_entry() {
        let mut leader_state = LeaderState::default();
        for number in 1..=MAX_COMPOUND_ENTRIES as u64 + 5 {
            accept(&mut leader_state, forward(number, number - 1));
            if number == 3 {
                leader_state.want_time(Timestamp(5));
            }
        }
        let batch = propose(&mut leader_state, Mono(0), || Timestamp(1));
        let sizes: Vec<_> =
            batch.entries.iter().map(|data| proto::log::compound_entry::entries(data).count()).collect();
        assert_eq!(sizes, [3, 1, MAX_COMPOUND_ENTRIES, 2]);
    }

    #[test]
    fn a_lost_leadership_does_not_use_up_the_allowance_of_the_next() {
        let mut leader_state = LeaderState::default();
        let mut excused = Excused::default();
        let minute = Duration::from_secs(60);
        let second = Duration::from_secs(1);
        accept(&mut leader_state, forward(1, 0));
        leader_state.give_up();
        leader_state.begin_leadership();
        excused += minute;
        leader_state.accept(forward(1, 0), None, 0, Mono(0) + minute, excused);
        excused += second;
        let now = Mono(0) + minute + second;
        let batch = leader_state.next_batch(now, excused, || Timestamp(1), |_, _| Admission::Propose);
        let entry: LogEntry = postcard::from_bytes(&batch.entries[0]).unwrap();
        std::assert_matches!(entry, LogEntry::Write { action: EntryAction::Apply(_), .. });
    }

    #[test]
    fn queued_writes_are_returned_when_leadership_is_lost() {
        let mut leader_state = LeaderState::default();
        accept(&mut leader_state, forward(1, 0));
        assert_eq!(
            leader_state.give_up(),
            vec![(CoordinatorId(1), Incarnation(1), RejectedRequest::Write(1))]
        );
    }
}
