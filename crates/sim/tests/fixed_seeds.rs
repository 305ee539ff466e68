//! A few whole simulations, so that `cargo test` exercises the cluster under random faults. CI and
//! the soak run more seeds with the `sim` command.

use sim::faults::membership::MemberParams;
use sim::faults::upgrade::Protocol;
use sim::params::Params;
use sim::runner::{Options, run, run_with};
use sim::world::schedule::SECOND;

fn passes(seed: u64) {
    let result = run(seed, Options::default());
    assert_eq!(result.failure, None, "repeat it with: cargo run --profile soak -p sim -- --seed {seed}");
}

#[test]
#[ignore = "ci: slow"]
fn seed_1_passes() {
    passes(1);
}

#[test]
fn seed_4_passes() {
    passes(4);
}

/// The seed's world is given administrators, so that the test does not depend on that draw.
#[test]
#[ignore = "ci: slow"]
fn changes_of_users_are_acknowledged_under_faults() {
    let mut params = Params::draw(6);
    (params.nodes, params.replicas, params.max_cores) = (3, 3, 2);
    (params.members, params.protocol) = (MemberParams::default(), Protocol::Newest);
    (params.administrators, params.safety_ns) = (3, 20 * SECOND);
    let result = run_with(params, Options::default());
    assert_eq!(result.failure, None);
    assert!(result.faults > 0);
    assert!(result.evidence.user_changes >= 10, "only {} were acknowledged", result.evidence.user_changes);
}

/// The same for watchers.
#[test]
#[ignore = "ci: slow"]
fn watchers_receive_the_committed_changes_under_faults() {
    let mut params = Params::draw(6);
    (params.nodes, params.replicas, params.max_cores) = (3, 3, 2);
    (params.members, params.protocol) = (MemberParams::default(), Protocol::Newest);
    (params.watch_history_bytes, params.memory_limit_bytes, params.safety_ns) =
        (Some(64 << 10), None, 10 * SECOND);
    let result = run_with(params, Options::default());
    assert_eq!(result.failure, None);
    assert!(result.faults > 0);
    assert!(result.evidence.watched_changes >= 100, "only {} were checked", result.evidence.watched_changes);
}
