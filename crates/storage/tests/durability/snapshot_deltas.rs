//! Snapshots that leave out the slots of their base.

use crate::faulty_disk::{FaultyDisk, PowerLoss};
use crate::snapshots::{GROUP, Slots, digests, point, slots, write_all};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::LogIndex;
use proto::values::slots::slot_of;
use seeded::Random;
use std::sync::Arc;
use storage::disk::{self, Disk, DiskOp};
use storage::snapshot::{
    Base, SnapshotError, SnapshotWriter, file_name, read, remove_ops, remove_stale, visit_slots,
};
use storage::state::{Item, SlotState};

/// A copy of the slots, after a change of the one with this key.
fn edited(slots: &Slots, key: &str, change: impl FnOnce(&mut SlotState)) -> Slots {
    let mut slots = slots.clone();
    let (_, state) = slots.iter_mut().find(|(slot, _)| *slot == slot_of(key.as_bytes())).expect("a slot");
    change(Arc::make_mut(state));
    slots
}

pub(crate) fn with_key(slots: &Slots, key: &str) -> Slots {
    edited(slots, key, |state| _ = state.put(key.as_bytes(), Item::string(b"new", Timestamp(999))))
}

fn emptied(slots: &Slots, tag: &str) -> Slots {
    edited(slots, tag, |state| *state = SlotState::default())
}

pub(crate) fn writer(base: Option<&Base>, index: u64, slots: &Slots) -> SnapshotWriter {
    SnapshotWriter::after(base, GROUP, point(index), slots.clone(), index.to_string().into())
}

pub(crate) fn assert_reads_as(disk: &mut FaultyDisk, index: u64, slots: &Slots) {
    let found = read(disk, GROUP, LogIndex(index)).expect("a whole snapshot");
    assert_eq!((found.point, found.tables), (point(index), Bytes::from(index.to_string())));
    let found: Slots = found.slots.into_iter().map(|(slot, state)| (slot, Arc::new(state))).collect();
    assert_eq!(digests(&found), digests(slots));
}

/// A base at index 1, and a delta at index 2.
fn base_and_delta(old: &Slots, new: &Slots) -> FaultyDisk {
    let mut disk = FaultyDisk::default();
    write_all(&mut disk, writer(None, 1, old), 1);
    write_all(&mut disk, writer(Some(&Base::new(LogIndex(1), old)), 2, new), 1);
    disk
}

#[test]
fn a_delta_has_only_the_changed_and_the_emptied_slots() {
    let old = slots(500, 200, 1);
    let new = emptied(&with_key(&old, "{1}a"), "{2}");
    let mut disk = base_and_delta(&old, &new);
    assert_reads_as(&mut disk, 2, &new);
    let [base, delta] = [1, 2].map(|index| disk.content(&file_name(GROUP, LogIndex(index))).len());
    assert!(4 * delta < base, "{delta} and {base} bytes");
    assert!(
        visit_slots(&mut disk, GROUP, LogIndex(2), &mut |_| ()).is_err(),
        "a backup needs full snapshots"
    );
}

#[test]
fn a_damaged_missing_or_different_base_is_rejected() {
    let old = slots(6, 30, 1);
    let mut disk = base_and_delta(&old, &with_key(&old, "{1}a"));
    for name in [1, 2].map(|index| file_name(GROUP, LogIndex(index))) {
        for at in 0..disk.content(&name).len() as u64 {
            disk.flip(&name, at, 0);
            let _ = remove_stale(&mut disk, &[(GROUP, LogIndex(2))].into(), &[]);
            let error = read(&mut disk, GROUP, LogIndex(2)).expect_err("damaged");
            assert!(matches!(&error, SnapshotError::Damage { file, .. } if *file == name), "{at}: {error}");
            disk.flip(&name, at, 0);
        }
    }
    assert_eq!(disk.list().expect("list").len(), 2);
    write_all(&mut disk, writer(None, 1, &with_key(&old, "{3}a")), 1);
    std::assert_matches!(read(&mut disk, GROUP, LogIndex(2)), Err(SnapshotError::Damage { .. }));
    disk::run(&mut disk, &remove_ops(GROUP, LogIndex(1))).expect("a healthy disk");
    std::assert_matches!(read(&mut disk, GROUP, LogIndex(2)), Err(SnapshotError::Missing { .. }));
}

#[test]
fn a_crash_at_any_step_of_a_delta_or_a_merge_leaves_the_recorded_snapshot() {
    let first = slots(20, 500, 1);
    let base = Base::new(LogIndex(1), &first);
    let second = with_key(&first, "{1}a");
    let third = with_key(&second, "{2}a");
    for (base, obsolete) in [(Some(&base), &[2][..]), (None, &[1, 2])] {
        let mut writer = writer(base, 3, &third);
        let mut ops: Vec<DiskOp> = std::iter::from_fn(|| writer.next(1)).flatten().collect();
        let written = ops.len();
        ops.extend(obsolete.iter().flat_map(|index| remove_ops(GROUP, LogIndex(*index))));
        for done in 0..=ops.len() {
            let mut disk = base_and_delta(&first, &second);
            disk::run(&mut disk, &ops[..done]).expect("a healthy disk");
            disk.cut_power(&mut Random::new(done as u64), PowerLoss::Torn);
            let (index, slots, files) =
                if done > written { (3, &third, 3 - obsolete.len()) } else { (2, &second, 2) };
            remove_stale(&mut disk, &[(GROUP, LogIndex(index))].into(), &[]).expect("removed");
            assert_reads_as(&mut disk, index, slots);
            assert_eq!(disk.list().expect("list").len(), files);
        }
    }
}

#[test]
fn a_full_snapshot_is_due_when_deltas_add_up_or_half_of_the_base_is_outdated() {
    let old = slots(500, 1, 1);
    let deltas = |new: Slots| {
        let mut base = Base::new(LogIndex(1), &old);
        std::iter::from_fn(|| base.admit_delta(&new)).take(100).count()
    };
    assert_eq!(deltas(with_key(&old, "{1}a")), 4);
    let shrunk = emptied(&emptied(&old, "{1}"), "{2}");
    assert_eq!((deltas(emptied(&shrunk, "{3}")), deltas(shrunk)), (0, 100));
}
