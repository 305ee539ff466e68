//! One replica of a Raft group, and the only interface to the Raft library.
//!
//! Raft itself (Ongaro 2014) is `raft` 0.7.0. This module drives it by the rules of
//! `docs/internals/consensus.md` and translates between its types and ours. No other code uses the
//! library, so replacing it would affect one module. [`Replica`] is a small state machine. Its
//! group passes in messages and ticks, takes [`Work`] out, and reports what is durable and what is
//! applied. `replication` handles the most frequent messages without the library's copies.
//!
//! Invariants: work becomes durable in the order of its numbers. While a snapshot is being
//! persisted, nothing else happens to the replica (rule 1). The library's own randomness has no
//! effect (rule 4). A panic inside the library poisons only this replica (rule 13).
//!
//! This module does not interpret entries, access the disk, or see the node's other groups.

mod admit;
mod compaction;
#[cfg(test)]
mod differential;
mod election;
mod forced_recovery;
mod holders;
mod replication;
mod startup;
mod tail;
mod timeouts;
mod translate;
mod view;
mod work;

use election::Contest;
use holders::Holders;
use instruments::fast_paths::FastPaths;
use instruments::impossible;
use instruments::marks::{Mark, reached};
use metadata::placement::ReplicaSet;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId, Term};
use proto::peer::{Configuration, ConsensusEntry, ConsensusKind, ConsensusMessage, SnapshotPoint};
use raft::eraftpb::{ConfChangeV2, Message, MessageType, Snapshot};
use raft::{Config, INVALID_ID, RawNode, ReadOnlyOption, SnapshotStatus, StateRole};
use std::panic::{AssertUnwindSafe, catch_unwind};
use storage::log::HardState;
use tail::Tail;
use timeouts::Stretch;
use work::Backlog;

pub use admit::Inadmissible;
pub use compaction::{Demand, Follower};
pub use forced_recovery::sole_voter_changes;
pub use replication::{Acknowledgement, Append};
pub use timeouts::Delays;
pub use view::View;
pub use work::{LibraryWork, Work};

/// One append has entries of at most this size, or a single one.
const MAX_APPEND_BYTES: usize = 1024 * 1024;

/// The timeouts of a replica, in ticks of the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimeouts {
    /// A replica campaigns after this many ticks without a message from a leader, or after more if
    /// links or disks are slow (`timeouts`). The actual timeout is randomized between one and two
    /// times that.
    pub election_timeout_ticks: usize,
    /// Ticks between a leader's heartbeats.
    pub heartbeat_ticks: usize,
}

/// The state from which a replica starts.
#[derive(Clone, Debug)]
pub struct InitialState {
    /// The group. Election timeouts depend on it.
    pub group: GroupId,
    /// This replica.
    pub replica: ReplicaId,
    /// The seed of election timeouts.
    pub seed: u64,
    /// The durable applied state: a snapshot, or the group's initial state.
    pub point: SnapshotPoint,
    /// The durable term, vote and commit index.
    pub hard_state: HardState,
    /// The durable entries above the point.
    pub entries: Vec<ConsensusEntry>,
    /// Its timeouts.
    pub pace: RaftTimeouts,
    /// Whether it may replicate steadily.
    pub fast_paths: FastPaths,
}

/// One step of a membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reconfiguration {
    /// Makes this replica a learner.
    AddLearner(ReplicaId),
    /// Makes this replica a voter.
    AddVoter(ReplicaId),
    /// Removes this replica.
    Remove(ReplicaId),
}

/// The library's state of one replica, and the state that the library does not track.
pub struct Replica {
    initial: InitialState,
    raft: Option<RawNode<Tail>>,
    /// Elections that this replica has started since it last had a leader. This keeps two replicas
    /// from drawing the same timeout forever.
    attempts: u64,
    /// For this many more ticks the replica drops vote requests, except for a leadership transfer
    /// (rule 8). A leader's lease may depend on that. The library withholds votes only while it has
    /// a leader. It has none after a restart, and it forgets its leader when a late response with a
    /// higher term arrives for an election that is over.
    vote_hold_ticks: usize,
    /// Whether this replica is the group's preferred leader. If so, it draws short timeouts.
    preferred: bool,
    stretch: Stretch,
    backlog: Backlog,
    holders: Holders,
    transferring: Option<ReplicaId>,
    poisoned: Option<String>,
    /// Whether this leader has a newer commit index than its followers, and no message in flight
    /// carries it.
    commit_unsent: bool,
    /// Every replica has the committed entries up to here (`compaction`).
    replicated_everywhere: LogIndex,
    last_view: View,
}

impl Replica {
    /// Starts a replica from its durable state (rule 2: `commit = max(stored, applied)`, not above
    /// the last index).
    pub fn new(mut initial: InitialState) -> Replica {
        let tail = Tail::new(&mut initial);
        let applied = initial.point.index.0;
        let mut replica = Replica {
            vote_hold_ticks: initial.pace.election_timeout_ticks,
            initial,
            raft: None,
            attempts: 0,
            preferred: false,
            stretch: Stretch::default(),
            backlog: Backlog::default(),
            holders: Holders::default(),
            transferring: None,
            poisoned: None,
            commit_unsent: false,
            replicated_everywhere: LogIndex(0),
            last_view: View::default(),
        };
        replica.start(tail, applied);
        replica
    }

    fn start(&mut self, tail: Tail, applied: u64) {
        let config = Config {
            id: self.initial.replica.0,
            election_tick: self.initial.pace.election_timeout_ticks,
            max_election_tick: usize::MAX,
            heartbeat_tick: self.initial.pace.heartbeat_ticks,
            applied,
            max_size_per_msg: MAX_APPEND_BYTES as u64,
            max_inflight_msgs: 256,
            check_quorum: true,
            pre_vote: true,
            read_only_option: ReadOnlyOption::Safe,
            batch_append: true,
            // Rule 6: if no append carries a new commit index, the core decides when the followers
            // get it (`broadcast_commit`).
            skip_bcast_commit: true,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raft = RawNode::new(&config, tail, &logger)
            .expect("the configuration is valid and the tail cannot fail");
        self.backlog = Backlog::new(&raft.raft);
        self.raft = Some(raft);
        self.refresh_view();
    }

    /// This replica's ID.
    pub fn id(&self) -> ReplicaId {
        self.initial.replica
    }

    /// The state of this replica. Cheap.
    pub fn view(&self) -> View {
        self.last_view
    }

    /// The current configuration.
    pub fn configuration(&self) -> Configuration {
        self.raft.as_ref().map(|raft| raft.store().point().configuration.clone()).unwrap_or_default()
    }

    /// Whether the current configuration is exactly this one.
    pub fn has(&self, replica_set: &ReplicaSet) -> bool {
        let in_force = self.raft.as_ref().map(|raft| &raft.store().point().configuration);
        in_force.is_some_and(|in_force| {
            in_force.voters_outgoing.is_empty()
                && in_force.voters == replica_set.voters
                && in_force.learners == replica_set.learners
        })
    }

    /// Whether the current configuration has this replica as a voter.
    pub fn is_voter(&self) -> bool {
        self.raft.as_ref().is_some_and(|raft| raft.store().point().configuration.voters.contains(&self.id()))
    }

    /// Whether the current configuration has no other voter, so that no other replica can be
    /// elected.
    pub fn is_only_voter(&self) -> bool {
        let in_force = self.raft.as_ref().map(|raft| &raft.store().point().configuration);
        in_force.is_some_and(|it| it.voters_outgoing.is_empty() && it.voters.iter().eq([&self.id()]))
    }

    /// Whether the current configuration includes this replica.
    pub fn is_named(&self) -> bool {
        self.raft.as_ref().is_some_and(|raft| raft.store().point().configuration.has(self.id()))
    }

    /// The replica on `node` in the current configuration.
    pub fn replica_on(&self, node: NodeId) -> Option<ReplicaId> {
        self.raft.as_ref()?.store().point().configuration.replica_on(node)
    }

    /// The panic message, if the replica is unusable until it is restarted.
    pub fn poisoned(&self) -> Option<&str> {
        self.poisoned.as_deref()
    }

    /// Whether the replica waits until a snapshot is durable. Nothing may happen to it meanwhile
    /// (rule 1).
    pub fn frozen(&self) -> bool {
        self.backlog.restoring.is_some()
    }

    /// Advances one tick, unless the replica is frozen (rule 1). The core drops ticks that a stall
    /// has delayed, and never catches up on them (rule 8).
    pub fn tick(&mut self) {
        if self.frozen() {
            return;
        }
        self.compact_replicated();
        self.tick_election();
        if self.transferring.is_some()
            && self.raft.as_ref().is_none_or(|raft| raft.raft.lead_transferee.is_none())
        {
            self.transferring = None;
        }
    }

    /// Steps a peer's message, if it passes the checks (rule 7).
    pub fn step(&mut self, from: ReplicaId, mut message: ConsensusMessage) -> Result<(), Inadmissible> {
        self.step_in_place(from, &mut message)
    }

    /// Like `step`. It uses the message up.
    pub fn step_in_place(
        &mut self,
        from: ReplicaId,
        message: &mut ConsensusMessage,
    ) -> Result<(), Inadmissible> {
        if self.frozen() || self.poisoned.is_some() {
            return Ok(());
        }
        let Some(raft) = &self.raft else { return Ok(()) };
        admit::check(raft, from, message)?;
        if self.holders.is_empty() {
            self.step_admitted(from, message);
        } else {
            self.limit_acknowledgement(from, message);
            self.step_admitted(from, message);
            self.release_acknowledgements();
        }
        Ok(())
    }

    #[inline]
    fn step_admitted(&mut self, from: ReplicaId, message: &mut ConsensusMessage) {
        if !self.step_steadily(from, message) {
            let entries = std::mem::take(&mut message.entries);
            let context = std::mem::take(&mut message.context);
            self.step_library(from, ConsensusMessage { entries, context, ..*message });
        }
    }

    fn step_library(&mut self, from: ReplicaId, message: ConsensusMessage) {
        if self.vote_hold_ticks > 0 && admit::asks_unforced_vote(&message) {
            return reached(Mark::VoteAskedOfTheNewlyStarted);
        }
        if message.kind == ConsensusKind::Heartbeat {
            self.note_replicated(message.index);
        }
        let contest = self.contest(from, &message);
        if contest == Some(Contest::Tie) {
            return self.campaign();
        }
        let is_forced = admit::forces_vote(&message);
        let is_response =
            matches!(message.kind, ConsensusKind::AppendResponse | ConsensusKind::HeartbeatResponse);
        let is_accepted = message.kind == ConsensusKind::AppendResponse
            && !message.reject
            && message.term == self.last_view.term;
        let accepted = is_accepted.then_some(message.index);
        let promised = |raft: &RawNode<Tail>| {
            let raft = &raft.raft;
            let follows = raft.state == StateRole::Follower && raft.leader_id != INVALID_ID;
            follows.then(|| raft.election_timeout().saturating_sub(raft.election_elapsed))
        };
        // In a leadership transfer the target also forgets its leader, but it is then no longer a
        // follower, and that leader has given up its lease.
        let is_lost = |raft: &RawNode<Tail>| {
            raft.raft.state == StateRole::Follower && raft.raft.leader_id == INVALID_ID
        };
        let message = translate::message_in(from, self.initial.replica, message);
        let forgotten = self.guard(|raft| {
            let before = promised(raft);
            // The library rejects stale messages. They count as lost.
            let _ = raft.step(message);
            before.filter(|ticks| *ticks > 0 && !is_forced && is_lost(raft))
        });
        if let Some(ticks) = forgotten.flatten() {
            reached(Mark::LeaderForgotten);
            self.vote_hold_ticks = self.vote_hold_ticks.max(ticks);
        }
        if is_response && self.last_view.leads {
            self.continue_replication(from, accepted);
        }
        // The library rejects the request first, because the rejection carries the commit index.
        if contest == Some(Contest::NewerLog) {
            self.campaign();
        }
    }

    /// Offers the library a snapshot at `point` that is complete and durable here, on behalf of the
    /// leader of `term`. Either the library accepts it, and the next work has `restore`, or it no
    /// longer needs a snapshot.
    pub fn offer_snapshot(&mut self, from: ReplicaId, term: Term, point: &SnapshotPoint) {
        // The library ignores earlier terms, and a large transfer may outlast its leader. A
        // snapshot has only committed entries, so it matches the log of every later leader too.
        let view = self.last_view;
        let has_successor = view.term > term && view.leader.0 != 0 && !view.leads;
        let (from, term) = if has_successor { (view.leader, view.term) } else { (from, term) };
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgSnapshot);
        message.from = from.0;
        message.to = self.initial.replica.0;
        message.term = term.0;
        message.set_snapshot(translate::snapshot_out(point));
        if !self.frozen() {
            self.guard(|raft| {
                let _ = raft.step(message);
            });
        }
    }

    /// Proposes a membership change. Without steps, it leaves a joint configuration.
    ///
    /// The library turns a badly timed change into an empty entry. So this call guarantees nothing:
    /// check the current configuration for the result.
    pub fn reconfigure(&mut self, steps: &[Reconfiguration], is_joint: bool) {
        if self.last_view.serves && !self.frozen() {
            let change = translate::reconfiguration(steps, is_joint);
            let _ = self.guard(|raft| raft.propose_conf_change(Vec::new(), change).is_ok());
        }
    }

    /// Whether a proposed membership change may still be unapplied.
    pub fn is_reconfiguring(&self) -> bool {
        self.raft.as_ref().is_some_and(|raft| raft.raft.has_pending_conf())
    }

    /// Ends this replica's leadership. A removed leader would otherwise suppress elections forever
    /// while proposing nothing.
    pub fn step_down(&mut self) {
        if self.last_view.leads && !self.frozen() {
            let term = self.last_view.term.0;
            self.guard(|raft| raft.raft.become_follower(term, INVALID_ID));
        }
    }

    /// Whether a majority knows that the entry with this index is committed. `false` if this
    /// replica does not lead.
    pub fn is_commit_known_to_quorum(&self, index: LogIndex) -> bool {
        if !self.last_view.leads {
            return false;
        }
        let Some(raft) = &self.raft else { return false };
        let knows = |(id, progress): (&u64, &raft::Progress)| {
            let is_here = *id == raft.raft.id && raft.raft.raft_log.committed >= index.0;
            (is_here || progress.committed_index >= index.0).then_some(*id)
        };
        raft.raft.prs().has_quorum(&raft.raft.prs().iter().filter_map(knows).collect())
    }

    /// Begins a quorum round that proves leadership. `number` returns in `Work::reads`. The library
    /// may drop the round silently, so the leader begins another after a while (rule 9).
    pub fn read_index(&mut self, number: u64) {
        if !self.frozen() {
            self.guard(|raft| raft.read_index(number.to_le_bytes().to_vec()));
        }
    }

    /// Starts a leadership transfer to `to`. The library aborts it after an election timeout.
    pub fn transfer(&mut self, to: ReplicaId) {
        if self.last_view.leads && self.transferring.is_none() && !self.frozen() {
            self.transferring = Some(to);
            self.guard(|raft| raft.transfer_leader(to.0));
        }
    }

    /// The term of the last entry in the log.
    pub fn last_term(&self) -> Term {
        Term(self.raft.as_ref().map_or(0, |raft| raft.raft.raft_log.last_term()))
    }

    /// The last index at which a follower's log is known to match the leader's. `None` if this
    /// replica is not the leader, or if the follower is not responding.
    pub fn matched(&self, replica: ReplicaId) -> Option<LogIndex> {
        if !self.last_view.leads {
            return None;
        }
        let raft = self.raft.as_ref()?;
        let progress = raft.raft.prs().get(replica.0)?;
        progress.recent_active.then_some(LogIndex(progress.matched))
    }

    /// The link to a peer broke.
    pub fn report_unreachable(&mut self, replica: ReplicaId) {
        if !self.frozen() {
            self.guard(|raft| raft.report_unreachable(replica.0));
        }
    }

    /// The transfer of a snapshot from this leader has ended (rule 11).
    pub fn report_snapshot(&mut self, replica: ReplicaId, installed: bool) {
        let status = if installed { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        if !self.frozen() {
            self.guard(|raft| raft.report_snapshot(replica.0, status));
        }
    }

    /// The state machine has applied everything up to `index`, whose term is `term`.
    pub fn applied(&mut self, index: LogIndex, term: Term) {
        self.guard(|raft| {
            raft.mut_store().set_applied(index, term);
            raft.advance_apply_to(index.0);
        });
    }

    /// Applies a committed configuration change, exactly once. Returns the configuration that holds
    /// from here on (rule 10).
    pub fn apply_configuration_change(&mut self, entry: &ConsensusEntry) -> Configuration {
        let change: Option<ConfChangeV2> = translate::configuration_change(entry);
        self.guard(|raft| {
            if let Some(state) = change.and_then(|change| raft.apply_conf_change(&change).ok()) {
                raft.mut_store().set_configuration(translate::configuration_in(&state));
            }
        });
        self.configuration()
    }

    /// Restarts a poisoned replica from its durable state: `hard_state` and the entries up to
    /// `durable_last`. Everything queued for the WAL must be durable by now. `applied` and `term`
    /// are those of the state machine.
    pub fn rebuild(&mut self, hard_state: HardState, durable_last: LogIndex, applied: LogIndex, term: Term) {
        let Some(raft) = self.raft.take() else { return impossible() };
        let mut tail = raft.store().clone();
        tail.set_applied(applied, term);
        tail.keep_durable(hard_state, durable_last);
        self.transferring = None;
        self.poisoned = None;
        self.vote_hold_ticks = self.initial.pace.election_timeout_ticks;
        self.start(tail, applied.0);
    }

    /// Runs `body` on the library. A panic is caught and poisons this replica (rule 13).
    fn guard<R>(&mut self, body: impl FnOnce(&mut RawNode<Tail>) -> R) -> Option<R> {
        self.guard_with_backlog(|_, raft| body(raft))
    }

    #[inline]
    fn guard_with_backlog<R>(
        &mut self,
        body: impl FnOnce(&mut Backlog, &mut RawNode<Tail>) -> R,
    ) -> Option<R> {
        if self.poisoned.is_some() {
            return None;
        }
        let raft = self.raft.as_mut()?;
        match catch_unwind(AssertUnwindSafe(|| body(&mut self.backlog, raft))) {
            Ok(result) => {
                self.refresh_view();
                Some(result)
            }
            Err(panic) => {
                let text = panic
                    .downcast_ref::<String>()
                    .cloned()
                    .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
                self.poisoned = Some(text.unwrap_or_else(|| "panic without a message".to_owned()));
                self.last_view.leads = false;
                self.last_view.serves = false;
                self.holders.keep_if_led(None);
                None
            }
        }
    }

    fn refresh_view(&mut self) {
        let Some(raft) = &self.raft else { return };
        let inner = &raft.raft;
        let leads = inner.state == StateRole::Leader;
        self.commit_unsent |= leads && inner.raft_log.committed > self.last_view.committed.0;
        self.last_view = View::of(inner);
        self.holders.keep_if_led(leads.then_some(self.last_view.term));
    }
}

/// The state of a new group, identical on every initial member: index 1, term 1, no entries.
pub fn bootstrap_point(voters: Vec<ReplicaId>) -> SnapshotPoint {
    SnapshotPoint {
        index: LogIndex(1),
        term: Term(1),
        configuration: Configuration { voters, ..Configuration::default() },
    }
}

/// An empty library snapshot, for the tail.
fn empty_snapshot() -> Snapshot {
    Snapshot::default()
}

#[cfg(debug_assertions)]
impl Replica {
    /// Checks a replica that is not poisoned, without its entries.
    pub fn check_invariants(&self) {
        let raft = &self.raft.as_ref().expect("a replica has the library's state").raft;
        let view = self.last_view;
        assert!(view == View::of(raft), "the cached view differs from the library's state");
        assert!(
            view.applied <= view.committed && view.committed <= view.last,
            "log indexes are out of order"
        );
        assert!(
            self.frozen() || raft.store().point().index == view.applied,
            "a snapshot would have the wrong index"
        );
        self.check_holders();
        if view.leads {
            assert!(!self.frozen(), "a leader restores a snapshot");
            for (_, progress) in raft.prs().iter() {
                assert!(progress.matched <= view.last.0, "a follower has acknowledged more than the log has");
            }
        }
    }

    /// Checks the entries in memory.
    pub fn check_log(&self) {
        if let Some(raft) = &self.raft {
            raft.store().check_invariants();
        }
    }
}

/// The library's own state is too long to read.
impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.view().fmt(f)
    }
}
