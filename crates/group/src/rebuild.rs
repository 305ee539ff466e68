//! Rebuilds a replica that has lost acknowledged state, from its peers
//! (`docs/internals/failures.md`, *Rebuilding a replica*).
//!
//! During the rebuild the replica has no Raft instance: it neither votes nor acknowledges entries.
//! Its group is not among the core's groups, so the rest of the node treats the group as remote.
//!
//! The replica picks a nonce and asks its peers to readmit it under that nonce. The leader proposes
//! an entry with the nonce and, once that is applied, offers a snapshot through an ordinary
//! transfer. The replica accepts only a snapshot that contains its nonce. So everything that it had
//! promised earlier was settled without it.
//!
//! Invariants:
//! * Until the replica is rebuilt, it sends only its request.
//! * Before it sends anything else, its new hard state is durable: the term of the leader that sent
//!   the snapshot, and a vote for that leader in that term.

use crate::snapshot_transfer::{CompleteSnapshot, Offer, SnapshotTransfers};
use crate::snapshots::Snapshots;
use crate::{Group, GroupContext, UnresolvedWrites};
use consensus::{InitialState, Replica};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::ids::{GroupId, ReplicaId};
use proto::peer::{Message, SnapshotPoint, SnapshotStep};
use shard::{Rebuild, Rebuilds, StateMachine};
use storage::data_dir::DataDirState;
use storage::log::{HardState, Record};
use worker::config::Config;
use worker::disk::SharedLog;
use worker::event::Event;
use worker::facts::Facts;
use worker::network::{Outbox, ResendTimer};

/// The parts of the node that rebuilding may use during one call.
pub struct RebuildContext<'a> {
    /// What the worker knows.
    pub facts: &'a Facts,
    /// The number of this node's data directory.
    pub data_dir: u32,
    /// The tentative writes of this node.
    pub tentative: &'a dyn UnresolvedWrites,
    /// The WAL that all groups of this node share.
    pub log: &'a mut SharedLog,
    /// Messages to send.
    pub outbox: &'a mut Outbox,
    /// Incoming and outgoing snapshot transfers.
    pub transfers: &'a SnapshotTransfers,
    /// The durable snapshots of this node.
    pub snapshots: &'a mut Snapshots,
}

/// A replica that is being rebuilt.
#[derive(Debug)]
struct Rebuilding {
    replica: ReplicaId,
    /// The state machine, empty until the snapshot is here.
    machine: StateMachine,
    /// The nonce of this rebuild.
    nonce: u64,
    /// When the replica last sent its request.
    request: ResendTimer,
    /// The received state. The replica starts once this is durable in the WAL.
    received: Option<ReceivedState>,
}

#[derive(Debug)]
struct ReceivedState {
    transfer: u64,
    point: SnapshotPoint,
    hard_state: HardState,
    fetched_slots: usize,
    kept_slots: usize,
}

/// A replica whose rebuild is complete.
pub struct RebuiltReplica {
    /// The group, for the core.
    pub group: Group,
    /// The leader that sent the snapshot.
    pub from: ReplicaId,
    /// The transfer's number there.
    pub transfer: u64,
    /// The number of slots that had to be fetched.
    pub fetched_slots: usize,
    /// The number of slots that were kept from an earlier attempt.
    pub kept_slots: usize,
}

/// The replicas of this node that are being rebuilt.
#[derive(Debug, Default)]
pub struct RebuildingReplicas {
    replicas: SmallMap<GroupId, Rebuilding>,
    /// Replicas whose new state is queued for the WAL.
    persisted: Vec<GroupId>,
    /// Replicas that were quarantined since the node started.
    forgotten: u64,
}

impl RebuildingReplicas {
    /// Starts rebuilding a replica under this nonce.
    pub fn add(&mut self, id: GroupId, replica: ReplicaId, machine: StateMachine, nonce: u64) {
        self.replicas.insert(
            id,
            Rebuilding { replica, machine, nonce, request: ResendTimer::default(), received: None },
        );
    }

    /// The replicas that have not yet received a snapshot.
    pub fn awaiting_snapshot(&self) -> impl Iterator<Item = (GroupId, ReplicaId)> + '_ {
        let awaiting_snapshot = self.replicas.iter().filter(|(_, rebuilding)| rebuilding.received.is_none());
        awaiting_snapshot.map(|(id, rebuilding)| (*id, rebuilding.replica))
    }

    /// Cancels the rebuild of a replica that is no longer assigned.
    pub fn remove(&mut self, id: GroupId) {
        self.replicas.remove(&id);
    }

    /// Whether the replica of this group is being rebuilt.
    pub fn contains(&self, id: GroupId) -> bool {
        self.replicas.contains_key(&id)
    }

    /// The groups whose replicas are being rebuilt.
    pub fn ids(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.replicas.keys().copied()
    }

    /// Whether no replica is being rebuilt.
    pub fn is_empty(&self) -> bool {
        self.replicas.is_empty()
    }

    /// The number of replicas that are being rebuilt.
    pub fn len(&self) -> usize {
        self.replicas.len()
    }

    /// The startup event, if a replica is to be rebuilt. It also counts those
    /// that have no other replica to be rebuilt from.
    pub fn begun(&self, routing: &Routing) -> Option<Event> {
        let alone = self.ids().filter(|id| routing.replicas(*id).len() < 2).count();
        (!self.is_empty()).then_some(Event::RebuildBegun { groups: self.len(), alone })
    }

    /// Sends the requests that are due. Called once per tick.
    pub fn ask(&mut self, ctx: &mut RebuildContext<'_>) {
        let me = ctx.outbox.me();
        for (id, rebuilding) in &mut self.replicas {
            let is_due = rebuilding.request.is_due(ctx.facts.now.mono);
            if !is_due || rebuilding.received.is_some() || ctx.transfers.receives(*id) {
                continue;
            }
            rebuilding.request.start(ctx.facts.now.mono, ctx.outbox.round_trips().request_timeout(me));
            let nonce = rebuilding.nonce;
            let data_dir = ctx.data_dir;
            let base = ctx.tentative.base(*id, ctx.facts.planted());
            let replica = rebuilding.replica;
            for &peer in ctx.facts.routing.replicas(*id).iter().filter(|peer| **peer != me) {
                ctx.outbox.send(peer, Message::RebuildWanted { group: *id, replica, nonce, data_dir, base });
            }
        }
    }

    /// Makes a replica repeat its request at the next tick.
    pub fn ask_soon(&mut self, id: GroupId) {
        if let Some(rebuilding) = self.replicas.get_mut(&id) {
            rebuilding.request = ResendTimer::default();
        }
    }

    /// The empty state of a replica, if it accepts this offer. The snapshot must contain its nonce.
    pub fn accepting(&self, id: GroupId, offer: &Offer) -> Option<&StateMachine> {
        let rebuilding = self.replicas.get(&id)?;
        let rebuilds = postcard::from_bytes::<Rebuilds>(&offer.rebuilds).ok()?;
        rebuilds.has_nonce(rebuilding.replica, rebuilding.nonce).then_some(&rebuilding.machine)
    }

    /// Whether a replica has its new state, and waits for the WAL.
    pub fn has_received(&self, id: GroupId) -> bool {
        self.replicas.get(&id).is_some_and(|rebuilding| rebuilding.received.is_some())
    }

    /// The file of the snapshot is durable. Restores the state machine and queues the new hard
    /// state for the log.
    pub fn persist(&mut self, ctx: &mut RebuildContext<'_>, id: GroupId, mut complete: CompleteSnapshot) {
        let Some(rebuilding) = self.replicas.get_mut(&id) else { return };
        let vote = complete.leader();
        let state = complete.take_state();
        let CompleteSnapshot {
            from,
            transfer,
            term,
            point,
            tables,
            fetched: fetched_slots,
            reused: kept_slots,
            ..
        } = complete;
        if !rebuilding.machine.restore_loaded(state, &tables) {
            let step = SnapshotStep::Finished { transfer, installed: false };
            return ctx.outbox.send(from, Message::Snapshot { group: id, step });
        }
        let index = point.index;
        let term = term.max(point.term);
        // The replica's vote in this term belongs to the leader that sent the snapshot. The others
        // have elected that leader, so the replica cannot vote twice.
        let hard_state = HardState { term, vote, commit: index };
        if ctx.log.replica(id).is_none() {
            ctx.log.push(Record::ReplicaCreated { group: id, replica: rebuilding.replica });
        }
        ctx.log.push(Record::SnapshotMark { group: id, index, term: point.term, reset: true });
        ctx.log.push(Record::HardState { group: id, state: hard_state });
        ctx.snapshots.supersede(id, index);
        rebuilding.received = Some(ReceivedState { transfer, point, hard_state, fetched_slots, kept_slots });
        self.persisted.push(id);
    }

    /// The groups whose new state is in the WAL batch that is closed now.
    pub fn take_persisted(&mut self) -> Vec<GroupId> {
        std::mem::take(&mut self.persisted)
    }

    /// The new state is durable in the log. Returns the replica.
    pub fn finish(&mut self, id: GroupId, config: &Config) -> Option<RebuiltReplica> {
        let Rebuilding { replica, machine, received, .. } = self.replicas.remove(&id)?;
        let ReceivedState { transfer, point, hard_state, fetched_slots, kept_slots } = received?;
        // The other replicas send their requests at the next tick.
        for rebuilding in self.replicas.values_mut() {
            rebuilding.request = ResendTimer::default();
        }
        let index = point.index;
        let term = point.term;
        let initial = InitialState {
            group: id,
            replica,
            seed: config.seed,
            point,
            hard_state,
            entries: Vec::new(),
            pace: config.pace,
            fast_paths: config.fast_paths,
        };
        let mut group = Group::new(id, Replica::new(initial), machine, hard_state, index, (index, term));
        // For the simulator's checkers, a snapshot has replaced this replica's history.
        group.record_applied(config);
        Some(RebuiltReplica { group, from: hard_state.vote, transfer, fetched_slots, kept_slots })
    }

    /// Starts rebuilding a quarantined replica from an empty state machine. If the node stops
    /// before that is done, the replica restarts from its data directory, including its hard state.
    pub fn restart(
        &mut self,
        id: GroupId,
        replica: ReplicaId,
        machine: StateMachine,
        config: &Config,
        data_dir: &DataDirState,
    ) {
        self.forgotten += 1;
        // This nonce is unique: the hash covers the incarnation, the group and a counter.
        let mut hash = xxhash_rust::xxh3::Xxh3::new();
        let start = config.identity.incarnation.0;
        for number in [config.seed, data_dir.nonce, start, u64::from(id.0), self.forgotten] {
            hash.update(&number.to_le_bytes());
        }
        self.add(id, replica, machine, hash.digest().max(1));
    }
}

/// The response of a group to a replica's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The request is ignored.
    No,
    /// The leader has proposed the entry with the replica's nonce.
    Proposed,
    /// The leader has applied that entry, so a snapshot contains it.
    Applied,
}

impl Group {
    /// Handles a replica's request for readmission. Its origin has no unresolved writes in this
    /// shard up to `base`. Only the leader acts on it.
    pub fn admit(
        &mut self,
        replica: ReplicaId,
        rebuild: Rebuild,
        base: u64,
        ctx: &mut GroupContext<'_>,
    ) -> Admission {
        // A new replica becomes a learner before it receives a snapshot.
        if !self.view().serves || !self.replica_ref().configuration().has(replica) {
            return Admission::No;
        }
        let id = self.id();
        let rebuilds = self.machine.rebuilds();
        if rebuilds.has_nonce(replica, rebuild.nonce) {
            return Admission::Applied;
        }
        if rebuild.data_dir < rebuilds.data_dir(replica)
            || !self.leader_state.propose_admitted(replica, rebuild, base)
        {
            return Admission::No;
        }
        ctx.events.push(Event::RebuildWanted { group: id, node: replica.node() });
        Admission::Proposed
    }
}
