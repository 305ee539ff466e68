//! The rules of blocking commands.

use super::{A, B, CLIENT, each_leads_its_shard, group, story};
use crate::cluster::Cluster;
use crate::cluster::lines::{transaction, words};
use node::core::inspect::whole_node::WholeNode;
use node::planted::Planted;
use proto::command::{Command, Request};
use proto::commands::parse;
use proto::peer::Message;
use proto::reply::Reply;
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
    assert!(matches!(cluster.reply_to(CLIENT, request), Reply::ByKey(_)));
}
