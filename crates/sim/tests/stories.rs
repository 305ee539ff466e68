//! Runs the stories and compares their output with the recording. Each story is a separate test, so
//! that a failure names it.
//!
//! `docs/internals/simulator.md` describes the story language. Run the tests with
//! `UPDATE_GOLDENFILES=1` to record the output again, then read the diff.

use crate::story_runner::StoryRunner;

/// Declares the stories of each directory. If one is missing here, `every_story_is_listed` fails.
macro_rules! stories {
    ($($dir:ident { $($name:ident)* })*) => {
        $(mod $dir {
            $(#[test]
            fn $name() -> std::io::Result<()> {
                let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stories/", stringify!($dir), "/", stringify!($name), ".story");
                goldenscript::run(&mut super::StoryRunner::default(), file)
            })*
        })*

        /// The relative path of each story.
        const LISTED: &[&str] = &[$($(concat!(stringify!($dir), "/", stringify!($name), ".story")),*),*];

        #[test]
        fn every_story_is_listed() {
            let root = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stories");
            let dirs = std::fs::read_dir(root).expect("the stories directory").map(|entry| entry.expect("a name").path());
            let files = dirs.flat_map(|dir| std::fs::read_dir(dir).expect("a directory of stories"));
            for file in files.map(|entry| entry.expect("a name").path()) {
                let name = file.strip_prefix(root).expect("below the root").to_str().expect("text").to_owned();
                assert!(LISTED.contains(&name.as_str()), "{name} is not listed in crates/sim/tests/stories.rs");
            }
        }
    };
}

stories! {
    batches {
        a_read_in_a_run_waits_for_the_outcome_of_a_batch
        a_deposed_sequencer_does_not_abort_a_proposed_commit
        a_lock_without_an_outcome_does_not_delay_other_keys_for_long
        a_locked_key_is_not_read_together_with_a_later_write
        a_new_leader_keeps_a_part_until_it_serves
        a_read_behind_a_transaction_has_no_unknown_outcome
        a_read_does_not_join_batches_that_time_out
        a_new_leader_takes_over_the_locks_of_a_batch
        a_script_on_a_large_remote_value_moves_few_bytes
        a_step_that_ends_behind_a_returned_write_leaves_the_node_idle
        frozen_nodes_pause_bystanders_once
        lost_shards_delay_no_bystander
        the_outcome_of_an_earlier_batch_releases_no_lock
    }
    clocks {
        a_stored_reply_keeps_its_unit_when_the_clocks_are_corrected
        a_leader_whose_clock_jumps_an_hour_ahead_deletes_nothing
        a_leader_whose_clock_may_stop_uses_no_lease
        a_leader_whose_clock_went_back_commits_later_times
        a_new_leader_with_a_slow_clock_does_not_revive_an_expired_key
        a_replica_with_a_fast_clock_expires_no_key_by_itself
        a_session_keeps_its_order_when_the_clock_goes_back
        a_session_waits_until_the_clocks_catch_up_with_an_unreplicated_shard
        a_strong_write_is_ordered_after_the_tentative_writes_of_its_session
        an_expired_key_is_gone_at_every_node_at_the_same_entry
        a_write_at_a_node_whose_clock_is_far_ahead_is_resolved_at_once
        an_only_voter_whose_clock_may_stop_loses_its_lease_to_new_voters
        an_origin_restarts_its_clock_above_its_earlier_writes
        a_jump_of_all_clocks_is_followed_after_some_seconds
        the_newest_wins_although_a_clock_was_behind
        a_sessions_later_write_has_a_later_version_on_every_shard
        absolute_times_are_unix_times_after_the_clocks_were_corrected
        expiries_come_on_time_while_the_cluster_waits_for_the_clocks
        an_isolated_node_returns_no_expired_key_at_any_level
        an_isolated_node_with_stable_reads_returns_no_expired_key
    }
    cores {
        a_busy_worker_delays_no_weak_write_of_its_siblings
        a_core_skips_the_numbers_that_another_core_has_passed
        a_crash_during_a_slow_command_reuses_no_number
        a_restarted_node_is_ready_only_when_every_core_has_caught_up
        a_watermark_waits_for_the_write_of_a_busy_worker
        a_watermark_waits_for_the_writes_of_every_core
        a_write_is_not_acknowledged_before_the_first_core_has_synced_it
        an_idle_worker_asks_for_numbers_before_it_accepts_a_write
        every_worker_has_the_counts_of_subscribers
        writes_that_wait_for_numbers_outlast_a_busy_first_worker
        requests_wait_for_a_slow_write_at_the_previous_protocol
    }
    disks {
        a_damaged_snapshot_is_rejected_and_never_served
        a_failed_sync_stops_the_node_and_is_not_retried
        a_followers_slow_disk_keeps_no_client_waiting
        a_killed_process_keeps_what_it_had_written
        a_leader_whose_sync_fails_does_not_acknowledge_the_write
        a_node_that_loses_power_just_after_a_snapshot_starts_from_it
        a_restart_applies_no_entry_twice
        a_torn_log_tail_is_truncated
        acknowledged_writes_survive_a_power_loss_of_all_nodes
        an_unacknowledged_write_has_the_same_outcome_on_all_replicas
        damage_in_the_middle_of_a_log_stops_only_its_node
    }
    elections {
        a_cluster_whose_nodes_all_lost_power_elects_again
        a_follower_that_lacks_a_committed_write_is_not_elected
        a_higher_term_with_a_shorter_log_blocks_no_election
        a_leader_cut_off_from_its_followers_steps_down
        a_leader_steps_down_after_a_long_pause
        a_leader_transfers_leadership_before_it_stops
        a_distant_successor_keeps_leading_a_joint_configuration
        a_leader_is_elected_despite_long_round_trips
        a_leader_is_elected_despite_slow_disks
        a_minority_elects_no_leader
        a_new_leader_reads_only_what_it_has_applied
        a_node_that_comes_back_from_isolation_disturbs_no_leader
        a_vote_is_remembered_across_a_power_loss
        a_vote_that_arrives_twice_counts_once
        failing_leadership_transfers_become_rare
        leadership_of_an_idle_shard_returns_after_a_broken_link
        leadership_returns_to_the_preferred_node_once_the_cluster_is_stable
        the_next_leader_has_every_acknowledged_write
    }
    exactly_once {
        a_repeated_reply_depends_only_on_what_the_first_one_saw
        a_forward_that_arrives_twice_is_applied_once
        a_forward_whose_reply_was_lost_is_not_applied_again_by_the_next_leader
        a_full_memory_rejects_growing_writes_and_serves_the_rest
        an_expired_request_id_is_never_applied_again
        a_different_write_with_a_used_request_id_is_rejected
        a_retry_matches_its_first_attempt_however_it_is_sent
        a_weak_write_with_a_used_request_id_loses_with_a_record
        a_hint_with_a_used_request_id_is_rejected_or_recorded
        request_ids_have_no_fingerprints_at_the_previous_protocol
        an_idempotent_weak_write_is_applied_once
        an_idempotent_write_can_be_retried_through_another_node
        a_read_does_not_overtake_its_own_connections_write
        a_failed_condition_is_deduplicated_too
        a_retry_is_not_rejected_for_memory_while_its_first_attempt_can_commit
        a_write_that_never_arrived_leaves_no_gap
        every_write_of_a_pipeline_through_a_follower_gets_oom
        the_dedup_table_survives_a_power_loss_of_all_nodes
    }
    frontend {
        a_broadcast_cache_is_invalidated_again_by_a_snapshot
        a_level_inside_multi_aborts_its_transaction
        a_limit_discards_its_whole_transaction_or_script
        a_limit_of_protocol_16_fails_only_its_command
        a_lost_shard_invalidates_only_the_caches_that_have_its_keys
        a_new_leader_invalidates_no_cache
        a_pipelined_request_waits_out_a_slow_command
        a_rejected_command_aborts_its_transaction
        a_read_waits_while_the_followers_apply_a_slow_write
        a_request_waits_out_a_slow_command
        a_script_runs_once_across_a_failover
        an_isolated_node_invalidates_the_caches_of_its_clients
        only_a_change_of_the_node_waits_for_a_slow_worker
    }
    holders {
        a_broken_link_does_not_end_a_lease
        a_follower_serves_reads_under_its_lease
        a_follower_that_lacks_an_acknowledged_entry_gets_no_lease
        a_follower_whose_clock_may_stop_holds_no_lease
        a_follower_with_entries_of_an_earlier_term_gets_no_lease
        a_holder_forgets_the_entries_that_a_new_leader_has_replaced
        a_holder_forwards_a_key_of_a_batch_that_it_has_not_applied
        a_holder_forwards_a_key_that_an_unapplied_entry_names
        a_holder_forwards_a_key_that_an_unapplied_entry_will_expire
        a_holder_forwards_a_key_that_has_expired_by_the_clock_of_its_leader
        a_holder_on_another_worker_serves_reads_and_parts
        a_holder_serves_a_read_of_several_slots_in_one_shard
        a_holder_that_gets_no_entries_loses_its_lease
        a_holder_that_was_paused_does_not_use_its_old_lease
        a_holder_with_a_slow_clock_ends_its_lease_in_time
        a_late_grant_gives_no_lease
        a_leader_hands_over_when_its_leases_have_ended
        a_leader_that_has_stepped_down_withholds_its_vote
        a_leader_that_was_paused_counts_a_lease_from_its_next_clock_reading
        a_lease_ends_with_that_of_its_leader
        a_restarted_holder_ignores_the_grants_of_its_last_process
        a_write_waits_until_the_lease_of_an_isolated_holder_has_ended
        the_receipts_of_a_holder_end_with_its_process
    }
    lease {
        a_read_in_a_run_follows_the_write_before_it
        a_run_that_arrives_during_a_pause_does_not_use_the_old_lease
        a_lease_in_use_is_renewed_before_it_ends
        a_leader_that_began_a_transfer_has_no_lease_again_in_that_term
        a_leader_with_a_lease_reads_without_a_quorum_round
        a_lease_expires_before_another_node_leads
        a_pause_between_reading_and_replying_ends_the_lease
        a_read_from_another_node_uses_the_lease_too
        a_request_that_arrives_during_a_pause_does_not_use_the_old_lease
        a_restarted_node_does_not_vote_during_a_lease
        a_slow_clock_within_the_margin_does_not_extend_a_lease_too_far
        a_wall_clock_that_goes_back_does_not_extend_a_lease
        ticks_missed_in_a_stall_are_not_made_up
        without_a_lease_every_linearizable_read_needs_a_quorum
    }
    levels {
        a_ladder_reports_the_level_that_was_met
        a_leader_serves_no_read_before_it_has_applied_what_followers_show
        an_isolated_leader_serves_no_linearizable_read
        a_leader_confirms_every_read_during_a_transfer
        a_linearizable_read_sees_every_acknowledged_write_at_every_node
        a_minority_accepts_weak_operations_and_rejects_strong_ones
        a_node_without_a_replica_serves_every_level
        a_read_that_cannot_meet_its_staleness_bound_is_rejected
        a_read_that_waits_at_a_deposed_leader_is_retried_at_the_next
        a_proposed_write_does_not_fall_back_to_a_weaker_level
        an_unknown_level_is_an_error_and_nothing_is_done
        conditional_commands_are_rejected_below_sequential
    }
    links {
        a_chain_of_five_elects_one_leader_when_its_middle_dies_and_comes_back
        a_chain_of_three_stays_available
        a_link_delays_a_write_by_its_round_trip_and_its_rate
        a_follower_behind_a_slow_link_does_not_delay_the_quorum
        a_large_value_moves_to_a_shard_behind_a_slow_link_once
        a_large_write_on_a_slow_link_is_sent_once_and_causes_no_election
        a_node_without_a_replica_avoids_one_that_is_back_from_an_outage
        a_one_way_cut_is_routed_around
        a_returning_node_catches_up_on_a_slow_link_while_its_clients_write
        a_returning_node_resolves_its_backlog_while_the_others_write
        a_shard_at_which_a_request_waits_catches_up_first
        a_hub_that_lacks_the_newest_write_lets_the_others_elect_through_it
        a_leader_that_receives_nothing_steps_down
        a_node_that_can_only_send_does_not_depose_the_leader
        a_hub_relays_around_a_quorum_loss_partition
    }
    logs {
        a_deposed_leaders_entry_is_overwritten_and_its_client_gets_unknown
        a_follower_that_restarts_in_the_middle_of_many_writes_misses_none
        a_follower_that_was_away_catches_up_from_the_log
        a_leader_does_not_count_its_own_log_before_it_is_synced
        a_write_is_acknowledged_only_when_a_majority_has_it_on_disk
        an_acknowledgement_from_before_a_log_truncation_is_ignored
        an_append_that_arrives_twice_is_stored_once
        an_old_and_a_new_leader_never_both_serve
        an_uncommitted_entry_is_not_applied_at_a_restart
        appends_that_overtake_each_other_leave_no_gap
        a_connections_writes_stay_in_order_across_a_failover
        two_deposed_leaders_leave_nothing_behind
        the_next_leader_may_commit_an_entry_that_only_a_minority_acknowledged
    }
    members {
        a_dead_learner_is_not_counted_as_a_copy
        a_drain_of_one_of_three_nodes_keeps_two_voters
        a_full_node_is_replaced_by_one_of_the_same_size
        a_stalled_peer_does_not_make_a_joiner_ready
        a_joiner_that_restarts_is_not_ready_before_it_votes
        a_joiner_that_dies_does_not_stop_the_growth
        a_node_that_joins_after_a_removal_is_ready_when_it_votes
        a_node_without_room_gets_no_more_than_fits
        a_cache_gets_replicas_in_proportion_to_its_limit
        new_nodes_take_the_databases_of_full_ones
        other_shards_leave_the_nodes_of_a_full_database
        a_replacement_that_cannot_take_over_is_not_ready
        all_nodes_are_replaced_in_turn
        an_idle_group_lets_a_removed_replica_go
        the_cluster_survives_the_loss_of_each_zone
        the_number_of_replicas_changes_on_a_running_cluster
        a_late_origin_leaving_message_does_not_end_a_new_listing
        a_late_write_of_a_removed_node_counts_once
        a_leader_reports_a_weight_above_the_memory
        a_new_replica_waits_for_tentative_writes_that_its_snapshot_lacks
        a_hint_is_resolved_when_its_shard_has_moved_to_its_holder
        a_node_that_still_holds_a_write_stays_listed
        a_node_whose_replica_has_moved_reuses_no_number
        a_removed_replica_votes_until_its_removal_is_known_to_be_committed
        a_replica_moves_while_clients_write
        a_replica_that_does_not_respond_is_not_promoted
        a_replica_that_has_moved_away_is_not_recreated_at_a_restart
        a_replica_that_moves_away_and_back_is_a_new_replica
        a_replica_that_missed_a_change_accepts_messages_from_new_replicas
        a_session_does_not_wait_for_the_lost_watermark_of_a_removed_node
        a_strong_write_is_ordered_after_a_write_from_a_removed_replica
        leadership_does_not_return_to_a_replica_that_is_leaving
        the_unreplicated_writes_of_a_force_removed_node_are_abandoned
        a_write_that_only_a_removed_replica_held_is_still_resolved
    }
    memory {
        a_full_learner_pauses_until_its_shards_fit
        a_full_voter_stops_growth_only_while_it_is_reachable
        workers_evict_only_the_least_used_keys_of_their_node
    }
    mixing {
        a_write_after_a_retry_follows_its_strong_attempt
        a_blocking_pop_waits_for_its_session_beyond_its_step
        a_brief_expiry_applies_to_the_value_of_a_batch
        a_command_of_several_shards_steps_down_behind_weak_writes
        a_hint_loses_only_to_a_later_strong_write
        a_learner_notices_a_silent_partition_within_a_second
        a_node_notices_a_silent_partition_within_a_second
        a_prompt_write_follows_the_commits_of_other_nodes
        a_range_removal_spares_a_member_that_a_strong_write_has_moved
        a_script_without_keys_follows_weak_writes_through_a_partition
        a_strong_session_forgets_the_causes_that_it_cannot_have
        a_strong_write_follows_a_weak_one_through_a_partition_and_a_restart
        a_strong_write_never_passes_the_weak_writes_of_its_node
        a_weak_write_follows_a_reply_that_its_replica_lacks
        a_weak_write_is_newer_than_what_its_node_has_heard_of
        an_assignment_that_the_cut_hides_delays_no_bystander
        strong_requests_follow_the_weak_writes_of_their_node
        the_first_and_last_writes_of_a_partition_lose_to_the_majority
        writes_follow_a_hint_of_their_key
    }
    parts {
        a_late_expiry_does_not_end_a_later_strong_write
        a_pop_of_too_many_members_writes_the_whole_value
        a_pop_writes_only_the_members_that_it_removes
        a_record_has_only_the_elements_that_were_lost
        a_stream_command_without_effect_writes_no_value
        a_weak_change_keeps_the_record_of_a_timed_replacement
        a_write_after_a_deletion_inherits_no_expiry
        a_write_creates_no_permanent_key_after_a_timed_replacement
        only_an_empty_start_is_a_weak_conditional_save
        the_expiry_and_the_value_are_separate_parts
    }
    rebuild {
        a_damaged_node_is_rebuilt_from_its_peers
        damaged_snapshots_of_different_groups_heal_by_themselves
        an_origin_uses_no_number_that_only_its_damaged_snapshot_had
        a_damaged_replica_moves_away_and_back
        a_missing_log_is_not_a_first_start
        a_rebuilt_origin_uses_no_number_twice
        a_write_on_two_replicas_outlives_its_origins_disk
        a_replica_does_not_vote_until_it_is_rebuilt
        a_write_lost_with_its_disk_does_not_block_its_session_forever
    }
    returns {
        a_backlog_does_not_wait_for_the_snapshot_of_its_origin
        a_shard_that_needs_a_copy_catches_up_beside_a_large_backlog
        a_healthy_cluster_completes_no_watermark
        a_part_of_a_backlog_blocks_no_reader
        a_part_of_the_backlog_of_several_workers_blocks_no_reader
        a_part_of_a_backlog_blocks_no_reader_that_lacks_shards
        a_reader_of_a_backlog_does_not_wait_until_its_origin_has_caught_up
        stable_reads_cover_a_second_outage_after_a_long_download
        stable_reads_cover_a_second_outage_after_a_lack_of_memory
        stable_reads_cover_an_outage_with_a_full_history_quota
        a_write_that_was_applied_after_the_cut_does_not_lose_to_a_later_filter
        a_history_that_was_compacted_after_the_cut_adds_no_dependency_to_its_slot
        a_compacted_write_does_not_hide_the_next_one_of_its_origin
    }
    sessions {
        a_retried_read_is_not_overtaken_by_the_next_one
        a_causal_read_with_unavailable_dependencies_gets_behind
        a_causal_write_waits_for_what_its_session_depends_on
        a_resolved_write_does_not_cover_an_earlier_unresolved_one
        a_session_without_a_token_ends_with_its_connection
        a_replica_that_missed_a_write_is_not_covered_by_a_later_one
        a_sequential_read_is_no_older_than_what_its_session_has_seen
        a_sequential_read_of_an_idle_shard_waits_for_one_empty_entry
        a_sequential_reader_of_one_shard_is_not_behind_on_another
        a_session_reads_its_own_tentative_write_wherever_it_goes
        a_strong_write_waits_for_its_sessions_tentative_ones
        a_shared_token_carries_its_sessions_dependencies
        an_invalid_token_is_rejected
        a_reply_reports_whether_it_is_tentative
        an_idle_shard_that_is_cut_off_may_return_behind
        monotonic_reads_hold_on_a_lagging_node
        a_write_on_a_crashed_node_blocks_only_its_own_session
        a_reader_depends_on_the_write_that_it_read
        a_session_that_saw_a_deletion_does_not_see_the_key_again
    }
    slow_nodes {
        a_new_leader_whose_disk_hangs_gives_way
        a_node_with_a_hung_disk_follows_the_users_and_forwards_its_requests
        a_slow_node_leads_a_shard_that_no_other_node_can
        a_slow_node_takes_over_if_the_preferred_replica_lags
        a_slow_node_takes_the_place_of_one_that_has_recovered
        intermittent_slowness_moves_leaders_only_at_first
        leaders_leave_a_delayed_node_and_return
        leaders_leave_a_slow_disk_and_return
        leaders_leave_two_delayed_nodes_of_five_on_every_worker
        no_leader_moves_if_all_disks_are_slow
        no_leader_moves_unless_one_node_stands_out
    }
    regions {
        a_head_office_keeps_all_levels_while_its_shops_are_offline
        a_silent_region_keeps_its_replicas
        leaders_follow_the_order_of_the_voter_regions
        requests_stay_in_their_region
    }
    snapshots {
        an_offer_to_a_dead_node_does_not_delay_its_return
        a_short_absence_from_a_large_shard_needs_no_snapshot
        a_large_shard_does_not_outrun_its_snapshot
        entries_for_a_snapshot_use_only_spare_memory
        a_rebuilt_replica_continues_with_the_log
        a_snapshot_waits_for_a_slow_disk
        a_snapshot_that_has_arrived_outlasts_its_leader
        a_follower_behind_a_truncated_log_gets_a_snapshot
        a_lost_piece_of_a_snapshot_is_sent_again
        a_node_starts_from_its_snapshot_and_the_log_after_it
        an_idle_cluster_catches_up_a_follower_behind_a_truncated_log
        a_transfer_restarts_after_its_receiver_crashes
        a_new_leader_takes_over_a_transfer_after_its_sender_crashes
        a_tombstone_travels_with_the_snapshot
        a_late_snapshot_offer_does_not_roll_a_follower_back
        the_dedup_table_travels_with_the_snapshot
        the_marks_of_tentative_operations_travel_with_the_snapshot
    }
    tentative {
        a_reply_that_lacks_acknowledgements_is_dropped_after_its_deadline
        a_retried_expiry_whose_time_has_passed_ends_no_later_value
        a_retry_waits_for_its_acknowledgements_like_the_first_attempt
        a_spare_copy_follows_a_write_that_was_committed_as_the_link_broke
        a_copy_stays_usable_after_the_first_write_of_its_value_has_expired
        a_spare_copy_travels_with_a_value_that_expires_on_the_way
        a_deletion_holds_against_a_late_hint
        a_graceful_stop_fails_no_forwarded_weak_write
        a_hint_is_handed_over_when_its_shard_can_be_reached
        a_hint_loses_to_a_strong_write_and_appears_in_the_conflict_log
        a_late_increment_recreates_a_deleted_key
        a_member_that_was_added_again_survives_its_removal
        a_strong_deletion_is_not_undone_by_a_write_that_had_not_seen_it
        a_strong_write_hides_a_weak_one_as_soon_as_it_is_seen
        a_weak_deletion_holds_against_a_late_hint
        a_weak_overwrite_does_not_hide_the_strong_write_beneath
        a_weak_write_is_resolved_once_however_often_it_is_submitted
        a_weak_write_loses_to_a_strong_write_that_it_had_not_seen
        a_weak_write_of_the_wrong_type_is_rejected_when_it_is_resolved
        a_weak_write_that_had_seen_the_strong_one_takes_effect
        an_expiry_supersedes_nothing_by_itself
        an_increment_over_a_strong_write_adds_to_it
        an_older_weak_write_does_not_bring_a_deleted_key_back
        an_origin_submits_its_writes_after_a_restart
        an_origins_writes_are_resolved_in_order
        counters_on_both_sides_of_a_partition_add_up
        hash_fields_of_both_sides_are_merged_field_by_field
        list_pushes_of_both_sides_are_kept_once_each
        a_write_with_one_acknowledgement_is_lost_with_its_disk
        the_newer_of_two_weak_writes_wins_when_it_is_resolved_first
        the_newer_of_two_weak_writes_wins_when_it_is_resolved_last
        a_write_with_two_acknowledgements_survives_its_origin
        the_overlay_shows_the_write_that_will_win
    }
}
