//! The state of all shards here as of one time, for a backup (`group::cut`).
//!
//! The core asks the leaders for an entry that is later, so that a quiet shard does not keep a
//! backup waiting. It lets the cut go when nobody has asked for it for a while: the backup has
//! ended, or whoever made it is gone.

use crate::core::Core;
use crate::group::cut::Cut;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, ShardId};
use proto::peer::Message;
use proto::time::Mono;
use std::time::Duration;

/// A cut that nobody asks for is kept for so long.
const KEPT_FOR: Duration = Duration::from_secs(60);

/// The cut that is wanted or kept.
#[derive(Clone, Copy, Debug)]
pub(super) struct WantedCut {
    at: Timestamp,
    until: Mono,
}

impl Core {
    /// Keeps the state of all shards as of this time, or goes on keeping it. `None` lets it go.
    pub(super) fn cut(&mut self, at: Option<Timestamp>) {
        self.wanted_cut = at.map(|at| WantedCut { at, until: self.now.mono + KEPT_FOR });
        for (_, group) in self.groups.iter_mut().filter(|(id, _)| **id != GroupId::DIRECTORY) {
            match at {
                Some(at) => group.want_cut(at),
                None => group.cut = None,
            }
        }
    }

    /// Asks the leaders of quiet shards for an entry that is later than the cut.
    pub(super) fn go_past_cut(&mut self) {
        let Some(WantedCut { at, until }) = self.wanted_cut else { return };
        if self.now.mono >= until {
            return self.cut(None);
        }
        for (id, group) in self.groups.iter() {
            let leader = group.view().leader;
            if matches!(group.cut, Some(Cut::Wanted(_))) && leader.0 != 0 {
                self.outbox.send(leader.node(), Message::TimeWanted { group: *id, at: at.next() });
            }
        }
    }

    /// A time a little later than the present, as of which all nodes can keep their state.
    pub fn time_for_cut(&self, lead: Duration) -> Timestamp {
        let lead_ms = u64::try_from(lead.as_millis()).unwrap_or(u64::MAX);
        Timestamp::from_wall_ms(self.now.wall_ms.max(self.clock.newest().wall_ms()).saturating_add(lead_ms))
    }

    /// How many tentative writes of a shard were taken by the time of the cut that is kept here,
    /// and are not in it.
    pub fn left_out_of_cut(&self, shard: ShardId) -> u64 {
        let Some(Cut::Kept(kept)) = self.cut_of(shard) else { return 0 };
        let held = self.tentative.shard(shard.group()).map_or(0, |held| held.holdings.taken_by(kept.at));
        kept.resolved_later + held as u64
    }

    /// How many hints this node has taken by the time of the cut, and still holds.
    pub fn hints_left_out_of_cut(&self) -> u64 {
        self.wanted_cut.map_or(0, |cut| self.tentative.hints_taken_by(cut.at) as u64)
    }

    /// Whether a backup wants a cut.
    pub fn keeps_cut(&self) -> bool {
        self.wanted_cut.is_some()
    }

    /// The cut of a shard here.
    pub fn cut_of(&self, shard: ShardId) -> Option<&Cut> {
        self.groups.get(&shard.group())?.cut.as_ref()
    }
}
