//! The plan of a request: its operations, its path, and its order with the connection's others.
//!
//! A request is planned when it is first in its queue, and again after a return or once its new
//! cluster has a protocol version.

use crate::connections::OrderingClass;
use crate::life_cycle::Record;
use crate::life_cycle::schedule::unsupported_level;
use crate::pipelining::SequencedKind;
use crate::plan::{Gather, Operation};
use crate::precedence::UnaskedWait;
use crate::transactions::script_paths::ScriptHash;
use crate::transactions::{cross_shard, request_ids};
use crate::{invalid, plan};
use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId};
use proto::ops::Read;
use proto::request::command::{Command, InSession};
use proto::request::error::Failure;
use proto::request::level::Level;
use proto::request::session::Session;

/// How a request is executed.
#[derive(Debug, Default)]
pub(crate) struct RequestPlan {
    /// How the replies of its legs are combined.
    pub(crate) gather: Gather,
    /// Its operations by group, until they become the legs of an attempt.
    pub(crate) operations: Vec<(GroupId, Operation)>,
    pub(crate) ordering: OrderingClass,
    /// Whether its shards can serve it without a log. It may still go to the sequencer.
    pub(crate) is_read: bool,
    /// Its scripts, if they can access shards that they do not declare.
    pub(crate) scripts: Option<ScriptHash>,
    /// Whether it need not wait for the requests of its connection at other shards.
    pub(crate) is_exempt: bool,
    /// Its level, if it is a read that may be in flight beside others at other shards.
    pub(crate) read_level: Option<Level>,
    /// For a write with a request ID in a batch: the read that gets its key's version afterwards.
    pub(crate) version_read: Option<Box<(GroupId, Read)>>,
    /// Whether it goes to the sequencer although it does not need to.
    pub(crate) is_optionally_sequenced: bool,
    /// Its wait for weak writes at the current step.
    pub(super) wait: UnaskedWait,
    /// Its session before any watermark replaced a dot. Only a planted bug uses it.
    pub(super) unfolded: Option<Session>,
}

impl RequestPlan {
    /// Plans a request, and gives its schedule the steps that its command supports.
    pub(super) fn new(
        record: &mut Record,
        me: NodeId,
        seed: u64,
        routing: &Routing,
    ) -> Result<Self, Failure> {
        let body = &record.body;
        let (mut gather, mut operations) = plan::plan(&body.command, routing, seed)?;
        if let Some(shards) = &body.shards {
            operations
                .retain(|(group, _)| group.shard().is_some_and(|shard| shards.contains(&(shard.0 as u16))));
            if operations.is_empty() && matches!(gather, Gather::Scan { .. }) {
                gather = Gather::Concatenate;
            }
        }
        let only_reads = operations.iter().all(|(_, operation)| matches!(operation, Operation::Read(_)));
        let needs_all_keys = matches!(&body.command, Command::Across(across) if !across.is_divisible());
        // `atomic_reads` handles the reads that can be split.
        let spans_shards = operations.len() > 1
            && (!only_reads || needs_all_keys)
            && !matches!(body.command, Command::Blocking(_));
        let is_read = only_reads && !spans_shards;
        let steps = record.schedule.set_steps(&body.ladder, &body.command, is_read);
        let strongest = steps.first().ok_or_else(|| unsupported_level(&body.command, &body.ladder))?.level;
        let weakest = steps.last().map_or(strongest, |step| step.level);
        if body.client.is_some() && !operations.is_empty() && !routing.awaits_protocol() {
            let is_strong = !only_reads && !weakest.is_weak();
            (gather, operations) =
                request_ids::route(&body.command, (gather, operations), is_strong, routing, seed)?;
        }
        if !is_read && weakest.is_weak() {
            let replicas = |group: &GroupId| routing.replicas(*group).len();
            let fewest = operations.iter().map(|(group, _)| replicas(group)).min().unwrap_or(1);
            if usize::from(body.acks.unwrap_or(1)) > fewest {
                return Err(invalid(format!(
                    "ACKS exceeds the shard's replica count ({fewest}); nothing was applied: use ACKS {fewest} or less"
                )));
            }
        }
        let ordering = match (is_read, strongest, weakest) {
            (true, _, Level::Linearizable) => OrderingClass::Read,
            (true, ..) => OrderingClass::OrderedRead,
            (false, _, weakest) if !weakest.is_weak() => OrderingClass::Strong,
            (false, strongest, _) if !strongest.is_weak() => OrderingClass::Either,
            (false, ..) => {
                let is_here = |group: &GroupId| routing.replicas(*group).contains(&me);
                let keeps_order = steps.len() == 1
                && body.session == InSession::Connection
                // A write may have to wait: for its session if its reply depends on the state, and
                // for room if that is large. The replica would then accept later writes first.
                && body.command.has_small_reply()
                && operations.iter().all(|(group, operation)| {
                    let may_wait = !matches!(operation, Operation::Write(write) if !write.reply_depends_on_state());
                    is_here(group) && (strongest == Level::Eventual || !may_wait)
                });
                OrderingClass::Weak(keeps_order.then_some(strongest))
            }
        };
        // Of a weaker read with several legs, it is not known up to which time all are valid.
        let may_join_line = is_read
            && steps.len() == 1
            && (operations.len() == 1 || operations.len() > 1 && strongest == Level::Linearizable);
        let read_level = may_join_line.then_some(strongest);
        let is_exempt = body.is_ordered_by_slot || strongest == Level::Eventual;
        let planned = RequestPlan { ordering, is_read, is_exempt, read_level, ..RequestPlan::default() };
        Ok(if cross_shard::request_in(&operations).is_some() {
            planned.sequenced((gather, operations))
        } else if spans_shards && !strongest.is_weak() {
            planned.sequenced(cross_shard::of_plan(&body.command, (gather, operations))?)
        } else {
            let scripts = ScriptHash::of(body, &operations, routing);
            RequestPlan { gather, operations, scripts, ..planned }
        })
    }

    fn sequenced(mut self, plan: cross_shard::Plan) -> Self {
        self.send_to_sequencer(plan);
        self
    }

    /// Replaces the operations by a request for the sequencer.
    pub(crate) fn send_to_sequencer(&mut self, (gather, operations): cross_shard::Plan) {
        let kind = match cross_shard::request_in(&operations) {
            Some(request) if self.ordering != OrderingClass::Either => SequencedKind::of(request),
            _ => SequencedKind::Exclusive,
        };
        self.gather = gather;
        self.operations = operations;
        self.ordering = OrderingClass::Sequenced(kind);
        self.scripts = None;
    }

    /// The groups of its operations.
    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupId> + Clone {
        self.operations.iter().map(|(group, _)| *group)
    }

    /// The group of its operation, if it has only one.
    pub(crate) fn only_group(&self) -> Option<GroupId> {
        if let [(group, _)] = self.operations[..] { Some(group) } else { None }
    }

    /// The write channel of a request that has no other path.
    pub(super) fn only_channel(&self) -> Option<GroupId> {
        match (self.ordering, &self.operations[..]) {
            (
                OrderingClass::Strong
                | OrderingClass::Sequenced(SequencedKind::Steps | SequencedKind::Program),
                [(group, _)],
            ) => Some(*group),
            _ => None,
        }
    }
}
