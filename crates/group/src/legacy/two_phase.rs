//! The leader's role in the cross-shard transactions of protocol versions below 13. It finishes
//! those in stored data. No node starts one: `batch` is the successor.
//!
//! Between the entry that prepares a part and the entry with its outcome, the leader proposes
//! nothing else. Writes wait in order, and so do linearizable reads. If the outcome does not
//! arrive, the leader asks the deciding shard. That shard's leader ensures that every participant
//! has the outcome, and then lets its shard forget it.
//!
//! The state machine applies the entries.

use crate::leader::proposal::Proposal;
use crate::{Group, GroupContext};
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::legacy::two_phase::{TransactionId, TwoPhaseStep};
use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::Dots;
use proto::peer::Message;
use proto::request::outcome::Outcome;
use proto::time::Mono;
use shard::Fate;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// After this long without the outcome a participant asks for it.
const OUTCOME_TIMEOUT: Duration = Duration::from_millis(300);
/// The interval at which the outcome is resent to participants.
const TOLD_AGAIN: Duration = Duration::from_secs(1);
/// The maximum number of outcomes resent at a time.
const TOLD_TOGETHER: usize = 256;

/// What a leader remembers of transactions across shards, until its leadership ends.
#[derive(Debug, Default)]
pub(crate) struct TwoPhaseLeader {
    /// Outcomes that go into the log next, before everything that waits.
    outcomes: BTreeMap<TransactionId, Option<Timestamp>>,
    /// The newest entry that prepares a part. Whether it succeeded is unknown until it is applied.
    preparing: LogIndex,
    /// The part that waits, and since when.
    waits: Option<(TransactionId, Mono)>,
    /// The participants that have the outcome.
    finished: BTreeMap<TransactionId, BTreeSet<GroupId>>,
    /// What the shard is about to forget.
    forgets: BTreeSet<TransactionId>,
    told_at: Mono,
}

impl Proposal {
    /// Whether it prepares a part. Nothing may follow it before it is applied.
    pub(crate) fn is_legacy_prepare(&self) -> bool {
        matches!(self, Proposal::Write { forward, .. } if matches!(forward.action, EntryAction::LegacyPrepare(_)))
    }
}

impl Group {
    /// Whether its shard remembers any such transaction.
    pub fn has_legacy_transactions(&self) -> bool {
        self.machine.as_shard().is_some_and(|shard| !shard.two_phase().is_empty())
    }

    /// Whether a part is prepared, proposed or queued. A batch that waited for it could deadlock.
    pub(crate) fn has_legacy_part(&mut self) -> bool {
        self.awaits_legacy_outcome() || self.leader_state.has_queued_legacy_prepare()
    }

    /// Whether nothing but an outcome may be proposed.
    pub(crate) fn awaits_legacy_outcome(&self) -> bool {
        let is_prepared = || self.machine.as_shard().is_some_and(|shard| shard.two_phase().locks_shard());
        self.leader_state.two_phase.preparing > self.applied.0 || is_prepared()
    }

    /// An entry that prepares a part has just been proposed.
    pub(crate) fn legacy_prepare_proposed(&mut self) {
        self.leader_state.two_phase.preparing = self.view().last;
    }

    /// Proposes outcomes, and what the shard may forget.
    pub(crate) fn propose_legacy_outcomes(&mut self, ctx: &mut GroupContext<'_>) {
        while let Some((id, committed)) = self.leader_state.two_phase.outcomes.pop_first() {
            let earliest = if ctx.facts.planted().is(Planted::TimestampPerShard) { None } else { committed };
            let proposed = ctx.clock.next(ctx.facts.now.wall_ms).max(earliest.unwrap_or_default());
            if !self.replica.propose([encoded(&LogEntry::LegacyDecided { proposed, id, committed })]) {
                self.leader_state.two_phase.outcomes.insert(id, committed);
                return;
            }
        }
    }

    /// Reports that a participant has applied an outcome, to the shard that has decided it and to
    /// the coordinator.
    pub(crate) fn report_legacy_outcome(
        &mut self,
        id: TransactionId,
        outcome: Option<Outcome>,
        dots: Dots,
        ctx: &mut GroupContext<'_>,
    ) {
        let participant = self.id;
        if id.decider == participant {
            return;
        }
        if self.led.is_some() {
            self.results.steps.push((id.decider, TwoPhaseStep::Finished { id, participant }));
        }
        if self.led.is_some() || id.coordinator.node() == ctx.outbox.me() {
            let step = TwoPhaseStep::Answered { id, participant, outcome, dots };
            ctx.outbox.answer(id.coordinator, Message::TwoPhase { group: id.decider, step });
        }
    }

    /// Takes a step that has come to this leader. Returns the reply, for the leader of a
    /// participant.
    pub fn two_phase_step(&mut self, from: NodeId, step: TwoPhaseStep) -> Option<(NodeId, Message)> {
        let leader = &mut self.leader_state.two_phase;
        match step {
            TwoPhaseStep::Decided { id, committed } => {
                leader.outcomes.insert(id, committed);
            }
            TwoPhaseStep::Finished { id, participant } => {
                leader.finished.entry(id).or_default().insert(participant);
            }
            TwoPhaseStep::OutcomeWanted { id, participant } => {
                let shard = self.machine.as_shard()?;
                let committed = match shard.two_phase().fate(&id) {
                    Fate::Committed(at) => Some(at),
                    Fate::Refused => None,
                    // It would be rejected.
                    Fate::Open if shard.last() > id.latest => None,
                    Fate::Open if shard.arbitration().planted().is(Planted::AbortNotLogged) => None,
                    Fate::Open => {
                        leader.outcomes.entry(id).or_insert(None);
                        return None; // the participant asks again
                    }
                };
                let step = TwoPhaseStep::Decided { id, committed };
                return Some((from, Message::TwoPhase { group: participant, step }));
            }
            TwoPhaseStep::Answered { .. } => {}
        }
        None
    }

    /// Looks for transactions that are not at their end. Called once per tick.
    pub fn check_legacy_transactions(&mut self, now: Mono, ctx: &mut GroupContext<'_>) {
        let Some(shard) = self.machine.as_shard().filter(|shard| !shard.two_phase().is_empty()) else {
            return;
        };
        let leader = &mut self.leader_state.two_phase;
        leader.waits = shard.two_phase().prepared().map(|part| match leader.waits {
            Some((id, since)) if id == part.id => (id, since),
            _ => (part.id, now),
        });
        if let Some((id, since)) = leader.waits
            && now - since >= OUTCOME_TIMEOUT
        {
            self.results.steps.push((id.decider, TwoPhaseStep::OutcomeWanted { id, participant: self.id }));
        }
        let committed = shard.two_phase().committed();
        leader.finished.retain(|id, _| committed.contains_key(id));
        leader.forgets.retain(|id| committed.contains_key(id));
        let lacks = |leader: &TwoPhaseLeader, id: &TransactionId, participant: &GroupId| {
            !ctx.facts.planted().is(Planted::ForgottenEarly)
                && leader.finished.get(id).is_none_or(|finished| !finished.contains(participant))
        };
        let is_over = |id: &TransactionId, participants: &[GroupId]| {
            !leader.forgets.contains(id)
                && !participants.iter().any(|participant| lacks(leader, id, participant))
        };
        let over = committed.iter().filter(|(id, known)| is_over(id, &known.participants));
        let ids: Vec<TransactionId> = over.map(|(id, _)| *id).collect();
        if now - leader.told_at >= TOLD_AGAIN {
            leader.told_at = now;
            for (id, known) in committed.iter().filter(|(_, known)| ctx.is_old(known.at)).take(TOLD_TOGETHER)
            {
                for participant in known.participants.iter().filter(|one| lacks(leader, id, one)) {
                    let step = TwoPhaseStep::Decided { id: *id, committed: Some(known.at) };
                    self.results.steps.push((*participant, step));
                }
            }
        }
        if ids.is_empty() || !ctx.facts.takes_entries() || !ctx.facts.knows_time() {
            return;
        }
        let proposed = ctx.clock.next(ctx.facts.now.wall_ms);
        if self.replica.propose([encoded(&LogEntry::LegacyFinished { proposed, ids: ids.clone() })]) {
            self.leader_state.two_phase.forgets.extend(ids);
        }
    }
}

impl GroupContext<'_> {
    /// Whether this is so long ago that every participant should have received the outcome.
    fn is_old(&self, at: Timestamp) -> bool {
        self.facts.now.wall_ms.saturating_sub(at.wall_ms()) >= TOLD_AGAIN.as_millis() as u64
    }
}

fn encoded(entry: &LogEntry) -> Bytes {
    Bytes::from(postcard::to_vec(entry).expect("encoding to memory cannot fail"))
}
