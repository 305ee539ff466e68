//! Accepts the writes of each coordinator's write channel strictly in order
//! (`ChannelPosition::previous`), so that writes that are resent after a failover cannot reorder a
//! connection's commands.

use maps::SmallMap;
use proto::ids::{CoordinatorId, Incarnation};
use proto::log::entry::ChannelPosition;

/// The response to a forwarded write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acceptance {
    /// The write is queued or already in the log. The reply is sent when it is applied.
    Accepted,
    /// A write before it is missing.
    Gap {
        /// The newest sequence number that the leader has on this write channel.
        after: u64,
    },
    /// The write is from an earlier incarnation of its coordinator, and no client waits for it.
    /// Accepting it would reset the position of the newer incarnation's write channel, whose writes
    /// would then be accepted twice.
    Stale,
    /// The queue is full.
    Busy,
}

/// The newest number that was accepted on each write channel, in this leadership.
#[derive(Debug, Default)]
pub struct AcceptedWrites(SmallMap<CoordinatorId, (Incarnation, u64)>);

impl AcceptedWrites {
    /// Records a write if it is the next of its channel, which is applied up to `mark`. The caller
    /// must then queue it. Otherwise returns the response.
    pub fn take(&mut self, position: &ChannelPosition, mark: u64, is_full: bool) -> Result<(), Acceptance> {
        let ChannelPosition { coordinator, incarnation, number, previous, .. } = *position;
        let newest = match self.0.get(&coordinator) {
            Some((of, _)) if *of > incarnation => return Err(Acceptance::Stale),
            Some((of, newest)) if *of == incarnation => (*newest).max(mark),
            _ => mark,
        };
        if number <= newest {
            return Err(Acceptance::Accepted);
        }
        if previous != newest {
            return Err(Acceptance::Gap { after: newest });
        }
        if is_full {
            return Err(Acceptance::Busy);
        }
        self.0.insert(coordinator, (incarnation, number));
        Ok(())
    }
}

#[cfg(debug_assertions)]
impl AcceptedWrites {
    /// Checks the next write of a queue. `earlier` collects the writes before it.
    pub fn check_queued(&self, position: &ChannelPosition, earlier: &mut AcceptedWrites) {
        let place = (position.incarnation, position.number);
        assert!(self.0.get(&position.coordinator) >= Some(&place), "a queued write would be accepted again");
        let previous = earlier.0.insert(position.coordinator, place);
        assert!(previous < Some(place), "a channel's writes are queued twice or out of order");
    }
}
