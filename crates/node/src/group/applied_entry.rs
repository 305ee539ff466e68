//! A record of each applied entry, for the simulator's checkers.

use crate::state_machine::Applied;
use crate::state_machine::arbitration::Verdict;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, Term};
use proto::tentative::Dot;

/// An entry that a replica applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedEntry {
    /// The group.
    pub group: GroupId,
    /// Its index.
    pub index: LogIndex,
    /// The term of the leader that proposed it.
    pub term: Term,
    /// Its bytes. `None` if a snapshot replaced all entries up to this one.
    pub data: Option<Bytes>,
    /// Whether a write took effect here. A duplicate does not.
    pub fresh: bool,
    /// The outcome of the tentative write that it carried.
    pub decision: Option<Decision>,
}

/// How an entry resolved the tentative write that it carried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The dot of the write.
    pub dot: Dot,
    /// The commit timestamp of the entry.
    pub at: Timestamp,
    /// The verdict of the state machine.
    pub verdict: Verdict,
}

impl Decision {
    /// The decision in an applied entry. `None` if the entry carried no tentative write.
    pub fn of(applied: &Applied) -> Option<Decision> {
        match applied {
            Applied::Tentative { dot, at, verdict } => {
                Some(Decision { dot: *dot, at: *at, verdict: *verdict })
            }
            _ => None,
        }
    }
}
