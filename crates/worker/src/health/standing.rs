//! How far each node is relied on. This is the one place that decides whether a node is *current*.
//!
//! A node is passed over only while a majority can do its work. Otherwise every node is used for
//! whatever it can still do, so a cluster whose disks are all full serves reads, and a node that is
//! cut off serves the weak levels.

use maps::SmallMap;
use proto::ids::NodeId;
use proto::peer::{LogProgress, SlowCause};

/// The standing of a node, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// Nothing is known to be wrong.
    #[default]
    Healthy,
    /// It is slow, or unfit to lead. Other nodes prefer another replica.
    Impaired,
    /// Its disk is so slow that its replicas are seconds behind. Its own clients use other replicas
    /// too, and no node waits for it.
    Lagging,
    /// It applies no entries. In addition, it is not ready, and its replicas are treated as lost.
    Stuck,
}

impl Standing {
    /// Whether the node applies entries about as soon as they are committed.
    #[inline]
    pub fn is_current(self) -> bool {
        self <= Standing::Impaired
    }
}

/// What is known about a node that responds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Condition {
    /// The state of its WAL. A cluster that has not finished its upgrade does not exchange this.
    pub log: Option<LogProgress>,
    /// Whether it has announced that it should not lead.
    pub is_unfit: bool,
    /// Why a majority reports it as slow.
    pub slowness: Option<SlowCause>,
}

impl Condition {
    /// Whether the node is known to apply entries.
    pub fn applies_entries(&self) -> bool {
        self.log.map_or(!self.is_unfit, |log| log != LogProgress::Stopped)
    }

    fn standing(&self) -> Standing {
        match (self.log, self.slowness) {
            (Some(LogProgress::Stopped), _) => Standing::Stuck,
            (Some(LogProgress::Stalled), Some(_)) => Standing::Lagging,
            _ if self.is_unfit || self.slowness.is_some() => Standing::Impaired,
            _ => Standing::Healthy,
        }
    }
}

/// The standings of all members. The first worker decides them, and its siblings have copies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standings {
    /// The members that are not healthy.
    sick: SmallMap<NodeId, Standing>,
    slow: SmallMap<NodeId, SlowCause>,
    own: Standing,
    should_forward_writes: bool,
}

impl Standings {
    /// The standings that follow from the members' conditions. `has_majority`: a majority applies
    /// entries. `has_worse_disk`: another node would store a write sooner, or this one not at all.
    pub fn new(
        me: NodeId,
        conditions: &SmallMap<NodeId, Condition>,
        has_majority: bool,
        has_worse_disk: bool,
    ) -> Standings {
        let slow = conditions.iter().filter_map(|(node, it)| Some((*node, it.slowness?))).collect();
        // Other nodes would get its weak writes in part, and their readers would wait for the rest.
        let loses_packets =
            conditions.get(&me).is_some_and(|own| own.slowness == Some(SlowCause::PacketLoss));
        let should_forward_writes = loses_packets || has_majority && has_worse_disk;
        if !has_majority {
            return Standings { slow, should_forward_writes, ..Standings::default() };
        }
        let all = conditions.iter().map(|(node, condition)| (*node, condition.standing()));
        let sick: SmallMap<_, _> = all.filter(|(_, standing)| *standing != Standing::Healthy).collect();
        Standings { own: sick.get(&me).copied().unwrap_or_default(), sick, slow, should_forward_writes }
    }

    /// The standing of a member. That of a silent one is healthy, because nothing is known.
    pub fn of(&self, node: NodeId) -> Standing {
        self.sick.get(&node).copied().unwrap_or_default()
    }

    /// The standing of this node.
    #[inline]
    pub fn own(&self) -> Standing {
        self.own
    }

    /// Whether another node should store the weak writes of this node's clients, if one can.
    pub fn should_forward_writes(&self) -> bool {
        self.should_forward_writes
    }

    /// Why leaders avoid a member, if it is marked as slow.
    pub fn slowness(&self, node: NodeId) -> Option<SlowCause> {
        self.slow.get(&node).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standing(log: Option<LogProgress>, is_unfit: bool, is_slow: bool, has_majority: bool) -> Standing {
        let condition = Condition { log, is_unfit, slowness: is_slow.then_some(SlowCause::Disk) };
        let conditions = [(NodeId(1), condition)].into_iter().collect();
        Standings::new(NodeId(1), &conditions, has_majority, false).own()
    }

    #[test]
    fn one_stall_does_not_make_a_node_lag() {
        assert_eq!(standing(Some(LogProgress::Stalled), true, false, true), Standing::Impaired);
        assert_eq!(standing(Some(LogProgress::Steady), false, true, true), Standing::Impaired);
        assert_eq!(standing(Some(LogProgress::Stalled), true, true, true), Standing::Lagging);
    }

    #[test]
    fn a_node_is_stuck_only_while_a_majority_is_not() {
        assert_eq!(standing(Some(LogProgress::Stopped), true, false, true), Standing::Stuck);
        assert_eq!(standing(Some(LogProgress::Stopped), true, true, false), Standing::Healthy);
    }
}
