//! A power failure of all nodes at once loses no acknowledged write.
//!
//! `kill -9` cannot show this, because the page cache survives it. Here the whole cluster is on its
//! own file system, on a loop device. The file system's shutdown call drops all data that was not
//! fsynced. This needs root and `xfs_io`.

use crate::support::disks::LoopDisk;
use crate::support::harness::TestCluster;
use crate::support::workload::Load;

#[test]
#[ignore = "soak: needs root and xfs_io"]
fn a_power_cut_of_all_nodes_at_once_loses_nothing_that_was_acknowledged() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let power = LoopDisk::make(dir.path());
    let data = power.mount.join("cluster");
    let mut cluster = TestCluster::start_with(3, |plan| plan.data = data);
    let client = cluster.client();
    let load = Load::start(&client, "power");
    for _ in 0..2 {
        load.wait_for_ops(300);
        power.cut();
        cluster.kill_all(&[1, 2, 3]);
        assert!(power.off() && power.on(), "the file system comes back");
        for id in 1..=3 {
            cluster.restart(id).expect("it starts");
        }
        cluster.wait_for_service();
    }
    load.wait_for_ops(300);
    let history = load.finish();
    history.assert_linearizable();
    history.assert_durable(&client);
    cluster.stop_all().expect("they stop");
    drop(cluster);
}
