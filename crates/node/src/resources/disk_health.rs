//! Whether this node's disk is fit: whether it has room, and whether the log's sync returns.
//!
//! * *Low*: less space is free than the reserve. Leaders refuse writes that grow the data:
//!   `DISKFULL`, an entry of the log as with a full memory (`docs/internals/decisions/0035`). The node hands
//!   its leaderships over where another replica can lead.
//! * *Out*: half of the current log segment is used, and there is no room for the next one. Then
//!   nothing goes into the log but votes: no proposals, no entries of other leaders, no tentative
//!   writes. The rest of the segment is kept for elections. Reads go on in both states.
//! * *Stalled*: a log batch is under way for longer than `Config::stall`. A leader with a stalled
//!   disk keeps its clients waiting, so it hands over, for which the other replicas do not need its
//!   disk. It is not preferred again until a while after the stall.
//!
//! The driver's reports leave out quotas and limits on the size of files. If a file finds no room
//! all the same, the disk counts as full. That ends after a pause, unless the log still lacks its
//! next segment. The pauses double.
//!
//! Invariant: the judgement rests only on the driver's reports, on errors, and on the state of the
//! log. If the driver reports nothing, there is room.

use crate::config::Config;
use crate::event::Event;
use crate::group::leader_state::Refusal;
use proto::error::{ErrorKind, Failure};
use proto::time::Mono;
use std::time::Duration;
use storage::disk::DiskError;
use storage::log::Log;

/// Once space is low, this much must be free before it is not, in hundredths of the reserve.
const HYSTERESIS_PERCENT: u64 = 125;
/// For so long after a stall the disk does not count as sound.
const CONVALESCENCE: Duration = Duration::from_secs(3);

/// The shortest and the longest pause after a file found no room, before the core tries another.
/// The try may write a whole segment of zeros.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// If a file finds no room so soon after a pause, the next pause is longer.
const SOON: Duration = Duration::from_secs(60);

/// So long after the newest batch of the log the core adds an empty one. With nothing behind it,
/// damage to the newest batch would look like a torn write.
const CAP_AFTER: Duration = Duration::from_millis(200);

/// The state of the disk.
#[derive(Clone, Debug, Default)]
pub struct DiskHealth {
    free_bytes: Option<u64>,
    /// Set while a file has found no room, whatever the driver reports.
    refused: Option<Refused>,
    /// The newest pause after a refusal, and its end.
    pause: (Duration, Mono),
    is_low: bool,
    is_out: bool,
    /// When the core sealed the newest batch.
    sealed: Option<Mono>,
    /// The same, while that batch is under way.
    syncing_since: Option<Mono>,
    is_stalled: bool,
    stalled_until: Option<Mono>,
}

/// A file found no room.
#[derive(Clone, Debug)]
struct Refused {
    /// The core tries no other file before.
    until: Mono,
    /// The free space that the driver had reported. Once there is a segment more, space was made.
    free_bytes: u64,
}

impl DiskHealth {
    /// The driver reports the free space on the folder's file system.
    pub fn report(&mut self, free_bytes: u64) {
        self.free_bytes = Some(free_bytes);
    }

    /// The free space in the driver's last report.
    pub fn free_bytes(&self) -> Option<u64> {
        self.free_bytes
    }

    /// A log batch leaves for the disk.
    pub fn sync_begins(&mut self, now: Mono) {
        (self.syncing_since, self.sealed) = (Some(now), Some(now));
    }

    /// The core was busy for so long. That time does not count against the disk.
    pub fn excuse(&mut self, span: Duration, now: Mono) {
        self.syncing_since = self.syncing_since.map(|since| now.min(since + span));
    }

    /// The log batch is durable.
    pub fn sync_ends(&mut self) {
        self.syncing_since = None;
    }

    /// Whether this node refuses writes that grow the data.
    pub fn is_low(&self) -> bool {
        self.is_low
    }

    /// Whether nothing but votes goes into the log.
    pub fn is_out(&self) -> bool {
        self.is_out
    }

    /// Whether the log's sync hangs, or did a moment ago.
    pub fn is_stalled(&self) -> bool {
        self.stalled_until.is_some()
    }

    /// Whether this node should lead, as far as its disk goes.
    pub fn may_lead(&self) -> bool {
        !self.is_low && !self.is_stalled()
    }

    /// Whether there is room for a file of so many bytes, and for the next log segment after it.
    pub fn has_room_for(&self, bytes: u64, config: &Config) -> bool {
        self.refused.is_none() && self.seems_to_have_room_for(bytes, config)
    }

    fn seems_to_have_room_for(&self, bytes: u64, config: &Config) -> bool {
        self.free_bytes.is_none_or(|free| free >= bytes.saturating_add(segment_with_margin(config)))
    }

    /// A file found no room. The core begins no other for a while.
    fn refuse(&mut self, now: Mono) {
        let (pause, over) = self.pause;
        let is_again = !pause.is_zero() && now < over + SOON;
        let pause = if is_again { (pause * 2).min(LONGEST_PAUSE) } else { FIRST_PAUSE };
        self.pause = (pause, now + pause);
        self.refused = Some(Refused { until: now + pause, free_bytes: self.free_bytes.unwrap_or(0) });
    }

    /// Whether the log may make its next segment now.
    fn may_prepare(&self, now: Mono, config: &Config) -> bool {
        self.seems_to_have_room_for(0, config)
            && self.refused.as_ref().is_none_or(|refused| {
                let more = refused.free_bytes.saturating_add(config.segment_sizes.largest_bytes);
                now >= refused.until || self.free_bytes.is_some_and(|free| free >= more)
            })
    }

    /// Judges the disk, once a tick. Returns what has changed.
    fn look(&mut self, now: Mono, log: &Log, config: &Config) -> Vec<Event> {
        let mut news = Vec::new();
        if self.may_prepare(now, config) && !log.lacks_spare() {
            self.refused = None;
        }
        if let Some(free) = self.refused.as_ref().map(|_| 0).or(self.free_bytes) {
            let reserve = config.disk_reserve_bytes;
            let needed = if self.is_low { reserve / 100 * HYSTERESIS_PERCENT } else { reserve };
            let (was_low, was_out) = (self.is_low, self.is_out);
            self.is_low = free < needed;
            self.is_out = log.lacks_spare() && free < segment_with_margin(config);
            if (was_low, was_out) != (self.is_low, self.is_out) {
                news.push(Event::DiskSpace { low: self.is_low, out: self.is_out, free_bytes: free });
            }
        }
        let is_stalled = self.syncing_since.is_some_and(|since| now - since >= config.stall);
        if is_stalled != self.is_stalled {
            self.is_stalled = is_stalled;
            news.push(Event::DiskStalled { stalled: is_stalled });
        }
        if is_stalled {
            self.stalled_until = Some(now + CONVALESCENCE);
        } else if self.stalled_until.is_some_and(|until| now >= until) {
            self.stalled_until = None;
        }
        news
    }
}

/// The bytes of the next log segment, and a quarter more, because other processes may write to the
/// same file system.
fn segment_with_margin(config: &Config) -> u64 {
    let segment = config.segment_sizes.largest_bytes;
    segment + segment / 4
}

/// The failure of a write that no node can take.
pub fn no_room() -> Failure {
    Failure::new(
        ErrorKind::DiskFull,
        "the disk is so full that nothing can be written any more, deletions neither; nothing was applied: make space on the file system of the data folder, and it goes on by itself",
    )
}

/// The reason for which this node refuses writes that grow the data, if there is one.
pub fn growth_refusal(memory_full: bool, disk_health: &DiskHealth) -> Option<Refusal> {
    match (memory_full, disk_health.is_low()) {
        (true, _) => Some(Refusal::ForMemory),
        (false, true) => Some(Refusal::ForDisk),
        (false, false) => None,
    }
}

/// The part of the node that the judgement of the disk may touch.
pub(crate) struct DiskContext<'a> {
    /// The monotonic clock.
    pub(crate) now: Mono,
    /// The node's settings.
    pub(crate) config: &'a Config,
    /// The log of the core. The judgement sets whether it may make another segment.
    pub(crate) log: &'a mut Log,
    /// The events of this drain.
    pub(crate) events: &'a mut Vec<Event>,
}

impl DiskHealth {
    /// Judges the disk, once a tick. Returns whether this changed that the node may lead.
    pub(crate) fn tick(&mut self, ctx: &mut DiskContext<'_>) -> bool {
        let could_lead = self.may_lead();
        let news = self.look(ctx.now, ctx.log, ctx.config);
        ctx.events.extend(news);
        ctx.log.set_may_prepare(self.may_prepare(ctx.now, ctx.config));
        let is_quiet = self.sealed.is_none_or(|sealed| ctx.now - sealed >= CAP_AFTER);
        if is_quiet && !self.is_out() && ctx.log.wants_cap() {
            ctx.log.cap();
        }
        could_lead != self.may_lead()
    }

    /// A file other than a log batch found no room.
    pub(crate) fn ran_out(&mut self, ctx: &mut DiskContext<'_>, error: &DiskError) {
        self.refuse(ctx.now);
        ctx.log.set_may_prepare(false);
        ctx.events.push(Event::SpaceRanOut { place: error.to_string() });
    }
}

/// The last message of a node that stops because of its disk.
pub fn fatal_disk_message(error: &DiskError) -> String {
    let what = match error {
        DiskError { full: true, .. } => "the disk is full and the log could not be written",
        DiskError { sync: true, .. } => "the disk failed to sync",
        _ => "the disk failed",
    };
    let advice = if error.full {
        "make space on the file system of the data folder and start the node again"
    } else {
        "check the disk (its cables, `dmesg`, SMART) and start the node again; it looks then at what is whole. Nothing is retried, because what a failed sync leaves behind is unknown"
    };
    format!("{what}: {error}. The node stops, because it cannot know what is durable; {advice}")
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
    fn the_last_words_name_the_file_and_the_reason_and_say_what_to_do() {
        let words = fatal_disk_message(&error(false, true));
        assert!(
            words.contains("failed to sync: log-0-00000000000000000007.seg: Input/output error (os error 5)")
        );
        assert!(words.contains("check the disk") && words.contains("Nothing is retried"), "{words}");
        let words = fatal_disk_message(&error(true, false));
        assert!(words.contains("make space") && !words.contains("SMART"), "{words}");
    }
}
