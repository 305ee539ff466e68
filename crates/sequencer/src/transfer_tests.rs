//! The memory that `lending` and `fetch` hold for large values.

use super::copies::Copies;
use super::fetch::Fetcher;
use super::lending::{Lender, PIN_TIMEOUT, image_of};
use crate::limits::MAX_PINNED_VALUES;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::VALUE_CHUNK_BYTES;
use proto::sequencer::{BatchMessage, ChunkId, FetchedItem, HOME};
use proto::time::Mono;
use shard::limits::MAX_TRANSFERRED_BYTES;
use shard::{ShardMachine, StateMachine};
use std::sync::Arc;
use storage::state::{Blob, Collection, Item, LazyFree, List, ListEnd, Value};

fn large_list() -> Item {
    let mut list = List::default();
    list.push(ListEnd::Back, Blob::from(&vec![0; VALUE_CHUNK_BYTES][..]));
    Item::new(list.into_value(), Timestamp(1), None)
}

fn key(number: usize) -> Bytes {
    Bytes::from(number.to_string())
}

fn shard_with(keys: usize) -> Box<ShardMachine> {
    let StateMachine::Shard(mut shard) = StateMachine::shard(Slot(0), 16_384) else { panic!("a shard") };
    let item = large_list();
    (0..keys).for_each(|number| shard.state.put(&key(number), item.clone()));
    shard
}

fn pin(lender: &mut Lender, shard: &ShardMachine, number: usize) -> ChunkId {
    let supplier = lender.supplier(HOME, VALUE_CHUNK_BYTES, Mono::default());
    let reply = supplier.items(shard, vec![(key(number), None)]);
    let BatchMessage::Items { items, .. } = reply else { panic!("no items") };
    let [(_, _, FetchedItem::Pinned(digest))] = items[..] else { panic!("not pinned") };
    ChunkId { digest, offset: 0 }
}

/// Requests a chunk after a tick. Returns whether its item is still pinned.
fn fetch_chunk(lender: &mut Lender, id: ChunkId, now: Mono) -> bool {
    lender.unpin_unused(now, &mut LazyFree::default());
    let reply = lender.supplier(HOME, VALUE_CHUNK_BYTES, now).chunk(id);
    matches!(reply, BatchMessage::Chunk { records: Some(_), .. })
}

#[test]
fn an_image_for_another_worker_shares_the_values() {
    let shard = shard_with(1);
    let image = image_of(&shard);
    let values =
        [&shard.state, &image.state].map(|state| state.get(&key(0)).unwrap().value.outside_page().unwrap());
    assert!(matches!(values, [Value::List(own), Value::List(lent)] if Arc::ptr_eq(own, lent)));
}

#[test]
fn a_pin_expires_unless_it_or_an_earlier_one_is_being_fetched() {
    let (mut lender, shard, start) = (Lender::default(), shard_with(3), Mono::default());
    let [finished, current, next] = [0, 1, 2].map(|number| pin(&mut lender, &shard, number));
    assert!(fetch_chunk(&mut lender, current, start + PIN_TIMEOUT / 2));
    assert!(!fetch_chunk(&mut lender, finished, start + PIN_TIMEOUT));
    assert!(fetch_chunk(&mut lender, next, start + PIN_TIMEOUT));
    assert!(!fetch_chunk(&mut lender, next, start + 2 * PIN_TIMEOUT));
}

#[test]
fn a_pin_above_the_limit_replaces_the_oldest() {
    let (mut lender, shard) = (Lender::default(), shard_with(MAX_PINNED_VALUES + 1));
    let ids: Vec<_> = (0..=MAX_PINNED_VALUES).map(|number| pin(&mut lender, &shard, number)).collect();
    assert!(!fetch_chunk(&mut lender, ids[0], Mono::default()));
    assert!(fetch_chunk(&mut lender, ids[1], Mono::default()));
}

#[test]
fn the_fetched_values_of_a_batch_are_limited_and_each_key_counts_once() {
    let (mut fetcher, mut copies, item) = (Fetcher::default(), Copies::default(), large_list());
    let fitting = MAX_TRANSFERRED_BYTES / item.heap_bytes();
    for number in (0..fitting).chain([0, fitting]) {
        fetcher.want_key(HOME, key(number), Timestamp::ZERO);
        let reply = vec![(key(number), None, FetchedItem::Pinned(Default::default()))];
        assert!(fetcher.items_arrived(HOME, Timestamp(1), reply, vec![item.clone()], &mut copies));
    }
    assert_eq!(copies.keys.len(), fitting);
    assert_eq!(Vec::from_iter(copies.too_large), [key(fitting)]);
}
