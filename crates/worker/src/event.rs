//! Typed events of a node, for logs, metrics and traces.
//!
//! Events carry data, and `observe` turns them into text and metrics. The core does not depend on
//! their consumers.

use proto::ids::{GroupId, LogIndex, NodeId, Term};

/// One event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A replica of this node became leader.
    LeaderElected {
        /// The group.
        group: GroupId,
        /// The new term.
        term: Term,
    },
    /// A replica of this node is no longer leader.
    LeaderLost {
        /// The group.
        group: GroupId,
        /// The term that it led.
        term: Term,
    },
    /// This node has started a leadership transfer.
    TransferBegun {
        /// The group.
        group: GroupId,
        /// The next leader.
        to: NodeId,
    },
    /// A peer is reachable again, or for the first time.
    PeerHeard {
        /// The peer.
        node: NodeId,
    },
    /// No frame has arrived from a peer for too long.
    PeerSilent {
        /// The peer.
        node: NodeId,
    },
    /// A majority of the members reports a node as slow, or no longer does.
    SlowNode {
        /// The node.
        node: NodeId,
        /// Whether it is this node.
        is_own: bool,
        /// Why leaders avoid it from now on, if they do.
        cause: Option<proto::peer::SlowCause>,
    },
    /// A node has stopped applying entries, or has resumed.
    NodeStuck {
        /// The node.
        node: NodeId,
        /// Whether it is this node.
        is_own: bool,
        /// Whether it applies no entries, although a majority does.
        is_stuck: bool,
    },
    /// This node's replica and another node's have applied the same entries, and their states
    /// differ.
    StateDiffers {
        /// The group.
        group: GroupId,
        /// The last of these entries.
        index: LogIndex,
        /// The other node.
        node: NodeId,
    },
    /// A majority of a group's replicas agrees on a state that differs from the local replica's.
    /// This node has dropped its state and rebuilds it from the others.
    Quarantined {
        /// The group.
        group: GroupId,
        /// The entry after which the states differed.
        index: LogIndex,
    },
    /// The route to a node has changed.
    Rerouted {
        /// The node.
        node: NodeId,
        /// The first hop; the node itself if it is reached directly again.
        via: NodeId,
    },
    /// This node has relayed another node's frame.
    Relayed {
        /// Its size.
        bytes: u64,
    },
    /// This node has rejected a frame or message of a peer.
    PeerRejected {
        /// The peer.
        node: NodeId,
        /// The human-readable reason.
        why: String,
    },
    /// The clocks of a majority contradict one node's wall clock, or no longer do.
    ClockChecked {
        /// The node with that clock.
        node: NodeId,
        /// Whether it is this node.
        is_own: bool,
        /// Whether its clock counts as wrong from now on.
        is_wrong: bool,
        /// How far its clock is, or was, ahead of the others, in milliseconds. Negative if it is
        /// behind.
        ahead_ms: i64,
    },
    /// The members' clocks differ and no majority of them agrees, or a majority agrees again.
    ClocksDisputed {
        /// Whether they are disputed from now on.
        disputed: bool,
    },
    /// The clocks of a majority have jumped, and this node's time has followed.
    TimeStepped {
        /// By how much, in milliseconds. Negative if it went back.
        by_ms: i64,
    },
    /// This node has written a snapshot. The log may be truncated up to it.
    SnapshotWritten {
        /// The group.
        group: GroupId,
        /// The last entry that it contains.
        index: LogIndex,
    },
    /// This leader has offered a follower a snapshot.
    SnapshotOffered {
        /// The group.
        group: GroupId,
        /// The follower.
        to: NodeId,
        /// The last entry that the snapshot contains.
        index: LogIndex,
    },
    /// A replica has left service, to load a large snapshot in place of its data.
    ReloadBegun {
        /// The group.
        group: GroupId,
    },
    /// This node has installed a snapshot that it received.
    SnapshotInstalled {
        /// The group.
        group: GroupId,
        /// The last entry that the snapshot contains.
        index: LogIndex,
        /// Slots that it had to fetch.
        fetched_slots: usize,
        /// Slots that it already had: unchanged, or kept from an earlier attempt.
        kept_slots: usize,
    },
    /// The Raft library has panicked in one group. The core restarts the replica from its durable
    /// state.
    GroupPoisoned {
        /// The group.
        group: GroupId,
        /// The text of the panic.
        why: String,
    },
    /// A replica's snapshot was damaged or missing at startup, so the replica is rebuilt.
    SnapshotDamaged {
        /// The group.
        group: GroupId,
        /// The file and its defect.
        why: String,
    },
    /// This node has started without the state of some replicas. It rebuilds them from its peers.
    RebuildBegun {
        /// The number of these groups.
        groups: usize,
        /// Those of them without another replica. Their data is lost, and they stay unavailable.
        alone: usize,
    },
    /// A peer has asked this leader to readmit a replica that is being rebuilt.
    RebuildWanted {
        /// The group.
        group: GroupId,
        /// The peer.
        node: NodeId,
    },
    /// A local replica has been rebuilt from its peers and participates again.
    ReplicaRebuilt {
        /// The group.
        group: GroupId,
        /// The last entry that it contains.
        index: LogIndex,
        /// Slots that it had to fetch.
        fetched_slots: usize,
        /// Slots that it had kept from an earlier attempt.
        kept_slots: usize,
    },
    /// The cluster metadata assigns this node a new replica, which is built from a snapshot.
    ReplicaWanted {
        /// The group.
        group: GroupId,
    },
    /// A local replica was removed from its group and deleted.
    ReplicaGone {
        /// The group.
        group: GroupId,
    },
    /// A group has permanently lost its quorum. This node has force-recovered it from its local
    /// state.
    GroupForceRecovered {
        /// The group.
        group: GroupId,
        /// The last entry that this node had.
        index: LogIndex,
        /// How many of the last entries the lost majority may never have committed.
        uncertain: u64,
    },
    /// This node leads the metadata group and has planned a replica move.
    MovePlanned {
        /// A human-readable description of the change and its reason.
        why: String,
    },
    /// A command has occupied this worker for so long that its other requests were delayed.
    SlowCommand {
        /// The shard's group.
        group: GroupId,
        /// The node of its client.
        coordinator: NodeId,
        /// How long.
        took: std::time::Duration,
        /// The beginning of its script, if it has one.
        script: Option<bytes::Bytes>,
    },
    /// A batch of cross-shard requests has taken long to commit.
    SlowBatch {
        /// How long.
        took: std::time::Duration,
        /// The number of its requests.
        requests: usize,
        /// How often its programs were run.
        runs: u32,
        /// The beginning of the script that has done the most work.
        script: Option<bytes::Bytes>,
        /// The beginning of the name of the largest key that its programs have used, and its size.
        largest_key: Option<(bytes::Bytes, u64)>,
    },
    /// This node's data has reached the memory limit, or is below it again.
    MemoryLimit {
        /// Whether this node rejects writes that grow the data from now on.
        reached: bool,
    },
    /// Free disk space has become low, or is sufficient again.
    DiskSpace {
        /// Whether this node rejects writes that grow the data.
        low: bool,
        /// Whether only votes are written to the WAL.
        out: bool,
        /// The free space; 0 if a write failed for lack of space.
        free_bytes: u64,
    },
    /// A write failed for lack of space. It was not a WAL batch, so the node retries later.
    SpaceRanOut {
        /// The file, and the error.
        place: String,
    },
    /// The WAL's fsync is stalled, or has completed.
    DiskStalled {
        /// Whether it is stalled.
        stalled: bool,
    },
    /// A WAL batch became durable.
    LogSynced {
        /// Bytes of the batch.
        bytes: u64,
    },
}
