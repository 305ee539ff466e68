//! The parsers of JSON values, paths and CBOR documents, and the evaluation of what they accept.

use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ops::Step;
use proto::values::json::{JsonError, Path, normalize};
use proto::values::reply::Reply;
use serde_json::Value;
use storage::state::{Document, Item, ShardState};

/// A document on which many paths have matches.
const DOCUMENT: &[u8] = br#"{"a":[1,2.5,{"a":"x\"","b":null}],"b":{"a":true,"c":[[],{}]},"c":-1}"#;

/// The commands that are tried with each path, without their key and path.
const COMMANDS: &str = "GET|RESP|TYPE|OBJKEYS|STRLEN|ARRINDEX 1 -1 5|SET [0]|MERGE {\"a\":null,\"d\":{}}|DEL|\
    CLEAR|TOGGLE|NUMMULTBY 1e3|STRAPPEND \"\\n\"|ARRAPPEND 1|ARRINSERT -1 2|ARRPOP 1|ARRTRIM 1 -2";

/// Runs every command with a path on a stored text, and passes each resulting text to `check`.
fn run_commands(text: &[u8], path: &[u8], check: impl Fn(&[u8])) {
    for command in COMMANDS.split('|') {
        let mut words: Vec<Bytes> =
            format!("JSON.{command}").split(' ').map(|it| it.to_owned().into()).collect();
        words.splice(1..1, [Bytes::from_static(b"k"), Bytes::copy_from_slice(path)]);
        let Ok(parsed) = proto::commands::parse(&words) else { continue };
        let mut state = ShardState::sparse(Timestamp(1));
        let now = Timestamp(2);
        let value = storage::state::Value::Document(Document::new(text.to_vec()));
        state.put(b"k", Item::new(value, Timestamp(1), None));
        let reply = match parsed.into_step() {
            Some(Step::Read(read)) => datatypes::read(&state, 0, &read),
            Some(Step::Write(write)) => datatypes::apply(&mut state, now, &write).reply,
            _ => Reply::Nil,
        };
        let after = state.get(b"k").and_then(|item| item.value.document()).map(|document| document.text());
        assert!(!reply.is_error() || after == Some(text), "{command} has failed and changed the document");
        if let Some(after) = after {
            check(after);
        }
    }
}

fn assert_normal(text: &[u8]) {
    assert_eq!(normalize(text).as_deref(), Ok(text));
}

/// Whether two values are equal. `serde_json` may round the last digit of a number differently.
fn are_alike(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| are_alike(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            one.keys().eq(other.keys())
                && one.values().zip(other.values()).all(|(one, other)| are_alike(one, other))
        }
        _ if let (true, Some(one), Some(other)) = (one.is_f64(), one.as_f64(), other.as_f64()) => {
            (one - other).abs() <= one.abs() * 1e-14 + f64::MIN_POSITIVE
        }
        _ => one == other,
    }
}

/// A value is accepted exactly if `serde_json` accepts it, and keeps its meaning. Whatever the
/// bytes are, a command on a document that holds them does not panic.
pub fn json_values(bytes: &[u8]) {
    match (normalize(bytes), serde_json::from_slice::<Value>(bytes)) {
        (Ok(normal), Ok(value)) => {
            assert_normal(&normal);
            assert!(are_alike(&value, &serde_json::from_slice(&normal).expect("normal text is JSON")));
            run_commands(&normal, b"$..*", assert_normal);
        }
        (Err(_), Err(_)) => run_commands(bytes, b"$..[*,?@==$[0]]", |_| ()),
        // The two round differently next to the largest double.
        (Ok(_), Err(error)) => assert!(error.to_string().starts_with("number out of range"), "{error}"),
        (Err(error), Ok(_)) => {
            assert!(matches!(error, JsonError::Value("a number out of range", _)), "{error}")
        }
    }
}

/// A path that is accepted fits its weight, and every command with it leaves normal text.
pub fn json_paths(bytes: &[u8]) {
    let Ok(path) = Path::parse(&Bytes::copy_from_slice(bytes)) else { return };
    let encoded = postcard::to_vec(&path).expect("encoding to memory cannot fail");
    assert!(encoded.len() <= path.weight_bytes());
    assert_eq!(postcard::from_bytes(&encoded), Ok(path));
    run_commands(DOCUMENT, bytes, assert_normal);
}

/// The text of a CBOR document is normal text within the limits, and in proportion to its input.
pub fn cbor_documents(bytes: &[u8]) {
    let Ok(text) = rdb::document::json_of_cbor(bytes) else { return };
    // The most is a float of two bytes with 17 digits, a sign, a point, an exponent and a comma.
    assert!(text.len() <= 13 * bytes.len());
    let normal = normalize(&text).expect("the text is a document");
    // Only a repeated name makes it shorter.
    assert!(normal == text || normal.len() < text.len() && text.contains(&b'{'));
}

/// The first files of the corpus of `json_values`.
pub(crate) fn valid_values() -> Vec<Vec<u8>> {
    let spelled =
        br#" { "a" : [ -0, 1E2, 0.50, 18446744073709551615 ], "\u0061" : "\ud83d\ude00\/\t", "b": false } "#;
    vec![DOCUMENT.to_vec(), spelled.to_vec()]
}

/// The first files of the corpus of `json_paths`.
pub(crate) fn valid_paths() -> Vec<Vec<u8>> {
    let paths = ["$..a", "b.c.[0]", "$['a',\"b\"][-1,0:5:2,*]", "$..[?(@.a=='x' || !(@[0]<$.c) && @>=1.5)]"];
    paths.map(|path| path.as_bytes().to_vec()).into()
}

/// The first files of the corpus of `cbor_documents`: all plain forms, all typed arrays, and the
/// deepest nesting.
pub(crate) fn valid_cbor() -> Vec<Vec<u8>> {
    let scalars = b"\xa3\x61a\x85\xf6\xf5\x18\xff\x39\x01\x00\x63\"\xc3\xa9\x61b\xa0\
        \x61c\x83\xf9\x34\xcd\xfa\x3d\xcc\xcc\xcd\xfb\x3f\xb9\x99\x99\x99\x99\x99\x9a";
    let elements = b"\x48\xcd\x34\x01\x80\xcd\xcc\xcc\x3d";
    let mut typed = [&b"\x8c\xda\x00\x01\x00\x00"[..], elements].concat();
    for tag in [64, 69, 70, 71, 72, 77, 78, 79, 84, 85, 86] {
        typed.extend([0xd8, tag]);
        typed.extend(elements);
    }
    let nested = [vec![0x81; proto::limits::MAX_JSON_DEPTH], vec![0]].concat();
    vec![scalars.to_vec(), typed, nested]
}
