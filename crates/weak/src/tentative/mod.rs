//! Tentative writes on this node, from their arrival until the log resolves them.
//!
//! A replica that accepts a causal or eventual write is its origin. It numbers the write, appends
//! it to the tentative journal (`journal`) and replies once it is durable (`accept`). It then sends
//! the write to the shard's other replicas (`replicate`, `streams`), and the leader among them
//! proposes it (`propose`). While it stays unresolved, its custodians look for replicas that lack
//! it (`retransmit`).
//!
//! Causal and eventual reads see the unresolved writes (`unresolved`) on top of the committed state
//! (`weak_requests`), by the rules of `shard::arbitration`. A node that can reach no
//! replica of a shard stores eventual writes as hints (`hints`).
//!
//! * `drafts` tries a client's write on its key's view, which `overlays` caches.
//! * `at_cut` and `stable_views` show a request only the node's cut.
//! * `request_queue` retries waiting requests; `withheld` keeps those on busy keys from starving.
//! * `renewals`, `kept_values` and `value_copies` carry values and their writes through expiry in
//!   the log.
//! * `own_watermark` and `watermarks` publish which writes of an origin are resolved on all shards;
//!   `pending_watermarks` does so for origins that are absent or behind.
//! * `shared_origin` and `sibling_reports` let a node's workers number their writes as one origin.
//! * `delayed_replies` keeps other nodes' sessions from depending on writes that are only here.
//! * `left_behind` handles writes of shards whose local replica is gone.
//! * `gc_floor` and `hint_floors` collect the promises that let a shard forget
//!   deletions and request IDs.
//! * `closed_origins` closes origins whose data directory is gone.
//! * `lost_writes` lets a shard continue without writes that were lost in a forced recovery.
//! * `lost_state` lets this origin continue without a damaged snapshot.
//! * `context` lists the parts of the node that these modules can access.
//!
//! None of this is replicated state. It is one node's view of its own disk.
//!
//! Invariants:
//! * A write is durable here before a reader or another node sees it, and before its client gets
//!   the reply.
//! * This origin's numbers are never reused. Those of a worker increase and are sent in order.

mod accept;
mod at_cut;
mod closed_origins;
mod context;
mod custodian;
mod delayed_replies;
mod drafts;
mod gc_floor;
mod hint_floors;
mod hints;
mod journal;
mod kept_values;
mod left_behind;
mod lost_state;
mod lost_writes;
mod overlays;
mod own_watermark;
mod pending_watermarks;
mod propose;
mod renewals;
mod replicate;
mod request_queue;
mod retransmit;
mod seen_forwards;
mod shared_origin;
mod sibling_reports;
mod stable_views;
mod streams;
mod unresolved;
mod value_copies;
mod weak_reads;
mod weak_requests;
mod withheld;

use journal::Journal;
use request_queue::Waiting;
use unresolved::Unresolved;
pub use weak_requests::{Weak, WeakRequest};

pub use context::{Groups, TentativeContext};
pub use drafts::{Draft, Trial};
pub use lost_state::skip_released_numbers;
pub use renewals::Renewals;

use crate::tentative::seen_forwards::SeenForwards;
use delayed_replies::DelayedReplies;
use group::UnresolvedWrites;
use hints::Hints;
use instruments::{Planted, impossible};
use maps::{GroupMap, SmallMap};
use own_watermark::OwnWatermark;
use pending_watermarks::PendingWatermarks;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, CoreId, GroupId, Incarnation, LogIndex, NodeId};
use proto::log::tentative::{Dot, Dots, Operation, Origin};
use proto::peer::Message;
use proto::request::session::Session;
use proto::time::Mono;
use replicate::WriteBatch;
use shard::arbitration::KeptValue;
use shard::{Interest, ShardMachine};
use std::collections::VecDeque;
use storage::log::RecoveredGroup;
use streams::{StreamId, Streams};
use worker::disk::JournalEntry;
use worker::levels::Watermarks;
use worker::network::ResendTimer;
use worker::siblings::Layout;

/// An effect that waits until the journal is durable.
#[derive(Debug)]
enum Pending {
    /// This node holds a tentative write.
    Operation(GroupId, Dot),
    /// Nothing of this origin up to this dot is missing here.
    Covered(GroupId, Dot),
    /// A promise can be sent.
    Promise(GroupId, Timestamp),
    /// The promise for this node's hints can be sent to this leader.
    HintFloor(GroupId, NodeId, Timestamp),
    /// This node holds a hint.
    Hint(GroupId, Dot),
}

/// The reply to an accepted write. It waits for the journal and for the required replicas.
#[derive(Clone, Debug)]
struct PendingReply {
    at: LogIndex,
    group: GroupId,
    number: u64,
    required_replicas: usize,
    needs_delay: bool,
    /// Whether the next write of its connection may depend on it before it is durable.
    may_be_followed: bool,
    /// Whether `report_numbered` has yet to see it.
    is_new: bool,
    deadline: Mono,
    coordinator: CoordinatorId,
    answer: Message,
}

/// All tentative writes of this node.
#[derive(Debug)]
pub struct Tentative {
    origin: Origin,
    layout: Layout,
    shared: shared_origin::SharedOrigin,
    /// Whether the journal needs a new `JournalEntry::Numbers` before it releases anything.
    owes_numbers: bool,
    /// The newest number that this origin has used.
    newest: u64,
    /// This worker's writes are durable and complete up to this number (`shared_origin`).
    durable: u64,
    journal: Journal,
    shards: GroupMap<Shard>,
    own: OwnWatermark,
    streams: Streams,
    /// When a link last came up or lost frames.
    relinked_at: Mono,
    /// When to ask again for the acknowledgements that replies wait for.
    acknowledgement_query: ResendTimer,
    hints: Hints,
    hint_floors: hint_floors::HintFloors,
    /// The watermarks of all origins.
    pub(crate) watermarks: Watermarks,
    to_complete: PendingWatermarks,
    /// Finds forwarded writes that arrive twice.
    once: SeenForwards,
    pending: VecDeque<(LogIndex, Pending)>,
    /// The journal's newest entry in the last closed batch.
    sealed: LogIndex,
    pending_replies: VecDeque<PendingReply>,
    delayed_replies: DelayedReplies,
}

/// The tentative write state of one shard.
#[derive(Debug, Default)]
pub struct Shard {
    /// The unresolved writes.
    holdings: Unresolved,
    /// The values that they may need, their cached views, and the copies that this node needs as
    /// leader.
    kept: kept_values::KeptValues,
    overlays: overlays::Overlays,
    stable_views: stable_views::StableViews,
    copies: value_copies::ValueCopies,
    /// A leader's request for this origin's copies.
    deferred_copies: Option<value_copies::DeferredRequest>,
    /// The memory of all these, as last added to the node's.
    counted_bytes: u64,
    /// Waiting causal and eventual requests.
    waiting: Waiting,
    /// The progress of each origin that has unresolved writes here.
    oldest: SmallMap<Origin, retransmit::Oldest>,
    /// When to ask again for what requests wait for, or about writes that were left behind.
    query: ResendTimer,
    /// Since when the shard lists this origin, as reported by its leader after the local replica
    /// was removed.
    listed: Option<Timestamp>,
    /// When each replica may be told again that its message left a gap.
    gap_reports: SmallMap<NodeId, ResendTimer>,
    /// The origins whose writes found no room here, each with their sender. It is asked again once
    /// the earlier ones are resolved.
    turned_away: SmallMap<Origin, NodeId>,
    gc_floor: gc_floor::FloorCollection,
    hint_promises: hint_floors::HintPromises,
    informant: hint_floors::Informant,
    leftovers: closed_origins::Leftovers,
    too_early: lost_writes::TooEarly,
    /// The hint origins that have sent hints here, with the number up to which they were reported
    /// as resolved.
    hinters: SmallMap<Origin, u64>,
}

impl Tentative {
    /// Recovers from the journal of the data directory with this number. For each shard, the
    /// callback returns the writes that its recovered state has resolved and the state's time, or
    /// `None` if this node has no state of it. `groups` are the shards that it replicates.
    pub fn recover(
        node: NodeId,
        data_dir_number: u32,
        found: RecoveredGroup,
        groups: &[GroupId],
        resolved: impl Fn(GroupId) -> Option<(Dots, Timestamp)>,
    ) -> Result<(Tentative, Timestamp), String> {
        let origin = Origin::of_data_dir(node, data_dir_number);
        let (journal, kept) = Journal::recover(found)?;
        let mut shards: GroupMap<Shard> = GroupMap::default();
        let mut newest = 0;
        let mut own = OwnWatermark::default();
        let mut clock = Timestamp::ZERO;
        for group in groups {
            let shard = shards.get_or_insert_with(*group, Default::default);
            let Some((resolved_dots, last)) = resolved(*group) else {
                own.await_time(*group);
                continue;
            };
            newest = newest.max(resolved_dots.of(origin));
            own.saw(last);
            for mark in resolved_dots.iter() {
                shard.holdings.recover_resolved(mark);
            }
        }
        let mut tentative = Tentative {
            origin,
            layout: Layout::default(),
            shared: Default::default(),
            owes_numbers: false,
            newest,
            durable: 0,
            journal,
            shards,
            own,
            streams: Streams::default(),
            relinked_at: Mono(0),
            acknowledgement_query: ResendTimer::default(),
            hints: Hints::new(Origin::hints_of_data_dir(node, data_dir_number)),
            hint_floors: Default::default(),
            watermarks: Watermarks::default(),
            to_complete: PendingWatermarks::default(),
            once: SeenForwards::default(),
            pending: VecDeque::new(),
            sealed: LogIndex(0),
            pending_replies: VecDeque::new(),

            delayed_replies: DelayedReplies::default(),
        };
        let mut numbers = (0, Timestamp::ZERO);
        for (at, kept) in kept {
            match kept {
                JournalEntry::Operation(group, operation) => {
                    // Without a replica here, the writes were left behind (`left_behind`).
                    let shard = tentative.shards.get_or_insert_with(group, Default::default);
                    let dot = operation.dot;
                    clock = clock.max(operation.time).max(operation.dep_hlc);
                    if dot.origin == origin {
                        tentative.newest = tentative.newest.max(dot.number);
                    }
                    let resolved_dots =
                        resolved(group).map(|(resolved_dots, _)| resolved_dots).unwrap_or_default();
                    if dot.number <= resolved_dots.of(dot.origin) {
                        // The recovered snapshot contains its resolution.
                        tentative.journal.mark_resolved(group, dot, LogIndex(0));
                    } else if dot.origin == origin {
                        tentative.own.took(dot.number);
                        tentative.own.durable(group, dot.number);
                    }
                    shard.holdings.recover(operation, at, &resolved_dots);
                }
                JournalEntry::Promise(group, heard) if !groups.contains(&group) => {
                    tentative.hint_floors.record(group, heard);
                }
                JournalEntry::Promise(group, gc_floor) => {
                    if let Some(shard) = tentative.shards.get_mut(&group) {
                        shard.holdings.promised = gc_floor;
                    }
                }
                JournalEntry::Value(group, key, value) => {
                    let value = KeptValue::decode(&value)
                        .ok_or(format!("cannot decode entry {at} of the tentative journal"))?;
                    tentative.shards.get_or_insert_with(group, Default::default).kept.recover(key, value);
                }
                JournalEntry::Cut(_) => {}
                JournalEntry::Hint(group, operation) => {
                    clock = clock.max(operation.time);
                    tentative.hints.recover(group, operation, at);
                }
                JournalEntry::Handed(group, number) => {
                    tentative.hints.mark_resolved(group, number, &mut tentative.journal);
                }
                JournalEntry::Numbers { newest, resolved_by } => {
                    // Only the last such entry stays live. If another worker wrote it, its values
                    // can be lower.
                    let before = std::mem::replace(&mut numbers, (newest, resolved_by));
                    tentative.owes_numbers |= before.0 > newest || before.1 > resolved_by;
                    tentative.newest = tentative.newest.max(newest);
                    tentative.own.saw(resolved_by);
                }
            }
        }
        tentative.durable = tentative.newest;
        for (id, shard) in tentative.shards.iter_mut() {
            shard.holdings.finish_recovery();
            shard.kept.finish_recovery(*id, origin, &shard.holdings, &mut tentative.journal);
        }
        tentative.hints.finish_recovery();
        Ok((tentative, clock))
    }

    /// Merges the recovered state of a node's workers into one origin: all continue from the
    /// highest number that any of them found.
    pub fn join(cores: &mut [Tentative], layout: Layout) {
        let newest = cores.iter().map(|core| core.newest).max().unwrap_or(0);
        let newest_hint = cores.iter().map(|core| core.hints.newest).max().unwrap_or(0);
        cores[0].shared.reports = sibling_reports::SiblingReports::new(layout);
        for (core, me) in cores.iter_mut().zip(0..) {
            core.layout = Layout { me: CoreId(me), ..layout };
            core.newest = newest;
            core.durable = newest;
            core.hints.newest = newest_hint;
        }
    }

    /// Handles a message between the custodians of tentative writes and their leaders.
    pub fn receive(&mut self, ctx: &mut TentativeContext<'_>, sender: CoordinatorId, message: Message) {
        let from = sender.node();
        match message {
            Message::CopiesWanted { group, dots, as_of } => self.copies_wanted(ctx, from, group, dots, as_of),
            Message::Copies { group, copies } => self.copies_received(ctx, from, group, copies),
            Message::HintPromiseWanted { group } => self.hint_promise_wanted(ctx, from, group),
            Message::HintPromise { group, promise } => self.hint_promised(ctx, from, group, promise),
            Message::ReplicateTentative { group, origin, after, operations, covered } => {
                self.replicated(ctx, from, group, WriteBatch { origin, after, operations, covered })
            }
            Message::TentativeWanted { group, covered } => self.wanted(ctx, from, group, &covered),
            Message::TentativeStored { group, origin, number } => {
                self.stored(ctx, from, group, origin, number)
            }
            Message::ProposeTentative { group, operations } => self.submitted(ctx, from, group, operations),
            Message::HandOffHints { group, operations } => self.handle_hints(ctx, from, group, operations),
            Message::Heard { group, at, clock, wants_promise } => {
                self.hear(ctx, from, group, at, clock, wants_promise)
            }
            Message::OriginLeaving { group, origin, since } => {
                self.origin_leaving(ctx, from, group, origin, since)
            }
            Message::OriginState { group, origin, resolved, at, since } => {
                self.left_behind(ctx, group, origin, since, &resolved, at)
            }
            Message::SummariesWanted { group, keys } => Tentative::summaries_wanted(ctx, from, group, keys),
            Message::Summaries { group, report } => self.values_reported(ctx, group, &report),
            Message::LeftoversWanted { group, origin } => {
                self.handle_leftovers_query(ctx, from, group, origin)
            }
            Message::NoLeftovers { group, origin } => self.no_leftovers(from, group, origin),
            Message::Watermark { watermarks } => self.folded(ctx, from, watermarks),
            Message::PendingWatermark(pending) => self.pending_watermark(ctx, from, pending),
            Message::ResolvedWanted { group, origin } => {
                self.handle_resolved_query(ctx, sender, group, origin)
            }
            Message::Resolved { group, origin, number, at } => {
                self.resolved_elsewhere(group, origin, number, at)
            }
            Message::GcFloorWanted { group } => self.handle_promise_request(ctx, from, group),
            Message::GcFloorPromise { group, origin, gc_floor } => {
                self.handle_promise(ctx, from, group, origin, gc_floor)
            }
            _ => impossible(),
        }
    }

    /// Whether a forwarded write arrives for the first time.
    pub fn is_first_forward(&mut self, from: CoordinatorId, incarnation: Incarnation, id: u64) -> bool {
        self.once.is_first(from, incarnation, id)
    }

    /// The number of a shard's unresolved writes that were accepted up to this time.
    pub fn taken_by(&self, group: GroupId, at: Timestamp) -> usize {
        self.shard(group).map_or(0, |shard| shard.holdings.taken_by(at))
    }

    /// All unresolved writes on this worker, hints included.
    pub fn writes(&self) -> impl Iterator<Item = (GroupId, &Operation)> {
        let all = self.shards.iter().map(|(id, shard)| (*id, &shard.holdings)).chain(self.hints.holdings());
        all.flat_map(|(id, holdings)| holdings.iter().map(move |write| (id, write)))
    }

    /// The commits of which the journal shows that this node has heard.
    pub fn journaled_times(&self) -> impl Iterator<Item = (GroupId, Timestamp)> {
        self.writes().map(|(id, write)| (id, write.heard.time)).chain(self.hint_floors.iter())
    }

    /// This node's origin with its newest durable number.
    pub fn own(&self) -> Dot {
        Dot { origin: self.origin, number: self.durable }
    }

    /// Reports the pipelined causal writes that have got their dots since the last call, newest
    /// first: the number of each one's forward, and its session. They are not durable yet.
    #[inline]
    pub fn report_numbered(&mut self, mut report: impl FnMut(u64, &Session)) {
        for reply in self.pending_replies.iter_mut().rev().take_while(|reply| reply.is_new) {
            reply.is_new = false;
            if reply.may_be_followed
                && let Message::TentativeReply { id, session, .. } = &reply.answer
            {
                report(*id, session);
            }
        }
    }

    /// The state of a shard; `None` if this node does not replicate it.
    pub fn shard(&self, group: GroupId) -> Option<&Shard> {
        self.shards.get(&group)
    }

    /// Whether anything here waits for this shard's entries. Without weak requests nothing does.
    pub fn is_busy_with(&self, group: GroupId) -> bool {
        self.shards.get(&group).is_some_and(|shard| {
            !(shard.holdings.is_empty()
                && shard.waiting.is_empty()
                && shard.hinters.is_empty()
                && shard.deferred_copies.is_none()
                && shard.counted_bytes == 0
                && shard.turned_away.is_empty())
        })
    }

    /// Called when the log closes a batch. Returns the journal's newest entry in it.
    pub fn seal(&mut self) -> LogIndex {
        self.sealed = self.journal.newest();
        self.sealed
    }

    /// The number of replies that wait for the next batch to be closed.
    pub fn unsealed_replies(&self) -> usize {
        self.pending_replies.iter().rev().take_while(|waiting| waiting.at > self.sealed).count()
    }

    /// The number of unresolved writes on this node, hints included.
    pub fn held(&self) -> usize {
        self.shards.values().map(|shard| shard.holdings.len()).sum::<usize>() + self.hints.len()
    }

    /// When the oldest unresolved write arrived, apart from hints.
    pub fn oldest_since(&self) -> Option<Mono> {
        self.shards.values().flat_map(|shard| shard.holdings.oldest()).map(|held| held.since).min()
    }

    /// The number of hints.
    pub fn hints(&self) -> usize {
        self.hints.len()
    }

    /// The number of replies that are delayed.
    pub fn delayed_replies(&self) -> usize {
        self.delayed_replies.len()
    }

    /// The number of hints accepted up to this time.
    pub fn hints_taken_by(&self, at: Timestamp) -> usize {
        self.hints.taken_by(at)
    }

    /// Drops the writes that `resolved` covers. Its state has applied entries up to
    /// `index`, at time `last`. Returns whether there were any.
    fn prune(&mut self, group: GroupId, resolved: &Dots, last: Timestamp, index: LogIndex) -> bool {
        let Some(shard) = self.shards.get_mut(&group) else { return false };
        shard.copies.prune(resolved);
        let dropped = shard.holdings.prune(resolved);
        for dot in &dropped {
            self.journal.mark_resolved(group, *dot, index);
            if dot.origin == self.origin {
                self.own.mark_resolved(group, dot.number, last);
            }
        }
        !dropped.is_empty()
    }

    /// The dots of other origins of which a shard lacks no write. An origin's messages cover only
    /// the shards in which it writes; its watermarks cover the rest.
    pub(crate) fn coverage(&self, id: GroupId, machine: &ShardMachine) -> Dots {
        let resolved = machine.resolved();
        let mut covered =
            self.shards.get(&id).map(|shard| shard.holdings.complete(resolved)).unwrap_or_default();
        covered.join(resolved);
        for watermark in self.watermarks.newest_by(machine.last()) {
            covered.add(Dot { origin: watermark.origin, number: watermark.number });
        }
        covered.retain(|dot| dot.origin != self.origin && !dot.origin.is_hints());
        covered
    }

    /// This origin's gc floor promise for a shard.
    pub fn promised(&self, id: GroupId) -> Timestamp {
        self.shards.get(&id).map_or(Timestamp::ZERO, |shard| shard.holdings.promised)
    }

    /// The shards at which requests wait.
    pub(crate) fn shards_with_waiting_requests(&self) -> impl Iterator<Item = GroupId> {
        self.shards.iter().filter(|(_, shard)| !shard.waiting.is_empty()).map(|(id, _)| *id)
    }
}

impl UnresolvedWrites for Tentative {
    fn is_settled(&self, group: GroupId, dots: &Dots, machine: &ShardMachine) -> bool {
        let resolved = machine.resolved();
        let origins = machine.origins();
        let settles = |shard: &Shard| shard.holdings.is_settled(dots, resolved, origins, self.own());
        dots.is_empty() || self.shards.get(&group).is_some_and(settles)
    }

    fn first_unsent(&self, peer: NodeId, group: GroupId) -> Option<Dot> {
        let sent = self.streams.ready_after(StreamId { peer, origin: self.origin, group })?;
        self.shards.get(&group)?.holdings.run(self.origin, sent).next().map(|operation| operation.dot)
    }

    fn interest_in(&self, id: GroupId) -> Interest {
        self.shards.get(&id).map_or(Interest::default(), |shard| Interest {
            expiries: shard.holdings.has_expiring(),
            writes: shard.overlays.wants_writes(),
        })
    }

    fn base(&self, group: GroupId, planted: Planted) -> u64 {
        // A replica without a state in this data directory has accepted no write. A quarantined
        // replica may have, and its state cannot be trusted.
        let may_have_taken = self.shards.contains_key(&group) && !planted.is(Planted::BaseIsNewest);
        if may_have_taken { 0 } else { self.durable }
    }
}

#[cfg(debug_assertions)]
impl Tentative {
    /// Checks everything except the unresolved writes themselves.
    pub fn check_invariants(&self) {
        assert!(self.durable <= self.newest, "a number is durable before it is used");
        let mut previous = self.journal.durable();
        for (at, _) in &self.pending {
            assert!(self.journal.durable() < *at, "an effect waits for an entry that is already durable");
            assert!(
                previous <= *at && *at <= self.journal.newest(),
                "effects are not in the journal's order"
            );
            previous = *at;
        }
        assert!(
            self.pending_replies.iter().is_sorted_by_key(|it| it.at),
            "replies are not in the journal's order"
        );
        self.check_shared_origin();
        self.streams.check_invariants();
        self.to_complete.check_invariants();
    }

    /// Each unresolved write is live in the journal, and holds back the watermark if it is this
    /// origin's.
    pub fn check_unresolved_writes(&self) {
        self.journal.check_invariants(self.held());
        self.hints.check_invariants(&self.journal);
        let mut own = Vec::new();
        for (id, shard) in self.shards.iter() {
            shard.holdings.check_invariants(*id, &self.journal);
            shard.kept.check_invariants(&shard.holdings);
            shard.overlays.check_invariants();
            shard.stable_views.check_invariants();
            let mut number = 0;
            while let Some(held) = shard.holdings.next(self.origin, number) {
                number = held.operation.dot.number;
                assert!(number <= self.newest, "the number of a held write could be used again");
                own.push(number);
            }
        }
        self.own.check_invariants(&own);
    }
}
