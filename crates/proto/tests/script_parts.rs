//! The encoding of a program's parts. Nodes of earlier releases must be able to decode every part
//! except a script with rights.

use bytes::Bytes;
use proto::acl::User;
use proto::commands::parse;
use proto::request::script::{Part, Script};
use proto::values::database::Database;

/// The fields of [`script`], in order.
const SCRIPT_BYTES: &[u8] = b"\x08return 1\x01\x01k\x01\x01a\x00\x01\x07";

fn script() -> Script {
    Script {
        source: Bytes::from("return 1"),
        keys: vec![Bytes::from("k")],
        arguments: vec![Bytes::from("a")],
        database: Database::MAIN,
        may_write: true,
        seed: 7,
        rights: None,
    }
}

/// Checks that the part is encoded as this variant followed by these bytes, and decoded from them.
#[track_caller]
fn assert_encoding(part: &Part, variant: u8, content: &[u8]) {
    let bytes = [&[variant], content].concat();
    assert_eq!(postcard::to_vec(part).expect("it is encoded"), bytes);
    assert_eq!(&postcard::from_bytes::<Part>(&bytes).expect("it is decoded"), part);
}

#[test]
fn parts_without_rights_keep_their_encoding() {
    let step = parse(&[Bytes::from("GET"), Bytes::from("k")]).unwrap().into_step().unwrap();
    let content = postcard::to_vec(&step).unwrap();
    assert_encoding(&Part::Step(step), 0, &content);
    assert_encoding(&Part::Script(script()), 1, SCRIPT_BYTES);
}

#[test]
fn a_script_with_rights_is_a_separate_variant_that_appends_them() {
    let rights = User::new("ann").with_rules(&["+@read", "-get", "%R~a*", "(+set ~b)"]).unwrap().rights;
    let content = [SCRIPT_BYTES, &postcard::to_vec(&*rights).unwrap()].concat();
    assert_encoding(&Part::Script(Script { rights: Some(rights), ..script() }), 2, &content);
}
