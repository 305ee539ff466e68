//! Each planted bug is caught by a seed that passes without the bug. This shows that the checkers
//! can detect real bugs.
//!
//! The search for such seeds (`sim --planted NAME --seeds 2000`) is a soak. A change in the core
//! gives a seed a different run, so each test tries a few seeds from the recorded one on. If that
//! is not enough, search again and record the new seed here.
//!
//! Two arbitration bugs (`PredecessorNotChecked`, `FloorNotEnforced`) almost never show in a whole
//! cluster, because leaders rarely propose the entries that trigger them;
//! `crates/node/tests/arbitration.rs` catches them. `NumbersForgotten` needs thousands of seeds, so
//! `crates/node/tests/leaving.rs` catches it.

#![allow(clippy::print_stdout, reason = "prints the seed to record")]

use node::planted::Planted;
use sim::params::aims::Aim;
use sim::params::overrides::Overrides;
use sim::runner::shrink::shrink;
use sim::runner::verdict::Failure;
use sim::runner::{Options, run, run_with_overrides};

/// How many seeds a bug may need, from its noted one on.
const SEEDS: u64 = 25;

/// The bug is caught within a few seeds from `first` on, and the seed that caught it passes without
/// the bug.
fn is_caught(planted: Planted, first: u64) {
    is_caught_among(planted, first, 0);
}

/// The same in a world where most operations are weak.
fn is_caught_below_sequential(planted: Planted, first: u64) {
    is_caught_among(planted, first, 60);
}

/// The same in worlds with this aim.
fn is_caught_where(planted: Planted, aim: Aim, first: u64) {
    is_caught_in(Options { aim: Some(aim), ..Options::default() }, planted, first);
}

/// The same where nodes have several cores, and most operations are weak.
fn is_caught_with_cores(planted: Planted, first: u64) {
    is_caught_in(
        Options { max_cores: Some(4), weak_percent: Some(60), ..Options::default() },
        planted,
        first,
    );
}

/// The same in short worlds, which have the most cross-shard requests.
fn is_caught_in_short_runs(planted: Planted, first: u64) {
    is_caught_in(Options { is_short: true, ..Options::default() }, planted, first);
}

/// The same in short worlds with watchers.
fn is_caught_by_watchers(planted: Planted, first: u64) {
    is_caught_in(Options { is_short: true, aim: Some(Aim::Watches), ..Options::default() }, planted, first);
}

/// The same in short worlds whose partitions outlast expiries.
fn is_caught_offline(planted: Planted, first: u64) {
    is_caught_in(Options { is_short: true, aim: Some(Aim::Offline), ..Options::default() }, planted, first);
}

fn short_world(weak_percent: u64) -> Options {
    Options { is_short: true, weak_percent: Some(weak_percent), ..Options::default() }
}

fn is_caught_among(planted: Planted, first: u64, weak_percent: u64) {
    is_caught_in(Options { weak_percent: Some(weak_percent), ..Options::default() }, planted, first);
}

fn is_caught_in(world: Options, planted: Planted, first: u64) {
    let found = (first..first + SEEDS).find_map(|seed| {
        let failure = run(seed, Options { planted, ..world }).failure?;
        Some((seed, failure))
    });
    let Some((seed, failure)) = found else {
        panic!(
            "{planted:?} was not caught by {SEEDS} seeds from {first} in {world:?}; search again: sim{} --seeds 2000",
            Options { planted, ..world }.arguments()
        );
    };
    println!("{planted:?} is caught by seed {seed}, with {first} as the first"); // shown by --no-capture
    let innocent = run(seed, world).failure;
    assert_eq!(innocent, None, "seed {seed} fails without {planted:?} too, so {failure} proves nothing");
}

#[test]
fn a_reply_before_the_sync_is_caught() {
    is_caught(Planted::ReplyBeforeSync, 24);
}

#[test]
fn a_backup_that_has_the_first_entry_that_is_later_is_caught() {
    is_caught_in(short_world(0), Planted::CutTooLate, 116);
}

#[test]
fn a_backup_as_of_a_replicas_own_clock_is_caught() {
    is_caught(Planted::CutByOwnClock, 7);
}

#[test]
fn a_recovery_by_force_without_the_log_is_caught() {
    is_caught(Planted::RecoveredWithoutLog, 2);
}

#[test]
fn a_dedup_table_that_does_not_travel_with_snapshots_is_caught() {
    is_caught(Planted::DedupNotInSnapshot, 5);
}

#[test]
fn a_repeated_write_that_is_applied_again_is_caught() {
    is_caught(Planted::RepeatAppliedAgain, 1);
}

#[test]
fn entries_that_are_applied_at_a_start_and_again_later_are_caught() {
    is_caught(Planted::AppliedAtRecovery, 1);
}

#[test]
fn a_read_that_does_not_wait_for_its_index_is_caught() {
    is_caught(Planted::ReadBeforeApplied, 19);
}

#[test]
fn a_replica_that_does_not_wait_for_the_session_is_caught() {
    is_caught(Planted::SessionNotAwaited, 5);
}

#[test]
fn a_leader_that_does_not_take_in_the_sessions_time_is_caught() {
    is_caught(Planted::SessionNotMerged, 15);
}

#[test]
fn safe_time_that_is_promised_outside_the_log_is_caught() {
    is_caught(Planted::SafeTimeByClock, 5);
}

#[test]
fn a_weak_overwrite_that_forgets_the_strong_write_beneath_is_caught() {
    is_caught_below_sequential(Planted::StrongTimeForgotten, 23);
}

#[test]
fn a_deletion_that_is_forgotten_at_once_is_caught() {
    is_caught_below_sequential(Planted::TombstonesDropped, 5);
}

#[test]
fn an_overlay_with_rules_of_its_own_is_caught() {
    is_caught_below_sequential(Planted::OverlayByOtherRules, 2);
}

#[test]
fn a_key_that_forgets_what_it_depends_on_is_caught() {
    is_caught_below_sequential(Planted::KeyForgetsDots, 2);
}

#[test]
fn a_causal_write_that_does_not_wait_for_its_session_is_caught() {
    let world = Options { aim: Some(Aim::PartialCuts), ..short_world(60) };
    is_caught_in(world, Planted::CausalWriteDoesNotWait, 99);
}

#[test]
fn a_fold_that_is_no_prefix_is_caught() {
    is_caught_below_sequential(Planted::WatermarkCoversUnresolved, 5);
}

#[test]
fn a_weak_write_acknowledged_before_the_sync_is_caught() {
    is_caught_below_sequential(Planted::OutboxAnsweredBeforeSync, 5);
}

#[test]
fn a_strong_write_that_forgets_the_dots_of_other_shards_is_caught() {
    is_caught_below_sequential(Planted::OtherShardsDotsForgotten, 5);
}

#[test]
fn a_read_that_does_not_join_the_dots_that_it_shows_is_caught() {
    is_caught_below_sequential(Planted::ReadDoesNotJoinDots, 2);
}

#[test]
fn an_absent_key_that_counts_as_one_that_never_was_is_caught() {
    is_caught_below_sequential(Planted::AbsentIsVersionZero, 2);
}

#[test]
fn expiry_by_a_replicas_clock_is_caught() {
    is_caught_below_sequential(Planted::ExpiryByReplicaClock, 1);
}

#[test]
fn coverage_that_is_reported_out_of_band_is_caught() {
    is_caught_where(Planted::CoverageOutsideTheStream, Aim::Members, 301);
}

#[test]
fn a_removal_that_takes_what_it_had_not_seen_is_caught() {
    is_caught_below_sequential(Planted::RemovalTakesUnseen, 53);
}

#[test]
fn a_restarted_clock_that_knows_nothing_of_the_outbox_is_caught() {
    is_caught_in(short_world(60), Planted::ClockBackOnRestart, 40);
}

#[test]
fn a_replica_that_lost_its_memory_and_votes_at_once_is_caught() {
    is_caught(Planted::RebuiltVotesAtOnce, 32);
}

#[test]
fn a_vote_that_is_counted_twice_is_caught() {
    is_caught_where(Planted::VoteCountedTwice, Aim::Elections, 1);
}

#[test]
fn a_vote_that_is_forgotten_is_caught() {
    is_caught_where(Planted::VoteForgotten, Aim::Elections, 1);
}

#[test]
fn a_read_without_proof_of_leadership_is_caught() {
    is_caught_where(Planted::ReadWithoutRound, Aim::StaleLeaders, 5);
}

#[test]
fn a_read_under_a_lease_that_expired_during_a_pause_is_caught() {
    let world = Options { weak_percent: Some(0), max_cores: Some(1), ..Options::default() };
    is_caught_in(Options { aim: Some(Aim::Leases), ..world }, Planted::LeaseByAnEarlierClock, 32);
}

#[test]
fn reordered_pipelined_reads_are_caught() {
    is_caught(Planted::ReadsOutOfOrder, 25);
}

#[test]
fn a_lease_that_lasts_too_long_is_caught() {
    is_caught_where(Planted::LeaseTooLong, Aim::Leases, 5);
}

#[test]
fn a_strong_write_ordered_before_its_dependencies_is_caught() {
    is_caught_where(Planted::FoldAfterProposal, Aim::SkewedSessions, 34);
}

#[test]
fn a_node_that_goes_by_its_own_wall_clock_is_caught() {
    is_caught_where(Planted::TimeByOwnClock, Aim::WrongClocks, 2);
}

#[test]
fn a_joint_configuration_that_only_its_beginner_leaves_is_caught() {
    is_caught_where(Planted::OnlyBeginnerLeavesJoint, Aim::Members, 2);
}

#[test]
fn promoting_an_unresponsive_replica_is_caught() {
    is_caught_where(Planted::PromotedWithoutCatchUp, Aim::Members, 1);
}

#[test]
fn a_new_replica_that_thinks_it_has_everything_is_caught() {
    is_caught_where(Planted::CoverageInSnapshot, Aim::Members, 37);
}

#[test]
fn a_core_that_does_not_wait_for_the_shared_log_is_caught() {
    is_caught_with_cores(Planted::DurableWhenHandedOver, 4);
}

#[test]
fn a_watermark_that_leaves_other_cores_out_is_caught() {
    is_caught_with_cores(Planted::WatermarkOfOneCore, 2);
}

#[test]
fn a_core_that_uses_numbers_below_a_released_one_is_caught() {
    is_caught_with_cores(Planted::NumbersNotLeftOut, 2);
}

#[test]
fn a_read_that_starves_behind_locks_is_caught() {
    is_caught_in_short_runs(Planted::ReadStarves, 1);
}

#[test]
fn a_write_that_starves_behind_parts_is_caught() {
    is_caught_in_short_runs(Planted::PrepareJumpsQueue, 1);
}

#[test]
fn a_script_on_a_stale_copy_is_caught() {
    is_caught_in_short_runs(Planted::StaleCopyCounts, 1);
}

#[test]
fn a_watch_that_misses_a_write_of_its_batch_is_caught() {
    is_caught_in_short_runs(Planted::WatchMissesItsBatch, 7);
}

#[test]
fn a_vote_for_an_earlier_attempt_is_caught() {
    is_caught_in_short_runs(Planted::OldVoteCounts, 1);
}

#[test]
fn a_cached_copy_of_an_overwritten_key_is_caught() {
    is_caught_in_short_runs(Planted::OverwrittenCopyKept, 3);
}

#[test]
fn a_batch_with_one_time_for_each_shard_is_caught() {
    is_caught_in_short_runs(Planted::TimePerShard, 9);
}

#[test]
fn a_read_of_several_shards_that_is_never_repeated_is_caught() {
    is_caught_in_short_runs(Planted::MgetLooksOnce, 1);
}

#[test]
fn a_home_part_that_is_applied_after_the_commit_is_caught() {
    is_caught_in_short_runs(Planted::HomePartAfterCommit, 1);
}

#[test]
fn a_commit_without_its_replies_is_caught() {
    is_caught_in_short_runs(Planted::AnswersNotKept, 3);
}

#[test]
fn a_key_that_expires_for_the_batch_that_locked_it_is_caught() {
    is_caught_in_short_runs(Planted::LockedKeyExpires, 3);
}

#[test]
fn a_write_that_passes_a_lock_is_caught() {
    is_caught_in_short_runs(Planted::WriteThroughLock, 1);
}

#[test]
fn a_read_of_a_locked_key_is_caught() {
    is_caught_in_short_runs(Planted::PreparedKeyRead, 1);
}

#[test]
fn a_safe_time_that_passes_a_lock_is_caught() {
    is_caught_in_short_runs(Planted::SafeTimeShowsHalf, 13);
}

#[test]
fn a_command_that_overtakes_a_pipelined_transaction_is_caught() {
    is_caught_in_short_runs(Planted::PipelineOvertakes, 2);
}

#[test]
fn a_batch_that_waits_for_a_lost_shard_is_caught() {
    is_caught_in_short_runs(Planted::LostShardAwaited, 1);
}

#[test]
fn a_watch_that_skips_a_slow_shard_is_caught() {
    is_caught_by_watchers(Planted::WatchSkipsSlowShard, 1);
}

#[test]
fn a_change_at_the_time_of_its_entry_is_caught() {
    is_caught_by_watchers(Planted::ChangeAtEntryTime, 1);
}

#[test]
fn an_expiry_that_precedes_its_batch_is_caught() {
    is_caught_by_watchers(Planted::ExpiryPrecedesBatch, 2);
}

#[test]
fn a_watch_that_is_ready_too_early_is_caught() {
    is_caught_by_watchers(Planted::WatchReadyEarly, 1);
}

#[test]
fn a_listing_without_a_replay_is_caught() {
    is_caught_by_watchers(Planted::ListingWithoutReplay, 1);
}

#[test]
fn a_lost_write_without_a_record_is_caught() {
    is_caught_offline(Planted::LossNotRecorded, 1);
}

#[test]
fn a_shrunk_world_fails_the_same_way_and_is_reproducible() {
    let planted = Planted::TombstonesDropped;
    let options = Options { planted, weak_percent: Some(60), ..Options::default() };
    let seed = 5;
    let before = run(seed, options);
    let tries = std::cell::Cell::new(0);
    let is_over = || tries.replace(tries.get() + 1) >= 25;
    let found = shrink(seed, Overrides::default(), options, 2, &is_over).expect("the seed fails");
    let alike = |failure: Option<&Failure>| failure.map(|failure| (failure.class, failure.invariant));
    assert_eq!(alike(found.result.failure.as_ref()), alike(before.failure.as_ref()));
    assert!(found.result.events * 2 < before.events, "{} events of {}", found.result.events, before.events);
    // The printed arguments can be read again, and show the same run.
    let read = Overrides::parse(&found.overrides.to_string()).expect("the printed overrides are valid");
    assert_eq!(run_with_overrides(seed, &read, options).fingerprint, found.result.fingerprint);
}
