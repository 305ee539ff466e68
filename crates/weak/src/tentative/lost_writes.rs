//! Lets a shard continue after forced recovery without the tentative writes that were lost.
//!
//! The lost quorum may have resolved writes that the recovered state does not contain, and their
//! custodians have dropped them. Later writes of the same origins are still held and depend on
//! them, so they would wait forever, and so would their sessions.
//!
//! A custodian keeps resending its earliest writes of an origin to such a leader. If the earliest
//! one keeps missing its predecessors while all members are reachable, no node has them. The leader
//! then proposes the write as if the lost ones had never existed.
//!
//! This does not apply to a shard that was never recovered. There a missing write always arrives,
//! or its origin is closed (`closed_origins`).

use group::leader::LeaderState;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::log::tentative::{Dot, Dots, Operation, Origin};

/// How often a write must arrive without progress before its predecessors count as lost. Custodians
/// resend it at most every 300 ms.
const TRIES: u32 = 20;
/// Replaces `TRIES` if the leader is the only member. It needs time only to resend its other
/// origins' writes.
const TRIES_ALONE: u32 = 3;

/// A leader's record of writes that arrived before their predecessors.
#[derive(Debug, Default)]
pub(super) struct TooEarly {
    /// The earliest held write of each origin, if its predecessors are missing.
    earliest: SmallMap<Origin, Early>,
    /// The newest write of each origin that any node has sent.
    sent: Dots,
    /// Writes of these origins up to these numbers are lost, and other writes do not wait for them.
    lost: Dots,
}

#[derive(Debug)]
struct Early {
    dot: Dot,
    /// How often it has arrived since its predecessors last made progress.
    tries: u32,
    /// The sum of the newest numbers of the origins that it depends on.
    progress: u64,
}

/// The leader's current view of the origins and the cluster.
pub(super) struct Present<'a> {
    pub(super) leader_state: &'a LeaderState,
    pub(super) resolved: &'a Dots,
    /// Whether all members can be reached.
    pub(super) is_all_there: bool,
    /// Whether there is no other member.
    pub(super) is_alone: bool,
}

impl Present<'_> {
    fn newest(&self, origin: Origin) -> u64 {
        self.leader_state.newest_tentative(origin, self.resolved)
    }

    fn lacks(&self, held: &Dot) -> bool {
        held.number > self.newest(held.origin)
    }
}

impl TooEarly {
    /// Handles an arriving write. `is_first` means that the sender holds no earlier write of this
    /// origin. If its predecessors stay missing, they count as lost, and the write is changed to
    /// follow the writes that exist.
    pub(super) fn record_arrival(
        &mut self,
        operation: &mut Operation,
        is_first: bool,
        present: &Present<'_>,
    ) {
        self.sent.add(operation.dot);
        if is_first {
            self.look(operation, present);
        }
        let is_lost = |held: &Dot| present.lacks(held) && held.number <= self.lost.of(held.origin);
        if operation.held.iter().any(|held| is_lost(&held)) {
            let there = |held: Dot| Dot { number: present.newest(held.origin), ..held };
            let held = operation.held.iter();
            operation.held = held.map(|held| if is_lost(&held) { there(held) } else { held }).collect();
        }
    }

    fn look(&mut self, operation: &mut Operation, present: &Present<'_>) {
        let dot = operation.dot;
        let lacks = |held: &Dot| present.lacks(held) && held.number > self.lost.of(held.origin);
        let lacking: Vec<Dot> = operation.held.iter().filter(lacks).collect();
        let here = present.newest(dot.origin);
        self.earliest.retain(|origin, early| early.dot.number > present.newest(*origin));
        if !present.is_all_there || lacking.is_empty() && operation.predecessor <= here {
            self.earliest.remove(&dot.origin);
            return;
        }
        let progress = here + lacking.iter().map(|held| present.newest(held.origin)).sum::<u64>();
        let early = self.earliest.entry(dot.origin).or_insert(Early { dot, tries: 0, progress });
        if dot < early.dot || dot == early.dot && progress != early.progress {
            *early = Early { dot, tries: 0, progress };
        }
        // Another node may hold later writes only.
        early.tries += u32::from(dot == early.dot);
        if dot != early.dot || early.tries < if present.is_alone { TRIES_ALONE } else { TRIES } {
            return;
        }
        early.tries = 0;
        if lacking.iter().any(|held| self.is_coming(*held, present)) {
            // Any custodian resends them before the next check.
            for held in &lacking {
                self.sent.retain(|sent| sent.origin != held.origin);
            }
            return;
        }
        reached(Mark::LostPredecessor);
        self.earliest.remove(&dot.origin);
        for held in lacking {
            self.lost.add(held);
        }
        operation.predecessor = operation.predecessor.min(here);
    }

    /// Whether some node still holds this write or an earlier one.
    fn is_coming(&self, held: Dot, present: &Present<'_>) -> bool {
        match self.earliest.get(&held.origin) {
            Some(early) => early.dot <= held,
            None => self.sent.of(held.origin) > present.newest(held.origin),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::hlc::Timestamp;
    use proto::ids::NodeId;
    use proto::ops::{StringWrite, Write};

    fn dot(node: u64, number: u64) -> Dot {
        Dot { origin: Origin::first_of(NodeId(node)), number }
    }

    /// A write of node 1, after another one of it and after what it held of others.
    fn operation(number: u64, predecessor: u64, held: &[Dot]) -> Operation {
        let write = Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 });
        let plain = Operation::new(dot(1, number), predecessor, Timestamp(9), write);
        Operation { seen: Timestamp(1), held: held.iter().copied().collect(), dep_hlc: Timestamp(2), ..plain }
    }

    /// Resends a write until the leader drops its missing predecessors. Returns the number of
    /// sends.
    fn tries(too_early: &mut TooEarly, sent: &Operation, resolved: &Dots, is_all_there: bool) -> Option<u32> {
        let leader_state = &LeaderState::default();
        (1..=3 * TRIES).find(|_| {
            let mut operation = sent.clone();
            too_early.record_arrival(
                &mut operation,
                true,
                &Present { leader_state, resolved, is_all_there, is_alone: false },
            );
            operation != *sent
        })
    }

    #[test]
    fn a_write_proceeds_without_lost_predecessors() {
        let resolved: Dots = [dot(1, 4), dot(2, 7)].into_iter().collect();
        let mut too_early = TooEarly::default();
        let sent = operation(9, 6, &[dot(2, 8), dot(3, 1)]);
        assert_eq!(tries(&mut too_early, &sent, &resolved, false), None, "another node may have it");
        assert_eq!(tries(&mut too_early, &sent, &resolved, true), Some(TRIES));
        let mut next = operation(10, 4, &[dot(2, 8), dot(3, 1)]);
        let leader_state = &LeaderState::default();
        too_early.record_arrival(
            &mut next,
            false,
            &Present { leader_state, resolved: &resolved, is_all_there: true, is_alone: false },
        );
        assert_eq!((next.held.of(dot(2, 0).origin), next.held.of(dot(3, 0).origin)), (7, 0), "at once");
    }

    #[test]
    fn a_write_waits_for_predecessors_that_are_still_held() {
        let mut too_early = TooEarly::default();
        let resolved = Dots::NONE;
        let earlier = Operation { dot: dot(2, 5), ..operation(5, 3, &[]) };
        let later = operation(9, 0, &[dot(2, 8)]);
        for _ in 1..TRIES {
            assert_eq!(tries_once(&mut too_early, &earlier, &resolved), earlier);
            assert_eq!(tries_once(&mut too_early, &later, &resolved), later);
        }
        assert_eq!(tries_once(&mut too_early, &later, &resolved), later, "the earlier write is still held");
        assert_eq!(tries_once(&mut too_early, &earlier, &resolved).predecessor, 0);
    }

    #[test]
    fn a_write_waits_while_its_predecessors_make_progress() {
        let mut too_early = TooEarly::default();
        let later = operation(9, 0, &[dot(2, 99)]);
        for number in 1..3 * u64::from(TRIES) {
            let resolved: Dots = [dot(2, number)].into_iter().collect();
            assert_eq!(tries_once(&mut too_early, &later, &resolved), later);
        }
    }

    fn tries_once(too_early: &mut TooEarly, sent: &Operation, resolved: &Dots) -> Operation {
        let leader_state = &LeaderState::default();
        let mut operation = sent.clone();
        too_early.record_arrival(
            &mut operation,
            true,
            &Present { leader_state, resolved, is_all_there: true, is_alone: false },
        );
        operation
    }
}
