//! Decides whether stable reads are on at this node.
//!
//! Earlier versions cost memory and time, so a node keeps them only while its setting or the
//! cluster's clients call for it. If the cut no longer follows the logs, the node drops them and
//! starts again from its present state. That costs no more than staying on.

use metadata::settings::StableReadsMode;
use proto::hlc::Timestamp;
use proto::time::Mono;
use std::time::Duration;
use worker::levels::StableStatus;

/// With the setting `auto`, how long after the last causal request stable reads stay on.
pub(super) const USE_LASTS: Duration = Duration::from_secs(3_600);
/// How long the logs may advance without the cut.
const MAX_STALL: Duration = Duration::from_secs(5);
/// Logs without a new entry for this long no longer count as advancing.
const REST: Duration = Duration::from_secs(1);

/// What the decision depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conditions {
    pub(super) mode: StableReadsMode,
    pub(super) has_protocol: bool,
    pub(super) has_all_shards: bool,
    pub(super) is_isolated: bool,
    pub(super) is_current: bool,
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
        match conditions.mode {
            StableReadsMode::Off => Some(StableStatus::Disabled),
            StableReadsMode::Auto if self.used_until.is_none() => Some(StableStatus::Unused),
            _ if !conditions.has_protocol => Some(StableStatus::Upgrading),
            _ if !conditions.has_all_shards => Some(StableStatus::LacksShards),
            // Its region peers would otherwise wait for its reports.
            _ if !conditions.is_current => Some(StableStatus::Behind),
            _ => None,
        }
    }

    /// Call it when stable reads start again for another reason.
    pub(super) fn forget_stall(&mut self) {
        self.stall = None;
    }

    /// Whether the logs have advanced for too long without the cut, so that it must start again.
    pub(super) fn has_stalled(&mut self, now: Mono, Conditions { newest, cut, .. }: Conditions) -> bool {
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
        is_current: true,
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
    fn a_cut_may_stand_still_only_while_the_logs_do() {
        let advanced = |ms| Conditions { newest: Timestamp(10 + ms), cut: Timestamp(5), ..HEALTHY };
        let mut switch = used();
        assert!((0..600).all(|second| !switch.has_stalled(at(1_000 * second), advanced(0))));
        let restarts = |step: &u64| switch.has_stalled(at(600_000 + 100 * step), advanced(1 + step));
        assert_eq!((0..150).filter(restarts).collect::<Vec<_>>(), [50, 101]);
    }
}
