//! The replies and limits that the model does not cover.

use crate::limits::MAX_JSON_MATCHES;
use crate::{Report, apply_reporting, read};
use bytes::Bytes;
use proto::commands::parse;
use proto::hlc::Timestamp;
use proto::legacy::forms;
use proto::limits::{MAX_JSON_DEPTH, MAX_VALUE_BYTES};
use proto::ops::Step;
use proto::peer::versions::Versions;
use proto::resp::Version;
use proto::values::reply::Reply;
use storage::state::{ShardState, decode_item, encode_item};

pub(super) struct Store {
    state: ShardState,
    version: Version,
    protocol: u8,
    events: Vec<&'static str>,
}

impl Store {
    /// Its filters follow RFC 9535, as the legacy ones and those of the model do.
    pub(super) fn new() -> Store {
        let state = ShardState::sparse(Timestamp::from_wall_ms(1_000));
        Store { state, version: Version::Resp2, protocol: 15, events: Vec::new() }
    }

    pub(super) fn call(&mut self, words: &[&str]) -> Reply {
        let mut command =
            match parse(&words.iter().map(|word| Bytes::from((*word).to_owned())).collect::<Vec<_>>()) {
                Ok(command) => command,
                Err(error) => return error,
            };
        command.reply_in(self.version);
        let at = self.state.last().next();
        let mut report = Report::new(true);
        let reply = match command.into_step().map(|step| forms::step_of(self.protocol, step)) {
            Some(Step::Write(write)) => apply_reporting(&mut self.state, at, &write, &mut report).reply,
            Some(Step::Read(step)) => read(&self.state, at.wall_ms(), &step),
            other => panic!("{other:?}"),
        };
        self.events = report.events().map(|(_, event)| event.name).collect();
        reply
    }

    /// Runs lines of the form `COMMAND → reply`. An expected error is the start of the real one.
    fn check(&mut self, script: &str) {
        for (line, expected) in script.lines().filter_map(|line| line.trim().split_once(" → ")) {
            let reply = self.call(&line.split(' ').collect::<Vec<_>>());
            let found = shown(&reply);
            assert!(found == expected || reply.is_error() && found.starts_with(expected), "{line} → {found}");
        }
    }
}

fn shown(reply: &Reply) -> String {
    match reply {
        Reply::Nil => "nil".to_owned(),
        Reply::Int(number) => format!(":{number}"),
        Reply::Double(number) => format!(",{number}"),
        Reply::Simple(text) => format!("+{text}"),
        Reply::Error(text) | Reply::Abort(text) => text.clone(),
        Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        Reply::Array(all) => format!("({})", all.iter().map(shown).collect::<Vec<_>>().join(" ")),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_legacy_path_gives_one_result_or_an_error() {
    Store::new().check(
        r#"JSON.SET k . {"b":[1,"x"],"a":{"b":[],"t":true},"s":"é\n"} → +OK
        JSON.GET k ..b → [1,"x"]
        JSON.GET k c → ERR Path 'c' does not exist
        JSON.GET k s a.t s → {"s":"é\n","a.t":true}
        JSON.GET k s $.c $["s"] → {"s":["é\n"],"$.c":[],"$[\"s\"]":["é\n"]}
        JSON.GET k INDENT _ NEWLINE / SPACE ~ $.a → [/_{/__"b":~[],/__"t":~true/_}/]
        JSON.ARRAPPEND k ..b 2 → :1
        JSON.ARRAPPEND k s 2 → WRONGTYPE wrong type of path value - expected array but found string
        JSON.ARRINSERT k b -4 0 → ERR index out of bounds
        JSON.ARRINSERT k b -1 0 → :4
        JSON.ARRINDEX k b 0 1 -1 → :2
        JSON.TOGGLE k a.t → false
        JSON.STRLEN k s → :3
        JSON.OBJKEYS k → (b a s)
        JSON.OBJLEN k c → nil
        JSON.RESP k a → (+{ b (+[ :2) t +false)
        JSON.DEBUG MEMORY k b → :11
        JSON.MGET {k}2 k a.t → (nil false)"#,
    );
}

#[test]
fn in_legacy_entries_a_missing_value_equals_another_missing_one() {
    Store::new().check(
        r#"JSON.SET k $ [{},{"a":null},{"a":1,"b":1.0},{"a":2,"b":1}] → +OK
        JSON.GET k $[?@.a<=@.b] → [{},{"a":1,"b":1.0}]
        JSON.GET k $[?@.a>=@.b].a → [1,2]
        JSON.GET k $[?@.b==$[-1].b].a → [1,2]"#,
    );
}

#[test]
fn a_missing_value_equals_nothing_and_containers_have_no_order() {
    let mut store = Store { protocol: Versions::OURS.newest, ..Store::new() };
    let long_filter = "||@.paid==@.due".repeat(50);
    store.check(&format!(
        r#"JSON.SET k $ [{{"id":2}},{{"id":3,"paid":1,"due":1}},{{"id":4,"paid":1}}] → +OK
        JSON.GET k $[?@.paid==@.due].id → [3]
        JSON.GET k $[?@.paid>=@.due].id → [3]
        JSON.GET k $[?@.paid!=@.due].id → [2,4]
        JSON.GET k $[?@.paid==$.none].id → []
        JSON.GET k $[?@==@].id → [2,3,4]
        JSON.GET k $[?@<=@].id → []
        JSON.MGET k $[?@.paid==@.due].id → ([3])
        JSON.TYPE k $[?@.paid==@.due] → (object)
        JSON.MSET k $[?@.paid==@.due].id 5 → +OK
        JSON.DEL k $[?@.none{long_filter}] → :1
        JSON.GET k $..id → [2,4]"#
    ));
}

#[test]
fn only_reads_take_an_empty_path_for_the_root() {
    let mut store = Store::new();
    store.check("JSON.SET k $ [1] → +OK");
    for line in [
        "SET k  2",
        "MSET k $ 2 k  2",
        "MERGE k  2",
        "DEL k ",
        "FORGET k ",
        "CLEAR k ",
        "TOGGLE k ",
        "NUMINCRBY k  1",
        "NUMMULTBY k  2",
        "STRAPPEND k  \"a\"",
        "ARRAPPEND k  1",
        "ARRINSERT k  0 1",
        "ARRPOP k ",
        "ARRTRIM k  0 0",
    ] {
        store.check(&format!("JSON.{line} → ERR invalid JSON path: it is empty"));
    }
    store.check("JSON.GET k  → [1]\nJSON.ARRLEN k  → :1");
}

#[test]
fn the_precision_of_arrays_is_ignored_and_missing_options_are_named() {
    Store::new().check(
        r#"JSON.SET k $ {"format":[1.23456789]} FPHA FP16 → +OK
        JSON.SET k $ 1 fpha bf16 NX → nil
        JSON.SET k $ 1 FPHA FP8 → ERR invalid FPHA type
        JSON.SET k $ 1 NX XX → ERR syntax error
        JSON.SET k $ 1 FORMAT JSON → ERR not supported yet: JSON.SET FORMAT
        JSON.GET k FORMAT STRING $ → ERR not supported yet: JSON.GET FORMAT
        JSON.ARRPOP k FORMAT EXPAND $ → ERR not supported yet: JSON.ARRPOP FORMAT
        JSON.NUMPOWBY k $ 2 → ERR not supported yet: JSON.NUMPOWBY
        JSON.GET k format → [1.23456789]"#,
    );
}

#[test]
#[ignore = "ci: slow"]
fn the_parsed_paths_of_a_command_are_limited_by_their_real_size() {
    let mut store = Store::new();
    store.check(r#"JSON.SET k $ {"a":1} → +OK"#);
    let many_steps = format!("${}", ".a".repeat(2_000));
    let long_name = format!("$.{}", "a".repeat(4_000));
    let mut get = |path: &str, times| store.call(&[vec!["JSON.GET", "k"], vec![path; times]].concat());
    assert_eq!(get(&many_steps, 1), Reply::bulk("[]"));
    assert!(!get(&long_name, 4_000).is_error());
    assert_eq!(get(&many_steps, 4_000), proto::commands::SizeLimit::ParsedPaths.error());
}

#[test]
fn set_keeps_the_expiry_and_the_order_of_members() {
    Store::new().check(
        r#"JSON.SET k $.a 1 → ERR new objects must be created at the root
        JSON.SET k $ 1 XX → nil
        JSON.SET k $ {"z":[0],"a":2} NX → +OK
        EXPIRE k 50 → :1
        JSON.SET k $.m 3 XX → nil
        JSON.SET k $.m.n 3 → nil
        JSON.SET k $.z[1] 3 → ERR index out of bounds
        JSON.SET k $.m 3 → +OK
        JSON.MERGE k $ {"b":{"c":null},"z":4,"a":null} → +OK
        JSON.GET k → {"z":4,"m":3,"b":{}}
        JSON.DEL k $.* → :3
        JSON.GET k → {}
        JSON.SET k $ [] → +OK
        TTL k → :50
        TYPE k → +ReJSON-RL
        GET k → WRONGTYPE
        HGET k a → WRONGTYPE
        SET k {} → +OK
        JSON.SET k $ {} → WRONGTYPE
        JSON.DEL k → WRONGTYPE
        JSON.MGET k $ → (nil)"#,
    );
}

#[test]
fn a_command_that_fails_changes_nothing() {
    Store::new().check(
        r#"JSON.SET k $ {"a":[1,18446744073709551615],"b":[]} → +OK
        JSON.NUMINCRBY k $.a[*] 1 → ERR the result is out of the range
        JSON.ARRINSERT k $.* 1 0 → ERR index out of bounds
        JSON.MSET k $.b 1 {k}2 $ 2 k $.c.d 3 → ERR Path '$.c.d' does not exist
        JSON.SET k $.b [1,] → ERR invalid JSON: expected a value at byte 3
        JSON.NUMINCRBY k $.a[0] "1" → ERR the value must be a JSON number
        JSON.MGET k {k}2 . → ({"a":[1,18446744073709551615],"b":[]} nil)
        JSON.MSET k $.c {} k $.c.d 3 → +OK
        JSON.GET k c → {"d":3}"#,
    );
}

#[test]
fn three_commands_have_other_replies_in_resp3() {
    let mut store = Store::new();
    store.check(
        r#"JSON.SET k $ [1,2.0,"a"] → +OK
        JSON.NUMINCRBY k $[*] 1 → [2,3.0,null]
        JSON.NUMMULTBY k [0] 1.5 → 3.0
        JSON.TYPE k $[*] → (number number string)
        JSON.TYPE absent → nil"#,
    );
    store.version = Version::Resp3;
    store.check(
        r#"JSON.SET k $[0] 1 → +OK
        JSON.NUMINCRBY k $[*] 1 → (:2 ,4 nil)
        JSON.NUMMULTBY k [0] 2 → (:4)
        JSON.TYPE k $[*] → ((integer number string))
        JSON.TYPE absent → (nil)"#,
    );
}

#[test]
fn only_a_change_has_an_event() {
    let mut store = Store::new();
    for (line, events) in [
        ("JSON.SET k $ [0]", &["new", "json.set"][..]),
        ("JSON.CLEAR k $[0]", &[]),
        ("JSON.DEL k $.a", &[]),
        ("JSON.ARRPOP k", &["json.arrpop"]),
        ("JSON.ARRPOP k", &[]),
        ("JSON.FORGET k", &["json.del"]),
    ] {
        store.call(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(store.events, events, "{line}");
    }
}

#[test]
fn an_edit_cannot_exceed_the_limits_of_a_document() {
    let mut store = Store::new();
    let depth = MAX_JSON_DEPTH - 2;
    let open = "[".repeat(depth);
    let close = "]".repeat(depth);
    let half = "x".repeat(MAX_VALUE_BYTES / 2);
    store.check(&format!(
        r#"JSON.SET k $ {{"a":[],"b":""}} → +OK
        JSON.ARRAPPEND k a [{open}{close}] → ERR the document would be nested more than 127
        JSON.SET k c [[{open}{close}]] → ERR the document would be nested more than 127
        JSON.MERGE k a [[{open}{close}]] → ERR the document would be nested more than 127
        JSON.ARRAPPEND k a {open}{close} → :1
        JSON.SET k $.* "{half}" → ERR the document would be larger than 8 MiB
        JSON.MERGE k $.* "{half}!" → ERR the document would be larger than 8 MiB
        JSON.STRAPPEND k b "{half}" → :4194304
        JSON.STRAPPEND k b "{half}" → ERR the document would be larger than 8 MiB
        JSON.GET k $['b','b','b','b','b','b','b','b'] → ERR the answer would be larger
        JSON.GET k INDENT {half} a → ERR the answer would be larger
        JSON.STRLEN k b → :4194304"#
    ));
}

#[test]
fn an_expensive_path_is_stopped_before_it_changes_anything() {
    let mut store = Store::new();
    let nested = "[".repeat(100) + &"]".repeat(100);
    store.check(&format!(
        "JSON.SET k $ {nested} → +OK
        JSON.DEL k $..*..*..*..* → ERR the path matches more than {MAX_JSON_MATCHES} values
        JSON.GET k → {nested}"
    ));
    let mut budget = super::Budget::new();
    assert!(budget.charge(crate::limits::MAX_JSON_SCANNED_BYTES - 1_000).is_ok());
    let path = proto::values::json::Path::parse(&"$..a".into()).unwrap();
    let error = super::selection::select(super::Node::root(nested.as_bytes()), &path.segments(), &mut budget);
    assert!(shown(&error.unwrap_err()).starts_with("ERR the command would scan more than 512 MiB"));
}

#[test]
fn a_document_takes_the_memory_of_a_string_and_survives_encoding() {
    for bytes in [10, 256, 1_000, 1_024, 1_025, 2_048, 100_000] {
        let mut store = Store::new();
        let text = format!("\"{}\"", "x".repeat(bytes - 2));

        store.check(&format!("JSON.SET d $ {text} → +OK\nSET s {text} → +OK"));
        let [document, string] = [b"d", b"s"].map(|key| store.state.allocated_bytes_of(key).unwrap());
        assert!(document * 100 <= string * 105, "{bytes} bytes take {document}, and {string} as a string");
        let item = store.state.get(b"d").unwrap();
        let decoded = decode_item(&encode_item(b"d", item)).unwrap();
        assert_eq!((decoded.digest(b"d"), decoded.view()), (item.digest(b"d"), item));
        store.check(&format!("JSON.SET d $ {} → +OK", text.replacen('x', "y", 1)));
        let mut other = store.state.get(b"d").unwrap();
        other.version = decoded.version;
        assert_ne!(other.digest(b"d"), decoded.digest(b"d"));
    }
}
