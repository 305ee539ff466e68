//! The plan of a connection's first queued request, which is kept until the request can start.

use crate::connections::OrderingClass;
use crate::in_flight::LadderPosition;
use crate::pipelining::SequencedKind;
use crate::plan::{Gather, Operation};
use crate::precedence::UnaskedWait;
use crate::script_order::ScriptOrder;
use crate::transactions::cross_shard;
use crate::transactions::homes::ScriptHash;
use proto::error::Failure;
use proto::ids::GroupId;
use proto::session::Session;
use worker::deadline::Deadline;

/// The plan of the first queued request.
#[derive(Debug)]
pub(crate) struct RequestPlan {
    /// How the replies of its parts are combined.
    pub(crate) gather: Gather,
    /// Its operations, by group.
    pub(crate) operations: Vec<(GroupId, Operation)>,
    /// Its ordering class.
    pub(crate) ordering: OrderingClass,
    /// Its scripts, if they can access shards that they do not declare.
    pub(crate) scripts: Option<ScriptHash>,
    /// How those scripts are ordered with the later requests of the connection.
    pub(crate) script_order: ScriptOrder,
    /// Whether it goes to the sequencer by choice.
    pub(crate) is_passenger: bool,
    /// Its position on its ladder. Once a step has started, the request waits only for weak writes.
    pub(crate) ladder_position: LadderPosition,
    /// The end of the current step.
    pub(crate) until: Option<Deadline>,
    /// The error to return if its session does not become ready in time.
    pub(crate) blocker: Option<Failure>,
    /// Its wait for weak writes at the current step.
    pub(crate) wait: UnaskedWait,
    /// Its session before any watermark replaced a dot. Only a planted bug uses it.
    pub(crate) unfolded: Option<Session>,
}

impl RequestPlan {
    /// Replaces the operations by a request for the sequencer.
    pub(crate) fn send_to_sequencer(&mut self, (gather, operations): cross_shard::Plan) {
        let kind = cross_shard::request_in(&operations).map(SequencedKind::of);
        let kind =
            kind.filter(|_| self.ordering != OrderingClass::Either).unwrap_or(SequencedKind::Exclusive);
        (self.gather, self.operations, self.ordering) = (gather, operations, OrderingClass::Sequenced(kind));
        (self.scripts, self.script_order) = (None, ScriptOrder::Concurrent);
    }
}
