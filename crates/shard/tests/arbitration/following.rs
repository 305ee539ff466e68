//! A weak write follows more commits than it has seen (*Mixed levels*).

use super::harness::{Rules, Shard, hearing, operation};
use proto::limits::PROMPT_WRITE_MS;
use proto::log::tentative::{Heard, SupersedeReason};
use shard::arbitration::Verdict;

/// Resolves `SET k weak`, which has seen nothing and is accepted at 100 ms, at this time.
fn resolve_at(shard: &mut Shard, wall_ms: u64, heard: Heard) -> Verdict {
    shard.at(wall_ms);
    shard.commit(&hearing(heard, operation(1, 1, 100, "SET k weak")))
}

#[test]
fn a_write_follows_what_its_node_has_heard_of_however_late_it_arrives() {
    let mut shard = Shard::new(Rules::Current);
    let time = shard.strong("SET k strong");
    assert_eq!(resolve_at(&mut shard, 60_000, Heard { time, is_live: false }), Verdict::Applied);
    assert_eq!(shard.get("k").as_deref(), Some("weak"));
}

#[test]
fn a_write_of_a_connected_node_follows_earlier_commits_only_while_it_is_prompt() {
    let mut shard = Shard::new(Rules::Current);
    let connected = Heard { time: shard.now(), is_live: true };
    let lost = Verdict::Superseded(SupersedeReason::Strong(shard.strong("SET k strong")));
    let late_ms = 100 + PROMPT_WRITE_MS;
    assert_eq!(resolve_at(&mut shard.restored(), late_ms - 1, connected), Verdict::Applied);
    assert_eq!(resolve_at(&mut shard.restored(), late_ms, connected), lost);
    assert_eq!(resolve_at(&mut shard, 100, Heard { is_live: false, ..connected }), lost);
}

#[test]
fn a_prompt_write_loses_to_a_strong_write_that_overtakes_it() {
    let mut shard = Shard::new(Rules::Current);
    let connected = Heard { time: shard.now(), is_live: true };
    shard.at(100);
    let strong = shard.strong("SET k strong");
    assert_eq!(resolve_at(&mut shard, 102, connected), Verdict::Superseded(SupersedeReason::Strong(strong)));
}
