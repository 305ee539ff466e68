//! One story for each rule of cross-shard requests, blocking commands, weak writes and stable
//! reads. Each must pass, and with the feature `planted` it must fail with the bug that breaks the
//! rule.
//!
//! Three nodes lead the shards of `b`, `c` and `a`. The shard of `b` is the home shard.

mod batches;
mod blocked_clients;
mod bundles;
mod documents;
mod fields;
mod home_request_ids;
mod large_values;
mod late_renewals;
pub(crate) mod locks;
mod offline;
mod order;
mod replaced_origin;
mod retried_writes;
mod returns;
mod shipped_calls;
mod stable;
mod stored_transactions;
mod summaries;
mod timing;

use crate::cluster::Cluster;
use crate::cluster::lines::words;
use instruments::Planted;
use proto::ids::{ConnectionId, GroupId, ShardId, Slot};
use proto::log::entry::LogEntry;
use proto::peer::Message;
use proto::peer::sequencer::BatchMessage;
use proto::request::command::Request;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use shard::StateMachine;

/// The nodes, and the shards that they lead.
const B: usize = 0;
const CLIENT: usize = 1;
const A: usize = 2;

fn group(node: usize) -> GroupId {
    ShardId(node as u32).group()
}

#[track_caller]
pub(crate) fn only_without(bug: Planted, ends_well: impl Fn(Planted) -> bool) {
    assert!(ends_well(Planted::Nothing), "the rule is broken");
    assert!(!bug.is(bug) || !ends_well(bug), "{bug:?} is not caught");
}

#[track_caller]
fn story(bug: Planted, ends_well: impl Fn(&mut Cluster) -> bool) {
    only_without(bug, |planted| ends_well(&mut each_leads_its_shard(planted)));
}

fn each_leads_its_shard(planted: Planted) -> Cluster {
    with_one_leader_each(Cluster::with_bug(3, 3, planted).upgraded())
}

fn with_one_leader_each(mut cluster: Cluster) -> Cluster {
    cluster.until("each leads its shard", |cluster| {
        let routing = cluster.cores[CLIENT].as_ref().expect("the node is running").routing();
        (0..3).all(|node| routing.group_leader(group(node)).is_some_and(|(_, id)| id.0 == node as u64 + 1))
    });
    cluster
}

fn is_outcome(message: &Message) -> bool {
    matches!(message, Message::Batch { message: BatchMessage::Outcome { .. }, .. })
}

/// The reply to a request, unless it fails.
pub(crate) fn reply_of(cluster: &mut Cluster, at: usize, request: u64) -> Option<Reply> {
    match cluster.outcome_of(at, request, "a reply") {
        Outcome::Done { reply, .. } => Some(reply),
        Outcome::Failed(_) => None,
    }
}

/// Whether a message tells node `at` the entries or the clock of node `of`.
fn is_news(message: &Message, of: usize, at: usize) -> bool {
    match message {
        Message::Consensus { group: id, to, .. } => *id == group(of) && to.node().0 == at as u64 + 1,
        other => matches!(other, Message::Announce(_)),
    }
}

/// Sends a request, and lets time pass in which such messages are lost. Returns its number.
fn send_losing(cluster: &mut Cluster, body: Request, lost: fn(&Message) -> bool, ms: u64) -> u64 {
    cluster.lost = Some(Box::new(lost));
    let request = cluster.send_request(CLIENT, body);
    cluster.pass(ms);
    cluster.lost = None;
    request
}

fn in_the_end(cluster: &mut Cluster, line: &str) -> Reply {
    cluster.pass(2_000);
    let body = proto::commands::parse_request(&words(line)).expect(line).request;
    // Another connection than those of the story, and at a node that no story cuts off.
    let at = if cluster.cores[A].is_some() { A } else { CLIENT };
    let request = cluster.send_by(at, ConnectionId(99), body);
    reply_of(cluster, at, request).unwrap_or_else(|| Reply::error("failed"))
}

/// The state after these entries. Between them it travels in a snapshot.
fn after(planted: Planted, entries: &[LogEntry]) -> StateMachine {
    let mut machine = StateMachine::before_log(Slot(0), 16_384).with_planted(planted);
    for entry in entries {
        let frozen = machine.freeze();
        assert!(machine.restore(frozen.slots.into_iter().collect(), &frozen.tables));
        machine.apply(&postcard::to_vec(entry).expect("in-memory operations cannot fail"));
    }
    machine
}
