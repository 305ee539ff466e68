//! Replays the AOFs of real servers, and compares the result with the RDB file that they saved.

use crate::import::input::Input;
use crate::import::item::ImportItem;
use crate::import::report::Report;
use crate::parts::{Content, groups, line, now_ms};
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::Progress;
use std::io::Cursor;
use std::path::Path;

macro_rules! stored {
    ($name:literal) => {
        &include_bytes!(concat!("../../../tests/stored/", $name))[..]
    };
}

/// The sorted export lines of all items, and the issues.
type Outcome = (Vec<String>, Vec<(Exit, String)>);

fn read(input: Input) -> Result<Outcome, Failure> {
    let mut text = Vec::new();
    let mut issues = Vec::new();
    input.read(None, &mut |found| {
        match found {
            ImportItem::Part(mut part) => {
                match &mut part.content {
                    Content::Set(members) => members.sort(),
                    Content::Hash(pairs) => pairs.sort(),
                    Content::Groups(all) => {
                        for flat in all {
                            let mut group = groups::parse(flat).unwrap();
                            group.consumers.sort_by(|one, other| one.name.cmp(&other.name));
                            *flat = groups::flat(group);
                        }
                    }
                    _ => {}
                }
                line::write(&part, &mut text);
            }
            ImportItem::Library(source) => line::write_library(&source, &mut text),
            ImportItem::Issue(issue) => issues.push((issue.exit, issue.text)),
        }
        Ok(())
    })?;
    let mut lines: Vec<String> = String::from_utf8(text).unwrap().lines().map(str::to_owned).collect();
    lines.sort();
    Ok((lines, issues))
}

fn piped(bytes: &[u8]) -> Result<Outcome, Failure> {
    read(Input::of_pipe(Cursor::new(bytes.to_vec()))?)
}

/// Commands as an AOF has them. They are separated by semicolons, and `""` is an empty word.
fn aof(commands: &str) -> Vec<u8> {
    let encoded = |command: &str| {
        let words: Vec<_> = command
            .split_whitespace()
            .map(|word| if word == "\"\"" { "" } else { word })
            .map(|word| format!("${}\r\n{word}\r\n", word.len()))
            .collect();
        format!("*{}\r\n{}", words.len(), words.concat())
    };
    commands.split(';').map(encoded).collect::<String>().into_bytes()
}

fn string(key: &str, expiry: &str, value: &str) -> String {
    format!(r#"{{"key":"{key}","type":"string","expires_at_ms":{expiry},"value":"{value}"}}"#)
}

#[test]
fn an_aof_has_the_data_that_its_server_saved() {
    for (aof, rdb) in [
        (stored!("redis-8.8.aof"), stored!("redis-8.8.rdb")),
        (stored!("valkey-9.1.aof"), stored!("valkey-9.1.rdb")),
    ] {
        let (replayed, issues) = piped(aof).unwrap();
        let (saved, expected) = piped(rdb).unwrap();
        assert_eq!(replayed, saved);
        assert_eq!(issues.len(), expected.len(), "{issues:?}");
    }
}

#[test]
fn nothing_expires_during_the_replay() {
    let commands = "SET extended 1 PXAT 1000; PEXPIREAT extended 4102444800000; SET expired 1 PXAT 1000; \
        INCR expired; SET persisted 1; PEXPIREAT persisted 1000; PERSIST persisted";
    let expected = [
        string("expired", "1000", "2"),
        string("extended", "4102444800000", "1"),
        string("persisted", "null", "1"),
    ];
    assert_eq!(piped(&aof(commands)).unwrap(), (expected.to_vec(), vec![]));

    let before_ms = now_ms();
    for line in piped(&aof("SETEX a 100 v; SET b v; EXPIRE b 100")).unwrap().0 {
        let line: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert!(line["expires_at_ms"].as_u64().unwrap() >= before_ms + 100_000, "{line}");
    }
}

#[test]
fn the_forms_that_only_redis_accepts_have_the_effect_of_their_equivalents() {
    let stream = "XADD s 1 f v; XADD s 2 f v; XADD s 3 f v; XGROUP CREATE s g 2; \
        XCLAIM s g c 0 1 TIME 5 RETRYCOUNT 2 FORCE";
    for (logged, equivalent) in [
        ("XADD s MAXLEN = 2 LIMIT 100 4 LIMIT 1", "XADD s MAXLEN 2 4 LIMIT 1"),
        ("XTRIM s MINID = 03-+0 LIMIT 100; XDEL s 003", "XTRIM s MINID 3; XDEL s 3"),
        ("XTRIM s DELREF MAXLEN 2", "XTRIM s MAXLEN 2; XACK s g 1"),
        ("XACK s g 1; XADD s ACKED MAXLEN 0 4 f v", "XACK s g 1; XADD s MINID 3 4 f v"),
        ("XGROUP SETID s g 3 ENTRIESREAD 9; XCFGSET s IDMP-MAXSIZE 5", "XGROUP SETID s g 3 ENTRIESREAD 3"),
        ("XNACK s g SILENT IDS 1 1", "XCLAIM s g \"\" 0 1 TIME 0 RETRYCOUNT 1"),
        ("SET a c; SET b A; BITOP DIFF a a b", "SET a \"; SET b A"),
        ("SADD a x y; ZADD b 7 x; ZUNIONSTORE b 2 a b AGGREGATE COUNT", "SADD a x y; ZADD b 2 x 1 y"),
        ("ZADD z -1 x 1 y; ZREMRANGEBYSCORE z ( 5", "ZADD z -1 x"),
    ] {
        let [logged, equivalent] =
            [logged, equivalent].map(|last| piped(&aof(&format!("{stream}; {last}"))).unwrap());
        assert_eq!(logged, (equivalent.0, vec![]));
    }
    let (lines, issues) =
        piped(&aof("XADD s IDMP producer 1 1-0 f v; XADD s IDMP producer 1 * f v")).unwrap();
    assert_eq!(lines, piped(&aof("XADD s 1-0 f v")).unwrap().0);
    assert!(issues.len() == 1 && issues[0].1.contains("XADD IDMP"), "{issues:?}");
}

#[test]
fn unapplied_commands_are_reported() {
    let (lines, issues) = piped(&aof("SET a 1; FLUSHALL; BF.ADD seen 1; EVAL x 0; SET k v; INCR k")).unwrap();
    assert_eq!(lines, [string("k", "null", "v")]);
    let commands = [r#""BF.ADD" "seen""#, r#""EVAL""#, r#""INCR" "k""#];
    assert_eq!(issues.len(), commands.len(), "{issues:?}");
    for ((exit, text), command) in issues.iter().zip(commands) {
        assert!(*exit == Exit::Rejected && text.contains(command), "{text}");
    }
}

#[test]
fn truncation_is_reported_and_corruption_imports_nothing() {
    let first = [&b"#TS:1700000000\r\n"[..], &aof("SET k 1")].concat();
    let all = [first.clone(), aof("MULTI; SET k 2; EXEC")].concat();
    for end in first.len() + 1..all.len() {
        let (lines, issues) = piped(&all[..end]).unwrap();
        assert_eq!(lines, [string("k", "null", "1")], "cut at {end}");
        assert!(issues[0].0 == Exit::BadInput && issues[0].1.contains(&format!("byte {}", first.len())));
    }
    assert_eq!(piped(&all).unwrap(), (vec![string("k", "null", "2")], vec![]));
    let why = piped(&[&first[..], b"SET k 3\r\n"].concat()).unwrap_err().message.unwrap();
    assert!(why.contains("damaged") && why.contains("nothing was imported"), "{why}");
}

#[test]
fn trailing_bytes_after_an_rdb_file_are_reported_except_for_a_transfer_mark() {
    for (trailer, issues) in [(aof("SET k v"), 1), (vec![0; 9], 1), (vec![b'a'; 40], 0)] {
        assert_eq!(piped(&[stored!("older.rdb"), &trailer].concat()).unwrap().1.len(), issues);
    }
}

#[test]
fn the_files_of_a_manifest_are_replayed_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let manifest =
        "file old seq 1 type h\nfile \"i 1\" seq 1 type i\nfile base seq 2 type b\nfile i2 seq 2 type i\n";
    for (name, bytes) in [
        ("a.manifest", manifest.as_bytes().to_vec()),
        ("base", [stored!("older.rdb"), &aof("FLUSHALL; SET k a")].concat()),
        ("i 1", aof("APPEND k b; SELECT 1")),
        ("i2", aof("APPEND k c")),
    ] {
        std::fs::write(dir.path().join(name), bytes).unwrap();
    }
    let open = |path: &Path| {
        let mut progress = Progress::new(false);
        let mut report = Report::default();
        let (lines, _) = read(Input::open(Some(path), &mut progress, &mut report)?)?;
        Ok::<_, Failure>((lines, report.print(&mut progress, Ok(()))?))
    };
    let whole = (vec![string("k", "null", "abc")], Exit::Done);
    assert_eq!(open(dir.path()).unwrap(), whole);
    assert_eq!(open(&dir.path().join("a.manifest")).unwrap(), whole);
    assert_eq!(open(&dir.path().join("base")).unwrap(), (vec![string("k", "null", "a")], Exit::Rejected));
    std::fs::remove_file(dir.path().join("i2")).unwrap();
    assert!(open(dir.path()).is_err());
}

#[test]
fn a_newer_incremental_file_that_the_manifest_omits_is_listed() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, bytes: &[u8]| std::fs::write(dir.path().join(name), bytes).unwrap();
    let exit = || {
        let mut progress = Progress::new(false);
        let mut report = Report::default();
        Input::open(Some(dir.path()), &mut progress, &mut report).unwrap();
        report.print(&mut progress, Ok(())).unwrap()
    };
    write("a.manifest", b"file a.1.base.aof seq 1 type b\nfile a.9.incr.aof seq 9 type i\n");
    for name in ["a.1.base.aof", "a.8.incr.aof", "a.9.incr.aof", "other.10.incr.aof"] {
        write(name, &aof("SET k v"));
    }
    write("a.10.incr.aof", b"");
    assert_eq!(exit(), Exit::Done);
    write("a.10.incr.aof", &aof("SET k w"));
    assert_eq!(exit(), Exit::Rejected);
}

#[test]
fn the_bitmap_commands_of_redis_8_12_apply_to_strings() {
    let commands = "BITCONVERT a; SETBIT a 1 1; BITCONVERT a; BITROAROP OR b a; BLESS SET b NO-EVICT";
    let (lines, issues) = piped(&aof(commands)).unwrap();
    assert_eq!(lines, piped(&aof("SET a @; SET b @")).unwrap().0);
    std::assert_matches!(&issues[..], [(Exit::Done, text)] if text.contains("NO-EVICT"), "{issues:?}");
}

#[test]
fn commands_between_the_keys_of_an_rdb_file_apply_in_their_place() {
    let inline = |command: &str| [&b"\xf2"[..], &aof(command)].concat();
    let commands = ["MULTI", "INCR a", "EXEC"].map(inline).concat();
    let later = [&b"\xfe\x02\0\x01a\x015"[..], &inline("RENAME a b"), b"\0\x01a\x017\xff", &[0; 8]].concat();
    let mut file = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut file, &[&b"VALKEY081\0\x01a\x011"[..], &commands, &later].concat())
        .unwrap();
    let mut progress = Progress::new(false);
    let input = Input::open(Some(file.path()), &mut progress, &mut Default::default()).unwrap();
    assert_eq!(read(input).unwrap(), piped(&aof("SET a 2; SELECT 2; SET b 5; SET a 7")).unwrap());
}
