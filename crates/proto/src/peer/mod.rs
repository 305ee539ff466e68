//! The messages between the nodes of a bootstrapped cluster (`docs/internals/writes.md`,
//! *Messages*).
//!
//! The types are Quartet's own, not those of the Raft library. `consensus` validates and
//! translates them (`docs/internals/consensus.md`, rule 7), so no byte from the network reaches a
//! generated parser.
//!
//! Any message can be lost, duplicated or reordered. Raft tolerates that. For the other messages,
//! the node that needs a reply resends its request.

pub mod abridged;
pub mod admin;
mod announce;
pub mod blocking;
mod bundle;
pub mod changed_keys;
pub mod chunks;
mod consensus;
pub mod eviction;
mod executions;
mod forward;
pub mod frame;
mod group_bits;
mod health;
mod lease;
mod memory;
mod parcel;
pub mod quota;
mod region;
pub mod sequencer;
pub mod shipped;
mod snapshot;
pub mod subscribers;
pub mod versions;

pub use announce::{Announce, ClockReading, Echo, LinkState, StateDigest, Usage};
pub use bundle::{BundleKind, BundleLeg, BundleReply, LegResult, ReadBundle};
pub use consensus::{Configuration, ConsensusEntry, ConsensusKind, ConsensusMessage, EntryKind};
pub use forward::{ForwardedWrite, ReadRequirement, RejectReason, RejectedRequest};
pub use group_bits::GroupBits;
pub use health::{HealthReport, LogProgress, Micros, SlowCause, SlowPeer, Vitals};
pub use lease::{LeaseGrant, LeaseGrants, LeaseRequest, LeaseRequests};
pub use memory::{MemoryReport, NodeLimit};
pub use parcel::{Awaited, ParcelId, ParcelStep};
pub use region::{NodeReport, RegionMessage};
pub use snapshot::{SnapshotPoint, SnapshotStep};

use crate::hlc::Timestamp;
use crate::ids::{GroupId, Incarnation, LogIndex, ReplicaId};
use crate::legacy::two_phase::TwoPhaseStep;
use crate::log::entry::ClientRequestId;
use crate::log::lifetime::{Supplied, ValuesReport};
use crate::log::tentative::{Dot, Dots, Origin, PendingWatermark, Watermark};
use crate::ops::{Read, Step, Write};
use crate::peer::admin::AdminMessage;
use crate::peer::blocking::WaitingStep;
use crate::peer::changed_keys::ChangedKeysStep;
use crate::peer::eviction::Victims;
use crate::peer::quota::{Quota, QuotaUse};
use crate::peer::sequencer::{BatchMessage, SequencerReply};
use crate::peer::subscribers::SubscribersStep;
use crate::request::outcome::{Lookups, Outcome, State};
use crate::request::session::Session;
use crate::watch::{Pull, PullId, Pulled};
use crate::wire::SharedOperation;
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
    WriteReply {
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
        what: RejectedRequest,
        /// The reason, which determines what the coordinator does next.
        why: RejectReason,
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
        demand: ReadRequirement,
        /// The remaining deadline, in milliseconds.
        deadline_ms: u64,
        /// The read itself.
        read: Read,
    },
    /// The reply to a forwarded read.
    ReadReply {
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
        /// The maximum age of the state that served the read, in milliseconds.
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
        /// For how long the write waits for slow commands beyond that. It is not encoded, so it is
        /// zero unless the replica is on the coordinator's node.
        #[serde(skip)]
        allowance_ms: u16,
        /// The writer's session, if the write is causal. An eventual write has none and depends on
        /// nothing.
        session: Option<Session>,
        /// The request ID, if the client gave one.
        client: Option<ClientRequestId>,
        /// The number of nodes on which the write must be durable before the reply.
        acks: u8,
        /// The write itself.
        write: Write,
    },
    /// The reply to a causal or eventual write.
    TentativeReply {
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
        operations: Vec<SharedOperation>,
        /// With these, the receiver lacks nothing of this origin in this shard up to this number.
        covered: u64,
    },
    /// The sender lacks nothing up to these dots and needs the writes after them. It repeats this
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
    /// Tentative writes that the group's leader should propose without holding them. This is
    /// idempotent.
    ProposeTentative {
        /// The shard.
        group: GroupId,
        /// The writes of each origin are in order.
        operations: Vec<SharedOperation>,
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
    ProposeMetadata {
        /// The encoded change.
        change: Bytes,
    },
    /// The sender's copy of the cluster metadata is at this index. The receiver sends its own copy
    /// if that is newer.
    MetadataWanted {
        /// The index of the copy.
        have: LogIndex,
    },
    /// A full copy of the cluster metadata, for nodes that do not replicate it.
    MetadataCopy {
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
        operations: Vec<SharedOperation>,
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
        data_dir: u32,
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
    /// A step of a legacy cross-shard transaction.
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
    /// An administrative command for the receiver, or its reply.
    Admin(AdminMessage),
    /// The sender's limits and the sizes of the shards that it leads. Sent with each announcement.
    Usage(Usage),
    /// A message between the sequencer and a shard's leader.
    Batch {
        /// The shard that it is for; the home shard if it is for the sequencer.
        group: GroupId,
        /// The message.
        message: BatchMessage,
    },
    /// The sequencer's replies to one coordinator's requests in a batch.
    SequencerReplies {
        /// The incarnation of the coordinator.
        incarnation: Incarnation,
        /// The replies, in the order of the write channel.
        replies: Vec<SequencerReply>,
    },
    /// Asks a shard's leader to evict keys.
    Evict {
        /// The shard.
        group: GroupId,
        /// The keys.
        victims: Victims,
    },
    /// Reports to a replica which keys the sender's clients have used.
    Accessed {
        /// The shard.
        group: GroupId,
        /// The key's hash for each access.
        hashes: Vec<u32>,
    },
    /// Asks a shard's leader for the changes of a watch.
    Pull {
        /// The shard.
        group: GroupId,
        /// The sender's puller or probe.
        id: PullId,
        /// The request.
        pull: Pull,
    },
    /// The reply to a pull.
    Pulled {
        /// The shard.
        group: GroupId,
        /// The receiver's puller or probe.
        id: PullId,
        /// The reply.
        pulled: Pulled,
    },
    /// Asks for a `Pong`, which shows that the sender's earlier frames have left the link.
    Ping {
        /// The sender's monotonic clock.
        sent_ns: u64,
    },
    /// The immediate reply to a ping.
    Pong {
        /// The value in the ping.
        sent_ns: u64,
    },
    /// A worker's report to the metadata group's leader.
    QuotaReport {
        /// The memory that the node allows for the bookkeeping of all shards.
        budget_bytes: u64,
        /// The worker's replicas.
        shards: Vec<QuotaUse>,
    },
    /// The metadata group's leader asks a shard's leader to change the quota.
    ChangeQuota {
        /// The shard's group.
        group: GroupId,
        /// The time of the quota to replace. The message is ignored if the shard has another.
        since: Timestamp,
        /// The new quota.
        quota: Quota,
    },
    /// A shard's leader asks a node for the promise of its hints.
    HintPromiseWanted {
        /// The shard's group.
        group: GroupId,
    },
    /// The reply to `HintPromiseWanted`.
    HintPromise {
        /// The shard's group.
        group: GroupId,
        /// No hint of the sender, held or future, has a request ID that was used up to this time.
        promise: Timestamp,
    },
    /// A shard's leader asks a custodian for the expired values that these writes need.
    CopiesWanted {
        /// The shard's group.
        group: GroupId,
        /// The writes, oldest first.
        dots: Vec<Dot>,
        /// The time of the leader's last entry. The origin first tries to catch up with it.
        as_of: Timestamp,
    },
    /// The reply to `CopiesWanted`, for as many of the first writes as fit.
    Copies {
        /// The shard's group.
        group: GroupId,
        /// The copy for each write.
        copies: Vec<(Dot, Supplied)>,
    },
    /// Like `ForwardTentative`, for a transaction on one key.
    ForwardTentativeSteps {
        /// The shard's group.
        group: GroupId,
        /// The coordinator's number for the request.
        id: u64,
        /// The coordinator's incarnation.
        incarnation: Incarnation,
        /// The time that remains for it.
        deadline_ms: u64,
        /// As in `ForwardTentative`.
        #[serde(skip)]
        allowance_ms: u16,
        /// The session on which it depends; `None` for an eventual transaction.
        session: Option<Session>,
        /// The client's request ID.
        client: Option<ClientRequestId>,
        /// The number of nodes on which it must be durable before the reply.
        acks: u8,
        /// The commands.
        steps: Vec<Step>,
    },
    /// The sender's clients make causal requests.
    CausalUse {
        /// The time since the last one.
        age_ms: u64,
    },
    /// To a coordinator: the locks for which the leader has returned its writes are released.
    Unlocked {
        /// The shard's group.
        group: GroupId,
    },
    /// The reply to `Unlocked`. It follows the writes that the coordinator has sent again.
    Resent {
        /// The shard's group.
        group: GroupId,
    },
    /// Keeps the number of a message that no supported version has.
    Retired(versions::Retired),
    /// Follows `Usage`, for the disk space that new replicas need.
    ShardWeights {
        /// The shards in that report whose weight is greater than their memory.
        weights: Vec<(GroupId, u64)>,
    },
    /// Between the nodes of a region that share a cut.
    Region(Box<RegionMessage>),
    /// Stands for the heartbeats of the idle groups that two workers share.
    Idle {
        /// Those that the sender leads.
        leads: GroupBits,
        /// Those in which it follows the recipient.
        follows: GroupBits,
    },
    /// An origin without a replica asks a shard's leader what has become of the values that it has
    /// renewed.
    SummariesWanted {
        /// The shard's group.
        group: GroupId,
        /// Their keys.
        keys: Vec<Bytes>,
    },
    /// The reply to `SummariesWanted`.
    Summaries {
        /// The shard's group.
        group: GroupId,
        /// The leader's state.
        report: Box<ValuesReport>,
    },
    /// What the receiver's next weak writes of a shard follow. A leader sends it to the members
    /// that may store hints, and a coordinator ahead of the weak writes that it forwards.
    Heard {
        /// The shard's group.
        group: GroupId,
        /// The newest commit timestamp of the shard of which the sender has heard.
        at: Timestamp,
        /// No earlier weak write of the sender's clients has a later time.
        clock: Timestamp,
        /// Whether the leader asks for the `GcFloorPromise` of the receiver's hints.
        wants_promise: bool,
    },
    /// For the memory limits of followers.
    Memory(MemoryReport),
    /// The legs of a linearizable read of several shards that one worker leads.
    ReadBundle(ReadBundle),
    /// The reply to `ReadBundle`.
    BundleReply(BundleReply),
    /// The sender's measurements and slow peers. Sent with each announcement.
    Health(HealthReport),
    /// Followers ask their leader for read leases.
    LeasesWanted(LeaseRequests),
    /// The reply to `LeasesWanted`.
    LeasesGranted(LeaseGrants),
    /// A step in the transfer of a large reply.
    Parcel(ParcelId, ParcelStep),
    /// The sender has no room for the reply to a read, or returns a write for that reason. The
    /// coordinator sends the request again in its turn.
    Deferred {
        /// The coordinator's incarnation.
        incarnation: Incarnation,
        /// The request.
        request: Awaited,
        /// About how large its reply is.
        bytes: u64,
    },
    /// Whether the sender's clients lack room for large replies. The receiver defers its requests
    /// meanwhile.
    RepliesFull(bool),
}
