//! The messages between the nodes of a founded cluster (`docs/internals/protocol.md`, *Messages*).
//!
//! The types are our own and not those of the consensus library. `node::consensus` checks and
//! translates them (`docs/internals/consensus.md`, rule 7), so no byte from the network reaches a generated
//! parser.
//!
//! Any message may be lost, doubled or overtaken. Raft allows for that; for the others, the node
//! that needs an answer sends again.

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
    /// The sender lives. It sends this to every node that it reaches, ten times a second.
    Announce(Announce),
    /// Hashes of the sender's replicas. Other replicas of these groups compare them with their own.
    StateDigests {
        /// At places in the log at which all replicas hash.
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
    /// The answer to a forwarded write.
    WriteAnswer {
        /// The group.
        group: GroupId,
        /// The start of the coordinator that sent the write. A coordinator drops answers to an
        /// earlier start.
        incarnation: Incarnation,
        /// The write's number in its stream.
        number: u64,
        /// How the write ended.
        outcome: Outcome,
        /// Dependencies of the session besides the commit timestamp: the key's dots, if the write
        /// looked at what was there.
        dots: Dots,
        /// The keys that were looked up, if this was a read between two writes.
        lookups: Lookups,
    },
    /// A node did not take a forwarded write or read. Nothing of it was proposed.
    NotTaken {
        /// The group.
        group: GroupId,
        /// The start of the coordinator that sent it.
        incarnation: Incarnation,
        /// The request that was not taken, by its number in the stream or by its id.
        what: Untaken,
        /// The reason, and so what the coordinator is to do.
        why: WhyNotTaken,
    },
    /// A read for the group's leader, or for any replica that is new enough.
    ForwardRead {
        /// The group.
        group: GroupId,
        /// The coordinator uses each id once in one start.
        id: u64,
        /// The coordinator's start.
        incarnation: Incarnation,
        /// Requirements for the state that answers.
        demand: Demand,
        /// The rest of the deadline, in milliseconds.
        deadline_ms: u64,
        /// The read itself.
        read: Read,
    },
    /// The answer to a forwarded read.
    ReadAnswer {
        /// The start of the coordinator that sent the read.
        incarnation: Incarnation,
        /// The read's id.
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
    /// Readers at the sender need the group's safe time to reach this. The sender repeats it until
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
        /// The coordinator uses each id once in one start.
        id: u64,
        /// The coordinator's start.
        incarnation: Incarnation,
        /// The rest of the deadline, in milliseconds. No replica takes the write after it.
        deadline_ms: u64,
        /// The writer's session, if the write is causal. An eventual write has none and depends on
        /// nothing.
        session: Option<Session>,
        /// The client's own number, if it gave one.
        client: Option<ClientNumber>,
        /// On how many nodes the write must be durable before it is answered.
        acks: u8,
        /// The write itself.
        write: Write,
    },
    /// The answer to a causal or eventual write.
    TentativeAnswer {
        /// The start of the coordinator that sent the write.
        incarnation: Incarnation,
        /// The write's id.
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
    /// The sender has all tentative writes of this origin up to a number on its disk. The origin
    /// counts such copies if the client asked for more than one (`ACKS`).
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
    /// The leader asks up to where deletions of this shard may be dropped, as far as this origin is
    /// concerned.
    GcFloorWanted {
        /// The shard.
        group: GroupId,
    },
    /// The sender has no unresolved write in this shard, and takes none, that had seen less than
    /// this. The promise is durable before it is sent.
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
    /// A change of the directory for its leader to propose. It is idempotent; the sender repeats it
    /// until it shows in the directory.
    ProposeDirectory {
        /// The encoded change (`directory::Change`).
        change: Bytes,
    },
    /// The sender's copy of the directory stands at this index. The receiver sends its own if that
    /// is newer.
    DirectoryWanted {
        /// The index of the copy.
        have: LogIndex,
    },
    /// A whole copy of the directory, for nodes that do not replicate it.
    DirectoryCopy {
        /// The index that it stands for.
        index: LogIndex,
        /// The encoded state.
        state: Bytes,
    },
    /// Hints for any replica of the shard, which the sender does not replicate. The receiver brings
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
        /// The origin of the hints. It stands for one data folder.
        origin: Origin,
        /// The number.
        number: u64,
    },
    /// The sender's replica of this group is new, or has lost what it had promised, and wants to be
    /// filled. It repeats this until it has taken a snapshot.
    RebuildWanted {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
        /// The number that the replica drew when it began anew.
        nonce: u64,
        /// Its data folder, counted from 1.
        folder: u32,
        /// Nothing of that folder's origin up to this number is unresolved in this group.
        base: u64,
    },
    /// The leader asks whether a replica holds any unresolved write of this origin, whose data
    /// folder is gone. It asks only once the shard's log records the loss.
    LeftoversWanted {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
    },
    /// The sender holds none. A replica that does hold some does not answer; it sends them to the
    /// leader as tentative writes to propose.
    NoLeftovers {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
    },
    /// The directory does not name the sender's replica any more. The replica asks whether it may
    /// go: others may still need its vote.
    MayGo {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
    },
    /// The replica may go: a majority of the others knows that it was removed.
    Go {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
        /// The last entry that the leader had applied. If the replica was named later, it stays.
        at: LogIndex,
    },
    /// The sender has no replica of this shard any more. It asks which of the writes that it still
    /// holds are resolved. Or it holds none, and its origin leaves the shard's list.
    OriginLeaving {
        /// The shard.
        group: GroupId,
        /// The sender's origin.
        origin: Origin,
        /// By which listing the origin leaves; `None` while the sender holds something.
        since: Option<Timestamp>,
    },
    /// The answer of the shard's leader.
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
    /// A step for a client that waits for an element.
    Waiting {
        /// The shard.
        group: GroupId,
        /// The step.
        step: WaitingStep,
    },
    /// An order for the clients of all nodes, or the answer to one.
    Subscribers {
        /// The start of the node that sent the order.
        incarnation: Incarnation,
        /// Its number for it, which rises. A node carries out the orders of one start in their
        /// order, each once.
        number: u64,
        /// The order or the answer.
        step: SubscribersStep,
    },
    /// A step of a transaction over several shards.
    TwoPhase {
        /// The shard to whose leader it goes; for the coordinator, the one that decides.
        group: GroupId,
        /// The step.
        step: TwoPhaseStep,
    },
    /// What the sender's own watermark lacks to cover all its writes. It sends this to the replicas
    /// that receive new ones.
    PendingWatermark(PendingWatermark),
    /// Up to where are the writes of this origin, which is away, resolved in this shard?
    ResolvedWanted {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
    },
    /// The answer of the shard's leader.
    Resolved {
        /// The shard.
        group: GroupId,
        /// The origin.
        origin: Origin,
        /// The number up to which they are.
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

/// What the planner of moves needs to know about a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The sender's memory limit, if it has one.
    pub memory_limit_bytes: Option<u64>,
    /// Its free disk space above the reserve, if that is known.
    pub spare_disk_bytes: Option<u64>,
    /// The data size of each shard that it leads.
    pub shard_bytes: Vec<(GroupId, u64)>,
}

/// The hash of a replica's state at one place of its group's log.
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
    /// The node's start.
    pub incarnation: Incarnation,
    /// Rises with each state that the node makes in this start. The newest one counts.
    pub number: u64,
    /// The nodes whose frames arrive there on links of their own, with the milliseconds since the
    /// last one.
    pub hears: Vec<(NodeId, u64)>,
}

/// The regular message of a node to its peers: that it lives, which groups it leads, its clocks,
/// and its watermark.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announce {
    /// The sender's start.
    pub incarnation: Incarnation,
    /// The newest timestamp that the sender has from any log, its own proposals included.
    pub clock: Timestamp,
    /// The readings of the sender's clocks.
    pub reading: ClockReading,
    /// The groups that the sender leads, with their terms.
    pub leads: Vec<(GroupId, Term)>,
    /// The sender is stopping: no node may give it a leadership.
    pub stopping: bool,
    /// The sender's disk is nearly full or hangs, or its wall clock is wrong: no node may give it a
    /// leadership.
    pub unfit: bool,
    /// The index of the sender's copy of the directory.
    pub directory: LogIndex,
    /// How far the sender's own tentative writes are resolved.
    pub watermark: Option<Watermark>,
    /// The newest version of the protocol that the sender speaks.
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

/// A node's own reading, sent back to it. So the node learns how long messages take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Echo {
    /// The start of the node that made the reading.
    pub incarnation: Incarnation,
    /// The `sent_ns` of that reading.
    pub sent_ns: u64,
    /// How long the other node kept it before it sent it back, in nanoseconds.
    pub kept_ns: u64,
}

/// Requirements for the state that answers a read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Demand {
    /// Linearizable: everything that was answered before the read arrived. Only the leader can
    /// prove that.
    Everything {
        /// The number of the connection's latest write in its stream to this group; 0 if there is
        /// none. The leader answers after it has applied that write.
        after_write: u64,
        /// The session's dots. The writes of this shard for which they stand must be resolved and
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

/// A strong write on its way to the leader, or a read that stands between two of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ForwardedWrite {
    /// Its place in the coordinator's stream.
    pub position: crate::log_entry::StreamPosition,
    /// The rest of the deadline, in milliseconds. The leader does not propose it after that.
    pub deadline_ms: u64,
    /// The time of the writer's session. The write is committed later than this.
    pub session: Timestamp,
    /// The client's own number, if it gave one.
    pub client: Option<ClientNumber>,
    /// The write, or the read.
    pub deed: Deed,
}

/// The request that a node did not take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Untaken {
    /// A strong write, by its number in the stream.
    Write(u64),
    /// A read, by its id.
    Read(u64),
    /// A causal or eventual write, by its id.
    Tentative(u64),
}

/// Why a node did not take a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WhyNotTaken {
    /// The node is not the leader, or has no replica of the group.
    NotLeader {
        /// The leader, if the node has one; otherwise 0.
        leader: NodeId,
    },
    /// The number does not follow the newest one that the leader has of this stream. The
    /// coordinator sends again from the one after `after`.
    Gap {
        /// The newest number of the stream that the leader has.
        after: u64,
    },
    /// The node cannot take it at the moment, for instance because too much is in flight. The
    /// coordinator sends again a little later.
    Busy,
}

/// The kinds of Raft messages. Some never travel between nodes, and `node::consensus` refuses those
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

/// One entry of a group's log, as consensus has it.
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
    /// A configuration change of the library's first kind.
    ConfigurationChange,
    /// A configuration change of the library's second (joint) kind.
    ConfigurationChangeV2,
}

/// The replicas of a group, as consensus has them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Voting replicas.
    pub voters: Vec<ReplicaId>,
    /// Voting replicas of the outgoing half of a joint configuration.
    pub voters_outgoing: Vec<ReplicaId>,
    /// Replicas that follow without a vote.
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

/// The place in the log that a snapshot stands for.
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
        /// The place in the log that the snapshot stands for.
        point: SnapshotPoint,
        /// Each slot of the shard with the digest of its content, in order. Empty for the
        /// directory.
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
    /// Leader to follower, before all slots: a piece of everything that is not in slots, such as
    /// the newest timestamp and the dedup table, or the directory itself.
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
    /// Follower to leader: so much of the transfer has arrived. The leader sends on.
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
