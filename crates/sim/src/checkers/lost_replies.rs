//! The replies that a write has missed, and follows all the same (`docs/internals/arbitration.md`,
//! *Mixed levels*, rule 8).
//!
//! A write after a retry counts as if its node had heard the reply to the first attempt. This
//! module writes that time into the entry, so that each checker of the log needs only `precedence`.

use super::precedence::holds;
use bytes::Bytes;
use group::AppliedEntry;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::entry::{ClientRequestId, LogEntry};
use proto::log::tentative::{Dot, Operation};
use proto::ops::single_key;
use proto::peer::versions::Versions;
use proto::request::conflict_record::Loss;
use std::collections::{BTreeMap, BTreeSet};

/// The attempts of all shards' requests. Every replica reports each entry.
#[derive(Default)]
pub(super) struct LostReplies {
    /// When each shard got the rules of protocol 17.
    since: BTreeMap<GroupId, Timestamp>,
    first_attempts: BTreeMap<(GroupId, ClientRequestId), Timestamp>,
    /// The request IDs in each shard's newest sub-batch.
    prepared: BTreeMap<GroupId, Vec<ClientRequestId>>,
    /// Each key's retries, with the times of their first attempts.
    retries: BTreeMap<Bytes, BTreeSet<(Timestamp, Dot)>>,
}

impl LostReplies {
    /// Takes an entry, and raises the time that its write has heard of if it follows a retry.
    pub(super) fn applied(&mut self, entry: &mut AppliedEntry) {
        let Some(Ok(mut decoded)) = entry.data.as_deref().map(postcard::from_bytes::<LogEntry>) else {
            return;
        };
        match &mut decoded {
            LogEntry::Rules { version, .. } if *version >= Versions::EXACT_REPLIES => {
                self.since.entry(entry.group).or_insert(entry.at);
            }
            LogEntry::Write { client: Some(id), .. } if entry.fresh => {
                self.first_attempts.entry((entry.group, id.clone())).or_insert(entry.at);
            }
            LogEntry::BatchPrepare { sub_batch, .. } if entry.fresh && sub_batch.chunk.is_none() => {
                self.prepared
                    .insert(entry.group, sub_batch.identified_writes().map(|(.., id)| id.clone()).collect());
            }
            LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. } if entry.fresh => {
                for id in self.prepared.remove(&entry.group).unwrap_or_default() {
                    self.first_attempts.entry((entry.group, id)).or_insert(entry.at);
                }
            }
            LogEntry::Tentative { operation, .. } => {
                self.note_attempt(entry, operation);
                if self.since.get(&entry.group).is_some_and(|since| *since < entry.at)
                    && let Some(time) = self.missed_by(operation)
                {
                    operation.heard.time = time;
                    entry.data = postcard::to_vec(&decoded).ok().map(Bytes::from);
                }
            }
            _ => {}
        }
    }

    fn note_attempt(&mut self, entry: &AppliedEntry, operation: &Operation) {
        let (Some(id), Some(key)) = (&operation.client, single_key(&operation.write)) else { return };
        if !entry.has_reply {
            return;
        }
        let first = *self.first_attempts.entry((entry.group, id.clone())).or_insert(entry.at);
        let is_duplicate = entry.losses.iter().any(|loss| matches!(loss, Loss::Duplicate(_)));
        if is_duplicate && operation.seen < first && first < entry.at {
            self.retries.entry(key.clone()).or_default().insert((first, operation.dot));
        }
    }

    /// The latest first attempt that a write follows only through a retry.
    fn missed_by(&self, operation: &Operation) -> Option<Timestamp> {
        let heard = operation.heard.time;
        if heard < operation.seen {
            return None;
        }
        let is_followed = |(first, retry): &&(Timestamp, Dot)| {
            let is_earlier = retry.origin != operation.dot.origin || retry.number < operation.dot.number;
            heard < *first && *first <= operation.time && is_earlier && holds(operation, *retry)
        };
        self.retries.get(single_key(&operation.write)?)?.iter().rfind(is_followed).map(|(first, _)| *first)
    }
}
