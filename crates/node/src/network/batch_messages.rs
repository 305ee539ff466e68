//! Dispatches the messages between the sequencer and the shards' leaders, and runs their timers.

use crate::Core;
use datatypes::grows;
use group::Group;
use group::batch::vote_message;
use maps::GroupSet;
use proto::batch::{BatchId, BatchPart, PartRejection};
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, NodeId};
use proto::peer::Message;
use proto::sequencer::{BatchMessage, HOME};
use proto::time::Mono;
use shard::split::counted_writes;
use worker::batch_stats::BatchStats;
use worker::disk_health::growth_rejection;
use worker::siblings::messages::LendingMessage;

/// The groups whose leader here delays an outcome, and the earliest time at which one is due.
#[derive(Debug, Default)]
pub(crate) struct DelayedOutcomes {
    groups: GroupSet,
    pub(crate) due: Option<Mono>,
}

impl DelayedOutcomes {
    fn add(&mut self, id: GroupId, due: Mono) {
        self.groups.insert(id);
        self.due = Some(self.due.map_or(due, |earliest| earliest.min(due)));
    }
}

impl Core {
    /// Handles a message for the sequencer or for a shard's leader. A node that is not the leader
    /// drops it, and the sender repeats it.
    pub(crate) fn batch_message(&mut self, from: NodeId, id: GroupId, message: BatchMessage) {
        match message {
            BatchMessage::Vote { .. }
            | BatchMessage::Items { .. }
            | BatchMessage::Page { .. }
            | BatchMessage::Answers(_)
            | BatchMessage::Chunk { .. } => return self.sequencer.receive(message, &mut self.batch_stats),
            BatchMessage::Transferring => return self.sequencer_is_busy(),
            _ => {}
        }
        let (now, chunk_bytes) = (self.now.mono, self.config.value_chunk_bytes);
        let Some(group) = self.groups.get_mut(&id).filter(|group| group.view().leads) else { return };
        if !group.view().serves {
            return self.early_messages.keep(id, from, message);
        }
        let at_least =
            |since: Timestamp| group.machine.as_shard().filter(|shard| shard.state.last() >= since);
        let reply = match message {
            BatchMessage::Prepare(part) => return self.part_received(id, part),
            BatchMessage::PrepareAtLimit(mut part) => {
                part.may_pass_memory_limit = true;
                return self.part_received(id, part);
            }
            BatchMessage::Outcome { id: batch, committed } => {
                return self.outcome_received(id, batch, committed);
            }
            BatchMessage::OutcomeWanted { shard, id: batch } if id == HOME => {
                return self.outcome_wanted(from, shard, batch);
            }
            BatchMessage::Running(batch) => {
                return group.batch_is_running(batch, self.now.mono, self.outbox.excused());
            }
            BatchMessage::CommitIndexWanted => {
                group.replica().broadcast_commit();
                return self.dirty.insert(id);
            }
            BatchMessage::CallsWanted(wanted) => {
                group.end_outcome_delay(now);
                self.dirty.insert(id);
                return self.answering.want(id, from, wanted);
            }
            BatchMessage::ItemsWanted { since, keys } => {
                at_least(since).map(|shard| self.lender.supplier(id, chunk_bytes, now).items(shard, keys))
            }
            BatchMessage::PageWanted { since, cursor, all_databases } => at_least(since).and_then(|shard| {
                self.lender.supplier(id, chunk_bytes, now).page(shard, cursor, all_databases)
            }),
            BatchMessage::ChunkWanted(chunk) => Some(self.lender.supplier(id, chunk_bytes, now).chunk(chunk)),
            _ => None,
        };
        if let Some(message) = reply {
            self.outbox.send(from, Message::Batch { group: HOME, message });
        }
    }

    /// Handles the messages for leaders that have begun to serve. Returns whether there were any.
    #[cold]
    pub(crate) fn handle_early_messages(&mut self) -> bool {
        let due = self.early_messages.take_due(&self.groups);
        let has_any = !due.is_empty();
        due.into_iter().for_each(|(from, id, message)| self.batch_message(from, id, message));
        has_any
    }

    fn part_received(&mut self, id: GroupId, part: Box<BatchPart>) {
        // The outcome would bring this shard's log to the sequencer's time.
        if self.disk_health.is_out() || !self.clock.accepts(part.id.time, self.now.wall_ms) {
            return;
        }
        let needs_room = || part.chunk.is_some() || counted_writes(&part).any(grows);
        if growth_rejection(false, &self.disk_health).is_some() && needs_room() {
            let (to, message) = vote_message(id, &part, Err(PartRejection::DiskFull));
            return self.outbox.send(to, message);
        }
        self.with_group(id, |group, ctx| group.part_received(part, ctx));
        self.dirty.insert(id);
        // The delayed outcomes of other shards share the part's frames and fsyncs.
        for id in std::mem::take(&mut self.delayed_outcomes).groups {
            self.groups.get_mut(&id).into_iter().for_each(|group| group.end_outcome_delay(self.now.mono));
            self.dirty.insert(id);
        }
    }

    fn outcome_received(&mut self, id: GroupId, batch: BatchId, committed: Option<Timestamp>) {
        self.with_group(id, |group, ctx| group.outcome_received(batch, committed, ctx));
        let Some(group) = self.groups.get(&id) else { return };
        match group.outcome_due() {
            Some(due) if due > self.now.mono && !group.has_waiters() => self.delayed_outcomes.add(id, due),
            _ => self.dirty.insert(id),
        }
    }

    fn outcome_wanted(&mut self, from: NodeId, shard: GroupId, batch: BatchId) {
        match self.sequencer.is_running(batch) {
            Some(true) => {
                self.outbox.send(from, Message::Batch { group: shard, message: BatchMessage::Running(batch) })
            }
            // The commit is in flight.
            Some(false) => {}
            None => {
                self.with_group(HOME, |home, ctx| home.outcome_wanted(from, shard, batch, ctx));
                self.dirty.insert(HOME);
            }
        }
    }

    /// Handles a message between the sequencer and another worker.
    pub(crate) fn lending_message(&mut self, from: CoreId, message: LendingMessage) {
        match message {
            LendingMessage::Wanted { group, since } => self.lender.want(from, group, since),
            LendingMessage::Lent { group, image } => self.sequencer.image_lent(group, image),
        }
    }

    /// Lets the leaders propose the delayed outcomes that are due.
    pub(crate) fn release_outcomes(&mut self) {
        for id in std::mem::take(&mut self.delayed_outcomes).groups {
            match self.groups.get(&id).and_then(Group::outcome_due) {
                Some(due) if due > self.now.mono => self.delayed_outcomes.add(id, due),
                Some(_) => self.dirty.insert(id),
                None => {}
            }
        }
    }

    /// This worker's counts.
    pub(crate) fn batch_stats(&self) -> BatchStats {
        BatchStats {
            returns: self.coordinator.returns.counts(),
            held: self.coordinator.held_requests() as u64,
            ..self.sequencer.with_sizes(self.batch_stats)
        }
    }

    /// Runs the sequencer's timers, and asks for overdue outcomes. Called once per tick.
    pub(crate) fn tick_batches(&mut self) {
        let tick = self.config.tick;
        self.lender.unpin_unused(self.now.mono, &mut self.remains);
        self.with_sequencer(|sequencer, ctx| sequencer.tick(tick, ctx));
        let Some((_, home_leader)) = self.routing.group_leader(HOME) else { return };
        // The replies show the leader that the sequencer still works, so they must stay frequent.
        let timeout = self.outbox.round_trips().minimum(home_leader).min(4 * tick);
        for message in
            self.groups.values_mut().filter_map(|group| group.overdue_outcome(self.now.mono, timeout))
        {
            self.outbox.send(home_leader, Message::Batch { group: HOME, message });
        }
    }
}
