//! Keeps this origin's guarantees when a shard's snapshot is damaged.
//!
//! The journal releases a write once a snapshot contains its resolution. That snapshot is then this
//! node's only record of the write's number, and of the time by which it was resolved. So:
//!
//! * The origin skips every number that a released write can have had.
//! * It announces no watermark until it has a time of that shard again (`own_watermark`).
//!
//! The writes that are still in the journal count as unresolved until the replica is rebuilt. The
//! shard's log recognizes those that it has already resolved.

use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{LogIndex, Term};
use proto::limits::MAX_CORES;
use proto::peer::{ConsensusEntry, EntryKind};
use storage::log::{Log, RecoveredGroup};
use worker::disk::{JOURNAL, JournalEntry};

/// Appends an entry to the recovered journal and to the WAL that skips those numbers.
///
/// Each write takes one entry, and raises the number by at most the count of workers. So no write's
/// number exceeds its index times `MAX_CORES`, which remains true after the skip.
pub fn skip_released_numbers(log: &mut Log, journal: &mut RecoveredGroup) {
    let Some((released, _)) = journal.mark else { return };
    // `Tentative::recover` combines this with the values of earlier entries.
    let newest = released.0.saturating_mul(MAX_CORES.into());
    let numbers = JournalEntry::Numbers { newest, resolved_by: Timestamp::ZERO };
    let entry = ConsensusEntry {
        index: LogIndex(journal.entries.last().map_or(released, |last| last.index).0 + 1),
        term: Term(0),
        kind: EntryKind::Normal,
        data: postcard::to_vec(&numbers).expect("encoding to memory cannot fail").into(),
        context: Bytes::new(),
    };
    log.push_entries(JOURNAL, [&entry].into_iter());
    journal.entries.push(entry);
}
