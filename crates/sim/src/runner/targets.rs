//! The planted bugs that random worlds must catch from any start, which shows that the worlds and
//! the checkers can find real bugs. Stories or scenarios catch the others.
//!
//! Give a bug at least twenty times the mean number of seeds that it needs. A search then
//! fails by chance less than once in a thousand, even if a change halves the rate of catches. If a
//! bug needs many seeds, make its conditions more frequent in its kind of world.

use crate::params::aims::Aim;
use instruments::Planted;

/// Each bug, with its kind of world and its budget of seeds.
const TARGETS: &[(Planted, Aim, u64)] = &[
    (Planted::OversizedCommandSkipped, Aim::Healthy, 500),
    (Planted::ReplicaKeepsDeadline, Aim::SlowCommands, 500),
    (Planted::WaitingStepNotExtended, Aim::SlowCommands, 500),
    (Planted::RepliesNotHeard, Aim::Mixing, 500),
    (Planted::PromptWriteLoses, Aim::Mixing, 500),
    (Planted::BatchCountsAtOutcome, Aim::Mixing, 200),
    (Planted::StrongOvertakesWeak, Aim::Mixing, 200),
    (Planted::LateWriteIsPrompt, Aim::Rivals, 500),
    (Planted::HintHearsNothing, Aim::Rivals, 500),
    (Planted::ElementMarksKey, Aim::Rivals, 200),
    (Planted::RenewalSupersedesValue, Aim::Rivals, 500),
    (Planted::PopWritesAllMembers, Aim::Parts, 500),
    (Planted::ExpiryWritesValue, Aim::Parts, 500),
    (Planted::TransactionInParts, Aim::Parts, 500),
    (Planted::DeletedLifetimeInherited, Aim::Parts, 500),
    (Planted::LateExpiryApplies, Aim::Parts, 1_000),
    (Planted::StrongSessionWaits, Aim::Stranded, 500),
    (Planted::ReadBeforeApplied, Aim::Lagging, 200),
    (Planted::SessionNotAwaited, Aim::Lagging, 200),
    (Planted::SafeTimeByClock, Aim::Lagging, 200),
    (Planted::ReadsOutOfOrder, Aim::Pipelines, 200),
    (Planted::ReplyBeforeSync, Aim::Crashes, 200),
    (Planted::DedupNotInSnapshot, Aim::Snapshots, 200),
    (Planted::RepeatAppliedAgain, Aim::Crashes, 200),
    (Planted::AppliedAtRecovery, Aim::Crashes, 200),
    (Planted::RebuiltVotesAtOnce, Aim::Disks, 200),
    (Planted::VoteCountedTwice, Aim::Elections, 500),
    (Planted::VoteForgotten, Aim::Elections, 500),
    (Planted::ReadWithoutRound, Aim::StaleLeaders, 500),
    (Planted::LeaseByAnEarlierClock, Aim::Leases, 500),
    (Planted::DirectReadIgnoresLock, Aim::Sequencers, 200),
    (Planted::DirectReadPassesWrite, Aim::Pipelines, 200),
    (Planted::LeaseTooLong, Aim::Leases, 200),
    (Planted::GrantByCommitIndex, Aim::Holders, 500),
    (Planted::GrantByPassedAcknowledgements, Aim::Holders, 500),
    (Planted::GrantByAnEarlierClock, Aim::Holders, 1_000),
    (Planted::LeaseCountsFromArrival, Aim::Holders, 500),
    (Planted::NoDriftMargin, Aim::Holders, 500),
    (Planted::GrantSurvivesRestart, Aim::Holders, 1_000),
    (Planted::LeaseEndsWithLink, Aim::Holders, 500),
    (Planted::CommitIgnoresHolders, Aim::Holders, 500),
    (Planted::ReceiptSurvivesRestart, Aim::Holders, 500),
    (Planted::HolderByAnEarlierClock, Aim::Holders, 2_000),
    (Planted::HolderIgnoresUncommitted, Aim::Holders, 500),
    (Planted::ExpiryIgnoresEntries, Aim::Holders, 2_000),
    (Planted::ExpiryIgnoresLeader, Aim::Holders, 500),
    (Planted::ReceiptOfAnyTerm, Aim::Successions, 3_000),
    (Planted::GrantOutlastsLeaderLease, Aim::Successions, 4_000),
    (Planted::TransferIgnoresHolders, Aim::Successions, 3_000),
    (Planted::FormerLeaderVotes, Aim::Successions, 4_000),
    (Planted::ScanSurvivesTerm, Aim::Successions, 4_000),
    (Planted::PrepareNamesNoKeys, Aim::Leased, 1_000),
    (Planted::SessionNotMerged, Aim::SkewedSessions, 200),
    (Planted::FoldAfterProposal, Aim::SkewedSessions, 500),
    (Planted::TimeByOwnClock, Aim::WrongClocks, 200),
    (Planted::ExpiryByReplicaClock, Aim::Weak, 200),
    (Planted::StrongTimeForgotten, Aim::Conflicts, 500),
    (Planted::TombstonesDropped, Aim::Conflicts, 200),
    (Planted::OverlayByOtherRules, Aim::Conflicts, 200),
    (Planted::RemovalTakesUnseen, Aim::Collections, 500),
    (Planted::AbsentIsVersionZero, Aim::Sessions, 200),
    (Planted::KeyForgetsDots, Aim::Sessions, 200),
    (Planted::CausalWriteDoesNotWait, Aim::Causal, 500),
    (Planted::WatermarkCoversUnresolved, Aim::Sessions, 200),
    (Planted::OtherShardsDotsForgotten, Aim::Sessions, 200),
    (Planted::ReadDoesNotJoinDots, Aim::Sessions, 200),
    (Planted::CoverageOutsideTheStream, Aim::Sessions, 200),
    (Planted::OutboxAnsweredBeforeSync, Aim::Origins, 200),
    (Planted::ClockBackOnRestart, Aim::Origins, 1_000),
    (Planted::DurableWhenHandedOver, Aim::Cores, 500),
    (Planted::WatermarkOfWholeBacklog, Aim::Backlogs, 200),
    (Planted::WatermarkOfOneCore, Aim::Cores, 200),
    (Planted::NumbersNotLeftOut, Aim::Cores, 200),
    (Planted::WatermarkPassesBusyWorker, Aim::BusyWorkers, 200),
    (Planted::LossNotRecorded, Aim::Offline, 500),
    (Planted::NoSpareCopy, Aim::Returns, 500),
    (Planted::RetryMovesLifetime, Aim::Returns, 500),
    (Planted::LeftValuesNotChecked, Aim::Outages, 500),
    (Planted::CompactionFreezesValues, Aim::LateWrites, 500),
    (Planted::StaleCopyCounts, Aim::Transactions, 200),
    (Planted::WatchMissesItsBatch, Aim::Sequencers, 200),
    (Planted::OldVoteCounts, Aim::Transactions, 200),
    (Planted::OverwrittenCopyKept, Aim::Transactions, 500),
    (Planted::TimePerShard, Aim::Transactions, 200),
    (Planted::MgetLooksOnce, Aim::Sequencers, 200),
    (Planted::HomePartAfterCommit, Aim::Sequencers, 500),
    (Planted::AnswersNotKept, Aim::Sequencers, 500),
    (Planted::LockedKeyExpires, Aim::Transactions, 200),
    (Planted::WriteThroughLock, Aim::Contention, 200),
    (Planted::PreparedKeyRead, Aim::Transactions, 200),
    (Planted::SafeTimeShowsHalf, Aim::Sequencers, 200),
    (Planted::PipelineOvertakes, Aim::Transactions, 200),
    (Planted::PassesOtherShard, Aim::Transactions, 500),
    (Planted::NewsIgnored, Aim::Transactions, 500),
    (Planted::HeldReadNeverTooOld, Aim::Transactions, 500),
    (Planted::GainedDotIgnored, Aim::Chains, 200),
    (Planted::NumberedDotForgotten, Aim::Chains, 500),
    (Planted::DirectReadPassesRead, Aim::Transactions, 500),
    (Planted::BatchedIdUnchecked, Aim::Transactions, 500),
    (Planted::BatchedIdNotStored, Aim::Transactions, 500),
    (Planted::CommittedIdNotStored, Aim::Transactions, 500),
    (Planted::BatchedWritesShareVersion, Aim::Transactions, 500),
    (Planted::ReadStarves, Aim::Contention, 200),
    (Planted::PrepareJumpsQueue, Aim::Contention, 200),
    (Planted::LostShardAwaited, Aim::LostShards, 200),
    (Planted::WatchSkipsSlowShard, Aim::Watches, 200),
    (Planted::ChangeAtEntryTime, Aim::Watches, 200),
    (Planted::ExpiryPrecedesBatch, Aim::Watches, 200),
    (Planted::WatchReadyEarly, Aim::Watches, 200),
    (Planted::ListingWithoutReplay, Aim::Watches, 200),
    (Planted::OnlyBeginnerLeavesJoint, Aim::Members, 200),
    (Planted::PromotedWithoutCatchUp, Aim::Members, 200),
    (Planted::CoverageInSnapshot, Aim::Members, 500),
    (Planted::CaptureTooLate, Aim::Backups, 500),
    (Planted::CaptureByOwnClock, Aim::Backups, 200),
    (Planted::ReplayDropsPart, Aim::Archives, 200),
    (Planted::RecoveredWithoutLog, Aim::Disasters, 200),
];

/// A planted bug, and where to search for it.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The bug.
    pub bug: Planted,
    /// The kind of world that catches it.
    pub aim: Aim,
    /// The most seeds that a search may need.
    pub budget: u64,
}

impl Target {
    /// All targets.
    pub fn all() -> impl Iterator<Item = Target> {
        TARGETS.iter().map(|&(bug, aim, budget)| Target { bug, aim, budget })
    }

    /// The target with this bug, if it is listed.
    pub fn of(bug: Planted) -> Option<Target> {
        Target::all().find(|target| target.bug == bug)
    }
}
