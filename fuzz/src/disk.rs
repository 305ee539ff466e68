//! Fuzz targets for the files of a data directory: the WAL, snapshots, and the identity and
//! conflict files. Whatever the disk holds, startup must succeed or return an error.

use crate::cluster::MemoryDisk;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{ClusterId, GroupId, Incarnation, LogIndex, NodeId, ReplicaId, Term};
use proto::peer::{ConsensusEntry, EntryKind, SnapshotPoint};
use proto::values::slots::slot_of;
use std::sync::{Arc, OnceLock};
use storage::disk::{Disk, run};
use storage::identity::{self, IDENTITY_FILE, Identity};
use storage::log::{HardState, Log, LogOwner, Record, SegmentSizes};
use storage::snapshot::{
    self, Base, Partial, SlotAssembler, SlotChecker, SlotPiece, SlotPieces, SnapshotWriter,
};
use storage::state::{Item, SlotState};

const SIZES: SegmentSizes = SegmentSizes { first_bytes: 8192, largest_bytes: 16_384 };
const GROUP: GroupId = GroupId(3);
const INDEX: LogIndex = LogIndex(9);

fn owner(incarnation: u64) -> LogOwner {
    LogOwner { cluster: ClusterId([7; 16]), node: NodeId(1), incarnation: Incarnation(incarnation), core: 0 }
}

/// The files of a directory, by name.
pub(crate) type Files = Vec<(String, Vec<u8>)>;

pub(crate) fn files(dir: &mut MemoryDisk) -> Files {
    let names = dir.list().expect("in-memory I/O cannot fail");
    let content = |name: String| {
        let bytes = dir.read(&name, 0, u64::MAX).expect("in-memory I/O cannot fail").to_vec();
        (name, bytes)
    };
    names.into_iter().map(content).collect()
}

fn dir_with(files: &[(String, Vec<u8>)]) -> MemoryDisk {
    let mut dir = MemoryDisk::default();
    for (name, bytes) in files {
        dir.write(name, 0, bytes).expect("in-memory I/O cannot fail");
    }
    dir
}

/// A valid WAL with several batches and segments.
pub(crate) fn valid_log() -> &'static Files {
    static LOG: OnceLock<Files> = OnceLock::new();
    LOG.get_or_init(|| {
        let mut dir = MemoryDisk::default();
        let (mut log, _) = Log::open_sized(&mut dir, &owner(1), SIZES).expect("an empty directory opens");
        for round in 0..12_u64 {
            let entry = |index| ConsensusEntry {
                index: LogIndex(index),
                term: Term(1 + round / 5),
                kind: EntryKind::Normal,
                data: Bytes::from(vec![index as u8; 300]),
                context: Bytes::new(),
            };
            let entries = (1..=3).map(|at| entry(round * 3 + at)).collect();
            log.push(Record::Entries { group: GROUP, entries });
            let state =
                HardState { term: Term(1 + round / 5), vote: ReplicaId(1), commit: LogIndex(round * 3) };
            log.push(Record::HardState { group: GROUP, state });
            while let Some((number, ops)) = log.seal() {
                run(&mut dir, &ops).expect("in-memory I/O cannot fail");
                log.completed(number);
                if let Some(ops) = log.maintenance() {
                    let done = run(&mut dir, &ops).is_ok();
                    log.maintenance_done(done);
                }
            }
        }
        files(&mut dir)
    })
}

/// Opening the WAL succeeds or returns an error. A WAL that opened once opens again with the same
/// content.
fn open(files: &[(String, Vec<u8>)]) {
    let mut dir = dir_with(files);
    match Log::open_sized(&mut dir, &owner(2), SIZES) {
        Ok((_, recovered)) => {
            let (_, again) =
                Log::open_sized(&mut dir, &owner(3), SIZES).expect("a WAL that opened once opens again");
            assert_eq!(format!("{:?}", recovered.groups), format!("{:?}", again.groups));
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// A whole segment of a log: the input is the file.
pub fn log_files(bytes: &[u8]) {
    let name = valid_log().iter().map(|(name, _)| name.clone()).find(|name| !name.contains("spare"));
    open(&[(name.expect("a segment"), bytes.to_vec())]);
}

/// Corrupts valid files. In each group of four bytes, the first selects a file and the next two an
/// offset. The last is added to the byte there; 0xff truncates the file at the offset, and 0xfe
/// removes it.
fn damaged(valid: &Files, bytes: &[u8]) -> Files {
    let mut files = valid.clone();
    for mutation in bytes.as_chunks::<4>().0 {
        let count = files.len();
        if count == 0 {
            break;
        }
        let file = &mut files[usize::from(mutation[0]) % count].1;
        let at = usize::from(mutation[1]) << 8 | usize::from(mutation[2]);
        match mutation[3] {
            0xff => file.truncate(at),
            0xfe => drop(files.remove(usize::from(mutation[0]) % count)),
            more => {
                if let Some(byte) = file.get_mut(at) {
                    *byte = byte.wrapping_add(more);
                }
            }
        }
    }
    files
}

/// Corruption of a valid WAL.
pub fn log_damage(bytes: &[u8]) {
    open(&damaged(valid_log(), bytes));
}

/// The payload of a WAL frame, after its checksum.
pub fn log_payloads(bytes: &[u8]) {
    let _ = storage::log::is_payload(bytes);
}

/// A segment of the conflict file: the input is the file.
pub fn conflict_files(bytes: &[u8]) {
    server::fuzz_entry::conflict_file(&mut MemoryDisk::default(), bytes);
}

/// An object of an archive.
pub fn archive_objects(bytes: &[u8]) {
    server::fuzz_entry::archive_object(bytes);
}

/// Such an object, without its checksum.
pub(crate) fn valid_archive_object() -> Vec<u8> {
    let end = proto::status::archive::LogPosition { index: LogIndex(9), last: Timestamp(5) };
    let entries = vec![vec![7; 100].into(), Default::default()];
    let mut builder = server::backup::archive::ObjectBuilder::default();
    builder.add(
        proto::ids::ShardId(1),
        &proto::status::archive::LogPage { entries, end, safe_time: end.last, flushes: vec![end.last] },
    );
    let bytes = builder.finish("cluster".to_owned(), end.last).encode();
    bytes[..bytes.len() - size_of::<u128>()].to_vec()
}

fn valid_slot() -> SlotState {
    let mut state = SlotState::default();
    for at in 0..5 {
        let key = format!("{{tag}}{at}");
        state.put(key.as_bytes(), Item::string(&[at as u8; 30], Timestamp(at + 1)));
    }
    state.note_deletion(Timestamp(77));
    state
}

/// A snapshot file.
pub(crate) fn valid_snapshot() -> &'static Files {
    static SNAPSHOT: OnceLock<Files> = OnceLock::new();
    SNAPSHOT.get_or_init(|| snapshots_at(&[INDEX]))
}

/// A delta and its base.
fn valid_delta() -> &'static Files {
    static DELTA: OnceLock<Files> = OnceLock::new();
    DELTA.get_or_init(|| snapshots_at(&[LogIndex(INDEX.0 - 1), INDEX]))
}

/// The first is the base of the others.
fn snapshots_at(indexes: &[LogIndex]) -> Files {
    let mut dir = MemoryDisk::default();
    let mut base = None;
    let slots = vec![(slot_of(b"{tag}"), Arc::new(valid_slot()))];
    for &index in indexes {
        let point = SnapshotPoint { index, term: Term(2), ..SnapshotPoint::default() };
        let mut writer =
            SnapshotWriter::after(base.as_ref(), GROUP, point, slots.clone(), Bytes::from_static(b"tables"));
        while let Some(ops) = writer.next(1 << 20) {
            run(&mut dir, &ops).expect("in-memory I/O cannot fail");
        }
        base.get_or_insert_with(|| Base::new(index, &slots));
    }
    files(&mut dir)
}

fn read_snapshot(files: &[(String, Vec<u8>)]) {
    let mut dir = dir_with(files);
    match snapshot::read(&mut dir, GROUP, INDEX) {
        Ok(whole) => assert_eq!(whole.point.index, INDEX),
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// A whole snapshot, and a part of one that was being received: the input is the file.
pub fn snapshot_files(bytes: &[u8]) {
    read_snapshot(&[(snapshot::file_name(GROUP, INDEX), bytes.to_vec())]);
    let mut dir = MemoryDisk::default();
    let name = format!("incoming-{GROUP}.part");
    dir.write(&name, 0, bytes).expect("in-memory I/O cannot fail");
    let _ = Partial::recover(&mut dir, GROUP);
}

/// Corruption of a valid snapshot.
pub fn snapshot_damage(bytes: &[u8]) {
    read_snapshot(&damaged(valid_snapshot(), bytes));
    read_snapshot(&damaged(valid_delta(), bytes));
}

/// Pieces of a slot from a peer. Each is preceded by a two-byte length, whose top bit marks the
/// last piece. The first piece is number 0.
pub fn snapshot_pieces(bytes: &[u8]) {
    let mut assembler = SlotAssembler::new(slot_of(b"{tag}"), valid_slot().digest());
    let mut checker = SlotChecker::new(slot_of(b"{tag}"));
    let mut rest = bytes;
    for number in 0.. {
        let Some((head, after)) = rest.split_first_chunk::<2>() else { return };
        let length = (usize::from(head[0] & 0x7f) << 8 | usize::from(head[1])).min(after.len());
        let (piece, after) = after.split_at(length);
        rest = after;
        let piece = SlotPiece { number, last: head[0] & 0x80 != 0, data: Bytes::copy_from_slice(piece) };
        let checked = checker.push(&piece, &mut storage::state::LazyFree::default());
        match assembler.push(&piece) {
            Err(_) => return,
            Ok(Some(state)) => {
                assert_eq!(state.digest(), valid_slot().digest());
                assert_eq!(checked, Ok(Some(state.digest())));
                let pieces: Vec<_> = SlotPieces::new(Arc::new(state)).collect();
                assert!(!pieces.is_empty());
                return;
            }
            Ok(None) => {}
        }
    }
}

/// The pieces of a slot with all kinds of values, as `snapshot_pieces` reads them.
pub(crate) fn pieces() -> Vec<u8> {
    let mut state = valid_slot();
    state.note_deletion(Timestamp(78));
    let mut out = Vec::new();
    for piece in SlotPieces::new(Arc::new(state)) {
        let last = if piece.last { 0x80 } else { 0 };
        out.extend_from_slice(&[last | (piece.data.len() >> 8) as u8, piece.data.len() as u8]);
        out.extend_from_slice(&piece.data);
    }
    out
}

/// The identity file of a data directory: the input is the file.
pub fn identity_files(bytes: &[u8]) {
    let mut dir = MemoryDisk::default();
    dir.write(IDENTITY_FILE, 0, bytes).expect("in-memory I/O cannot fail");
    match identity::load(&mut dir) {
        Ok(Some(found)) => {
            identity::store(&mut dir, &found).expect("in-memory I/O cannot fail");
            assert_eq!(identity::load(&mut dir), Ok(Some(found)));
        }
        Ok(None) => unreachable!("the file is there"),
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// An identity file.
pub(crate) fn valid_identity() -> Vec<u8> {
    let mut dir = MemoryDisk::default();
    let identity = Identity {
        cluster: ClusterId([7; 16]),
        node: NodeId(1),
        incarnation: Incarnation(4),
        cores: 1,
        bootstrap_record: Bytes::from_static(b"the encoded bootstrap set"),
    };
    identity::store(&mut dir, &identity).expect("in-memory I/O cannot fail");
    files(&mut dir).pop().expect("the file").1
}
