//! Tests every encoding against stored files. `redis-7.0.rdb` was written by Redis 7.0.15, with
//! settings that store each type both packed and unpacked. `older.rdb` has the encodings of earlier
//! versions; it was assembled byte by byte, and Redis 7.0.15 reads the same data from it as these
//! tests. `valkey-8.rdb` and `redis-7.4.rdb` were also assembled, with encodings newer than Redis
//! 7.0. `generate.py` writes the files of Redis 8.8 and Valkey 9.1.
//!
//! `redis-8.12.rdb` was assembled too, with bitmaps that CRoaring has serialized. The compressed
//! files of Valkey 9.2 are the file of 9.1 with the later header, in frames from liblz4 and
//! libzstd.

use super::*;
use crate::parts::{Content, Part, libraries, line};
use console::terminal::exit::Exit;
use quartet_client::Bytes;
use serde_json::json;
use std::collections::BTreeMap;

const REDIS_7_0: &[u8] = include_bytes!("../../../tests/stored/redis-7.0.rdb");
const OLDER: &[u8] = include_bytes!("../../../tests/stored/older.rdb");
const VALKEY_8: &[u8] = include_bytes!("../../../tests/stored/valkey-8.rdb");
const REDIS_7_4: &[u8] = include_bytes!("../../../tests/stored/redis-7.4.rdb");
const REDIS_8_8: &[u8] = include_bytes!("../../../tests/stored/redis-8.8.rdb");
const VALKEY_9_1: &[u8] = include_bytes!("../../../tests/stored/valkey-9.1.rdb");
const REDIS_8_12: &[u8] = include_bytes!("../../../tests/stored/redis-8.12.rdb");
const VALKEY_LZ4: &[u8] = include_bytes!("../../../tests/stored/valkey-9.2-lz4.rdb");
const VALKEY_ZSTD: &[u8] = include_bytes!("../../../tests/stored/valkey-9.2-zstd.rdb");

/// The end marker of a file without a checksum.
const END: &[u8] = b"\xff\0\0\0\0\0\0\0\0";

/// The first of January 2100.
const LATE_MS: u64 = 4_102_444_800_000;

/// The contents of a file: the parts of each key, the libraries, and the issues.
struct Read {
    keys: BTreeMap<String, Vec<Part>>,
    libraries: Vec<Bytes>,
    issues: Vec<String>,
    /// The issues that leave the exit code at 0.
    notices: Vec<String>,
    end: Result<u64, Failure>,
}

fn read_all(bytes: &[u8], database: Option<u64>) -> Read {
    let mut keys = BTreeMap::<String, Vec<Part>>::new();
    let mut issues = Vec::new();
    let mut notices = Vec::new();
    let mut libraries = Vec::new();
    let end = read(bytes, database, &mut |found| {
        match found {
            ImportItem::Part(part) => {
                keys.entry(String::from_utf8_lossy(&part.key).into_owned()).or_default().push(part);
            }
            ImportItem::Library(source) => libraries.push(source),
            ImportItem::Issue(notice) if notice.exit == Exit::Done => notices.push(notice.text),
            ImportItem::Issue(issue) => issues.push(issue.text),
        }
        Ok(())
    });
    Read { keys, libraries, issues, notices, end: end.map(|summary| summary.bytes) }
}

impl Read {
    /// The value of a key that is one part, in the form of an export.
    #[track_caller]
    fn value(&self, key: &str) -> serde_json::Value {
        let parts = self.keys.get(key).unwrap_or_else(|| panic!("no {key}"));
        assert_eq!(parts.len(), 1, "{key}");
        let mut text = Vec::new();
        line::write(&parts[0], &mut text);
        let line: serde_json::Value = serde_json::from_slice(&text).unwrap();
        [&line["value"], &line["value_base64"]].into_iter().find(|value| !value.is_null()).unwrap().clone()
    }

    #[track_caller]
    fn has(&self, key: &str, value: serde_json::Value) {
        assert_eq!(self.value(key), value, "{key}");
    }
}

fn shown(part: &Part) -> serde_json::Value {
    let mut text = Vec::new();
    line::write(part, &mut text);
    serde_json::from_slice::<serde_json::Value>(&text).unwrap()["value"].clone()
}

#[test]
fn strings_are_text_bytes_numbers_or_compressed() {
    let file = read_all(REDIS_7_0, None);
    file.end.as_ref().expect("a sound file");
    file.has("string:text", json!("grüße"));
    file.has("string:empty", json!(""));
    file.has("string:binary", json!("/wCACg=="));
    file.has("string:int8", json!("-5"));
    file.has("string:int16", json!("-1000"));
    file.has("string:int32", json!("123456789"));
    file.has("string:int64", json!("12345678901234"));
    file.has("string:lzf", json!("to be or not to be, ".repeat(40)));
    file.has("12345", json!("of a key that is a number"));
    file.has("key:\u{fffd}\u{fffd}", json!("of a key that is no text"));
    file.has("string:after", json!("what follows a stream"));
    let [entries, groups, _counters] = &file.keys["stream:one"][..] else { panic!("entries and groups") };
    assert_eq!(shown(entries), json!({"1-1": ["f", "v"]}));
    assert_eq!(shown(groups), json!({"group": ["1-1", "1", "me", "1", "1-1", "1797709004951", "1"]}));
}

#[test]
fn collections_are_the_same_packed_and_not() {
    let file = read_all(REDIS_7_0, None);
    let numbers = "0 127 128 -1 -4096 4095 -4097 32767 -32768 32768 8388607 -8388608 8388608 2147483647 \
        -2147483648 2147483648 9223372036854775807 -9223372036854775808";
    let long = "m".repeat(100);
    let packed: Vec<&str> = numbers.split_whitespace().chain(["", "short", &long]).collect();
    file.has("list:packed", json!(packed));
    file.has("list:plain", json!(["p".repeat(300), "after"]));
    let nodes: Vec<String> = (0..260).map(|number| format!("{number:03} ").repeat(12)).collect();
    file.has("list:nodes", json!(nodes));
    file.has("set:int16", json!(["-2", "1", "300"]));
    file.has("set:int32", json!(["-70000", "1"]));
    file.has("set:int64", json!(["-5000000000", "1"]));
    let table = file.value("set:table");
    assert_eq!(table.as_array().map(Vec::len), Some(3));
    assert!(table.as_array().unwrap().contains(&json!("/w==")), "{table}");
    file.has("hash:packed", json!({"bmFtZQ==": "YW5u", "YWdl": "MzM=", "/w==": "/g=="}));
    file.has("hash:table", json!({"long": "v".repeat(70), "short": "w"}));
    file.has("zset:packed", json!({"a": -3.0, "d": 0.1, "b": 1.5, "c": "inf"}));
    file.has(
        "zset:table",
        json!({
            "m".repeat(70): 1.1, "low": "-inf", "high": 1e300, "least": 5e-324,
            "sum": 0.1 + 0.2, "odd": 9_007_199_254_740_992.0,
        }),
    );
}

#[test]
fn expiries_belong_to_their_key_alone() {
    let file = read_all(REDIS_7_0, None);
    let expiry = |key: &str| file.keys[key][0].expires_at_ms;
    assert_eq!((expiry("string:expires"), expiry("list:packed")), (Some(LATE_MS), Some(LATE_MS)));
    assert!(expiry("string:gone").is_some_and(|at| at < LATE_MS), "the reader does not drop expired keys");
    assert_eq!(file.keys.values().filter(|parts| parts[0].expires_at_ms.is_some()).count(), 3);
    // In seconds, as before Redis 2.6.
    assert_eq!(read_all(OLDER, None).keys["list:linked"][0].expires_at_ms, Some(2_147_483_000_000));
}

#[test]
fn unsupported_data_is_reported_and_reading_continues() {
    let file = read_all(REDIS_7_0, None);
    assert_eq!((file.issues.len(), file.libraries.len()), (0, 1), "{:?}", file.issues);
    assert_eq!((file.keys["third"][0].database, file.keys["string:text"][0].database), (3, 0));

    let other = read_all(REDIS_7_0, Some(3));
    other.has("third", json!("of database 3"));
    assert_eq!((other.keys.len(), other.issues.len()), (2, 0), "{:?}", other.issues);

    let valkey = read_all(VALKEY_8, None);
    valkey.end.as_ref().expect("a sound file");
    valkey.has("set:packed", json!(["YQ==", "Yg==", "/w=="]));
    valkey.has("string:after", json!("last"));
    std::assert_matches!(valkey.keys["stream:one"][0].content, Content::Groups(_), "it has no entries");
    let issues = valkey.issues.join("\n");
    assert!(issues.contains("\"module:json\": skipped: Quartet cannot decode the document"), "{issues}");
}

#[test]
fn a_document_in_cbor_is_read_and_one_in_an_unknown_encoding_is_reported() {
    let document = |key: u8, encoding: u8| {
        [
            &[7, 1, key][..],
            b"\x81\x45\xe2\x52\x38\xdf\x91\x2c",
            &[encoding],
            b"\x05\x08\xa1\x61a\xd8\x40\x42\x01\x02\x00",
        ]
        .concat()
    };
    let bytes = [&b"REDIS0013"[..], &document(b'u', 6), &document(b'k', 4), b"\xff\0\0\0\0\0\0\0\0"].concat();
    let file = read_all(&bytes, None);
    file.has("k", json!(r#"{"a":[1,2]}"#));
    let [issue] = &file.issues[..] else { panic!("{:?}", file.issues) };
    assert!(
        issue.starts_with("\"u\"") && issue.contains("encoding 6") && issue.contains("--from-redis"),
        "{issue}"
    );
}

#[test]
fn the_files_of_redis_8_and_valkey_9_are_read() {
    for bytes in [REDIS_8_8, VALKEY_9_1] {
        let file = read_all(bytes, None);
        assert_eq!(*file.end.as_ref().expect("a sound file"), bytes.len() as u64);
        file.has("list", json!(["1", "b"]));
        file.has("zset:packed", json!({"a": 1.5, "b": "-inf"}));
        for key in ["hash:packed", "hash:table"] {
            assert_eq!(file.keys[key][0].content.len(), 2, "{key}");
            assert_eq!(shown(&file.keys[key][1]), json!({"code": LATE_MS}), "{key}");
        }
        let counters = |last, added, deleted| json!({"last-generated-id": last, "entries-added": added, "max-deleted-entry-id": deleted});
        file.has("stream:empty", counters("5-5", "1", "5-5"));
        assert_eq!(shown(&file.keys["stream"][2]), counters("4-1", "4", "4-1"));
        let mut names: Vec<_> = file.libraries.iter().map(|source| libraries::name(source)).collect();
        names.sort_unstable();
        assert_eq!(names, [&b"first"[..], b"second"]);
    }
    assert_eq!(read_all(VALKEY_9_1, None).issues, [""; 0]);
    let mut redis = read_all(REDIS_8_8, None);
    redis.issues.sort();
    let listed: Vec<_> = redis.issues.iter().filter_map(|issue| issue.split('"').nth(1)).collect();
    assert_eq!(listed, ["array", "array:inserted", "stream:producers", "vectors"]);
    let released = json!({"readers": ["1-1", "1", "ann", "0", "", "1", "1-1", "0", "1"]});
    assert_eq!(shown(&redis.keys["stream:released"][1]), released);
}

#[test]
fn opcodes_and_types_have_the_meaning_of_their_dialect() {
    let read =
        |parts: &[&[u8]]| read_all(&[&parts.concat()[..], b"\0\x01k\x01v\xff", &[0; 8]].concat(), None);
    let metadata = b"\xf3\x01meta\x02\x05\0";
    let slots = b"\xf3\x03job\x01\x05\x07";
    let module = b"\xf7\x01\x02\x02\x05\x01x\0";
    for (file, issue) in [
        (read(&[b"REDIS0013", metadata]), "\"k\": imported without the metadata"),
        (read(&[b"VALKEY080", slots]), "slots 5 to 7 were migrating"),
        (read(&[b"REDIS0012", module]), "skipped data of module"),
    ] {
        file.has("k", json!("v"));
        assert!(file.end.is_ok() && file.issues[0].starts_with(issue), "{:?}", file.issues);
    }
    // A hash of Valkey 9 has the type of a release candidate of Redis 7.4.
    let hash = b"\x16\x01h\x01\x01f\x01v\xff\xff\xff\xff\xff\xff\xff\xff";
    read(&[b"VALKEY080", hash]).has("h", json!({"f": "v"}));
    assert!(read(&[b"REDIS0012", hash]).end.is_err());
}

#[test]
fn the_encodings_of_earlier_versions_are_read() {
    let file = read_all(OLDER, None);
    file.end.as_ref().expect("a sound file");
    assert_eq!((file.keys.len(), file.issues.len()), (8, 0));
    file.has("list:linked", json!(["one", "2"]));
    file.has("zset:text", json!({"a": 1.5, "b": "inf", "c": "-inf", "d": -0.1}));
    file.has("hash:zipmap", json!({"f": "v", "long": "l".repeat(253), "longer": "m".repeat(260)}));
    let numbers =
        "0 12 13 -1 -128 128 -32768 32768 -8388608 8388608 -2147483648 2147483648 -9223372036854775808";
    let n = "n".repeat(70);
    let o = "o".repeat(300);
    let all: Vec<&str> = numbers.split(' ').chain(["", "short", &n, &o, "end"]).collect();
    file.has("list:ziplist", json!(all));
    file.has("zset:ziplist", json!({"x": 1.0, "y": 1.5, "z": "inf"}));
    file.has("hash:ziplist", json!({"name": "ann", "age": "33"}));
    file.has("list:quicklist", json!(["a", "1", "b", "-7000"]));
    file.has("string:after", json!("last"));
}

#[test]
fn hash_fields_keep_their_expiries() {
    let file = read_all(REDIS_7_4, None);
    file.end.as_ref().expect("a sound file");
    for key in ["hash:table", "hash:packed"] {
        let [fields, expiries] = &file.keys[key][..] else { panic!("fields and expiries") };
        assert_eq!((fields.content.len(), expiries.number), (2, 2));
        assert_eq!(expiries.content, Content::Expiries(vec![("code".into(), 1_800_000_000_000)]), "{key}");
    }
    file.has("string:after", json!("last"));
}

#[test]
fn corruption_is_detected_at_any_offset() {
    let message = |bytes: &[u8]| read_all(bytes, None).end.unwrap_err().message.unwrap();
    for end in 0..OLDER.len() {
        assert!(read_all(&OLDER[..end], None).end.is_err(), "cut at {end}");
    }
    assert!(message(&REDIS_7_0[..2000]).contains("is truncated"));
    // One byte of a value.
    let at = OLDER.windows(4).position(|four| four == b"last").unwrap();
    let mut changed = OLDER.to_vec();
    changed[at] ^= 1;
    assert!(message(&changed).contains("checksum"));
    let end = changed.len() - 8;
    changed[end..].fill(0);
    assert!(read_all(&changed, None).end.is_ok(), "the checksum is disabled");
    for end in (0..REDIS_8_12.len()).filter(|end| !(300..8_300).contains(end)) {
        assert!(read_all(&REDIS_8_12[..end], None).end.is_err(), "cut at {end}");
    }
    assert!(message(b"{\"key\":\"k\"").contains("not an RDB file"));
}

#[test]
fn a_large_collection_is_split_and_oversized_elements_are_counted() {
    // A list of plain strings, as Redis wrote it before version 3.2.
    let mut file = b"REDIS0004\x01\x01l\x80".to_vec();
    file.extend(10_001u32.to_be_bytes());
    for _ in 0..10_000 {
        file.extend(b"\x02ab");
    }
    // One element of 9 MiB, which is skipped.
    file.push(0x80);
    file.extend((9u32 << 20).to_be_bytes());
    file.extend(vec![b'x'; 9 << 20]);
    file.push(0xff);
    let read = read_all(&file, None);
    read.end.as_ref().expect("a sound file");
    let parts = &read.keys["l"];
    assert_eq!(parts.iter().map(|part| part.number).collect::<Vec<_>>(), [1, 2]);
    assert_eq!(parts.iter().map(|part| part.content.len()).sum::<usize>(), 10_000);
    assert!(read.issues[0].contains("skipped 1 elements"), "{:?}", read.issues);
}

#[test]
fn the_hashes_of_a_release_candidate_and_the_hints_of_redis_enterprise_are_read() {
    let late = [&[0x81][..], &LATE_MS.to_be_bytes()].concat();
    let table = [b"\x16\x05table\x02", &late[..], b"\x01a\x011\x00\x01b\x012"].concat();
    let listpack = [
        &b"\x17\x06packed\x17\x17\0\0\0\x03\0\x81a\x02\x81x\x02\xf4"[..],
        &LATE_MS.to_le_bytes(),
        b"\x09\xff",
    ];
    let file = [b"REDIS0012\x6b\x40\x43", &table[..], &listpack.concat(), b"\xff", &[0; 8]].concat();
    let read = read_all(&file, None);
    assert!(read.end.is_ok() && read.issues.is_empty(), "{:?}", read.end);
    for (key, fields) in [("table", 2), ("packed", 1)] {
        let contents: Vec<&Content> = read.keys[key].iter().map(|part| &part.content).collect();
        let [Content::Hash(all), Content::Expiries(expiries)] = contents[..] else { panic!("{contents:?}") };
        assert_eq!((all.len(), &expiries[..]), (fields, &[(Bytes::from("a"), LATE_MS)][..]));
    }
}

#[test]
fn the_content_of_a_file_decides_and_not_its_version() {
    for (head, notices) in [("REDIS0017", 0), ("VALKEY081", 0), ("REDIS0018", 1), ("VALKEY123", 1)] {
        let read = |entries: &[u8]| read_all(&[head.as_bytes(), entries, END].concat(), None);
        let file = read(b"\xfe\0\0\x01k\x01v");
        file.has("k", json!("v"));
        assert_eq!((file.end.is_ok(), file.issues.len(), file.notices.len()), (true, 0, notices), "{head}");
        for unknown in [37, 240] {
            let error = read(&[unknown]).end.unwrap_err().message.unwrap();
            assert!(
                error.starts_with(&format!("unknown value type or opcode {unknown} before byte 10")),
                "{error}"
            );
        }
    }
}

#[test]
fn the_types_of_redis_8_12_are_converted_or_listed() {
    let file = read_all(REDIS_8_12, None);
    assert_eq!(*file.end.as_ref().expect("a sound file"), REDIS_8_12.len() as u64);
    file.has("protected", json!("v"));
    assert_eq!(file.keys["protected"][0].expires_at_ms, Some(LATE_MS));
    std::assert_matches!(&file.notices[..], [notice] if notice.contains("NO-EVICT"), "{:?}", file.notices);
    file.has("hash:packed", json!({"age": "33", "name": "ann"}));
    file.has("hash:table", json!({"age": "33", "name": "ann"}));
    file.has("set:lasting", json!(["a", "b"]));
    file.has("set:packed", json!(["a"]));
    file.has("set:table", json!(["a"]));
    file.has("last", json!("v"));
    let expected = [
        "\"bitmap:huge\": skipped: its value has 137438953473 bytes",
        "\"set:packed\": skipped 1 members that expire",
        "\"set:table\": skipped 2 members that expire",
        "\"limiter\": skipped: Quartet does not support type gcra",
    ];
    assert_eq!(file.issues.len(), expected.len(), "{:?}", file.issues);
    for (issue, start) in file.issues.iter().zip(expected) {
        assert!(issue.starts_with(start), "{issue}");
    }
    let elsewhere = read_all(REDIS_8_12, Some(1));
    assert!(elsewhere.end.is_ok() && elsewhere.issues.is_empty() && elsewhere.notices.is_empty());
}

#[test]
fn a_bitmap_becomes_the_string_with_its_bits() {
    let file = read_all(REDIS_8_12, None);
    let contents = |key: &str| file.keys[key].iter().map(|part| part.content.clone()).collect::<Vec<_>>();
    file.has("bitmap:empty", json!(""));
    assert_eq!(contents("bitmap:listed"), [Content::String("\x40\0\x40\0".into())]);
    let mut mixed = vec![0; 25_010];
    for bit in (0..65_536).step_by(3).chain(70_001..80_003).chain([131_077, 200_000]) {
        mixed[bit / 8] |= 0x80 >> (bit % 8);
    }
    assert_eq!(contents("bitmap:mixed"), [Content::String(mixed.into())]);
    let last = (1 << 29) - 1;
    let range = |offset, bytes: Vec<u8>| Content::Ranges(vec![(offset, bytes.into())]);
    let first_block = [&[1][..], &[0; 1_023]].concat();
    assert_eq!(
        contents("bitmap:long"),
        [Content::String("".into()), range(last, vec![0]), range(0, first_block), range(last, vec![1])]
    );
}

#[test]
fn a_payload_has_the_names_of_its_template_and_may_begin_with_metadata() {
    let read = |value: &[u8]| {
        let mut items = Vec::new();
        let owner = KeyInfo { database: 0, key: "k".into(), expires_at_ms: None };
        let sink = &mut |item| {
            items.push(item);
            Ok(())
        };
        read_payload(&[value, b"\x11\0", &[0; 8]].concat(), owner, sink).map(|()| items)
    };
    let plain = read(b"\x04\x01\x01f\x01v").unwrap();
    let packed_values = b"\x0c\x0c\0\0\0\x02\0\x07\x01\x81v\x02\xff";
    for names in [&b"\0\x0a\x0a\0\0\0\x01\0\x81f\x02\xff"[..], b"\x01\x01\x01f"] {
        assert_eq!(read(&[b"\x1d", names, packed_values].concat()).unwrap(), plain);
        assert_eq!(read(&[b"\x1f", names, b"\x01v"].concat()).unwrap(), plain);
    }
    for other_count in [&b"\x01\0"[..], b"\x01\x02\x01f\x01g"] {
        assert!(read(&[b"\x1d", other_count, packed_values].concat()).is_err());
    }
    let with_metadata = read(b"\xf3\x01meta\x02\x05\0\x04\x01\x01f\x01v").unwrap();
    std::assert_matches!(&with_metadata[0], ImportItem::Issue(issue) if issue.text.contains("metadata"));
    assert_eq!(with_metadata[1..], plain);
}

#[test]
fn documents_share_strings_also_with_those_of_a_skipped_database() {
    let document = |key: u8, record: &[u8]| {
        let id = b"\x81\x45\xe2\x52\x38\xdf\x91\x2c\x05";
        [&[7, 1, key][..], id, &[5, record.len() as u8], record, &[0]].concat()
    };
    let defining = document(b'a', b"\x01\0\0\0\0\xa1\xc6\x68lastname\xf6");
    let referring = document(b'b', b"\x01\x01\0\0\0\xa1\xc7\0\xd8\x54\x42\xd2\x5b");
    let bytes = [b"REDIS0017", &defining[..], b"\xfe\x01", &referring, END].concat();
    read_all(&bytes, None).has("a", json!(r#"{"lastname":null}"#));
    for database in [None, Some(1)] {
        read_all(&bytes, database).has("b", json!(r#"{"lastname":[250.25]}"#));
    }
}

#[test]
fn a_path_hash_of_valkey_is_listed_and_a_command_pauses_the_reading() {
    let path_hash = b"VALKEY081\x17\x01p\x02\x02/a\x01\x01f\x01v\x02/b\x00";
    let file = read_all(&[path_hash, &b"\0\x01k\x01v"[..], END].concat(), None);
    file.has("k", json!("v"));
    assert_eq!(file.issues, ["\"p\": skipped: Quartet does not support type pathhash"]);

    let bytes = [b"VALKEY081\xfe\x03\xf2*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n", END].concat();
    let sink = &mut |_| Ok(());
    let mut file = RdbFile::open(&bytes[..], None, sink).unwrap();
    let Ok(Stop::Command(command)) = file.read(sink) else { panic!("no command") };
    assert_eq!((command.database, command.words), (3, vec!["DEL".into(), "k".into()]));
    assert!(matches!(file.read(sink), Ok(Stop::End(_))));
    assert!(read_all(&bytes, None).end.unwrap_err().message.unwrap().contains("BGSAVE"));
    for malformed in ["*0\r\n", "DEL k\r\n", "*1\r\n$1\r\nxy\r\n", "*1\r\n$18446744073709551615\r\n"] {
        let bytes = [b"VALKEY081\xf2", malformed.as_bytes(), END].concat();
        assert!(RdbFile::open(&bytes[..], None, sink).unwrap().read(sink).is_err(), "{malformed}");
    }
}

#[test]
fn a_compressed_file_is_read_to_the_end_of_its_frame_and_verified() {
    let plain = read_all(VALKEY_9_1, None);
    for bytes in [VALKEY_LZ4, VALKEY_ZSTD] {
        assert!(is_rdb(&bytes[..HEAD_BYTES]));
        assert_eq!(read_all(bytes, None).keys, plain.keys);
        let followed = [bytes, b"*1\r\n"].concat();
        let mut rest = &followed[..];
        assert_eq!(read(&mut rest, None, &mut |_| Ok(())).unwrap().bytes, bytes.len() as u64);
        assert_eq!(rest, b"*1\r\n");
        for at in (0..bytes.len()).step_by(37).chain(bytes.len() - 12..bytes.len()) {
            assert!(read_all(&bytes[..at], None).end.is_err(), "cut at {at}");
            let mut changed = bytes.to_vec();
            changed[at] ^= 1;
            assert!(read_all(&changed, None).end.is_err(), "changed at {at}");
        }
    }
    assert!(
        read_all(b"VCS\x01\x03\0\x01", None).end.unwrap_err().message.unwrap().contains("rdbcompression")
    );
}
