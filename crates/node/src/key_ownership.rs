//! Checks that the keys in a peer's request belong to the shard that it addresses.
//!
//! A node that routes by its copy of the shard map never sends a request to the wrong group. The
//! core rejects such a request from a faulty or hostile peer, without a reply. `group::apply`
//! checks log entries.

use bytes::Bytes;
use group::Replicas;
use proto::ids::GroupId;
use proto::log::entry::EntryAction;
use proto::ops::keys_of_step;
use proto::peer::Message;
use proto::peer::sequencer::{BatchMessage, CrossShardRequest};
use proto::peer::shipped::Calls;
use proto::values::slots::slot_of;
use shard::StateMachine;
use std::slice::from_ref;
use worker::facts::Facts;

/// Whether all keys in a message belong to the shard of its group. A message without keys
/// passes, and so does one for a group that has no replica here.
pub(crate) fn owns_keys(facts: &Facts, replicas: &Replicas, message: &Message) -> bool {
    match message {
        Message::ForwardRead { group, read, .. } => passes(replicas, group, |it| it.owns_read(read)),
        Message::ReadBundle(bundle) => bundle
            .legs
            .iter()
            .all(|leg| passes(replicas, &leg.group, |it| leg.keys.iter().all(|key| it.owns_key(key)))),
        Message::ForwardWrite { group, forward } => match &forward.action {
            EntryAction::Sequence { request, .. } => is_split_by_shard(facts, request),
            action => passes(replicas, group, |it| it.owns_action(action)),
        },
        Message::ForwardTentative { group, write, .. } => passes(replicas, group, |it| it.owns_write(write)),
        Message::ForwardTentativeSteps { group, steps, .. } => {
            passes(replicas, group, |it| it.owns_steps(&[], steps))
        }
        Message::ReplicateTentative { group, operations, .. }
        | Message::ProposeTentative { group, operations }
        | Message::HandOffHints { group, operations } => {
            passes(replicas, group, |it| operations.iter().all(|operation| it.owns_write(&operation.write)))
        }
        Message::Batch { group, message } if let Some(sub_batch) = message.sub_batch() => {
            passes(replicas, group, |it| it.owns_sub_batch(sub_batch))
        }
        Message::Batch { group, message: BatchMessage::ItemsWanted { keys, .. } } => {
            passes(replicas, group, |it| keys.iter().all(|(key, _)| it.owns_key(key)))
        }
        Message::Batch { group, message: BatchMessage::CallsWanted(wanted) } => {
            let owns = |it: &StateMachine, Calls { key, calls, .. }: &Calls| match key {
                Some(key) => it.owns_key(key),
                None => calls
                    .iter()
                    .all(|call| call.operands.is_empty() && it.owns_steps(&[], from_ref(&call.step))),
            };
            passes(replicas, group, |it| wanted.targets.iter().all(|target| owns(it, target)))
        }
        Message::Evict { group, victims } => passes(replicas, group, |it| it.owns_victims(victims)),
        _ => true,
    }
}

fn passes(replicas: &Replicas, group: &GroupId, check: impl FnOnce(&StateMachine) -> bool) -> bool {
    replicas.groups.get(group).is_none_or(|group| check(group.machine()))
}

/// Whether each step of a request for the sequencer names the shard of its keys.
fn is_split_by_shard(facts: &Facts, request: &CrossShardRequest) -> bool {
    let CrossShardRequest::Steps { steps, .. } = request else { return true };
    steps.iter().all(|(group, step)| {
        let is_there = |key: &Bytes| facts.routing.shard_of(slot_of(key)).group() == *group;
        group.shard().is_some_and(|shard| facts.routing.placement(shard).is_some())
            && step.sort_with_lookups().is_none()
            && keys_of_step(step).into_iter().flatten().all(is_there)
    })
}
