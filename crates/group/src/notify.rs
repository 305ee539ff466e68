//! Sends the results of applied entries to the coordinators that wait for them.

use super::{Group, GroupContext, reading};
use proto::ids::{CoordinatorId, NodeId};
use proto::outcome::{Certificate, Lookups, Outcome};
use proto::peer::{Message, RejectReason, RejectedRequest};
use proto::two_phase::TwoPhaseStep;
use shard::{Applied, StateMachine};

impl Group {
    /// Sends the result of an applied entry.
    pub(super) fn notify(&mut self, applied: Applied, ctx: &mut GroupContext<'_>) {
        let me = ctx.outbox.me();
        // After a restart, the log is full of requests for which no coordinator waits.
        let is_awaited_here = |coordinator: CoordinatorId, incarnation| {
            coordinator.node() == me && incarnation == ctx.incarnation
        };
        match applied {
            Applied::Write { position, outcome, dots, .. }
                if self.led.is_some() || is_awaited_here(position.coordinator, position.incarnation) =>
            {
                let answer = Message::WriteReply {
                    group: self.id,
                    incarnation: position.incarnation,
                    number: position.number,
                    outcome: served_by(outcome, me),
                    dots,
                    lookups: Lookups::default(),
                };
                ctx.outbox.answer(position.coordinator, answer);
            }
            Applied::Finished { id, outcome, dots } if id.decider != self.id => {
                let participant = self.id;
                if self.led.is_some() {
                    self.steps.push((id.decider, TwoPhaseStep::Finished { id, participant }));
                }
                if self.led.is_some() || id.coordinator.node() == me {
                    let outcome = outcome.map(|outcome| served_by(outcome, me));
                    let step = TwoPhaseStep::Answered { id, participant, outcome, dots };
                    ctx.outbox.answer(id.coordinator, Message::TwoPhase { group: id.decider, step });
                }
            }
            Applied::Read { position, read }
                if self.led.is_some() || is_awaited_here(position.coordinator, position.incarnation) =>
            {
                let StateMachine::Shard(shard) = &self.machine else { return };
                if let Some(answer) = reading::serve_at_entry(self.id, shard, position, &read, me) {
                    ctx.outbox.answer(position.coordinator, answer);
                }
            }
            Applied::Gap { position, mark } if self.led.is_some() => {
                let message = Message::NotTaken {
                    group: self.id,
                    incarnation: position.incarnation,
                    what: RejectedRequest::Write(position.number),
                    why: RejectReason::Gap { after: mark },
                };
                ctx.outbox.answer(position.coordinator, message);
            }
            Applied::Batch(progress) => self.batch_progressed(progress, ctx),
            Applied::Tentative { verdict, .. } => self.leader_state.tentative_applied(verdict),
            _ => {}
        }
    }
}

/// Fills in the serving node. Replicated outcomes omit it, so that replicas stay identical.
pub fn served_by(outcome: Outcome, me: NodeId) -> Outcome {
    match outcome {
        Outcome::Done { reply, certificate } => {
            Outcome::Done { reply, certificate: Certificate { served_by: me, ..certificate } }
        }
        failed @ Outcome::Failed(_) => failed,
    }
}
