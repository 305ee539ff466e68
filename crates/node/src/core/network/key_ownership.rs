//! Checks that the keys in a peer's request belong to the shard that it addresses.
//!
//! A node that routes by its copy of the shard map never sends a request to the wrong group. But a
//! shard's state is an array of its own slots, and an access outside it would stop the node. So the
//! core rejects such a request from a faulty or hostile peer, without a reply.
//!
//! Log entries are not checked: the shard's leader has already checked their keys.

use crate::core::Core;
use crate::state_machine::StateMachine;
use crate::state_machine::arbitration;
use crate::state_machine::batch::locks::keys_of_step;
use crate::state_machine::query;
use bytes::Bytes;
use proto::ids::GroupId;
use proto::log_entry::EntryAction;
use proto::ops::{Read, Step, StringRead, Transaction, Write};
use proto::peer::Message;
use proto::sequencer::{BatchMessage, CrossShardRequest};
use proto::slots::slot_of;

impl Core {
    /// Whether all keys in a message belong to the shard of its group. A message without keys
    /// passes, and so does one for a group that has no replica here.
    pub(in crate::core) fn owns_keys(&self, message: &Message) -> bool {
        match message {
            Message::ForwardRead { group, read: Read::String(StringRead::Get { key }), .. } => {
                self.holds(*group, &[key])
            }
            Message::ForwardRead { group, read, .. } => {
                self.holds(*group, &query::keys_of(read).unwrap_or_default())
            }
            Message::ForwardWrite { group, forward } => match &forward.action {
                EntryAction::Apply(write) => self.takes(*group, [write]),
                EntryAction::Read(read) => EntryAction::decode_read(read)
                    .is_some_and(|read| self.holds(*group, &query::keys_of(&read).unwrap_or_default())),
                EntryAction::Together(transaction) => self.takes_all(*group, transaction),
                EntryAction::Prepare(part) => self.takes_all(*group, &part.transaction),
                EntryAction::Commit(part) => self.takes_all(*group, &part.transaction),
                EntryAction::Sequence { request, .. } => self.is_split_by_shard(request),
                // A script's keys are checked when it runs.
                EntryAction::Run(_)
                | EntryAction::Nothing
                | EntryAction::RejectOutOfMemory
                | EntryAction::RejectDiskFull
                | EntryAction::RejectLocked => true,
            },
            Message::ForwardTentative { group, write, .. } => self.takes(*group, [write]),
            Message::ReplicateTentative { group, operations, .. }
            | Message::ProposeTentative { group, operations }
            | Message::HandOffHints { group, operations } => {
                self.takes(*group, operations.iter().map(|operation| &operation.write))
            }
            Message::Batch { group, message: BatchMessage::Prepare(part) } => {
                let watched = part.watches.iter().map(|watch| &watch.key);
                self.holds(*group, &part.reads.iter().chain(watched).collect::<Vec<_>>())
                    && self.takes(*group, part.effects.iter().map(|effect| &effect.write))
                    && self.takes_steps(*group, &part.steps)
            }
            Message::Batch { group, message: BatchMessage::ItemsWanted { keys, .. } } => {
                self.holds(*group, &keys.iter().map(|(key, _)| key).collect::<Vec<_>>())
            }
            Message::Evict { group, victims } => {
                self.holds(*group, &victims.keys.iter().map(|(key, _)| key).collect::<Vec<_>>())
            }
            _ => true,
        }
    }

    /// Whether each step of a request for the sequencer names the shard of its keys.
    fn is_split_by_shard(&self, request: &CrossShardRequest) -> bool {
        let CrossShardRequest::Steps { steps, .. } = request else { return true };
        steps.iter().all(|(group, step)| {
            let is_there = |key: &Bytes| self.routing.shard_of(slot_of(key)).group() == *group;
            group.shard().is_some_and(|shard| self.routing.placement(shard).is_some())
                && step.sort_with_lookups().is_none()
                && keys_of_step(step).into_iter().flatten().all(is_there)
        })
    }

    fn takes_all(&self, group: GroupId, transaction: &Transaction) -> bool {
        let watched: Vec<&Bytes> = transaction.watches.iter().map(|watch| &watch.key).collect();
        self.holds(group, &watched) && self.takes_steps(group, &transaction.steps)
    }

    fn takes_steps(&self, group: GroupId, steps: &[Step]) -> bool {
        steps.iter().all(|step| match step {
            Step::Write(write) => self.takes(group, [write]),
            Step::Read(read) => self.holds(group, &query::keys_of(read).unwrap_or_default()),
            Step::Publish(_) => true,
        })
    }

    fn takes<'a>(&self, group: GroupId, writes: impl IntoIterator<Item = &'a Write>) -> bool {
        writes.into_iter().all(|write| match write.as_plain_set() {
            Some((key, _)) => self.holds(group, &[key]),
            None => self.holds(group, &arbitration::keys_of(write)),
        })
    }

    fn holds(&self, group: GroupId, keys: &[&Bytes]) -> bool {
        let Some(group) = self.groups.get(&group) else { return true };
        match &group.machine {
            StateMachine::Shard(shard) => {
                let first = shard.state.first_slot().0;
                let count = shard.state.slot_count();
                keys.iter().all(|key| slot_of(key).0.wrapping_sub(first) < count)
            }
            // The metadata group has no keys.
            StateMachine::Metadata(_) => keys.is_empty(),
        }
    }
}
