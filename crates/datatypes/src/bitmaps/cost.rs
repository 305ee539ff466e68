//! The cost of the operations on bitmaps and HyperLogLogs.

use crate::collection::bytes_of;
use crate::growth::{Addition, Size};
use crate::work::Task;
use proto::ops::{BitOperation, BitStep, BitmapRead, BitmapWrite};
use storage::state::ShardState;

/// The memory of the largest HyperLogLog that PFADD writes.
const HYPERLOGLOG_BYTES: u64 = 14 * 1024;

/// Where a field of a bitmap ends, in bytes.
fn end_of(step: &BitStep) -> u64 {
    let (BitStep::Get(field) | BitStep::Set(field, ..) | BitStep::IncrBy(field, ..)) = step;
    (field.offset_bits + u64::from(field.width_bits)).div_ceil(8)
}

pub(crate) fn effort(state: &ShardState, read: &BitmapRead) -> usize {
    match read {
        BitmapRead::Get { .. } | BitmapRead::Fields { .. } => 1,
        BitmapRead::Count { .. } | BitmapRead::Position { .. } | BitmapRead::HyperLogLogCount { .. } => {
            read.keys().iter().map(|key| 1 + bytes_of(state, key) as usize / 64).sum()
        }
    }
}

pub(crate) fn read_task(read: &BitmapRead) -> Task<'_> {
    match read {
        BitmapRead::Count { key, range } => Task::CountsBits(key, *range),
        BitmapRead::Position { key, bit, range } => Task::FindsBit(key, *bit, *range),
        BitmapRead::HyperLogLogCount { keys } => Task::MergesSketches(keys.len()),
        BitmapRead::Get { .. } | BitmapRead::Fields { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &BitmapWrite) -> Task<'_> {
    match write {
        BitmapWrite::Set { key, .. } | BitmapWrite::Fields { key, .. } => Task::Rewrites(key),
        BitmapWrite::Combine { keys, operation, .. } => Task::CombinesBits(keys, *operation),
        BitmapWrite::HyperLogLogMerge { keys, .. } => Task::MergesSketches(1 + keys.len()),
        BitmapWrite::HyperLogLogAdd { key, .. } => Task::Copies(key),
    }
}

pub(crate) fn addition(write: &BitmapWrite) -> Addition<'_> {
    let (to, from) = write.keys();
    let size = match write {
        BitmapWrite::Set { offset, .. } => Size::Edited { end: offset / 8 + 1, places: 1, bytes: 0 },
        BitmapWrite::Fields { steps, .. } => {
            Size::Edited { end: steps.iter().map(end_of).max().unwrap_or(0), places: steps.len(), bytes: 1 }
        }
        BitmapWrite::Combine { operation, .. } => Size::Bits { fills: *operation == BitOperation::Not },
        BitmapWrite::HyperLogLogAdd { .. } | BitmapWrite::HyperLogLogMerge { .. } => {
            Size::Bytes(HYPERLOGLOG_BYTES)
        }
    };
    Addition::Made { size, from, to }
}
