//! The messages between the nodes of a bootstrapped cluster (`docs/internals/protocol.md`,
//! *Messages*).
//!
//! The types are Quartet's own, not those of the Raft library. `node::consensus` validates and
//! translates them (`docs/internals/consensus.md`, rule 7), so no byte from the network reaches a
//! generated parser.
//!
//! Any message can be lost, duplicated or reordered. Raft tolerates that. For the other messages,
//! the node that needs a reply resends its request.

use crate::admin::AdminMessage;
use crate::blocking::WaitingStep;
use crate::changed_keys::ChangedKeysStep;
use crate::hlc::Timestamp;
use crate::ids::{GroupId, Incarnation, LogIndex, NodeId, ReplicaId, Slot, Term};
use crate::log_entry::{ClientNumber, Deed};
use crate::ops::{Read, Write};
use crate::outcome::{Lookups, Outcome, State};
use crate::session::Session;
use crate::subscribers::SubscribersStep;
use crate::tentative::{Dot, Dots, Operation, Origin, PendingWatermark, Watermark};
use crate::two_phase::TwoPhaseStep;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One message of a frame.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Message {
    /// A heartbeat. A node sends it to every reachable node ten times a second.
    Announce(Announce),
    /// Hashes of the sender's replicas. Other replicas of these groups compare them with their own.
    StateDigests {
        /// Taken at log indexes at which all replicas compute a digest.
        digests: Vec<StateDigest>,
    },
    /// Which nodes receive frames from which: the sender's own state, and the states that other
    /// nodes have passed on. Only direct peers send this to each other; it is never relayed.
    Links {
        /// At most one for each node.
        states: Vec<LinkState>,
    },
    /// A Raft message of a group.
    Consensus {
        /// The group.
        group: GroupId,
        /// The replica that sends it.
        from: ReplicaId,
        /// The replica that receives it.
        to: ReplicaId,
        /// The message itself.
        message: ConsensusMessage,
    },
    /// A strong write for the group's leader.
    ForwardWrite {
        /// The group.
        group: GroupId,
        /// The write itself.
        forward: ForwardedWrite,
    },
    /// The reply to a forwarded write.
    WriteAnswer {
        /// The group.
        group: GroupId,
        /// The incarnation of the coordinator that sent the write. A coordinator drops replies to
        /// earlier incarnations.
        incarnation: Incarnation,
        /// The write's number in its write channel.
        number: u64,
        /// How the write ended.
        outcome: Outcome,
        /// Dependencies of the session besides the commit timestamp: the key's dots, if the write
        /// read the previous value.
        dots: Dots,
        /// The keys that were looked up, if this was a read between two writes.
        lookups: Lookups,
    },
    /// A node rejected a forwarded write or read. Nothing was proposed.
    NotTaken {
        /// The group.
        group: GroupId,
        /// The incarnation of the coordinator that sent it.
        incarnation: Incarnation,
        /// The rejected request.
        what: Untaken,
        /// The reason, which determines what the coordinator does next.
        why: WhyNotTaken,
    },
    /// A read for the group's leader, or for any replica that is new enough.
    ForwardRead {
        /// The group.
        group: GroupId,
        /// The coordinator uses each ID once in one incarnation.
        id: u64,
        /// The coordinator's incarnation.
        incarnation: Incarnation,
        /// Requirements for the state that serves the read.
        demand: Demand,
        /// The remaining deadline, in milliseconds.
        deadline_ms: u64,
        /// The read itself.
        read: Read,
    },
    /// The reply to a forwarded read.
    ReadAnswer {
        /// The incarnation of the coordinator that sent the read.
        incarnation: Incarnation,
        /// The read's ID.
        id: u64,
        /// How the read ended.
        outcome: Outcome,
        /// The latest commit timestamp that the read has seen.
        seen: Timestamp,
        /// Tentative writes that the read has seen and that may not be resolved, with all that they
        /// depend on.
        dots: Dots,
        /// Whether everything that it shows is committed.
        state: State,
        /// How old the state that answered was at most, in milliseconds.
        age_ms: u64,
        /// The keys that were looked up.
        lookups: Lookups,
    },
    /// Reads at the sender need the group's safe time to reach `at`. The sender repeats this until
    /// it does.
    TimeWanted {
        /// The group.
        group: GroupId,
        /// The time that the safe time must reach.
        at: Timestamp,
    },
    /// A causal or eventual write for any replica of the group.
    ForwardTentative {
        /// The group.
        group: GroupId,
        /// The coordinator uses each ID once in one incarnation.
        id: u64,
        /// The coordinator's incarnation.
        incarnation: Incarnation,
        /// The remaining deadline, in milliseconds. No replica accepts the write after it.
        deadline_ms: u64,
        /// The writer's session, if the write is causal. An eventual write has none and depends on
        /// nothing.
        session: Option<Session>,
        /// The request ID, if the client gave one.
        client: Option<ClientNumber>,
        /// The number of nodes on which the write must be durable before the reply.
        acks: u8,
        /// The write itself.
        write: Write,
    },
    /// The reply to a causal or eventual write.
    TentativeAnswer {
        /// The incarnation of the coordinator that sent the write.
        incarnation: Incarnation,
        /// The write's ID.
        id: u64,
        /// How the write ended.
        outcome: Outcome,
        /// The session after the write; empty if the write is eventual.
        session: Session,
        /// The dot of the tentative write. If there were several, the last one's.
        dot: Option<Dot>,
    },
    /// Tentative writes of one origin, in order. A receiver that has everything up to `after` takes
    /// them, and is then covered up to `covered`.
    ReplicateTentative {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
        /// The receiver must have all writes of this origin in this shard up to here.
        after: u64,
        /// The writes that follow.
        operations: Vec<Operation>,
        /// With these, the receiver lacks nothing of this origin in this shard up to this number.
        covered: u64,
    },
    /// The sender is covered up to these dots and needs the writes after them. It repeats this
    /// until it lacks nothing.
    TentativeWanted {
        /// The shard.
        group: GroupId,
        /// The sender's dots.
        covered: Dots,
    },
    /// The sender has persisted all tentative writes of this origin up to a number. The origin
    /// counts these acknowledgements if the client asked for more than one (`ACKS`).
    TentativeStored {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
        /// The number.
        number: u64,
    },
    /// Tentative writes for the group's leader to propose. This is idempotent; the sender repeats
    /// it until they are resolved.
    ProposeTentative {
        /// The shard.
        group: GroupId,
        /// The writes of each origin are in order.
        operations: Vec<Operation>,
    },
    /// Watermarks: how far the writes of some origins are resolved.
    Watermark {
        /// As their origins sent them.
        watermarks: Vec<Watermark>,
    },
    /// The leader asks up to which time this origin allows the shard's deletions to be
    /// garbage-collected.
    GcFloorWanted {
        /// The shard.
        group: GroupId,
    },
    /// The sender has no unresolved write in this shard that saw a safe time below `gc_floor`, and
    /// will accept none. The promise is durable before it is sent.
    GcFloorPromise {
        /// The shard.
        group: GroupId,
        /// The origin that promises.
        origin: Origin,
        /// The promise.
        gc_floor: Timestamp,
    },
    /// One step of a snapshot transfer.
    Snapshot {
        /// The group.
        group: GroupId,
        /// The step.
        step: SnapshotStep,
    },
    /// A metadata change for the leader of the metadata group to propose. It is idempotent; the
    /// sender repeats it until the metadata reflects it.
    ProposeDirectory {
        /// The encoded change.
        change: Bytes,
    },
    /// The sender's copy of the cluster metadata is at this index. The receiver sends its own copy
    /// if that is newer.
    DirectoryWanted {
        /// The index of the copy.
        have: LogIndex,
    },
    /// A full copy of the cluster metadata, for nodes that do not replicate it.
    DirectoryCopy {
        /// The log index that it reflects.
        index: LogIndex,
        /// The encoded state.
        state: Bytes,
    },
    /// Hints for any replica of a shard that the sender does not replicate. The receiver forwards
    /// them to the leader. This is idempotent; the sender repeats it until the hints are resolved.
    HandOffHints {
        /// The shard.
        group: GroupId,
        /// In the order of their numbers.
        operations: Vec<Operation>,
    },
    /// All hints of this origin in this shard up to a number are resolved. A replica sends this
    /// after it has applied the entries that resolved them.
    HintsTaken {
        /// The shard.
        group: GroupId,
        /// The origin of the hints. It identifies one data directory.
        origin: Origin,
        /// The number.
        number: u64,
    },
    /// The sender's replica of this group is new or has lost its durable state, and requests a
    /// rebuild. It repeats this until it has installed a snapshot.
    RebuildWanted {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
        /// The random number that the replica chose when its rebuild began.
        nonce: u64,
        /// The number of its data directory, from 1.
        folder: u32,
        /// No write of that directory's origin up to this number is unresolved in this group.
        base: u64,
    },
    /// The leader asks whether a replica holds any unresolved write of this origin, whose data
    /// directory is lost. It asks only after the shard's log has recorded the loss.
    LeftoversWanted {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
    },
    /// The sender holds none. A replica that holds some sends them to the leader to propose,
    /// instead of this reply.
    NoLeftovers {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
    },
    /// The cluster metadata no longer lists the sender's replica. The replica asks whether it can
    /// delete itself, because the group may still need its vote.
    MayGo {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
    },
    /// The replica can delete itself: a majority of the others has recorded its removal.
    Go {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
        /// The last entry that the leader had applied. A replica that was added after it stays.
        at: LogIndex,
    },
    /// The sender no longer has a replica of this shard. It asks which of the writes that it still
    /// holds are resolved. If it holds none, its origin leaves the shard's list.
    OriginLeaving {
        /// The shard.
        group: GroupId,
        /// The sender's origin.
        origin: Origin,
        /// When the origin was listed; `None` while the sender still holds writes.
        since: Option<Timestamp>,
    },
    /// The reply of the shard's leader.
    OriginState {
        /// The shard.
        group: GroupId,
        /// The origin that asked.
        origin: Origin,
        /// For each origin the number up to which its writes are resolved.
        resolved: Dots,
        /// They were resolved by this time.
        at: Timestamp,
        /// When the shard listed the origin that asked; `None` if it does not.
        since: Option<Timestamp>,
    },
    /// A message about a blocked client.
    Waiting {
        /// The shard.
        group: GroupId,
        /// The step.
        step: WaitingStep,
    },
    /// A Pub/Sub request to all nodes, or the reply to one.
    Subscribers {
        /// The incarnation of the node that sent the request.
        incarnation: Incarnation,
        /// The request's sequence number. A node executes the requests of one incarnation in order,
        /// each once.
        number: u64,
        /// The request or the reply.
        step: SubscribersStep,
    },
    /// A step of a cross-shard transaction.
    TwoPhase {
        /// The shard to whose leader it goes; for the coordinator, the one that decides.
        group: GroupId,
        /// The step.
        step: TwoPhaseStep,
    },
    /// The conditions under which the sender's watermark covers all its writes. It sends this to
    /// the replicas that receive new writes.
    PendingWatermark(PendingWatermark),
    /// Asks up to which number the writes of an unreachable origin are resolved in this shard.
    ResolvedWanted {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
    },
    /// The reply of the shard's leader.
    Resolved {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
        /// The number up to which they are resolved.
        number: u64,
        /// They were resolved by this time.
        at: Timestamp,
    },
    /// A step by which a node without a replica of this shard learns which keys change there.
    ChangedKeys {
        /// The shard.
        group: GroupId,
        /// The step.
        step: ChangedKeysStep,
    },
    /// An administrative command for the receiver, or its reply (`Versions::ADMIN_RELAY`).
    Admin(AdminMessage),
    /// The sender's limits and the sizes of the shards that it leads. Sent with each announcement.
    Usage(Usage),
}

/// A node's limits and load, for the replica planner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The sender's memory limit, if it has one.
    pub memory_limit_bytes: Option<u64>,
    /// Its free disk space above the reserve, if that is known.
    pub spare_disk_bytes: Option<u64>,
    /// The data size of each shard that it leads.
    pub shard_bytes: Vec<(GroupId, u64)>,
}

/// The hash of a replica's state at one index of its group's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// The group.
    pub group: GroupId,
    /// The last entry that the replica had applied.
    pub index: LogIndex,
    /// The hash of the whole replicated state.
    pub digest: u128,
}

/// The nodes from which one node receives frames. Direct peers pass it on, so every node has the
/// state of all links.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkState {
    /// The node that made this state.
    pub node: NodeId,
    /// The node's incarnation.
    pub incarnation: Incarnation,
    /// Increases with each state that the node produces in this incarnation. The highest wins.
    pub number: u64,
    /// The nodes whose frames arrive there on links of their own, with the milliseconds since the
    /// last one.
    pub hears: Vec<(NodeId, u64)>,
}

/// A node's periodic heartbeat: the groups that it leads, its clocks and its watermark.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announce {
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// The newest timestamp that the sender has from any log, its own proposals included.
    pub clock: Timestamp,
    /// The readings of the sender's clocks.
    pub reading: ClockReading,
    /// The groups that the sender leads, with their terms.
    pub leads: Vec<(GroupId, Term)>,
    /// The sender is shutting down, so no node may transfer a leadership to it.
    pub stopping: bool,
    /// The sender's disk is nearly full or stalled, or its wall clock is wrong, so no node may
    /// transfer a leadership to it.
    pub unfit: bool,
    /// The log index of the sender's copy of the cluster metadata.
    pub directory: LogIndex,
    /// How far the sender's own tentative writes are resolved.
    pub watermark: Option<Watermark>,
    /// The newest protocol version that the sender supports.
    pub speaks: u8,
}

/// The clocks of a node when it sent the message. The receiver compares them with its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The machine's wall clock, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
    /// The sender's monotonic clock, in nanoseconds. Other nodes cannot interpret it; they send it
    /// back.
    pub sent_ns: u64,
    /// The newest reading that the sender has from the receiver.
    pub echo: Option<Echo>,
}

/// A node's own clock reading, echoed back so that it can measure the round-trip time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Echo {
    /// The incarnation of the node that made the reading.
    pub incarnation: Incarnation,
    /// The `sent_ns` of that reading.
    pub sent_ns: u64,
    /// How long the other node kept it before it sent it back, in nanoseconds.
    pub kept_ns: u64,
}

/// Requirements for the state that serves a read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Demand {
    /// Linearizable: every write that was acknowledged before the read arrived. Only the leader can
    /// prove that.
    Everything {
        /// The number of the connection's latest write in the write channel to this group; 0 if
        /// there is none. The leader replies after it has applied that write.
        after_write: u64,
        /// The session's dots. The writes of this shard that they cover must be resolved and
        /// applied.
        dots: Dots,
    },
    /// Sequential: every write up to this time.
    UpTo {
        /// The session's time.
        at: Timestamp,
        /// The session's dots, as above.
        dots: Dots,
        /// How old the state may be, in milliseconds by the replica's wall clock.
        max_staleness_ms: Option<u64>,
    },
    /// Causal: everything on which the session depends, committed or tentative.
    Session {
        /// The session.
        session: Session,
        /// As above.
        max_staleness_ms: Option<u64>,
    },
    /// Eventual: whatever the replica has.
    Nothing {
        /// As above.
        max_staleness_ms: Option<u64>,
    },
}

/// A strong write that is forwarded to the leader, or a read that is pipelined between two of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ForwardedWrite {
    /// Its position in the coordinator's write channel.
    pub position: crate::log_entry::StreamPosition,
    /// The remaining deadline, in milliseconds. The leader does not propose it after that.
    pub deadline_ms: u64,
    /// The time of the writer's session. The write is committed later than this.
    pub session: Timestamp,
    /// The request ID, if the client gave one.
    pub client: Option<ClientNumber>,
    /// The write, or the read.
    pub deed: Deed,
}

/// Identifies a rejected request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Untaken {
    /// A strong write, by its number in the write channel.
    Write(u64),
    /// A read, by its ID.
    Read(u64),
    /// A causal or eventual write, by its ID.
    Tentative(u64),
}

/// Why a node rejected a forwarded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WhyNotTaken {
    /// The node is not the leader, or has no replica of the group.
    NotLeader {
        /// The leader, if the node has one; otherwise 0.
        leader: NodeId,
    },
    /// The number does not follow the newest one that the leader has in this write channel. The
    /// coordinator resends everything after `after`.
    Gap {
        /// The newest number that the leader has in the write channel.
        after: u64,
    },
    /// The node cannot accept it now, for example because too much is in flight. The coordinator
    /// retries shortly.
    Busy,
}

/// The kinds of Raft messages. Some never travel between nodes, and `node::consensus` rejects those
/// (`docs/internals/consensus.md`, rule 7).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[allow(missing_docs)] // Raft's own names
pub enum ConsensusKind {
    Append,
    AppendResponse,
    RequestVote,
    RequestVoteResponse,
    RequestPreVote,
    RequestPreVoteResponse,
    Heartbeat,
    HeartbeatResponse,
    ReadIndex,
    ReadIndexResponse,
    TimeoutNow,
    TransferLeader,
}

/// A Raft message, in our own type. Snapshots are not among them: they travel as [`SnapshotStep`]s.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)] // Raft's own names (Ongaro 2014, fig. 3.1; etcd's message fields)
pub struct ConsensusMessage {
    pub kind: ConsensusKind,
    pub term: Term,
    pub log_term: Term,
    pub index: LogIndex,
    pub commit: LogIndex,
    pub commit_term: Term,
    pub reject: bool,
    pub reject_hint: LogIndex,
    pub request_snapshot: LogIndex,
    pub priority: i64,
    pub context: Bytes,
    pub entries: Vec<ConsensusEntry>,
}

/// One entry of a group's Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsensusEntry {
    /// Its index.
    pub index: LogIndex,
    /// The term of the leader that appended it.
    pub term: Term,
    /// The type of its bytes.
    pub kind: EntryKind,
    /// A `LogEntry`, a configuration change, or nothing (an entry of the library's own).
    pub data: Bytes,
    /// The library's context of a configuration change.
    pub context: Bytes,
}

/// The type of an entry's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryKind {
    /// A `LogEntry`, or empty.
    Normal,
    /// A simple configuration change.
    ConfigurationChange,
    /// A joint configuration change.
    ConfigurationChangeV2,
}

/// The Raft configuration of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Voting replicas.
    pub voters: Vec<ReplicaId>,
    /// Voting replicas of the outgoing half of a joint configuration.
    pub voters_outgoing: Vec<ReplicaId>,
    /// Non-voting replicas.
    pub learners: Vec<ReplicaId>,
    /// Outgoing voters that become learners.
    pub learners_next: Vec<ReplicaId>,
    /// Whether the group leaves the joint configuration by itself. Always false here
    /// (`docs/internals/consensus.md`, rule 10).
    pub auto_leave: bool,
}

impl Configuration {
    /// All replicas.
    fn all(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let all = [&self.voters, &self.voters_outgoing, &self.learners, &self.learners_next];
        all.into_iter().flatten().copied()
    }

    /// Whether it names this replica.
    pub fn has(&self, replica: ReplicaId) -> bool {
        self.all().any(|known| known == replica)
    }

    /// The replica on this node. Of several, the newest.
    pub fn replica_on(&self, node: NodeId) -> Option<ReplicaId> {
        self.all().filter(|replica| replica.node() == node).max()
    }
}

/// The log position that a snapshot represents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPoint {
    /// The last entry that it contains.
    pub index: LogIndex,
    /// That entry's term.
    pub term: Term,
    /// The configuration at that entry.
    pub configuration: Configuration,
}

/// One step of a snapshot transfer. The leader offers a snapshot, the follower asks for the slots
/// that it lacks, and the leader sends them in pieces, which the follower acknowledges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotStep {
    /// Leader to follower: the table of contents.
    Offer {
        /// The leader's number for this transfer.
        transfer: u64,
        /// The leader's term.
        term: Term,
        /// The log position that the snapshot represents.
        point: SnapshotPoint,
        /// Each slot of the shard with the digest of its content, in order. Empty for the metadata
        /// group.
        slots: Vec<(Slot, u128)>,
        /// Bytes of everything that is not in slots.
        tables_bytes: u64,
        /// The group's rebuilt replicas (`node::group::rebuild`), encoded. A replica that is being
        /// rebuilt takes the snapshot only if these name it.
        rebuilds: Bytes,
    },
    /// Follower to leader: the slots that it lacks. An empty list means that it lacks none.
    Want {
        /// The transfer.
        transfer: u64,
        /// The slots whose digests differ from those that the follower has.
        slots: Vec<Slot>,
    },
    /// Leader to follower, before any slot: a piece of the state outside the slots, such as the
    /// newest timestamp and the dedup table, or the cluster metadata.
    Tables {
        /// The transfer.
        transfer: u64,
        /// How many bytes of it came before.
        offset: u64,
        /// The bytes.
        data: Bytes,
    },
    /// Leader to follower: a piece of one slot.
    Piece {
        /// The transfer.
        transfer: u64,
        /// The slot.
        slot: Slot,
        /// Counted from 0 within the slot.
        number: u32,
        /// Whether this is the slot's last piece.
        last: bool,
        /// Encoded items (`storage::snapshot`).
        data: Bytes,
    },
    /// Follower to leader: acknowledges the bytes received so far, so that the leader can send
    /// more.
    Received {
        /// The transfer.
        transfer: u64,
        /// Bytes of pieces that the follower has received since the offer.
        bytes: u64,
    },
    /// Follower to leader: the transfer has ended. The leader reports this to the consensus
    /// library.
    Finished {
        /// The transfer.
        transfer: u64,
        /// Whether the snapshot is installed and durable.
        installed: bool,
    },
}
