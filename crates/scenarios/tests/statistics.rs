//! The statistics for INFO. Each event counts once in the cluster: at the client's node or at the
//! shard's leader.

use crate::cluster::Cluster;
use metadata::state::Change;
use node::{InfoStats, WholeNode};
use proto::ids::NodeId;
use proto::request::outcome::Lookups;
use proto::values::reply::Reply;
use worker::io::Input;

fn figures(cluster: &Cluster, at: usize) -> InfoStats {
    WholeNode(vec![cluster.cores[at].as_ref().expect("the node is running")]).info_stats(cluster.now)
}

#[test]
fn a_lookup_counts_at_the_clients_node() {
    let mut cluster = Cluster::new(3, 8);
    cluster.ready();
    for key in 0..8 {
        // Different nodes lead these shards.
        cluster.call(1, &format!("SET key:{key} v"));
        cluster.call(1, &format!("GET key:{key}"));
        cluster.call(1, &format!("GET@sequential key:{key}"));
    }
    assert_eq!(figures(&cluster, 1).lookups, Lookups { hits: 16, misses: 0 });
    for (line, hits, misses) in [
        ("GET nothing", 0, 1),
        ("MGET key:1 nothing key:2", 2, 1),
        ("EXISTS key:1 key:1", 2, 0),
        ("HGET nothing field", 0, 1),
        ("GETDEL key:1", 1, 0),
        ("GETDEL key:1", 0, 1),
        ("SET key:2 w GET", 1, 0),
        ("SET key:2 w", 0, 0),
        ("INCR number", 0, 0),
        ("MEMORY USAGE key:2", 0, 0),
        ("SCAN 0 COUNT 100", 0, 0),
    ] {
        let before = figures(&cluster, 1).lookups;
        cluster.call(1, line);
        let after = figures(&cluster, 1).lookups;
        assert_eq!((after.hits - before.hits, after.misses - before.misses), (hits, misses), "{line}");
    }
    assert_eq!((figures(&cluster, 0).lookups, figures(&cluster, 2).lookups), Default::default());
}

#[test]
fn a_read_of_several_shards_counts_its_keys_once_even_if_it_is_repeated() {
    use instruments::marks::{self, Mark};
    let mut cluster = Cluster::new(3, 8).upgraded();
    cluster.call(0, "MSET a 1 b 2");
    marks::take();
    cluster.call(1, "MGET a b nothing");
    assert!(marks::take().0[Mark::ReadLooksAgain as usize] > 0);
    assert_eq!(figures(&cluster, 1).lookups, Lookups { hits: 2, misses: 1 });
}

#[test]
fn an_expired_key_counts_once_in_the_cluster() {
    let mut cluster = Cluster::new(3, 8);
    cluster.ready();
    for key in 0..8 {
        cluster.call(0, &format!("SET brief:{key} v PX 400"));
    }
    cluster.call(0, "SET long v PX 100000");
    cluster.call(0, "SET for-ever v");
    cluster.until("node 1 has them all", |cluster| figures(cluster, 0).expiring_keys == 9);
    // The mean is (8 × 400 + 100,000) / 9, and less than 400 ms have passed.
    let mean_ttl_ms = figures(&cluster, 0).mean_ttl_ms;
    assert!((11_066..=11_466).contains(&mean_ttl_ms), "{mean_ttl_ms}");
    // A read of a key after its expiry moves the time of its shard on.
    for _ in 0..400 {
        cluster.round();
    }
    for key in 0..8 {
        assert_eq!(cluster.call(0, &format!("GET brief:{key}")), Reply::Nil);
    }
    let expired = |cluster: &Cluster| (0..3).map(|at| figures(cluster, at).expired_keys).sum::<u64>();
    cluster
        .until("the brief ones are gone", |cluster| (0..3).all(|at| figures(cluster, at).expiring_keys == 1));
    assert_eq!(expired(&cluster), 8);
}

#[test]
fn expired_keys_stay_counted_when_their_replicas_move_away() {
    let mut cluster = Cluster::new(4, 4).upgraded();
    for key in 0..40 {
        cluster.call(0, &format!("SET brief:{key} v PX 100"));
        cluster.call(0, &format!("SET long:{key} v EX 1000"));
    }
    let expired = |cluster: &Cluster| (0..4).map(|at| figures(cluster, at).expired_keys).sum::<u64>();
    cluster.until("the brief ones are gone", |cluster| expired(cluster) == 40);
    assert_ne!(figures(&cluster, 2).expired_keys, 0);
    cluster.inputs.push_back((0, Input::Change { change: Change::Drain { node: NodeId(3), drains: true } }));
    cluster.until("it has no replicas", |cluster| figures(cluster, 2).expiring_keys == 0);
    assert_eq!(expired(&cluster), 40);
}

#[test]
fn a_reply_that_depends_on_a_tentative_write_ends_a_span_of_independent_replies() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let spans_after = |cluster: &mut Cluster, lines: &[&str]| {
        for line in lines {
            cluster.call(0, line);
        }
        cluster.pass(30);
        [0, 1, 2].map(|at| figures(cluster, at).independent_reply_spans)
    };
    assert_eq!(spans_after(&mut cluster, &[]), [0; 3]);
    assert_eq!(spans_after(&mut cluster, &["INCR a", "INCR b"]), [1; 3]);
    let lines = ["SET@causal cause 1", "SET@causal weak 1", "INCR weak", "INCR a", "INCR b"];
    assert_eq!(spans_after(&mut cluster, &lines), [2; 3]);
}
