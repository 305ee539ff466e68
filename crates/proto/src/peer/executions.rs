//! The execution times within a message. They are not part of its own encoding, which is released.

use super::Message;
use crate::peer::sequencer::BatchMessage;
use crate::request::outcome::Outcome;
use crate::request::timing::Execution;

impl Message {
    /// Visits the execution of each reply in this message.
    #[inline]
    pub(crate) fn for_each_execution(&self, mut visit: impl FnMut(Execution)) {
        match self {
            Message::WriteReply { outcome, .. }
            | Message::ReadReply { outcome, .. }
            | Message::TentativeReply { outcome, .. } => visit(outcome.execution()),
            Message::SequencerReplies { replies, .. } => {
                for reply in replies {
                    visit(reply.outcome.execution());
                }
            }
            Message::BundleReply(reply) => {
                for leg in &reply.legs {
                    visit(leg.execution);
                }
            }
            Message::Batch { message: BatchMessage::Vote { vote: Ok(vote), .. }, .. } => {
                for at in 0..vote.replies.len() {
                    visit(vote.executions.get(at).copied().unwrap_or_default());
                }
            }
            _ => {}
        }
    }

    /// Replaces them, in the same order.
    #[inline]
    pub fn set_executions(&mut self, mut next: impl FnMut() -> Execution) {
        let mut set = |outcome: &mut Outcome| {
            let execution = next();
            if let Outcome::Done { certificate, .. } = outcome {
                certificate.execution = execution;
            }
        };
        match self {
            Message::WriteReply { outcome, .. }
            | Message::ReadReply { outcome, .. }
            | Message::TentativeReply { outcome, .. } => set(outcome),
            Message::SequencerReplies { replies, .. } => {
                for reply in replies {
                    set(&mut reply.outcome);
                }
            }
            Message::BundleReply(reply) => {
                for leg in &mut reply.legs {
                    leg.execution = next();
                }
            }
            Message::Batch { message: BatchMessage::Vote { vote: Ok(vote), .. }, .. } => {
                vote.executions = vote.replies.iter().map(|_| next()).collect();
            }
            _ => {}
        }
    }
}
