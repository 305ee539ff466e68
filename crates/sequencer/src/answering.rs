//! Answers the calls that the sequencer has shipped to a shard. `shipping` is the other side.
//!
//! The leader runs them on clones, and keeps nothing. The answer proves nothing about leadership:
//! the shard's vote validates its version.

use crate::limits::{MAX_ANSWER_BYTES, MAX_BATCH_BYTES};
use group::Group;
use group::limits::MAX_UNCONFIRMED_UNITS;
use group::scripts::Sandbox;
use maps::{GroupMap, SmallMap};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use proto::sequencer::{BatchMessage, FetchedItem, HOME};
use proto::shipped::{Answer, Answers, Calls, CallsWanted};
use proto::versions::Versions;
use shard::ShardMachine;
use storage::state::encode_item;
use worker::config::Config;
use worker::outbox::Outbox;

/// The requests that wait for a state or an outcome: the newest one for each shard.
#[derive(Debug, Default)]
pub struct Answering(SmallMap<GroupId, (NodeId, Box<CallsWanted>)>);

impl Answering {
    pub fn want(&mut self, group: GroupId, from: NodeId, wanted: Box<CallsWanted>) {
        self.0.insert(group, (from, wanted));
    }

    /// Answers the requests that need wait no longer.
    #[inline]
    pub fn answer(&mut self, groups: &GroupMap<Group>, config: &Config, outbox: &mut Outbox) {
        if self.0.is_empty() {
            return;
        }
        self.0.retain(|&id, (from, wanted)| {
            let leader = groups.get(&id).filter(|group| group.view().serves);
            let Some(shard) = leader.and_then(|group| group.machine.as_shard()) else { return false };
            // An earlier batch may have written the keys, and has its replies already.
            let awaits_outcome = shard.batches.prepared().is_some_and(|prepared| {
                let is_locked = |target: &Calls| prepared.locks.cover(target.key.as_ref().map(|key| [key]));
                prepared.part.id < wanted.batch && wanted.targets.iter().any(is_locked)
            });
            if awaits_outcome || shard.state.last() < wanted.since {
                return true;
            }
            let message = BatchMessage::Answers(Box::new(answers(id, shard, wanted, config)));
            outbox.send(*from, Message::Batch { group: HOME, message });
            false
        });
    }
}

fn answers(id: GroupId, shard: &ShardMachine, wanted: &CallsWanted, config: &Config) -> Answers {
    let (mut answers, mut bytes, mut units) = (Vec::new(), 0, 0);
    for target in &wanted.targets {
        let answer = answer(shard, target, wanted.time, config, &mut units);
        bytes += answer.weight_bytes();
        answers.push(answer);
        if bytes > MAX_BATCH_BYTES || units > MAX_UNCONFIRMED_UNITS {
            break;
        }
    }
    let (as_of, previous, shard_bytes) = (shard.state.last(), shard.batches.previous(), shard.state.bytes());
    Answers { shard: id, batch: wanted.batch, number: wanted.number, as_of, previous, shard_bytes, answers }
}

/// Runs at least one new call of a target. Adds the work of the new ones to `units`.
fn answer(shard: &ShardMachine, target: &Calls, time: Timestamp, config: &Config, units: &mut u64) -> Answer {
    let (mut sandbox, version, bytes) = match &target.key {
        None => {
            (Sandbox::new(&shard.state, time, Versions::OURS.oldest), Timestamp::ZERO, shard.state.bytes())
        }
        Some(key) => {
            match shard
                .original(key)
                .filter(|item| item.expires_at_ms().is_none_or(|ms| ms > shard.state.expired_by_ms(time)))
            {
                None => return Answer::Copy(FetchedItem::Absent),
                Some(item) if item.heap_bytes() < config.small_value_bytes => {
                    return Answer::Copy(FetchedItem::Encoded(encode_item(key, item)));
                }
                Some(item) => (
                    Sandbox::with_item(key, item, time, shard.state.holds_expiry()),
                    item.version,
                    item.heap_bytes() as u64,
                ),
            }
        }
    };
    let (mut results, mut all_bytes, mut new_bytes, known) = (Vec::new(), 0, 0, target.known as usize);
    for (at, call) in target.calls.iter().enumerate() {
        if at > known && (new_bytes > MAX_ANSWER_BYTES || *units > MAX_UNCONFIRMED_UNITS) {
            break;
        }
        let result = sandbox.call(target.key.as_ref(), call, config.value_chunk_bytes);
        let Some(result) = result.filter(|result| all_bytes + result.weight_bytes() <= MAX_BATCH_BYTES)
        else {
            return Answer::Results { version, bytes, results, needs_copy: true };
        };
        all_bytes += result.weight_bytes();
        if at >= known {
            (new_bytes, *units) = (new_bytes + result.weight_bytes(), units.saturating_add(result.units));
        }
        results.push(result);
    }
    Answer::Results { version, bytes, results, needs_copy: false }
}
