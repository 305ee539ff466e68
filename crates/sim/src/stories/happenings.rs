//! Lets time pass in a story, and turns the world's happenings into replies and lines of output.
//!
//! Invariant: the happenings of one event are read before the next event runs, and a failure of
//! the world ends the story.

use super::Cluster;
use crate::world::happenings::Happening;
use crate::world::schedule::Instant;
use proto::ids::{GroupId, Term};
use worker::event::Event as Observation;

impl Cluster {
    /// Notes something that the reader of the story should see.
    pub(super) fn happened(&mut self, what: &str) {
        self.happened.push_str(what);
        self.happened.push('\n');
    }

    /// The notes since the last call.
    pub(super) fn take_output(&mut self) -> String {
        std::mem::take(&mut self.happened)
    }

    /// Lets a span of time pass, in nanoseconds.
    pub(super) fn run(&mut self, span_ns: u64) -> Result<(), String> {
        let until = self.world.now().after(span_ns);
        while self.next_event(until)? {}
        Ok(())
    }

    /// Lets the next event happen. If none is due by `until`, time moves there and the result is
    /// `false`.
    pub(super) fn next_event(&mut self, until: Instant) -> Result<bool, String> {
        let has_run = self.world.run_next_event(until);
        self.read_happenings()?;
        if !has_run {
            self.world.schedule.advance_to(until);
        }
        Ok(has_run)
    }

    /// Handles what has happened since the last call.
    pub(super) fn read_happenings(&mut self) -> Result<(), String> {
        while let Some(happening) = self.world.happenings.take() {
            match happening {
                Happening::Observed { node, observation } => self.observe(node, &observation),
                Happening::Stopped { node } => self.happened(&format!("{} has stopped", node + 1)),
                Happening::Exited { node, message } => {
                    let reason = message.split([':', '.', ';']).next().unwrap_or_default();
                    self.happened(&format!("{} exits: {reason}", node + 1));
                }
                Happening::Alarm { number } => self.load_writes(number),
            }
        }
        self.writers.receive(&mut self.world);
        self.read_replies();
        self.world.verdict().map_err(|failure| failure.to_string())
    }

    fn observe(&mut self, node: usize, observation: &Observation) {
        let node = node + 1;
        let what = match observation {
            Observation::LeaderElected { group, term } if *group != GroupId::METADATA => {
                format!("{node} leads{} in term {}", self.of_shard(*group), self.term(*group, *term))
            }
            Observation::LeaderLost { group, term } if *group != GroupId::METADATA => {
                format!("{node} stops leading{} in term {}", self.of_shard(*group), self.term(*group, *term))
            }
            Observation::SnapshotInstalled { group, .. } if *group != GroupId::METADATA => {
                format!("{node} has installed a snapshot{}", self.of_shard(*group))
            }
            Observation::ReplicaRebuilt { group, .. } if *group != GroupId::METADATA => {
                format!("{node} has rebuilt its replica{}", self.of_shard(*group))
            }
            Observation::SnapshotDamaged { group: GroupId::METADATA, .. } => {
                format!("{node} has a damaged replica of the metadata")
            }
            Observation::SnapshotDamaged { group, .. } => {
                format!("{node} has a damaged replica{}", self.of_shard(*group))
            }
            Observation::ReplicaWanted { group } if *group != GroupId::METADATA => {
                format!("{node} is assigned a replica{}", self.of_shard(*group))
            }
            Observation::ReplicaGone { group } if *group != GroupId::METADATA => {
                format!("{node} has no replica{} any more", self.of_shard(*group))
            }
            Observation::GroupForceRecovered { group, .. } if *group != GroupId::METADATA => {
                format!("{node} has force-recovered its replica{}", self.of_shard(*group))
            }
            Observation::ClockChecked { node: peer, is_wrong: true, .. } => {
                format!("{node} finds the clock of {peer} wrong")
            }
            Observation::ClockChecked { node: peer, is_wrong: false, .. } => {
                format!("{node} finds the clock of {peer} right again")
            }
            Observation::TimeStepped { by_ms } => format!("time at {node} steps by {} s", by_ms / 1_000),
            Observation::PeerRejected { node: peer, why } => {
                format!("{node} rejects a message from {peer}: {why}")
            }
            Observation::MemoryLimit { reached: true } => format!("the memory of {node} is full"),
            Observation::MemoryLimit { reached: false } => format!("the memory of {node} has room again"),
            _ => return,
        };
        self.happened(&what);
    }

    /// The shard suffix for output lines. Empty if there is only one shard.
    pub(super) fn of_shard(&self, group: GroupId) -> String {
        match group.shard() {
            Some(shard) if self.world.params.shards > 1 => format!(" shard {shard}"),
            _ => String::new(),
        }
    }

    /// A term, counted from the first of the story.
    pub(super) fn term(&self, group: GroupId, term: Term) -> u64 {
        let first = self.first_terms.get(&group).map_or(0, |first| first.0);
        (term.0 + 1).saturating_sub(first)
    }
}
