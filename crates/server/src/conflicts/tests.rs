//! Tests of the conflict file on a real directory: its format, its limits, and its failures.

use super::file::ConflictFile;
use super::listing::{self, Cursor};
use super::segment::{FIRST_BATCH_BYTES, Stored};
use super::writer::Writer;
use super::*;
use crate::disk::DataDirDisk;
use crate::limits::{MAX_CONFLICT_PAGE_BYTES, MAX_QUEUED_CONFLICT_BYTES};
use bytes::Bytes;
use observe::metrics::Metrics;
use proto::commands::parse_in;
use proto::hlc::Timestamp;
use proto::ids::{NodeId, Slot};
use proto::limits::SLOT_COUNT;
use proto::log::tentative::{Dot, Origin, SupersedeReason};
use proto::ops::Write;
use proto::request::command::Command;
use proto::request::conflict_record::{ConflictRecord, Loss};
use proto::status::{ConflictFileStatus, RecordCounts};
use proto::values::database::Database;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use storage::state::{Item, ShardState, encode_item};
use worker::limits::DISK_RESERVE_BYTES;

const FIRST: &str = "conflicts-lost-0000000001.qc";

pub(crate) fn record(number: u64, loss: Loss) -> ConflictRecord {
    let dot = Dot { origin: Origin::first_of(NodeId(3)), number };
    let [seen, time, at] = [1, 2, 3].map(|ms| Timestamp::from_wall_ms(ms + number));
    ConflictRecord { key: "k".into(), dot, time, seen, at, loss }
}

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

fn writes(database: Database, line: &str) -> Vec<Write> {
    match parse_in(database, &words(line)) {
        Ok(Command::Write { write, .. }) => write.into_tentative(0).expect("it has a weak form"),
        other => panic!("{line}: {other:?}"),
    }
}

fn lost(number: u64) -> ConflictRecord {
    record(number, Loss::Superseded(writes(Database::MAIN, "SET k v"), SupersedeReason::Rejected))
}

fn routine(number: u64) -> ConflictRecord {
    record(number, Loss::Expired(writes(Database::MAIN, "INCR k")))
}

/// A data directory, and one start of a node on it.
struct Node {
    dir: tempfile::TempDir,
    queue: Arc<ConflictQueue>,
    writer: Writer,
}

impl Node {
    fn new() -> Node {
        Node::on(tempfile::tempdir().expect("a temporary directory"))
    }

    fn on(dir: tempfile::TempDir) -> Node {
        let queue = ConflictQueue::new(dir.path(), Arc::new(Metrics::new()));
        Node { dir, writer: Writer::new(queue.clone()), queue }
    }

    fn disk(&self) -> DataDirDisk {
        DataDirDisk::new(self.dir.path())
    }

    fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join(file)
    }

    fn write(&mut self, records: impl IntoIterator<Item = ConflictRecord>) {
        self.write_with(records, u64::MAX);
    }

    fn write_with(&mut self, records: impl IntoIterator<Item = ConflictRecord>, free_bytes: u64) {
        self.queue.push(records.into_iter().collect());
        self.writer.round(&mut self.disk(), Duration::ZERO, || Some(free_bytes));
    }

    fn pages(&self) -> Vec<listing::Page> {
        let read = |cursor: Cursor| {
            listing::page(&mut self.disk(), cursor.to_string().parse().expect("a cursor")).expect("a page")
        };
        std::iter::successors(Some(read(Cursor::default())), |page| page.next.map(read)).collect()
    }

    /// The numbers of the records, and the errors.
    fn listed(&self) -> (Vec<u64>, String) {
        let pages = self.pages();
        let numbers = pages.iter().flat_map(|page| &page.records).map(|(_, record)| record.dot.number);
        (numbers.collect(), pages.iter().flat_map(|page| page.errors.clone()).collect())
    }

    fn status(&self) -> ConflictFileStatus {
        file_status(&self.queue.metrics)
    }
}

#[test]
fn version_1_is_read_and_written() {
    let fixture = std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/src/conflicts/fixtures/version-1.qc"));
    let fixture = fixture.expect("the fixture");
    let at = Timestamp::from_wall_ms(9);
    let item = encode_item(b"k", &Item::string(b"value", at));
    let reasons = [
        SupersedeReason::Strong(at),
        SupersedeReason::Newer { dot: lost(9).dot, at },
        SupersedeReason::Floor(at),
        SupersedeReason::Rejected,
        SupersedeReason::MissedExpiry,
    ];
    let some = || writes(Database::MAIN, "HSET k f v");
    let others = [
        Loss::Expired(some()),
        Loss::Duplicate(some()),
        Loss::LateExpiry(item.clone()),
        Loss::NotRestored(item),
    ];
    let losses = reasons.map(|why| Loss::Superseded(some(), why)).into_iter().chain(others);
    let records: Vec<_> = (1..).zip(losses).map(|(number, loss)| record(number, loss)).collect();
    let stored: Vec<_> = records.iter().map(Stored::new).collect();
    assert_eq!([segment::header(), segment::batch(&stored)].concat(), fixture);
    let node = Node::new();
    std::fs::write(node.path(FIRST), fixture).expect("written");
    assert!(node.pages().remove(0).records.into_iter().map(|(_, record)| record).eq(records));
}

#[test]
fn a_replay_adds_only_the_records_that_are_new() {
    let mut node = Node::new();
    node.write([lost(1), routine(2), lost(3), record(4, Loss::NotRestored("a".into()))]);
    let bytes = node.status().bytes;
    let mut node = Node::on(node.dir);
    let later =
        ConflictRecord { at: Timestamp::from_wall_ms(99), ..record(4, Loss::NotRestored("a".into())) };
    node.write([lost(1), routine(2), lost(3), later]);
    assert_eq!((node.status().bytes, node.pages().len()), (bytes, 2));
    node.write([lost(3), lost(5), record(4, Loss::LateExpiry("a".into()))]);
    assert_eq!(node.listed(), (vec![1, 3, 4, 5, 4, 2], String::new()));
}

#[test]
fn a_torn_tail_is_ignored_and_other_damage_is_reported() {
    let mut node = Node::new();
    for number in 1..=3 {
        node.write([lost(number)]);
    }
    let whole = std::fs::read(node.path(FIRST)).expect("read");
    let batch_bytes = (whole.len() - FIRST_BATCH_BYTES) / 3;
    let listed = |bytes: &[u8]| {
        std::fs::write(node.path(FIRST), bytes).expect("written");
        node.listed()
    };
    for len in 0..whole.len() {
        let complete = (len.saturating_sub(FIRST_BATCH_BYTES) / batch_bytes) as u64;
        assert_eq!(listed(&whole[..len]), ((1..=complete).collect(), String::new()), "{len}");
    }
    let last = whole.len() - batch_bytes;
    assert_eq!(listed(&[&whole[..last], &vec![0; batch_bytes]].concat()), (vec![1, 2], String::new()));
    for at in 0..last {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        let (numbers, errors) = listed(&damaged);
        assert!(numbers.len() < 3 && errors.contains("damaged"), "{at}: {errors}");
    }
    // The last of those was in the second batch.
    let mut node = Node::on(node.dir);
    node.write((1..=3).map(lost));
    assert_eq!(node.listed().0, [1, 3, 2]);
}

#[test]
fn pages_are_bounded_and_a_larger_record_has_its_own() {
    let mut node = Node::new();
    let sizes = [400_000, 400_000, 400_000, 3 * MAX_CONFLICT_PAGE_BYTES, 1];
    node.write(
        (1..).zip(sizes).map(|(number, bytes)| record(number, Loss::LateExpiry(vec![7; bytes].into()))),
    );
    assert_eq!(node.pages().iter().map(|page| page.records.len()).collect::<Vec<_>>(), [2, 1, 1, 1]);
    assert_eq!(node.listed(), (vec![1, 2, 3, 4, 5], String::new()));
}

#[test]
fn the_limit_drops_routine_records_first_and_counts_all() {
    const LIMIT_BYTES: u64 = 2_000;
    let node = Node::new();
    let mut file =
        ConflictFile::open(&mut node.disk(), LIMIT_BYTES, node.queue.metrics.clone()).expect("opened");
    let mut append = |record: ConflictRecord| {
        file.append(&mut node.disk(), Series::of(&record), &[Stored::new(&record)]).expect("appended");
        let files = std::fs::read_dir(node.dir.path()).expect("listed").flatten();
        assert!(files.map(|file| file.metadata().expect("a file").len()).sum::<u64>() <= LIMIT_BYTES);
    };
    for record in (1..=5).map(lost).chain((6..=40).map(routine)) {
        append(record);
    }
    let numbers = node.listed().0;
    let status = node.status();
    assert!(numbers.starts_with(&[1, 2, 3, 4, 5]) && numbers.ends_with(&[40]) && numbers.len() < 40);
    assert_eq!(
        (status.dropped, status.dropped_s_ago),
        (RecordCounts { lost: 0, routine: 40 - numbers.len() as u64 }, None)
    );
    assert!(!node.pages()[0].lacks_oldest);
    for record in (41..=80).map(lost) {
        append(record);
    }
    append(record(81, Loss::Expired(writes(Database::MAIN, &format!("SET k {}", "v".repeat(200))))));
    let numbers = node.listed().0;
    let status = node.status();
    assert!(numbers.iter().copied().eq(81 - numbers.len() as u64..=80), "{numbers:?}");
    assert_eq!(status.dropped, RecordCounts { lost: 45 - numbers.len() as u64, routine: 36 });
    assert!(status.dropped_s_ago.is_some() && node.pages()[0].lacks_oldest);
}

#[test]
fn records_wait_while_the_file_cannot_be_written_and_hold_up_no_job() {
    let mut node = Node::new();
    node.write([routine(1)]);
    std::fs::create_dir(node.path(FIRST)).expect("created");
    node.write([lost(2)]);
    assert!(node.status().is_failing && !node.queue.flush(Duration::MAX));
    std::fs::remove_dir(node.path(FIRST)).expect("removed");
    node.write_with([lost(3), routine(4)], 0);
    assert!(node.status().is_failing && node.listed().0.is_empty(), "a full disk gets the routine space");
    node.write_with([], DISK_RESERVE_BYTES);
    assert!(!node.status().is_failing && node.queue.flush(Duration::MAX));
    assert_eq!(node.listed(), (vec![2, 3], String::new()));
    assert_eq!(
        (node.status().dropped, node.status().queued_bytes),
        (RecordCounts { lost: 0, routine: 2 }, 0)
    );
}

#[test]
fn a_full_queue_drops_routine_records_first() {
    let node = Node::new();
    let item = Bytes::from(vec![0; MAX_QUEUED_CONFLICT_BYTES / 4]);
    let large = |number| record(number, Loss::LateExpiry(item.clone()));
    node.queue.push([routine(1)].into_iter().chain((2..=5).map(large)).collect());
    assert_eq!(node.status().dropped, RecordCounts { lost: 0, routine: 0 });
    node.queue.push(vec![routine(6), lost(7)]);
    assert_eq!(node.status().dropped, RecordCounts { lost: 1, routine: 2 });
}

#[test]
fn every_weak_write_is_shown_as_the_command_that_repeats_it() {
    let lines = "SET k v;SET k v PXAT 5;DEL k;PEXPIREAT k 5;PEXPIREAT k 5 NX;PERSIST k;APPEND k v;INCRBY k -2;\
        INCRBYFLOAT k 0.5;HSET k f v g w;HDEL k f g;HINCRBY k f 2;HINCRBYFLOAT k f 0.5;SADD k a b;SREM k a;\
        ZADD k 10 a -inf b 1e300 c 0.1 d;ZADD k GT 1 a;ZADD k LT 1 a;ZADD k INCR 1 a;ZREM k a;LPUSH k a b;\
        RPUSH k a;LTRIM k -5 -1;SETBIT k 7 1;PFADD k a b;JSON.SET k $.a {};JSON.DEL k a;\
        JSON.NUMINCRBY k $.a.b 1;JSON.STRAPPEND k . \"a\";JSON.ARRAPPEND k $ 1 2";
    let database = Database::selected(3).expect("a database");
    for line in lines.split(';') {
        let key = database.stored(&"k".into());
        let record = ConflictRecord { key, ..record(1, Loss::Duplicate(writes(database, line))) };
        assert_eq!(commands::of(&record), Some(vec![words(line)]));
    }
}

#[test]
fn a_value_is_shown_as_the_commands_that_restore_it() {
    let shown = |lines: &str| {
        let mut state = ShardState::new(Slot(0), SLOT_COUNT);
        for (at, line) in (1..).zip(lines.split(';')) {
            let Ok(Command::Write { write, .. }) = parse_in(Database::MAIN, &words(line)) else {
                panic!("{line}")
            };
            datatypes::apply(&mut state, Timestamp(at), &write);
        }
        let item = encode_item(b"k", state.get(b"k").expect("a value"));
        commands::of(&record(1, Loss::NotRestored(item))).expect("commands")
    };
    let long_list = format!("RPUSH k{};RPUSH k b", " a".repeat(1_000));
    for lines in [
        "SET k v",
        "JSON.SET k $ [1]",
        "SADD k a",
        "ZADD k 1 a 2.5 b",
        "HSET k f v;HPEXPIREAT k 9999 FIELDS 1 f",
        &long_list,
    ] {
        assert_eq!(shown(lines), lines.split(';').map(words).collect::<Vec<_>>());
    }
    assert_eq!(shown("XADD k 1-1 f v")[0][..3], words("RESTORE k 0"));
}
