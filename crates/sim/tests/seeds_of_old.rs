//! Seeds that once showed a mistake, in the simulator or in the node. Each test is named after the
//! mistake. When a change draws other worlds from these seeds, they are worth as much as any other
//! seed, and no less.

use sim::aims::Aim;
use sim::run::{Options, run};

fn passes(seed: u64) {
    passes_in(seed, Options::default());
}

fn passes_in(seed: u64, options: Options) {
    let ended = run(seed, options);
    assert!(ended.failure.is_none(), "seed {seed}: {:?}", ended.failure);
}

/// A client was answered OOM though an earlier leader had proposed its write, which was committed
/// later.
#[test]
fn a_refusal_for_want_of_memory_is_true_of_every_attempt() {
    passes(1417);
}

/// With a full memory and a pipeline through a follower no attempt was the only one, so clients
/// never got more than UNKNOWN.
#[test]
fn a_full_memory_says_so_to_those_who_pipeline_through_a_follower() {
    passes(931);
}

/// An outage was drawn that lasted longer than the world. The node was still down when every node
/// had to serve again.
#[test]
fn healing_ends_an_outage_however_long_it_was_drawn() {
    passes(717);
}

/// A strong deletion found nothing, so the judge took it for a read. From clients that found the
/// key absent behind it, the judge demanded the causes of the deletion before it. The strong
/// deletion had wiped those away.
#[test]
fn what_a_deletion_that_found_nothing_wiped_away_is_not_asked_for() {
    let options = Options { aim: Some(Aim::Leases), ..Options::default() };
    passes_in(2418, options);
}

/// A read was lost and sent again, so it showed a newer state than the one behind it in its
/// pipeline.
#[test]
fn pipelined_reads_keep_their_order_when_one_is_lost() {
    passes(25);
}

/// The replica of a leader was to move. Its successor handed the leadership back, to spread leaders
/// evenly, before it had left the joint configuration; and so on for ever.
#[test]
fn a_leadership_is_not_handed_back_to_a_replica_that_is_about_to_leave() {
    passes(255_608_031_179_870);
}

/// A leader was removed by a change that the others had decided before it was durable at the
/// leader. The library then panicked.
#[test]
fn a_leader_may_be_removed_before_it_has_stored_the_change() {
    let options = Options { aim: Some(Aim::Members), ..Options::default() };
    passes_in(1_000_664, options);
}

/// The last word of a node that was removed for good had got lost, and sessions that had read its
/// writes waited for it for ever.
#[test]
fn nobody_waits_for_a_word_of_a_node_that_was_removed() {
    passes(100_089);
}

/// The simulator took the world for being at rest while a clogged link still held a write.
#[test]
fn a_world_is_not_at_rest_while_frames_are_held_up() {
    passes_in(101_191, Options { aim: Some(Aim::Members), ..Options::default() });
}

/// A node was lost before the cluster used its newest protocol. The old one kept the removed node
/// as a member, and the new one waited for every member.
#[test]
fn a_removed_node_does_not_hold_the_protocol_back() {
    passes_in(103_870, Options { aim: Some(Aim::Members), ..Options::default() });
}

/// The judge of transactions took the answer of a node that slept for that of the next request too.
#[test]
fn an_answer_is_judged_once() {
    passes_in(105_333, Options { aim: Some(Aim::Members), ..Options::default() });
}
