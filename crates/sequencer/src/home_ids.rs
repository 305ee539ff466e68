//! The request IDs of cross-shard writes, which the home shard's dedup table keeps.
//!
//! A request with a known ID gets the stored reply, and is not executed. The commit checks the
//! other IDs again, and stores their replies. Those must not depend on the shard map, so only a
//! program or a single command has such an ID, and the sequencer combines the replies of its steps.

use crate::queue::Queued;
use instruments::marks::{Mark, reached};
use proto::log::entry::ClientRequestId;
use proto::log::tentative::Dots;
use proto::ops::Step;
use proto::peer::sequencer::CrossShardRequest;
use proto::values::reply::Reply;
use shard::ShardMachine;
use worker::combine;

/// What is known about a request's ID.
#[derive(Debug)]
pub(crate) enum HomeRequestId {
    /// The table did not have it when the request was last screened.
    Unused(ClientRequestId),
    /// The request has the table's outcome, which depends on these tentative writes.
    Repeated(Dots),
}

impl HomeRequestId {
    /// `None` also for a write that has only joined the batches, since its own shard keeps its ID.
    pub(crate) fn of(id: Option<ClientRequestId>, request: &CrossShardRequest) -> Option<HomeRequestId> {
        let has_joined = matches!(request, CrossShardRequest::Steps { steps, .. }
            if matches!(steps.last(), Some((_, Step::RequestId(_)))));
        if has_joined { None } else { id.map(HomeRequestId::Unused) }
    }
}

impl Queued {
    pub(crate) fn unused_id(&self) -> Option<&ClientRequestId> {
        if let Some(HomeRequestId::Unused(id)) = &self.request_id { Some(id) } else { None }
    }

    /// Gives it the outcome that the home shard has for its ID, if any.
    pub(crate) fn look_up_id(&mut self, home: &ShardMachine) {
        let Some(outcome) = self.unused_id().and_then(|id| home.dedup().ids().repeated(id)) else { return };
        reached(Mark::SequencerRepeatsReply);
        self.request_id = Some(HomeRequestId::Repeated(home.dots_of_stored(&outcome)));
        self.verdict = Some(outcome);
    }
}

/// The reply of an `MSET`, a `DEL` or a flush, from those of its shards.
pub(crate) fn combined_reply(replies: Vec<Reply>) -> Reply {
    if replies.iter().all(|reply| matches!(reply, Reply::Int(_))) {
        return combine::sum(&replies);
    }
    replies.into_iter().find(Reply::is_error).unwrap_or(Reply::OK)
}
