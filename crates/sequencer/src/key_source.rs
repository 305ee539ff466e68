//! Supplies the sequencer with the keys of a shard. `fetch` and `shipping` are the other side.
//!
//! Another worker of the sequencer's node sends a copy of the shard that shares all values. A
//! leader on another node encodes single keys or the shard in pages, or runs shipped calls on
//! clones. These reads prove nothing about leadership: the shard's vote validates them.
//!
//! The leader pins a large item instead of encoding it. The pin shares the value, and later writes
//! do not change it, so its chunks are consistent.

use crate::limits::{MAX_ANSWER_BYTES, MAX_BATCH_BYTES, MAX_PINNED_VALUES};
use bytes::{Bytes, BytesMut};
use datatypes::keys::excerpt_of;
use group::Group;
use group::limits::MAX_UNCONFIRMED_UNITS;
use group::scripts::Sandbox;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, SmallMap};
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, NodeId};
use proto::peer::Message;
use proto::peer::sequencer::{BatchMessage, ChunkId, Excerpt, FetchedItem, HOME, ItemDigest};
use proto::peer::shipped::{Answer, Answers, CallResult, Calls, CallsWanted};
use proto::peer::versions::Versions;
use proto::time::Mono;
use proto::values::database::Database;
use shard::ShardMachine;
use shard::limits::MAX_TRANSFERRED_BYTES;
use std::collections::VecDeque;
use std::time::Duration;
use storage::state::{Cursor, Item, ItemRef, LazyFree, encode_chunk, encode_item};
use worker::config::Config;
use worker::network::Outbox;
use worker::siblings::{KeySourceMessage, ShardCopy, WorkerMessage};

/// The keys that are added to a page at a time.
const KEYS_PER_STEP: usize = 2;
/// A reply ends once it has pinned this many items.
const PINS_PER_REPLY: usize = 4;
/// An item is unpinned after this long without a request for it, or for one pinned before it.
const PIN_TIMEOUT: Duration = Duration::from_secs(2);

/// This worker's state for the sequencer's requests.
#[derive(Debug, Default)]
pub struct KeySource {
    /// The shipped calls that wait for a state or an outcome: the newest for each shard.
    calls: SmallMap<GroupId, (NodeId, Box<CallsWanted>)>,
    /// The siblings' requests that wait for a replica to catch up: at most one for each shard.
    waiting: SmallMap<GroupId, (CoreId, Timestamp)>,
    /// The pinned items of each shard, the oldest first.
    pins: SmallMap<GroupId, VecDeque<Pin>>,
}

#[derive(Debug)]
struct Pin {
    digest: ItemDigest,
    item: Item,
    used_at: Mono,
}

/// Builds one reply of a shard's leader.
struct Supplier<'a> {
    group: GroupId,
    pins: &'a mut VecDeque<Pin>,
    chunk_bytes: usize,
    now: Mono,
    /// The items that this reply has pinned.
    pinned: usize,
}

impl KeySource {
    /// Handles a request to a shard's serving leader. Returns the reply, unless it must wait for
    /// `advance` or for the sequencer to repeat the request.
    pub fn receive(
        &mut self,
        from: NodeId,
        group: GroupId,
        shard: &ShardMachine,
        request: BatchMessage,
        config: &Config,
        now: Mono,
    ) -> Option<BatchMessage> {
        if let BatchMessage::CallsWanted(wanted) = request {
            self.calls.insert(group, (from, wanted));
            return None;
        }
        let supplier = self.supplier(group, config.value_chunk_bytes, now);
        match request {
            BatchMessage::ItemsWanted { since, keys } if shard.last() >= since => {
                Some(supplier.items(shard, keys))
            }
            BatchMessage::PageWanted { since, cursor, all_databases } if shard.last() >= since => {
                supplier.page(shard, cursor, all_databases)
            }
            BatchMessage::ChunkWanted(chunk) => Some(supplier.chunk(chunk)),
            _ => None,
        }
    }

    fn supplier(&mut self, group: GroupId, chunk_bytes: usize, now: Mono) -> Supplier<'_> {
        Supplier { group, pins: self.pins.entry(group).or_default(), chunk_bytes, now, pinned: 0 }
    }

    /// Frees the items that the sequencer no longer fetches. Called once per tick.
    pub fn unpin_unused(&mut self, now: Mono, lazy_free: &mut LazyFree) {
        self.pins.retain(|_, pins| {
            while let Some(pin) = pins.pop_front_if(|pin| now - pin.used_at >= PIN_TIMEOUT) {
                lazy_free.take_value(&pin.item.value);
            }
            !pins.is_empty()
        });
    }

    /// Handles a sibling's request for a copy of a shard that is at least this new.
    pub fn want_shard(&mut self, from: CoreId, group: GroupId, since: Timestamp) {
        self.waiting.insert(group, (from, since));
    }

    /// Replies to the waiting requests for which the replicas have now applied enough.
    #[inline]
    pub fn advance(&mut self, groups: &GroupMap<Group>, config: &Config, outbox: &mut Outbox) {
        if !self.waiting.is_empty() {
            self.share_shards(groups, outbox);
        }
        if !self.calls.is_empty() {
            self.answer_calls(groups, config, outbox);
        }
    }

    /// Answers the shipped calls that need wait no longer.
    fn answer_calls(&mut self, groups: &GroupMap<Group>, config: &Config, outbox: &mut Outbox) {
        self.calls.retain(|&id, (from, wanted)| {
            let leader = groups.get(&id).filter(|group| group.view().serves);
            let Some(shard) = leader.and_then(|group| group.shard()) else { return false };
            // An earlier batch may have written the keys, and has its replies already.
            let awaits_outcome = shard.batches().prepared().is_some_and(|prepared| {
                let is_locked = |target: &Calls| prepared.locks.cover(target.key.as_ref().map(|key| [key]));
                prepared.sub_batch.id < wanted.batch && wanted.targets.iter().any(is_locked)
            });
            if awaits_outcome || shard.last() < wanted.since {
                return true;
            }
            let message = BatchMessage::Answers(Box::new(answers(id, shard, wanted, config)));
            outbox.send(*from, Message::Batch { group: HOME, message });
            false
        });
    }

    fn share_shards(&mut self, groups: &GroupMap<Group>, outbox: &mut Outbox) {
        self.waiting.retain(|&group, &mut (to, since)| {
            let shard = groups.get(&group).and_then(|group| group.shard());
            if shard.is_some_and(|shard| shard.last() < since) {
                return true;
            }
            reached(Mark::ShardShared);
            let copy = shard.map(|shard| Box::new(copy_of(shard)));
            outbox.post(to, WorkerMessage::KeySource(KeySourceMessage::Shared { group, copy }));
            false
        });
    }
}

fn copy_of(shard: &ShardMachine) -> ShardCopy {
    ShardCopy {
        state: shard.state().overlay(),
        saved: shard.batches().prepared().map(|prepared| prepared.saved.clone()).unwrap_or_default(),
        as_of: shard.last(),
        last_applied: shard.batches().last_applied(),
    }
}

impl Supplier<'_> {
    /// The reply to `ItemsWanted`, with as many of the keys as fit.
    fn items(mut self, shard: &ShardMachine, keys: Vec<(Bytes, Option<Excerpt>)>) -> BatchMessage {
        let mut items = Vec::new();
        let mut bytes = 0;
        for (key, excerpt) in keys {
            if bytes >= MAX_BATCH_BYTES || self.pinned >= PINS_PER_REPLY {
                break;
            }
            let fetched = match (shard.original(&key), &excerpt) {
                (None, _) => FetchedItem::Absent,
                (Some(item), Some(excerpt)) => self.encode_or_pin(&key, excerpt_of(item, excerpt).view()),
                (Some(item), None) => self.encode_or_pin(&key, item),
            };
            bytes += key.len() + fetched.weight_bytes();
            items.push((key, excerpt, fetched));
        }
        BatchMessage::Items { shard: self.group, as_of: shard.last(), items }
    }

    /// The reply to `PageWanted`; `None` if the cursor is invalid.
    fn page(mut self, shard: &ShardMachine, cursor: u64, all_databases: bool) -> Option<BatchMessage> {
        let database = (!all_databases).then_some(Database::MAIN);
        let mut items = Vec::new();
        let mut bytes = 0;
        let mut next = Some(Cursor::from_number(cursor)?);
        while let Some(from) = next
            && bytes < MAX_BATCH_BYTES / 4
            && self.pinned < PINS_PER_REPLY
        {
            let (found, after) = shard.state().scan_in(database, from, KEYS_PER_STEP, MAX_BATCH_BYTES);
            for (key, item) in found {
                let fetched = self.encode_or_pin(key, item);
                bytes += key.len() + fetched.weight_bytes();
                items.push((Bytes::copy_from_slice(key), fetched));
            }
            next = after.filter(|after| shard.state().covers(after.slot()));
        }
        Some(BatchMessage::Page {
            all_databases,
            shard: self.group,
            as_of: shard.last(),
            cursor,
            next: next.map(Cursor::number),
            items,
        })
    }

    /// The reply to `ChunkWanted`.
    fn chunk(self, id: ChunkId) -> BatchMessage {
        let Some(at) = self.pins.iter().position(|pin| pin.digest == id.digest) else {
            return BatchMessage::Chunk { shard: self.group, id, records: None, next: None };
        };
        for pin in self.pins.range_mut(at..) {
            pin.used_at = self.now;
        }
        let mut records = BytesMut::new();
        let next = encode_chunk(&mut records, &self.pins[at].item, id.offset as usize, self.chunk_bytes);
        BatchMessage::Chunk {
            shard: self.group,
            id,
            records: Some(records.freeze()),
            next: next.map(|next| next as u64),
        }
    }

    fn encode_or_pin(&mut self, key: &[u8], item: ItemRef<'_>) -> FetchedItem {
        if item.heap_bytes() < self.chunk_bytes {
            return FetchedItem::Encoded(encode_item(key, item));
        }
        if item.heap_bytes() > MAX_TRANSFERRED_BYTES {
            return FetchedItem::TooLarge;
        }
        let digest = item.digest(key).to_le_bytes();
        self.pins.retain(|pin| pin.digest != digest);
        if self.pins.len() >= MAX_PINNED_VALUES {
            self.pins.pop_front();
        }
        self.pins.push_back(Pin { digest, item: item.to_item(), used_at: self.now });
        self.pinned += 1;
        FetchedItem::Pinned(digest)
    }
}

#[cfg(debug_assertions)]
impl KeySource {
    /// Panics if the pins exceed their limits.
    pub fn check_invariants(&self) {
        for pins in self.pins.values() {
            assert!(pins.len() <= MAX_PINNED_VALUES, "too many values are pinned");
            assert!(pins.iter().is_sorted_by_key(|pin| pin.used_at), "a pin would outlast its timeout");
        }
    }
}

fn answers(id: GroupId, shard: &ShardMachine, wanted: &CallsWanted, config: &Config) -> Answers {
    let mut answers = Vec::new();
    let mut bytes = 0;
    let mut units = 0;
    for target in &wanted.targets {
        let answer = answer(shard, target, wanted.time, config, &mut units);
        bytes += answer.weight_bytes();
        answers.push(answer);
        if bytes > MAX_BATCH_BYTES || units > MAX_UNCONFIRMED_UNITS {
            break;
        }
    }
    let as_of = shard.last();
    let previous = shard.batches().previous();
    let shard_bytes = shard.state().bytes();
    Answers { shard: id, batch: wanted.batch, number: wanted.number, as_of, previous, shard_bytes, answers }
}

/// Runs at least one new call of a target. Adds the work of the new ones to `units`.
fn answer(shard: &ShardMachine, target: &Calls, time: Timestamp, config: &Config, units: &mut u64) -> Answer {
    let (mut sandbox, version, bytes) = match &target.key {
        None => {
            (Sandbox::new(shard.state(), time, Versions::OURS.oldest), Timestamp::ZERO, shard.state().bytes())
        }
        Some(key) => {
            match shard
                .original(key)
                .filter(|item| item.expires_at_ms().is_none_or(|ms| ms > shard.state().expired_by_ms(time)))
            {
                None => return Answer::Copy(FetchedItem::Absent),
                Some(item) if item.heap_bytes() < config.small_value_bytes => {
                    return Answer::Copy(FetchedItem::Encoded(encode_item(key, item)));
                }
                Some(item) => (
                    Sandbox::with_item(key, item, time, shard.state().holds_expiry()),
                    item.version,
                    item.heap_bytes() as u64,
                ),
            }
        }
    };
    let mut results = Vec::new();
    let mut all_bytes = 0;
    let mut new_bytes = 0;
    let known = target.known as usize;
    for (at, call) in target.calls.iter().enumerate() {
        if at > known && (new_bytes > MAX_ANSWER_BYTES || *units > MAX_UNCONFIRMED_UNITS) {
            break;
        }
        let result = sandbox.call(target.key.as_ref(), call, config.value_chunk_bytes);
        // A message would turn an abort into an ordinary error. The sequencer meets it on its copy.
        let fits = |it: &CallResult| !it.reply.is_abort() && all_bytes + it.weight_bytes() <= MAX_BATCH_BYTES;
        let Some(result) = result.filter(fits) else {
            return Answer::Results { version, bytes, results, needs_copy: true };
        };
        all_bytes += result.weight_bytes();
        if at >= known {
            new_bytes += result.weight_bytes();
            *units = units.saturating_add(result.units);
        }
        results.push(result);
    }
    Answer::Results { version, bytes, results, needs_copy: false }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::copies::Copies;
    use crate::fetch::Fetcher;
    use proto::ids::Slot;
    use proto::limits::VALUE_CHUNK_BYTES;
    use shard::StateMachine;
    use std::sync::Arc;
    use storage::state::ShardState;
    use storage::state::{Blob, Collection, List, ListEnd, Value};

    fn large_list() -> Item {
        let mut list = List::default();
        list.push(ListEnd::Back, Blob::from(&vec![0; VALUE_CHUNK_BYTES][..]));
        Item::new(list.into_value(), Timestamp(1), None)
    }

    fn key(number: usize) -> Bytes {
        Bytes::from(number.to_string())
    }

    fn shard_with(keys: usize) -> Box<ShardMachine> {
        let mut machine = StateMachine::shard(Slot(0), 16_384);
        let mut state = ShardState::new(Slot(0), 16_384);
        let item = large_list();
        for number in 0..keys {
            state.put(&key(number), item.clone());
        }
        assert!(machine.restore_loaded(Some(state), &machine.freeze().tables));
        let StateMachine::Shard(shard) = machine else { panic!("a shard") };
        shard
    }

    fn pin(key_source: &mut KeySource, shard: &ShardMachine, number: usize) -> ChunkId {
        let supplier = key_source.supplier(HOME, VALUE_CHUNK_BYTES, Mono::default());
        let reply = supplier.items(shard, vec![(key(number), None)]);
        let BatchMessage::Items { items, .. } = reply else { panic!("no items") };
        let [(_, _, FetchedItem::Pinned(digest))] = items[..] else { panic!("not pinned") };
        ChunkId { digest, offset: 0 }
    }

    /// Requests a chunk after a tick. Returns whether its item is still pinned.
    fn fetch_chunk(key_source: &mut KeySource, id: ChunkId, now: Mono) -> bool {
        key_source.unpin_unused(now, &mut LazyFree::default());
        let reply = key_source.supplier(HOME, VALUE_CHUNK_BYTES, now).chunk(id);
        matches!(reply, BatchMessage::Chunk { records: Some(_), .. })
    }

    #[test]
    fn a_copy_for_another_worker_shares_the_values() {
        let shard = shard_with(1);
        let copy = copy_of(&shard);
        let values = [shard.state(), &copy.state]
            .map(|state| state.get(&key(0)).unwrap().value.outside_page().unwrap());
        std::assert_matches!(values, [Value::List(own), Value::List(shared)] if Arc::ptr_eq(own, shared));
    }

    #[test]
    fn a_pin_expires_unless_it_or_an_earlier_one_is_being_fetched() {
        let mut key_source = KeySource::default();
        let shard = shard_with(3);
        let start = Mono::default();
        let [finished, current, next] = [0, 1, 2].map(|number| pin(&mut key_source, &shard, number));
        assert!(fetch_chunk(&mut key_source, current, start + PIN_TIMEOUT / 2));
        assert!(!fetch_chunk(&mut key_source, finished, start + PIN_TIMEOUT));
        assert!(fetch_chunk(&mut key_source, next, start + PIN_TIMEOUT));
        assert!(!fetch_chunk(&mut key_source, next, start + 2 * PIN_TIMEOUT));
    }

    #[test]
    fn a_pin_above_the_limit_replaces_the_oldest() {
        let mut key_source = KeySource::default();
        let shard = shard_with(MAX_PINNED_VALUES + 1);
        let ids: Vec<_> =
            (0..=MAX_PINNED_VALUES).map(|number| pin(&mut key_source, &shard, number)).collect();
        assert!(!fetch_chunk(&mut key_source, ids[0], Mono::default()));
        assert!(fetch_chunk(&mut key_source, ids[1], Mono::default()));
    }

    #[test]
    fn the_fetched_values_of_a_batch_are_limited_and_each_key_counts_once() {
        let mut fetcher = Fetcher::default();
        let mut copies = Copies::default();
        let item = large_list();
        let fitting = MAX_TRANSFERRED_BYTES / item.heap_bytes();
        for number in (0..fitting).chain([0, fitting]) {
            fetcher.want_key(HOME, key(number), Timestamp::ZERO);
            let reply = vec![(key(number), None, FetchedItem::Pinned(Default::default()))];
            assert!(fetcher.items_arrived(HOME, Timestamp(1), reply, vec![item.clone()], &mut copies));
        }
        assert_eq!(copies.keys.len(), fitting);
        assert_eq!(Vec::from_iter(copies.too_large), [key(fitting)]);
    }
}
