//! The rules of blocking commands.

use super::{A, B, CLIENT, story};
use crate::cluster::Cluster;
use crate::cluster::lines::transaction;
use node::planted::Planted;
use proto::reply::Reply;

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
