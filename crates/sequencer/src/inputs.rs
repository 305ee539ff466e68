//! Decides how a batch gets what its programs need: by a copy (`fetch`), or by shipping their
//! calls.
//!
//! A key of this node is always borrowed. One of another node is copied if it is small, if a
//! command needs all of it, or once shipping has cost more (`charges`). The same holds for a whole
//! shard.

use crate::batch::Batch;
use crate::cache::CopyCache;
use crate::limits::MAX_BATCH_BYTES;
use crate::loader::Remote;
use crate::programs::declared_keys;
use crate::shipping::{Target, Trip};
use crate::{SequencerContext, group_of};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::peer::sequencer::CrossShardRequest;
use proto::peer::shipped::Calls;
use proto::values::reply::Reply;
use shard::limits::MAX_TRANSFERRED_BYTES;
use std::collections::BTreeSet;

/// Whether calls can be shipped to a shard.
pub(crate) fn takes_calls(group: GroupId, ctx: &SequencerContext<'_>) -> bool {
    !ctx.routing.replicas(group).contains(&ctx.outbox.me())
}

impl Batch {
    /// Requests the declared keys that are not at hand, so that one run usually suffices.
    pub(crate) fn prefetch(&mut self, cache: &CopyCache, ctx: &SequencerContext<'_>) {
        let mut missing = BTreeSet::new();
        for queued in self.requests.iter().filter(|queued| queued.is_live()) {
            let CrossShardRequest::Program(program) = &queued.request else { continue };
            for key in declared_keys(program) {
                let group = group_of(ctx.routing, &key);
                if ctx.replica(group).is_none() && cache.get(&key).is_none() {
                    missing.insert((group, key));
                }
            }
        }
        for (group, key) in missing {
            self.want_if_small(group, key, cache, ctx);
        }
    }

    /// Requests a copy of a key, unless its calls will be shipped.
    pub(crate) fn want_if_small(
        &mut self,
        group: GroupId,
        key: Bytes,
        cache: &CopyCache,
        ctx: &SequencerContext<'_>,
    ) {
        let since = self.since(group, Some(&key));
        if !takes_calls(group, ctx) {
            self.fetcher.want_key(group, key, since);
        } else if cache.charges.size_of(&key).is_none() {
            let trip = self.trip(0, ctx);
            self.shipping.want(
                group,
                self.since(group, None),
                Calls { key: Some(key), calls: Vec::new(), known: 0 },
                trip,
            );
        }
    }

    /// Requests what a void run of this many work units has lacked.
    pub(crate) fn want_lacking(
        &mut self,
        remote: impl IntoIterator<Item = (Target, Remote)>,
        units: u64,
        cache: &mut CopyCache,
        ctx: &SequencerContext<'_>,
    ) {
        let trip = self.trip(units, ctx);
        let counts_costs = ctx.config.small_value_bytes > 0;
        for (target, Remote { calls, known, needs_copy, .. }) in
            remote.into_iter().filter(|(_, it)| it.is_lacking)
        {
            let group = target.0;
            let calls = Calls { key: target.1.clone(), calls, known: known as u32 };
            let must_copy = needs_copy || !takes_calls(group, ctx) || calls.weight_bytes() > MAX_BATCH_BYTES;
            let takes_shard =
                counts_costs && self.shipping.is_shard_cheaper(group) && !self.fetcher.is_exhausted;
            if takes_shard || must_copy && calls.key.is_none() {
                if self.fetcher.is_exhausted {
                    for queued in &mut self.requests {
                        queued.reply(too_much_data());
                    }
                    return;
                }
                self.fetcher.want_shard(group, self.since(group, None));
            }
            let is_cheaper = |key: &Bytes| {
                let size = cache.charges.size_of(key).filter(|size| *size < MAX_TRANSFERRED_BYTES as u64 / 4);
                counts_costs
                    && size
                        .is_some_and(|size| cache.charges.cost_of(key) + calls.weight_bytes() as u64 > size)
            };
            match calls.key.clone() {
                Some(key) if must_copy || takes_shard || is_cheaper(&key) => {
                    cache.charges.remove(&key);
                    self.shipping.forget(&target);
                    let since = self.since(group, Some(&key));
                    if ctx.routing.replicas(group).contains(&ctx.outbox.me()) {
                        self.borrowed.push(key.clone());
                    }
                    self.fetcher.want_key(group, key, since);
                }
                None if must_copy || takes_shard => {}
                _ => self.shipping.want(group, self.since(group, None), calls, trip),
            }
        }
    }

    /// The time that a state must have reached to have the shard's locks, or that of this key.
    fn since(&self, group: GroupId, key: Option<&Bytes>) -> Timestamp {
        let participant =
            self.participants.get(&group).filter(|it| key.is_none_or(|key| it.voted_version(key).is_some()));
        participant.and_then(|it| it.vote()).map_or(self.copies.floor(group), |vote| vote.as_of)
    }

    fn trip(&self, units: u64, ctx: &SequencerContext<'_>) -> Trip {
        Trip { batch: self.id, time: self.time, units, small_value_bytes: ctx.config.small_value_bytes }
    }
}

fn too_much_data() -> Reply {
    Reply::error(format!(
        "ERR this script reads all keys, and the shards on other nodes are too large to copy (at most {MAX_TRANSFERRED_BYTES} bytes); nothing was applied: run SCAN outside the script"
    ))
}
