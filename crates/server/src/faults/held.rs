//! Delays a partition until the earlier writes are in the cut of every node (`weak::stable`).
//!
//! An isolated node serves new sessions from its cut, which is slightly old. Without the delay, a
//! script that writes a key and then isolates a node would get other results than a person who
//! types the same commands.
//!
//! Invariant: commands leave in the order of their arrival.

use super::FaultCommand;
use crate::limits::MAX_FAULT_COMMANDS;
use proto::time::Mono;
use std::collections::VecDeque;
use std::time::Duration;

const CUT_LAG: Duration = Duration::from_millis(300);
/// Between distant nodes it lags by up to this many round trips more.
const CUT_LAG_ROUND_TRIPS: u32 = 5;

/// The commands that have not begun, each with its client.
#[derive(Debug)]
pub(crate) struct HeldFaults<C>(VecDeque<(Mono, C, FaultCommand)>);

impl<C> HeldFaults<C> {
    pub(crate) fn new() -> HeldFaults<C> {
        HeldFaults(VecDeque::new())
    }

    /// Adds a command. `round_trip` is that to the farthest node, if stable reads are on.
    pub(crate) fn push(&mut self, client: C, command: FaultCommand, round_trip: Option<Duration>, now: Mono) {
        let cuts = matches!(
            command,
            FaultCommand::Cut(..)
                | FaultCommand::Oneway(..)
                | FaultCommand::Isolate(_)
                | FaultCommand::IsolateRegion(_)
        );
        let due = match round_trip {
            Some(round_trip) if cuts => now + (CUT_LAG + CUT_LAG_ROUND_TRIPS * round_trip),
            _ => now,
        };
        self.0.push_back((due, client, command));
    }

    /// The next command that may begin. If very many wait, none is delayed.
    pub(crate) fn pop(&mut self, now: Mono) -> Option<(C, FaultCommand)> {
        let is_full = self.0.len() > MAX_FAULT_COMMANDS;
        self.0.pop_front_if(|(due, ..)| is_full || *due <= now).map(|(_, client, command)| (client, command))
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.0.front().map(|(due, ..)| *due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;

    #[test]
    fn a_partition_waits_for_the_cut_and_is_not_overtaken() {
        let mut held = HeldFaults::new();
        let isolate = FaultCommand::Isolate(NodeId(3));
        held.push(1, isolate.clone(), None, Mono(0));
        held.push(2, isolate, Some(Duration::from_millis(100)), Mono(0));
        held.push(3, FaultCommand::Heal, Some(Duration::ZERO), Mono(0));
        let mut begun =
            |now| std::iter::from_fn(|| held.pop(now)).map(|(client, _)| client).collect::<Vec<_>>();
        assert_eq!(
            [begun(Mono(0)), begun(Mono(799_000_000)), begun(Mono(800_000_000))],
            [vec![1], vec![], vec![2, 3]]
        );
    }
}
