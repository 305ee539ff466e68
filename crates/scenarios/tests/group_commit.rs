//! Concurrent writes share an fsync, even if they all go to one shard.

use crate::cluster::Cluster;
use crate::cluster::lines::words;
use proto::ids::ConnectionId;

/// Sends a write for each client. Returns the number of replies that come while no time passes.
fn write(cluster: &mut Cluster, clients: std::ops::Range<u64>) -> usize {
    for client in clients {
        let body = proto::commands::parse_request(&words("INCR n")).expect("a data command").request;
        cluster.send_by(0, ConnectionId(100 + client), body);
    }
    for _ in 0..10 {
        cluster.step_and_flush();
    }
    std::mem::take(&mut cluster.answers).len()
}

#[test]
fn a_batch_waits_for_as_many_writes_as_the_last_one_had() {
    let mut cluster = Cluster::new(1, 1).upgraded();
    cluster.pass(3_000);
    assert_eq!(write(&mut cluster, 0..8), 8);
    assert_eq!(write(&mut cluster, 0..7), 0, "the eighth client is expected");
    assert_eq!(write(&mut cluster, 7..8), 8);

    assert_eq!(write(&mut cluster, 0..1), 0);
    cluster.pass(1);
    assert_eq!(write(&mut cluster, 0..0), 1, "the delay is over");
    assert_eq!(write(&mut cluster, 0..1), 1, "a lone client no longer waits");
}
