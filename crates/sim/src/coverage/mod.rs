//! Counts what runs have reached, by kind, and reports what a batch should have reached but did
//! not.
//!
//! A batch without a snapshot transfer proves nothing about snapshot transfers. So the simulator
//! counts faults, partition shapes, frame outcomes, messages, events, replies, operations by level,
//! verdicts on tentative writes, and protocol branches (`instruments::marks`). `kinds` generates
//! the lists from exhaustive matches, so none can be missed. `expected` lists the kinds that a
//! batch may miss, with reasons.
//!
//! Invariant: counting does not change the run.

mod expected;
mod kinds;

use crate::checkers::excuses::ExcuseCounts;
use crate::checkers::{VERDICTS, Verdicts};
use crate::faults;
use crate::world::network::Shape;
use instruments::kinds::MessageKind;
use instruments::marks::Mark;
use kinds::{CommandKind, EventKind, FaultKind, ReplyKind, ShapeKind};
use proto::request::command::Command;
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Outcome};
use std::fmt;
use worker::event::Event as Observation;

pub use kinds::{FrameOutcome, Incident, fault_name, message_name};

/// A family of kinds, which are counted and printed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// Faults that began.
    Faults,
    /// Shapes of the partitions among them.
    Partitions,
    /// Consequences of disk faults, and operator actions.
    Incidents,
    /// Outcomes of frames.
    Frames,
    /// Messages from peers that cores have read.
    Messages,
    /// Events that cores have reported.
    Events,
    /// Replies that clients have received.
    Replies,
    /// Operations that were executed, by kind and by the level that was achieved.
    Operations,
    /// Verdicts of the state machines on tentative writes.
    Verdicts,
    /// Branches that were taken in the protocol.
    Branches,
}

impl Family {
    /// All families, in the order in which they are printed.
    pub const ALL: [Family; 10] = [
        Family::Faults,
        Family::Partitions,
        Family::Incidents,
        Family::Frames,
        Family::Messages,
        Family::Events,
        Family::Replies,
        Family::Operations,
        Family::Verdicts,
        Family::Branches,
    ];

    /// The heading that it is printed under.
    pub fn title(self) -> &'static str {
        match self {
            Family::Faults => "faults",
            Family::Partitions => "partitions",
            Family::Incidents => "incidents",
            Family::Frames => "frames",
            Family::Messages => "messages read",
            Family::Events => "events",
            Family::Replies => "replies",
            Family::Operations => "operations",
            Family::Verdicts => "tentative operations in logs",
            Family::Branches => "branches",
        }
    }

    /// The names of its kinds, in their order.
    pub fn names(self) -> Vec<String> {
        fn own(names: impl Iterator<Item = &'static str>) -> Vec<String> {
            names.map(str::to_owned).collect()
        }
        match self {
            Family::Faults => own(FaultKind::ALL.iter().map(|kind| kind.text())),
            Family::Partitions => own(ShapeKind::ALL.iter().map(|kind| kind.text())),
            Family::Incidents => own(Incident::ALL.iter().map(|incident| incident.text())),
            Family::Frames => own(FrameOutcome::ALL.iter().map(|fate| fate.text())),
            Family::Messages => own(MessageKind::ALL.iter().map(|kind| kind.text())),
            Family::Events => own(EventKind::ALL.iter().map(|kind| kind.text())),
            Family::Replies => own(ReplyKind::ALL.iter().map(|kind| kind.text())),
            Family::Operations => {
                let at_all = |kind: &CommandKind| Level::ALL.map(|level| format!("{}, {level}", kind.text()));
                CommandKind::ALL.iter().flat_map(at_all).collect()
            }
            Family::Verdicts => own(VERDICTS.into_iter()),
            Family::Branches => own(Mark::ALL.iter().map(|mark| mark.text())),
        }
    }
}

/// Counts by kind.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    counts: [Vec<u64>; Family::ALL.len()],
    /// Elections that were won.
    pub elections: u64,
    /// How often each excuse of a checker applied.
    pub excuses: ExcuseCounts,
}

impl Coverage {
    fn count(&mut self, family: Family, at: usize, times: u64) {
        let counts = &mut self.counts[family as usize];
        if counts.len() <= at {
            counts.resize(at + 1, 0);
        }
        counts[at] += times;
    }

    /// Counts an incident or an operator action.
    pub fn incident(&mut self, incident: Incident) {
        self.count(Family::Incidents, incident as usize, 1);
    }

    /// Counts a fault that has begun.
    pub fn fault(&mut self, kind: faults::Kind) {
        self.count(Family::Faults, FaultKind::of(&kind) as usize, 1);
    }

    /// Counts the shape of a partition.
    pub fn shape(&mut self, shape: Shape) {
        self.count(Family::Partitions, ShapeKind::of(&shape) as usize, 1);
    }

    /// Counts the outcome of a frame that was sent.
    pub fn frame(&mut self, fate: FrameOutcome) {
        self.count(Family::Frames, fate as usize, 1);
    }

    /// Counts an event that a core has reported.
    pub fn observation(&mut self, observation: &Observation) {
        self.count(Family::Events, EventKind::of(observation) as usize, 1);
        self.elections += u64::from(matches!(observation, Observation::LeaderElected { .. }));
    }

    /// Counts a reply that a client has received.
    pub fn outcome(&mut self, outcome: &Outcome, achieved: &Achieved) {
        self.count(Family::Replies, ReplyKind::of(&(outcome, achieved)) as usize, 1);
    }

    /// Counts an operation that was executed.
    pub fn answered(&mut self, command: &Command, level: Level) {
        let at = Level::ALL.iter().position(|known| *known == level).unwrap_or_default();
        self.count(Family::Operations, CommandKind::of(command) as usize * Level::ALL.len() + at, 1);
    }

    /// Counts the verdicts on tentative writes.
    pub fn verdicts(&mut self, verdicts: Verdicts) {
        for (at, count) in verdicts.into_iter().enumerate() {
            self.count(Family::Verdicts, at, count);
        }
    }

    /// Adds everything that the cores and checkers of this thread have counted since the last call.
    pub fn take_marks(&mut self) {
        self.excuses.merge(&ExcuseCounts::take());
        let (branches, messages) = instruments::marks::take();
        for (at, count) in branches.into_iter().enumerate() {
            self.count(Family::Branches, at, count);
        }
        for (at, count) in messages.into_iter().enumerate() {
            self.count(Family::Messages, at, count);
        }
    }

    /// Adds the counts of another run.
    pub fn merge(&mut self, other: &Coverage) {
        for family in Family::ALL {
            for (at, count) in other.counts[family as usize].iter().enumerate() {
                self.count(family, at, *count);
            }
        }
        self.elections += other.elections;
        self.excuses.merge(&other.excuses);
    }

    /// The counts of a family with the kinds' names, zeros included.
    pub fn of(&self, family: Family) -> Vec<(String, u64)> {
        let counts = &self.counts[family as usize];
        let count = |at: usize| counts.get(at).copied().unwrap_or_default();
        family.names().into_iter().enumerate().map(|(at, name)| (name, count(at))).collect()
    }

    /// One message for each kind that this many seeds should have reached but did not, and for each
    /// that they reached although it is listed as unreachable.
    pub fn problems(&self, seeds: u64) -> Vec<String> {
        let mut problems = Vec::new();
        for family in Family::ALL {
            for (name, count) in self.of(family) {
                if let Some(problem) = expected::problem(family, &name, count, seeds) {
                    problems.push(format!("{}: {name}: {problem}", family.title()));
                }
            }
        }
        problems
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for family in Family::ALL {
            let is_unknown =
                |(name, count): &(String, u64)| *count > 0 || !expected::is_unreachable(family, name);
            let words: Vec<String> = self
                .of(family)
                .into_iter()
                .filter(is_unknown)
                .map(|(name, count)| format!("{name} {count}"))
                .collect();
            let between = if family == Family::Branches { "; " } else { ", " };
            writeln!(f, "  {}: {}", family.title(), words.join(between))?;
        }
        self.excuses.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreached_kind_is_reported_after_enough_seeds() {
        let mut coverage = Coverage::default();
        for family in Family::ALL {
            for (at, name) in family.names().iter().enumerate() {
                let is_reached = !expected::is_unreachable(family, name);
                coverage.count(family, at, u64::from(is_reached));
            }
        }
        assert_eq!(coverage.problems(u64::MAX), Vec::<String>::new());
        coverage.counts[Family::Messages as usize][MessageKind::TimeoutNow as usize] = 0;
        assert_eq!(coverage.problems(u64::MAX).len(), 1);
        assert_eq!(coverage.problems(20), Vec::<String>::new(), "a few seeds need not see everything");
        coverage.counts[Family::Messages as usize][MessageKind::ReadIndex as usize] = 1;
        assert_eq!(coverage.problems(u64::MAX).len(), 2, "a kind listed as unreachable was reached");
    }
}
