//! The state of a group as of one time, kept for a backup.
//!
//! Every replica applies the same entries. So each keeps the same state when it comes to the first
//! entry that is later than the time, and any of them can give it away. The state is frozen, which
//! costs a few hundred pointers; the memory of what changes afterwards counts double until the cut
//! is let go.
//!
//! Not here: who reads it (`server::frontends::resp::commands::backup`), and for how long it is kept
//! (`core::disk::point_in_time`).

use super::{Group, GroupContext};
use crate::planted::Planted;
use crate::state_machine::arbitration::Verdict;
use crate::state_machine::{Applied, Frozen};
use proto::hlc::Timestamp;
use proto::ids::LogIndex;
use proto::log_entry::LogEntry;
use proto::peer::SnapshotPoint;

/// How far a group is with a cut.
#[derive(Clone, Debug)]
pub enum Cut {
    /// The group waits for the first entry that is later.
    Wanted(Timestamp),
    /// The group was later already, or a snapshot has carried it past.
    Missed(Timestamp),
    /// The state as of the time.
    Kept(Box<KeptState>),
}

/// The state of a group as of one time.
#[derive(Clone, Debug)]
pub struct KeptState {
    /// The time.
    pub at: Timestamp,
    /// The last entry in it, and the configuration of the group.
    pub point: SnapshotPoint,
    /// The state.
    pub content: Frozen,
    /// So many tentative writes were taken by then and have been resolved since.
    pub resolved_later: u64,
}

impl Cut {
    /// The time of the cut.
    pub fn at(&self) -> Timestamp {
        match self {
            Cut::Wanted(at) | Cut::Missed(at) => *at,
            Cut::Kept(kept) => kept.at,
        }
    }
}

impl Group {
    /// Wants the state as of this time, unless the group is later already.
    pub(crate) fn want_cut(&mut self, at: Timestamp) {
        if self.cuts.iter().all(|cut| cut.at() != at) {
            self.cuts.push(if self.machine.last() > at { Cut::Missed(at) } else { Cut::Wanted(at) });
        }
    }

    /// Keeps the state for each wanted cut that is earlier than the entry that comes next.
    pub(super) fn keep_cut(&mut self, next: LogIndex, data: &[u8], ctx: &GroupContext<'_>) {
        for position in 0..self.cuts.len() {
            let Cut::Wanted(at) = self.cuts[position] else { continue };
            let comes = match ctx.planted.is(Planted::CutByOwnClock) {
                true => Timestamp::from_wall_ms(ctx.now.wall_ms),
                false => self.machine.time_of(data),
            };
            // A part that waits belongs to the state if its transaction was committed by then.
            if comes > at && !self.machine.awaits_outcome(data, at) {
                let index = LogIndex(next.0 - 1);
                let point = SnapshotPoint { index, ..self.point() };
                let content = self.machine.freeze();
                let kept = KeptState { at, point, content, resolved_later: 0 };
                self.cuts[position] = Cut::Kept(Box::new(kept));
            }
        }
    }

    /// Counts an entry that has resolved a tentative write, for each kept cut that is later than
    /// the write.
    pub(super) fn count_left_out(&mut self, data: &[u8], applied: &Applied) {
        for cut in &mut self.cuts {
            if let Cut::Kept(kept) = cut
                && let Applied::Tentative { verdict: Verdict::Applied | Verdict::Superseded(_), .. } = applied
                && let Ok(LogEntry::Tentative { operation, .. }) = postcard::from_bytes(data)
                && operation.time <= kept.at
            {
                kept.resolved_later += 1;
            }
        }
    }

    /// A snapshot has replaced the state.
    pub(crate) fn miss_cut(&mut self) {
        for cut in &mut self.cuts {
            if let Cut::Wanted(at) = *cut {
                *cut = Cut::Missed(at);
            }
        }
    }
}
