//! The newest writes of a client with NOLOOP, whose changes cause it no invalidation.
//!
//! A write within one shard is known by its commit timestamp. A batch applies the writes of many
//! clients together, so a change is a client's own only if all writers of that key were its
//! requests.

use super::{ChangeSource, Commit};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::peer::changed_keys::Cause;
use proto::request::outcome::{Achieved, WrittenKey};
use std::collections::{BTreeMap, VecDeque};
use worker::limits::MAX_TRACKED_OWN_WRITES;

/// The writes that are recognised. A forgotten one only causes a redundant invalidation.
#[derive(Debug, Default)]
pub(super) struct OwnWrites {
    commits: VecDeque<Commit>,
    /// By the batch's commit time and the key: how many of its writers are not known to be own.
    batched: BTreeMap<(Timestamp, Bytes), u32>,
}

impl OwnWrites {
    /// Records a completed request.
    pub(super) fn add(&mut self, achieved: &Achieved) {
        if !achieved.is_batched {
            self.commits.extend(&achieved.commits);
            self.commits.drain(..self.commits.len().saturating_sub(MAX_TRACKED_OWN_WRITES));
            return;
        }
        let Some(&(_, committed)) = achieved.commits.first() else { return };
        for WrittenKey { key, writers } in achieved.batched_keys.iter().flat_map(|keys| &keys.0) {
            // The key may be a slice of a peer's frame.
            let others = self.batched.entry((committed, Bytes::copy_from_slice(key))).or_insert(*writers);
            *others = others.saturating_sub(1);
        }
        while self.batched.len() > MAX_TRACKED_OWN_WRITES {
            self.batched.pop_first();
        }
    }

    /// Whether these writes alone have caused a change.
    pub(super) fn have_caused(
        &self,
        key: &Bytes,
        at: Timestamp,
        cause: Cause,
        source: &impl ChangeSource,
    ) -> bool {
        match cause {
            Cause::Write => self.commits.contains(&(source.shard_of(key), at)),
            Cause::Batch(committed) => self.batched.get(&(committed, key.clone())) == Some(&0),
            Cause::Expiry => false,
        }
    }
}
