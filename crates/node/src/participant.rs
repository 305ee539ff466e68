//! The part that this worker's leaders take in the sequencer's batches, outside their logs: they
//! supply keys, answer calls, and delay outcomes so that those share an fsync with the next
//! sub-batch.
//!
//! The sequencer learns of a leader when it is elected, one consensus round before it serves. An
//! *early message* is kept, because the whole batch would otherwise wait for a resend.
//!
//! Invariant: a shard has at most one early message of each kind, and only while its replica leads.

use group::{Group, Replicas};
use instruments::impossible;
use maps::{GroupMap, GroupSet, SmallMap};
use proto::ids::{CoreId, GroupId, NodeId};
use proto::peer::Message;
use proto::peer::sequencer::{BatchMessage, HOME};
use proto::time::Mono;
use sequencer::{KeySource, Sequencer};
use std::mem::discriminant;
use storage::state::LazyFree;
use worker::facts::Facts;
use worker::network::Outbox;
use worker::siblings::KeySourceMessage;

/// The groups whose leader here delays an outcome, and the earliest time at which one is due.
#[derive(Debug, Default)]
struct DelayedOutcomes {
    groups: GroupSet,
    due: Option<Mono>,
}

impl DelayedOutcomes {
    fn add(&mut self, id: GroupId, due: Mono) {
        self.groups.insert(id);
        self.due = Some(self.due.map_or(due, |earliest| earliest.min(due)));
    }
}

/// What this worker's leaders keep for the sequencer's batches, outside their logs.
#[derive(Default)]
pub(crate) struct Participant {
    key_source: KeySource,
    delayed_outcomes: DelayedOutcomes,
    /// For each shard, with their senders and in the order of arrival.
    early_messages: SmallMap<GroupId, Vec<(NodeId, BatchMessage)>>,
}

impl Participant {
    #[inline]
    pub(crate) fn has_early_messages(&self) -> bool {
        !self.early_messages.is_empty()
    }

    /// Keeps a message in place of an earlier one of its kind.
    pub(crate) fn keep_early(&mut self, id: GroupId, from: NodeId, message: BatchMessage) {
        let kept = self.early_messages.entry(id).or_default();
        kept.retain(|(_, earlier)| discriminant(earlier) != discriminant(&message));
        kept.push((from, message));
    }

    /// Takes the messages of the leaders that now serve, and drops those of former leaders.
    pub(crate) fn take_early(&mut self, groups: &GroupMap<Group>) -> Vec<(NodeId, GroupId, BatchMessage)> {
        let mut due = Vec::new();
        self.early_messages.retain(|&id, kept| {
            let Some(view) = groups.get(&id).map(Group::view) else { return false };
            if view.serves {
                due.extend(kept.drain(..).map(|(from, message)| (from, id, message)));
            }
            view.leads && !view.serves
        });
        due
    }

    /// Handles a message between the sequencer and another worker.
    pub(crate) fn key_source_message(
        &mut self,
        sequencer: &mut Sequencer,
        from: CoreId,
        message: KeySourceMessage,
    ) {
        match message {
            KeySourceMessage::Wanted { group, since } => self.key_source.want_shard(from, group, since),
            KeySourceMessage::Shared { group, copy } => sequencer.shard_shared(group, copy),
        }
    }

    /// Lets the leaders propose the delayed outcomes that are due.
    pub(crate) fn release_outcomes(&mut self, facts: &Facts, replicas: &mut Replicas) {
        for id in std::mem::take(&mut self.delayed_outcomes).groups {
            match replicas.groups.get(&id).and_then(Group::outcome_due) {
                Some(due) if due > facts.now.mono => self.delayed_outcomes.add(id, due),
                Some(_) => replicas.dirty.insert(id),
                None => {}
            }
        }
    }

    /// Frees unused values, and asks for overdue outcomes. Called once per tick.
    pub(crate) fn tick(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        remains: &mut LazyFree,
        outbox: &mut Outbox,
    ) {
        let tick = facts.config.tick;
        self.key_source.unpin_unused(facts.now.mono, remains);
        let Some((_, home_leader)) = facts.routing.group_leader(HOME) else { return };
        // The replies show the leader that the sequencer still works, so they must stay frequent.
        let timeout = outbox.round_trips().minimum(home_leader).min(4 * tick);
        for message in
            replicas.groups.values_mut().filter_map(|group| group.overdue_outcome(facts.now.mono, timeout))
        {
            outbox.send(home_leader, Message::Batch { group: HOME, message });
        }
    }

    /// Handles a message for a serving leader that adds nothing to its log.
    pub(crate) fn serve(
        &mut self,
        facts: &Facts,
        replicas: &mut Replicas,
        outbox: &mut Outbox,
        from: NodeId,
        id: GroupId,
        message: BatchMessage,
    ) {
        let Some(group) = replicas.groups.get_mut(&id) else { return impossible() };
        match message {
            BatchMessage::Running(batch) => {
                return group.batch_is_running(batch, facts.now.mono, outbox.excused());
            }
            BatchMessage::CommitIndexWanted => {
                group.replica().broadcast_commit();
                return replicas.dirty.insert(id);
            }
            BatchMessage::CallsWanted(_) => {
                group.end_outcome_delay(facts.now.mono);
                replicas.dirty.insert(id);
            }
            _ => {}
        }
        let Some(shard) = group.shard() else { return };
        if let Some(message) =
            self.key_source.receive(from, id, shard, message, &facts.config, facts.now.mono)
        {
            outbox.send(from, Message::Batch { group: HOME, message });
        }
    }

    /// Lets the leaders propose all delayed outcomes.
    pub(crate) fn end_outcome_delays(&mut self, facts: &Facts, replicas: &mut Replicas) {
        for id in std::mem::take(&mut self.delayed_outcomes).groups {
            if let Some(group) = replicas.groups.get_mut(&id) {
                group.end_outcome_delay(facts.now.mono);
            }
            replicas.dirty.insert(id);
        }
    }

    /// Lets a leader propose the outcome that it has received, now or when that is due.
    pub(crate) fn schedule_outcome(&mut self, facts: &Facts, replicas: &mut Replicas, id: GroupId) {
        let Some(group) = replicas.groups.get(&id) else { return };
        match group.outcome_due() {
            Some(due) if due > facts.now.mono && !group.has_waiters() => self.delayed_outcomes.add(id, due),
            _ => replicas.dirty.insert(id),
        }
    }

    /// When the first delayed outcome is due.
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.delayed_outcomes.due
    }

    /// Answers the requests for which the replicas have now applied enough.
    #[inline]
    pub(crate) fn answer_waiting(&mut self, facts: &Facts, replicas: &Replicas, outbox: &mut Outbox) {
        self.key_source.advance(&replicas.groups, &facts.config, outbox);
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self) {
        self.key_source.check_invariants();
    }
}
