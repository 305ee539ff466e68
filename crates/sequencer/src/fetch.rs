//! Gets the keys or whole shards that a batch needs and this worker does not have.
//!
//! If the node has a replica, the sequencer waits briefly for it to catch up, or borrows it from
//! its worker: values are then shared and not transferred. Otherwise it asks the shard's leader.
//! `key_source` is the other side.

use crate::SequencerContext;
use crate::copies::{Copies, CopySource, KeyCopy};
use crate::limits::MAX_BATCH_BYTES;
use bytes::Bytes;
use instruments::impossible;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::batch::BatchId;
use proto::peer::sequencer::{BatchMessage, ChunkId, Excerpt, FetchedItem};
use proto::values::slots::slot_of;
use shard::limits::MAX_TRANSFERRED_BYTES;
use std::collections::{BTreeMap, BTreeSet};
use storage::state::{Item, ShardState, decode_chunk, decode_item};
use worker::network::ResendTimer;
use worker::siblings::{KeySourceMessage, ShardCopy, WorkerMessage};

/// What is needed from one shard.
#[derive(Debug, Default)]
struct Want {
    /// The state must be at least this new.
    since: Timestamp,
    keys: BTreeSet<Bytes>,
    /// Whether all keys are needed.
    is_whole: bool,
    /// The pages so far, and the cursor of the next one.
    pages: Option<(ShardCopy, u64)>,
    /// A reply whose large items are being fetched.
    download: Option<Download>,
    /// When the leader is asked next; `None` before the first poll.
    query: Option<ResendTimer>,
    /// Whether this node has a replica, which can supply values of any size.
    is_on_this_node: bool,
}

/// The outstanding needs of a batch.
#[derive(Debug, Default)]
pub(crate) struct Fetcher {
    wants: SmallMap<GroupId, Want>,
    /// The number of messages sent.
    sent: u64,
    /// The bytes of all pages.
    page_bytes: usize,
    /// The size of the newest copy of each key that was fetched in chunks.
    large_bytes: BTreeMap<Bytes, usize>,
    /// Whether a shard was too large to fetch whole.
    pub(crate) is_exhausted: bool,
}

impl Fetcher {
    pub(crate) fn want_key(&mut self, group: GroupId, key: Bytes, since: Timestamp) {
        self.want(group, since).keys.insert(key);
    }

    pub(crate) fn want_shard(&mut self, group: GroupId, since: Timestamp) {
        self.want(group, since).is_whole = true;
    }

    fn want(&mut self, group: GroupId, since: Timestamp) -> &mut Want {
        let want = self.wants.entry(group).or_default();
        want.since = want.since.max(since);
        want
    }

    pub(crate) fn sent(&self) -> u64 {
        self.sent
    }

    pub(crate) fn awaited_shards(&self) -> impl Iterator<Item = GroupId> {
        self.wants.keys().copied()
    }

    /// Takes what is available locally, and requests the rest. Returns whether nothing is missing.
    pub(crate) fn poll(&mut self, copies: &mut Copies, ctx: &mut SequencerContext<'_>) -> bool {
        for (&group, want) in &mut self.wants {
            if let Some(local) = copies.local(group, want.since, ctx.groups) {
                let found: Vec<_> =
                    std::mem::take(&mut want.keys).into_iter().map(|key| (local.copy(&key), key)).collect();
                for (copy, key) in found {
                    copies.put(key, group, copy);
                }
                want.is_whole = false;
            }
            if want.is_whole || !want.keys.is_empty() {
                self.sent += u64::from(want.ask(group, ctx));
            }
        }
        self.wants.retain(|_, want| want.is_whole || !want.keys.is_empty());
        self.wants.is_empty()
    }

    /// Handles a sibling's reply.
    pub(crate) fn shard_shared(&mut self, group: GroupId, copy: Option<Box<ShardCopy>>, copies: &mut Copies) {
        let Some(want) = self.wants.get_mut(&group) else { return };
        match copy {
            Some(copy) if copy.as_of >= want.since => drop(copies.shards.insert(group, *copy)),
            Some(_) => {}
            None => want.query = Some(ResendTimer::default()),
        }
    }

    /// Handles a leader's reply. Returns whether it has anything that was missing.
    pub(crate) fn receive(&mut self, group: GroupId, message: BatchMessage, copies: &mut Copies) -> bool {
        let Some(want) = self.wants.get_mut(&group) else { return false };
        let download = match message {
            BatchMessage::Chunk { id, records, next, .. } => {
                let Some(download) = want.download.take_if(|download| download.next_chunk() == Some(id))
                else {
                    return false;
                };
                want.query = Some(ResendTimer::default());
                records.and_then(|records| download.with_chunk(&records, next))
            }
            reply => want.download.is_none().then(|| Download::of(reply)),
        };
        let Some(download) = download.filter(|download| want.accepts(&download.reply)) else {
            return false;
        };
        if download.next_chunk().is_some() {
            want.download = Some(download);
            want.query = Some(ResendTimer::default());
            return true;
        }
        match download.reply {
            BatchMessage::Items { as_of, items, .. } => {
                self.items_arrived(group, as_of, items, download.items, copies)
            }
            BatchMessage::Page { as_of, next, items, .. } => {
                self.page_arrived(group, as_of, next, items, download.items, copies)
            }
            _ => false,
        }
    }

    /// Handles a reply with keys. Returns whether any of them was missing.
    pub(crate) fn items_arrived(
        &mut self,
        group: GroupId,
        as_of: Timestamp,
        items: Vec<(Bytes, Option<Excerpt>, FetchedItem)>,
        pinned: Vec<Item>,
        copies: &mut Copies,
    ) -> bool {
        let Some(want) = self.wants.get_mut(&group) else { return impossible() };
        let missing = want.keys.len();
        let mut pinned = pinned.into_iter();
        for (key, excerpt, fetched) in items {
            let mut item = item_of(&fetched, &mut pinned);
            let comes_locally = want.is_on_this_node && fetched == FetchedItem::TooLarge;
            if excerpt.is_some() || comes_locally || !want.keys.remove(&key) {
                continue;
            }
            if let (FetchedItem::Pinned(_), Some(large)) = (&fetched, &item) {
                self.large_bytes.insert(key.clone(), large.heap_bytes());
                item.take_if(|_| self.large_bytes.values().sum::<usize>() > MAX_TRANSFERRED_BYTES);
            }
            if item.is_none() && fetched != FetchedItem::Absent {
                copies.keys.remove(&key);
                copies.too_large.insert(key);
                continue;
            }
            copies.put(key, group, KeyCopy::new(item, CopySource::Replica(as_of)));
        }
        let is_news = want.keys.len() < missing;
        if is_news {
            reached(Mark::CopiesFetched);
            want.query = Some(ResendTimer::default());
        }
        is_news
    }

    /// Handles the reply with the next page. Returns whether the transfer continues from it.
    fn page_arrived(
        &mut self,
        group: GroupId,
        as_of: Timestamp,
        next: Option<u64>,
        items: Vec<(Bytes, FetchedItem)>,
        pinned: Vec<Item>,
        copies: &mut Copies,
    ) -> bool {
        let Some(want) = self.wants.get_mut(&group) else { return impossible() };
        let Some((mut copy, _)) = want.pages.take() else { return impossible() };
        if want.is_on_this_node && items.iter().any(|(_, fetched)| *fetched == FetchedItem::TooLarge) {
            return false;
        }
        want.query = Some(ResendTimer::default());
        self.page_bytes += pinned.iter().map(Item::heap_bytes).sum::<usize>();
        let mut pinned = pinned.into_iter();
        for (key, fetched) in items {
            self.page_bytes += 64 + key.len() + fetched.weight_bytes();
            match item_of(&fetched, &mut pinned) {
                Some(item) if copy.state.covers(slot_of(&key)) => copy.state.put(&key, item),
                _ => self.is_exhausted = true,
            }
        }
        self.is_exhausted |= self.page_bytes > MAX_TRANSFERRED_BYTES;
        copy.as_of = copy.as_of.min(as_of);
        match next {
            _ if self.is_exhausted => {
                for want in self.wants.values_mut() {
                    want.is_whole = false;
                    want.pages = None;
                }
            }
            Some(next) => want.pages = Some((copy, next)),
            None => {
                reached(Mark::ShardFetched);
                copies.shards.insert(group, copy);
            }
        }
        true
    }
}

impl Want {
    /// Whether a reply is new enough, and has a missing key or the next page.
    fn accepts(&self, reply: &BatchMessage) -> bool {
        match reply {
            BatchMessage::Items { as_of, items, .. } => {
                *as_of >= self.since && items.iter().any(|(key, ..)| self.keys.contains(key))
            }
            BatchMessage::Page { as_of, cursor, all_databases, .. } => {
                *as_of >= self.since
                    && *all_databases
                    && self.pages.as_ref().is_some_and(|(_, expected)| expected == cursor)
            }
            _ => false,
        }
    }

    /// Sends the next request if one is due. Returns whether it did.
    fn ask(&mut self, group: GroupId, ctx: &mut SequencerContext<'_>) -> bool {
        let now = ctx.now.mono;
        let since = self.since;
        self.is_on_this_node = ctx.routing.replicas(group).contains(&ctx.outbox.me());
        let leader = ctx.routing.group_leader(group).unwrap_or_default().1;
        match self.query {
            None if self.is_on_this_node && (!ctx.layout.has(group) || ctx.replica(group).is_some()) => {
                if !ctx.layout.has(group) {
                    let request = KeySourceMessage::Wanted { group, since };
                    ctx.outbox.post(ctx.layout.core_of(group), WorkerMessage::KeySource(request));
                }
                if since > Timestamp::ZERO {
                    ctx.send_to_leader(group, BatchMessage::CommitIndexWanted);
                }
                self.query = Some(ResendTimer::started(now, ctx.outbox.round_trips().reply_timeout(leader)));
                return true;
            }
            Some(timer) if !timer.is_due(now) => return false,
            _ => {}
        }
        self.query = Some(ResendTimer::started(now, ctx.outbox.round_trips().request_timeout(leader)));
        let message = if let Some(chunk) = self.download.as_ref().and_then(Download::next_chunk) {
            BatchMessage::ChunkWanted(chunk)
        } else if self.is_whole {
            let (_, cursor) = self.pages.get_or_insert_with(|| (empty_copy(group, ctx), 0));
            BatchMessage::PageWanted { since, cursor: *cursor, all_databases: true }
        } else {
            let mut bytes = 0;
            let fitting = self.keys.iter().take_while(|key| {
                bytes += 16 + key.len();
                bytes <= MAX_BATCH_BYTES
            });
            let keys = fitting.map(|key| (key.clone(), None)).collect();
            BatchMessage::ItemsWanted { since, keys }
        };
        ctx.send_to_leader(group, message);
        true
    }
}

/// The item that a leader has sent, if any. `pinned` has the remaining large items of its reply.
fn item_of(fetched: &FetchedItem, pinned: &mut impl Iterator<Item = Item>) -> Option<Item> {
    match fetched {
        FetchedItem::Encoded(bytes) => decode_item(bytes).ok(),
        FetchedItem::Pinned(_) => pinned.next(),
        FetchedItem::Absent | FetchedItem::TooLarge => None,
    }
}

fn empty_copy(group: GroupId, ctx: &SequencerContext<'_>) -> ShardCopy {
    let placement = group.shard().and_then(|shard| ctx.routing.placement(shard)).expect("a shard of the map");
    ShardCopy {
        state: ShardState::new(placement.first_slot, placement.last_slot.0 - placement.first_slot.0 + 1),
        saved: BTreeMap::new(),
        as_of: Timestamp(u64::MAX),
        last_applied: BatchId::default(),
    }
}

/// Fetches the large items of a leader's reply, one chunk at a time.
///
/// The reply is held until all its items have arrived, and is then handled like any other.
#[derive(Debug)]
struct Download {
    reply: BatchMessage,
    /// In the order of the reply.
    items: Vec<Item>,
    /// The next chunk of each incomplete item, the first item last.
    missing: Vec<ChunkId>,
}

impl Download {
    fn of(reply: BatchMessage) -> Download {
        let first_chunk = |item: &FetchedItem| match item {
            FetchedItem::Pinned(digest) => Some(ChunkId { digest: *digest, offset: 0 }),
            _ => None,
        };
        let missing = match &reply {
            BatchMessage::Items { items, .. } => {
                items.iter().rev().filter_map(|(.., item)| first_chunk(item)).collect()
            }
            BatchMessage::Page { items, .. } => {
                items.iter().rev().filter_map(|(_, item)| first_chunk(item)).collect()
            }
            _ => Vec::new(),
        };
        Download { reply, items: Vec::new(), missing }
    }

    /// The chunk to request; `None` if all have arrived.
    fn next_chunk(&self) -> Option<ChunkId> {
        self.missing.last().copied()
    }

    /// Adds that chunk. `None` if it is invalid.
    fn with_chunk(mut self, records: &[u8], next: Option<u64>) -> Option<Download> {
        let id = self.missing.pop()?;
        decode_chunk(&mut self.items, records).ok()?;
        self.missing.extend(next.map(|offset| ChunkId { offset, ..id }));
        Some(self)
    }
}
