//! Limits the CPU time and disk bandwidth that a worker spends on its own snapshots.
//!
//! No client waits for a snapshot, so the core writes a few pieces per tick. It writes at full
//! speed only when the WAL still outgrows its limit, or disk space is short
//! (`docs/internals/storage.md`, *Snapshots*).
//!
//! `snapshots` chooses the next group and writes its file.

/// About 20 MB a second.
pub(crate) const PIECES_PER_TICK: u64 = 4;
/// The WAL may always grow to this size.
const MIN_LOG_LIMIT_BYTES: u64 = 128 * 1024 * 1024;
/// Truncating the WAL requires rewriting all data. So the limit grows with the data, and the cost
/// per write stays constant. Startup reads the whole WAL, so the limit is only a fraction of the
/// data.
const DATA_PER_LOG: u64 = 4;
/// The WAL releases whole segments and keeps spares, so it normally exceeds its limit by up to this
/// much.
const SLACK_BYTES: u64 = 384 * 1024 * 1024;
/// With this much more log than data, rewriting all data is cheap compared to the space it frees.
const BLOATED_LOG_PER_DATA: u64 = 16;

/// Whether the log is above its limit and far larger than the data, as after `FLUSHALL`.
pub fn is_bloated(log_bytes: u64, data_bytes: u64) -> bool {
    log_bytes > MIN_LOG_LIMIT_BYTES && log_bytes / BLOATED_LOG_PER_DATA > data_bytes
}

/// The free space above which a node spends some of it to write less: on deltas, and on released
/// segments of the WAL.
pub fn spare_bytes(data_bytes: u64) -> u64 {
    data_bytes / 2 + SLACK_BYTES
}

/// The size up to which the WAL keeps released segments, because it will grow that far again.
pub fn reused_log_bytes(data_bytes: u64) -> u64 {
    (log_limit_bytes(data_bytes) + SLACK_BYTES).min(data_bytes.saturating_mul(BLOATED_LOG_PER_DATA))
}

fn log_limit_bytes(data_bytes: u64) -> u64 {
    MIN_LOG_LIMIT_BYTES.max(data_bytes / DATA_PER_LOG)
}

/// How urgently the log needs snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogPressure {
    /// It is within its limit.
    #[default]
    None,
    /// The groups that pin its oldest segment need a snapshot.
    Some,
    /// They need it as soon as possible.
    High,
}

impl LogPressure {
    /// The pressure for these WAL and data sizes. `has_room` returns whether the disk has space for
    /// that many more bytes.
    pub fn of(log_bytes: u64, data_bytes: u64, has_room: impl Fn(u64) -> bool) -> LogPressure {
        let limit_bytes = log_limit_bytes(data_bytes);
        let is_short = log_bytes > MIN_LOG_LIMIT_BYTES && !has_room(limit_bytes + SLACK_BYTES);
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
