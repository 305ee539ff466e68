//! Short descriptions of frames for the trace.
//!
//! A Raft group's message begins with `g` and the group number, so that readers and the trace
//! filter can follow one group.

use crate::coverage::message_name;
use bytes::Bytes;
use proto::peer::frame::Frame;
use proto::peer::{ConsensusKind, Message};
use proto::wire::SharedOperation;

/// A frame: its messages, with a semicolon between them.
pub(crate) fn frame(bytes: &Bytes) -> String {
    let Ok(frame) = Frame::decode(bytes) else { return "no frame".to_owned() };
    frame.messages.iter().map(message).collect::<Vec<_>>().join("; ")
}

/// Whether a frame only shows that its sender lives: announcements, links, heartbeats.
pub(crate) fn is_keepalive(bytes: &Bytes) -> bool {
    let is_idle = |message: &Message| match message {
        Message::Announce(_) | Message::Links { .. } => true,
        Message::Consensus { message, .. } => {
            matches!(message.kind, ConsensusKind::Heartbeat | ConsensusKind::HeartbeatResponse)
        }
        _ => false,
    };
    Frame::decode(bytes).is_ok_and(|frame| frame.messages.iter().all(is_idle))
}

/// Whether a frame asks for a vote. A pre-vote does not count.
pub(crate) fn asks_for_votes(bytes: &Bytes) -> bool {
    has(bytes, ConsensusKind::RequestVote)
}

/// Whether a frame asks for a vote in a shard's group. A pre-vote does not count.
pub(crate) fn asks_for_shard_votes(bytes: &Bytes) -> bool {
    let is_it = |inner: &Message| match inner {
        Message::Consensus { group, message, .. } => {
            group.shard().is_some() && message.kind == ConsensusKind::RequestVote
        }
        _ => false,
    };
    Frame::decode(bytes).is_ok_and(|frame| frame.messages.iter().any(is_it))
}

/// Whether a frame grants a vote. A pre-vote does not count.
pub(crate) fn gives_a_vote(bytes: &Bytes) -> bool {
    has(bytes, ConsensusKind::RequestVoteResponse)
}

/// Whether a frame has an append that is no commit notice.
pub(crate) fn has_append(bytes: &Bytes) -> bool {
    has(bytes, ConsensusKind::Append)
}

/// Whether a frame grants read leases.
pub(crate) fn grants_leases(bytes: &Bytes) -> bool {
    Frame::decode(bytes)
        .is_ok_and(|frame| frame.messages.iter().any(|it| matches!(it, Message::LeasesGranted(_))))
}

fn has(bytes: &Bytes, kind: ConsensusKind) -> bool {
    let is_it = |inner: &Message| matches!(inner, Message::Consensus { message, .. } if message.kind == kind && !message.reject);
    Frame::decode(bytes).is_ok_and(|frame| frame.messages.iter().any(is_it))
}

fn dots(operations: &[SharedOperation]) -> String {
    operations.iter().map(|operation| operation.dot.to_string()).collect::<Vec<_>>().join(" ")
}

fn message(message: &Message) -> String {
    let name = message_name(message);
    match message {
        Message::Consensus { group, message: inner, .. } => format!(
            "g{group} {name} t{} i{} c{} n{}{}",
            inner.term,
            inner.index,
            inner.commit,
            inner.entries.len(),
            if inner.reject && inner.kind != ConsensusKind::Append { " REJECT" } else { "" }
        ),
        Message::ForwardWrite { group, forward } => format!("g{group} {name} {}", forward.position.number),
        Message::WriteReply { group, number, .. } => format!("g{group} {name} {number}"),
        Message::NotTaken { group, what, .. } => format!("g{group} {name} {what:?}"),
        Message::ForwardRead { group, id, .. } => format!("g{group} {name} {id}"),
        Message::ReadReply { id, .. } => format!("{name} {id}"),
        Message::ReadBundle(bundle) => {
            bundle.legs.iter().fold(name.to_owned(), |text, leg| format!("{text} g{} {}", leg.group, leg.id))
        }
        Message::BundleReply(reply) => {
            reply.legs.iter().fold(name.to_owned(), |text, leg| format!("{text} {}", leg.id))
        }
        Message::TimeWanted { group, at } => format!("g{group} {name} {at:?}"),
        Message::ForwardTentative { group, id, .. } | Message::ForwardTentativeSteps { group, id, .. } => {
            format!("g{group} {name} {id}")
        }
        Message::TentativeReply { id, dot, .. } => {
            format!("{name} {id} {}", dot.map_or("nothing".to_owned(), |dot| dot.to_string()))
        }
        Message::ReplicateTentative { group, origin, after, operations, covered } => {
            format!("g{group} {name} {origin} after {after} n{} covered {covered}", operations.len())
        }
        Message::TentativeStored { group, origin, number } => format!("g{group} {name} {origin}:{number}"),
        Message::ProposeTentative { group, operations } | Message::HandOffHints { group, operations } => {
            format!("g{group} {name} {}", dots(operations))
        }
        Message::HintsTaken { group, number, .. } => format!("g{group} {name} {number}"),
        Message::Watermark { watermarks } => {
            let watermarks: Vec<String> =
                watermarks.iter().map(|fold| format!("{}:{}", fold.origin, fold.number)).collect();
            format!("{name} {}", watermarks.join(" "))
        }
        Message::TentativeWanted { group, .. }
        | Message::ChangeQuota { group, .. }
        | Message::HintPromiseWanted { group, .. }
        | Message::HintPromise { group, .. }
        | Message::Heard { group, .. }
        | Message::CopiesWanted { group, .. }
        | Message::Copies { group, .. }
        | Message::SummariesWanted { group, .. }
        | Message::Summaries { group, .. }
        | Message::GcFloorWanted { group } => {
            format!("g{group} {name}")
        }
        Message::GcFloorPromise { group, origin, gc_floor } => {
            format!("g{group} {name} {origin} {gc_floor:?}")
        }
        Message::Snapshot { group, .. } => format!("g{group} {name}"),
        Message::RebuildWanted { group, .. }
        | Message::LeftoversWanted { group, .. }
        | Message::NoLeftovers { group, .. }
        | Message::MayGo { group, .. }
        | Message::Go { group, .. }
        | Message::OriginLeaving { group, .. }
        | Message::Waiting { group, .. }
        | Message::TwoPhase { group, .. }
        | Message::Batch { group, .. }
        | Message::ResolvedWanted { group, .. }
        | Message::Resolved { group, .. }
        | Message::ChangedKeys { group, .. }
        | Message::Pull { group, .. }
        | Message::Pulled { group, .. }
        | Message::Unlocked { group }
        | Message::Resent { group }
        | Message::OriginState { group, .. } => format!("g{group} {name}"),
        Message::PendingWatermark(pending) => {
            format!("{name} {}:{}", pending.watermark.origin, pending.watermark.number)
        }
        Message::Announce(_)
        | Message::Ping { .. }
        | Message::Pong { .. }
        | Message::QuotaReport { .. }
        | Message::CausalUse { .. }
        | Message::Retired(_)
        | Message::Health(_)
        | Message::LeasesWanted(_)
        | Message::LeasesGranted(_)
        | Message::Parcel(..)
        | Message::Deferred { .. }
        | Message::RepliesFull(_)
        | Message::ShardWeights { .. }
        | Message::Region(_)
        | Message::Idle { .. }
        | Message::Links { .. }
        | Message::StateDigests { .. }
        | Message::ProposeMetadata { .. }
        | Message::Admin(_)
        | Message::MetadataWanted { .. }
        | Message::Subscribers { .. }
        | Message::Usage(_)
        | Message::Memory(_)
        | Message::Evict { .. }
        | Message::Accessed { .. }
        | Message::SequencerReplies { .. }
        | Message::MetadataCopy { .. } => name.to_owned(),
    }
}
