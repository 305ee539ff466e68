//! Decides whether stable reads are on at this node.
//!
//! Images cost memory and time, so a node keeps them only while its setting or the cluster's
//! clients call for it. It pauses if they grow too large, or if the cut no longer follows the logs.

use metadata::settings::StableReadsMode;
use proto::hlc::Timestamp;
use proto::time::Mono;
use std::time::Duration;

/// With the setting `auto`, how long after the last causal request stable reads stay on.
pub(super) const USE_LASTS: Duration = Duration::from_secs(3_600);
/// How long a pause lasts.
const PAUSE: Duration = Duration::from_secs(60);
/// How long the logs may advance without the cut.
const MAX_STALL: Duration = Duration::from_secs(5);
/// Logs without a new entry for this long no longer count as advancing.
const REST: Duration = Duration::from_secs(1);

/// Whether a node keeps the promise of stable reads, or why not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StableStatus {
    /// It does.
    On,
    /// It keeps images, but its cut has not reached the oldest ones of every shard.
    Starting,
    /// No client has made a causal request lately.
    #[default]
    Unused,
    /// The setting is `off`.
    Disabled,
    /// The cluster has not enabled the oldest protocol version of this build yet.
    Upgrading,
    /// The node lacks a shard, and so do the nodes of its region that keep a cut.
    LacksShards,
    /// It has paused, because its images grew too large.
    TooLarge,
    /// It has paused, because its cut stood still while its logs advanced.
    Stalled,
}

impl StableStatus {
    /// The word for it in reports.
    pub fn name(self) -> &'static str {
        match self {
            StableStatus::On => "on",
            StableStatus::Starting => "starting",
            StableStatus::Unused => "unused",
            StableStatus::Disabled => "off",
            StableStatus::Upgrading => "upgrading",
            StableStatus::LacksShards => "lacks-shards",
            StableStatus::TooLarge => "paused-for-memory",
            StableStatus::Stalled => "paused-for-stall",
        }
    }
}

impl serde::Serialize for StableStatus {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// What the decision depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conditions {
    pub(super) mode: StableReadsMode,
    pub(super) has_protocol: bool,
    pub(super) has_all_shards: bool,
    pub(super) is_isolated: bool,
    pub(super) are_images_too_large: bool,
    /// The time of the newest entry of any shard, and that of the cut.
    pub(super) newest: Timestamp,
    pub(super) cut: Timestamp,
}

/// The logs have advanced since the cut last did.
#[derive(Clone, Copy, Debug)]
struct Stall {
    since: Mono,
    advanced: Mono,
}

#[derive(Debug, Default)]
pub(super) struct Switch {
    /// Until when the cluster counts as using the causal level.
    used_until: Option<Mono>,
    pause: Option<(Mono, StableStatus)>,
    /// The times of the last update.
    newest: Timestamp,
    cut: Timestamp,
    stall: Option<Stall>,
}

impl Switch {
    /// Records that some node had a causal request this long ago.
    pub(super) fn note_use(&mut self, now: Mono, age: Duration) {
        self.used_until = self.used_until.max(Some(now + USE_LASTS.saturating_sub(age)));
    }

    /// Returns why stable reads are off, or `None` if they are on.
    pub(super) fn update(&mut self, now: Mono, conditions: Conditions) -> Option<StableStatus> {
        // An isolated node cannot tell whether the others still have causal requests.
        if !conditions.is_isolated {
            self.used_until.take_if(|until| now >= *until);
        }
        self.pause.take_if(|(until, _)| now >= *until);
        if conditions.are_images_too_large {
            self.pause = Some((now + PAUSE, StableStatus::TooLarge));
        } else if self.has_stalled(now, conditions) {
            self.pause = Some((now + PAUSE, StableStatus::Stalled));
        }
        match conditions.mode {
            StableReadsMode::Off => Some(StableStatus::Disabled),
            StableReadsMode::Auto if self.used_until.is_none() => Some(StableStatus::Unused),
            _ if !conditions.has_protocol => Some(StableStatus::Upgrading),
            _ if !conditions.has_all_shards => Some(StableStatus::LacksShards),
            _ => self.pause.map(|(_, why)| why),
        }
    }

    fn has_stalled(&mut self, now: Mono, Conditions { newest, cut, .. }: Conditions) -> bool {
        let has_cut_moved = std::mem::replace(&mut self.cut, cut) != cut;
        let have_logs_moved = std::mem::replace(&mut self.newest, newest) < newest;
        self.stall.take_if(|stall| has_cut_moved || newest <= cut || now - stall.advanced >= REST);
        if !have_logs_moved || newest <= cut {
            return false;
        }
        let stall = self.stall.get_or_insert(Stall { since: now, advanced: now });
        stall.advanced = now;
        self.stall.take_if(|stall| now - stall.since >= MAX_STALL).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEALTHY: Conditions = Conditions {
        mode: StableReadsMode::Auto,
        has_protocol: true,
        has_all_shards: true,
        is_isolated: false,
        are_images_too_large: false,
        newest: Timestamp::ZERO,
        cut: Timestamp::ZERO,
    };

    fn at(ms: u64) -> Mono {
        Mono(ms * 1_000_000)
    }

    fn used() -> Switch {
        let mut switch = Switch::default();
        switch.note_use(at(0), Duration::ZERO);
        switch
    }

    #[test]
    fn auto_lasts_an_hour_and_through_any_isolation() {
        assert_eq!(Switch::default().update(at(0), HEALTHY), Some(StableStatus::Unused));
        let mut switch = used();
        assert_eq!(switch.update(at(3_599_000), HEALTHY), None);
        assert_eq!(switch.update(at(9_000_000), Conditions { is_isolated: true, ..HEALTHY }), None);
        assert_eq!(switch.update(at(9_000_001), HEALTHY), Some(StableStatus::Unused));
    }

    #[test]
    fn large_images_cause_a_pause_of_a_minute() {
        let (mut switch, too_large) = (used(), Some(StableStatus::TooLarge));
        assert_eq!(switch.update(at(0), Conditions { are_images_too_large: true, ..HEALTHY }), too_large);
        assert_eq!([59_000, 60_000].map(|ms| switch.update(at(ms), HEALTHY)), [too_large, None]);
    }

    #[test]
    fn a_cut_may_stand_still_only_while_the_logs_do() {
        let advanced = |ms| Conditions { newest: Timestamp(10 + ms), cut: Timestamp(5), ..HEALTHY };
        let mut switch = used();
        assert!((0..600).all(|second| switch.update(at(1_000 * second), advanced(0)).is_none()));
        let mut after_return =
            (0..=50).map(|step| switch.update(at(600_000 + 100 * step), advanced(1 + step)));
        assert!(after_return.by_ref().take(50).all(|off| off.is_none()));
        assert_eq!(after_return.next(), Some(Some(StableStatus::Stalled)));
    }
}
