//! A model of the request IDs that one shard's log has used. Unlike the shard, it forgets none.

use group::AppliedEntry;
use proto::hlc::Timestamp;
use proto::log::entry::{ClientRequestId, LogEntry};
use proto::log::tentative::{Operation, SupersedeReason};
use shard::arbitration::Verdict;
use shard::limits::MAX_REPLIES_PER_CLIENT;
use std::collections::BTreeSet;

/// What a resolved tentative write is, according to its request ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// It is the first with its ID, or has none.
    First,
    /// It must have no effect.
    Duplicate,
    /// It is the first, but the shard has mistaken its ID for a used one.
    Mistaken,
}

/// Replaces a commit with request IDs by a plain one. Only weak writes need the model of IDs, and
/// none has that of a cross-shard write.
pub(super) fn make_commit_plain(entry: &mut AppliedEntry) {
    if let Some(data) = entry.data.as_deref().filter(|data| LogEntry::is_urgent(data))
        && let Ok(LogEntry::IdentifiedCommit { proposed, commit, .. }) = postcard::from_bytes(data)
    {
        entry.data = postcard::to_vec(&LogEntry::BatchCommit { proposed, commit }).ok().map(Into::into);
    }
}

/// Whether the shard could not tell the ID of a write from a used one. Only such a match has the
/// time of the write's own entry as its reason.
pub(super) fn is_probable_duplicate(verdict: Verdict, at: Timestamp) -> bool {
    verdict == Verdict::Superseded(SupersedeReason::Floor(at))
}

#[derive(Clone, Debug, Default)]
pub(super) struct UsedIds {
    used: BTreeSet<ClientRequestId>,
    /// The IDs in the sub-batch that waits for its outcome.
    prepared: Vec<ClientRequestId>,
    /// Whether the shard has a quota. From then on, an attempt without effect uses its ID too.
    pub(super) has_quota: bool,
}

impl UsedIds {
    /// Records a strong write that took effect. Returns whether its ID was new.
    pub(super) fn strong(&mut self, id: &ClientRequestId) -> bool {
        self.used.insert(id.clone())
    }

    /// Follows an entry about a batch that has had an effect, and ignores any other.
    pub(super) fn follow_batches(&mut self, entry: &LogEntry) {
        match entry {
            LogEntry::BatchPrepare { sub_batch, .. } if sub_batch.chunk.is_none() => {
                self.prepared = sub_batch.identified_writes().map(|(.., id)| id.clone()).collect();
            }
            LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. } => {
                self.used.extend(self.prepared.drain(..));
            }
            _ => {}
        }
    }

    /// Whether a different write was the first with this ID.
    pub(super) fn is_reused(&self, id: &ClientRequestId) -> bool {
        self.used.get(id).is_some_and(|first| id.differs_from(first.fingerprint))
    }

    /// Whether its client has used so many higher numbers that the shard has dropped one of them.
    pub(super) fn is_below_window(&self, id: &ClientRequestId) -> bool {
        let higher = self.used.range(id..).take_while(|other| other.client == id.client);
        higher.take(MAX_REPLIES_PER_CLIENT + 1).count() > MAX_REPLIES_PER_CLIENT
    }

    /// Records a tentative write that was resolved at this time.
    pub(super) fn tentative(&mut self, operation: &Operation, verdict: Verdict, at: Timestamp) -> Attempt {
        let Some(id) = &operation.client else { return Attempt::First };
        if self.used.contains(id) || operation.details.is_repeat {
            return Attempt::Duplicate;
        }
        match verdict {
            _ if is_probable_duplicate(verdict, at) => return Attempt::Mistaken,
            Verdict::Applied | Verdict::Superseded(SupersedeReason::Rejected) => {}
            _ if self.has_quota => {}
            _ => return Attempt::First,
        }
        self.used.insert(id.clone());
        Attempt::First
    }
}
