//! The cost of the operations on hashes.

use crate::collection::look;
use crate::compact::scan_effort;
use crate::effort::drawn;
use crate::growth::Addition;
use crate::work::Task;
use proto::ops::{HashRead, HashWrite};
use storage::state::{Hash, ShardState};

pub(crate) fn effort(state: &ShardState, read: &HashRead) -> usize {
    let len = |key: &[u8]| look::<Hash>(state, key).ok().flatten().map_or(0, |hash| hash.len());
    match read {
        HashRead::GetAll { key } | HashRead::Keys { key } | HashRead::Values { key } => len(key),
        HashRead::MGet { fields, .. } | HashRead::Ttl { fields, .. } => fields.len(),
        HashRead::RandomField { key, count, .. } => drawn(state, key, *count),
        HashRead::LegacyScan { scan, .. } | HashRead::LegacyScanNames { scan, .. } => scan.count as usize,
        HashRead::Scan { key, scan, .. } => scan_effort(len(key), scan.count),
        HashRead::Get { .. } | HashRead::Len { .. } | HashRead::Exists { .. } | HashRead::StrLen { .. } => 1,
    }
}

pub(crate) fn read_task(read: &HashRead) -> Task<'_> {
    match read {
        HashRead::LegacyScan { key, scan }
        | HashRead::LegacyScanNames { key, scan }
        | HashRead::Scan { key, scan, .. } => Task::ScansElements(key, scan.count, scan.pattern.as_ref()),
        HashRead::Get { .. }
        | HashRead::MGet { .. }
        | HashRead::GetAll { .. }
        | HashRead::Keys { .. }
        | HashRead::Values { .. }
        | HashRead::Len { .. }
        | HashRead::Exists { .. }
        | HashRead::StrLen { .. }
        | HashRead::RandomField { .. }
        | HashRead::Ttl { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &HashWrite) -> Task<'_> {
    match write {
        HashWrite::GetEx { key, fields, .. } => Task::ReturnsFields(key, fields),
        HashWrite::IncrByFloat { key, field, delta } => Task::AddsFloat { key, field: Some(field), delta },
        HashWrite::Set { .. }
        | HashWrite::SetNx { .. }
        | HashWrite::Delete { .. }
        | HashWrite::IncrBy { .. }
        | HashWrite::Expire { .. }
        | HashWrite::Persist { .. }
        | HashWrite::SetEx { .. }
        | HashWrite::SetExIf { .. }
        | HashWrite::GetDel { .. } => Task::Bounded,
    }
}

pub(crate) fn addition(write: &HashWrite) -> Addition<'_> {
    match write {
        HashWrite::Set { fields, .. } => Addition::Elements(fields.len()),
        HashWrite::Expire { fields, .. } => Addition::Elements(fields.len()),
        // Each may also get an expiry.
        HashWrite::SetEx { fields, .. } | HashWrite::SetExIf { fields, .. } => {
            Addition::Elements(2 * fields.len())
        }
        HashWrite::SetNx { .. } | HashWrite::IncrBy { .. } => Addition::Elements(1),
        HashWrite::IncrByFloat { .. } => Addition::Float,
        HashWrite::Delete { .. }
        | HashWrite::Persist { .. }
        | HashWrite::GetEx { .. }
        | HashWrite::GetDel { .. } => Addition::Nothing,
    }
}
