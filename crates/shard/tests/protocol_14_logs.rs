//! The logs of clusters with the rules of release c26d711 keep their replies and states.
//!
//! No node writes such logs any more. Release 4c70e215 recorded them from simulated clusters, in
//! `fixtures/protocol-14`, and they never change. A file has these lines for each shard that was
//! written to:
//!
//! ```text
//! shard FIRST-SLOT SLOTS NODE…
//! entry HEX                      for each entry; the Raft library's own are empty
//! digests STATE SNAPSHOT         what the release computed after the last one
//! ```

use crate::stored_tables::unhex;
use proto::ids::{NodeId, Slot};
use proto::log::tentative::SupersedeReason;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use shard::arbitration::Verdict;
use shard::{Applied, StateMachine};

/// The shards of a fixture after their last entries, and the results of all their writes.
#[derive(Default)]
struct Replay {
    shards: Vec<StateMachine>,
    results: Vec<String>,
}

impl Replay {
    /// Applies all entries, and checks the digests.
    fn of(fixture: &str) -> Replay {
        let mut replay = Replay::default();
        for line in fixture.lines() {
            let (kind, rest) = line.split_once(' ').unwrap_or((line, ""));
            if kind == "shard" {
                replay.shards.push(empty_shard(rest));
                continue;
            }
            let shard = replay.shards.last_mut().expect("a fixture begins with a shard");
            if kind == "entry" {
                replay.results.extend(describe(&shard.apply(&unhex(rest))));
            } else {
                assert_eq!(line, format!("digests {:032x} {:032x}", shard.digest(), shard.freeze().digest()));
            }
        }
        replay
    }

    /// Whether a key of the last shard exists.
    fn has_key(&self, key: &str) -> bool {
        let shard = self.shards.last().and_then(StateMachine::as_shard).expect("a shard");
        shard.state().get(key.as_bytes()).is_some()
    }
}

fn empty_shard(line: &str) -> StateMachine {
    let numbers: Vec<u16> = line.split(' ').map(|word| word.parse().expect("a number")).collect();
    let nodes = numbers[2..].iter().map(|node| NodeId(u64::from(*node))).collect();
    StateMachine::before_log(Slot(numbers[0]), numbers[1]).with_initial_members(nodes)
}

/// What the client of a strong write or the origin of a weak one learns.
fn describe(applied: &Applied) -> Option<String> {
    match applied {
        Applied::Write { outcome: Outcome::Done { reply, .. }, dots, fresh, .. } => {
            let reply = match reply {
                Reply::Int(number) => number.to_string(),
                reply if *reply == Reply::OK => "OK".to_owned(),
                other => panic!("unexpected reply {other:?}"),
            };
            let repeated = if *fresh { "" } else { " again" };
            let dependency = if dots.is_empty() { "" } else { ", with a dependency" };
            Some(format!("{reply}{repeated}{dependency}"))
        }
        Applied::Write { outcome, .. } => panic!("unexpected outcome {outcome:?}"),
        Applied::Tentative { verdict, .. } => Some(match verdict {
            Verdict::Applied => "applied".to_owned(),
            Verdict::Superseded(SupersedeReason::Floor(_)) => "lost to the gc floor".to_owned(),
            Verdict::Superseded(SupersedeReason::Strong(_)) => "lost to a strong write".to_owned(),
            other => panic!("unexpected verdict {other:?}"),
        }),
        _ => None,
    }
}

/// Node 5 has no replica, so no tombstone was kept for its hint, which arrived long after `DEL b`.
#[test]
fn a_deletion_holds_after_its_tombstone_was_dropped() {
    let replay = Replay::of(include_str!("fixtures/protocol-14/deletion.txt"));
    assert_eq!(replay.results, ["OK", "1", "lost to the gc floor"]);
    assert!(!replay.has_key("b"));
}

/// A hint of a node without a replica arrived long after a causal `SET b` and `DEL b`, and no
/// tombstone was kept for it.
#[test]
fn a_weak_deletion_holds_after_its_tombstone_was_dropped() {
    let replay = Replay::of(include_str!("fixtures/protocol-14/weak-deletion.txt"));
    assert_eq!(replay.results, ["applied", "applied", "lost to the gc floor"]);
    assert!(!replay.has_key("b"));
}

#[test]
fn a_hint_loses_to_a_strong_write() {
    let replay = Replay::of(include_str!("fixtures/protocol-14/hint.txt"));
    assert_eq!(replay.results, ["OK", "lost to the gc floor"]);
    assert!(replay.has_key("b"));
}

/// The causal write came after the strong one, but its replica had not applied that yet.
#[test]
fn a_weak_write_loses_to_a_strong_one_that_it_has_not_seen() {
    let replay = Replay::of(include_str!("fixtures/protocol-14/unseen-write.txt"));
    assert_eq!(replay.results, ["OK", "lost to a strong write"]);
    assert!(replay.has_key("k"));
}

/// Two increments are each retried in a new session. Only the second has read a weak write, whose
/// origin has an earlier, unresolved write in another shard.
#[test]
fn a_repeated_reply_depends_only_on_what_the_first_one_saw() {
    let replay = Replay::of(include_str!("fixtures/protocol-14/retries.txt"));
    let expected = ["applied", "1", "2, with a dependency", "1 again", "2 again, with a dependency", "OK"];
    assert_eq!(replay.results, expected);
}

/// A node with four workers accepted two causal writes of `a` behind a slow increment.
#[test]
fn pipelined_weak_writes_keep_their_order() {
    let replay = Replay::of(include_str!("fixtures/protocol-14/pipeline.txt"));
    assert_eq!(replay.results, ["OK", "1", "1", "applied", "applied"]);
    assert!(replay.has_key("a"));
}
