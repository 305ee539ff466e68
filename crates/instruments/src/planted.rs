//! Planted bugs: faults that other systems have had, injected on purpose. A checker is trusted only
//! once it has caught one.
//!
//! Each is one `if` where the real bug would be, and a line in the list below. They are active only
//! with the feature `planted`, which no release binary has. Without it [`Planted`] is an empty type
//! and [`Planted::is`] always returns false, so the compiler removes the bugs.

macro_rules! planted {
    ($($(#[$attribute:meta])* $name:ident,)*) => {
        /// The bug that is planted.
        #[cfg(feature = "planted")]
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub enum Planted {
            /// None.
            #[default]
            Nothing,
            $($(#[$attribute])* $name,)*
        }

        #[cfg(feature = "planted")]
        impl Planted {
            /// Every bug that can be planted.
            pub const ALL: &'static [Planted] = &[$(Planted::$name,)*];

            /// Whether this bug is planted.
            #[inline(always)]
            pub fn is(self, bug: Planted) -> bool {
                self == bug
            }
        }

        /// No bug is planted, and none can be.
        #[cfg(not(feature = "planted"))]
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Planted;

        #[cfg(not(feature = "planted"))]
        #[allow(non_upper_case_globals)] // named as the variants are
        impl Planted {
            /// None.
            pub const Nothing: Planted = Planted;
            $($(#[$attribute])* pub const $name: Planted = Planted;)*

            /// Whether this bug is planted: never.
            #[inline(always)]
            pub const fn is(self, _bug: Planted) -> bool {
                false
            }
        }
    };
}

planted! {
    /// A replica sends messages and acknowledgements before the WAL fsync that they depend on.
    ReplyBeforeSync,
    /// A snapshot does not contain the dedup table.
    DedupNotInSnapshot,
    /// The state machine applies a retried idempotent write again.
    RepeatAppliedAgain,
    /// A tentative write whose request ID a different write has used counts as its retry.
    ReusedIdTakenForRetry,
    /// At its start a replica applies all entries of its log, committed or not. It applies them
    /// once more when they are committed.
    AppliedAtRecovery,
    /// A candidate counts one vote as two.
    VoteCountedTwice,
    /// A replica does not make its vote durable.
    VoteForgotten,
    /// A leader serves a read without proof that it is still the leader.
    ReadWithoutRound,
    /// A leader checks its lease against a clock reading taken before it received the request, and
    /// never rechecks it.
    LeaseByAnEarlierClock,
    /// A direct read ignores the lock of a cross-shard transaction on its key.
    DirectReadIgnoresLock,
    /// A direct read ignores the requests that its connection has in flight at the shard.
    DirectReadPassesWrite,
    /// A leader uses its lease for seconds, although voters withhold their votes for only one
    /// election timeout.
    LeaseTooLong,
    /// A follower asks for a read lease although its last entry is of an earlier term.
    ReceiptOfAnyTerm,
    /// A leader grants a read lease to a follower that has only the committed entries.
    GrantByCommitIndex,
    /// A leader grants a read lease to a follower that lacks entries whose acknowledgements wait.
    GrantByPassedAcknowledgements,
    /// A read lease has its full span, even if the leader's own lease ends sooner.
    GrantOutlastsLeaderLease,
    /// A leader counts a read lease from a clock reading taken before it received the request.
    GrantByAnEarlierClock,
    /// A holder counts its lease from the arrival of the grant.
    LeaseCountsFromArrival,
    /// A holder's lease does not allow for the drift of clocks.
    NoDriftMargin,
    /// A holder accepts a grant that was meant for its previous incarnation.
    GrantSurvivesRestart,
    /// A leader forgets the leases of a node when its link to that node breaks.
    LeaseEndsWithLink,
    /// A leader commits entries that a holder lacks.
    CommitIgnoresHolders,
    /// A leader counts the receipts of a holder's previous incarnation.
    ReceiptSurvivesRestart,
    /// A leader transfers its leadership while followers hold leases.
    TransferIgnoresHolders,
    /// A leader that has stepped down votes while followers hold its leases.
    FormerLeaderVotes,
    /// A holder checks its lease against a clock reading taken before it received the read.
    HolderByAnEarlierClock,
    /// A holder looks for a key only in the entries that it knows to be committed.
    HolderIgnoresUncommitted,
    /// A holder ignores the keys that an unapplied sub-batch will lock.
    PrepareNamesNoKeys,
    /// A holder keeps its table of named keys when the term changes.
    ScanSurvivesTerm,
    /// A holder ignores the time of its unapplied entries when it checks for an expiry.
    ExpiryIgnoresEntries,
    /// A holder ignores the leader's clock when it checks for an expiry.
    ExpiryIgnoresLeader,
    /// The coordinator accepts replies to pipelined reads in arrival order.
    ReadsOutOfOrder,
    /// A leader serves a read before it has applied the read index.
    ReadBeforeApplied,
    /// A replica serves a sequential read immediately, however much newer the session's time is.
    SessionNotAwaited,
    /// A leader proposes a write without merging the time of the writer's session first.
    SessionNotMerged,
    /// A replica uses its own clock as its safe time, which the log does not guarantee.
    SafeTimeByClock,
    /// A replica accepts a causal write although it lacks some of the session's dependencies.
    CausalWriteDoesNotWait,
    /// An origin sends a watermark that covers unresolved writes.
    WatermarkCoversUnresolved,
    /// An origin announces regularly up to where it has sent all its writes. Nothing ties that to
    /// the messages before it, which may be lost.
    CoverageOutsideTheStream,
    /// An origin acknowledges a tentative write before it is durable.
    OutboxAnsweredBeforeSync,
    /// After a restart the clock does not begin above the node's tentative journal.
    ClockBackOnRestart,
    /// A tentative overwrite removes the time of the key's newest strong write.
    StrongTimeForgotten,
    /// The state machine resolves a tentative write although the one before it, of the same origin,
    /// is unresolved.
    PredecessorNotChecked,
    /// The state machine forgets deletions as soon as it has applied them.
    TombstonesDropped,
    /// Applying the entry of a tentative write panics.
    EntryPanics,
    /// The base of an archive is the state of a backup, which lacks the staged values of a
    /// sub-batch.
    BaseWithoutStaged,
    /// A replay ends at its time, without the outcome of the sub-batch that waits then.
    ReplayDropsPart,
    /// The state machine applies an assignment whose `seen` is below the gc floor.
    FloorNotEnforced,
    /// The overlay follows other rules than the log: strong writes do not win there.
    OverlayByOtherRules,
    /// A key does not keep the dots of the tentative writes that made it.
    KeyForgetsDots,
    /// A strong write drops its session's dots instead of waiting until they are resolved.
    OtherShardsDotsForgotten,
    /// A reader's session does not join the dots of the tentative writes that it was shown.
    ReadDoesNotJoinDots,
    /// A read of an absent key has version 0, not that of the slot's newest deletion.
    AbsentIsVersionZero,
    /// A replica removes expired keys by its own clock.
    ExpiryByReplicaClock,
    /// A node uses its own wall clock, regardless of the other nodes' clocks.
    TimeByOwnClock,
    /// A strong write waits until its session's dependencies are resolved, but the leader does not
    /// order it after their time.
    FoldAfterProposal,
    /// A removal deletes a member although its origin had not seen the write that added it again.
    RemovalTakesUnseen,
    /// A replica that has lost its state votes and acknowledges entries immediately, ignoring its
    /// earlier promises.
    RebuiltVotesAtOnce,
    /// An origin accepts writes for a shard that does not list it.
    TakesUnlisted,
    /// The reply to a tentative write carries a time earlier than the listing of its origin.
    ListingUnseen,
    /// A replica that is being rebuilt reports no unresolved writes for its origin, regardless of
    /// what it has accepted.
    BaseIsNewest,
    /// The gc floor considers only current replicas, and no origin whose data directory is gone.
    FloorOfReplicas,
    /// A node completes the watermark of an origin that is away without asking the shards of which
    /// it has no replica.
    FoldOfOwnShards,
    /// A removed leader keeps leading.
    RemovedLeaderStays,
    /// A replica ignores messages from replicas outside its own configuration.
    UnknownPeersIgnored,
    /// Only the leader that began a joint change leaves the joint configuration.
    OnlyBeginnerLeavesJoint,
    /// A leader changes voters whether or not the new ones respond.
    PromotedWithoutCatchUp,
    /// A replica is deleted as soon as the cluster metadata omits it, without asking its group.
    DestroyedAtOnce,
    /// Stale cluster metadata recreates a deleted replica.
    LateCopyMakesReplica,
    /// A node drops a shard's tentative writes together with its replica.
    OutboxGoesWithReplica,
    /// A node forgets which numbers it has used, when it drops the replica that knew them.
    NumbersForgotten,
    /// A watermark is earlier than the resolutions in a shard whose local replica was deleted.
    FoldWithoutTime,
    /// An origin leaves a shard's list although its node still holds unresolved writes.
    LeavesWithReplica,
    /// A delayed leave message ends a newer listing of its origin.
    StaleLeaveUnlists,
    /// A new replica assumes that it has all earlier writes of its origins.
    CoverageInSnapshot,
    /// A shard forgets the write channels of a removed node.
    DedupRowDropped,
    /// Startup creates the replicas of the bootstrap set, including those that were removed since.
    GroupsFromBootstrapSet,
    /// A point-in-time snapshot includes the first entry after its time.
    CaptureTooLate,
    /// A replica takes a point-in-time snapshot when its own clock reaches the time.
    CaptureByOwnClock,
    /// A cluster restored from a backup keeps the marks of the old cluster's origins.
    RestoredDotsStay,
    /// A force-recovered group uses its last snapshot without the log entries after it.
    RecoveredWithoutLog,
    /// A transaction is committed although a shard has failed to prepare its part.
    CommittedWithoutAll,
    /// The deciding shard reports "aborted" to a participant without logging that.
    AbortNotLogged,
    /// A transaction is prepared or committed after its latest time.
    PreparesTooLate,
    /// The shard that decides forgets a commit before all participants have it.
    ForgottenEarly,
    /// A commit may be earlier than the time at which a sub-batch was prepared.
    TimestampOfFirstPart,
    /// A participant applies its sub-batch at its own time, which may be before the commit.
    TimestampPerShard,
    /// A leader proposes writes, strong and weak ones, while a sub-batch waits for its outcome.
    WriteThroughLock,
    /// A leader serves linearizable reads while a sub-batch waits for its outcome.
    PreparedKeyRead,
    /// The safe time passes a sub-batch that waits for its outcome.
    SafeTimeShowsHalf,
    /// The effects of a script meet a key that has expired since it was prepared.
    LockedKeyExpires,
    /// A write derived from a key in another shard does not wait for the tentative writes that the
    /// key depends on.
    DotsStayInTheirShard,
    /// A shard in which a transaction only watches is free again as soon as it has compared.
    WatchedNotLocked,
    /// A command starts while an earlier transaction on its connection is in flight.
    PipelineOvertakes,
    /// A write starts while an earlier request of its connection is in flight at another shard.
    PassesOtherShard,
    /// A linearizable read that shows a new version does not have the reads behind it repeated.
    NewsIgnored,
    /// A held read is accepted although an earlier one has shown a later time.
    HeldReadNeverTooOld,
    /// A held read is accepted although an earlier one has shown a tentative write.
    GainedDotIgnored,
    /// A direct read is answered while earlier requests are in flight at other shards.
    DirectReadPassesRead,
    /// A shard does not check the request IDs of a sub-batch.
    BatchedIdUnchecked,
    /// A shard does not store them.
    BatchedIdNotStored,
    /// The commit of a batch does not store the request IDs of cross-shard writes.
    CommittedIdNotStored,
    /// A batch has a write with a request ID, and a later write of its key.
    BatchedWritesShareVersion,
    /// A causal write does not depend on the one that is in flight before it at another shard.
    NumberedDotForgotten,
    /// A snapshot lacks prepared sub-batches and commits.
    LocksNotInSnapshot,
    /// The entry that commits a batch does not record the replies in the dedup table.
    AnswersNotKept,
    /// The home shard applies its own sub-batch by a later entry than the commit.
    HomePartAfterCommit,
    /// The sequencer commits although a script has used a stale copy.
    StaleCopyCounts,
    /// A watched key may be written by an earlier request of the same batch.
    WatchMissesItsBatch,
    /// The vote for an earlier attempt counts for a repeated sub-batch.
    OldVoteCounts,
    /// A sequencer that loses its leadership aborts a batch whose commit it has proposed.
    AbortsAfterProposing,
    /// The sequencer keeps a script's copy of a key that a later command of the batch has written.
    OverwrittenCopyKept,
    /// The outcome of any batch releases the leader's locks.
    AnyOutcomeUnlocks,
    /// A new leader does not take over the locks of the sub-batch that waits.
    NewLeaderForgetsLocks,
    /// A repeated sub-batch waits behind the writes that its own locks block.
    RepeatWaitsInQueue,
    /// The first sub-batch passes the writes that wait.
    PrepareJumpsQueue,
    /// A read that waits for a lock is not served before the next batch takes the lock again.
    ReadStarves,
    /// A read below linearizable shows a locked key together with a later version of another key.
    LaterVersionBesideLock,
    /// A write of a locked key blocks the queue for as long as the outcome is missing.
    StuckLockStopsQueue,
    /// A leader executes the requests behind one that it has returned.
    SeriesStaysOpen,
    /// A new leader executes the requests behind one that its predecessor has returned.
    NewLeaderForgetsReturns,
    /// A read completes although the write before it is returned.
    ReadPassesReturnedWrite,
    /// The votes do not check the version on which shipped calls have run.
    ShippedVersionUnchecked,
    /// The answer to a shipped call counts although the earlier calls differ.
    AnswerOfOtherCalls,
    /// The sequencer finds a lost shard only by a batch's timeout.
    LostShardAwaited,
    /// Each shard runs its sub-batch at its own time.
    TimePerShard,
    /// A read of several shards accepts the first reply of each.
    MgetLooksOnce,
    /// The part of a transaction without a sequencer locks no key.
    OldPartLocksNothing,
    /// Blocked clients are not registered with a new leader.
    WaitersLostOnFailover,
    /// An element added by a transaction or a script wakes no blocked client.
    WokenByPushesOnly,
    /// A client that waits in two shards pops at both at once.
    TwoPopsAtOnce,
    /// Records count as durable as soon as the first worker receives them.
    DurableWhenHandedOver,
    /// The first worker computes the node's watermark from its own writes only.
    WatermarkOfOneCore,
    /// A worker keeps using numbers below one that a sibling has used.
    NumbersNotLeftOut,
    /// An idle worker numbers a write without asking the first worker.
    IdleWorkerNumbersWrites,
    /// A write times out while its worker waits for numbers from the first worker.
    WriteExpiresWithoutNumbers,
    /// The node's watermark leaves out a worker that runs a slow command.
    WatermarkPassesBusyWorker,
    /// A watch reports a change before the safe times of all its shards have reached it.
    WatchSkipsSlowShard,
    /// The changes of a batch carry the time of each shard's entry instead of the commit time.
    ChangeAtEntryTime,
    /// A watch reports the expiry of a locked key before the batch that saw the key unexpired.
    ExpiryPrecedesBatch,
    /// A new watch is ready before the safe times of all its shards have reached its start.
    WatchReadyEarly,
    /// A watcher omits the changes that were made while it listed the keys.
    ListingWithoutReplay,
    /// A weak request evaluates expiry at the replica's safe time, which can stand still.
    WeakReadBySafeTime,
    /// A new expiry does not move the lifetimes of the unresolved writes before it.
    LifetimeNotMoved,
    /// A write whose value has expired is applied to a later value of its key.
    ClosedWindowCounts,
    /// The log ignores the copy of an expired value.
    CopyNotRestored,
    /// A copy is restored although the key has had a strong write that it lacks.
    CopyOverStrongWrite,
    /// A change of the expiry supersedes older writes of the key's fields.
    ExpirySupersedesFields,
    /// A write that missed its value's expiry creates a permanent key.
    MissedExpiryIgnored,
    /// A shard's histories and filters grow beyond its quota.
    QuotaNotEnforced,
    /// The rules ignore the filters of compacted histories.
    FilterNotRead,
    /// A request ID that leaves the dedup table enters no origin's filter.
    IdForgotten,
    /// A write that does not take effect gets no record for the conflict file.
    LossNotRecorded,
    /// Unresolved writes do not count toward the memory limit.
    HeldWritesNotCounted,
    /// The writes of a weak transaction win or lose one by one.
    TransactionInParts,
    /// A stable read uses a time before the oldest saved versions of its shard.
    ReadBelowBase,
    /// The earlier versions of a batch carry the time of each shard's entry instead of the commit
    /// time.
    VersionDatedAtOutcome,
    /// The cut passes a write whose dots are not stable.
    CutPassesDots,
    /// The cut passes the lock of a batch that waits for its outcome.
    CutPassesLock,
    /// A restart forgets the cut.
    CutNotDurable,
    /// A snapshot replaces the log before the cut has reached it.
    SnapshotBeforeCut,
    /// A session joins a version that is later than the time of its read.
    VersionNotCapped,
    /// A stable read omits the writes that were resolved after its time.
    ResolvedWritesOmitted,
    /// A stable read shows a write whose session was ahead of it.
    LaterWriteShown,
    /// A stable read shows a write whose dots are not stable.
    UnstableWriteShown,
    /// A stable read hides a write on which its session depends.
    SessionDotsHidden,
    /// Dots become a time that the cut has not reached.
    FoldAheadOfCut,
    /// A causal write claims to have seen the newest state instead of the cut.
    SeenAheadOfCut,
    /// An origin promises a gc floor that its cut has not reached.
    PromiseAheadOfCut,
    /// The log replaces dots by a time above its gc floor.
    WatermarkAboveFloor,
    /// A sequential read at the cut ignores the unresolved writes of its session.
    SequentialSkipsWrites,
    /// A sleeping puller is not woken when one of its keys is locked.
    SharedPullIgnoresLocks,
    /// An origin sends no spare copy with a write whose value has expired in the log.
    NoSpareCopy,
    /// A second attempt of a request moves lifetimes, and stops later renewals.
    RetryMovesLifetime,
    /// An origin without a replica drops its renewed values without asking what became of them.
    LeftValuesNotChecked,
    /// The time of a kept value stops advancing once any history of its shard is compacted.
    CompactionFreezesValues,
    /// Only the coordinator of a weak write waits for a slow command, and not its replica.
    ReplicaKeepsDeadline,
    /// A slow command does not extend the ladder step of a request that waits for its session.
    WaitingStepNotExtended,
    /// An oversized command does not abort its transaction.
    OversizedCommandSkipped,
    /// A weak write does not follow the commits of which its node knows only from replies.
    RepliesNotHeard,
    /// A prompt write follows only what its node has heard of.
    PromptWriteLoses,
    /// A write counts as prompt however late the log resolves it.
    LateWriteIsPrompt,
    /// For arbitration, a sub-batch counts at the entry of its outcome.
    BatchCountsAtOutcome,
    /// A hint follows no commit.
    HintHearsNothing,
    /// A strong request does not wait for its node's weak writes of its keys.
    StrongOvertakesWeak,
    /// A strong write of an element counts for all elements of a key that has no history.
    ElementMarksKey,
/// A strong pop or range removal counts for all members.
PopWritesAllMembers,
/// A strong write of the expiry counts for the value too.
ExpiryWritesValue,
/// A write inherits the lifetime of a value whose deletion it follows.
DeletedLifetimeInherited,
/// A weak expiry that arrives late removes what was written strongly after its deadline.
LateExpiryApplies,
    /// A weak change of the expiry supersedes an older SET or DEL.
    RenewalSupersedesValue,
    /// A session that has made no causal request waits for its dots until the deadline.
    StrongSessionWaits,
    /// A pending watermark spans a whole backlog, and is completed only for an absent origin.
    WatermarkOfWholeBacklog,
}
