//! The workers of one node, which are each other's *siblings* (`docs/internals/workers.md`, *What
//! workers share*).
//!
//! Each worker has its own core, shards, clients and coordinator. The *first worker* also owns the
//! node-wide resources: the links, the WAL, the cluster metadata and cluster time. Workers share no
//! mutable state. They exchange `messages`, which arrive in order and are never lost, because all
//! workers stop together.
//!
//! This file assigns groups and messages to workers. See also `node/core/worker_messages.rs`
//! (dispatch), `shared_log` (the shared WAL) and `tentative::shared_origin` (the shared origin).

pub(crate) mod direct_read;
pub(crate) mod messages;
pub(crate) mod origin;
pub(crate) mod ranks;
pub mod shared_counts;

pub use direct_read::{DirectRead, DirectReadResult};
pub use messages::{
    KeySourceMessage, NodeView, OwnWrite, Precedents, Priority, Report, RouteChange, ShardCopy, TurnMessage,
    WorkerBatch, WorkerMessage,
};
pub use origin::{OriginMessage, OriginReport, Prefix, Progress};
pub use ranks::{QUANTILES, Rank, Ranks};

use proto::ids::{CoreId, GroupId};
use proto::legacy::two_phase::TwoPhaseStep;
use proto::peer::Message;
use proto::peer::blocking::WaitingStep;

/// From this many workers on, the first one handles only the links and the WAL.
const DEDICATED_FROM_CORES: u8 = 8;

/// The workers of a node, as one of them sees them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// This worker.
    pub me: CoreId,
    /// The node's last worker.
    pub last: CoreId,
    /// The shards of the cluster.
    pub shards: u32,
}

impl Layout {
    /// How many workers the node has.
    pub fn count(self) -> usize {
        self.last.index() + 1
    }

    /// Whether this is the first worker.
    pub fn is_first(self) -> bool {
        self.me == CoreId::FIRST
    }

    /// Whether it is the only one.
    pub fn is_alone(self) -> bool {
        self.last == CoreId::FIRST
    }

    /// All other workers.
    pub fn siblings(self) -> impl Iterator<Item = CoreId> {
        (0..=self.last.0).map(CoreId).filter(move |core| *core != self.me)
    }

    /// The workers that have shards and clients.
    pub fn serving(self) -> impl ExactSizeIterator<Item = CoreId> {
        (u8::from(self.last.0 + 1 >= DEDICATED_FROM_CORES)..=self.last.0).map(CoreId)
    }

    /// The worker that owns a group. Each has a contiguous range of shards, because leaders are
    /// assigned to nodes round-robin: with `shard % cores`, one of three workers would get all
    /// shards that its node leads. The first worker gets the last range, so it never has more than
    /// the others.
    pub fn core_of(self, group: GroupId) -> CoreId {
        match group.shard().filter(|shard| !self.is_alone() && shard.0 < self.shards) {
            Some(shard) => CoreId(self.last.0 - (shard.0 * self.serving().len() as u32 / self.shards) as u8),
            None => CoreId::FIRST,
        }
    }

    /// Whether this worker has the group's replica, if the node has one.
    pub fn has(self, group: GroupId) -> bool {
        self.core_of(group) == self.me
    }

    /// The worker that handles a message. `None` for a reply, which goes to the worker that sent
    /// the request, and for the messages that any worker handles.
    pub fn recipient(self, message: &Message) -> Option<CoreId> {
        match message {
            Message::WriteReply { .. }
            | Message::SequencerReplies { .. }
            | Message::NotTaken { .. }
            | Message::Unlocked { .. }
            | Message::ReadReply { .. }
            | Message::BundleReply(_)
            | Message::TentativeReply { .. }
            | Message::Resolved { .. }
            | Message::Pulled { .. }
            | Message::Idle { .. }
            | Message::LeasesWanted(_)
            | Message::LeasesGranted(_)
            | Message::Parcel(..)
            | Message::Deferred { .. }
            | Message::RepliesFull(_)
            | Message::Ping { .. }
            | Message::Pong { .. }
            | Message::TwoPhase { step: TwoPhaseStep::Answered { .. }, .. }
            | Message::Waiting { step: WaitingStep::Noted { .. } | WaitingStep::Ready { .. }, .. } => None,
            Message::Announce(_)
            | Message::Usage(_)
            | Message::Memory(_)
            | Message::QuotaReport { .. }
            | Message::CausalUse { .. }
            | Message::Retired(_)
            | Message::Health(_)
            | Message::ShardWeights { .. }
            | Message::Region(_)
            | Message::PendingWatermark(_)
            | Message::StateDigests { .. }
            | Message::Links { .. }
            | Message::Watermark { .. }
            | Message::ProposeMetadata { .. }
            | Message::Admin(_)
            | Message::MetadataWanted { .. }
            | Message::MetadataCopy { .. }
            | Message::Subscribers { .. } => Some(CoreId::FIRST),
            Message::ReadBundle(bundle) => {
                Some(bundle.legs.first().map_or(CoreId::FIRST, |leg| self.core_of(leg.group)))
            }
            Message::Consensus { group, .. }
            | Message::ForwardWrite { group, .. }
            | Message::ForwardRead { group, .. }
            | Message::TimeWanted { group, .. }
            | Message::ForwardTentative { group, .. }
            | Message::ReplicateTentative { group, .. }
            | Message::TentativeWanted { group, .. }
            | Message::TentativeStored { group, .. }
            | Message::ProposeTentative { group, .. }
            | Message::ForwardTentativeSteps { group, .. }
            | Message::CopiesWanted { group, .. }
            | Message::Copies { group, .. }
            | Message::SummariesWanted { group, .. }
            | Message::Summaries { group, .. }
            | Message::HintPromiseWanted { group, .. }
            | Message::HintPromise { group, .. }
            | Message::Heard { group, .. }
            | Message::ChangeQuota { group, .. }
            | Message::GcFloorWanted { group, .. }
            | Message::GcFloorPromise { group, .. }
            | Message::Snapshot { group, .. }
            | Message::HandOffHints { group, .. }
            | Message::HintsTaken { group, .. }
            | Message::RebuildWanted { group, .. }
            | Message::LeftoversWanted { group, .. }
            | Message::NoLeftovers { group, .. }
            | Message::MayGo { group, .. }
            | Message::Go { group, .. }
            | Message::OriginLeaving { group, .. }
            | Message::OriginState { group, .. }
            | Message::Waiting { group, .. }
            | Message::TwoPhase { group, .. }
            | Message::Batch { group, .. }
            | Message::Resent { group }
            | Message::Evict { group, .. }
            | Message::Pull { group, .. }
            | Message::Accessed { group, .. }
            | Message::ResolvedWanted { group, .. }
            | Message::ChangedKeys { group, .. } => Some(self.core_of(*group)),
        }
    }

    /// The next number after this one that no sibling uses.
    pub fn number_after(self, number: u64) -> u64 {
        let next = number + 1;
        let count = self.count() as u64;
        next + (u64::from(self.me.0) + count - next % count) % count
    }

    /// The core that uses this number.
    pub fn core_of_number(self, number: u64) -> CoreId {
        CoreId((number % self.count() as u64) as u8)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::ShardId;
    use proto::limits::MAX_CORES;

    /// How many shards each worker has, counting only every nth shard.
    fn shares(cores: u8, shards: u32, every: usize) -> Vec<usize> {
        let layout = Layout { me: CoreId::FIRST, last: CoreId(cores - 1), shards };
        let mut counts = vec![0; layout.count()];
        for shard in (0..shards).step_by(every) {
            counts[layout.core_of(ShardId(shard).group()).index()] += 1;
        }
        counts
    }

    #[test]
    fn shards_and_leaders_are_spread_evenly() {
        assert_eq!(shares(1, 32, 1), [32]);
        assert_eq!(shares(3, 32, 1), [10, 11, 11]);
        assert_eq!(shares(3, 32, 3), [3, 4, 4], "those that one of three nodes leads");
        assert_eq!(shares(2, 1, 1), [0, 1]);
        assert_eq!(shares(9, 1_024, 1), [0, 128, 128, 128, 128, 128, 128, 128, 128]);
    }

    #[test]
    fn no_two_cores_use_the_same_number() {
        for (last, me) in (0..MAX_CORES).flat_map(|last| (0..=last).map(move |me| (last, me))) {
            let layout = Layout { me: CoreId(me), last: CoreId(last), shards: 1 };
            for number in 0..100 {
                let next = layout.number_after(number);
                assert!((1..=layout.count() as u64).contains(&(next - number)));
                assert_eq!(layout.core_of_number(next), layout.me);
            }
        }
    }
}
