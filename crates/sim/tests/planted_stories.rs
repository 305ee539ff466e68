//! For each planted bug, a story that fails a checker or changes its output when every node has
//! that bug. This shows that the stories can detect real bugs.
//!
//! A bug without a story has a scenario in `crates/scenarios/tests`, listed in
//! `every_bug_has_its_story`, or is in `WATCH_BUGS` or `ORDER_BUGS`.

use crate::story_runner::StoryRunner;
use instruments::Planted;
use sim::stories::Story;

/// Stories have no watchers, so a search of random worlds catches these.
const WATCH_BUGS: [Planted; 5] = [
    Planted::WatchSkipsSlowShard,
    Planted::ChangeAtEntryTime,
    Planted::ExpiryPrecedesBatch,
    Planted::WatchReadyEarly,
    Planted::ListingWithoutReplay,
];

#[test]
#[ignore = "ci: repeats a simulation"]
fn watchers_detect_the_bugs_of_watches() {
    for planted in WATCH_BUGS {
        crate::search::catch(planted);
    }
}

/// Random pipelines catch these.
const ORDER_BUGS: [Planted; 8] = [
    Planted::PassesOtherShard,
    Planted::NewsIgnored,
    Planted::HeldReadNeverTooOld,
    Planted::DirectReadPassesRead,
    Planted::BatchedIdUnchecked,
    Planted::BatchedIdNotStored,
    Planted::CommittedIdNotStored,
    Planted::BatchedWritesShareVersion,
];

#[test]
#[ignore = "ci: repeats a simulation"]
fn pipelines_detect_the_bugs_of_order() {
    for planted in ORDER_BUGS {
        crate::search::catch(planted);
    }
}

/// Whether a story ends as recorded in a cluster with this bug.
fn ends_as_recorded(planted: Planted, name: &str) -> bool {
    let file = format!("{}/tests/stories/{name}.story", env!("CARGO_MANIFEST_DIR"));
    let recorded = std::fs::read_to_string(file).expect("the story exists");
    let generated = std::panic::catch_unwind(|| {
        goldenscript::generate(&mut StoryRunner(Story::with(planted)), &recorded)
    });
    matches!(generated, Ok(Ok(generated)) if generated == recorded)
}

macro_rules! caught {
    ($($planted:ident by $test:ident: $dir:literal;)*) => {
        $(#[test]
        #[ignore = "ci: repeats a simulation"]
        fn $test() {
            let name = concat!($dir, "/", stringify!($test));
            assert!(ends_as_recorded(Planted::Nothing, name), "{name} differs from its recording even without the bug");
            assert!(!ends_as_recorded(Planted::$planted, name), "{name} does not detect this bug");
        })*

        #[test]
        fn every_bug_has_its_story() {
            let caught = [$(Planted::$planted),*];
            let known = [
                // The tests at the end of this file reuse a story for each of these.
                Planted::ReadDoesNotJoinDots,
                Planted::OutboxGoesWithReplica,
                Planted::OnlyBeginnerLeavesJoint,
                // `crates/shard/tests/arbitration/planted_bugs.rs` catches these two.
                Planted::PredecessorNotChecked,
                Planted::FloorNotEnforced,
                // Scenarios catch the rest. `listed_origins.rs` and `quarantine.rs`:
                Planted::TakesUnlisted,
                Planted::ListingUnseen,
                Planted::BaseIsNewest,
                Planted::FloorOfReplicas,
                // `unreachable_origins.rs`:
                Planted::FoldOfOwnShards,
                // `own_replicas.rs`:
                Planted::LateCopyMakesReplica,
                // `point_in_time.rs`:
                Planted::CaptureTooLate,
                Planted::CaptureByOwnClock,
                Planted::RestoredDotsStay,
                // `forced_recovery.rs`:
                Planted::RecoveredWithoutLog,
                // `leaving.rs`:
                Planted::NumbersForgotten,
            ];
            let rules = concat!(
                include_str!("../../scenarios/tests/rules/batches.rs"),
                include_str!("../../scenarios/tests/rules/blocked_clients.rs"),
                include_str!("../../scenarios/tests/rules/stored_transactions.rs"),
                include_str!("../../scenarios/tests/rules/fields.rs"),
                include_str!("../../scenarios/tests/rules/locks.rs"),
                include_str!("../../scenarios/tests/rules/offline.rs"),
                include_str!("../../scenarios/tests/rules/order.rs"),
                include_str!("../../scenarios/tests/rules/returns.rs"),
                include_str!("../../scenarios/tests/rules/shipped_calls.rs"),
                include_str!("../../scenarios/tests/rules/stable.rs"),
                include_str!("../../scenarios/tests/rules/late_renewals.rs"),
                include_str!("../../scenarios/tests/rules/replaced_origin.rs"),
                include_str!("../../scenarios/tests/archives.rs"),
                include_str!("../../scenarios/tests/busy.rs"),
                include_str!("../../scenarios/tests/request_ids.rs"),
                include_str!("frontend/connections.rs"),
            );
            for planted in Planted::ALL.iter().filter(|bug| !rules.contains(&format!("Planted::{bug:?}"))) {
                assert!([&caught[..], &known, &WATCH_BUGS, &ORDER_BUGS].concat().contains(planted), "no story catches {planted:?}");
            }
        }
    };
}

caught! {
    RepliesNotHeard by a_weak_write_follows_a_reply_that_its_replica_lacks: "mixing";
    PromptWriteLoses by a_prompt_write_follows_the_commits_of_other_nodes: "mixing";
    LateWriteIsPrompt by the_first_and_last_writes_of_a_partition_lose_to_the_majority: "mixing";
    HintHearsNothing by a_hint_loses_only_to_a_later_strong_write: "mixing";
    StrongOvertakesWeak by strong_requests_follow_the_weak_writes_of_their_node: "mixing";
    StrongSessionWaits by a_strong_session_forgets_the_causes_that_it_cannot_have: "mixing";
    PopWritesAllMembers by a_pop_writes_only_the_members_that_it_removes: "parts";
    ExpiryWritesValue by the_expiry_and_the_value_are_separate_parts: "parts";
    DeletedLifetimeInherited by a_write_after_a_deletion_inherits_no_expiry: "parts";
    LateExpiryApplies by a_late_expiry_does_not_end_a_later_strong_write: "parts";
    AbortsAfterProposing by a_deposed_sequencer_does_not_abort_a_proposed_commit: "batches";
    StuckLockStopsQueue by a_lock_without_an_outcome_does_not_delay_other_keys_for_long: "batches";
    LaterVersionBesideLock by a_locked_key_is_not_read_together_with_a_later_write: "batches";
    LostShardAwaited by lost_shards_delay_no_bystander: "batches";
    NewLeaderForgetsLocks by a_new_leader_takes_over_the_locks_of_a_batch: "batches";
    AnyOutcomeUnlocks by the_outcome_of_an_earlier_batch_releases_no_lock: "batches";
    ReplyBeforeSync by a_write_is_acknowledged_only_when_a_majority_has_it_on_disk: "logs";
    DedupNotInSnapshot by the_dedup_table_travels_with_the_snapshot: "snapshots";
    RepeatAppliedAgain by a_failed_condition_is_deduplicated_too: "exactly_once";
    ReusedIdTakenForRetry by a_weak_write_with_a_used_request_id_loses_with_a_record: "exactly_once";
    AppliedAtRecovery by an_uncommitted_entry_is_not_applied_at_a_restart: "logs";
    VoteCountedTwice by a_vote_that_arrives_twice_counts_once: "elections";
    VoteForgotten by a_vote_is_remembered_across_a_power_loss: "elections";
    ReadWithoutRound by an_isolated_leader_serves_no_linearizable_read: "levels";
    LeaseByAnEarlierClock by a_request_that_arrives_during_a_pause_does_not_use_the_old_lease: "lease";
    LeaseByAnEarlierClock by a_run_that_arrives_during_a_pause_does_not_use_the_old_lease: "lease";
    DirectReadPassesWrite by a_read_in_a_run_follows_the_write_before_it: "lease";
    DirectReadIgnoresLock by a_read_in_a_run_waits_for_the_outcome_of_a_batch: "batches";
    ReceiptOfAnyTerm by a_follower_with_entries_of_an_earlier_term_gets_no_lease: "holders";
    GrantByCommitIndex by a_follower_that_lacks_an_acknowledged_entry_gets_no_lease: "holders";
    GrantByPassedAcknowledgements by a_holder_that_gets_no_entries_loses_its_lease: "holders";
    GrantOutlastsLeaderLease by a_lease_ends_with_that_of_its_leader: "holders";
    GrantByAnEarlierClock by a_leader_that_was_paused_counts_a_lease_from_its_next_clock_reading: "holders";
    LeaseCountsFromArrival by a_late_grant_gives_no_lease: "holders";
    NoDriftMargin by a_holder_with_a_slow_clock_ends_its_lease_in_time: "holders";
    GrantSurvivesRestart by a_restarted_holder_ignores_the_grants_of_its_last_process: "holders";
    LeaseEndsWithLink by a_broken_link_does_not_end_a_lease: "holders";
    CommitIgnoresHolders by a_write_waits_until_the_lease_of_an_isolated_holder_has_ended: "holders";
    ReceiptSurvivesRestart by the_receipts_of_a_holder_end_with_its_process: "holders";
    TransferIgnoresHolders by a_leader_hands_over_when_its_leases_have_ended: "holders";
    FormerLeaderVotes by a_leader_that_has_stepped_down_withholds_its_vote: "holders";
    HolderByAnEarlierClock by a_holder_that_was_paused_does_not_use_its_old_lease: "holders";
    HolderIgnoresUncommitted by a_holder_forwards_a_key_that_an_unapplied_entry_names: "holders";
    PrepareNamesNoKeys by a_holder_forwards_a_key_of_a_batch_that_it_has_not_applied: "holders";
    ScanSurvivesTerm by a_holder_forgets_the_entries_that_a_new_leader_has_replaced: "holders";
    ExpiryIgnoresEntries by a_holder_forwards_a_key_that_an_unapplied_entry_will_expire: "holders";
    ExpiryIgnoresLeader by a_holder_forwards_a_key_that_has_expired_by_the_clock_of_its_leader: "holders";
    LeaseTooLong by a_lease_expires_before_another_node_leads: "lease";
    ReadsOutOfOrder by a_retried_read_is_not_overtaken_by_the_next_one: "sessions";
    ReadBeforeApplied by a_leader_serves_no_read_before_it_has_applied_what_followers_show: "levels";
    SessionNotAwaited by a_sequential_read_is_no_older_than_what_its_session_has_seen: "sessions";
    SessionNotMerged by a_sessions_later_write_has_a_later_version_on_every_shard: "clocks";
    SafeTimeByClock by a_sequential_reader_of_one_shard_is_not_behind_on_another: "sessions";
    CausalWriteDoesNotWait by a_causal_write_waits_for_what_its_session_depends_on: "sessions";
    WatermarkCoversUnresolved by a_resolved_write_does_not_cover_an_earlier_unresolved_one: "sessions";
    CoverageOutsideTheStream by a_replica_that_missed_a_write_is_not_covered_by_a_later_one: "sessions";
    OutboxAnsweredBeforeSync by an_origin_submits_its_writes_after_a_restart: "tentative";
    ClockBackOnRestart by an_origin_restarts_its_clock_above_its_earlier_writes: "clocks";
    StrongTimeForgotten by a_weak_overwrite_does_not_hide_the_strong_write_beneath: "tentative";
    TombstonesDropped by an_older_weak_write_does_not_bring_a_deleted_key_back: "tentative";
    OverlayByOtherRules by a_strong_write_hides_a_weak_one_as_soon_as_it_is_seen: "tentative";
    KeyForgetsDots by a_reader_depends_on_the_write_that_it_read: "sessions";
    OtherShardsDotsForgotten by a_strong_write_waits_for_its_sessions_tentative_ones: "sessions";
    AbsentIsVersionZero by a_session_that_saw_a_deletion_does_not_see_the_key_again: "sessions";
    ExpiryByReplicaClock by a_replica_with_a_fast_clock_expires_no_key_by_itself: "clocks";
    FoldAfterProposal by a_strong_write_is_ordered_after_the_tentative_writes_of_its_session: "clocks";
    TimeByOwnClock by a_leader_whose_clock_jumps_an_hour_ahead_deletes_nothing: "clocks";
    RebuiltVotesAtOnce by a_replica_does_not_vote_until_it_is_rebuilt: "rebuild";
    RemovedLeaderStays by a_replica_moves_while_clients_write: "members";
    GroupsFromBootstrapSet by a_replica_that_has_moved_away_is_not_recreated_at_a_restart: "members";
    UnknownPeersIgnored by a_replica_that_missed_a_change_accepts_messages_from_new_replicas: "members";
    DestroyedAtOnce by a_removed_replica_votes_until_its_removal_is_known_to_be_committed: "members";
    FoldWithoutTime by a_strong_write_is_ordered_after_a_write_from_a_removed_replica: "members";
    LeavesWithReplica by a_node_that_still_holds_a_write_stays_listed: "members";
    StaleLeaveUnlists by a_late_origin_leaving_message_does_not_end_a_new_listing: "members";
    DedupRowDropped by a_late_write_of_a_removed_node_counts_once: "members";
    RemovalTakesUnseen by a_member_that_was_added_again_survives_its_removal: "tentative";
    PromotedWithoutCatchUp by a_replica_that_does_not_respond_is_not_promoted: "members";
    CoverageInSnapshot by a_new_replica_waits_for_tentative_writes_that_its_snapshot_lacks: "members";
    DurableWhenHandedOver by a_write_is_not_acknowledged_before_the_first_core_has_synced_it: "cores";
    WatermarkOfWholeBacklog by a_part_of_a_backlog_blocks_no_reader: "returns";
    WatermarkOfOneCore by a_watermark_waits_for_the_writes_of_every_core: "cores";
    IdleWorkerNumbersWrites by an_idle_worker_asks_for_numbers_before_it_accepts_a_write: "cores";
    WatermarkPassesBusyWorker by a_watermark_waits_for_the_write_of_a_busy_worker: "cores";
    WriteExpiresWithoutNumbers by writes_that_wait_for_numbers_outlast_a_busy_first_worker: "cores";
    NumbersNotLeftOut by a_core_skips_the_numbers_that_another_core_has_passed: "cores";
}

/// The story prints nothing that this bug changes, so only a checker can fail it.
#[test]
fn a_checker_fails_a_story() {
    let attempt = "1: WITH n linearizable ID \"ann:1\" DO INCR n [later]\nrun 100ms quietly\n";
    let story = format!("nodes 3\n{attempt}{attempt}---\nok\n");
    let run = |planted| goldenscript::generate(&mut StoryRunner(Story::with(planted)), &story);
    assert_eq!(run(Planted::Nothing).unwrap(), story);
    let error = run(Planted::RepeatAppliedAgain).unwrap_err().to_string();
    assert!(error.contains("an idempotent write takes effect once"), "{error}");
}

/// This story catches a second bug.
#[test]
#[ignore = "ci: repeats a simulation"]
fn a_read_that_does_not_join_its_dots_is_caught_too() {
    assert!(!ends_as_recorded(
        Planted::ReadDoesNotJoinDots,
        "sessions/a_reader_depends_on_the_write_that_it_read"
    ));
}

/// This story also catches a node that drops its outbox together with its replica.
#[test]
#[ignore = "ci: repeats a simulation"]
fn a_write_that_goes_with_its_replica_is_caught_too() {
    assert!(!ends_as_recorded(
        Planted::OutboxGoesWithReplica,
        "members/a_node_that_still_holds_a_write_stays_listed"
    ));
}

/// A leader whose replica moves transfers its leadership in the joint configuration, so the move
/// completes only if its successor leaves that configuration.
#[test]
#[ignore = "ci: repeats a simulation"]
fn a_successor_that_stays_in_the_joint_configuration_is_caught() {
    assert!(!ends_as_recorded(
        Planted::OnlyBeginnerLeavesJoint,
        "members/a_replica_moves_while_clients_write"
    ));
}
