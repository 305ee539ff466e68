//! Supplies the sequencer with the keys of a shard. `fetch` is the other side.
//!
//! Another worker of the sequencer's node lends an image that shares all values. A leader on
//! another node encodes single keys, or the shard in pages. These reads prove nothing about
//! leadership: the shard's vote validates the copies.

use super::copies::Image;
use crate::by_group::GroupMap;
use crate::group::Group;
use crate::marks::{Mark, reached};
use crate::resources::outbox::Outbox;
use crate::siblings::messages::WorkerMessage;
use crate::state_machine::ShardMachine;
use crate::state_machine::types::keys::excerpt_of;
use bytes::Bytes;
use proto::database::Database;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId};
use proto::limits::{MAX_BATCH_BYTES, MAX_COPIED_BYTES};
use proto::sequencer::{BatchMessage, Excerpt, FetchedItem};
use std::collections::BTreeMap;
use storage::state::{Cursor, Item, encode_item};

/// The keys that are added to a page at a time.
const KEYS_PER_STEP: usize = 2;

/// A message between the sequencer and another worker of its node.
#[derive(Debug)]
pub(crate) enum LendingMessage {
    /// The sequencer needs a state of this shard that is at least this new.
    Wanted { group: GroupId, since: Timestamp },
    /// The reply; `None` if the worker has no replica.
    Lent { group: GroupId, image: Option<Box<Image>> },
}

/// The requests that wait for a replica of this worker to catch up: at most one for each shard.
#[derive(Debug, Default)]
pub(crate) struct Lender(BTreeMap<GroupId, (CoreId, Timestamp)>);

impl Lender {
    pub(crate) fn want(&mut self, from: CoreId, group: GroupId, since: Timestamp) {
        self.0.insert(group, (from, since));
    }

    /// Replies to the requests whose replica is new enough.
    pub(crate) fn lend(&mut self, groups: &GroupMap<Group>, outbox: &mut Outbox) {
        self.0.retain(|&group, &mut (to, since)| {
            let shard = groups.get(&group).and_then(|group| group.machine.as_shard());
            if shard.is_some_and(|shard| shard.state.last() < since) {
                return true;
            }
            reached(Mark::ShardLent);
            let image = shard.map(|shard| Box::new(image_of(shard)));
            outbox.post(to, WorkerMessage::Lending(LendingMessage::Lent { group, image }));
            false
        });
    }
}

fn image_of(shard: &ShardMachine) -> Image {
    Image {
        state: shard.state.overlay(),
        saved: shard.batches.prepared().map(|prepared| prepared.saved.clone()).unwrap_or_default(),
        as_of: shard.state.last(),
        last_applied: shard.batches.last_applied(),
        has_all_databases: true,
    }
}

/// The reply to `ItemsWanted`, with as many of the keys as fit.
pub(crate) fn items(
    group: GroupId,
    shard: &ShardMachine,
    keys: Vec<(Bytes, Option<Excerpt>)>,
) -> BatchMessage {
    let (mut items, mut bytes) = (Vec::new(), 0);
    for (key, excerpt) in keys {
        if bytes >= MAX_BATCH_BYTES {
            break;
        }
        let fetched = match (shard.original(&key), &excerpt) {
            (None, _) => FetchedItem::Absent,
            (Some(item), Some(excerpt)) => encoded(&key, &excerpt_of(item, excerpt)),
            (Some(item), None) => encoded(&key, item),
        };
        bytes += key.len() + fetched.weight_bytes();
        items.push((key, excerpt, fetched));
    }
    BatchMessage::Items { shard: group, as_of: shard.state.last(), items }
}

/// The reply to `PageWanted`; `None` if the cursor is invalid.
pub(crate) fn page(
    group: GroupId,
    shard: &ShardMachine,
    cursor: u64,
    all_databases: bool,
) -> Option<BatchMessage> {
    let database = (!all_databases).then_some(Database::MAIN);
    let (mut items, mut bytes, mut next) = (Vec::new(), 0, Some(Cursor::from_number(cursor)?));
    while let Some(from) = next.filter(|_| bytes < MAX_BATCH_BYTES / 4) {
        let (found, after) = shard.state.scan_in(database, from, KEYS_PER_STEP, MAX_BATCH_BYTES);
        for (key, item) in found {
            let fetched = encoded(key, item);
            bytes += key.len() + fetched.weight_bytes();
            items.push((Bytes::copy_from_slice(key), fetched));
        }
        next = after.filter(|after| shard.state.covers(after.slot()));
    }
    Some(BatchMessage::Page {
        all_databases,
        shard: group,
        as_of: shard.state.last(),
        cursor,
        next: next.map(Cursor::number),
        items,
    })
}

fn encoded(key: &[u8], item: &Item) -> FetchedItem {
    if item.heap_bytes() > MAX_COPIED_BYTES {
        FetchedItem::TooLarge
    } else {
        FetchedItem::Encoded(encode_item(key, item))
    }
}
