//! How much a run uses the weak levels, with which ladders, and with which additional faults.
//!
//! Some arbitration and session rules matter in only a few of a hundred thousand random schedules.
//! So runs use swarm testing: each has many deletions, many eventual operations, sessions that
//! often switch nodes, or very few keys. Others isolate nodes while their clients keep writing,
//! crash origins right after they reply, or make replicas apply late.

use crate::faults::Kind;
use crate::world::random::Random;
use proto::request::level::{Ladder, Level};
use std::fmt;

/// How clients use the weak levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WeakParams {
    /// The percentage of eligible operations that use a weak level, or a ladder that ends in one. 0
    /// disables everything here.
    pub percent: u64,
    /// The percentage of weak operations that are eventual.
    pub eventual_percent: u64,
    /// The percentage of weak operations that try something stronger first.
    pub ladder_percent: u64,
    /// The percentage of writes to registers that are deletions.
    pub deletes_percent: u64,
    /// The percentage of weak writes that must be durable on two nodes before the reply.
    pub acks_percent: u64,
    /// A client that carries its session leaves its node after one in this many replies.
    pub hops_one_in: u64,
    /// One in this many operations of a client imports another client's session.
    pub joins_one_in: u64,
    /// There is only one hot key of each kind.
    pub is_focused: bool,
}

impl WeakParams {
    /// Draws a swarm.
    pub fn draw(random: &mut Random) -> WeakParams {
        WeakParams {
            percent: *random.pick(&[20, 50, 80, 95]),
            eventual_percent: *random.pick(&[0, 20, 50, 90]),
            ladder_percent: *random.pick(&[0, 10, 50]),
            deletes_percent: *random.pick(&[5, 30, 60]),
            acks_percent: *random.pick(&[0, 0, 30]),
            hops_one_in: *random.pick(&[100, 10, 3]),
            joins_one_in: *random.pick(&[1_000, 100, 20]),
            is_focused: random.chance(1, 4),
        }
    }

    /// Whether there are weak operations at all.
    pub fn is_on(&self) -> bool {
        self.percent > 0
    }

    /// The faults that such a run has besides those of any run.
    pub fn draw_faults(random: &mut Random) -> Vec<Kind> {
        let mut kinds = Kind::WEAK.to_vec();
        random.shuffle(&mut kinds);
        kinds.truncate(random.between(1, kinds.len() as u64) as usize);
        kinds.sort_unstable();
        kinds
    }

    /// The ladder of one weak operation.
    pub fn ladder(&self, random: &mut Random) -> Ladder {
        let last = if random.below(100) < self.eventual_percent { Level::Eventual } else { Level::Causal };
        if random.below(100) >= self.ladder_percent {
            return Ladder::of(last);
        }
        let mut text = String::new();
        let stronger: Vec<Level> = Level::ALL.into_iter().filter(|level| *level > last).collect();
        let first = random.index(stronger.len());
        for level in &stronger[first..] {
            if level == &stronger[first] || random.chance(1, 2) {
                text.push_str(&format!("{level};{}ms, ", random.between(5, 300)));
            }
        }
        Ladder::parse(format!("{text}{last}").as_bytes()).expect("each step is weaker than the previous one")
    }
}

impl fmt::Display for WeakParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_on() {
            return f.write_str("nothing below sequential");
        }
        write!(
            f,
            "{} % below sequential, {} % of it eventual, {} % by ladders, {} % with two acks, {} % deletions, hops 1 in {}, joins 1 in {}{}",
            self.percent,
            self.eventual_percent,
            self.ladder_percent,
            self.acks_percent,
            self.deletes_percent,
            self.hops_one_in,
            self.joins_one_in,
            if self.is_focused { ", one key of each kind" } else { "" }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_weak_ladder_ends_weakly_and_all_shapes_are_drawn() {
        let weak = WeakParams { eventual_percent: 50, ladder_percent: 80, ..WeakParams::default() };
        let mut random = Random::new(1);
        let shapes: BTreeSet<Vec<Level>> = (0..2_000)
            .map(|_| {
                let levels: Vec<Level> =
                    weak.ladder(&mut random).steps().iter().map(|step| step.level).collect();
                assert!(levels.last().is_some_and(|level| level.is_weak()));
                levels
            })
            .collect();
        // Above causal: nothing, one of two, or both. Above eventual: any of three, or none.
        assert_eq!(shapes.len(), 4 + 8);
    }
}
