//! Accepts the strong writes that coordinators forward: for a group's leader, or for the sequencer.
//!
//! A write that was already applied gets its reply from the dedup table.

use crate::Core;
use datatypes::grows;
use group::channel_order::Acceptance;
use group::notify::served_by;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::error::Failure;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::log_entry::{ChannelPosition, EntryAction};
use proto::outcome::{Lookups, Outcome};
use proto::peer::{ForwardedWrite, Message, RejectReason, RejectedRequest};
use proto::sequencer::{HOME, SEQUENCER_CHANNEL};
use shard::ShardMachine;
use shard::dedup::ChannelOrder;
use worker::disk_health::growth_rejection;

impl Core {
    /// Handles a write that a coordinator has forwarded to the group's leader.
    pub(super) fn forwarded_write(&mut self, id: GroupId, forward: ForwardedWrite) {
        let ChannelPosition { coordinator, incarnation, number, .. } = forward.position;
        let group = channel_of(id, &forward.position);
        if let Err(why) = self.take_write(id, forward) {
            let what = RejectedRequest::Write(number);
            self.outbox.answer(coordinator, Message::NotTaken { group, incarnation, what, why });
        }
    }

    /// Queues a write for proposal, if this node is the serving leader.
    fn take_write(&mut self, id: GroupId, forward: ForwardedWrite) -> Result<(), RejectReason> {
        let (position, is_outdated) = (
            forward.position,
            self.is_write_outdated(forward.position.coordinator.node(), forward.users_revision),
        );
        let group = self.groups.get_mut(&id).ok_or(RejectReason::NotLeader { leader: NodeId(0) })?;
        let view = group.view();
        if !view.leads {
            reached(Mark::WriteAtFollower);
            return Err(RejectReason::NotLeader { leader: view.leader.node() });
        }
        // A rejection needs WAL space too, because only a logged rejection is final.
        if !view.serves || self.disk_health.is_out() {
            reached(Mark::WriteAtNewLeader);
            return Err(RejectReason::Busy);
        }
        let is_merged = !self.config.planted.is(Planted::SessionNotMerged);
        let session = if is_merged { forward.session } else { Timestamp::ZERO };
        if !self.clock.merge_session(session, self.now.wall_ms) {
            reached(Mark::SessionAheadOfClock);
            return Err(RejectReason::Busy);
        }
        let Some(shard) = group.machine.as_shard() else { return Ok(()) };
        if shard.dedup.is_stale(position.coordinator, position.incarnation) {
            reached(Mark::WriteOfEarlierStart);
            return Ok(());
        }
        let mark = shard.dedup.mark(position.coordinator, position.incarnation);
        if position.number <= mark {
            if let Some(answer) = answer_from_table(channel_of(id, &position), shard, &position, self.me) {
                self.outbox.answer(position.coordinator, answer);
            }
            return Ok(());
        }
        if is_outdated {
            return Err(RejectReason::Busy);
        }
        if channel_of(id, &position) == SEQUENCER_CHANNEL {
            return as_result(self.with_sequencer(|sequencer, ctx| sequencer.accept(forward, mark, ctx)));
        }
        // A rejection goes through the log and consumes the sequence number. An earlier attempt may
        // still be in flight, and only one of the two may take effect. A known request ID still
        // gets its reply from the dedup table. The memory limit is checked when the leader proposes
        // the write (`memory`).
        let grows = match &forward.action {
            EntryAction::Apply(write) => grows(write),
            EntryAction::Together(transaction) => transaction.writes().any(grows),
            EntryAction::Run(program) => program.may_write(),
            EntryAction::Prepare(part) => part.transaction.writes().any(grows),
            EntryAction::Commit(part) => part.transaction.writes().any(grows),
            EntryAction::Nothing
            | EntryAction::Read(_)
            | EntryAction::RejectOutOfMemory
            | EntryAction::RejectDiskFull
            | EntryAction::RejectLocked
            | EntryAction::Return(_)
            | EntryAction::Sequence { .. } => false,
        };
        let refused = growth_rejection(false, &self.disk_health).filter(|_| grows);
        if refused.is_some() {
            reached(Mark::WriteRefusedForMemory);
        }
        self.dirty.insert(id);
        as_result(group.leader_state.accept(forward, refused, mark, self.now.mono, self.outbox.excused()))
    }
}

/// The rejection that the coordinator gets, if any.
fn as_result(acceptance: Acceptance) -> Result<(), RejectReason> {
    match acceptance {
        Acceptance::Accepted => {}
        Acceptance::Stale => reached(Mark::WriteOfEarlierStart),
        Acceptance::Gap { after } => {
            reached(Mark::WriteAfterGap);
            return Err(RejectReason::Gap { after });
        }
        Acceptance::Busy => return Err(RejectReason::Busy),
    }
    Ok(())
}

/// The group by which a coordinator knows the write channel of this position.
fn channel_of(id: GroupId, position: &ChannelPosition) -> GroupId {
    if id == HOME && position.coordinator.is_to_sequencer() { SEQUENCER_CHANNEL } else { id }
}

/// The reply to a write that was already applied. Any replica can give it, because the dedup table
/// is committed state.
fn answer_from_table(
    group: GroupId,
    shard: &ShardMachine,
    position: &ChannelPosition,
    me: NodeId,
) -> Option<Message> {
    let ChannelOrder::Repeat(kept) = shard.dedup.place(position) else { return None };
    reached(Mark::WriteAnsweredFromTable);
    let outcome = kept.unwrap_or_else(|| Outcome::Failed(Failure::unknown()));
    let dots = if group == SEQUENCER_CHANNEL {
        shard.arbitration.all_dots()
    } else {
        shard.dots_of_stored(&outcome)
    };
    Some(Message::WriteReply {
        group,
        incarnation: position.incarnation,
        number: position.number,
        outcome: served_by(outcome, me),
        dots,
        lookups: Lookups::default(),
    })
}
