//! Coverage marks on rare and important branches of the protocol. Tests use them to check which
//! branches a batch of runs has taken.
//!
//! A mark only counts that a line was reached. The core never reads the counts, so its behaviour
//! cannot depend on them. Counts are thread-local, because a simulated run is one thread. They
//! exist only with the feature `marks`, which the simulator enables. Otherwise
//! `reached` is empty, so a release binary pays nothing.
//!
//! To add a mark, add a line to the list below and a call in its branch. The simulator's coverage
//! check fails a batch that never reaches a mark in the list. Received peer messages are counted
//! here too. The coverage check itself counts externally visible results
//! (`worker::event::Event`s, replies, verdicts).

#[cfg(feature = "marks")]
use crate::kinds::MessageKind;
use proto::peer::Message;
#[cfg(feature = "marks")]
use std::cell::Cell;

macro_rules! marks {
    ($($name:ident: $text:literal,)*) => {
        /// A branch of the protocol.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mark {
            $(#[doc = $text] $name,)*
        }

        impl Mark {
            /// All of them.
            pub const ALL: &'static [Mark] = &[$(Mark::$name,)*];

            /// Describes the branch.
            pub fn text(self) -> &'static str {
                match self { $(Mark::$name => $text,)* }
            }
        }
    };
}

marks! {
    // consensus
    LeaderForgotten: "a late message with a higher term made a replica forget its leader, and it withheld its vote",
    VoteAskedOfTheNewlyStarted: "a replica that had just started or forgotten its leader ignored a vote request",
    TailReplaced: "uncommitted entries were replaced by another leader's",
    SteadyAppend: "a follower accepted an append without the Raft library",
    SteadyAcknowledgement: "a leader recorded an acknowledgement without the Raft library",
    FollowerCatchesUp: "a lagging follower was sent entries as bulk data",
    ElectionBegun: "an election timeout expired",
    WritesShareEntry: "several writes were applied from one log entry",
    RequestCompletesOnShortPath: "a request completed on the coordinator's short path",
    SetsMerged: "a coordinator sent several SETs as one write",
    RequestLeavesShortPath: "a request for one key left the coordinator's short path",
    WorkSentBack: "a deposed leader returned queued writes",
    DecisionToldByItself: "the commit index was sent in a message of its own",
    ReadRoundRepeated: "a round that should prove leadership was begun again",
    ReadByLease: "a read was proven by the lease",
    LeaseEndedMeanwhile: "a lease ended between a read and its answer, and the read waited for a round",
    ReadAwaitsExpiry: "a linearizable read waited for the log to reach an expiry",
    // membership changes
    VotersChange: "a leader began a joint change of voters",
    JointLeft: "a leader left a joint configuration",
    LeavingLeaderHandsOver: "a leader that was to be removed handed over",
    RemovedLeaderStops: "a leader found itself removed and stopped leading",
    ReplicaGone: "a removed replica was deleted",
    LeftBehindResolved: "operations of a shard whose replica had gone were resolved",
    OriginLeft: "an origin left a shard's list at its own request",
    // batches of cross-shard requests
    BatchPrepared: "a shard stored its sub-batch",
    BatchCommitted: "a batch was committed",
    CommitStoresId: "the commit of a batch stored a request ID",
    CommitHasUsedId: "the commit of a batch was rejected for a request ID",
    SequencerRepeatsReply: "the sequencer returned the stored reply of a request ID",
    BatchCommitTooLate: "the abort of a batch came before its commit",
    BatchAborted: "the sequencer aborted a batch",
    BatchRanAgain: "a batch ran again after its votes",
    BatchPreparedAgain: "a shard was sent a second sub-batch",
    BatchTimeMoved: "a batch got a later time because a key had expired before it was locked",
    BatchLocksShards: "a batch locked whole shards",
    BatchOutcomeWanted: "a shard asked for the outcome of a batch",
    LeftCopyUsed: "a script used a copy that an earlier batch had left",
    CopiesFetched: "the sequencer fetched keys from another node",
    ShardFetched: "the sequencer fetched a whole shard from another node",
    ShippedCallUsed: "a program used the answer to a shipped call",
    PlaceholderUsed: "a program continued past an unknown reply",
    BatchLocksReads: "a batch locked its inputs before it ran again",
    ShardShared: "a worker shared a shard with the sequencer",
    ChunkStaged: "a shard staged a chunk of a large value",
    UploadUsed: "a write got a large value from an upload",
    UploadDiscarded: "a coordinator discarded an upload that no write had used up",
    UploadAbandoned: "a shard dropped an upload whose coordinator was silent",
    ParcelDelivered: "a large reply arrived in chunks",
    ReadDeferred: "a read waited for room for its reply",
    WriteDeferred: "a write was returned for lack of room for its reply",
    LockedKeyExpired: "a key expired while a batch had locked it",
    TrialResultInstalled: "the time between a vote and its outcome would have changed a key",
    WriteAwaitsLock: "a write waited for a locked key",
    StuckLockRejects: "a write was rejected because the outcome of a batch was overdue",
    ShardUnavailable: "the sequencer returned a request for a shard that was unavailable",
    SandboxWidened: "a leader's sandbox needed a view of its whole shard",
    ScriptReturned: "a leader returned a script that needs the sequencer",
    LockedWriteReturned: "a leader returned a write because its key had been locked for long",
    BusyRequestReturned: "a request was returned because it had waited long in a queue",
    FollowerReturned: "a request was returned behind an earlier one of its series",
    ReadTakenBack: "a read was queued again with the write before it",
    ProposalDeferred: "a sub-batch or a tentative write waited beside a leader's queue",
    RequestJoinsBatch: "a request within one shard went through the sequencer to keep its pipeline's order",
    RequestIdJoinsBatch: "such a request had a request ID",
    RepeatedIdLeavesBatch: "a batch returned a write whose request ID its shard may have seen",
    BundledReadCompletes: "a read of several shards completed with one bundle for each leader",
    ReadUnbundled: "a bundled read got a full record",
    BundleLegWaits: "a leg of a bundle could not be served at once",
    ReadLooksAgain: "a read of several shards was repeated",
    ReadThroughSequencer: "a read of several shards went through the sequencer",
    // direct reads, and watermarks
    ReadAnsweredDirectly: "a read was served on the fast path",
    ReadAnsweredInBurst: "a read was served in a burst",
    ReadAnsweredByHolder: "a follower served a linearizable read under its lease",
    HolderDeclinesNamedKey: "a holder declined a read of a key that an unapplied entry names",
    HolderDeclinesExpiry: "a holder declined a read of a key that may have expired",
    HolderDeclinesLeg: "a holder passed a leg of a read of several shards to the leader",
    AcknowledgementHeldBack: "an acknowledgement waited for a holder",
    CommitOutwaitsLease: "a commit waited until a read lease had ended",
    ChangeAwaitsHolders: "a transfer or a change of voters waited for read leases to end",
    BurstWaitsForReplicas: "a burst of sequential reads waited in its input buffer",
    ForwardedReadAnsweredDirectly: "a leader served a forwarded read on the fast path",
    SiblingReadSentBack: "another worker declined a read",
    HeldReadRepeated: "a read was repeated, because it may have overtaken one of another shard",
    CausalWriteFollowsNumber: "a causal write depended on one of its connection that was still in flight",
    WatermarkCompleted: "a node completed the watermark of another origin",
    // forwarded writes
    WriteAtFollower: "a write was forwarded to a replica that did not lead",
    WriteAtNewLeader: "a write was forwarded to a leader that did not serve yet",
    WriteAnsweredFromTable: "a duplicate forward got its reply from the dedup table",
    WriteOfEarlierStart: "a forward came from an earlier incarnation of its coordinator",
    WriteAfterGap: "a forward came before its predecessor",
    ExpirySpread: "an entry was applied while keys that fell due before it were still being removed",
    KeyEvicted: "a key was evicted",
    VictimSpared: "a key was not evicted because it had changed or was locked",
    WriteRefusedForMemory: "a write was proposed as an out-of-memory rejection",
    WritePastDeadline: "a write was proposed as a no-op because its deadline had passed",
    SessionAheadOfClock: "a forward's session was further ahead than this node's clock may follow",
    StepTold: "a forward time step was recorded in a log",
    WriteChannelProbed: "a write channel was probed after a timeout",
    WriteTakenBack: "an undelivered write was withdrawn",
    EntryRepeated: "an entry repeated a write that was applied",
    EntryAfterGap: "an entry was applied before its predecessor, and did nothing",
    EntryOfEarlierStart: "an entry came from an earlier incarnation of its coordinator",
    ClientNumberKnown: "a repeated request ID got its reply from the dedup table",
    ReplyDroppedForQuota: "the reply of a request ID was dropped for the shard's quota",
    ClientReplacedByHashes: "a client's request IDs were replaced by their hashes",
    // requests
    ReadAnsweredEarly: "an answer to a linearizable read waited for the one before it",
    ReadPlacedBetweenWrites: "a linearizable read that waited for a write became an entry of the log, because the next write had come",
    ReadOlderThanTheOneBefore: "a linearizable read was asked for again, because the one before it had shown a newer state",
    LadderStepsDown: "a request moved to the next step of its ladder",
    LadderIsHeld: "a request could not step down, because a leg of it had been delivered",
    SessionAwaitsDecision: "a request waited for its session's dependencies to be resolved",
    SessionTooWide: "an answer waited because its session would have had too many dots",
    // sequential reads
    ReadAtFollower: "a linearizable read was sent to a replica that did not serve",
    SequentialReadAwaitsExpiry: "a sequential read waited for an expiry",
    EmptyEntryAtRest: "an idle shard caught up with the newest time",
    TimeGrantedInPart: "a reader wanted a time further ahead than a leader may grant",
    // causal and eventual operations
    WeakAwaitsTime: "a weak request waited for the safe time",
    WritesWithheld: "causal requests were tried without the writes whose dependencies are missing",
    WeakAwaitsOperations: "a weak request waited for operations that others hold",
    UnlistedLacksNothing: "a session depended on an origin that the shard does not list, and lacked nothing",
    WeakOriginNotListed: "an origin took no write, because the shard does not list it",
    ReleasePassedUnsyncedWrite: "a busy worker had an unsynced write below a number that was released",
    WeakAwaitsClocks: "a weak write with a TTL waited for the other nodes' clock readings",
    WeakAwaitsExpiry: "a causal read waited for an expiry",
    WeakWriteAskedAgain: "a rejected weak write was retried",
    WeakWriteFoundBehind: "a replica could not be as new as a weak write's session",
    ReplyAwaitsReplicas: "a reply waited for acknowledgements from other replicas",
    AcknowledgementsAskedForAgain: "lost replica acknowledgements were requested again",
    HeldAfterGap: "operations came before their predecessors",
    HeldDoesNotFollow: "an operation in the middle of others lacked its predecessor",
    StreamResent: "tentative writes were resent after a reported gap",
    PassedOnForAnother: "a replica forwarded another origin's unresolved writes",
    SubmittedOutOfOrder: "a leader was handed an operation whose time had not come",
    LostPredecessor: "a recovered shard skipped a lost tentative write",
    WriteBecomesHint: "a write was kept as a hint",
    HintPassedOn: "a replica passed hints on to the leader",
    JournalWrittenAgain: "entries that pinned the WAL were rewritten to the journal",
    PromiseRepeated: "a floor was promised again as it was",
    FloorProposed: "a floor was proposed",
    // arbitration
    KeyHistoryDropped: "the floor let a key's mark be forgotten",
    HintBelowForgottenDeletion: "a hint lost to a deletion that was forgotten",
    StrongTimeUnsure: "a hint lost to a write whose level was no longer known",
    ElementsLostInPart: "a write of several fields lost some of them",
    ElementsLost: "a write of fields lost all of them",
    AddWins: "a removal kept an element that it had not seen",
    TransactionLosesElements: "a weak transaction lost some elements, and kept the others",
    TransactionSkipped: "a weak transaction was skipped, because it would have been torn",
    LateExpiryLoses: "a weak expiry lost to a write after its deadline",
    HistoryCompacted: "a history over the quota is replaced by hashes",
    FilterSupersedes: "a write loses because its key is in its origin's filter",
    IdFilterSupersedes: "a write loses because its request ID is in its origin's filter",
    WriteExpired: "a tentative write is resolved after its value has expired",
    ExpiryMissed: "a write loses because it would make an expired key permanent",
    ValueRestored: "a write restores an expired value from a copy",
    CopyNotUsable: "a write goes ahead without the copy that it asked for",
    EntryLacksCopy: "the log refuses a write whose entry lacks a copy",
    ValueKept: "a custodian keeps a value that unresolved writes continue",
    StrongAwaitsWeak: "a strong request waits for a weak write of its node",
    StrongPassesWeak: "a strong request stops waiting for a weak write of its node",
    SessionForgetsDots: "a session without causal requests stops waiting for its dots",
    WeakFollowsOtherOrigin: "a weak write follows an earlier one of its node at another origin",
    ValueNotRestored: "an origin records a renewed value that the log has not restored",
    ExpiredValueRecorded: "the log records an expired value with changes that its renewal lacks",
    OriginOfCopySilent: "a leader proposes writes without their copies, because their origin is silent",
    OverlayExtended: "a request uses the cached overlay of its key",
    LifetimeMoved: "a new expiry moves the lifetime of an unresolved write",
    NumberedBefore: "a resolved operation repeated a request ID",
    LegacyWrite: "a write met the rules of an earlier protocol",
    // snapshots
    OfferOutdated: "a snapshot was offered to a replica that needed none",
    NothingLacking: "a replica already had every slot of an offered snapshot",
    SlotsLeftBehindUsed: "slots that a broken transfer had left behind were used",
    ReplicaReloaded: "a replica freed its data to load a snapshot in its place",
    TransferAbandoned: "a receiver gave a transfer up",
    TransferSilent: "a sender gave a transfer up after silence",
    ReceivedNotNeeded: "a received snapshot was not needed any more",
    SnapshotReadAtStart: "a start read a snapshot",
    AppendRestored: "a follower put its own values back into an append",
    AppendNotRestored: "a follower no longer had a value that an append left out",
    GroupFellAsleep: "an idle replica fell asleep",
    SleeperAbandoned: "a follower woke because its leader's offers had stopped",
    DeltaWritten: "a snapshot left out the slots of its base",
    DeltaMerged: "a full snapshot replaced a delta and its base",
    DeltaReadAtStart: "a start read a delta and its base",
    DeferredEntriesReplayed: "a start read entries a second time",
    PartialFoundAtStart: "startup found a partial snapshot from an interrupted transfer",
    CopyOfMetadataTaken: "a node without a metadata replica fetched the cluster metadata",
    // stable reads
    CutPublished: "a node published a new cut",
    CutRecovered: "a node started with the cut of its earlier process",
    StableReadsRestarted: "a node dropped its cut, and started again",
    ReadFromEarlierVersion: "a request was served from an earlier version of its key",
    WriteHiddenByCut: "the cut hid a tentative write",
    RequestAwaitsCut: "a request waited for the cut",
    SnapshotAwaitsCut: "a snapshot waited for the cut",
    RequestCannotCatchUp: "a replica without a quorum returned a request at once",
}

// Arrays of cells, because marks are also on the paths whose instructions the tests count.
#[cfg(feature = "marks")]
thread_local! {
    static REACHED: [Cell<u64>; Mark::ALL.len()] = const { [const { Cell::new(0) }; _] };
    static HEARD: [Cell<u64>; MessageKind::ALL.len()] = const { [const { Cell::new(0) }; _] };
}

/// Counts that this branch was taken.
#[inline(always)]
pub fn reached(mark: Mark) {
    #[cfg(feature = "marks")]
    REACHED.with(|counts| count(&counts[mark as usize]));
    #[cfg(not(feature = "marks"))]
    let _ = mark;
}

/// Counts a message received from a peer.
#[inline(always)]
pub fn heard(message: &Message) {
    #[cfg(feature = "marks")]
    HEARD.with(|counts| count(&counts[MessageKind::of(message) as usize]));
    #[cfg(not(feature = "marks"))]
    let _ = message;
}

#[cfg(feature = "marks")]
#[inline(always)]
fn count(counter: &Cell<u64>) {
    counter.set(counter.get().wrapping_add(1));
}

/// Returns how often this thread has taken each branch and read each kind of message since the last
/// call. The order is that of [`Mark::ALL`] and [`MessageKind::ALL`].
#[cfg(feature = "marks")]
pub fn take() -> (Vec<u64>, Vec<u64>) {
    let taken = |counts: &[Cell<u64>]| counts.iter().map(Cell::take).collect();
    (REACHED.with(|counts| taken(counts)), HEARD.with(|counts| taken(counts)))
}
