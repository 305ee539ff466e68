//! A stopping node first transfers its leaderships, so clients see no failed operation.

use crate::support::harness::TestCluster;
use crate::support::workload::Load;

#[test]
#[ignore = "soak: slow"]
fn a_rolling_restart_under_load_fails_no_operation() {
    let mut cluster = TestCluster::start(5);
    let client = cluster.client();
    let load = Load::start(&client, "rolling");
    for id in 1..=5 {
        load.wait_for_ops(300);
        cluster.stop(id).expect("it stops well");
        load.wait_for_ops(300);
        cluster.restart(id).expect("it starts");
        cluster.wait_for_service();
    }
    load.wait_for_ops(300);
    let history = load.finish();
    assert!(history.errors.is_empty(), "{:?}", history.errors);
    history.assert_linearizable();
    history.assert_durable(&client);
    cluster.leads_evenly();
    eprintln!("longest operation: {:?}", history.longest);
}
