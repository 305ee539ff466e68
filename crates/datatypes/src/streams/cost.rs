//! The cost of the operations on streams.

use crate::collection::borrow;
use crate::growth::Addition;
use crate::work::Task;
use bytes::Bytes;
use proto::ops::{References, StreamRead, StreamWrite};
use storage::state::{ShardState, Stream};

/// A consumer rarely receives more entries at once.
const MAX_DELIVERED_ENTRIES: u64 = 1_000;

pub(crate) fn effort(state: &ShardState, read: &StreamRead) -> usize {
    let entries = |key: &Bytes| borrow(state, key).ok().flatten().map_or(0, Stream::len);
    let most = |count: u64| match count {
        0 => read.keys().iter().map(entries).sum(),
        count => count as usize,
    };
    match read {
        StreamRead::Range { count, .. } => most(count.unwrap_or(0)),
        StreamRead::Read { count, .. }
        | StreamRead::FullInfo { count, .. }
        | StreamRead::RevisedFullInfo { count, .. } => most(*count),
        StreamRead::Pending { count, .. } => *count as usize,
        StreamRead::Len { .. }
        | StreamRead::LastIds { .. }
        | StreamRead::PendingSummary { .. }
        | StreamRead::Info { .. }
        | StreamRead::Groups { .. }
        | StreamRead::Consumers { .. }
        | StreamRead::RevisedGroups { .. } => 1,
    }
}

pub(crate) fn read_task(read: &StreamRead) -> Task<'_> {
    match read {
        StreamRead::Range { .. }
        | StreamRead::Len { .. }
        | StreamRead::Read { .. }
        | StreamRead::LastIds { .. }
        | StreamRead::PendingSummary { .. }
        | StreamRead::Pending { .. }
        | StreamRead::Info { .. }
        | StreamRead::FullInfo { .. }
        | StreamRead::Groups { .. }
        | StreamRead::Consumers { .. }
        | StreamRead::RevisedFullInfo { .. }
        | StreamRead::RevisedGroups { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &StreamWrite) -> Task<'_> {
    match write {
        StreamWrite::DeleteEx { key, ids, references: References::Delete | References::Respect, .. } => {
            Task::ChecksGroups(key, ids.len())
        }
        StreamWrite::Add { key, trim: Some(trim), .. } | StreamWrite::Trim { key, trim }
            if trim.roughly.options().is_some() =>
        {
            Task::ChecksGroups(key, 1)
        }
        StreamWrite::Add { .. }
        | StreamWrite::Delete { .. }
        | StreamWrite::Trim { .. }
        | StreamWrite::SetId { .. }
        | StreamWrite::CreateGroup { .. }
        | StreamWrite::SetGroup { .. }
        | StreamWrite::DestroyGroup { .. }
        | StreamWrite::CreateConsumer { .. }
        | StreamWrite::DeleteConsumer { .. }
        | StreamWrite::ReadGroup { .. }
        | StreamWrite::Acknowledge { .. }
        | StreamWrite::Claim { .. }
        | StreamWrite::AutoClaim { .. }
        | StreamWrite::DeleteEx { .. }
        | StreamWrite::RevisedSetId { .. }
        | StreamWrite::RevisedSetCounters { .. }
        | StreamWrite::Release { .. } => Task::Bounded,
    }
}

pub(crate) fn addition(write: &StreamWrite) -> Addition<'_> {
    match write {
        StreamWrite::Add { .. } | StreamWrite::CreateGroup { .. } | StreamWrite::CreateConsumer { .. } => {
            Addition::Elements(1)
        }
        StreamWrite::ReadGroup { no_ack, .. } if no_ack.is_on() => Addition::Nothing,
        StreamWrite::ReadGroup { count, .. } => {
            Addition::Elements((*count).clamp(1, MAX_DELIVERED_ENTRIES) as usize)
        }
        StreamWrite::Claim { ids, .. } | StreamWrite::Release { ids, force: true, .. } => {
            Addition::Elements(ids.len())
        }
        StreamWrite::Delete { .. }
        | StreamWrite::Trim { .. }
        | StreamWrite::SetId { .. }
        | StreamWrite::SetGroup { .. }
        | StreamWrite::DestroyGroup { .. }
        | StreamWrite::DeleteConsumer { .. }
        | StreamWrite::Acknowledge { .. }
        | StreamWrite::AutoClaim { .. }
        | StreamWrite::DeleteEx { .. }
        | StreamWrite::RevisedSetId { .. }
        | StreamWrite::RevisedSetCounters { .. }
        | StreamWrite::Release { .. } => Addition::Nothing,
    }
}
