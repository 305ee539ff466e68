//! One Raft group on this node: its replica, its state machine, and the reads and writes that wait
//! for them.
//!
//! The core pumps a group in each drain in which it has news. The pump proposes the writes that
//! wait, begins a read round, and carries out the library's work in the one safe order
//! (`docs/internals/consensus.md`, rule 5). First the messages leave that may go at once. Then entries go
//! into memory and the log, and committed entries are applied and answered. Messages that must wait
//! for the disk stay in `unpersisted` until the log reports that everything before them is durable.
//!
//! The volatile state of a leader is in `LeaderState` and ends with the leadership. `reading`
//! answers reads, `scripts` runs scripts, `snapshots` takes snapshots, and `snapshot_transfer`
//! sends and receives them.

pub mod applied_entry;
pub mod cut;
pub mod leader_reads;
pub mod leader_state;
pub mod leadership;
pub(crate) mod membership;
pub mod rebuild;
pub mod replica_reads;
pub(crate) mod snapshot_pace;
pub mod snapshot_transfer;
pub mod snapshots;
pub(crate) mod state_digests;
pub mod waiting_pops;

pub(crate) mod reading;
mod script_costs;
mod script_replies;
pub(crate) mod scripts;
mod telling;
pub(crate) mod two_phase;
mod work_limit;

use crate::clock::Clock;
use crate::cluster_time::Step;
use crate::consensus::{Inadmissible, Replica, View, Work};
use crate::resources::changed_keys::ChangedKeys;
use crate::resources::memory::{Growing, Memory, Room};
use crate::resources::outbox::Outbox;
use crate::group::applied_entry::{AppliedEntry, Decision};
use crate::event::Event;
use crate::group::leader_reads::LeaseTerms;
use crate::group::leader_state::{LeaderState, Proposal};
use crate::group::replica_reads::SafeReads;
use crate::group::scripts::Sandbox;
use crate::group::snapshot_transfer::{Complete, WantedSnapshot};
use crate::group::state_digests::EVERY_ENTRIES;
use crate::group::waiting_pops::WaitingPops;
use crate::group::work_limit::Verdict;
use crate::planted::Planted;
use crate::shared_log::SharedLog;
use crate::state_machine::{Applied, ShardMachine, StateMachine, Touched};
use crate::tentative::Tentative;
use bytes::Bytes;
use proto::ids::{GroupId, Incarnation, LogIndex, NodeId, ReplicaId, Term};
use proto::key_events::KeyEvents;
use proto::log_entry::{Deed, LogEntry};
use proto::peer::{
    ConsensusEntry, ConsensusKind, ConsensusMessage, EntryKind, Message, SnapshotPoint, WhyNotTaken,
};
use proto::script::Interpreter;
use proto::subscribers::Publication;
use proto::time::{Mono, Now};
use proto::two_phase::TwoPhaseStep;
use std::collections::VecDeque;
use storage::log::{HardState, Record};

/// The parts of the node that a group may touch during one call.
pub struct GroupContext<'a> {
    /// Both clocks.
    pub now: Now,
    /// This start of the node.
    pub incarnation: Incarnation,
    /// The hybrid logical clock.
    pub clock: &'a mut Clock,
    /// The log that all groups of this node share.
    pub log: &'a mut SharedLog,
    /// Messages to send, also to this node itself.
    pub outbox: &'a mut Outbox,
    /// Events to report.
    pub events: &'a mut Vec<Event>,
    /// How long a lease lasts.
    pub lease: LeaseTerms,
    /// If more keys than this expire together, they are removed a few at a time.
    pub expired_at_once: u32,
    /// The effort that this drain has left for large reads.
    pub effort: &'a mut usize,
    /// The memory of all groups, for the memory limit.
    pub memory: &'a mut Memory,
    /// Whether the log has room for more than votes.
    pub takes_entries: bool,
    /// Whether this node has the time on which a majority agrees. It proposes nothing before.
    pub knows_time: bool,
    /// The newest step by which that time was set forward.
    pub step: Step,
    /// Runs scripts; `None` if this node runs none.
    pub scripts: &'a mut Option<Box<dyn Interpreter>>,
    /// The version of the protocol that the cluster uses.
    pub protocol: u8,
    /// The unresolved tentative writes of this node.
    pub tentative: &'a Tentative,
    /// Which events about keys are told.
    pub told: KeyEvents,
    /// The keys that have changed, for clients that keep copies.
    pub changed: &'a mut ChangedKeys,
    /// A planted bug, to prove that a judge finds it.
    pub planted: Planted,
    /// The monotonic clock at the last input. Only a planted bug uses it.
    pub stepped_at: Mono,
}

/// Work of the library that is not yet durable.
#[derive(Debug)]
struct Unpersisted {
    number: u64,
    in_log: bool,
    hard_state: Option<HardState>,
    last_entry: Option<LogIndex>,
    messages: Vec<(ReplicaId, ConsensusMessage)>,
    restore: Option<SnapshotPoint>,
}

/// One group on this node.
#[derive(Debug)]
pub struct Group {
    id: GroupId,
    /// The state machine.
    pub machine: StateMachine,
    /// The volatile state of a leader.
    pub leader_state: LeaderState,
    /// Sequential reads that wait here. Any replica may answer them.
    pub safe_reads: SafeReads,
    /// Followers that need a snapshot, with the state for it. The core offers it to them.
    pub snapshots_wanted: Vec<WantedSnapshot>,
    /// Hashes of the state at entries at which every replica hashes it.
    pub hashed: Vec<(LogIndex, u128)>,
    /// A received snapshot that was offered to the library.
    pub received: Option<Complete>,
    /// A received snapshot whose log entry is durable. The core installs its content.
    pub restored: Option<SnapshotPoint>,
    /// Entries applied since this node started, for the status.
    pub applied_count: u64,
    /// Keys that have expired while this replica led, for `INFO`.
    pub expired_keys: u64,
    /// Entries applied since the simulator last took them; `None` outside of it.
    pub recorded: Option<Vec<AppliedEntry>>,
    /// The states that backups want, each as of its time.
    pub cuts: Vec<cut::Cut>,
    /// The clients that wait for an element, if this replica leads.
    pub waiting_pops: WaitingPops,
    /// Messages of transactions that have taken effect, if this replica leads.
    pub published: Vec<Publication>,
    /// What the leaders of other groups have to be told of transactions over several shards.
    pub steps: Vec<(GroupId, TwoPhaseStep)>,
    growing: Growing,
    /// Whether large reads wait for the next drain because this one has no effort left.
    pub postponed: bool,
    replica: ReplicaBox,
    unpersisted: VecDeque<Unpersisted>,
    durable_hard_state: HardState,
    durable_last: LogIndex,
    /// The last entry that the state machine has applied, and its term.
    applied: (LogIndex, Term),
    led: Option<Term>,
}

/// The most urgent work that a pump has queued for the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Logged {
    /// Nothing.
    Nothing,
    /// Work for which no client or peer waits.
    Unhurried,
    /// Work for which a client or a peer waits.
    Awaited,
}

/// Gives the replica a short `Debug`. The library's own state is too long to read.
pub struct ReplicaBox(pub Replica);

impl std::fmt::Debug for ReplicaBox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.view().fmt(f)
    }
}

impl Group {
    /// A group made from what is durable.
    pub fn new(
        id: GroupId,
        replica: Replica,
        machine: StateMachine,
        durable_hard_state: HardState,
        durable_last: LogIndex,
        applied: (LogIndex, Term),
    ) -> Group {
        Group {
            id,
            machine,
            leader_state: LeaderState::default(),
            safe_reads: SafeReads::default(),
            snapshots_wanted: Vec::new(),
            hashed: Vec::new(),
            received: None,
            restored: None,
            applied_count: 0,
            expired_keys: 0,
            recorded: None,
            cuts: Vec::new(),
            waiting_pops: WaitingPops::default(),
            published: Vec::new(),
            steps: Vec::new(),
            growing: Growing::default(),
            postponed: false,
            replica: ReplicaBox(replica),
            unpersisted: VecDeque::new(),
            durable_hard_state,
            durable_last,
            applied,
            led: None,
        }
    }

    /// The group's id.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// The state of the replica, as the library reports it.
    pub fn view(&self) -> View {
        self.replica.0.view()
    }

    /// The replica.
    pub fn replica(&mut self) -> &mut Replica {
        &mut self.replica.0
    }

    /// The replica, read-only.
    pub fn replica_ref(&self) -> &Replica {
        &self.replica.0
    }

    /// The last entry that the state machine has applied.
    pub fn applied(&self) -> LogIndex {
        self.applied.0
    }

    /// The point in the log for which a snapshot taken now would stand.
    pub fn point(&self) -> SnapshotPoint {
        SnapshotPoint {
            index: self.applied.0,
            term: self.applied.1,
            configuration: self.replica.0.configuration(),
        }
    }

    /// Takes in a consensus message of a peer. Returns true if it proves that this replica has lost
    /// entries that it had acknowledged.
    pub fn step(&mut self, from: ReplicaId, message: ConsensusMessage, ctx: &mut GroupContext<'_>) -> bool {
        if ctx.planted.is(Planted::VoteCountedTwice) {
            self.count_vote_twice(from, &message);
        }
        if ctx.planted.is(Planted::StrangersRefused) && !self.replica.0.configuration().has(from) {
            return false;
        }
        if !ctx.takes_entries && message.kind == ConsensusKind::Append && !message.entries.is_empty() {
            return false; // the leader sends it again when there is space
        }
        let Err(why) = self.replica.0.step(from, message) else { return false };
        let sentence = format!("a consensus message of group {}: {why}", self.id);
        ctx.events.push(Event::PeerRefused { node: from.node(), why: sentence });
        why == Inadmissible::Forgotten
    }

    /// The planted bug: one vote counts for another replica too.
    fn count_vote_twice(&mut self, from: ReplicaId, message: &ConsensusMessage) {
        let (me, voters) = (self.replica.0.id(), self.replica.0.configuration().voters);
        let other = voters.into_iter().find(|voter| *voter != from && *voter != me);
        if let Some(other) = other.filter(|_| message.kind == ConsensusKind::RequestVoteResponse) {
            let _ = self.replica.0.step(other, message.clone());
        }
    }

    /// Does everything that can be done now. Returns the most urgent work that was queued for the
    /// log.
    pub fn pump(&mut self, ctx: &mut GroupContext<'_>) -> Logged {
        let mut logged = Logged::Nothing;
        loop {
            self.notice_leadership(ctx);
            self.answer_safe_reads(ctx);
            let view = self.view();
            if view.serves && !self.replica.0.frozen() {
                if ctx.takes_entries && ctx.knows_time {
                    self.propose(ctx);
                }
                self.begin_reads(view, ctx);
            }
            let mut worked = false;
            while let Some(work) = self.replica.0.take_work() {
                worked = true;
                logged = logged.max(self.carry_out(work, ctx));
            }
            self.answer_reads(ctx);
            if !worked {
                break;
            }
        }
        if !self.waiting_pops.is_empty()
            && let StateMachine::Shard(shard) = &self.machine
        {
            self.waiting_pops.wake(self.id, &shard.state, ctx.now.mono, ctx.outbox);
        }
        self.notice_poison(ctx);
        logged
    }

    fn notice_leadership(&mut self, ctx: &mut GroupContext<'_>) {
        let view = self.view();
        let leads = view.leads.then_some(view.term);
        if self.led == leads {
            return;
        }
        if let Some(term) = self.led {
            ctx.events.push(Event::LeaderLost { group: self.id, term });
            self.send_back(view.leader.node(), ctx);
        }
        if let Some(term) = leads {
            ctx.events.push(Event::LeaderElected { group: self.id, term });
        }
        self.leader_state.begin_leadership();
        self.waiting_pops.clear();
        self.growing.applied(None, ctx.memory);
        self.led = leads;
    }

    /// Sends everything that waits here back to its coordinators, which will find the new leader.
    fn send_back(&mut self, leader: NodeId, ctx: &mut GroupContext<'_>) {
        let why = WhyNotTaken::NotLeader { leader };
        for (coordinator, incarnation, what) in self.leader_state.give_up() {
            ctx.outbox.answer(coordinator, Message::NotTaken { group: self.id, incarnation, what, why });
        }
    }

    /// If the next entry would remove very many expired items at once, queues an `Expire` before
    /// it. Further ones follow until no overdue item is left. It also comes by itself if clients
    /// are told when a key expires, and when a field does.
    fn spread_expiry(&mut self, ctx: &GroupContext<'_>) {
        let Some(ShardMachine { state, .. }) = self.machine.as_shard() else { return };
        let at_ms = ctx.clock.peek(ctx.now.wall_ms).wall_ms();
        let comes = || state.next_expiry_ms().is_some_and(|next| next <= at_ms);
        let most = ctx.expired_at_once;
        let is_much = || state.due_by(at_ms, most as usize + 1) > most as usize;
        let is_told = ctx.told.are_told() && ctx.told.have(KeyEvents::EXPIRED);
        // What waits removes them itself.
        let is_due = || if self.leader_state.proposals_wait() { is_much() } else { is_told };
        let has_due_fields = state.next_field_expiry_ms().is_some_and(|next| next <= at_ms);
        if state.overdue_len() > 0 || has_due_fields || comes() && is_due() {
            self.leader_state.expire(state.last(), most);
        }
    }

    fn propose(&mut self, ctx: &mut GroupContext<'_>) {
        self.propose_outcomes(ctx);
        if self.awaits_outcome() && !ctx.planted.is(Planted::WriteThroughLock) {
            return;
        }
        self.spread_expiry(ctx);
        while self.leader_state.proposals_wait() {
            if self.machine.as_shard().is_some() {
                self.leader_state.keep_step(ctx.step, self.machine.last());
            }
            let is_quiet = self.applied.0 == self.view().last;
            let Group { machine, growing, leader_state, .. } = self;
            let (now, memory) = (ctx.now, &mut *ctx.memory);
            let at = ctx.clock.peek(now.wall_ms);
            let (clock, scripts) = (&mut *ctx.clock, &mut *ctx.scripts);
            let mut sandbox: Option<Sandbox> = None;
            let (entries, taken) = leader_state.next_batch(
                now.mono,
                || clock.next(now.wall_ms),
                |entries, forward| {
                    let StateMachine::Shard(shard) = machine else { return (Room::There, None) };
                    let mut room = |deed: &Deed| match deed {
                        Deed::Apply(write) => growing.room_for(self.id, &shard.state, [write], memory),
                        Deed::Together(transaction) => {
                            growing.room_for(self.id, &shard.state, transaction.writes(), memory)
                        }
                        Deed::Prepare(part) => {
                            growing.room_for(self.id, &shard.state, part.transaction.writes(), memory)
                        }
                        Deed::Commit(part) => {
                            growing.room_for(self.id, &shard.state, part.transaction.writes(), memory)
                        }
                        _ => Room::There,
                    };
                    let copy = sandbox.take().filter(|sandbox| sandbox.is_after(entries));
                    let is_first = entries == 0 && is_quiet;
                    let fresh = || Sandbox::new(&shard.state, at, ctx.protocol);
                    let (done, mut copy) = match &forward.deed {
                        Deed::Run(program) => {
                            let Some(mut copy) = copy.or_else(|| is_first.then(fresh)) else {
                                return (Room::Unsure, None);
                            };
                            let done = copy.run(program, scripts, None);
                            (Some(Deed::Together(Box::new(done))), Some(copy))
                        }
                        deed => match work_limit::check(&shard.state, deed, is_first, fresh) {
                            Verdict::Propose => (None, copy),
                            Verdict::Wait => return (Room::Unsure, None),
                            Verdict::Replace(rejection) => (Some(Deed::Together(rejection)), None),
                        },
                    };
                    let room = room(done.as_ref().unwrap_or(&forward.deed));
                    if let (None, Some(copy)) = (&done, &mut copy) {
                        copy.follow(&forward.deed);
                    }
                    // Whether a numbered write is a repeat, which changes nothing, shows when it is
                    // applied, and so does whether something watched has changed. No script runs
                    // after it before that.
                    let is_certain = forward.client.is_none() && !forward.deed.may_do_nothing();
                    sandbox = copy.filter(|_| room == Room::There && is_certain);
                    (room, done.filter(|_| room == Room::There))
                },
            );
            if entries.is_empty() {
                break;
            }
            let prepares = taken.last().is_some_and(Proposal::prepares);
            if !self.replica.0.propose(entries) {
                self.leader_state.put_back(taken);
                self.growing.not_proposed(ctx.memory);
                break;
            }
            self.growing.proposed(self.view().last);
            if prepares {
                return self.prepares();
            }
        }
    }

    fn carry_out(&mut self, work: Work, ctx: &mut GroupContext<'_>) -> Logged {
        let (needs_log, logged) = (work.needs_log(), self.urgency(&work));
        self.send_all(work.now, ctx);
        for (to, point) in work.snapshots {
            assert_eq!(point.index, self.applied.0, "a snapshot stands for the applied state of this moment");
            let lacks_table = ctx.planted.is(Planted::DedupNotInSnapshot);
            let content =
                if lacks_table { self.machine.freeze_without_sessions() } else { self.machine.freeze() };
            self.snapshots_wanted.push(WantedSnapshot { to, term: self.view().term, point, content });
        }
        let last_entry = work.entries.last().map(|entry| entry.index);
        if let Some(point) = &work.restore {
            let SnapshotPoint { index, term, .. } = *point;
            ctx.log.push(Record::SnapshotMark { group: self.id, index, term, reset: true });
        }
        if !work.entries.is_empty() {
            ctx.log.push(Record::Entries { group: self.id, entries: work.entries });
        }
        if let Some(state) = work.hard_state {
            let vote = if ctx.planted.is(Planted::VoteForgotten) { ReplicaId(0) } else { state.vote };
            let state = HardState { vote, ..state };
            ctx.log.push(Record::HardState { group: self.id, state });
        }
        let mut late = work.after_persist;
        let mut early: Vec<_> =
            late.extract_if(.., |(_, message)| self.may_overtake(needs_log, message)).collect();
        if ctx.planted.is(Planted::ReplyBeforeSync) {
            early.append(&mut late);
        }
        self.send_all(early, ctx);
        if needs_log || !self.unpersisted.is_empty() {
            self.unpersisted.push_back(Unpersisted {
                number: work.number,
                in_log: needs_log,
                hard_state: work.hard_state,
                last_entry,
                messages: late,
                restore: work.restore,
            });
        } else {
            self.send_all(late, ctx);
            self.replica.0.persisted(work.number);
        }
        self.apply(work.committed, ctx);
        let term = self.view().term;
        for (index, round) in work.reads {
            self.leader_state.reads.proven(round, index, term, ctx.lease);
        }
        logged
    }

    /// How urgent it is to write this work to the log. Peers wait for votes, terms and snapshots,
    /// and clients mostly for entries.
    fn urgency(&self, work: &Work) -> Logged {
        let known = &self.durable_hard_state;
        let is_known = |state: &HardState| (state.term, state.vote) == (known.term, known.vote);
        let is_unhurried = !work.entries.is_empty()
            && work
                .entries
                .iter()
                .all(|entry| entry.kind == EntryKind::Normal && LogEntry::is_unhurried(&entry.data))
            && work.hard_state.as_ref().is_none_or(is_known)
            && work.restore.is_none();
        match work.needs_log() {
            false => Logged::Nothing,
            true if is_unhurried => Logged::Unhurried,
            true => Logged::Awaited,
        }
    }

    /// Whether a message need not wait for work that is not yet durable. A heartbeat response
    /// promises nothing but its term. If that term is durable, the response may leave, and reads
    /// need not wait for a follower's disk.
    fn may_overtake(&self, needs_log: bool, message: &ConsensusMessage) -> bool {
        !needs_log
            && message.kind == ConsensusKind::HeartbeatResponse
            && message.term == self.durable_hard_state.term
            && self
                .unpersisted
                .iter()
                .all(|work| work.hard_state.is_none_or(|state| state.term == message.term))
    }

    fn send_all(&self, messages: Vec<(ReplicaId, ConsensusMessage)>, ctx: &mut GroupContext<'_>) {
        let from = self.replica.0.id();
        for (to, message) in messages {
            ctx.outbox.send(to.node(), Message::Consensus { group: self.id, from, to, message });
        }
    }

    fn apply(&mut self, committed: Vec<ConsensusEntry>, ctx: &mut GroupContext<'_>) {
        let Some((index, term)) = committed.last().map(|entry| (entry.index, entry.term)) else { return };
        self.machine.tell_key_events(ctx.told);
        for entry in committed {
            self.applied_count += 1;
            let data = if entry.kind == EntryKind::Normal { &entry.data[..] } else { &[] };
            if ctx.planted.is(Planted::ExpiryByReplicaClock) {
                self.machine.expire_by(ctx.now.wall_ms);
            }
            let cut_is_late = ctx.planted.is(Planted::CutTooLate);
            if !cut_is_late {
                self.keep_cut(entry.index, data, ctx);
            }
            let (is_followed, has_waiting) = (ctx.changed.are_wanted(self.id), !self.waiting_pops.is_empty());
            self.machine.note_touched((is_followed || has_waiting).then(Touched::default));
            let applied = self.machine.apply(data);
            let touched = self.machine.take_touched();
            if is_followed {
                ctx.changed.touched(self.id, self.machine.last(), &touched);
            }
            self.waiting_pops.touched(touched.keys);
            self.count_left_out(data, &applied);
            let published = self.machine.take_published();
            // The leader of an earlier term may have sent those of its own entries.
            if self.led == Some(entry.term) {
                self.published.extend(published);
            }
            if cut_is_late {
                self.keep_cut(entry.index, data, ctx);
            }
            let expired = self.machine.take_expired();
            self.expired_keys += if self.led.is_some() { expired } else { 0 };
            if let Some(recorded) = &mut self.recorded {
                recorded.push(AppliedEntry {
                    group: self.id,
                    index: entry.index,
                    term: entry.term,
                    data: Some(Bytes::copy_from_slice(data)),
                    fresh: matches!(
                        applied,
                        Applied::Write { fresh: true, .. } | Applied::Finished { outcome: Some(_), .. }
                    ),
                    decision: Decision::of(&applied),
                });
            }
            if entry.kind != EntryKind::Normal {
                self.replica.0.apply_configuration_change(&entry);
            }
            self.tell(applied, ctx);
            if entry.index.0.is_multiple_of(EVERY_ENTRIES) {
                self.hashed.push((entry.index, self.machine.digest()));
            }
        }
        self.applied = (index, term);
        self.growing.applied(Some(index), ctx.memory);
        self.growing.count(self.machine.bytes(), ctx.memory);
        ctx.clock.merge_decided(self.machine.last());
        self.replica.0.applied(index, term);
    }

    /// The log reports that everything of this group up to work `number` is durable.
    pub fn persisted(&mut self, number: u64, ctx: &mut GroupContext<'_>) {
        while let Some(work) = self.unpersisted.front() {
            if work.in_log && work.number > number {
                break;
            }
            let work = self.unpersisted.pop_front().expect("just seen");
            if let Some(state) = work.hard_state {
                self.durable_hard_state = state;
            }
            if let Some(last) = work.last_entry {
                self.durable_last = last;
            }
            self.send_all(work.messages, ctx);
            self.replica.0.persisted(work.number);
            if let Some(point) = work.restore {
                self.durable_last = self.durable_last.max(point.index);
                self.applied = (point.index, point.term);
                if let Some(recorded) = &mut self.recorded {
                    let (group, index, term) = (self.id, point.index, point.term);
                    recorded.push(AppliedEntry {
                        group,
                        index,
                        term,
                        data: None,
                        fresh: false,
                        decision: None,
                    });
                }
                self.restored = Some(point);
            }
        }
    }

    /// Counts the group's memory from the beginning, as the node does once a tick.
    pub fn recount(&mut self, memory: &mut Memory) {
        self.growing.recount(self.machine.bytes(), memory);
    }

    /// The number of the newest work that was queued for the log.
    pub fn newest_in_log(&self) -> Option<u64> {
        self.unpersisted.iter().rev().find(|work| work.in_log).map(|work| work.number)
    }

    /// A panic in the library costs this group its replica, not the node (`docs/internals/consensus.md`, rule
    /// 13). The replica is made anew once everything that was queued for the log is durable.
    fn notice_poison(&mut self, ctx: &mut GroupContext<'_>) {
        let Some(why) = self.replica.0.poisoned() else { return };
        if self.leader_state.note_poison() {
            ctx.events.push(Event::GroupPoisoned { group: self.id, why: why.to_owned() });
            self.send_back(NodeId(0), ctx);
        }
        if self.unpersisted.is_empty() {
            let (index, term) = self.applied;
            self.replica.0.rebuild(self.durable_hard_state, self.durable_last, index, term);
            self.leader_state.begin_leadership();
        }
    }
}
