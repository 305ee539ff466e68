//! The loss of the newest segment is damage, and a crash while a segment is begun is not.

use crate::faulty_disk::{FaultyDisk, PowerLoss};
use crate::log_crashes::{SIZES, append, entries, owner};
use proto::ids::{GroupId, LogIndex, Term};
use seeded::Random;
use storage::data_dir::{self, DataDirState, Phase};
use storage::disk::{self, Disk, DiskOp};
use storage::log::{Log, LogError, Record};

/// The position of the continuation record in a segment.
pub(crate) const RECORD_OFFSET: u64 = 512;
const RECORD_BYTES: u64 = 20;
const GROUP: GroupId = GroupId(1);

fn segments(disk: &mut FaultyDisk) -> Vec<String> {
    disk.list().expect("list").into_iter().filter(|file| file.starts_with("log-0-0")).collect()
}

/// Opens the log, and returns its last index.
fn last_index(disk: &mut FaultyDisk) -> u64 {
    let (_, mut recovered) = Log::open_sized(disk, &owner(2), SIZES).expect("the log is intact");
    let group = recovered.groups.remove(&GROUP).unwrap_or_default();
    group.entries.last().map_or(0, |entry| entry.index.0)
}

/// Removes the newest segment, or keeps this many of its bytes. The log must then name it as
/// damaged, and keep all files.
fn assert_loss_is_noticed(disk: &FaultyDisk, kept_bytes: Option<usize>) {
    let mut disk = disk.clone();
    let newest = segments(&mut disk).pop().expect("a segment");
    let kept = kept_bytes.map(|bytes| disk.content(&newest)[..bytes].to_vec());
    disk.remove(&newest).expect("removed");
    if let Some(kept) = kept {
        disk.create(&newest, 0).and_then(|()| disk.write(&newest, 0, &kept)).expect("written");
    }
    let files = disk.list();
    let error = Log::open_sized(&mut disk, &owner(3), SIZES).err();
    std::assert_matches!(&error, Some(LogError::Damage { file, .. }) if *file == newest, "{error:?}");
    assert_eq!(disk.list(), files);
}

fn two_segments() -> FaultyDisk {
    let mut disk = FaultyDisk::default();
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    append(&mut disk, &mut log, &[entries(1, 1, 1, 10, 1)]);
    append(&mut disk, &mut log, &[entries(1, 2, 1, 10_000, 1)]);
    assert_eq!(segments(&mut disk).len(), 2);
    disk
}

#[test]
fn a_missing_or_truncated_newest_segment_is_damage() {
    for kept_bytes in [None, Some(0), Some(40), Some(4_096), Some(8_192)] {
        assert_loss_is_noticed(&two_segments(), kept_bytes);
    }
}

#[test]
fn an_empty_first_segment_is_damage_once_the_log_was_created() {
    let mut disk = FaultyDisk::default();
    disk.create("log-0-00000000000000000001.seg", 0).expect("created");
    assert_eq!(last_index(&mut disk), 0);
    data_dir::store(&mut disk, &DataDirState { phase: Phase::Begun, ..DataDirState::FIRST }).expect("stored");
    assert_loss_is_noticed(&disk, Some(0));
    assert_loss_is_noticed(&disk, Some(4_096));
}

/// Interrupts the batch with entry `index` after each of its operations, and then the recovery.
fn crash_at_each_step(before: &FaultyDisk, ops: &[DiskOp], index: u64) {
    let rng = &mut Random::new(index);
    let losses = [None, Some(PowerLoss::Lost), Some(PowerLoss::Kept), Some(PowerLoss::Torn)];
    for (done, loss) in (0..=ops.len()).flat_map(|done| losses.map(|loss| (done, loss))) {
        let mut disk = before.clone();
        let old_count = segments(&mut disk).len();
        disk::run(&mut disk, &ops[..done]).expect("a healthy disk");
        if let Some(loss) = loss {
            disk.cut_power(rng, loss);
        } else if let Some(DiskOp::Sync { file }) = ops.get(done) {
            disk.fail_sync = true;
            disk.sync(file).expect_err("the fsync fails");
        }
        if done == ops.len() {
            assert_loss_is_noticed(&disk, None);
        }
        for syncs in 0..3 {
            let mut disk = disk.clone();
            disk.syncs_until_crash = Some(syncs);
            if Log::open_sized(&mut disk, &owner(2), SIZES).is_err() {
                disk.cut_power(rng, PowerLoss::Torn);
                last_index(&mut disk);
            }
            disk.syncs_until_crash = None;
            disk.cut_power(rng, PowerLoss::Lost);
            if segments(&mut disk).len() > old_count {
                assert_loss_is_noticed(&disk, None);
            }
            let last = last_index(&mut disk);
            assert!(last == index || last == index - 1 && done < ops.len(), "step {done}: {last}");
        }
    }
}

#[test]
#[ignore = "ci: slow"]
fn a_crash_at_any_step_of_a_new_or_reused_segment_is_no_damage_and_a_later_loss_is() {
    let mut disk = FaultyDisk::default();
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    log.set_reuse_limit(1 << 20);
    let mut created = 0;
    let mut reused = 0;
    let mut reserved = 0;
    for index in 1..=18 {
        log.push(entries(1, index, 1, 20_000, 1));
        if index % 8 == 0 {
            log.push(Record::SnapshotMark {
                group: GROUP,
                index: LogIndex(index - 1),
                term: Term(1),
                reset: false,
            });
        }
        let (batch, ops) = log.seal().expect("a batch");
        match &ops[0] {
            DiskOp::CreateZeroed { .. } => created += 1,
            DiskOp::Rename { from, .. } if disk.content(from)[RECORD_OFFSET as usize] != 0 => reused += 1,
            _ => {}
        }
        if ops.len() > 2 {
            crash_at_each_step(&disk, &ops, index);
        }
        disk::run(&mut disk, &ops).expect("a healthy disk");
        log.completed(batch);
        while let Some(ops) = log.maintenance() {
            reserved +=
                u32::from(matches!(&ops[0], DiskOp::Rename { from, .. } if from.contains("reserved")));
            disk::run(&mut disk, &ops).expect("a healthy disk");
            log.maintenance_done(true);
        }
    }
    assert!(created > 0 && reused > 0 && reserved > 0, "{created}, {reused}, {reserved}");
}

#[test]
fn a_damaged_record_is_written_again() {
    for at in RECORD_OFFSET..RECORD_OFFSET + RECORD_BYTES {
        let mut disk = two_segments();
        let first = segments(&mut disk).remove(0);
        disk.flip(&first, at, 2);
        assert_eq!(last_index(&mut disk), 2);
        assert_loss_is_noticed(&disk, None);
    }
}

#[test]
fn a_record_is_outdated_once_an_earlier_release_has_appended_to_its_segment() {
    let mut disk = two_segments();
    let files = segments(&mut disk);
    disk.remove(&files[1]).expect("removed");
    // Like that release, the log does not see the record while this bit is flipped.
    disk.flip(&files[0], RECORD_OFFSET, 0);
    let (mut log, _) = Log::open_sized(&mut disk, &owner(2), SIZES).expect("opened");
    append(&mut disk, &mut log, &[entries(1, 2, 3, 10, 1)]);
    disk.flip(&files[0], RECORD_OFFSET, 0);
    assert_eq!(last_index(&mut disk), 4);
}
