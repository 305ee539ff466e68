//! The home shard's part in the request IDs of cross-shard writes: a commit checks them against the
//! dedup table, and stores their replies there.
//!
//! The sequencer has already checked them. But a script can also run in the home shard directly, so
//! another attempt may have used its ID since.

use crate::dedup::RequestIds;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::log::entry::{ChannelPosition, ClientRequestId, LogEntry};
use proto::request::outcome::Outcome;
use proto::request::script_calls::ScriptCalls;
use std::mem::take;

/// Replaces an `IdentifiedCommit` by a plain commit, or by an abort if one of its IDs is used.
#[cold]
pub(crate) fn decide_commit(table: &RequestIds, entry: &mut LogEntry) {
    let LogEntry::IdentifiedCommit { proposed, commit, request_ids } = entry else { return };
    let proposed = *proposed;
    let is_used = request_ids.iter().any(|(_, id)| table.repeated(id).is_some());
    *entry = if is_used {
        reached(Mark::CommitHasUsedId);
        LogEntry::BatchOutcome { is_awaited: true, proposed, id: commit.id, committed: None }
    } else {
        commit.request_ids = take(request_ids);
        LogEntry::BatchCommit { proposed, commit: take(commit) }
    };
}

/// Stores the replies of a batch that the entry at this time has committed.
pub(super) fn remember(
    table: &mut RequestIds,
    at: Timestamp,
    committed: Timestamp,
    request_ids: &[(u32, ClientRequestId)],
    outcomes: &[(ChannelPosition, Outcome)],
) {
    for (index, id) in request_ids {
        reached(Mark::CommitStoresId);
        match outcomes.get(*index as usize).map(|(_, outcome)| outcome.clone()) {
            Some(Outcome::Done { mut reply, mut certificate }) => {
                // A retry calls nothing.
                ScriptCalls::detach(&mut reply);
                certificate.as_of = committed;
                table.remember(id, Outcome::Done { reply, certificate }, at);
            }
            // The reply was too large for the entry.
            _ => table.consume(id, at),
        }
    }
}
