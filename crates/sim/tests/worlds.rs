//! A few small worlds pass, and give their checkers something to check. CI and the soak run more
//! seeds with the `sim` command.

use sim::params::aims::Aim;
use sim::runner::{Options, RunResult, run};

/// Runs worlds of one kind until one satisfies `is_enough`. All of them must pass.
fn assert_some_world(aim: Aim, is_enough: impl Fn(&RunResult) -> bool) {
    let is_found = (1..=20).any(|seed| {
        let result = run(seed, Options { aim: Some(aim), ..Options::default() });
        assert_eq!(result.failure, None, "repeat it with: sim --seed {seed} --aim {aim}");
        is_enough(&result)
    });
    assert!(is_found, "the worlds of the aim {aim} check too little");
}

#[test]
fn weak_operations_are_acknowledged_under_faults() {
    assert_some_world(Aim::Weak, |result| result.faults > 0 && result.checked.weak_replies >= 100);
}

#[test]
fn a_world_without_the_main_workload_commits_transactions() {
    assert_some_world(Aim::Transactions, |result| result.stats.operations == 0 && result.stats.batches >= 20);
}

#[test]
fn a_drill_runs_without_contention() {
    assert_some_world(Aim::LostShards, |result| {
        result.stats.drills.outages > 0 && !result.stats.has_contended
    });
}

#[test]
fn changes_of_users_are_acknowledged_under_faults() {
    assert_some_world(Aim::Users, |result| result.faults > 0 && result.evidence.user_changes >= 10);
}

#[test]
fn watchers_receive_the_committed_changes_under_faults() {
    assert_some_world(Aim::Watches, |result| result.faults > 0 && result.evidence.watched_changes >= 100);
}

#[test]
fn an_archive_equals_the_backups_under_faults() {
    assert_some_world(Aim::Archives, |result| result.faults > 0 && result.evidence.replayed_shards >= 6);
}

#[test]
fn documents_keep_every_uncontested_edit_under_faults() {
    assert_some_world(Aim::Documents, |result| result.faults > 1);
}
