//! The order of a connection's requests across shards (`docs/internals/reads.md`, *The order of a
//! connection*).
//!
//! A *place* is one shard, or the sequencer. A request waits until its connection has nothing in
//! flight at another place, with these exceptions:
//!
//! * An eventual request is *exempt* from waiting for other shards, and so is every request of a
//!   connection that keeps its order only by slot.
//! * A read need not wait for reads of its level (`read_line`).
//! * A causal write need not wait for those that this node has numbered. It depends on their dots.
//!
//! Requests for the sequencer follow each other without waiting, because a batch keeps their order.
//! The exception is a program behind steps: a batch runs its programs first.
//!
//! Waiting costs a consensus round at each switch. So a request within one shard *joins* the
//! sequencer's batches if that spares its pipeline the wait, and the sequencer is available. It is
//! then *optionally sequenced*.

use crate::connections::{Connection, OrderingClass};
use crate::life_cycle::table::Requests;
use crate::life_cycle::{Record, RecordId};
use crate::plan::Operation;
use crate::transactions::cross_shard;
use crate::transactions::script_paths::ScriptHash;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::{CoordinatorId, GroupId, Incarnation};
use proto::log::entry::{ClientRequestId, EntryAction};
use proto::ops::{KeyRead, Read, Step, has_keys, keys_of_step, keys_of_write};
use proto::peer::sequencer::CrossShardRequest;
use proto::request::command::{Command, Request};
use proto::request::level::Level;
use proto::request::returned::Series;

/// After this many requests in a row that joined without needing the sequencer themselves, the next
/// one waits instead. The connection then returns to the direct path.
const MAX_OPTIONALLY_SEQUENCED: u32 = 16;
/// The queued requests that are examined to decide whether a pipeline should use the sequencer.
const LOOKAHEAD: usize = 16;

/// Which requests may join the sequencer's batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Joining {
    /// The sequencer is not available, or the request must end before the next one begins.
    None,
    /// The cluster's protocol has no request IDs in sub-batches.
    WithoutId,
    /// A write that needs a request ID and has none gets one from this start of this coordinator,
    /// with the number of its record.
    All(CoordinatorId, Incarnation, RecordId),
}

/// How a request that may reach the sequencer is ordered with others of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SequencedKind {
    /// `CrossShardRequest::Steps`.
    Steps,
    /// `CrossShardRequest::Program`.
    Program,
    /// It may change its path while it is in flight, so it runs alone.
    Exclusive,
}

impl SequencedKind {
    pub(crate) fn of(request: &CrossShardRequest) -> SequencedKind {
        match request {
            CrossShardRequest::Steps { .. } => SequencedKind::Steps,
            CrossShardRequest::Program(_) => SequencedKind::Program,
        }
    }
}

/// A connection's requests of class `OrderingClass::Sequenced` in flight.
#[derive(Debug, Default)]
pub(crate) struct SequencedActivity {
    /// Their number, by `SequencedKind`.
    counts: [usize; 3],
    series: Series,
    /// The requests that have joined since the last one that needed the sequencer.
    optional: u32,
    /// The shard of the last request that has joined, if it had only one, and whether it writes.
    last: Option<(Option<GroupId>, bool)>,
    /// Whether the first queued request is a strong write that has had to wait for other shards.
    has_waited: bool,
}

impl SequencedActivity {
    pub(crate) fn is_empty(&self) -> bool {
        self.counts == [0; 3]
    }

    /// Whether nothing is in flight, and no request has just had to wait.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_empty() && !self.has_waited
    }

    pub(crate) fn begin(&mut self, kind: SequencedKind) {
        self.counts[kind as usize] += 1;
    }

    pub(crate) fn end(&mut self, kind: SequencedKind) {
        self.counts[kind as usize] -= 1;
        if self.is_empty() {
            *self = SequencedActivity::default();
        }
    }

    /// A batch has not ended within a deadline. Requests that joined the next ones would keep the
    /// sequencer busy and time out too, so they return to the direct path.
    pub(crate) fn stop_joining(&mut self) {
        if !self.is_empty() {
            self.optional = MAX_OPTIONALLY_SEQUENCED;
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.counts.iter().sum()
    }

    pub(crate) fn series(&mut self) -> &mut Series {
        &mut self.series
    }

    /// Whether a request of this kind may follow those in flight.
    fn admits(&self, kind: SequencedKind) -> bool {
        let [steps, _, exclusive] = self.counts;
        match kind {
            _ if exclusive > 0 => false,
            SequencedKind::Steps => true,
            SequencedKind::Program => steps == 0,
            SequencedKind::Exclusive => self.is_empty(),
        }
    }
}

/// Whether a read or strong write of these groups may start, as far as other shards are concerned.
/// `read_level` is that of a read which may join a line.
#[inline]
pub(crate) fn may_start_beside(
    connection: &Connection,
    mut groups: impl Iterator<Item = GroupId>,
    read_level: Option<Level>,
    is_exempt: bool,
) -> bool {
    let line = &connection.line;
    if line.is_empty() {
        is_exempt || !connection.is_busy_beside(groups) || line.admits(read_level)
    } else {
        line.admits(read_level) && !groups.any(|group| line.is_at_sibling(group))
    }
}

/// Whether the first queued request may start now, as far as other shards and the sequencer are
/// concerned. It may change the plan so that the request joins the batches.
pub(super) fn may_start(
    connection: &mut Connection,
    record: &mut Record,
    joining: Joining,
    keeps_waiting: bool,
    planted: Planted,
) -> bool {
    let planned = &record.plan;
    if let OrderingClass::Sequenced(kind) = planned.ordering {
        connection.sequenced.optional = 0;
        return !connection.has_direct_requests() && connection.sequenced.admits(kind);
    }
    if !connection.sequenced.is_empty() {
        return planted.is(Planted::PipelineOvertakes) || join_behind_others(connection, record, joining);
    }
    let must_wait = !may_start_beside(connection, planned.groups(), planned.read_level, planned.is_exempt);
    if must_wait && planned.ordering == OrderingClass::CAUSAL {
        return connection.line.is_empty() && connection.is_numbered_beside(planned.only_group());
    }
    if planned.ordering != OrderingClass::Strong {
        return !must_wait;
    }
    if connection.has_direct_requests() {
        connection.sequenced.has_waited |= must_wait;
        // A read behind each write would otherwise keep the connection from ever being quiet.
        let waits_to_join = keeps_waiting && can_join(record, joining);
        return !must_wait && !waits_to_join;
    }
    connection.sequenced.has_waited = false;
    if keeps_waiting {
        join(record, joining);
    }
    true
}

/// Lets a request join behind the connection's requests at the sequencer. Returns whether it has.
fn join_behind_others(connection: &mut Connection, record: &mut Record, joining: Joining) -> bool {
    let planned = &record.plan;
    let activity = &mut connection.sequenced;
    let is_write = planned.ordering == OrderingClass::Strong;
    let group = planned.only_group();
    let would_wait = !planned.is_exempt
        && activity.last.is_some_and(|(last, was_write)| group != last && (is_write || was_write));
    let is_script = matches!(planned.operations[..], [(_, Operation::Atomic(EntryAction::Run(_)))]);
    let kind = if is_script { SequencedKind::Program } else { SequencedKind::Steps };
    let is_worthwhile = would_wait || activity.optional < MAX_OPTIONALLY_SEQUENCED;
    if !(activity.admits(kind) && is_worthwhile && join(record, joining)) {
        return false;
    }
    activity.optional = if would_wait { 0 } else { activity.optional + 1 };
    activity.last = Some((group, is_write));
    true
}

/// Whether a request needs an ID in a batch. The version of a key is known only from a reply that
/// is stored under one.
fn needs_id(body: &Request) -> bool {
    body.client.is_some() || body.wants_token && !body.ignores_version
}

/// Whether a batch can run this request.
fn can_join(Record { body, retry, plan: planned, .. }: &Record, joining: Joining) -> bool {
    let names_its_keys = |(_, operation): &(GroupId, Operation)| match operation {
        // A batch runs on copies, which have neither final versions nor a conflict log.
        Operation::Read(Read::Key(
            KeyRead::Versions { .. } | KeyRead::Conflicts { .. } | KeyRead::Items { .. },
        )) => false,
        Operation::Read(read) => has_keys(read),
        Operation::Write(write) => keys_of_write(write).is_some(),
        Operation::Atomic(EntryAction::Atomic(several)) => {
            several.steps.iter().all(|step| keys_of_step(step).is_some())
        }
        // A script of a numbered database may list its keys, for which a batch locks all shards.
        Operation::Atomic(_) => matches!(planned.scripts, Some(ScriptHash::Main(_))),
    };
    let can_reply = if needs_id(body) {
        // Only the shard can answer an ID that it may have seen, so a batch returns such a write.
        // A large reply may not stay stored until its version is read.
        matches!(joining, Joining::All(..))
            && !retry.was_refused
            && matches!(&planned.operations[..], [(_, Operation::Write(write))] if write.has_small_reply())
    } else {
        joining != Joining::None
    };
    can_reply
        && matches!(planned.ordering, OrderingClass::Strong | OrderingClass::Read)
        && !matches!(body.command, Command::Blocking(_) | Command::Across(_))
        && !planned.operations.is_empty()
        && planned.operations.iter().all(names_its_keys)
}

/// Changes a plan so that the request goes to the sequencer, if it can. Returns whether it does.
fn join(record: &mut Record, joining: Joining) -> bool {
    if !can_join(record, joining) {
        return false;
    }
    let Record { body, plan: planned, .. } = record;
    let direct = (std::mem::take(&mut planned.gather), std::mem::take(&mut planned.operations));
    let mut plan = cross_shard::of_plan(&body.command, direct).expect("the operations name their keys");
    if needs_id(body)
        && let Joining::All(me, incarnation, RecordId(number)) = joining
        && let [(_, Operation::Atomic(EntryAction::Sequence { request, .. }))] = &mut plan.1[..]
        && let CrossShardRequest::Steps { steps, .. } = &mut **request
        && let [(group, Step::Write(write))] = &steps[..]
    {
        reached(Mark::RequestIdJoinsBatch);
        let group = *group;
        let own_id = || ClientRequestId::new(format!("worker {} start {incarnation}", me.0), number);
        let id = body.client.clone().unwrap_or_else(own_id);
        let key = keys_of_write(write).and_then(|keys| keys.first().copied().cloned()).unwrap_or_default();
        planned.version_read =
            Some(Box::new((group, Read::Key(KeyRead::RepliedVersion { key, id: id.clone() }))));
        steps.push((group, Step::RequestId(id)));
    }
    planned.send_to_sequencer(plan);
    planned.is_optionally_sequenced = true;
    reached(Mark::RequestJoinsBatch);
    true
}

/// Whether the first queued request has had to wait, and those behind it would have to wait too.
pub(super) fn keeps_waiting(connection: &Connection, requests: &Requests) -> bool {
    let next = connection.queue.iter().skip(1).take(LOOKAHEAD).filter_map(|id| requests.peek(*id));
    let writes = next.filter(|queued| queued.body.may_write_strongly() && !queued.body.is_ordered_by_slot);
    connection.sequenced.has_waited && writes.count() >= 2
}

#[cfg(debug_assertions)]
impl SequencedActivity {
    pub(super) fn check_invariants(&self, recount: &SequencedActivity) {
        assert!(self.counts == recount.counts, "a connection has miscounted its requests at the sequencer");
        let is_alone = self.counts[SequencedKind::Exclusive as usize] > 0;
        assert!(!is_alone || self.len() == 1, "a request that must run alone does not");
    }
}
