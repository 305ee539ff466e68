//! The execution times within a message. They are not part of its own encoding, which is released.

use super::Message;
use crate::outcome::Outcome;
use crate::sequencer::BatchMessage;
use crate::timing::Execution;

impl Message {
    /// Visits the execution of each reply in this message.
    #[inline]
    pub(crate) fn for_each_execution(&self, mut visit: impl FnMut(Execution)) {
        match self {
            Message::WriteReply { outcome, .. }
            | Message::ReadReply { outcome, .. }
            | Message::TentativeReply { outcome, .. } => visit(outcome.execution()),
            Message::SequencerReplies { replies, .. } => {
                replies.iter().for_each(|reply| visit(reply.outcome.execution()));
            }
            Message::BundleReply(reply) => reply.parts.iter().for_each(|part| visit(part.execution)),
            Message::Batch { message: BatchMessage::Vote { vote: Ok(vote), .. }, .. } => {
                (0..vote.replies.len())
                    .for_each(|at| visit(vote.executions.get(at).copied().unwrap_or_default()));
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
                replies.iter_mut().for_each(|reply| set(&mut reply.outcome));
            }
            Message::BundleReply(reply) => reply.parts.iter_mut().for_each(|part| part.execution = next()),
            Message::Batch { message: BatchMessage::Vote { vote: Ok(vote), .. }, .. } => {
                vote.executions = vote.replies.iter().map(|_| next()).collect();
            }
            _ => {}
        }
    }
}
