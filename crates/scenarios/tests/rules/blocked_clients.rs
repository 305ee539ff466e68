//! The rules of blocking commands.

use super::{A, B, CLIENT, each_leads_its_shard, group, is_outcome, story};
use crate::cluster::lines::{transaction, words};
use crate::cluster::{Cluster, text};
use instruments::Planted;
use node::WholeNode;
use proto::commands::parse;
use proto::ids::ConnectionId;
use proto::peer::Message;
use proto::request::command::{Command, Request};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::watch::WatchRequest;

/// How many of the lists `a` and `b` are left, if this happens while a client waits at both.
fn left_after(cluster: &mut Cluster, happens: impl Fn(&mut Cluster)) -> Reply {
    cluster.send(CLIENT, "BLPOP a b 0");
    cluster.pass(100);
    happens(cluster);
    cluster.pass(2_000);
    cluster.call(A, "EXISTS a b")
}

#[test]
fn blocked_clients_register_with_a_new_leader() {
    story(Planted::WaitersLostOnFailover, |cluster| {
        Reply::Int(0)
            == left_after(cluster, |cluster| {
                cluster.kill(B);
                cluster.call(A, "RPUSH b element");
            })
    });
}

#[test]
fn an_element_of_a_transaction_wakes() {
    story(Planted::WokenByPushesOnly, |cluster| {
        Reply::Int(0)
            == left_after(cluster, |cluster| {
                cluster.send_request(A, transaction(vec![], &["RPUSH b element", "INCR c"]));
            })
    });
}

#[test]
fn a_client_that_two_shards_wake_takes_one_element() {
    story(Planted::TwoPopsAtOnce, |cluster| {
        Reply::Int(1)
            == left_after(cluster, |cluster| {
                cluster.send(A, "RPUSH a one");
                cluster.send(B, "RPUSH b other");
            })
    });
}

/// `blocked_clients` of the client's node.
fn blocked(cluster: &Cluster) -> usize {
    let core = cluster.cores[CLIENT].as_ref().expect("the node is running");
    WholeNode(vec![core]).info_stats(cluster.now).waiting_clients
}

#[test]
fn a_client_counts_as_blocked_once_every_leader_has_registered_it() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    cluster.lost =
        Some(Box::new(|message| matches!(message, Message::Waiting { group: id, .. } if *id == group(A))));
    let request = cluster.send(CLIENT, "BLPOP a b 0");
    cluster.pass(200);
    assert_eq!(blocked(&cluster), 0);
    cluster.lost = None;
    cluster.until("the client counts", |cluster| blocked(cluster) == 1);
    cluster.call(A, "RPUSH a element");
    cluster.reply_to(CLIENT, request);
    assert_eq!(blocked(&cluster), 0);
}

#[test]
fn a_watch_that_counts_as_blocked_gets_the_next_change() {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::Pull { .. })));
    let read = parse(&words("XREAD BLOCK 0 STREAMS __change__:a $")).expect("a valid command");
    let watch = WatchRequest::of(&read).expect("it names a change stream");
    let request = cluster.send_request(CLIENT, Request::new(Command::Changes(watch)));
    cluster.pass(50);
    assert_eq!(blocked(&cluster), 0);
    cluster.lost = None;
    cluster.until("the client counts", |cluster| blocked(cluster) == 1);
    cluster.call(A, "SET a 1");
    std::assert_matches!(cluster.reply_to(CLIENT, request), Reply::ByKey(_));
}

#[test]
fn a_sleeping_watch_gets_a_batch_whose_commit_time_the_shard_has_passed() {
    story(Planted::SharedPullIgnoresLocks, |cluster| {
        let read = parse(&words("XREAD BLOCK 5000 STREAMS __change__:a $")).expect("a valid command");
        let watch =
            Request::new(Command::Changes(WatchRequest::of(&read).expect("it names a change stream")));
        let request = cluster.send_by(CLIENT, ConnectionId(1_000), watch);
        cluster.pass(1_000);
        cluster.lost = Some(Box::new(is_outcome));
        cluster.send_request(CLIENT, transaction(Vec::new(), &["INCR a", "INCR b"]));
        cluster.pass(100);
        cluster.call(A, "SET {a}other v");
        cluster.pass(1_000);
        cluster.lost = None;
        matches!(cluster.reply_to(CLIENT, request), Reply::ByKey(_))
    });
}

/// Lets a client on a new connection wait for the lock `b`.
fn queue_for_lock(cluster: &mut Cluster, node: usize, name: &str, ttl_ms: u64) -> u64 {
    let command = parse(&words(&format!("BSETNX b {name} {ttl_ms} 0"))).expect("a command");
    cluster.next_request += 1;
    cluster.send_by(node, ConnectionId(1_000 + cluster.next_request), Request::new(command))
}

#[test]
fn waiters_get_a_lock_in_the_order_of_their_arrival() {
    let cluster = &mut each_leads_its_shard(Planted::Nothing);
    cluster.call(B, "SET b holder");
    let waiters = [(A, "first"), (CLIENT, "second"), (A, "third")].map(|(node, name)| {
        let request = queue_for_lock(cluster, node, name, 60_000);
        cluster.pass(20);
        (node, name, request)
    });
    // The holder queues again at the leader, just as it releases the lock.
    cluster.send(B, "DEL b");
    let again = queue_for_lock(cluster, B, "holder", 60_000);
    for (node, name, request) in waiters.into_iter().chain([(B, "holder", again)]) {
        assert_eq!(cluster.reply_to(node, request), Reply::OK);
        assert_eq!(cluster.call(B, "GETDEL b"), text(name));
    }
}

#[test]
fn a_waiter_that_has_changed_nodes_keeps_its_position() {
    let cluster = &mut each_leads_its_shard(Planted::Nothing);
    cluster.call(B, "SET b holder");
    queue_for_lock(cluster, A, "later", 60_000);
    cluster.pass(100);
    let moved = cluster.send(CLIENT, "BSETNX b earlier 60000 0 WAITED 500");
    cluster.pass(20);
    cluster.call(B, "DEL b");
    assert_eq!(cluster.reply_to(CLIENT, moved), Reply::OK);
}

#[test]
fn a_lock_passes_on_when_it_expires_and_through_a_failover() {
    let cluster = &mut each_leads_its_shard(Planted::Nothing);
    cluster.call(B, "SET b holder PX 3000");
    let first = queue_for_lock(cluster, A, "first", 500);
    cluster.pass(20);
    let second = queue_for_lock(cluster, CLIENT, "second", 60_000);
    cluster.pass(20);
    cluster.kill(B);
    assert_eq!(cluster.reply_to(A, first), Reply::OK);
    assert_eq!(cluster.call(A, "GET b"), text("first"));
    assert_eq!(cluster.reply_to(CLIENT, second), Reply::OK);
    assert_eq!(cluster.call(A, "BSETNX b late 1000 0.05"), Reply::NilArray);
    assert_eq!(cluster.call(A, "GET b"), text("second"));
}

#[test]
fn an_isolated_node_fails_only_the_blocked_clients_that_chose_a_strong_level() {
    let cluster = &mut each_leads_its_shard(Planted::Nothing);
    let command = parse(&words("BLPOP a 0")).expect("a command");
    let plain = cluster.send_by(CLIENT, ConnectionId(1_000), Request::new(command));
    let named = cluster.send(CLIENT, "BLPOP@linearizable a 0");
    cluster.pass(100);
    cluster.part(&[CLIENT]);
    let outcome = cluster.outcome_of(CLIENT, named, "a reply");
    std::assert_matches!(outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::NoQuorum);
    cluster.part(&[]);
    cluster.call(A, "RPUSH a element");
    assert_eq!(cluster.reply_to(CLIENT, plain), Reply::Array(vec![text("a"), text("element")]));
}
