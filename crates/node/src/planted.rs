//! Bugs that other systems have had, planted on purpose. A checker counts only once it has caught
//! one.
//!
//! Each is one `if` at the place where the real bug would be, and a line in the list below. Only
//! the feature `planted` makes them real, and no release binary has it. Without it [`Planted`] is
//! an empty type and [`Planted::is`] always returns false, so the compiler removes the bugs.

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
    /// A replica sends messages and acknowledgements that must be durable first before the log is
    /// synced.
    ReplyBeforeSync,
    /// A snapshot does not contain the dedup table.
    DedupNotInSnapshot,
    /// The state machine applies a client's repeated numbered write again.
    RepeatAppliedAgain,
    /// At its start a replica applies all entries of its log, committed or not. It applies them
    /// once more when they are committed.
    AppliedAtRecovery,
    /// A candidate counts one vote as two.
    VoteCountedTwice,
    /// A replica does not make its vote durable.
    VoteForgotten,
    /// A leader answers a read without proof that it still leads.
    ReadWithoutRound,
    /// A leader judges its lease by a look at the clock from before it took the request from its
    /// socket, and never again.
    LeaseByAnEarlierClock,
    /// A leader uses its lease for seconds, while the voters keep quiet for one election timeout
    /// only.
    LeaseTooLong,
    /// The coordinator takes answers to pipelined reads as they come.
    ReadsOutOfLine,
    /// A leader answers a read before it has applied the index that the round named.
    ReadBeforeApplied,
    /// A replica answers a sequential read at once, however much newer the session's time is.
    SessionNotAwaited,
    /// A leader proposes a write without merging the time of the writer's session first.
    SessionNotMerged,
    /// A replica takes its own clock for its safe time. The log never promised that.
    SafeTimeByClock,
    /// A replica takes a causal write although it lacks some of what the writer's session depends
    /// on.
    CausalWriteDoesNotWait,
    /// An origin sends a watermark that covers unresolved writes.
    FoldIsNoPrefix,
    /// An origin announces regularly up to where it has sent all its writes. Nothing ties that to
    /// the messages before it, which may be lost.
    CoverageOutsideTheStream,
    /// An origin answers a tentative write before that is durable.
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
    /// A node goes by its own wall clock, whatever the clocks of the others show.
    TimeByOwnClock,
    /// A strong write waits until what its session depends on is resolved, but the leader does not
    /// put it behind the time of that.
    FoldAfterProposal,
    /// A removal takes a member away although its origin had not seen the write that added it
    /// again.
    RemovalTakesUnseen,
    /// A replica that has lost its state votes and follows at once, as if it had never promised
    /// anything.
    RebuiltVotesAtOnce,
    /// An origin takes writes of a shard that does not list it.
    TakesUnlisted,
    /// The answer to a tentative write is not as late as the listing of its origin.
    ListingUnseen,
    /// A replica that is rebuilt says that nothing of its origin is unresolved, whatever it has
    /// taken.
    BaseIsNewest,
    /// A gc floor asks the replicas of the moment, and no origin whose data folder is gone.
    FloorOfReplicas,
    /// A node completes the watermark of an origin that is away without asking the shards of which
    /// it has no replica.
    FoldOfOwnShards,
    /// A leader that was removed goes on leading.
    RemovedLeaderStays,
    /// A replica does not hear those that its own configuration does not name.
    StrangersRefused,
    /// Only the leader that began a joint change leaves the joint configuration.
    OnlyBeginnerLeavesJoint,
    /// A leader changes voters whether or not the new ones answer.
    PromotedOnOldWord,
    /// A replica goes as soon as the directory does not name it, without asking its group.
    DestroyedAtOnce,
    /// An old copy of the directory makes a replica again that is gone.
    LateCopyMakesReplica,
    /// What a node holds of a shard is gone with its replica.
    OutboxGoesWithReplica,
    /// A node forgets which numbers it has used, when it drops the replica that knew them.
    NumbersForgotten,
    /// A watermark is earlier than the decisions of a shard whose replica here is gone.
    FoldWithoutTime,
    /// An origin leaves a shard's list although its node still holds something.
    LeavesWithReplica,
    /// A late word ends a newer listing of its origin.
    OldWordUnlists,
    /// A new replica thinks that it lacks nothing that its origins took before.
    CoverageInSnapshot,
    /// A shard forgets the streams of a node that was removed.
    FrontRowDropped,
    /// A start makes the replicas of the founding, also those that were removed since.
    GroupsFromFoundingSet,
    /// A cut for a backup has the first entry that is later.
    CutTooLate,
    /// A replica makes a cut when its own clock has come to the time.
    CutByOwnClock,
    /// A cluster that begins with a backup keeps the marks of the old one's origins.
    RestoredMarksStay,
    /// A group that goes on by force has its last snapshot, without the log behind it.
    RecoveredWithoutLog,
    /// A transaction is committed although a shard has refused to prepare its part.
    CommittedWithoutAll,
    /// The shard that decides tells a participant "aborted" without writing that into its log.
    RefusalNotWritten,
    /// A transaction is prepared or committed after its latest time.
    PreparesTooLate,
    /// The shard that decides forgets a commit before all participants have it.
    ForgottenEarly,
    /// A client whose commit has no answer is told that nothing was applied.
    AbsenceToldAsRefusal,
    /// A commit may be earlier than the time at which a part was prepared.
    TimestampOfFirstPart,
    /// A participant carries its part out at its own time, which may be before the commit.
    TimestampPerShard,
    /// A leader proposes writes, strong and weak ones, while a part waits for its outcome.
    WriteThroughLock,
    /// Transactions that hold each other's shards go on waiting.
    WaitsInAnyOrder,
    /// A leader answers linearizable reads while a part waits for its outcome.
    PreparedKeyRead,
    /// The safe time passes a part that waits for its outcome.
    SafeTimeShowsHalf,
    /// The effects of a script meet a key that has expired since it was prepared.
    LockedKeyExpires,
    /// What is made of a copy does not wait for the tentative writes that its original rests on.
    DotsStayInTheirShard,
    /// Only the client's node compares the versions of what a script has read.
    WatchedByTheFront,
    /// A shard in which a transaction only watches is free again as soon as it has compared.
    WatchedNotLocked,
    /// A command begins while a transaction before it on its connection is under way.
    PipelineOvertakes,
    /// A snapshot lacks prepared parts and commits.
    LocksNotInSnapshot,
    /// A script over several shards trusts its copies.
    LooksOnce,
    /// A new leader is not told who waits for an element.
    LinesDieWithLeader,
    /// An element that a transaction or a script brings wakes nobody.
    WokenByPushesOnly,
    /// A client that waits in two shards pops at both at once.
    TwoPopsAtOnce,
    /// Records count as durable as soon as the first core has them.
    DurableWhenHandedOver,
    /// The first core makes the node's watermark of its own writes alone.
    WatermarkOfOneCore,
    /// A core goes on using numbers below one that a sibling has used.
    NumbersNotLeftOut,
}
