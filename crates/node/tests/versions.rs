//! A cluster whose nodes are upgraded one after the other. The next version is one that the nodes
//! only say they speak: it has nothing new.

use crate::cluster::{Cluster, text};
use node::core::Core;
use proto::reply::Reply;
use proto::versions::Versions;

const NEXT: u8 = Versions::OURS.newest + 1;

fn protocols(cluster: &Cluster) -> Vec<u8> {
    cluster.cores.iter().flatten().map(|core: &Core| core.directory().protocol()).collect()
}

#[test]
fn a_cluster_goes_on_to_a_version_when_every_node_speaks_it_and_never_goes_back() {
    let mut cluster = Cluster::new(3, 2);
    cluster.ready();
    let newest = [Versions::OURS.newest; 3];
    cluster.until("all use the newest version", |cluster| protocols(cluster) == newest);
    for at in 0..3 {
        assert_eq!(protocols(&cluster), newest, "before node {} is upgraded", at + 1);
        cluster.kill(at);
        cluster.speaks[at] = NEXT;
        cluster.start(at);
        assert_eq!(cluster.call((at + 1) % 3, "SET k v"), Reply::OK, "the others go on");
        cluster.ready();
        if at < 2 {
            cluster.pass(2_000);
        }
    }
    cluster.until("all use the new version", |cluster| protocols(cluster) == [NEXT; 3]);
    cluster.pass(300);
    cluster.kill(1);
    cluster.speaks[1] = Versions::OURS.newest;
    let refusal = cluster.begin(1).map(|_| ()).expect_err("an earlier version may not understand the log");
    assert!(refusal.to_string().contains("start the newer version"), "{refusal}");
    assert_eq!(cluster.call(0, "GET k"), text("v"));
}
