//! Opens logs within a budget, and counts the bytes that are in memory at once.
//!
//! `log_crashes` compares deferred entries with its model after crashes.

use crate::faulty_disk::FaultyDisk;
use crate::log_crashes::{Model, SIZES, append, owner, random_record};
use bytes::Bytes;
use proto::ids::{GroupId, LogIndex, Term};
use proto::peer::{ConsensusEntry, EntryKind};
use seeded::Random;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use storage::disk::{Disk, DiskError};
use storage::log::{DeferredEntries, EntryBudget, Log, LogError, Record, Recovered, SegmentSizes};

const MIB: u64 = 1 << 20;
const LARGE: SegmentSizes = SegmentSizes { first_bytes: 2 * MIB, largest_bytes: 2 * MIB };

/// Puts the deferred entries before those that are in memory.
pub(crate) fn complete(disk: &mut dyn Disk, recovered: &mut Recovered, deferred: DeferredEntries) {
    let announced: Vec<_> = recovered.groups.keys().map(|group| deferred.indexes(*group)).collect();
    let mut read: BTreeMap<GroupId, Vec<ConsensusEntry>> = BTreeMap::new();
    deferred.read(disk, |group, entries| read.entry(group).or_default().extend(entries)).expect("unchanged");
    for ((group, found), announced) in recovered.groups.iter_mut().zip(announced) {
        let older = read.remove(group).unwrap_or_default();
        assert_eq!(older.first().zip(older.last()).map(|(first, last)| first.index..=last.index), announced);
        found.entries.splice(..0, older);
    }
}

/// A disk that counts the bytes of the buffers that it has returned and that still exist.
#[derive(Default)]
struct CountingDisk {
    disk: FaultyDisk,
    held_bytes: Arc<AtomicU64>,
    peak_bytes: u64,
    read_bytes: u64,
}

struct Buffer(Bytes, Arc<AtomicU64>);

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.1.fetch_sub(self.0.len() as u64, Relaxed);
    }
}

impl Disk for CountingDisk {
    fn read(&mut self, file: &str, offset: u64, len_bytes: u64) -> Result<Bytes, DiskError> {
        let bytes = self.disk.read(file, offset, len_bytes)?;
        let len_bytes = bytes.len() as u64;
        self.read_bytes += len_bytes;
        self.peak_bytes = self.peak_bytes.max(self.held_bytes.fetch_add(len_bytes, Relaxed) + len_bytes);
        Ok(Bytes::from_owner(Buffer(bytes, self.held_bytes.clone())))
    }
    fn list(&mut self) -> Result<Vec<String>, DiskError> {
        self.disk.list()
    }
    fn len_bytes(&mut self, file: &str) -> Result<Option<u64>, DiskError> {
        self.disk.len_bytes(file)
    }
    fn create(&mut self, file: &str, len_bytes: u64) -> Result<(), DiskError> {
        self.disk.create(file, len_bytes)
    }
    fn write(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        self.disk.write(file, offset, data)
    }
    fn sync(&mut self, file: &str) -> Result<(), DiskError> {
        self.disk.sync(file)
    }
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.disk.rename(from, to)
    }
    fn remove(&mut self, file: &str) -> Result<(), DiskError> {
        self.disk.remove(file)
    }
    fn sync_dir(&mut self) -> Result<(), DiskError> {
        self.disk.sync_dir()
    }
}

/// A log with one batch of each size. Three groups take turns.
fn log_of(batch_bytes: impl IntoIterator<Item = u64>) -> (CountingDisk, Model) {
    let mut disk = FaultyDisk::default();
    let mut model = Model::default();
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), LARGE).expect("an empty directory");
    for (number, len_bytes) in (0..).zip(batch_bytes) {
        let index = LogIndex(1 + number / 3);
        let data = Bytes::from(vec![number as u8; len_bytes as usize]);
        let entry =
            ConsensusEntry { index, term: Term(1), kind: EntryKind::Normal, data, context: Bytes::new() };
        let record = Record::Entries { group: GroupId(number as u32 % 3), entries: vec![entry] };
        model.apply(&record);
        append(&mut disk, &mut log, &[record]);
    }
    (CountingDisk { disk, ..CountingDisk::default() }, model)
}

fn open(disk: &mut dyn Disk, sizes: SegmentSizes, bytes: u64) -> (Recovered, DeferredEntries) {
    let budget = EntryBudget { bytes: bytes as usize, exempt: &[] };
    let (_, recovered, deferred) = Log::open_within(disk, &owner(2), sizes, budget).expect("a valid log");
    (recovered, deferred)
}

fn payload_bytes(recovered: &Recovered) -> u64 {
    recovered.groups.values().flat_map(|group| &group.entries).map(|entry| entry.data.len() as u64).sum()
}

#[test]
fn a_long_log_is_opened_with_one_segment_and_the_budget_in_memory() {
    let (mut disk, model) = log_of([100_000; 120]);
    let (mut recovered, deferred) = open(&mut disk, LARGE, MIB);
    assert_eq!((std::mem::take(&mut disk.peak_bytes), payload_bytes(&recovered)), (2 * MIB, 1_000_000));
    complete(&mut disk, &mut recovered, deferred);
    assert_eq!(disk.peak_bytes, MIB);
    assert!(recovered.groups == model.0);
}

#[test]
fn a_log_within_the_budget_is_read_once() {
    let (mut disk, model) = log_of([100_000; 30]);
    let (mut recovered, deferred) = open(&mut disk, LARGE, 4 * MIB);
    assert!(recovered.groups == model.0);
    complete(&mut disk, &mut recovered, deferred);
    assert_eq!(disk.read_bytes, 4 * MIB);
}

#[test]
fn a_batch_that_is_larger_than_a_segment_is_read_again_as_a_whole() {
    let (mut disk, model) = log_of([10, 3 * MIB / 2, 10, 3 * MIB, 10]);
    let (mut recovered, deferred) = open(&mut disk, LARGE, 0);
    assert_eq!(payload_bytes(&recovered), 0);
    complete(&mut disk, &mut recovered, deferred);
    assert!(recovered.groups == model.0);
}

#[test]
fn an_exempt_group_keeps_all_its_entries() {
    let (mut disk, model) = log_of([1_000; 9]);
    let budget = EntryBudget { bytes: 0, exempt: &[GroupId(1)] };
    let (_, recovered, deferred) =
        Log::open_within(&mut disk, &owner(2), LARGE, budget).expect("a valid log");
    assert_eq!((&recovered.groups[&GroupId(1)], payload_bytes(&recovered)), (&model.0[&GroupId(1)], 3_000));
    assert_eq!(deferred.indexes(GroupId(1)), None);
}

#[test]
fn a_bit_that_flips_between_the_two_readings_is_damage() {
    for (flipped, frame) in [(8_192 + 9, 8_192), (12_288 + 500, 12_288)] {
        let (mut disk, _) = log_of([1_000; 3]);
        let (_, deferred) = open(&mut disk, LARGE, 0);
        let segment = disk.list().expect("a healthy disk").remove(0);
        disk.disk.flip(&segment, flipped, 3);
        let mut visited = 0;
        let error = deferred.read(&mut disk, |_, _| visited += 1).expect_err("a checksum fails");
        assert!(
            matches!(&error, LogError::Damage { file, offset, .. } if (file, *offset) == (&segment, frame))
        );
        assert_eq!(visited, (frame - 8_192) / 4_096);
    }
}

#[test]
fn replaced_covered_and_removed_entries_are_not_read_again() {
    let mut deferred_groups = 0;
    for seed in 0..300 {
        let mut rng = Random::new(seed);
        let mut disk = FaultyDisk::default();
        let mut model = Model::default();
        let mut term = 1;
        let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("an empty directory");
        for _ in 0..40 {
            let records = [(); 5].map(|()| {
                let record = random_record(&mut rng, &model, &mut term);
                model.apply(&record);
                record
            });
            append(&mut disk, &mut log, &records);
        }
        let budget_bytes = rng.below(30_000);
        let (mut recovered, mut deferred) = open(&mut disk, SIZES, budget_bytes);
        assert!(payload_bytes(&recovered) <= budget_bytes, "seed {seed}");
        deferred_groups += recovered.groups.keys().filter_map(|group| deferred.indexes(*group)).count();
        let early = deferred.split_off(|group| group.0 % 2 == 0);
        assert!(early.indexes(GroupId(1)).is_none() && deferred.indexes(GroupId(2)).is_none());
        complete(&mut disk, &mut recovered, early);
        complete(&mut disk, &mut recovered, deferred);
        assert!(recovered.groups == model.0, "seed {seed}");
    }
    assert!(deferred_groups > 300, "{deferred_groups}");
}
