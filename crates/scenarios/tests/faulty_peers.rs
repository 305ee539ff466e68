//! Messages with a valid checksum and invalid content do not stop the node that receives them.

use crate::cluster::{Cluster, text};
use bytes::Bytes;
use proto::ids::{GroupId, Slot};
use proto::peer::{Message, SnapshotStep};
use std::cell::Cell;
use std::rc::Rc;

/// Lets a replica catch up from a snapshot. `damage` gets each step of the transfer until it
/// returns that it has done its work.
fn a_snapshot_arrives_despite(mut damage: impl FnMut(&mut SnapshotStep) -> bool + 'static) {
    let shard = GroupId(1);
    let mut cluster = Cluster::new(3, 2).upgraded();
    cluster.kill(2);
    // The key is in the first shard, whose leader then drops the entries.
    let value = "x".repeat(1_000_000);
    for _ in 0..20 {
        cluster.call(0, &format!("SET b {value}"));
    }
    cluster.call(0, "SET b last");
    let is_damaged = Rc::new(Cell::new(false));
    let seen = is_damaged.clone();
    cluster.tampers = Some(Box::new(move |_, message| {
        if let Message::Snapshot { group, step } = message
            && *group == shard
            && !seen.get()
        {
            seen.set(damage(step));
        }
    }));
    cluster.start(2);
    cluster.until("the replicas are equal", |cluster| {
        let digest = |at: usize| cluster.cores[at].as_ref().and_then(|core| core.digest(shard));
        digest(0) == digest(2)
    });
    assert!(is_damaged.get());
    assert_eq!(cluster.call(2, "WITH b eventual DO GET b"), text("last"));
}

#[test]
fn a_slot_that_is_requested_twice_is_sent_once() {
    a_snapshot_arrives_despite(|step| {
        let SnapshotStep::Want { slots, .. } = step else { return false };
        slots.extend_from_within(..);
        !slots.is_empty()
    });
}

#[test]
fn a_snapshot_with_invalid_tables_is_not_installed() {
    a_snapshot_arrives_despite(|step| {
        let SnapshotStep::Tables { data, .. } = step else { return false };
        *data = Bytes::from(vec![0xff; data.len()]);
        true
    });
}

#[test]
fn an_offer_that_omits_a_slot_is_rejected() {
    let mut damaged = Vec::new();
    a_snapshot_arrives_despite(move |step| match step {
        SnapshotStep::Offer { transfer, slots, .. } if damaged.len() < 2 => {
            damaged.push(*transfer);
            slots.pop();
            false
        }
        SnapshotStep::Want { transfer, .. } => {
            assert!(!damaged.contains(transfer), "the follower has accepted the offer");
            true
        }
        _ => false,
    });
}

#[test]
fn a_state_with_a_slot_of_another_shard_is_not_restored() {
    let mut machine = shard::StateMachine::shard(Slot(0), 1);
    let tables = machine.freeze().tables;
    assert!(machine.restore([(Slot(0), Default::default())].into(), &tables));
    assert!(!machine.restore([(Slot(1), Default::default())].into(), &tables));
}

#[test]
fn an_entry_with_a_key_of_another_shard_changes_nothing() {
    let mut cluster = Cluster::new(3, 2).upgraded();
    let changed = Rc::new(Cell::new(0));
    let seen = changed.clone();
    cluster.tampers = Some(Box::new(move |_, message| {
        let Message::Consensus { message, .. } = message else { return };
        for entry in &mut message.entries {
            let mut data = entry.data.to_vec();
            if let Some(at) = data.windows(6).position(|key| key == b"{b}key") {
                data[at + 1] = b'a';
                entry.data = data.into();
                seen.set(seen.get() + 1);
            }
        }
    }));
    for line in ["SET {b}key 1", "MSET {b}other 1 {b}key 2", "RENAME {b}key {b}new"] {
        cluster.call(0, line);
    }
    // The followers have a gap in the first node's write channel now.
    cluster.call(1, "SET {b}later 3");
    cluster.pass(100);
    assert_eq!(changed.get(), 6, "both followers get each entry");
    for at in 0..3 {
        assert_eq!(cluster.call(at, "WITH {b}later eventual DO GET {b}later"), text("3"));
    }
}
