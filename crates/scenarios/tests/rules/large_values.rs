//! Values that the sequencer fetches and moves in chunks.

use super::{A, B, CLIENT, after, each_leads_its_shard, group, in_the_end, is_news, reply_of, send_losing};
use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use bytes::{Bytes, BytesMut};
use group::limits::MAX_SPLIT_WRITE_BYTES;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::ConnectionId;
use proto::limits::{MAX_COPIED_BYTES, MAX_VALUE_BYTES};
use proto::log::batch::{BatchId, Effect, StagedChunk, StagedValue, SubBatch};
use proto::log::entry::LogEntry;
use proto::ops::{KeyWrite, Write};
use proto::peer::Message;
use proto::peer::sequencer::BatchMessage;
use proto::peer::shipped::Answer;
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;
use storage::disk::Disk;
use storage::state::{Blob, Collection, Item, List, ListEnd, encode_chunk, encode_item};
use worker::io::Input;
use worker::limits::DEFAULT_DEADLINE_MS;

const ELEMENT_BYTES: usize = 100_000;
/// Enough for four chunks.
const ELEMENTS: i64 = 40;
/// A key in each of five shards.
const KEYS: [&str; 5] = ["f", "b", "c", "d", "a"];

/// Repeats a command, with a different large element in place of `?`.
fn fill(cluster: &mut Cluster, line: &str, count: i64) {
    for number in 0..count {
        let element = format!("{number}{}", "x".repeat(ELEMENT_BYTES));
        assert!(!cluster.call(CLIENT, &line.replace('?', &element)).is_error(), "{line}");
    }
}

fn with_list(elements: i64) -> Cluster {
    let mut cluster = each_leads_its_shard(Planted::Nothing);
    fill(&mut cluster, "RPUSH c ?", elements);
    cluster
}

fn rename() -> Request {
    proto::commands::parse_request(&words("RENAME c a")).expect("a command").request
}

fn chunk_of(message: &Message) -> Option<&StagedChunk> {
    let Message::Batch { message, .. } = message else { return None };
    message.sub_batch()?.chunk.as_ref()
}

fn is_last_chunk(message: &Message) -> bool {
    chunk_of(message).is_some_and(|chunk| chunk.is_last)
}

fn lengths(cluster: &mut Cluster) -> [Reply; 2] {
    ["LLEN c", "LLEN a"].map(|line| in_the_end(cluster, line))
}

#[test]
#[ignore = "ci: slow"]
fn every_type_passes_through_all_shards_of_five_nodes() {
    let mut cluster = Cluster::new(5, 5).upgraded();
    for (write, setup, read) in [
        ("RPUSH f ?", "", "LRANGE f 0 -1"),
        ("SADD f ?", "", "SMEMBERS f"),
        ("ZADD f 1 ?", "", "ZRANGE f 0 -1 WITHSCORES"),
        ("APPEND f ?", "", "GET f"),
        ("HSET f ? v", "HSET f n v;HEXPIRE f 900 FIELDS 1 n", "HGETALL f;HPEXPIRETIME f FIELDS 1 n"),
        ("XADD f * n ?", "XGROUP CREATE f g 0;XREADGROUP GROUP g c STREAMS f >", "XRANGE f - +;XPENDING f g"),
    ] {
        fill(&mut cluster, write, ELEMENTS);
        for line in setup.split_terminator(';').chain(["EXPIRE f 1000"]) {
            assert!(!cluster.call(CLIENT, line).is_error(), "{line}");
        }
        let read = |cluster: &mut Cluster| -> Vec<Reply> {
            read.split(';').chain(["PEXPIRETIME f"]).map(|line| cluster.call(CLIENT, line)).collect()
        };
        let before = read(&mut cluster);
        for (from, to) in KEYS.iter().zip(KEYS.iter().cycle().skip(1)) {
            // This write outdates the copy that the sequencer has kept.
            assert_eq!(cluster.call(CLIENT, &format!("RENAME {from} {{{from}}}")), Reply::OK);
            assert_eq!(cluster.call(CLIENT, &format!("RENAME {{{from}}} {to}")), Reply::OK);
        }
        assert!(read(&mut cluster) == before, "{write}");
        assert_eq!(["DBSIZE", "DEL f"].map(|line| cluster.call(CLIENT, line)), [1, 1].map(Reply::Int));
    }
}

#[test]
fn a_slow_transfer_extends_the_deadlines_of_the_requests_that_wait() {
    let elements = (MAX_COPIED_BYTES / ELEMENT_BYTES) as i64 + 1;
    let mut cluster = with_list(elements);
    cluster.delay_ms = 30;
    let started_ms = cluster.now.wall_ms;
    let request = cluster.send_request(CLIENT, rename());
    cluster.pass(200);
    let push = cluster.send(A, "RPUSH a late");
    let other = cluster.send(B, "MSET {a}1 1 {c}1 1");
    assert_eq!(reply_of(&mut cluster, CLIENT, request), Some(Reply::OK));
    assert!(cluster.now.wall_ms > started_ms + DEFAULT_DEADLINE_MS + 1_000);
    assert_eq!(reply_of(&mut cluster, A, push), Some(Reply::Int(elements + 1)));
    assert_eq!(reply_of(&mut cluster, B, other), Some(Reply::OK));
}

#[test]
fn later_commands_of_the_batch_see_the_whole_value() {
    let mut cluster = with_list(ELEMENTS);
    let moves = script("a c", "COPY c {a}copy;RPUSH c 1;RENAME c a;RPUSH a 2");
    cluster.send_by(CLIENT, ConnectionId(2), Request::new(moves));
    let request = cluster.send_request(CLIENT, transaction(vec![], &["RPUSH a 3", "LLEN {a}copy", "LLEN c"]));
    let expected = [ELEMENTS + 3, ELEMENTS, 0].map(Reply::Int);
    assert_eq!(cluster.reply_to(CLIENT, request), Reply::Array(expected.to_vec()));
    assert_eq!(lengths(&mut cluster), [0, ELEMENTS + 3].map(Reply::Int));
}

#[test]
fn a_stale_copy_is_not_moved() {
    let mut cluster = with_list(ELEMENTS);
    cluster.pass(100);
    cluster.lost = Some(Box::new(|message| is_news(message, CLIENT, B)));
    cluster.call(CLIENT, "LSET c 0 old");
    cluster.call(CLIENT, "LSET c 0 new");
    assert_eq!(cluster.call(CLIENT, "RENAME c a"), Reply::OK);
    assert_eq!(cluster.call(A, "LINDEX a 0"), text("new"));
}

#[test]
fn a_move_survives_the_restart_of_any_leader() {
    for (node, is_client_told) in [(A, true), (B, true), (CLIENT, false)] {
        let mut cluster = with_list(ELEMENTS);
        let request = send_losing(&mut cluster, rename(), is_last_chunk, 60);
        cluster.kill(node);
        cluster.start(node);
        if is_client_told {
            assert_eq!(reply_of(&mut cluster, CLIENT, request), Some(Reply::OK));
        }
        assert_eq!(lengths(&mut cluster), [0, ELEMENTS].map(Reply::Int));
    }
}

#[test]
fn an_incomplete_move_has_no_effect() {
    let mut cluster = with_list(ELEMENTS);
    cluster.call(A, "RPUSH a old");
    let request = send_losing(&mut cluster, rename(), is_last_chunk, 15_000);
    assert_eq!(reply_of(&mut cluster, CLIENT, request), None);
    assert_eq!(lengths(&mut cluster), [ELEMENTS, 1].map(Reply::Int));
}

#[test]
fn a_script_lists_the_keys_of_remote_shards_although_chunks_are_lost() {
    let mut cluster = Cluster::new(5, 5).upgraded();
    // The shards are copied, because every result is reported as too large to ship.
    cluster.tampers = Some(Box::new(|_, message| {
        let Message::Batch { message: BatchMessage::Answers(reply), .. } = message else { return };
        for answer in &mut reply.answers {
            if let Answer::Results { results, needs_copy, .. } = answer {
                *needs_copy |= !std::mem::take(results).is_empty();
            }
        }
    }));
    for key in &KEYS {
        fill(&mut cluster, &format!("RPUSH {key} ?"), ELEMENTS);
    }
    let chunks = Rc::new(Cell::new(0));
    let counter = chunks.clone();
    cluster.lost = Some(Box::new(move |message| {
        matches!(message, Message::Batch { message: BatchMessage::Chunk { .. }, .. })
            && counter.replace(counter.get() + 1) % 3 == 1
    }));
    for key in KEYS {
        let request =
            cluster.send_request(CLIENT, Request::new(script("a c", &format!("DBSIZE;LLEN {key}"))));
        assert_eq!(cluster.reply_to(CLIENT, request), Reply::Int(ELEMENTS));
    }
    assert!(chunks.get() > 0);
}

#[test]
fn a_copy_counts_against_the_memory_limit_and_a_move_does_not() {
    let mut cluster = Cluster::with_memory(3, 3, Some(12_000_000)).upgraded();
    fill(&mut cluster, "RPUSH c ?", 100);
    assert_eq!(cluster.fails(CLIENT, "COPY c a"), ErrorKind::OutOfMemory);
    assert_eq!(cluster.call(CLIENT, "RENAME c a"), Reply::OK);
    cluster.pass(500);
    assert_eq!(cluster.call(CLIENT, "RPUSH a more"), Reply::Int(101));
}

#[test]
fn only_small_values_move_to_a_full_disk() {
    let set_free_space = |cluster: &mut Cluster, free_bytes| {
        cluster.inputs.extend([A, B, CLIENT].map(|at| (at, Input::DiskSpace { free_bytes })));
        cluster.pass(1_000);
    };
    let mut cluster = with_list(ELEMENTS);
    cluster.call(CLIENT, "SET {c}small 1");
    set_free_space(&mut cluster, 200 << 20);
    assert_eq!(cluster.fails(CLIENT, "RENAME c a"), ErrorKind::DiskFull);
    assert_eq!(cluster.call(CLIENT, "RENAME {c}small {a}small"), Reply::OK);
    assert_eq!(lengths(&mut cluster), [ELEMENTS, 0].map(Reply::Int));
    set_free_space(&mut cluster, 1 << 30);
    assert_eq!(cluster.call(CLIENT, "RENAME c a"), Reply::OK);
    assert_eq!(lengths(&mut cluster), [0, ELEMENTS].map(Reply::Int));
}

#[test]
fn a_script_that_moves_too_many_bytes_of_elements_has_no_effect() {
    let mut cluster = with_list(0);
    cluster.call(CLIENT, &format!("RPUSH c {}", "x".repeat(MAX_VALUE_BYTES)));
    let round_trips = "RPOPLPUSH c a;RPOPLPUSH a c;".repeat(MAX_SPLIT_WRITE_BYTES / MAX_VALUE_BYTES / 2);
    let moves = script("a c", &format!("{round_trips}RPOPLPUSH c a;LLEN a"));
    let request = cluster.send_request(CLIENT, Request::new(moves));
    let reply = format!("{:?}", cluster.reply_to(CLIENT, request));
    assert!(reply.contains(&format!("more than {MAX_SPLIT_WRITE_BYTES} bytes")), "{reply}");
    assert_eq!(lengths(&mut cluster), [1, 0].map(Reply::Int));
}

#[test]
fn a_snapshot_waits_until_no_value_is_staged() {
    let has_snapshot = |cluster: &mut Cluster| {
        let files = cluster.data_dirs[A].list().expect("in memory");
        files.iter().any(|name| name.starts_with(&format!("snapshot-{}-", group(A))))
    };
    let mut cluster = with_list(ELEMENTS);
    cluster.lost = Some(Box::new(is_last_chunk));
    cluster.send_by(CLIENT, ConnectionId(2), rename());
    cluster.pass(50);
    // These writes make the log larger than the state.
    fill(&mut cluster, "SET {a}other ?", ELEMENTS);
    cluster.pass(300);
    assert!(!has_snapshot(&mut cluster));
    cluster.lost = None;
    cluster.pass(3_000);
    assert!(has_snapshot(&mut cluster));
}

#[test]
fn a_move_that_is_too_slow_ends_at_its_deadline() {
    let mut cluster = with_list(3 * ELEMENTS);
    let mut sent = 0;
    cluster.lost = Some(Box::new(move |message| {
        let is_chunk = chunk_of(message).is_some();
        sent += u32::from(is_chunk);
        is_chunk && sent % 4 != 0
    }));
    let request = cluster.send_request(CLIENT, Request { deadline_ms: Some(400), ..rename() });
    cluster.pass(15_000);
    assert_eq!(reply_of(&mut cluster, CLIENT, request), None);
    assert_eq!(lengths(&mut cluster), [3 * ELEMENTS, 0].map(Reply::Int));
}

#[test]
fn chunks_survive_snapshots_and_a_sub_batch_that_has_lost_one_is_not_applied() {
    let proposed = Timestamp(10);
    let key = Bytes::from("a");
    let mut list = List::default();
    for byte in 0..3 {
        list.push(ListEnd::Back, Blob::from(&vec![byte; ELEMENT_BYTES][..]));
    }
    let item = Item::new(list.into_value(), proposed, None);
    let id = BatchId { time: proposed, ..BatchId::default() };
    let write = Write::Key(KeyWrite::Restore { item: encode_item(&key, &Item::string(b"", proposed)), key });
    let effects = vec![Effect { write, cause: None, staged: Some(StagedValue { index: 0, bytes: 1 }) }];
    let prepare =
        |sub_batch| LogEntry::BatchPrepare { proposed, sub_batch: Box::new(SubBatch { id, ..sub_batch }) };
    let mut entries = vec![prepare(SubBatch { attempt: 1, time: proposed, effects, ..SubBatch::default() })];
    for offset in 0..3 {
        let mut records = BytesMut::new();
        let is_last = encode_chunk(&mut records, &item, offset, 0).is_none();
        let chunk = Some(StagedChunk { records: records.freeze(), is_last });
        entries.push(prepare(SubBatch { attempt: 2 + offset as u32, chunk, ..SubBatch::default() }));
    }
    entries.push(LogEntry::BatchOutcome { is_awaited: true, proposed, id, committed: Some(proposed) });
    let value_after = |entries: &[LogEntry]| {
        Some(after(Planted::Nothing, entries).as_shard()?.state().get(b"a")?.value.to_value())
    };
    assert!(value_after(&entries) == Some(item.value));
    for lost in 1..=3 {
        assert!(value_after(&[&entries[..lost], &entries[lost + 1..]].concat()).is_none(), "chunk {lost}");
    }
}
