//! Segments that are released together become spares one by one.

use crate::faulty_disk::{FaultyDisk, PowerLoss};
use crate::log_crashes::{SIZES, entries, owner};
use proto::ids::{GroupId, LogIndex, Term};
use seeded::Random;
use storage::disk::{self, Disk, DiskOp};
use storage::log::{Log, Record};

const ENTRIES_PER_SNAPSHOT: u64 = 30;

/// Runs all maintenance. Returns the number of segments that it has filled with zeros.
fn maintain(disk: &mut FaultyDisk, log: &mut Log) -> usize {
    let mut zeroed = 0;
    while let Some(ops) = log.maintenance() {
        zeroed += usize::from(matches!(ops[0], DiskOp::CreateZeroed { .. }));
        disk::run(disk, &ops).expect("a healthy disk");
        log.maintenance_done(true);
    }
    zeroed
}

/// A log with this many entries, and how many segments were zeroed after its second snapshot.
fn written(reuse_limit_bytes: u64, count: u64) -> (FaultyDisk, Log, usize) {
    let mut disk = FaultyDisk::default();
    let mut zeroed = 0;
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    log.set_reuse_limit(reuse_limit_bytes);
    for index in 1..=count {
        log.push(entries(1, index, 1, 10_000, 1));
        if index % ENTRIES_PER_SNAPSHOT == 0 {
            log.push(Record::SnapshotMark {
                group: GroupId(1),
                index: LogIndex(index),
                term: Term(1),
                reset: false,
            });
        }
        let (batch, ops) = log.seal().expect("a batch");
        disk::run(&mut disk, &ops).expect("a healthy disk");
        log.completed(batch);
        zeroed += maintain(&mut disk, &mut log) * usize::from(index > 2 * ENTRIES_PER_SNAPSHOT);
    }
    (disk, log, zeroed)
}

fn reserved(disk: &mut FaultyDisk) -> usize {
    disk.list().expect("list").iter().filter(|file| file.contains("reserved")).count()
}

#[test]
fn segments_are_reused_within_the_limit() {
    let (mut disk, mut log, zeroed) = written(1 << 20, 5 * ENTRIES_PER_SNAPSHOT);
    assert!(zeroed <= 1 && written(0, 5 * ENTRIES_PER_SNAPSHOT).2 > 12, "{zeroed}");
    log.set_reuse_limit(log.disk_bytes() + 2 * SIZES.largest_bytes);
    maintain(&mut disk, &mut log);
    assert_eq!(reserved(&mut disk), 2);
}

#[test]
fn a_start_finds_no_old_entry_in_a_reused_segment_and_removes_the_reserved_ones() {
    for extra in 0..12 {
        let (mut disk, ..) = written(1 << 20, 2 * ENTRIES_PER_SNAPSHOT + extra);
        assert!(reserved(&mut disk) > 0);
        disk.cut_power(&mut Random::new(extra), PowerLoss::Torn);
        let (_, recovered) = Log::open_sized(&mut disk, &owner(2), SIZES).expect("opened");
        assert_eq!((recovered.groups[&GroupId(1)].entries.len() as u64, reserved(&mut disk)), (extra, 0));
    }
}

#[test]
fn batches_wait_only_for_small_segments_while_the_spare_is_late() {
    let (mut disk, mut log, _) = written(0, 10);
    let mut late = None;
    let mut zeroed = Vec::new();
    for index in 11..=40 {
        log.push(entries(1, index, 1, 4_000, 1));
        let (batch, ops) = log.seal().expect("a batch");
        if let DiskOp::CreateZeroed { len_bytes, .. } = ops[0] {
            zeroed.push(len_bytes);
        }
        disk::run(&mut disk, &ops).expect("a healthy disk");
        log.completed(batch);
        late = late.or_else(|| log.maintenance());
    }
    assert_eq!(zeroed.iter().max(), Some(&SIZES.first_bytes));
    let (_, recovered) = Log::open_sized(&mut disk, &owner(2), SIZES).expect("opened");
    assert_eq!(recovered.groups[&GroupId(1)].entries.len(), 40);
}
