//! The sizes of messages, estimated without encoding them.

use proto::legacy::two_phase::TwoPhaseStep;
use proto::log::lifetime::ValueSummary;
use proto::peer::changed_keys::ChangedKeysStep;
use proto::peer::subscribers::{SubscribersStep, ToSubscribers};
use proto::peer::{MemoryReport, Message, ParcelStep, SnapshotStep};
use proto::request::outcome::Outcome;

/// About how many bytes a message takes in a frame. Exact only for messages that can be large.
pub(crate) fn weight_bytes(message: &Message) -> usize {
    const SMALL: usize = 64;
    let outcome_bytes = |outcome: &Outcome| match outcome {
        Outcome::Done { reply, .. } => reply.weight_bytes(),
        Outcome::Failed(_) => SMALL,
    };
    SMALL
        + match message {
            Message::Consensus { message, .. } => {
                message.entries.iter().map(|entry| SMALL + entry.data.len()).sum()
            }
            Message::ForwardWrite { forward, .. } => forward.action.weight_bytes(),
            Message::WriteReply { outcome, .. } | Message::ReadReply { outcome, .. } => {
                outcome_bytes(outcome)
            }
            Message::Snapshot {
                step:
                    SnapshotStep::Piece { data, .. }
                    | SnapshotStep::Fragment { data, .. }
                    | SnapshotStep::Tables { data, .. },
                ..
            } => data.len(),
            Message::Snapshot { step: SnapshotStep::Offer { slots, rebuilds, .. }, .. } => {
                slots.len() * 20 + rebuilds.len()
            }
            Message::Admin(message) => message.weight_bytes(),
            Message::MetadataCopy { state, .. } => state.len(),
            Message::ForwardTentative { write, .. } => write.weight_bytes(),
            Message::TentativeReply { outcome, .. } => outcome_bytes(outcome),
            Message::ReplicateTentative { operations, .. }
            | Message::ProposeTentative { operations, .. }
            | Message::HandOffHints { operations, .. } => {
                operations.iter().map(|operation| operation.weight_bytes()).sum()
            }
            Message::ForwardRead { read, .. } => read.weight_bytes(),
            Message::ReadBundle(bundle) => {
                bundle.legs.iter().flat_map(|leg| &leg.keys).map(|key| key.len() + 1).sum()
            }
            Message::BundleReply(reply) => reply.weight_bytes(),
            Message::Evict { victims, .. } => victims.weight_bytes(),
            Message::Pull { pull, .. } => pull.scope.bytes().len(),
            Message::Pulled { pulled, .. } => pulled.weight_bytes(),
            Message::Accessed { hashes, .. } => hashes.len() * 5,
            Message::ForwardTentativeSteps { steps, .. } => {
                steps.iter().map(|step| step.weight_bytes()).sum()
            }
            Message::CopiesWanted { dots, .. } => dots.len() * 12,
            Message::Copies { copies, .. } => copies.iter().map(|(_, copy)| copy.weight_bytes()).sum(),
            Message::SummariesWanted { keys, .. } => keys.iter().map(|key| key.len() + 1).sum(),
            Message::Summaries { report, .. } => {
                report.values.iter().map(|(key, _)| ValueSummary::weight_bytes(key)).sum()
            }
            Message::QuotaReport { shards, .. } => shards.len() * 40,
            Message::Retired(retired) => match *retired {},
            Message::Health(report) => report.slow_peers.len() * 4 + report.outdated.len() * 2,
            Message::LeasesWanted(wanted) => wanted.requests.len() * 24,
            Message::Parcel(_, ParcelStep::Chunk { bytes, .. }) => bytes.len(),
            Message::Parcel(..) | Message::Deferred { .. } | Message::RepliesFull(_) => 0,
            Message::LeasesGranted(granted) => granted.grants.len() * 16,
            Message::ShardWeights { weights } => weights.len() * 12,
            Message::Idle { leads, follows } => leads.len_bytes() + follows.len_bytes(),
            Message::Region(message) => message.weight_bytes(),
            Message::Usage(usage) => usage.shard_bytes.len() * 12,
            Message::Memory(MemoryReport::Sizes(sizes)) => sizes.len() * 12,
            Message::Announce(_)
            | Message::Memory(MemoryReport::Limit(_))
            | Message::Ping { .. }
            | Message::Pong { .. }
            | Message::Links { .. }
            | Message::StateDigests { .. }
            | Message::NotTaken { .. }
            | Message::Unlocked { .. }
            | Message::Resent { .. }
            | Message::TimeWanted { .. }
            | Message::TentativeWanted { .. }
            | Message::TentativeStored { .. }
            | Message::Watermark { .. }
            | Message::HintPromiseWanted { .. }
            | Message::HintPromise { .. }
            | Message::Heard { .. }
            | Message::ChangeQuota { .. }
            | Message::CausalUse { .. }
            | Message::GcFloorWanted { .. }
            | Message::GcFloorPromise { .. }
            | Message::HintsTaken { .. }
            | Message::RebuildWanted { .. }
            | Message::LeftoversWanted { .. }
            | Message::NoLeftovers { .. }
            | Message::MayGo { .. }
            | Message::Go { .. }
            | Message::OriginLeaving { .. }
            | Message::OriginState { .. }
            | Message::Snapshot { .. }
            | Message::ProposeMetadata { .. }
            | Message::MetadataWanted { .. }
            | Message::Waiting { .. } => 0,
            Message::Subscribers {
                step: SubscribersStep::Request(ToSubscribers::Publish(publication)),
                ..
            } => publication.message.len(),
            Message::Subscribers { step: SubscribersStep::Counts(report), .. } => {
                report.counts.iter().map(|(subscription, _)| subscription.weight_bytes()).sum()
            }
            Message::ChangedKeys { step: ChangedKeysStep::Reply { changes, .. }, .. } => {
                changes.iter().map(|change| SMALL + change.key.as_ref().map_or(0, |key| key.len())).sum()
            }
            Message::Subscribers { .. }
            | Message::PendingWatermark(_)
            | Message::ResolvedWanted { .. }
            | Message::Resolved { .. }
            | Message::ChangedKeys { .. } => 0,
            Message::TwoPhase { step: TwoPhaseStep::Answered { outcome: Some(outcome), .. }, .. } => {
                outcome_bytes(outcome)
            }
            Message::TwoPhase { .. } => 0,
            Message::Batch { message, .. } => message.weight_bytes(),
            Message::SequencerReplies { replies, .. } => {
                replies.iter().map(|reply| SMALL + outcome_bytes(&reply.outcome)).sum()
            }
        }
}
