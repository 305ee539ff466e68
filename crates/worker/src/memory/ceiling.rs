//! A node's *ceiling*: the total size of its shards at which their leaders stop their growth.
//!
//! It is usually the memory limit. The node chooses another in two cases.
//!
//! * It is full earlier, because its replicas need more memory than those of the leaders.
//! * It is a cache for which writes have waited too long, as when it returns to shards that have
//!   outgrown it. Waiting for all of that to be evicted would fail the writes. So the ceiling rises
//!   to the shards' size, and then falls by half of what is evicted. While the node evicts nothing,
//!   because it is still catching up, the ceiling rises in doubling steps.

use crate::memory::margin;
use proto::time::Mono;
use std::time::Duration;

/// How long writes wait for this node's eviction, besides two round trips.
const MAX_WAIT: Duration = Duration::from_millis(300);

/// The node's memory at one tick.
#[derive(Clone, Copy, Debug)]
pub struct Fill {
    /// The node's memory limit.
    pub limit_bytes: u64,
    /// The size of its own replicas.
    pub used_bytes: u64,
    /// The size of the leaders' replicas.
    pub needed_bytes: u64,
    /// How much those have shrunk since the last tick.
    pub freed_bytes: u64,
    /// Whether it has an eviction policy.
    pub evicts: bool,
}

/// Chooses the total size of a node's shards at which their leaders stop their growth.
#[derive(Debug, Default)]
pub struct Ceiling {
    /// The limit to which the other fields refer, and whether the node evicts.
    basis: (u64, bool),
    /// The needed bytes at which the node became full, and whether they have shrunk since. Until
    /// then the figure may rise, because the leaders' reports can arrive later.
    full_at: Option<(u64, bool)>,
    /// How far the ceiling of a cache is above its limit, and its last step.
    excess_bytes: u64,
    step_bytes: u64,
    /// Since when writes wait, and how much was freed since.
    reached: Option<(Mono, u64)>,
}

impl Ceiling {
    /// Returns the ceiling. Called once per tick.
    pub fn update(&mut self, fill: Fill, now: Mono, round_trip: Duration) -> u64 {
        let Fill { limit_bytes, used_bytes, needed_bytes, freed_bytes, evicts } = fill;
        if self.basis != (limit_bytes, evicts) {
            *self = Ceiling { basis: (limit_bytes, evicts), ..Ceiling::default() };
        }
        if !evicts {
            self.full_at = (used_bytes >= limit_bytes).then_some(match self.full_at {
                Some((bytes, has_shrunk)) if has_shrunk || needed_bytes < bytes => (bytes, true),
                _ => (needed_bytes, false),
            });
            return self.full_at.map_or(limit_bytes, |(bytes, _)| bytes.min(limit_bytes));
        }
        self.step_bytes = self.step_bytes.saturating_sub(freed_bytes);
        self.excess_bytes = if used_bytes < limit_bytes {
            self.excess_bytes.min(needed_bytes.saturating_sub(used_bytes) + self.step_bytes)
        } else {
            self.excess_bytes.saturating_sub(freed_bytes / 2)
        };
        let (since, freed_before) = self.reached.take().unwrap_or((now, 0));
        if needed_bytes >= limit_bytes.saturating_add(self.excess_bytes) {
            let freed_bytes = freed_before + freed_bytes;
            if now - since < MAX_WAIT + 2 * round_trip {
                self.reached = Some((since, freed_bytes));
            } else {
                let is_stuck = freed_bytes < margin(limit_bytes) / 8;
                self.step_bytes = if is_stuck { margin(limit_bytes).max(2 * self.step_bytes) } else { 0 };
                self.excess_bytes = needed_bytes - limit_bytes + self.step_bytes;
            }
        }
        limit_bytes.saturating_add(self.excess_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ceilings for a limit of 1,600, with the used, needed and freed bytes of each second.
    fn ceilings<const N: usize>(evicts: bool, fills: [(u64, u64, u64); N]) -> [u64; N] {
        let mut ceiling = Ceiling::default();
        let mut now = Mono(0);
        fills.map(|(used_bytes, needed_bytes, freed_bytes)| {
            now = Mono(now.0 + 1_000_000_000);
            let fill = Fill { limit_bytes: 1_600, used_bytes, needed_bytes, freed_bytes, evicts };
            ceiling.update(fill, now, Duration::ZERO)
        })
    }

    #[test]
    fn a_node_with_larger_replicas_is_full_earlier() {
        let fills = [(1_500, 1_300, 0), (1_600, 1_400, 0), (1_600, 900, 500), (1_100, 900, 0)];
        assert_eq!(ceilings(false, fills), [1_600, 1_400, 1_400, 1_600]);
        assert_eq!(ceilings(false, [(1_700, 0, 0), (1_700, 1_700, 0)]), [0, 1_600], "after a restart");
    }

    #[test]
    fn a_cache_makes_way_while_it_catches_up_and_then_returns_to_its_limit() {
        let first = (100, 5_000, 0);
        let second = (100, 5_100, 0);
        let fills = [first, first, second, second, (4_000, 4_000, 1_200), (1_500, 1_500, 2_500)];
        assert_eq!(ceilings(true, fills), [1_600, 5_100, 5_100, 5_300, 4_700, 1_600]);
    }
}
