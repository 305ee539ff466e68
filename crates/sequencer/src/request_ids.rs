//! The writes with request IDs that have joined a batch to keep the order of their pipelines.
//!
//! Such a write has one shard, which checks the ID when it votes, and stores the reply at the
//! outcome. If it may have seen the ID, the write is returned, and goes to the shard directly.

use crate::batch::Batch;
use crate::queue::{Queue, Queued};
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::ids::GroupId;
use proto::ops::{Step, Write};
use proto::peer::sequencer::CrossShardRequest;
use proto::request::returned::ReturnReason;
use shard::arbitration::keys_of;
use shard::limits::MAX_REPLIES_PER_CLIENT;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A batch with fewer requests is not ended for the sake of a write that need not be in any.
const MIN_SHARED_REQUESTS: usize = 16;
/// A client's replies in one shard must stay stored until their versions are read, by when the next
/// batch may have added as many.
const MAX_IDS_PER_CLIENT: usize = MAX_REPLIES_PER_CLIENT / 2;

/// Whether a request may be added to a batch.
pub(crate) enum Fit {
    Fits,
    /// It must wait for the next batch.
    NextBatch,
    /// It has a request ID, and is better returned, so that it goes to its shard.
    OwnShard,
}

/// A batch's writes with request IDs. Their replies have versions, and a batch gives a key only
/// one. So no other step of the batch may write their keys.
#[derive(Default)]
pub(crate) struct IdentifiedWrites {
    keys: BTreeSet<Bytes>,
    counts: BTreeMap<(GroupId, Arc<[u8]>), usize>,
    /// The keys that the first `listed` requests write. A batch without IDs lists none.
    written: BTreeSet<Bytes>,
    listed: usize,
}

impl IdentifiedWrites {
    /// Adds a request if it fits behind the `earlier` ones, of which `live` will run. Programs run
    /// before all steps.
    pub(crate) fn add(&mut self, request: &CrossShardRequest, earlier: &[Queued], live: usize) -> Fit {
        let CrossShardRequest::Steps { steps, .. } = request else { return Fit::Fits };
        let [(group, Step::Write(write)), (_, Step::RequestId(id))] = &steps[..] else {
            let overwrites = writes_of(request).any(|write| writes_any(write, &self.keys));
            return if overwrites { Fit::NextBatch } else { Fit::Fits };
        };
        for queued in earlier[self.listed..].iter().filter(|queued| queued.is_live()) {
            self.written.extend(writes_of(&queued.request).flat_map(keys_of).cloned());
        }
        self.listed = earlier.len();
        let overwrites = writes_any(write, &self.written);
        if overwrites && live < MIN_SHARED_REQUESTS {
            return Fit::OwnShard;
        }
        let count = self.counts.entry((*group, id.client.clone())).or_default();
        if overwrites || *count == MAX_IDS_PER_CLIENT {
            return Fit::NextBatch;
        }
        *count += 1;
        self.keys.extend(keys_of(write).into_iter().cloned());
        Fit::Fits
    }
}

fn writes_of(request: &CrossShardRequest) -> impl Iterator<Item = &Write> {
    let steps = if let CrossShardRequest::Steps { steps, .. } = request { &steps[..] } else { &[] };
    steps.iter().filter_map(|(_, step)| step.as_write())
}

/// A write that names no key, such as a flush, may write them all.
fn writes_any(write: &Write, keys: &BTreeSet<Bytes>) -> bool {
    if keys.is_empty() {
        return false;
    }
    let own = keys_of(write);
    own.is_empty() || own.iter().any(|key| keys.contains(*key))
}

impl Batch {
    /// Returns the first write whose ID no vote shows to be new, and leaves the requests behind it
    /// to later batches. Returns whether there was one. A retry must get its stored reply even from
    /// a shard that rejects its sub-batch.
    pub(crate) fn return_repeated_id(&mut self, queue: &mut Queue) -> bool {
        let mut repeated = BTreeSet::new();
        for participant in self.participants.values() {
            for (index, _, id) in participant.sub_batch.identified_writes() {
                if participant.vote().is_none_or(|vote| vote.replies[index + 1] == Step::REPEATED_ID) {
                    repeated.insert(id);
                }
            }
        }
        if repeated.is_empty() {
            return false;
        }
        let is_repeated = |request: &CrossShardRequest| {
            matches!(request, CrossShardRequest::Steps { steps, .. }
                if matches!(steps.last(), Some((_, Step::RequestId(id))) if repeated.contains(id)))
        };
        let first = self.requests.iter().position(|queued| queued.is_live() && is_repeated(&queued.request));
        let Some(index) = first else { return false };
        reached(Mark::RepeatedIdLeavesBatch);
        self.truncate(index + 1, queue);
        self.requests[index].give_back(ReturnReason::Busy);
        true
    }
}
