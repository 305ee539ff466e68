//! How much of the processor and the disk a core gives to its own snapshots.
//!
//! No client waits for a snapshot, so the core writes a few pieces a tick. It writes as fast as it
//! can only when the log outgrows its limit all the same, or the disk runs short
//! (`docs/internals/decisions/0063`).
//!
//! Not here: which group is next, and its file (`snapshots`).

/// About 20 MB a second.
pub(super) const PIECES_PER_TICK: u64 = 4;
/// The log may always have so much.
const LEAST_LOG_LIMIT_BYTES: u64 = 128 * 1024 * 1024;
/// To release the log, all data is written again. So the limit grows with the data, and a write
/// costs the same however much there is. A start reads the whole log, so it stays a fraction.
const DATA_PER_LOG: u64 = 4;
/// The log releases whole segments, and keeps some ready. So much above its limit is usual.
const SLACK_BYTES: u64 = 384 * 1024 * 1024;
/// With this much more log than data, rewriting all data is cheap compared to the space it frees.
const BLOATED_LOG_PER_DATA: u64 = 16;

/// Whether the log is above its limit and far larger than the data, as after `FLUSHALL`.
pub(crate) fn is_bloated(log_bytes: u64, data_bytes: u64) -> bool {
    log_bytes > LEAST_LOG_LIMIT_BYTES && log_bytes / BLOATED_LOG_PER_DATA > data_bytes
}

/// How urgently the log needs snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LogPressure {
    /// It is within its limit.
    #[default]
    None,
    /// The groups that keep its oldest segment need one.
    Some,
    /// They need it as soon as possible.
    High,
}

impl LogPressure {
    /// That of a node with so much log and data. `has_room` tells whether its disk has room for so
    /// many more bytes.
    pub(crate) fn of(log_bytes: u64, data_bytes: u64, has_room: impl Fn(u64) -> bool) -> LogPressure {
        let limit_bytes = LEAST_LOG_LIMIT_BYTES.max(data_bytes / DATA_PER_LOG);
        let is_short = log_bytes > LEAST_LOG_LIMIT_BYTES && !has_room(limit_bytes + SLACK_BYTES);
        if is_short || log_bytes > limit_bytes + SLACK_BYTES {
            LogPressure::High
        } else if log_bytes > limit_bytes {
            LogPressure::Some
        } else {
            LogPressure::None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1024 * 1024;

    #[test]
    fn the_limit_of_the_log_grows_with_the_data_while_the_disk_has_room() {
        for (log_mib, data_mib, room_mib, pressure) in [
            (128, 0, 0, LogPressure::None),
            (129, 0, 9_000, LogPressure::Some),
            (513, 0, 9_000, LogPressure::High),
            (2_000, 8_000, 9_000, LogPressure::None),
            (2_001, 8_000, 9_000, LogPressure::Some),
            (2_385, 8_000, 9_000, LogPressure::High),
            (129, 8_000, 2_000, LogPressure::High),
        ] {
            let found = LogPressure::of(log_mib * MIB, data_mib * MIB, |bytes| bytes <= room_mib * MIB);
            assert_eq!(found, pressure, "{log_mib} MiB of log, {data_mib} of data, {room_mib} of room");
        }
    }
}
