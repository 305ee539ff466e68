//! Seeds that once exposed a bug in the node, the simulator or a checker.
//!
//! Any change of timing gives a seed a different run, so these seeds may no longer reach their
//! bugs. They run only in the soak. Each comment names the deterministic test that guards the bug;
//! stories are in `crates/sim/tests/stories`.

use sim::params::aims::Aim;
use sim::runner::{Options, run};

fn passes(seed: u64) {
    passes_in(seed, Options::default());
}

fn passes_in(seed: u64, options: Options) {
    let result = run(seed, options);
    assert!(result.failure.is_none(), "seed {seed}: {:?}", result.failure);
}

/// A client got OOM although an earlier leader had proposed its write, which was committed later.
///
/// Guarded by the story `a_retry_is_not_rejected_for_memory_while_its_first_attempt_can_commit`.
#[test]
#[ignore = "soak: a pinned seed"]
fn an_oom_reply_holds_for_every_attempt_of_a_write() {
    passes(1417);
}

/// With full memory, a follower forwarded each write of a pipeline more than once, so clients got
/// UNKNOWN instead of OOM.
///
/// Guarded by the story `every_write_of_a_pipeline_through_a_follower_gets_oom`.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_pipeline_through_a_follower_gets_oom() {
    passes(931);
}

/// The simulator drew an outage that outlasted the run, so the node was still down in the liveness
/// phase.
///
/// Guarded by `healing_starts_a_node_whose_restart_is_scheduled_for_later` in
/// `crates/sim/src/world/mod.rs`.
#[test]
#[ignore = "soak: a pinned seed"]
fn healing_ends_an_outage_of_any_length() {
    passes(717);
}

/// The causal checker treated a strong deletion of an absent key as a read. It then required later
/// readers to see the dependencies of an earlier deletion, which the strong one had cleared.
///
/// Guarded by `a_strong_deletion_that_found_nothing_wipes_the_causes_of_the_one_before` in
/// `crates/checker/tests/causal.rs`.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_strong_deletion_of_an_absent_key_clears_its_causal_dependencies() {
    passes_in(2418, Options { aim: Some(Aim::Leases), ..Options::default() });
}

/// A read was lost and sent again, so it returned a newer state than the next read of its pipeline.
///
/// Guarded by the story `a_retried_read_is_not_overtaken_by_the_next_one`.
#[test]
#[ignore = "soak: a pinned seed"]
fn pipelined_reads_keep_their_order_when_one_is_lost() {
    passes(25);
}

/// A leader's replica was moving. To balance the leaders, its successor transferred the leadership
/// back before leaving the joint configuration, and this repeated forever.
///
/// Guarded by the story `leadership_does_not_return_to_a_replica_that_is_leaving`.
#[test]
#[ignore = "soak: a pinned seed"]
fn leadership_is_not_transferred_back_to_a_leaving_replica() {
    passes(255_608_031_179_870);
}

/// A leader applied its own removal while it had a log write in flight. The Raft library panicked
/// when the write completed.
///
/// Guarded by `a_removed_leader_steps_down_when_its_pending_write_completes` in
/// `crates/node/tests/removed_leader.rs`.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_leader_can_be_removed_while_it_has_a_log_write_in_flight() {
    passes_in(1_000_664, Options { aim: Some(Aim::Members), ..Options::default() });
}

/// The last watermark of a removed node was lost, and sessions that had read the node's writes
/// waited for it forever.
///
/// Guarded by the story `a_session_does_not_wait_for_the_lost_watermark_of_a_removed_node`.
#[test]
#[ignore = "soak: a pinned seed"]
fn sessions_do_not_wait_for_the_watermark_of_a_removed_node() {
    passes(100_089);
}

/// The simulator considered the cluster converged while a clogged link still held a write.
///
/// Guarded by `a_world_does_not_converge_before_delayed_frames_arrive` in
/// `crates/sim/src/world/mod.rs`.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_run_does_not_converge_while_frames_are_delayed() {
    passes_in(101_191, Options { aim: Some(Aim::Members), ..Options::default() });
}

/// A node was lost before the cluster had reached its newest protocol version. The old version kept
/// the removed node as a member, and the upgrade waited for every member.
///
/// Guarded by `a_removed_node_that_is_still_a_member_does_not_block_an_upgrade` in
/// `crates/node/tests/versions.rs`.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_removed_node_does_not_block_a_protocol_upgrade() {
    passes_in(103_870, Options { aim: Some(Aim::Members), ..Options::default() });
}

/// The transaction checker saw the reply of a paused node twice, and matched it to the client's
/// next request the second time.
///
/// Guarded by `a_repeated_reply_is_not_matched_to_the_next_request` in
/// `crates/sim/src/workload/transacting/mod.rs`.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_reply_is_checked_once() {
    passes_in(105_333, Options { aim: Some(Aim::Members), ..Options::default() });
}

/// A shard with one replica was 17 s ahead of the clocks, and the liveness check required replies
/// before the clocks had caught up.
///
/// Guarded by `liveness_waits_for_the_clocks_to_catch_up_with_an_unreplicated_shard` in
/// `crates/sim/src/runner/mod.rs`.
#[test]
#[ignore = "soak: a pinned seed"]
fn liveness_is_not_demanded_before_the_clocks_have_caught_up() {
    passes_in(18_254, Options { max_cores: Some(4), is_short: true, ..Options::default() });
}

/// The simulated operator did not remove the lost nodes, as `quartet recover --force` does. A
/// recovered shard kept waiting for their tentative writes.
///
/// `a_write_proceeds_without_lost_predecessors` in `crates/node/src/tentative/lost_writes.rs` shows
/// that wait.
#[test]
#[ignore = "soak: a pinned seed"]
fn forced_recovery_removes_lost_nodes_while_the_metadata_group_has_its_quorum() {
    passes_in(
        44_009_483,
        Options { max_cores: Some(4), is_short: true, has_moves: true, ..Options::default() },
    );
}

/// The simulator checked waiting times in the five seconds before a node follows its corrected
/// clock. The sequencer rejected the votes of a single-replica shard as too far ahead meanwhile.
#[test]
#[ignore = "soak: a pinned seed"]
fn waiting_times_are_not_checked_while_a_node_is_behind_its_clock() {
    passes_in(140, Options { is_short: true, aim: Some(Aim::Watches), ..Options::default() });
}

/// A copy of a retried weak write was resolved after 64 later writes under the same client name,
/// and counted again.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_retried_weak_write_counts_once_after_many_later_writes() {
    passes_in(8_100_588, Options::default());
}

/// A graceful stop ended just before the simulator checked waiting times, so the only replica of a
/// shard was down.
#[test]
#[ignore = "soak: a pinned seed"]
fn waiting_times_are_checked_only_after_a_stopped_node_has_restarted() {
    passes_in(
        480_003_451,
        Options { max_cores: Some(4), is_short: true, has_moves: true, ..Options::default() },
    );
}

/// The checker took a chunk of a large value for a new attempt, and forgot the part's writes.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_write_in_a_part_with_chunks_is_ordered_at_its_commit_time() {
    passes_in(
        480_007_716,
        Options { max_cores: Some(4), is_short: true, has_moves: true, ..Options::default() },
    );
}

/// Time stepped forward while a proposal was waiting. The leader logged the step with its old time,
/// again and again, until it had 64 MiB of uncommitted entries.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_time_step_is_logged_once_while_a_proposal_waits() {
    passes_in(
        480_009_902,
        Options { max_cores: Some(4), is_short: true, has_moves: true, ..Options::default() },
    );
}

/// One shard's time was too far ahead for another leader, which then evaluated expiry by its own
/// clock. An MGET showed only one of two keys as expired.
#[test]
#[ignore = "soak: a pinned seed"]
fn a_read_of_several_shards_has_one_expiry_time_when_a_shard_is_far_ahead() {
    passes_in(
        490_005_223,
        Options { max_cores: Some(4), is_short: true, has_moves: true, ..Options::default() },
    );
}
