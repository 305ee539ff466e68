//! Random histories of appends, syncs, maintenance and crashes, compared with a model of everything
//! that was completed.
//!
//! After every crash the log must hold all completed batches, and either all or nothing of the one
//! in flight.

use crate::faulty_disk::{FaultyDisk, PowerLoss};
use crate::log_deferred::complete;
use bytes::Bytes;
use proto::ids::{ClusterId, GroupId, Incarnation, LogIndex, NodeId, ReplicaId, ReplicaNumber, Term};
use proto::peer::{ConsensusEntry, EntryKind};
use seeded::Random;
use std::collections::{BTreeMap, VecDeque};
use storage::disk::{self, Disk, DiskOp};
use storage::log::{
    BatchNumber, EntryBudget, HardState, Log, LogError, LogOwner, Record, RecoveredGroup, SegmentSizes,
};

pub(crate) const SIZES: SegmentSizes = SegmentSizes { first_bytes: 16 << 10, largest_bytes: 64 << 10 };
const GROUPS: u64 = 4;

pub(crate) fn owner(incarnation: u64) -> LogOwner {
    LogOwner { cluster: ClusterId([1; 16]), node: NodeId(2), incarnation: Incarnation(incarnation), core: 0 }
}

/// The expected content of the log, kept in the simplest way.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Model(pub(crate) BTreeMap<GroupId, RecoveredGroup>);

impl Model {
    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::HardState { group, state } => self.0.entry(*group).or_default().hard_state = Some(*state),
            Record::Entries { group, entries } => {
                let kept = &mut self.0.entry(*group).or_default().entries;
                kept.retain(|entry| entry.index < entries[0].index);
                kept.extend(entries.iter().cloned());
            }
            Record::SnapshotMark { group, index, term, reset } => {
                let kept = self.0.entry(*group).or_default();
                kept.mark = Some((*index, *term));
                kept.entries.retain(|entry| !reset && entry.index > *index);
            }
            Record::ReplicaCreated { group, replica } => {
                self.0.entry(*group).or_default().replica = Some(*replica);
            }
            Record::ReplicaRemoved { group, replica } => {
                self.0.insert(*group, RecoveredGroup { gone: Some(*replica), ..RecoveredGroup::default() });
            }
        }
    }

    fn mark(&self, group: GroupId) -> u64 {
        self.0.get(&group).and_then(|kept| kept.mark).map_or(0, |(index, _)| index.0)
    }

    fn last(&self, group: GroupId) -> u64 {
        self.0
            .get(&group)
            .and_then(|kept| kept.entries.last())
            .map_or(self.mark(group), |entry| entry.index.0)
    }
}

/// A record that is valid after those in the model.
pub(crate) fn random_record(rng: &mut Random, model: &Model, term: &mut u64) -> Record {
    let group = GroupId(rng.below(GROUPS) as u32);
    let mark = model.mark(group);
    let last = model.last(group);
    *term += u64::from(rng.one_in(20));
    match rng.below(20) {
        0..=1 => {
            let state = HardState {
                term: Term(*term),
                vote: ReplicaId(rng.below(4)),
                commit: LogIndex(rng.below(last + 1)),
            };
            Record::HardState { group, state }
        }
        2..=3 if last > mark => {
            let index = LogIndex(mark + 1 + rng.below(last - mark));
            let entries = &model.0[&group].entries;
            let term = entries.iter().find(|entry| entry.index == index).expect("held").term;
            Record::SnapshotMark { group, index, term, reset: false }
        }
        4 if rng.one_in(4) => Record::SnapshotMark {
            group,
            index: LogIndex(mark + rng.below(20)),
            term: Term(*term),
            reset: true,
        },
        5 if rng.one_in(4) => match model.0.get(&group).and_then(|kept| kept.replica) {
            Some(replica) => Record::ReplicaRemoved { group, replica },
            None => {
                let gone = model.0.get(&group).and_then(|kept| kept.gone);
                let next = gone.map_or(0, |gone| gone.number().0 + 1 + rng.below(3));
                Record::ReplicaCreated { group, replica: ReplicaId::of(ReplicaNumber(next), NodeId(2)) }
            }
        },
        _ => {
            let truncate = if rng.one_in(6) { rng.below(last - mark + 1) } else { 0 };
            let first = last + 1 - truncate;
            let largest = if rng.one_in(40) { 40_000 } else { 300 };
            let entries = (first..).take(1 + rng.below(6) as usize).map(|index| ConsensusEntry {
                index: LogIndex(index),
                term: Term(*term),
                kind: if rng.one_in(9) { EntryKind::ConfigurationChangeV2 } else { EntryKind::Normal },
                data: Bytes::from(vec![rng.bits() as u8; rng.below(largest) as usize]),
                context: Bytes::from(vec![1; rng.below(3) as usize]),
            });
            Record::Entries { group, entries: entries.collect() }
        }
    }
}

/// Counts events over all seeds, so that a test that covers nothing fails.
#[derive(Debug, Default)]
struct Coverage {
    crashes: u64,
    in_flight_kept: u64,
    in_flight_lost: u64,
    tails_cut: u64,
    recycled: u64,
    removed: u64,
    inline_segments: u64,
    failed_syncs: u64,
}

struct World {
    rng: Random,
    disk: FaultyDisk,
    log: Log,
    /// Everything that was pushed.
    pushed: Model,
    /// Pushed and not sealed.
    queued: Vec<Record>,
    /// Sealed and not completed.
    sealed: Vec<Record>,
    batch: Option<BatchNumber>,
    /// Everything that was completed.
    completed: Model,
    log_ops: VecDeque<DiskOp>,
    bulk_ops: VecDeque<DiskOp>,
    bulk_runs: bool,
    term: u64,
    incarnation: u64,
}

impl World {
    fn new(seed: u64) -> World {
        let mut disk = FaultyDisk::default();
        let (log, recovered) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("an empty directory");
        assert!(recovered.groups.is_empty());
        World {
            rng: Random::new(seed),
            disk,
            log,
            pushed: Model::default(),
            queued: Vec::new(),
            sealed: Vec::new(),
            batch: None,
            completed: Model::default(),
            log_ops: VecDeque::new(),
            bulk_ops: VecDeque::new(),
            bulk_runs: false,
            term: 1,
            incarnation: 1,
        }
    }

    fn step(&mut self, coverage: &mut Coverage) {
        match self.rng.below(12) {
            0..=3 => {
                let record = random_record(&mut self.rng, &self.pushed, &mut self.term);
                self.pushed.apply(&record);
                self.log.push(record.clone());
                self.queued.push(record);
            }
            4..=5 => self.seal(coverage),
            6..=8 => self.run_log_op(),
            9..=10 => self.run_bulk_op(coverage),
            _ => {
                if self.rng.one_in(8) {
                    self.crash(coverage);
                }
            }
        }
    }

    fn seal(&mut self, coverage: &mut Coverage) {
        let Some((number, ops)) = self.log.seal() else {
            assert!(self.batch.is_some() || self.queued.is_empty());
            return;
        };
        assert!(self.batch.is_none());
        std::assert_matches!(ops.last(), Some(DiskOp::Sync { .. }));
        coverage.inline_segments += u64::from(matches!(ops[0], DiskOp::CreateZeroed { .. }));
        self.batch = Some(number);
        self.sealed = std::mem::take(&mut self.queued);
        self.log_ops = ops.into();
    }

    fn run_log_op(&mut self) {
        let Some(op) = self.log_ops.pop_front() else { return };
        disk::run(&mut self.disk, &[op]).expect("a healthy disk");
        if self.log_ops.is_empty() {
            self.log.completed(self.batch.take().expect("in flight"));
            for record in self.sealed.drain(..) {
                self.completed.apply(&record);
            }
        }
    }

    fn run_bulk_op(&mut self, coverage: &mut Coverage) {
        if !self.bulk_runs {
            self.log.set_reuse_limit(self.incarnation % 2 * (1 << 20));
            let Some(ops) = self.log.maintenance() else { return };
            coverage.recycled += u64::from(matches!(ops[0], DiskOp::Rename { .. }));
            coverage.removed += u64::from(matches!(ops[0], DiskOp::Remove { .. }));
            self.bulk_ops = ops.into();
            self.bulk_runs = true;
            return;
        }
        let op = self.bulk_ops.pop_front().expect("a job has operations");
        self.disk.full = matches!(op, DiskOp::CreateZeroed { .. }) && self.rng.one_in(5);
        let result = disk::run(&mut self.disk, &[op]);
        self.disk.full = false;
        if result.is_err() || self.bulk_ops.is_empty() {
            self.log.maintenance_done(result.is_ok());
            self.bulk_ops.clear();
            self.bulk_runs = false;
        }
    }

    /// Kills the process during its work, usually together with a power failure.
    fn crash(&mut self, coverage: &mut Coverage) {
        coverage.crashes += 1;
        let in_flight = self.batch.is_some();
        if let Some(op @ DiskOp::Sync { .. }) = self.log_ops.pop_front()
            && self.rng.one_in(4)
        {
            // The sync fails and the node stops. The page cache still shows bytes that the disk
            // never got.
            coverage.failed_syncs += 1;
            self.disk.fail_sync = true;
            disk::run(&mut self.disk, &[op]).expect_err("the sync fails");
        }
        if let Some(op) = self.bulk_ops.pop_front()
            && self.rng.one_in(2)
        {
            disk::run(&mut self.disk, &[op]).expect("a healthy disk");
        }
        self.lose_power();
        let mut recovered = self.reopen(coverage);
        if self.rng.one_in(3) {
            // A second crash, before anything was written. Everything that was read must be durable
            // by now.
            self.lose_power();
            let again = self.reopen(coverage);
            assert_eq!(again, recovered, "a second crash changed what the first recovery had shown");
            recovered = again;
        }
        if recovered != self.completed {
            let mut with_flight = self.completed.clone();
            for record in &self.sealed {
                with_flight.apply(record);
            }
            assert!(in_flight, "something that was never sealed appeared, or something completed is lost");
            assert_eq!(recovered, with_flight, "neither all nor nothing of the batch in flight");
            coverage.in_flight_kept += 1;
        } else {
            coverage.in_flight_lost += u64::from(in_flight);
        }
        self.pushed = recovered.clone();
        self.completed = recovered;
        self.queued.clear();
        self.sealed.clear();
        self.batch = None;
        self.log_ops.clear();
        self.bulk_ops.clear();
        self.bulk_runs = false;
    }

    fn lose_power(&mut self) {
        match self.rng.below(6) {
            0 => {} // only the process died
            1 => self.disk.cut_power(&mut self.rng, PowerLoss::Lost),
            2 => self.disk.cut_power(&mut self.rng, PowerLoss::Kept),
            _ => self.disk.cut_power(&mut self.rng, PowerLoss::Torn),
        }
    }

    fn reopen(&mut self, coverage: &mut Coverage) -> Model {
        self.incarnation += 1;
        let bytes = [0, 3_000, 50_000, usize::MAX][self.incarnation as usize % 4];
        let budget = EntryBudget { bytes, exempt: &[GroupId(0)] };
        let opened = Log::open_within(&mut self.disk, &owner(self.incarnation), SIZES, budget);
        let (log, mut recovered, deferred) =
            opened.unwrap_or_else(|error| panic!("a crash was reported as damage: {error}"));
        complete(&mut self.disk, &mut recovered, deferred);
        self.log = log;
        coverage.tails_cut += u64::from(recovered.truncated_tail.is_some());
        Model(recovered.groups)
    }
}

#[test]
#[ignore = "ci: slow"]
fn completed_batches_survive_and_batches_are_atomic() {
    survives_crashes(800);
}

#[test]
#[ignore = "soak: slow"]
fn completed_batches_survive_many_more_crashes() {
    survives_crashes(4_000);
}

fn survives_crashes(seeds: u64) {
    let mut coverage = Coverage::default();
    for seed in 0..seeds {
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            let mut world = World::new(seed);
            for _ in 0..400 {
                world.step(&mut coverage);
            }
            world.crash(&mut coverage);
        }));
        assert!(result.is_ok(), "seed {seed}");
    }
    let Coverage {
        crashes,
        in_flight_kept,
        in_flight_lost,
        tails_cut,
        recycled,
        removed,
        inline_segments,
        failed_syncs,
    } = coverage;
    let rarest = [
        crashes,
        in_flight_kept,
        in_flight_lost,
        tails_cut,
        recycled,
        removed,
        inline_segments,
        failed_syncs,
    ];
    assert!(rarest.into_iter().min() > Some(seeds / 40), "insufficient fault coverage: {coverage:?}");
}

/// Appends a batch, completes it, and runs all maintenance that follows.
pub(crate) fn append(disk: &mut FaultyDisk, log: &mut Log, records: &[Record]) -> Vec<DiskOp> {
    for record in records {
        log.push(record.clone());
    }
    let (number, ops) = log.seal().expect("a batch");
    disk::run(disk, &ops).expect("a healthy disk");
    log.completed(number);
    while let Some(ops) = log.maintenance() {
        disk::run(disk, &ops).expect("a healthy disk");
        log.maintenance_done(true);
    }
    ops
}

pub(crate) fn entries(group: u32, first: u64, count: usize, len: usize, term: u64) -> Record {
    let entries = (first..).take(count).map(|index| ConsensusEntry {
        index: LogIndex(index),
        term: Term(term),
        kind: EntryKind::Normal,
        data: Bytes::from(vec![index as u8; len]),
        context: Bytes::new(),
    });
    Record::Entries { group: GroupId(group), entries: entries.collect() }
}

fn mark(group: u32, index: u64, reset: bool) -> Record {
    Record::SnapshotMark { group: GroupId(group), index: LogIndex(index), term: Term(1), reset }
}

#[test]
fn the_disk_stays_bounded_and_a_quiet_group_pins_until_it_is_snapshotted() {
    let mut disk = FaultyDisk::default();
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    append(&mut disk, &mut log, &[entries(7, 1, 1, 10, 1)]);
    let mut peak_bytes = 0;
    for round in 0..400u64 {
        append(&mut disk, &mut log, &[entries(1, round * 10 + 1, 10, 300, 1)]);
        if log.bytes_since_snapshot(GroupId(1)) > 100_000 {
            append(&mut disk, &mut log, &[mark(1, round * 10 + 10, false)]);
            assert_eq!(log.bytes_since_snapshot(GroupId(1)), 0);
        }
        if log.pinned_by() == Some(GroupId(7)) {
            assert!(log.statistics().segments > 4);
            append(&mut disk, &mut log, &[mark(7, 1, false)]);
            assert!(log.statistics().segments <= 4, "released at once: {:?}", log.statistics());
        }
        assert_eq!(log.disk_bytes(), disk.bytes(), "round {round}");
        peak_bytes = peak_bytes.max(disk.bytes());
    }
    assert_eq!(log.pinned_by(), None);
    assert!(peak_bytes <= 8 * SIZES.largest_bytes, "{peak_bytes} bytes for a log that holds 100,000");
    let (_, recovered) = Log::open_sized(&mut disk, &owner(2), SIZES).expect("opened");
    assert_eq!(recovered.groups[&GroupId(7)].mark, Some((LogIndex(1), Term(1))));
    assert_eq!(recovered.groups[&GroupId(1)].entries.last().map(|entry| entry.index), Some(LogIndex(4000)));
}

#[test]
fn removed_replica_is_remembered_after_its_segments_are_released() {
    let mut disk = FaultyDisk::default();
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    let group = GroupId(7);
    let replica = |number| ReplicaId::of(ReplicaNumber(number), NodeId(2));
    let born = |number| Record::ReplicaCreated { group, replica: replica(number) };
    let gone = |number| Record::ReplicaRemoved { group, replica: replica(number) };
    append(&mut disk, &mut log, &[born(0), entries(7, 1, 3, 2000, 1), gone(0)]);
    append(&mut disk, &mut log, &[born(4), entries(7, 9, 1, 10, 1), gone(4)]);
    for round in 0..100u64 {
        append(&mut disk, &mut log, &[entries(1, round * 10 + 1, 10, 300, 1)]);
        append(&mut disk, &mut log, &[mark(1, round * 10 + 10, false)]);
    }
    assert!(log.statistics().segments < 3, "nothing of the group keeps a segment");
    let (mut log, recovered) = Log::open_sized(&mut disk, &owner(2), SIZES).expect("opened");
    let left = RecoveredGroup { gone: Some(replica(4)), ..RecoveredGroup::default() };
    assert_eq!((&recovered.groups[&group], log.replica(group)), (&left, None));
    let again = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| log.push(born(3))));
    assert!(again.is_err(), "a replica was created with an obsolete number");
    log.push(born(5));
    assert_eq!(log.replica(group), Some(replica(5)));
}

#[test]
fn full_disk_is_detected_early_and_appends_continue() {
    let mut disk = FaultyDisk::default();
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    disk.full = true;
    // The first segment has four blocks, two of them for batches.
    for index in 1..=2 {
        log.push(entries(1, index, 1, 100, 1));
        let (number, ops) = log.seal().expect("a batch");
        disk::run(&mut disk, &ops).expect("there was room");
        log.completed(number);
        let ops = log.maintenance().expect("the next segment is to be made");
        assert!(disk::run(&mut disk, &ops).expect_err("no space").full);
        log.maintenance_done(false);
        assert!(log.lacks_spare());
    }
    disk.full = false;
    let ops = append(&mut disk, &mut log, &[entries(1, 3, 1, 100, 1)]);
    std::assert_matches!(ops[0], DiskOp::CreateZeroed { .. }, "the first segment had more room: {ops:?}");
    let (_, recovered) = Log::open_sized(&mut disk, &owner(2), SIZES).expect("opened");
    assert_eq!(recovered.groups[&GroupId(1)].entries.len(), 3);
}

#[test]
fn truncated_idle_group_does_not_pin_a_segment() {
    let mut disk = FaultyDisk::default();
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    append(&mut disk, &mut log, &[entries(1, 1, 20, 10, 1)]);
    append(&mut disk, &mut log, &[entries(2, 1, 10, 2000, 1)]);
    append(&mut disk, &mut log, &[entries(1, 15, 1, 10, 2)]);
    append(&mut disk, &mut log, &[mark(1, 15, false), mark(2, 10, false)]);
    append(&mut disk, &mut log, &[entries(2, 11, 10, 3000, 1)]);
    append(&mut disk, &mut log, &[mark(2, 20, false)]);
    append(&mut disk, &mut log, &[entries(2, 21, 10, 6000, 1)]);
    assert_eq!(log.statistics().segments, 1, "only the newest segment is needed");
}

#[test]
fn foreign_and_newer_segments_are_rejected() {
    let mut disk = FaultyDisk::default();
    Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    let other_node = LogOwner { node: NodeId(3), ..owner(1) };
    let error = Log::open_sized(&mut disk, &other_node, SIZES).err().expect("rejected");
    assert!(error.to_string().contains("node 2, not to core 0 of node 3"), "{error}");
    let other_cluster = LogOwner { cluster: ClusterId([9; 16]), ..owner(1) };
    let error = Log::open_sized(&mut disk, &other_cluster, SIZES).err().expect("rejected");
    std::assert_matches!(error, LogError::Foreign { .. }, "{error}");
    let file = "log-0-00000000000000000001.seg";
    let mut header = disk.content(file)[..76].to_vec();
    header[8] = 3;
    let checksum = crc32c::crc32c(&header[..72]);
    header[72..].copy_from_slice(&checksum.to_le_bytes());
    disk.write(file, 0, &header).expect("write");
    let error = Log::open_sized(&mut disk, &owner(1), SIZES).err().expect("rejected");
    assert_eq!(error, LogError::TooNew { file: file.to_owned(), version: 3 });
}
