//! The files of snapshots that arrive from a leader, on a faulty disk.

use crate::faulty_disk::{FaultyDisk, PowerLoss};
use crate::snapshots::{GROUP, Slots, digests, point, slots};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{LogIndex, Slot};
use proto::values::slots::slot_of;
use seeded::Random;
use std::sync::Arc;
use storage::disk::{self, Disk, DiskOp};
use storage::snapshot::{Completion, Partial, Received, SlotPiece, SlotPieces, SnapshotError, read};
use storage::state::{Item, SlotState};

const SNAPSHOT: &str = "snapshot-5-44.qs";
const PARTIAL: &str = "incoming-5.part";

/// Appends slots, and returns the operations that write them.
pub(crate) fn append_slots(partial: &mut Partial, slots: &[(Slot, Arc<SlotState>)]) -> Vec<DiskOp> {
    let mut ops = Vec::new();
    for (slot, state) in slots {
        for piece in SlotPieces::new(state.clone()) {
            partial.append(*slot, state.digest(), piece);
            ops.extend(std::iter::from_fn(|| partial.next_job()).flatten());
        }
    }
    ops
}

/// How many of the first slots the file has.
pub(crate) fn count_stored(partial: &Partial, slots: &Slots) -> usize {
    slots.iter().take_while(|(slot, state)| partial.extent_of(*slot, state.digest()).is_some()).count()
}

#[test]
fn complete_slots_of_a_partial_snapshot_survive_a_crash() {
    let mut kept_some = 0;
    let mut kept_all = 0;
    for seed in 0..300 {
        let mut rng = Random::new(seed);
        let mut disk = FaultyDisk::default();
        assert!(Partial::recover(&mut disk, GROUP).expect("read").is_none());
        let slots = slots(40, 4000, seed);
        let mut ops = append_slots(&mut Partial::new(GROUP, LogIndex(44)), &slots);
        ops.insert(2, DiskOp::SyncDir);
        let run = rng.below(ops.len() as u64 + 1) as usize;
        disk::run(&mut disk, &ops[..run]).expect("a healthy disk");
        match rng.below(3) {
            0 => {}
            1 => disk.cut_power(&mut rng, PowerLoss::Torn),
            _ => disk.cut_power(&mut rng, PowerLoss::Kept),
        }
        let Some(mut partial) = Partial::recover(&mut disk, GROUP).expect("read") else { continue };
        let kept = count_stored(&partial, &slots);
        kept_some += u64::from(kept > 0);
        // It continues from there, and another crash loses nothing of either part.
        for (slot, state) in &slots[kept..] {
            // An interrupted slot restarts at the same offset.
            let first = SlotPieces::new(state.clone()).next().expect("a piece");
            partial.append(*slot, state.digest(), SlotPiece { last: false, ..first });
            disk::run(&mut disk, &append_slots(&mut partial, &[(*slot, state.clone())]))
                .expect("a healthy disk");
        }
        let again = Partial::recover(&mut disk, GROUP).expect("read").expect("a file");
        assert_eq!(
            (again.bytes(), count_stored(&again, &slots)),
            (partial.bytes(), slots.len()),
            "seed {seed}"
        );
        kept_all += 1;
        disk::run(&mut disk, &Partial::remove(GROUP)).expect("removed");
        assert!(disk.list().expect("list").is_empty());
    }
    assert!(kept_some > 50 && kept_all > 100, "{kept_some} {kept_all}");
}

/// Slots 0 to 3, each of several pieces, and with a value that is larger than a job.
fn shard(version: u64) -> Slots {
    let with_content = |slot| {
        let tag = (0..).map(|tag| format!("{{{tag}}}")).find(|tag| slot_of(tag.as_bytes()) == slot).unwrap();
        let mut state = SlotState::default();
        for number in 0..9 {
            let value = vec![number; if number == 0 { 1_500_000 } else { 90_000 }];
            state.put(format!("{tag}{number}").as_bytes(), Item::string(&value, Timestamp(version)));
        }
        (slot, Arc::new(state))
    };
    (0..4).map(Slot).map(with_content).collect()
}

/// Runs jobs until there is none. Returns the bytes that they have read.
fn run_jobs(
    disk: &mut FaultyDisk,
    mut next: impl FnMut(&[Bytes]) -> Result<Option<Vec<DiskOp>>, SnapshotError>,
) -> Result<usize, SnapshotError> {
    let mut read = Vec::new();
    let mut read_bytes = 0;
    while let Some(ops) = next(&read)? {
        read = disk::run(disk, &ops)?;
        read_bytes += read.iter().map(Bytes::len).sum::<usize>();
    }
    Ok(read_bytes)
}

/// A transfer for the snapshot at `index` has left the `earlier` slots. All of `shard` follows,
/// except for its slot 0, which the replica has.
fn arrived(index: u64, earlier: &[(Slot, Arc<SlotState>)], shard: &Slots) -> (FaultyDisk, Completion) {
    let mut disk = FaultyDisk::default();
    let mut partial = Partial::new(GROUP, LogIndex(index));
    disk::run(&mut disk, &append_slots(&mut partial, earlier)).expect("written");
    let mut lacking = shard[1..].to_vec();
    lacking.retain(|(slot, state)| partial.extent_of(*slot, state.digest()).is_none());
    disk::run(&mut disk, &append_slots(&mut partial, &lacking)).expect("written");
    let received = Received {
        point: point(44),
        digests: shard.iter().map(|(slot, state)| (*slot, state.digest())).collect(),
        own: shard[..1].iter().cloned().collect(),
        tables: Bytes::from_static(b"tables"),
    };
    (disk, Completion::new(GROUP, &partial, received))
}

#[test]
fn a_partial_file_becomes_a_snapshot_and_is_copied_only_after_an_interruption() {
    let old = shard(1);
    let new = shard(2);
    let mixed = [old[0].clone(), old[1].clone(), new[2].clone()];
    for (index, earlier, is_copied) in [(44, &[][..], false), (40, &new[1..2], true), (44, &mixed, true)] {
        let (mut disk, mut completion) = arrived(index, earlier, &new);
        assert_eq!(run_jobs(&mut disk, |read| completion.next(read)).expect("complete") > 0, is_copied);
        assert_eq!(disk.list().expect("list"), [SNAPSHOT]);

        let mut loader = completion.loader().expect("it has slots");
        run_jobs(&mut disk, |read| loader.next(read)).expect("loaded");
        assert_eq!(digests(&loader.finish().freeze()), digests(&new));

        disk.cut_power(&mut Random::new(index), PowerLoss::Torn);
        let found = read(&mut disk, GROUP, LogIndex(44)).expect("read");
        assert_eq!((found.point, &found.tables[..]), (point(44), &b"tables"[..]));
        let found: Slots = found.slots.into_iter().map(|(slot, state)| (slot, Arc::new(state))).collect();
        assert_eq!(digests(&found), digests(&new));
    }
}

#[test]
fn a_file_that_reads_back_damaged_is_neither_copied_nor_loaded() {
    let new = shard(2);
    for offset in [33, 60, 3_000_000] {
        let flip = |disk: &mut FaultyDisk, file| {
            let byte = disk.read(file, offset, 1).expect("read")[0];
            disk.write(file, offset, &[byte ^ 1]).expect("written");
        };
        let (mut disk, mut completion) = arrived(40, &new[1..2], &new);
        flip(&mut disk, PARTIAL);
        let copied = run_jobs(&mut disk, |read| completion.next(read));
        assert!(matches!(copied, Err(SnapshotError::Damage { .. })), "{copied:?}");
        disk::run(&mut disk, &completion.abandon()).expect("removed");
        assert!(disk.list().expect("list").is_empty());

        let (mut disk, mut completion) = arrived(44, &[], &new);
        run_jobs(&mut disk, |read| completion.next(read)).expect("complete");
        flip(&mut disk, SNAPSHOT);
        let mut loader = completion.loader().expect("it has slots");
        let loaded = run_jobs(&mut disk, |read| loader.next(read));
        assert!(matches!(loaded, Err(SnapshotError::Damage { .. })), "{loaded:?}");
    }
}
