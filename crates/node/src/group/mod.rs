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
pub mod leader_reads;
pub mod leader_state;
pub mod leadership;
pub(crate) mod membership;
pub mod point_in_time;
pub mod rebuild;
pub mod replica_reads;
pub(crate) mod snapshot_pace;
pub mod snapshot_transfer;
pub mod snapshots;
pub(crate) mod state_digests;
pub mod waiting_pops;

mod apply;
mod notify;
mod persist;
mod propose;
pub(crate) mod reading;
mod script_costs;
mod script_replies;
pub(crate) mod scripts;
pub(crate) mod two_phase;
mod work_limit;

use crate::clock::Clock;
use crate::cluster_time::Step;
use crate::consensus::{Inadmissible, Replica, View};
use crate::event::Event;
use crate::group::applied_entry::AppliedEntry;
use crate::group::leader_reads::LeaseTerms;
use crate::group::leader_state::LeaderState;
use crate::group::persist::Unpersisted;
use crate::group::replica_reads::SafeReads;
use crate::group::snapshot_transfer::{Complete, WantedSnapshot};
use crate::group::waiting_pops::WaitingPops;
use crate::planted::Planted;
use crate::resources::changed_keys::ChangedKeys;
use crate::resources::memory::{Growing, Memory};
use crate::resources::outbox::Outbox;
use crate::shared_log::SharedLog;
use crate::state_machine::StateMachine;
use crate::tentative::Tentative;
use proto::ids::{GroupId, Incarnation, LogIndex, NodeId, ReplicaId, Term};
use proto::key_events::KeyEvents;
use proto::peer::{ConsensusKind, ConsensusMessage, Message, RejectReason, SnapshotPoint};
use proto::script::Interpreter;
use proto::subscribers::Publication;
use proto::time::{Mono, Now};
use proto::two_phase::TwoPhaseStep;
use std::collections::VecDeque;
use storage::log::HardState;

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
    pub cuts: Vec<point_in_time::Cut>,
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
        let why = RejectReason::NotLeader { leader };
        for (coordinator, incarnation, what) in self.leader_state.give_up() {
            ctx.outbox.answer(coordinator, Message::NotTaken { group: self.id, incarnation, what, why });
        }
    }

    /// Counts the group's memory from the beginning, as the node does once a tick.
    pub fn recount(&mut self, memory: &mut Memory) {
        self.growing.recount(self.machine.bytes(), memory);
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
