//! Supplies the sequencer with the keys of a shard. `fetch` is the other side.
//!
//! Another worker of the sequencer's node lends an image that shares all values. A leader on
//! another node encodes single keys, or the shard in pages. These reads prove nothing about
//! leadership: the shard's vote validates the copies.
//!
//! The leader pins a large item instead of encoding it. The pin shares the value, and later writes
//! do not change it, so its chunks are consistent (`download`).

use crate::limits::{MAX_BATCH_BYTES, MAX_PINNED_VALUES};
use bytes::{Bytes, BytesMut};
use datatypes::keys::excerpt_of;
use group::Group;
use instruments::marks::{Mark, reached};
use maps::{GroupMap, SmallMap};
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId};
use proto::sequencer::{BatchMessage, ChunkId, Excerpt, FetchedItem, ItemDigest};
use proto::time::Mono;
use shard::ShardMachine;
use shard::limits::MAX_TRANSFERRED_BYTES;
use std::collections::VecDeque;
use std::time::Duration;
use storage::state::{Cursor, Item, ItemRef, LazyFree, encode_chunk, encode_item};
use worker::outbox::Outbox;
use worker::siblings::messages::{Image, LendingMessage, WorkerMessage};

/// The keys that are added to a page at a time.
const KEYS_PER_STEP: usize = 2;
/// A reply ends once it has pinned this many items.
const PINS_PER_REPLY: usize = 4;
/// An item is unpinned after this long without a request for it, or for one pinned before it.
pub(super) const PIN_TIMEOUT: Duration = Duration::from_secs(2);

/// This worker's state for the sequencer's requests.
#[derive(Debug, Default)]
pub struct Lender {
    /// The requests that wait for a replica to catch up: at most one for each shard.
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
pub struct Supplier<'a> {
    group: GroupId,
    pins: &'a mut VecDeque<Pin>,
    chunk_bytes: usize,
    now: Mono,
    /// The items that this reply has pinned.
    pinned: usize,
}

impl Lender {
    pub fn supplier(&mut self, group: GroupId, chunk_bytes: usize, now: Mono) -> Supplier<'_> {
        Supplier { group, pins: self.pins.entry(group).or_default(), chunk_bytes, now, pinned: 0 }
    }

    /// Called once per tick.
    pub fn unpin_unused(&mut self, now: Mono, lazy_free: &mut LazyFree) {
        self.pins.retain(|_, pins| {
            while let Some(pin) = pins.pop_front_if(|pin| now - pin.used_at >= PIN_TIMEOUT) {
                lazy_free.take_value(&pin.item.value);
            }
            !pins.is_empty()
        });
    }

    pub fn want(&mut self, from: CoreId, group: GroupId, since: Timestamp) {
        self.waiting.insert(group, (from, since));
    }

    /// Replies to the requests whose replica is new enough.
    pub fn lend(&mut self, groups: &GroupMap<Group>, outbox: &mut Outbox) {
        self.waiting.retain(|&group, &mut (to, since)| {
            let shard = groups.get(&group).and_then(|group| group.machine.as_shard());
            if shard.is_some_and(|shard| shard.state.last() < since) {
                return true;
            }
            reached(Mark::ShardShared);
            let image = shard.map(|shard| Box::new(image_of(shard)));
            outbox.post(to, WorkerMessage::Lending(LendingMessage::Lent { group, image }));
            false
        });
    }
}

pub(super) fn image_of(shard: &ShardMachine) -> Image {
    Image {
        state: shard.state.overlay(),
        saved: shard.batches.prepared().map(|prepared| prepared.saved.clone()).unwrap_or_default(),
        as_of: shard.state.last(),
        last_applied: shard.batches.last_applied(),
    }
}

impl Supplier<'_> {
    /// The reply to `ItemsWanted`, with as many of the keys as fit.
    pub fn items(mut self, shard: &ShardMachine, keys: Vec<(Bytes, Option<Excerpt>)>) -> BatchMessage {
        let (mut items, mut bytes) = (Vec::new(), 0);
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
        BatchMessage::Items { shard: self.group, as_of: shard.state.last(), items }
    }

    /// The reply to `PageWanted`; `None` if the cursor is invalid.
    pub fn page(mut self, shard: &ShardMachine, cursor: u64, all_databases: bool) -> Option<BatchMessage> {
        let database = (!all_databases).then_some(Database::MAIN);
        let (mut items, mut bytes, mut next) = (Vec::new(), 0, Some(Cursor::from_number(cursor)?));
        while let Some(from) = next.filter(|_| bytes < MAX_BATCH_BYTES / 4 && self.pinned < PINS_PER_REPLY) {
            let (found, after) = shard.state.scan_in(database, from, KEYS_PER_STEP, MAX_BATCH_BYTES);
            for (key, item) in found {
                let fetched = self.encode_or_pin(key, item);
                bytes += key.len() + fetched.weight_bytes();
                items.push((Bytes::copy_from_slice(key), fetched));
            }
            next = after.filter(|after| shard.state.covers(after.slot()));
        }
        Some(BatchMessage::Page {
            all_databases,
            shard: self.group,
            as_of: shard.state.last(),
            cursor,
            next: next.map(Cursor::number),
            items,
        })
    }

    /// The reply to `ChunkWanted`.
    pub fn chunk(self, id: ChunkId) -> BatchMessage {
        let Some(at) = self.pins.iter().position(|pin| pin.digest == id.digest) else {
            return BatchMessage::Chunk { shard: self.group, id, records: None, next: None };
        };
        self.pins.range_mut(at..).for_each(|pin| pin.used_at = self.now);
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
impl Lender {
    pub fn check_invariants(&self) {
        for pins in self.pins.values() {
            assert!(pins.len() <= MAX_PINNED_VALUES, "too many values are pinned");
            assert!(pins.iter().is_sorted_by_key(|pin| pin.used_at), "a pin would outlast its timeout");
        }
    }
}
