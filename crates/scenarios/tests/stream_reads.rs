//! XREAD and XREADGROUP over streams of several shards.

use crate::cluster::Cluster;
use crate::cluster::lines::{script, transaction, words};
use proto::commands::parse_request;
use proto::ids::ConnectionId;
use proto::peer::Message;
use proto::request::command::Request;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use worker::io::Input;

/// `a` and `d` share a shard. `b` and `c` have one each.
const STREAMS: [&str; 4] = ["a", "b", "c", "d"];

/// Each stream has the group `g` and the entries 1 and 2, except that `c` is empty.
fn cluster() -> Cluster {
    let mut cluster = Cluster::new(3, 3).upgraded();
    let [a, b, c, d] = STREAMS.map(|key| cluster.group_of(key));
    assert!(a == d && a != b && b != c && c != a);
    for key in STREAMS {
        cluster.call(0, &format!("XGROUP CREATE {key} g 0 MKSTREAM"));
    }
    for (key, id) in ["a", "b", "d"].into_iter().flat_map(|key| [(key, 1), (key, 2)]) {
        cluster.call(0, &format!("XADD {key} {id} f v"));
    }
    cluster
}

/// A reply as `a:1,2 b:`, or the text of an error.
fn shown(reply: &Reply) -> String {
    match reply {
        Reply::ByKey(streams) => {
            let stream = |(name, entries): &(Reply, Reply)| {
                let Reply::Array(entries) = entries else { panic!("{entries:?}") };
                let id = |entry: &Reply| match entry {
                    Reply::Array(parts) => shown(&parts[0]).replace("-0", ""),
                    other => panic!("{other:?}"),
                };
                format!("{}:{}", shown(name), entries.iter().map(id).collect::<Vec<_>>().join(","))
            };
            streams.iter().map(stream).collect::<Vec<_>>().join(" ")
        }
        Reply::Array(replies) => replies.iter().map(shown).collect::<Vec<_>>().join(" | "),
        Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        Reply::Error(text) => text.to_string(),
        Reply::NilArray => "nil".to_owned(),
        other => panic!("{other:?}"),
    }
}

fn request(line: &str) -> Request {
    parse_request(&words(line)).expect(line).request
}

/// The ways to send one command: alone, in MULTI, and in a script.
const WAYS: [fn(&str) -> Request; 3] =
    [request, |line| transaction(Vec::new(), &[line]), |line| Request::new(script("a", line))];

fn run(cluster: &mut Cluster, request: Request) -> String {
    let is_script = matches!(request.command, proto::request::command::Command::Script(_));
    let request = cluster.send_request(1, request);
    let reply = cluster.reply_to(1, request);
    shown(&if is_script { before_lua(reply) } else { reply })
}

/// Lua returns streams as an array of pairs, and has only one kind of nil.
fn before_lua(reply: Reply) -> Reply {
    let pair = |stream: Reply| match stream {
        Reply::Array(pair) => <[Reply; 2]>::try_from(pair).expect("a name and its entries").into(),
        other => panic!("{other:?}"),
    };
    match reply {
        Reply::Array(streams) => Reply::ByKey(streams.into_iter().map(pair).collect()),
        Reply::Nil => Reply::NilArray,
        other => other,
    }
}

const HISTORY: &str = "XREADGROUP GROUP g ann STREAMS a b c d 0 0 0 0";

#[test]
fn all_streams_with_entries_are_returned_in_the_order_of_the_arguments() {
    for way in WAYS {
        let mut cluster = cluster();
        for (line, expected) in [
            ("XREAD STREAMS d b c a 0 1 0 0", "d:1,2 b:2 a:1,2"),
            ("XREAD COUNT 1 STREAMS a b none d 0 0 0 $", "a:1 b:1"),
            ("XREAD STREAMS a b a 2 0 1", "b:1,2 a:2"),
            ("XREAD STREAMS a b 2 $", "nil"),
            (HISTORY, "a: b: c: d:"),
            ("XREADGROUP GROUP g ann COUNT 1 STREAMS d c b a > > > >", "d:1 b:1 a:1"),
            ("XREADGROUP GROUP g ann NOACK STREAMS b c d > 0 >", "b:2 c: d:2"),
            ("XREADGROUP GROUP g ann STREAMS a b a a > > > 0", "a:2 a:1,2"),
            ("XREADGROUP GROUP g ann STREAMS a b c d > > > >", "nil"),
            (HISTORY, "a:1,2 b:1 c: d:1"),
        ] {
            assert_eq!(run(&mut cluster, way(line)), expected, "{line}");
        }
    }
}

#[test]
fn a_missing_group_or_a_wrong_type_in_any_shard_is_an_error_and_delivers_nothing() {
    let blocking = |line: &str| request(&line.replace("STREAMS", "BLOCK 0 STREAMS"));
    let mut cluster = cluster();
    cluster.call(0, "SET text x");
    cluster.call(0, "XADD plain 1 f v");
    let no_group =
        |key| format!("NOGROUP No such key '{key}' or consumer group 'g' in XREADGROUP with GROUP option");
    let wrong_type = "WRONGTYPE Operation against a key holding the wrong kind of value";
    for way in WAYS.into_iter().chain([blocking as fn(&str) -> Request]) {
        for (line, expected) in [
            ("XREADGROUP GROUP g ann STREAMS a b plain > > >", no_group("plain")),
            ("XREADGROUP GROUP g ann NOACK STREAMS a b none text > > > >", no_group("none")),
            ("XREADGROUP GROUP g ann STREAMS a text b none > > > 0", wrong_type.to_owned()),
            ("XREADGROUP GROUP g ann STREAMS a d a {a}none > > > >", no_group("{a}none")),
            ("XREAD STREAMS a b text 0 0 0", wrong_type.to_owned()),
            ("XREAD STREAMS a b text $ $ $", wrong_type.to_owned()),
        ] {
            assert_eq!(run(&mut cluster, way(line)), expected, "{line}");
        }
    }
    assert_eq!(shown(&cluster.call(0, "XREADGROUP GROUP g bob STREAMS a b > >")), "a:1,2 b:1,2");
}

#[test]
fn xread_of_several_shards_works_at_every_level() {
    let mut cluster = cluster();
    cluster.pass(500);
    for level in ["linearizable", "sequential", "causal", "eventual"] {
        let reply = cluster.call(2, &format!("XREAD@{level} STREAMS b c a 1 0 0"));
        assert_eq!(shown(&reply), "b:2 a:1,2", "{level}");
    }
    assert_eq!(cluster.fails(2, "XREADGROUP@causal GROUP g ann STREAMS a b > >"), ErrorKind::Level);
}

#[test]
fn a_blocking_read_returns_all_streams_at_once_and_after_it_has_waited() {
    let mut cluster = cluster();
    let consume = "XREADGROUP GROUP g ann BLOCK 0 STREAMS d c b > > >";
    assert_eq!(shown(&cluster.call(0, "XREAD BLOCK 0 STREAMS b c a 0 0 1")), "b:1,2 a:2");
    assert_eq!(shown(&cluster.call(0, consume)), "d:1,2 b:1,2");
    assert_eq!(shown(&cluster.call(0, "XREAD BLOCK 30 STREAMS a b $ $")), "nil");
    let reader = cluster.send_by(1, ConnectionId(7), request("XREAD BLOCK 0 STREAMS b a d $ $ $"));
    let consumer = cluster.send_by(2, ConnectionId(8), request(consume));
    cluster.pass(100);
    assert!(cluster.answers.is_empty());
    let add = cluster.send_request(0, transaction(Vec::new(), &["XADD b 3 f v", "XADD d 3 f v"]));
    cluster.reply_to(0, add);
    assert_eq!(shown(&cluster.reply_to(1, reader)), "b:3 d:3");
    assert_eq!(shown(&cluster.reply_to(2, consumer)), "d:3 b:3");
}

#[test]
fn a_blocked_claim_gets_an_entry_when_that_is_released_or_has_become_idle() {
    let mut cluster = cluster();
    cluster.call(0, "XREADGROUP GROUP g first STREAMS a b > >");
    let claim = "XREADGROUP GROUP g second CLAIM 3000 BLOCK 0 STREAMS a b c > > >";
    let blocked = cluster.send(1, claim);
    cluster.pass(500);
    assert!(cluster.answers.is_empty());
    cluster.call(0, "XNACK b g FAIL IDS 2 2 1");
    assert_eq!(shown(&cluster.reply_to(1, blocked)), "b:2,1");

    cluster.call(0, "XDEL a 1");
    let blocked = cluster.send(1, claim);
    cluster.pass(1_500);
    assert!(cluster.answers.is_empty());
    assert_eq!(shown(&cluster.reply_to(1, blocked)), "a:2");
}

#[test]
fn a_consumer_that_has_disconnected_gets_no_entries() {
    let mut cluster = cluster();
    let connection = ConnectionId(7);
    cluster.call(0, "XREADGROUP GROUP g ann STREAMS a b > >");
    cluster.send_by(1, connection, request("XREADGROUP GROUP g gone BLOCK 0 STREAMS a b c > > >"));
    cluster.pass(100);
    cluster.inputs.push_back((1, Input::ConnectionClosed { connection }));
    cluster.call(0, "XADD a 3 f v");
    cluster.call(0, "XADD c 3 f v");
    cluster.pass(1_000);
    assert_eq!(shown(&cluster.call(0, "XREADGROUP GROUP g ann STREAMS a b c > > >")), "a:3 c:3");
}

/// The group disappears at every possible moment of the read.
#[test]
fn entries_reach_the_reply_although_another_group_is_destroyed_meanwhile() {
    let mut cluster = cluster();
    cluster.delay_ms = 2;
    let mut replies = std::collections::BTreeSet::new();
    for lead_ms in 0..24 {
        cluster.call(0, "FLUSHALL");
        for key in ["a", "b"] {
            cluster.call(0, &format!("XADD {key} 1 f v"));
            cluster.call(0, &format!("XGROUP CREATE {key} g 0"));
        }
        let mut asked = Vec::new();
        for ms in 0..24 {
            if ms == 12 {
                asked.push(cluster.send_by(
                    0,
                    ConnectionId(7),
                    request("XREADGROUP GROUP g ann STREAMS a b > >"),
                ));
            }
            if ms == lead_ms {
                cluster.send_by(0, ConnectionId(8), request("XGROUP DESTROY b g"));
            }
            cluster.round();
        }
        let reply = shown(&cluster.reply_to(0, asked[0]));
        let pending = shown(&cluster.call(0, "XREADGROUP GROUP g ann STREAMS a 0"));
        assert_eq!(pending == "a:1", reply.starts_with("a:1"), "{reply}, but {pending} is pending");
        replies.insert(reply.chars().take(7).collect::<String>());
    }
    assert_eq!(Vec::from_iter(replies), ["NOGROUP", "a:1", "a:1 b:1"]);
}

#[test]
fn a_shard_that_cannot_be_read_fails_the_command_before_any_entry_is_delivered() {
    let mut cluster = cluster();
    cluster.pass(5_000);
    let lost = cluster.group_of("b");
    let leader = cluster.cores[0]
        .as_ref()
        .expect("the node is running")
        .routing()
        .group_leader(lost)
        .expect("a leader")
        .1;
    let follower = leader.0 as usize % 3;
    cluster.lost = Some(Box::new(
        move |message| matches!(message, Message::ForwardRead { group, .. } if *group == lost),
    ));
    let outcome = cluster.outcome(follower, "XREADGROUP GROUP g ann STREAMS a b > >");
    assert!(
        matches!(&outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::NoQuorum),
        "{outcome:?}"
    );
    cluster.lost = None;
    assert_eq!(shown(&cluster.call(0, HISTORY)), "a: b: c: d:");
}
