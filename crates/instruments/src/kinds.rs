//! The `kinds!` macro, which classifies values for counting, and the kinds of peer messages.
//!
//! A hand-written list falls behind the code. So the macro generates each list from the `match`
//! that names the kinds, and that `match` has no wildcard. A new variant does not compile until it
//! has a name. From then on, the simulator's coverage check fails a batch of runs that never
//! reaches it.

use proto::peer::sequencer::BatchMessage;
use proto::peer::{ConsensusKind, ConsensusMessage, Message, ReadRequirement, RejectReason, SnapshotStep};

/// Generates an enum of kinds from the patterns that they match.
#[macro_export]
macro_rules! kinds {
    ($(#[$doc:meta])* $kind:ident of $type:ty { $($name:ident $text:literal = $pattern:pat,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(missing_docs)] // `text` describes each variant
        pub enum $kind {
            $($name,)*
        }

        impl $kind {
            /// All of them.
            pub const ALL: &'static [$kind] = &[$($kind::$name,)*];

            /// The kind of this value.
            pub fn of(value: &$type) -> $kind {
                match value {
                    $($pattern => $kind::$name,)*
                }
            }

            /// The name for reports.
            pub fn text(self) -> &'static str {
                match self {
                    $($kind::$name => $text,)*
                }
            }
        }
    };
}

macro_rules! batch {
    ($($variant:tt)*) => {
        Message::Batch { message: BatchMessage::$($variant)*, .. }
    };
}

/// Saves a line in each of the patterns below.
macro_rules! consensus {
    ($kind:ident) => {
        Message::Consensus { message: ConsensusMessage { kind: ConsensusKind::$kind, .. }, .. }
    };
}

kinds! {
    /// The kinds of messages between nodes. Messages with different meanings are different kinds.
    MessageKind of Message {
        Announce "announce" = Message::Announce(_),
        Links "links" = Message::Links { .. },
        StateDigests "state-digests" = Message::StateDigests { .. },
        RebuildWanted "rebuild-wanted" = Message::RebuildWanted { .. },
        LeftoversWanted "leftovers-wanted" = Message::LeftoversWanted { .. },
        NoLeftovers "no-leftovers" = Message::NoLeftovers { .. },
        MayGo "may-go" = Message::MayGo { .. },
        Go "go" = Message::Go { .. },
        OriginLeaving "origin-leaving" = Message::OriginLeaving { .. },
        OriginState "origin-state" = Message::OriginState { .. },
        Append "append" = consensus!(Append),
        AppendResponse "append-response" = consensus!(AppendResponse),
        RequestVote "request-vote" = consensus!(RequestVote),
        RequestVoteResponse "request-vote-response" = consensus!(RequestVoteResponse),
        RequestPreVote "request-pre-vote" = consensus!(RequestPreVote),
        RequestPreVoteResponse "request-pre-vote-response" = consensus!(RequestPreVoteResponse),
        Heartbeat "heartbeat" = consensus!(Heartbeat),
        HeartbeatResponse "heartbeat-response" = consensus!(HeartbeatResponse),
        ReadIndex "read-index" = consensus!(ReadIndex),
        ReadIndexResponse "read-index-response" = consensus!(ReadIndexResponse),
        TimeoutNow "timeout-now" = consensus!(TimeoutNow),
        TransferLeader "transfer-leader" = consensus!(TransferLeader),
        ForwardWrite "forward-write" = Message::ForwardWrite { .. },
        WriteAnswer "write-answer" = Message::WriteReply { .. },
        NotTakenNotLeader "not-taken: not leader" = Message::NotTaken { why: RejectReason::NotLeader { .. }, .. },
        NotTakenGap "not-taken: gap" = Message::NotTaken { why: RejectReason::Gap { .. }, .. },
        NotTakenBusy "not-taken: busy" = Message::NotTaken { why: RejectReason::Busy, .. },
        NotTakenBehind "not-taken: behind" = Message::NotTaken { why: RejectReason::Behind, .. },
        ReadEverything "forward-read: everything" = Message::ForwardRead { demand: ReadRequirement::Everything { .. } | ReadRequirement::EverythingAt { .. }, .. },
        ReadUpTo "forward-read: up to a time" = Message::ForwardRead { demand: ReadRequirement::UpTo { .. } | ReadRequirement::AtCut { .. }, .. },
        ReadSession "forward-read: a session" = Message::ForwardRead { demand: ReadRequirement::Session { .. }, .. },
        ReadNothing "forward-read: whatever is there" = Message::ForwardRead { demand: ReadRequirement::Nothing { .. }, .. },
        ReadAnswer "read-answer" = Message::ReadReply { .. },
        TimeWanted "time-wanted" = Message::TimeWanted { .. },
        ForwardTentative "forward-tentative" = Message::ForwardTentative { .. },
        TentativeAnswer "tentative-answer" = Message::TentativeReply { .. },
        ReplicateTentative "replicate-tentative" = Message::ReplicateTentative { .. },
        TentativeWanted "tentative-wanted" = Message::TentativeWanted { .. },
        TentativeStored "tentative-stored" = Message::TentativeStored { .. },
        ProposeTentative "propose-tentative" = Message::ProposeTentative { .. },
        HandOffHints "hand-off-hints" = Message::HandOffHints { .. },
        HintsTaken "hints-taken" = Message::HintsTaken { .. },
        Watermark "watermark" = Message::Watermark { .. },
        GcFloorWanted "gc-floor-wanted" = Message::GcFloorWanted { .. },
        GcFloorPromise "gc-floor-promise" = Message::GcFloorPromise { .. },
        SnapshotOffer "snapshot-offer" = Message::Snapshot { step: SnapshotStep::Offer { .. }, .. },
        SnapshotDeclined "snapshot-declined" = Message::Snapshot { step: SnapshotStep::Declined { .. }, .. },
        SnapshotWant "snapshot-want" = Message::Snapshot { step: SnapshotStep::Want { .. }, .. },
        SnapshotTables "snapshot-tables" = Message::Snapshot { step: SnapshotStep::Tables { .. }, .. },
        SnapshotPiece "snapshot-piece" = Message::Snapshot { step: SnapshotStep::Piece { .. } | SnapshotStep::Fragment { .. }, .. },
        SnapshotReceived "snapshot-received" = Message::Snapshot { step: SnapshotStep::Received { .. }, .. },
        SnapshotFinished "snapshot-finished" = Message::Snapshot { step: SnapshotStep::Finished { .. }, .. },
        ProposeMetadata "propose-directory" = Message::ProposeMetadata { .. },
        Admin "admin" = Message::Admin(_),
        MetadataWanted "directory-wanted" = Message::MetadataWanted { .. },
        MetadataCopy "directory-copy" = Message::MetadataCopy { .. },
        Waiting "waiting" = Message::Waiting { .. },
        Subscribers "subscribers" = Message::Subscribers { .. },
        TwoPhase "two-phase" = Message::TwoPhase { .. },
        PendingWatermark "pending-watermark" = Message::PendingWatermark(_),
        ResolvedWanted "resolved-wanted" = Message::ResolvedWanted { .. },
        Resolved "resolved" = Message::Resolved { .. },
        ChangedKeys "changed-keys" = Message::ChangedKeys { .. },
        Usage "usage" = Message::Usage(_),
        BatchPrepare "batch-prepare" = Message::Batch { message: BatchMessage::Prepare(_) | BatchMessage::PrepareAtLimit(_) | BatchMessage::PrepareFraction { .. } | BatchMessage::PrepareDivisible { .. }, .. },
        BatchVote "batch-vote" = batch!(Vote { .. }),
        BatchOutcome "batch-outcome" = batch!(Outcome { .. }),
        BatchOutcomeWanted "batch-outcome-wanted" = batch!(OutcomeWanted { .. }),
        BatchRunning "batch-running" = batch!(Running(_)),
        CommitIndexWanted "commit-index-wanted" = batch!(CommitIndexWanted),
        ItemsWanted "items-wanted" = batch!(ItemsWanted { .. }),
        Items "items" = batch!(Items { .. }),
        PageWanted "page-wanted" = batch!(PageWanted { .. }),
        Page "page" = batch!(Page { .. }),
        ChunkWanted "chunk-wanted" = batch!(ChunkWanted(_)),
        Chunk "chunk" = batch!(Chunk { .. }),
        CallsWanted "calls-wanted" = batch!(CallsWanted(_)),
        Answers "answers" = batch!(Answers(_)),
        Transferring "transferring" = batch!(Transferring),
        Evict "evict" = Message::Evict { .. },
        Pull "pull" = Message::Pull { .. },
        Pulled "pulled" = Message::Pulled { .. },
        Accessed "accessed" = Message::Accessed { .. },
        SequencerReplies "sequencer-replies" = Message::SequencerReplies { .. },
        Ping "ping" = Message::Ping { .. },
        Pong "pong" = Message::Pong { .. },
        QuotaReport "quota-report" = Message::QuotaReport { .. },
        ChangeQuota "change-quota" = Message::ChangeQuota { .. },
        HintPromiseWanted "hint-promise-wanted" = Message::HintPromiseWanted { .. },
        HintPromise "hint-promise" = Message::HintPromise { .. },
        CopiesWanted "copies-wanted" = Message::CopiesWanted { .. },
        Copies "copies" = Message::Copies { .. },
        ForwardTentativeSteps "forward-tentative-steps" = Message::ForwardTentativeSteps { .. },
        CausalUse "causal-use" = Message::CausalUse { .. },
        Unlocked "unlocked" = Message::Unlocked { .. },
        Resent "resent" = Message::Resent { .. },
        Retired "retired" = Message::Retired(_),
        Health "health" = Message::Health(_),
        ShardWeights "shard-weights" = Message::ShardWeights { .. },
        Region "region" = Message::Region(_),
        Idle "idle" = Message::Idle { .. },
        SummariesWanted "summaries-wanted" = Message::SummariesWanted { .. },
        Summaries "summaries" = Message::Summaries { .. },
        Heard "heard" = Message::Heard { .. },
        Memory "memory" = Message::Memory(_),
        ReadBundle "read-bundle" = Message::ReadBundle(_),
        BundleReply "bundle-reply" = Message::BundleReply(_),
        LeasesWanted "leases-wanted" = Message::LeasesWanted(_),
        LeasesGranted "leases-granted" = Message::LeasesGranted(_),
        Parcel "parcel" = Message::Parcel(..),
        Deferred "deferred" = Message::Deferred { .. },
        RepliesFull "replies-full" = Message::RepliesFull(_),
    }
}
