//! Disk health: whether there is free space, and whether WAL fsyncs complete.
//!
//! * *Low*: free space is below the reserve. Leaders reject writes that grow the data with
//!   `DISKFULL`, through a log entry as for the memory limit (`docs/internals/storage.md`,
//!   *A full disk*). The node transfers its leaderships where another replica can lead.
//! * *Out*: half of the current WAL segment is used, and there is no space for the next one. The
//!   rest of the segment is reserved for elections: votes, and a new leader's first entry. No other
//!   entries and no tentative writes are written. Reads continue in both states.
//! * *Stalled*: a WAL batch has been in flight for longer than `Config::stall`. A leader with a
//!   stalled disk would block its clients, so it transfers leadership, which does not need its
//!   disk. It is not preferred again until a while after the stall. If most other disks are as
//!   slow, it keeps its leaderships.
//! * *Hung*: a batch has been in flight for `HUNG_AFTER`, and none has completed in time since.
//!
//! The driver's reports do not reflect quotas or file size limits. If a write still fails for lack
//! of space, the disk counts as full. That state ends after an exponential backoff, unless the WAL
//! still lacks its next segment.
//!
//! Invariant: disk health depends only on the driver's reports, on errors, and on the state of the
//! WAL. Without a report, space is assumed to be available.

use crate::config::Config;
use crate::event::Event;
use crate::health::Waits;
use crate::outcomes::GrowthRejection;
use proto::peer::{ConsensusMessage, LogProgress};
use proto::request::error::{ErrorKind, Failure};
use proto::time::Mono;
use std::time::Duration;
use storage::disk::DiskError;
use storage::log::Log;

/// Once space is low, this percentage of the reserve must be free to clear the state.
const HYSTERESIS_PERCENT: u64 = 125;
/// How long after a stall the disk still counts as unhealthy.
const STALL_COOLDOWN: Duration = Duration::from_secs(3);

/// For this long after a stall, another must be expected.
const STALL_MEMORY: Duration = Duration::from_secs(15);
/// A disk that takes this long for a batch no longer counts as merely slow.
const HUNG_AFTER: Duration = Duration::from_secs(5);
/// A single fsync of this length counts as the disk's speed, although the others are fast.
const BURST_FROM: Duration = Duration::from_millis(250);
/// The time per byte of a large batch that does not count as slowness: 100 MB a second.
const TRANSFER_NS_PER_BYTE: u64 = 10;
/// A suspect disk without other work gets an empty batch this often, so that its recovery shows.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum and maximum backoff after a write ran out of space. A retry may write a whole
/// segment of zeros.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// The backoff doubles if a write runs out of space again within this time.
const BACKOFF_RESET: Duration = Duration::from_secs(60);

/// The core appends an empty WAL batch this long after the newest one. Without a successor,
/// corruption of the newest batch would look like a torn write.
const CAP_AFTER: Duration = Duration::from_millis(200);

/// The most data that a replica without space accepts before a new leader's first entry.
const MAX_ELECTION_APPEND_BYTES: usize = 256 * 1024;

/// The state of the disk.
#[derive(Clone, Debug, Default)]
pub struct DiskHealth {
    free_bytes: Option<u64>,
    /// Set after a write ran out of space, regardless of the driver's reports.
    out_of_space: Option<OutOfSpace>,
    /// The latest backoff, and its end.
    backoff: (Duration, Mono),
    is_low: bool,
    is_out: bool,
    /// When the core sealed the newest batch.
    sealed: Option<Mono>,
    /// When the batch in flight was sealed, or since when records have waited for a segment.
    syncing_since: Option<Mono>,
    /// For how much of that time the core would not have noticed its end.
    unnoticed: Duration,
    fsyncs: Waits,
    is_hung: bool,
    /// Whether it seems slow in any comparison, and whether most other disks are as slow.
    is_suspect: bool,
    is_slowness_shared: bool,
    is_stalled: bool,
    stalled_until: Option<Mono>,
    last_stall: Option<Mono>,
}

/// A write that ran out of space.
#[derive(Clone, Debug)]
struct OutOfSpace {
    /// The core starts no other file before this time.
    until: Mono,
    /// The free space last reported. An increase by one segment means that space was freed.
    free_bytes: u64,
}

impl DiskHealth {
    /// Records the free space on the data directory's file system.
    pub fn report(&mut self, free_bytes: u64) {
        self.free_bytes = Some(free_bytes);
    }

    /// The free space in the driver's last report.
    pub fn free_bytes(&self) -> Option<u64> {
        self.free_bytes
    }

    /// Records the start of a WAL write.
    pub fn sync_begins(&mut self, now: Mono) {
        self.syncing_since = Some(now);
        self.sealed = Some(now);
        self.unnoticed = Duration::ZERO;
    }

    /// The core was busy for this long. That time does not count against the disk.
    pub fn excuse(&mut self, span: Duration, now: Mono) {
        self.syncing_since = self.syncing_since.map(|since| now.min(since + span));
    }

    /// A timer is this late, so the core has not run for a while. Unless that is short, it does not
    /// count for the speed of the disk.
    pub fn note_delay(&mut self, delay: Duration, tick: Duration) {
        if delay >= tick {
            self.unnoticed += delay + tick;
        }
    }

    /// The WAL batch of this size is durable. Returns how long it took.
    pub fn sync_ends(&mut self, bytes: u64, now: Mono) -> Duration {
        let took = self.syncing_since.take().map_or(Duration::ZERO, |since| now - since);
        let explained = self.unnoticed + Duration::from_nanos(bytes * TRANSFER_NS_PER_BYTE);
        self.fsyncs.record(took.saturating_sub(explained), now);
        self.is_hung &= took >= HUNG_AFTER;
        took
    }

    /// How long an fsync takes at present, once there has been one.
    pub fn fsync(&self, now: Mono) -> Option<Duration> {
        let pending = self.syncing_since.map_or(Duration::ZERO, |since| now - since);
        let longest = self.fsyncs.longest(now).max(pending.saturating_sub(self.unnoticed));
        self.fsyncs.typical(now).max(Some(longest).filter(|longest| *longest >= BURST_FROM))
    }

    /// Records the result of comparing that with its past and with the other nodes.
    pub fn set_comparison(&mut self, is_suspect: bool, is_slowness_shared: bool) {
        self.is_suspect = is_suspect;
        self.is_slowness_shared = is_slowness_shared;
    }

    /// Whether the WAL makes entries durable.
    pub fn progress(&self, now: Mono) -> LogProgress {
        if self.is_out || self.is_hung {
            LogProgress::Stopped
        } else if self.last_stall.is_some_and(|at| now - at < STALL_MEMORY) {
            LogProgress::Stalled
        } else {
            LogProgress::Steady
        }
    }

    /// Whether the WAL's fsync has not completed for seconds.
    pub fn is_hung(&self) -> bool {
        self.is_hung
    }

    /// Whether this node rejects writes that grow the data.
    pub fn is_low(&self) -> bool {
        self.is_low
    }

    /// Whether only votes are written to the WAL.
    pub fn is_out(&self) -> bool {
        self.is_out
    }

    /// Whether the WAL's fsync is stalled, or was recently.
    pub fn is_stalled(&self) -> bool {
        self.stalled_until.is_some()
    }

    /// Whether the disk is healthy enough for this node to lead.
    pub fn may_lead(&self) -> bool {
        !self.is_low && (!self.is_stalled() || self.is_slowness_shared)
    }

    /// Whether there is space for a file of this many bytes, and for the next WAL segment after it.
    pub fn has_room_for(&self, bytes: u64, config: &Config) -> bool {
        self.out_of_space.is_none() && self.seems_to_have_room_for(bytes, config)
    }

    fn seems_to_have_room_for(&self, bytes: u64, config: &Config) -> bool {
        self.free_bytes.is_none_or(|free| free >= bytes.saturating_add(segment_with_margin(config)))
    }

    /// Starts a backoff after a write ran out of space.
    fn begin_backoff(&mut self, now: Mono) {
        let (backoff, over) = self.backoff;
        let is_again = !backoff.is_zero() && now < over + BACKOFF_RESET;
        let backoff = if is_again { (backoff * 2).min(MAX_BACKOFF) } else { MIN_BACKOFF };
        self.backoff = (backoff, now + backoff);
        self.out_of_space =
            Some(OutOfSpace { until: now + backoff, free_bytes: self.free_bytes.unwrap_or(0) });
    }

    /// Whether the log may make its next segment now.
    fn may_prepare(&self, now: Mono, config: &Config) -> bool {
        self.seems_to_have_room_for(0, config)
            && self.out_of_space.as_ref().is_none_or(|out_of_space| {
                let more = out_of_space.free_bytes.saturating_add(config.segment_sizes.largest_bytes);
                now >= out_of_space.until || self.free_bytes.is_some_and(|free| free >= more)
            })
    }

    /// Updates the state and returns events for any changes.
    fn update(&mut self, now: Mono, log: &Log, config: &Config) -> Vec<Event> {
        let mut events = Vec::new();
        if self.may_prepare(now, config) && !log.lacks_spare() {
            self.out_of_space = None;
        }
        if let Some(free) = self.out_of_space.as_ref().map(|_| 0).or(self.free_bytes) {
            let reserve = config.disk_reserve_bytes;
            let needed = if self.is_low { reserve / 100 * HYSTERESIS_PERCENT } else { reserve };
            let was_low = self.is_low;
            let was_out = self.is_out;
            self.is_low = free < needed;
            self.is_out = log.lacks_spare() && free < segment_with_margin(config);
            if (was_low, was_out) != (self.is_low, self.is_out) {
                events.push(Event::DiskSpace { low: self.is_low, out: self.is_out, free_bytes: free });
            }
        }
        // The next segment may be what hangs.
        if !log.in_flight() {
            let is_blocked = log.has_queued() && log.needs_segment() && !self.is_out;
            self.syncing_since = is_blocked.then(|| self.syncing_since.unwrap_or(now));
            self.unnoticed = Duration::ZERO;
        }
        self.is_hung |= self.syncing_since.is_some_and(|since| now - since >= HUNG_AFTER);
        let is_stalled = self.syncing_since.is_some_and(|since| now - since >= config.stall);
        if is_stalled != self.is_stalled {
            self.is_stalled = is_stalled;
            events.push(Event::DiskStalled { stalled: is_stalled });
        }
        if is_stalled {
            self.stalled_until = Some(now + STALL_COOLDOWN);
            self.last_stall = Some(now);
        } else if self.stalled_until.is_some_and(|until| now >= until) {
            self.stalled_until = None;
        }
        events
    }
}

/// The bytes of the next WAL segment, and a quarter more, because other processes may write to the
/// same file system.
fn segment_with_margin(config: &Config) -> u64 {
    let segment = config.segment_sizes.largest_bytes;
    segment + segment / 4
}

/// Whether a replica that is out of space must ignore this append. A new leader serves no read
/// until its first, empty entry is committed, so a short append that ends with it is accepted.
pub fn needs_space(append: &ConsensusMessage) -> bool {
    append.entries.last().is_some_and(|last| !last.data.is_empty() || last.term != append.term)
        || append.entries.iter().map(|entry| entry.data.len()).sum::<usize>() > MAX_ELECTION_APPEND_BYTES
}

/// The error for a write that no node has space for.
pub fn no_room() -> Failure {
    Failure::new(
        ErrorKind::DiskFull,
        "the disk is full and no write can be logged, not even a deletion; nothing was applied: free space on the file system of the data directory, and writes resume automatically",
    )
}

/// The reason for which this node rejects writes that grow the data, if there is one.
pub fn growth_rejection(memory_full: bool, disk_health: &DiskHealth) -> Option<GrowthRejection> {
    match (memory_full, disk_health.is_low()) {
        (true, _) => Some(GrowthRejection::ForMemory),
        (false, true) => Some(GrowthRejection::ForDisk),
        (false, false) => None,
    }
}

/// The parts of the node that the disk health check may use.
pub struct DiskContext<'a> {
    /// The monotonic clock.
    pub now: Mono,
    /// The node's settings.
    pub config: &'a Config,
    /// The WAL. The check sets whether it may create another segment.
    pub log: &'a mut Log,
    /// The events of this flush.
    pub events: &'a mut Vec<Event>,
}

impl DiskHealth {
    /// Checks the disk, once per tick. Returns whether `may_lead` changed.
    pub fn tick(&mut self, ctx: &mut DiskContext<'_>) -> bool {
        let could_lead = self.may_lead();
        let events = self.update(ctx.now, ctx.log, ctx.config);
        ctx.events.extend(events);
        ctx.log.set_may_prepare(self.may_prepare(ctx.now, ctx.config));
        let is_quiet_for = |span| self.sealed.is_none_or(|sealed| ctx.now - sealed >= span);
        let is_idle = !ctx.log.in_flight() && !ctx.log.has_queued();
        let needs_probe = (self.is_suspect || self.is_hung) && is_idle && is_quiet_for(PROBE_INTERVAL);
        if !self.is_out() && (needs_probe || is_quiet_for(CAP_AFTER) && ctx.log.wants_cap()) {
            ctx.log.cap();
        }
        could_lead != self.may_lead()
    }

    /// Records that a write other than a WAL batch ran out of space.
    pub fn ran_out(&mut self, ctx: &mut DiskContext<'_>, error: &DiskError) {
        self.begin_backoff(ctx.now);
        ctx.log.set_may_prepare(false);
        ctx.events.push(Event::SpaceRanOut { place: error.to_string() });
    }
}

/// The message with which a node stops after a disk error.
pub fn fatal_disk_message(error: &DiskError) -> String {
    let what = match error {
        DiskError { full: true, .. } => "cannot write the write-ahead log because the disk is full",
        DiskError { sync: true, .. } => "fsync failed",
        _ => "disk I/O failed",
    };
    let advice = if error.full {
        "free space on the file system of the data directory and restart the node"
    } else {
        "check the disk (cables, `dmesg`, SMART) and restart the node, which then verifies its data. The operation is not retried, because the state on disk after a failed fsync is unknown"
    };
    format!(
        "{what}: {error}. The node is stopping because it cannot determine which writes are durable; {advice}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(full: bool, sync: bool) -> DiskError {
        DiskError {
            place: "log-0-00000000000000000007.seg".into(),
            message: "Input/output error (os error 5)".into(),
            full,
            sync,
        }
    }

    #[test]
    fn fatal_message_has_file_cause_and_remedy() {
        let message = fatal_disk_message(&error(false, true));
        assert!(
            message.contains("fsync failed: log-0-00000000000000000007.seg: Input/output error (os error 5)")
        );
        assert!(message.contains("check the disk") && message.contains("not retried"), "{message}");
        let message = fatal_disk_message(&error(true, false));
        assert!(message.contains("free space") && !message.contains("SMART"), "{message}");
    }
}
