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
        load.goes_on(300);
        cluster.stop(id).expect("it stops well");
        load.goes_on(300);
        cluster.restart(id).expect("it starts");
        cluster.serves();
    }
    load.goes_on(300);
    let history = load.finish();
    assert!(history.errors.is_empty(), "{:?}", history.errors);
    history.is_linearizable();
    history.is_all_there(&client);
    cluster.leads_evenly();
    eprintln!("longest operation: {:?}", history.longest);
}
