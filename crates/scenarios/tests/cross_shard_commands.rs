//! Cross-shard commands that need all their keys in one place.

use crate::cluster::lines::words;
use crate::cluster::{Cluster, text};
use bytes::Bytes;
use proto::commands::parse_request;
use proto::ids::ConnectionId;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

/// A cluster in which `a`, `b`, `c` and `d` are in four shards.
fn started() -> Cluster {
    Cluster::new(3, 16).upgraded()
}

#[track_caller]
fn answers(cluster: &mut Cluster, expected: &[(&str, Reply)]) {
    for (number, (line, reply)) in expected.iter().enumerate() {
        let said = match cluster.call(number % 3, line) {
            Reply::Set(elements) => Reply::Array(elements),
            other => other,
        };
        assert_eq!(&said, reply, "{line}");
    }
}

fn all(elements: &[&str]) -> Reply {
    Reply::Array(elements.iter().copied().map(text).collect())
}

#[test]
fn keys_are_renamed_and_copied_with_their_expiry_whatever_their_type() {
    let mut cluster = started();
    let gone = Reply::error("ERR no such key");
    answers(
        &mut cluster,
        &[
            ("RENAME a b", gone.clone()),
            ("SET a v EX 100", Reply::OK),
            ("RENAME a b", Reply::OK),
            ("EXISTS a b", Reply::Int(1)),
            ("GET b", text("v")),
            ("TTL b", Reply::Int(100)),
            ("SET c w", Reply::OK),
            ("RENAMENX b c", Reply::Int(0)),
            ("COPY b c", Reply::Int(0)),
            ("COPY b c REPLACE", Reply::Int(1)),
            ("MGET b c", all(&["v", "v"])),
            ("ZADD z 1 one 2 two", Reply::Int(2)),
            ("RENAMENX z d", Reply::Int(1)),
            ("ZRANGE d 0 -1", all(&["one", "two"])),
            ("HSET h f v", Reply::Int(1)),
            ("COPY h i", Reply::Int(1)),
            ("HGET i f", text("v")),
            ("XADD s 1-1 f v", text("1-1")),
            ("XGROUP CREATE s g 0", Reply::OK),
            ("RENAME s t", Reply::OK),
            ("XLEN t", Reply::Int(1)),
            ("XGROUP DESTROY t g", Reply::Int(1)),
            ("RENAME s t", gone),
        ],
    );
}

#[test]
fn a_timeout_advises_a_hash_tag_only_if_a_value_had_to_change_shards() {
    let mut cluster = started();
    answers(&mut cluster, &[("SET a v", Reply::OK)]);
    cluster.apart = vec![0];
    let lines = ["RENAME a b", "RENAME c {c}new", "MSET a 1 b 2"];
    let requests = [0, 1, 2].map(|at| {
        let request = parse_request(&words(lines[at])).unwrap().request;
        cluster.send_by(0, ConnectionId(100 + at as u64), request)
    });
    for (line, request) in lines.into_iter().zip(requests) {
        let Outcome::Failed(failure) = cluster.outcome_of(0, request, line) else {
            panic!("{line} succeeded")
        };
        assert_eq!(failure.client_message().contains("{hash tag}"), line == lines[0], "{line}: {failure:?}");
    }
}

#[test]
fn elements_move_and_several_values_are_combined() {
    let mut cluster = started();
    let wrong = Reply::error("WRONGTYPE Operation against a key holding the wrong kind of value");
    answers(
        &mut cluster,
        &[
            ("RPUSH a 1 2 3 4", Reply::Int(4)),
            ("LMOVE a b LEFT RIGHT", text("1")),
            ("RPOPLPUSH a b", text("4")),
            ("LRANGE a 0 -1", all(&["2", "3"])),
            ("LRANGE b 0 -1", all(&["4", "1"])),
            ("LMOVE none b LEFT LEFT", Reply::Nil),
            ("SET c v", Reply::OK),
            ("LMOVE a c LEFT RIGHT", wrong.clone()),
            ("LLEN a", Reply::Int(2)),
            ("LMPOP 3 none a b LEFT COUNT 5", Reply::Array(vec![text("a"), all(&["2", "3"])])),
            ("SADD s 1 2 3", Reply::Int(3)),
            ("SADD t 3 4", Reply::Int(2)),
            ("SMOVE s t 1", Reply::Int(1)),
            ("SMOVE s t 9", Reply::Int(0)),
            ("SMOVE s c 2", wrong),
            ("SINTER s t", all(&["3"])),
            ("SUNIONSTORE u s t", Reply::Int(4)),
            ("SORT u", all(&["1", "2", "3", "4"])),
            ("SINTERSTORE u s none", Reply::Int(0)),
            ("EXISTS u", Reply::Int(0)),
            ("ZUNIONSTORE z 2 s t", Reply::Int(4)),
            ("ZRANGE z 0 0 REV", all(&["3"])),
            ("MSETNX k 1 l 2", Reply::Int(1)),
            ("MSETNX m 1 l 3", Reply::Int(0)),
            ("MGET k l m", Reply::Array(vec![text("1"), text("2"), Reply::Nil])),
            ("BITOP OR n k l", Reply::Int(1)),
            ("GET n", text("3")),
            ("LCS k n", text("")),
        ],
    );
}

#[test]
fn large_values_are_transferred_whole() {
    let mut cluster = started();
    let members: Vec<String> = (0..4_000).map(|number| format!("{number:060}")).collect();
    assert_eq!(cluster.call(0, &format!("SADD a {}", members.join(" "))), Reply::Int(4_000));
    assert_eq!(cluster.call(0, "RENAME a b"), Reply::OK);
    assert_eq!(cluster.call(1, "SCARD b"), Reply::Int(4_000));
    assert_eq!(cluster.call(1, &format!("SISMEMBER b {}", members[3_999])), Reply::Int(1));
    for key in ["c1", "c2", "c3", "c4", "c5"] {
        assert_eq!(cluster.call(0, &format!("APPEND {key} <8000001B>")), Reply::Int(8_000_001));
    }
    // The sequencer shares the values with its replicas, and transfers only the result.
    assert_eq!(cluster.call(0, "BITOP OR to c1 c2 c3 c4 c5"), Reply::Int(8_000_001));
    assert_eq!(cluster.call(0, "EXISTS to"), Reply::Int(1));
}

fn number(reply: &Reply) -> usize {
    if let Reply::Int(number) = reply { *number as usize } else { panic!("{reply:?}") }
}

/// Two clients move the elements of one list, while nodes die.
#[test]
fn no_element_is_lost_or_doubled_when_clients_move_them_at_once_and_leaders_die() {
    let mut cluster = started();
    let elements: Vec<String> = (0..30).map(|number| number.to_string()).collect();
    assert_eq!(cluster.call(0, &format!("RPUSH a {}", elements.join(" "))), Reply::Int(30));
    let mut moved = 0;
    let mut unknown = 0;
    for round in 0..30 {
        let at = |client: usize| [0, 1][client];
        let ask = |cluster: &mut Cluster, client: usize| {
            let line = ["LMOVE a b LEFT RIGHT", "LMOVE a c RIGHT LEFT"][client];
            let argv: Vec<Bytes> =
                line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
            let request = parse_request(&argv).expect(line).request;
            cluster.send_by(at(client), ConnectionId(900 + client as u64), request)
        };
        let both = [ask(&mut cluster, 0), ask(&mut cluster, 1)];
        if round % 10 == 5 {
            cluster.pass(1);
            cluster.kill(2);
        }
        for (client, request) in both.into_iter().enumerate() {
            match cluster.outcome_of(at(client), request, "LMOVE") {
                Outcome::Done { reply: Reply::Bulk(_), .. } => moved += 1,
                Outcome::Done { reply: Reply::Nil, .. } => {}
                Outcome::Failed(failure) if failure.kind == ErrorKind::Unknown => unknown += 1,
                Outcome::Failed(_) => {}
                other => panic!("{other:?}"),
            }
        }
        if round % 10 == 5 {
            cluster.start(2);
            cluster.ready();
        }
    }
    let mut left = Vec::new();
    for key in ["a", "b", "c"] {
        let Reply::Array(found) = cluster.call(0, &format!("LRANGE {key} 0 -1")) else { panic!("a list") };
        left.extend(found);
    }
    left.sort_by_key(|element| format!("{element:?}"));
    let mut expected: Vec<Reply> = elements.iter().map(|element| text(element)).collect();
    expected.sort_by_key(|element| format!("{element:?}"));
    assert_eq!(left, expected);
    let arrived = number(&cluster.call(0, "LLEN b")) + number(&cluster.call(0, "LLEN c"));
    assert!((moved..=moved + unknown).contains(&arrived) && moved > 10, "{moved} and {unknown}: {arrived}");
}

#[test]
fn blmove_moves_an_element_into_another_shard() {
    let mut cluster = started();
    let waiting = cluster.send(0, "BLMOVE a b LEFT RIGHT 0");
    cluster.pass(300);
    assert_eq!(cluster.call(1, "RPUSH a v"), Reply::Int(1));
    let Outcome::Done { reply, .. } = cluster.outcome_of(0, waiting, "BLMOVE") else { panic!("it waits") };
    assert_eq!(reply, text("v"));
    assert_eq!(cluster.call(1, "LRANGE b 0 -1"), all(&["v"]));
    assert_eq!(cluster.call(1, "BRPOPLPUSH a b 0.05"), Reply::NilArray);
}
