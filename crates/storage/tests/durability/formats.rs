//! The encoding of every format version is fixed. Old files must always remain readable, and the
//! newest version must still be written identically.
//!
//! A fixture is a hex dump: the file's length, then its non-zero rows of 32 bytes. The fixtures of
//! a released version never change.

use crate::faulty_disk::FaultyDisk;
use crate::identity::sample;
use crate::log_crashes::{append, entries, owner};
use crate::received_snapshots::{append_slots, count_stored};
use crate::snapshot_deltas::{assert_reads_as, with_key, writer};
use crate::snapshots::{point, slots, write_all};
use bytes::Bytes;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId, ReplicaNumber, Term};
use std::fmt::Write as _;
use storage::disk::{self, Disk};
use storage::identity::{self, IDENTITY_FILE};
use storage::log::{HardState, Log, Record, RecoveredGroup, SegmentSizes};
use storage::snapshot::{Base, Partial, SnapshotWriter, read};

const SIZES: SegmentSizes = SegmentSizes { first_bytes: 16 << 10, largest_bytes: 16 << 10 };
const ROW_BYTES: usize = 32;

fn dump(bytes: &[u8]) -> String {
    let mut out = format!("length {}\n", bytes.len());
    for (number, row) in
        bytes.chunks(ROW_BYTES).enumerate().filter(|(_, row)| row.iter().any(|&byte| byte != 0))
    {
        write!(out, "{}:", number * ROW_BYTES).expect("written");
        for byte in row {
            write!(out, " {byte:02x}").expect("written");
        }
        out.push('\n');
    }
    out
}

fn undump(text: &str) -> Vec<u8> {
    let mut lines = text.lines();
    let length = lines.next().and_then(|line| line.strip_prefix("length ")).expect("a length");
    let mut bytes = vec![0; length.parse().expect("a number")];
    for line in lines {
        let (offset, row) = line.split_once(':').expect("a row");
        let offset: usize = offset.parse().expect("an offset");
        for (at, byte) in row.split_whitespace().enumerate() {
            bytes[offset + at] = u8::from_str_radix(byte, 16).expect("a byte");
        }
    }
    bytes
}

/// The names of a directory's files, and their dumps.
type Fixtures<'a> = &'a [(&'a str, &'a str)];

/// Compares all files of a directory with their fixtures, and returns a directory made of the
/// fixtures.
fn compared(disk: &mut FaultyDisk, fixtures: Fixtures<'_>) -> FaultyDisk {
    let names: Vec<&str> = fixtures.iter().map(|(file, _)| *file).collect();
    assert_eq!(disk.list().expect("list"), names);
    for (file, fixture) in fixtures {
        let written = dump(disk.content(file));
        assert!(written == *fixture, "{file} differs from its fixture:\n{written}");
    }
    recorded(fixtures)
}

/// A directory made of fixtures.
fn recorded(fixtures: Fixtures<'_>) -> FaultyDisk {
    let mut disk = FaultyDisk::default();
    for (file, fixture) in fixtures {
        disk.create(file, 0).expect("create");
        disk.write(file, 0, &undump(fixture)).expect("write");
    }
    disk
}

macro_rules! fixtures {
    ($($version:literal / $file:literal),*) => {
        &[$(($file, include_str!(concat!("../fixtures/", $version, "/", $file, ".hex")))),*]
    };
}

const LOG_1: Fixtures<'_> = fixtures!(
    "log-1" / "log-0-00000000000000000001.seg",
    "log-1" / "log-0-00000000000000000002.seg",
    "log-1" / "log-0-spare.seg"
);
const LOG_2: Fixtures<'_> = fixtures!(
    "log-2" / "log-0-00000000000000000001.seg",
    "log-2" / "log-0-00000000000000000002.seg",
    "log-2" / "log-0-spare.seg"
);
const LOG_2_CONTINUED: Fixtures<'_> = fixtures!(
    "log-2-continued" / "log-0-00000000000000000001.seg",
    "log-2" / "log-0-00000000000000000002.seg",
    "log-2" / "log-0-spare.seg"
);
const SNAPSHOT_1: Fixtures<'_> =
    fixtures!("snapshot-1" / "incoming-5.part", "snapshot-1" / "snapshot-5-44.qs");
const SNAPSHOT_2: Fixtures<'_> =
    fixtures!("snapshot-1" / "snapshot-5-44.qs", "snapshot-2" / "snapshot-5-50.qs");
const IDENTITY_1: Fixtures<'_> = fixtures!("identity-1" / "identity");

const GROUP: GroupId = GroupId(1);
const STATE: HardState = HardState { term: Term(2), vote: ReplicaId(3), commit: LogIndex(2) };

/// The content of the group in both versions of the log.
fn content() -> RecoveredGroup {
    let Record::Entries { entries: mut held, .. } = entries(1, 3, 2, 6, 3) else { panic!("entries") };
    let Record::Entries { entries: last, .. } = entries(1, 5, 1, 0, 3) else { panic!("entries") };
    held.extend(last);
    let mark = Some((LogIndex(2), Term(2)));
    RecoveredGroup { hard_state: Some(STATE), mark, entries: held, ..RecoveredGroup::default() }
}

#[test]
fn log_version_1_is_readable_and_upgrades_to_version_2() {
    let mut disk = recorded(LOG_1);
    let (mut log, recovered) = Log::open_sized(&mut disk, &owner(2), SIZES).expect("opened");
    assert_eq!(recovered.groups[&GROUP], content());
    assert_eq!(recovered.groups[&GroupId::METADATA].entries.len(), 1);
    assert_eq!(recovered.truncated_tail, None);
    let versions = LOG_1.iter().take(2).map(|(file, _)| disk.content(file)[8]);
    assert_eq!(versions.collect::<Vec<_>>(), [1, 2], "an older build must reject the newest segment");
    let replica = ReplicaId::of(ReplicaNumber::INITIAL, NodeId(2));
    append(&mut disk, &mut log, &[Record::ReplicaCreated { group: GROUP, replica }]);
    let (_, recovered) = Log::open_sized(&mut disk, &owner(3), SIZES).expect("opened");
    assert_eq!(recovered.groups[&GROUP], RecoveredGroup { replica: Some(replica), ..content() });
}

#[test]
fn log_version_2_matches_its_fixture() {
    let replica = |number| ReplicaId::of(ReplicaNumber(number), NodeId(2));
    let born = |group, number| Record::ReplicaCreated { group, replica: replica(number) };
    let metadata = GroupId::METADATA;
    let state = Record::HardState { group: GROUP, state: STATE };
    let mut disk = FaultyDisk::default();
    let (mut log, _) = Log::open_sized(&mut disk, &owner(1), SIZES).expect("opened");
    append(&mut disk, &mut log, &[born(GROUP, 0), born(metadata, 0), entries(1, 1, 3, 5, 2), state]);
    let gone = Record::ReplicaRemoved { group: metadata, replica: replica(0) };
    append(&mut disk, &mut log, &[entries(1, 3, 2, 6, 3), entries(0, 1, 1, 0, 1), gone]);
    let mark = Record::SnapshotMark { group: GROUP, index: LogIndex(2), term: Term(2), reset: false };
    append(&mut disk, &mut log, &[mark, born(metadata, 3)]);
    append(&mut disk, &mut log, &[entries(1, 5, 1, 0, 3)]);
    assert_eq!(log.statistics().segments, 2, "a checkpoint is among the fixtures");
    let mut disk = compared(&mut disk, LOG_2_CONTINUED);
    let (_, recovered) = Log::open_sized(&mut disk, &owner(2), SIZES).expect("opened");
    // A log without a continuation record has the same content, and gets the record.
    let mut earlier = recorded(LOG_2);
    assert_eq!(Log::open_sized(&mut earlier, &owner(2), SIZES).expect("opened").1, recovered);
    compared(&mut earlier, LOG_2_CONTINUED);
    assert_eq!(recovered.groups[&GROUP], RecoveredGroup { replica: Some(replica(0)), ..content() });
    let here = Some(replica(3));
    let gone = Some(replica(0));
    let expected = RecoveredGroup { replica: here, gone, ..RecoveredGroup::default() };
    assert_eq!(recovered.groups[&metadata], expected);
    assert_eq!(recovered.truncated_tail, None);
}

#[test]
fn snapshot_version_1_matches_its_fixture() {
    let mut disk = FaultyDisk::default();
    let slots = slots(6, 40, 3);
    write_all(
        &mut disk,
        SnapshotWriter::new(GroupId(5), point(44), slots.clone(), Bytes::from_static(b"tables")),
        1,
    );
    disk::run(&mut disk, &append_slots(&mut Partial::new(GroupId(5), LogIndex(0)), &slots[..3]))
        .expect("run");
    let mut disk = compared(&mut disk, SNAPSHOT_1);
    let found = read(&mut disk, GroupId(5), LogIndex(44)).expect("read");
    assert_eq!((found.point, &found.tables[..]), (point(44), &b"tables"[..]));
    let pairs = found.slots.iter().zip(&slots);
    assert!(
        pairs.clone().all(|(found, written)| found.0 == written.0 && found.1.digest() == written.1.digest())
    );
    assert_eq!(found.slots.len(), slots.len());
    let partial = Partial::recover(&mut disk, GroupId(5)).expect("read").expect("a file");
    assert_eq!(count_stored(&partial, &slots), 3);
}

#[test]
fn a_partial_file_with_an_index_matches_its_fixture() {
    let mut disk = FaultyDisk::default();
    let slots = slots(6, 40, 3);
    disk::run(&mut disk, &append_slots(&mut Partial::new(GroupId(5), LogIndex(44)), &slots[..3]))
        .expect("run");
    let mut disk = compared(&mut disk, fixtures!("snapshot-1-indexed" / "incoming-5.part"));
    let partial = Partial::recover(&mut disk, GroupId(5)).expect("read").expect("a file");
    assert_eq!(count_stored(&partial, &slots), 3);
}

#[test]
fn snapshot_version_2_matches_its_fixture() {
    let mut disk = recorded(&SNAPSHOT_2[..1]);
    let old = slots(6, 40, 3);
    let new = with_key(&old, "{1}a");
    write_all(&mut disk, writer(Some(&Base::new(LogIndex(44), &old)), 50, &new), 1);
    assert_reads_as(&mut compared(&mut disk, SNAPSHOT_2), 50, &new);
}

#[test]
fn identity_version_1_matches_its_fixture() {
    let mut disk = FaultyDisk::default();
    identity::store(&mut disk, &sample()).expect("stored");
    let mut disk = compared(&mut disk, IDENTITY_1);
    assert_eq!(disk.list().expect("list"), [IDENTITY_FILE]);
    assert_eq!(identity::load(&mut disk), Ok(Some(sample())));
}
