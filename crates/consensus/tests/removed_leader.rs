//! A leader that applies its own removal while it still has a log write in flight.

use crate::group::Group;
use bytes::Bytes;
use consensus::Reconfiguration;

#[test]
fn a_removed_leader_steps_down_when_its_pending_write_completes() {
    let mut group = Group::new(3, Default::default());
    let leader = group.elect();
    group.replica(leader).reconfigure(&[Reconfiguration::Remove(leader)], false);
    group.work(leader, true);
    assert!(group.replica(leader).propose([Bytes::from_static(b"entry")]));
    let pending = group.work(leader, false).expect("the entry has to be written");
    group.settle(Some(leader));

    let replica = group.replica(leader);
    assert!(replica.view().leads && !replica.is_named(), "it has applied its removal and still leads");
    replica.persisted(pending);
    assert_eq!(replica.poisoned(), None, "the Raft library panicked");
    assert!(!replica.view().leads);
}
