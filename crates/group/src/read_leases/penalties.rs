//! Decides which nodes get no read leases from a worker, because they have delayed its writes.
//!
//! Safety does not depend on this. One stall of a node delays many shards, so overlapping delays
//! count once.

use maps::SmallMap;
use proto::ids::NodeId;
use proto::status::HolderStatus;
use proto::time::Mono;
use std::time::Duration;

/// A delay of more than this is a *stall*.
const STALL: Duration = Duration::from_millis(10);
/// A node is refused if this many stalls in a row take more than this share of the time.
const STALLS: usize = 3;
const MAX_STALLED_PERCENT: u32 = 3;
/// The first penalty lasts this long. Each further one lasts twice as long as the one before.
const SHORTEST_PENALTY: Duration = Duration::from_secs(1);
/// The longest penalty. After this much time without one, the next is the shortest again.
const LONGEST_PENALTY: Duration = Duration::from_secs(60);

/// How the holders of a worker's leases have behaved. It has at most one item for each member.
#[derive(Debug, Default)]
pub struct Penalties(SmallMap<NodeId, Conduct>);

#[derive(Debug, Default)]
struct Conduct {
    /// The sum of its delays.
    waited: Duration,
    /// When its last stalls began and ended, the newest first.
    stalls: [Option<(Mono, Mono)>; STALLS],
    /// The end and the length of its last penalty.
    penalty: Option<(Mono, Duration)>,
}

impl Conduct {
    fn refused_for(&self, now: Mono) -> Duration {
        self.penalty.map_or(Duration::ZERO, |(until, _)| until.max(now) - now)
    }

    fn refuse(&mut self, now: Mono) {
        let length = match self.penalty {
            Some((until, _)) if now < until => return,
            Some((until, length)) if now - until < LONGEST_PENALTY => (2 * length).min(LONGEST_PENALTY),
            _ => SHORTEST_PENALTY,
        };
        self.penalty = Some((now + length, length));
        self.stalls = [None; STALLS];
    }
}

impl Penalties {
    /// Whether this node, which asks for a lease, may get one.
    pub fn admits(&mut self, node: NodeId, now: Mono) -> bool {
        self.0.entry(node).or_default().refused_for(now).is_zero()
    }

    /// Records that an acknowledgement has waited for a node from `since` until `now`.
    pub(super) fn delayed(&mut self, node: NodeId, since: Mono, now: Mono) {
        let conduct = self.0.entry(node).or_default();
        conduct.waited += now - since;
        if now - since <= STALL || conduct.stalls[0].is_some_and(|(_, end)| since < end) {
            return;
        }
        conduct.stalls.rotate_right(1);
        conduct.stalls[0] = Some((since, now));
        let stalled: Duration = conduct.stalls.iter().flatten().map(|(begin, end)| *end - *begin).sum();
        let is_too_much = |(first, _): (Mono, Mono)| 100 * stalled > MAX_STALLED_PERCENT * (now - first);
        if conduct.stalls[STALLS - 1].is_some_and(is_too_much) {
            conduct.refuse(now);
        }
    }

    /// Like `delayed`, if only the end of the node's lease has ended the wait.
    pub(super) fn outwaited(&mut self, node: NodeId, since: Mono, now: Mono) {
        self.delayed(node, since, now);
        // The lease of a node that has stopped asking may end just after an entry was sent.
        if now - since > STALL {
            self.0.entry(node).or_default().refuse(now);
        }
    }

    /// Forgets the nodes that are no longer members.
    pub fn retain(&mut self, is_member: impl Fn(NodeId) -> bool) {
        self.0.retain(|node, _| is_member(*node));
    }

    /// The figures of each node, in the order of their IDs.
    pub fn status(&self, now: Mono) -> Vec<HolderStatus> {
        let status = |(node, conduct): (&NodeId, &Conduct)| HolderStatus {
            node: node.0,
            waited_us: conduct.waited.as_micros() as u64,
            refused_ms: conduct.refused_for(now).as_micros().div_ceil(1_000) as u64,
        };
        self.0.iter().map(status).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn at(ms: u64) -> Mono {
        Mono(ms * 1_000_000)
    }

    fn refused_ms(penalties: &Penalties, now_ms: u64) -> u64 {
        penalties.status(at(now_ms))[0].refused_ms
    }

    #[test]
    fn a_node_is_refused_if_three_separate_stalls_take_much_of_the_time() {
        for (delays, expected_ms) in [
            (&[(0, 20), (100, 120), (200, 220)][..], 1_000),
            (&[(0, 20), (1, 20), (2, 21), (200, 220)], 0),
            (&[(0, 12), (600, 612), (1_200, 1_212)], 0),
            (&[(0, 50), (1_050, 1_100), (2_100, 2_150)], 1_000),
            (&[(0, 50), (3_000, 3_050), (6_000, 6_050)], 0),
            (&[(0, 10), (100, 110), (200, 210), (300, 310)], 0),
        ] {
            let mut penalties = Penalties::default();
            for (since, until) in delays {
                penalties.delayed(NODE, at(*since), at(*until));
            }
            assert_eq!(refused_ms(&penalties, delays.last().unwrap().1), expected_ms, "{delays:?}");
        }
    }

    #[test]
    fn penalties_double_up_to_a_minute_and_start_over_after_a_quiet_one() {
        let mut penalties = Penalties::default();
        let mut now_ms = 0;
        let mut lengths_s = Vec::new();
        for pause_ms in [200, 200, 200, 200, 200, 200, 200, 200, 61_000] {
            now_ms += pause_ms;
            assert!(penalties.admits(NODE, at(now_ms)));
            // Two shards report the same stall.
            for _ in 0..2 {
                penalties.outwaited(NODE, at(now_ms - 100), at(now_ms));
            }
            assert!(!penalties.admits(NODE, at(now_ms)));
            lengths_s.push(refused_ms(&penalties, now_ms) / 1_000);
            now_ms += refused_ms(&penalties, now_ms);
        }
        assert_eq!(lengths_s, [1, 2, 4, 8, 16, 32, 60, 60, 1]);
    }
}
