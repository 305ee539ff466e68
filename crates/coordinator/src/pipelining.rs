//! The order of a connection's pipelined requests across shards.
//!
//! A request for the sequencer waits until the connection's plain requests have completed, and the
//! other way round. Requests for the sequencer follow each other without waiting, because a batch
//! keeps their order. The exception is a program behind steps: a batch runs its programs first.
//!
//! A strong write may have to follow the connection's writes in other shards. With
//! `Request::orders_writes` it follows all of them. Otherwise only an announcement does
//! (`Write::announces`), and only those that are not announcements, so that a bulk load of one kind
//! of command never waits.
//!
//! A script may turn out to need the keys of other shards, so it can hold back all requests to
//! those (`transactions::script_paths`).
//!
//! Waiting costs a consensus round at each switch. So a request within one shard *joins* the
//! sequencer's batches if that spares its pipeline the wait, and the sequencer is available. It is
//! then *optionally sequenced*.

use crate::connections::{Connection, OrderingClass};
use crate::life_cycle::Record;
use crate::life_cycle::table::Requests;
use crate::plan::Operation;
use crate::transactions::cross_shard;
use crate::transactions::script_paths::ScriptHash;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::GroupId;
use proto::log::entry::EntryAction;
use proto::ops::{KeyRead, Read, has_keys, keys_of_step, keys_of_write};
use proto::peer::sequencer::CrossShardRequest;
use proto::request::command::{Command, InSession};
use proto::request::returned::Series;

/// After this many requests in a row that joined without needing the sequencer themselves, the next
/// one waits instead. The connection then returns to the direct path.
const MAX_OPTIONALLY_SEQUENCED: u32 = 16;
/// The queued requests that are examined to decide whether a pipeline should use the sequencer.
const LOOKAHEAD: usize = 16;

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
    /// The shard of the last write that has joined, and whether any of them was no announcement.
    last_write: Option<(GroupId, bool)>,
    /// Whether the first queued request has had to wait for writes in other shards.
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

/// Whether the first queued request may start now, as far as other shards and the sequencer are
/// concerned. It may change the plan so that the request joins the batches, if it `may_join`.
pub(super) fn may_start(
    connection: &mut Connection,
    record: &mut Record,
    may_join: bool,
    keeps_waiting: bool,
    planted: Planted,
) -> bool {
    let Record { body, plan: planned, .. } = &*record;
    if let OrderingClass::Sequenced(kind) = planned.ordering {
        connection.sequenced.optional = 0;
        return !connection.has_direct_requests() && connection.sequenced.admits(kind);
    }
    if !connection.sequenced.is_empty() {
        return planted.is(Planted::PipelineOvertakes) || may_join && join_behind_others(connection, record);
    }
    if connection.scripts.hold_back(&planned.operations) {
        connection.sequenced.has_waited |= planned.ordering == OrderingClass::Strong;
        return false;
    }
    if planned.ordering != OrderingClass::Strong {
        return true;
    }
    if connection.has_direct_requests() {
        let follows_all = body.orders_writes;
        let must_wait = (follows_all || announces(&planned.operations))
            && connection.has_writes_elsewhere(&planned.operations, follows_all);
        connection.sequenced.has_waited |= must_wait;
        // A read behind each write would otherwise keep the connection from ever being quiet.
        let waits_to_join = may_join && keeps_waiting && can_join(record);
        return !must_wait && !waits_to_join;
    }
    connection.sequenced.has_waited = false;
    if may_join && keeps_waiting {
        join(record);
    }
    true
}

/// Lets a request join behind the connection's requests at the sequencer. Returns whether it has.
fn join_behind_others(connection: &mut Connection, record: &mut Record) -> bool {
    let planned = &record.plan;
    let activity = &mut connection.sequenced;
    let is_write = planned.ordering == OrderingClass::Strong;
    let is_announcement = announces(&planned.operations);
    let group = if is_write { planned.operations.first().map(|(group, _)| *group) } else { None };
    let would_wait = group.zip(activity.last_write).is_some_and(|(group, (last, has_record))| {
        if record.body.orders_writes { group != last } else { is_announcement && has_record }
    });
    let is_script = matches!(planned.operations[..], [(_, Operation::Atomic(EntryAction::Run(_)))]);
    let kind = if is_script { SequencedKind::Program } else { SequencedKind::Steps };
    if !activity.admits(kind) || !would_wait && activity.optional >= MAX_OPTIONALLY_SEQUENCED || !join(record)
    {
        return false;
    }
    activity.optional = if would_wait { 0 } else { activity.optional + 1 };
    activity.last_write = group.map(|group| (group, !is_announcement)).or(activity.last_write);
    true
}

/// Whether a batch can run this request.
fn can_join(Record { body, retry, plan: planned, .. }: &Record) -> bool {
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
    // A batch does not report the version of a key, and has no table of request IDs.
    let wants_version = body.wants_token && !body.ignores_version;
    let is_plain = !wants_version && body.client.is_none() && body.session == InSession::Connection;
    is_plain
        && !retry.is_overtaken
        && matches!(planned.ordering, OrderingClass::Strong | OrderingClass::Read)
        && !matches!(body.command, Command::Blocking(_) | Command::Across(_))
        && !planned.operations.is_empty()
        && planned.operations.iter().all(names_its_keys)
}

/// Changes a plan so that the request goes to the sequencer, if it can. Returns whether it does.
fn join(record: &mut Record) -> bool {
    if !can_join(record) {
        return false;
    }
    let Record { body, plan: planned, .. } = record;
    let direct = (std::mem::take(&mut planned.gather), std::mem::take(&mut planned.operations));
    let plan = cross_shard::of_plan(&body.command, direct).expect("the operations name their keys");
    planned.send_to_sequencer(plan);
    planned.is_optionally_sequenced = true;
    reached(Mark::RequestJoinsBatch);
    true
}

/// Whether the first queued request has had to wait, and those behind it would have to wait too.
pub(super) fn keeps_waiting(connection: &Connection, requests: &Requests) -> bool {
    let follows_others = |queued: &&Record| match &queued.body.command {
        Command::Write { write, .. } => queued.body.orders_writes || write.announces(),
        Command::Read { .. } => false,
        _ => queued.body.orders_writes,
    };
    let next = connection.queue.iter().skip(1).take(LOOKAHEAD).filter_map(|id| requests.peek(*id));
    connection.sequenced.has_waited && next.filter(follows_others).count() >= 2
}

/// Whether a plan contains a write that announces data.
pub(super) fn announces(operations: &[(GroupId, Operation)]) -> bool {
    operations.iter().any(|(_, operation)| match operation {
        Operation::Write(write) => write.announces(),
        Operation::Atomic(EntryAction::Atomic(transaction)) => {
            transaction.writes().any(|write| write.announces())
        }
        Operation::Read(_) | Operation::Atomic(_) => false,
    })
}

#[cfg(debug_assertions)]
impl SequencedActivity {
    pub(super) fn check_invariants(&self, recount: &SequencedActivity) {
        assert!(self.counts == recount.counts, "a connection has miscounted its requests at the sequencer");
        let is_alone = self.counts[SequencedKind::Exclusive as usize] > 0;
        assert!(!is_alone || self.len() == 1, "a request that must run alone does not");
    }
}
