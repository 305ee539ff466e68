//! Delays a partition until the earlier writes are in the cut of every node (`node::stable`).
//!
//! An isolated node serves new sessions from its cut, which is slightly old. Without the delay, a
//! script that writes a key and then isolates a node would get other results than a person who
//! types the same commands.
//!
//! Invariant: commands leave in the order of their arrival.

use super::FaultCommand;
use proto::limits::MAX_FAULT_COMMANDS;
use proto::time::Mono;
use std::collections::VecDeque;
use std::time::Duration;

const CUT_LAG: Duration = Duration::from_millis(300);

/// The commands that have not begun, each with its client.
#[derive(Debug)]
pub(crate) struct HeldFaults<C>(VecDeque<(Mono, C, FaultCommand)>);

impl<C> HeldFaults<C> {
    pub(crate) fn new() -> HeldFaults<C> {
        HeldFaults(VecDeque::new())
    }

    /// Adds a command. `has_cut` says whether stable reads are on.
    pub(crate) fn push(&mut self, client: C, command: FaultCommand, has_cut: bool, now: Mono) {
        let cuts = matches!(
            command,
            FaultCommand::Cut(..)
                | FaultCommand::Oneway(..)
                | FaultCommand::Isolate(_)
                | FaultCommand::IsolateRegion(_)
        );
        self.0.push_back((if cuts && has_cut { now + CUT_LAG } else { now }, client, command));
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
        let (mut held, isolate) = (HeldFaults::new(), FaultCommand::Isolate(NodeId(3)));
        held.push(1, isolate.clone(), false, Mono(0));
        held.push(2, isolate, true, Mono(0));
        held.push(3, FaultCommand::Heal, true, Mono(0));
        let mut begun =
            |now| std::iter::from_fn(|| held.pop(now)).map(|(client, _)| client).collect::<Vec<_>>();
        assert_eq!([begun(Mono(0)), begun(Mono(0) + CUT_LAG)], [vec![1], vec![2, 3]]);
    }
}
