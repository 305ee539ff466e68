//! Keyspace notifications: which events each write emits, once, to clients of every node.

use crate::cluster::Cluster;
use bytes::Bytes;
use metadata::state::Change;
use proto::ids::ConnectionId;
use proto::peer::Message;
use proto::peer::sequencer::BatchMessage;
use proto::peer::subscribers::Subscription;
use proto::request::key_events::SETTING;
use proto::values::reply::Reply;
use worker::io::Input;

/// A cluster with these event classes enabled, and a client at node 1 that subscribes to all
/// events.
fn told(letters: &str) -> Cluster {
    let mut cluster = Cluster::new(3, 4);
    cluster.ready();
    subscribed(cluster, letters)
}

pub(crate) fn subscribed(mut cluster: Cluster, letters: &str) -> Cluster {
    let subscription = Subscription::Pattern(Bytes::from_static(b"__key*"));
    cluster
        .inputs
        .push_back((0, Input::Subscribe { connection: ConnectionId(9), subscription, is_on: true }));
    set_classes(&mut cluster, letters);
    cluster
}

fn set_classes(cluster: &mut Cluster, letters: &str) {
    let change = Change::Setting { name: SETTING.to_owned(), value: letters.to_owned() };
    cluster.inputs.push_back((2, Input::Change { change }));
    cluster.until("all nodes know it", |cluster| {
        let mut cores = cluster.cores.iter().flatten();
        cores.all(|core| {
            core.metadata().settings.get(SETTING).map_or("", String::as_str) == letters
                && core.is_metadata_everywhere()
        })
    });
}

/// The messages that the client has received since the last call: `CHANNEL MESSAGE`.
pub(crate) fn heard(cluster: &mut Cluster) -> Vec<String> {
    cluster.pass(50);
    let message = |push: Reply| match push {
        Reply::Push(words) => match &words[..] {
            [_, _, Reply::Bulk(channel), Reply::Bulk(message)] => {
                format!("{} {}", String::from_utf8_lossy(channel), String::from_utf8_lossy(message))
            }
            _ => panic!("no message of a pattern: {words:?}"),
        },
        other => panic!("no message: {other:?}"),
    };
    std::mem::take(&mut cluster.pushed).into_iter().map(|(.., push)| message(push)).collect()
}

#[test]
fn each_write_emits_the_same_events_as_redis() {
    let mut cluster = told("EAn");
    for (line, events) in [
        ("SET {k}s 1", "new {k}s, set {k}s"),
        ("SET {k}s 1 EX 100", "set {k}s, expire {k}s"),
        ("INCR {k}s", "incrby {k}s"),
        ("SET {k}s 2 NX", ""),
        ("GETEX {k}s PERSIST", "persist {k}s"),
        ("RENAME {k}s {k}t", "rename_from {k}s, new {k}t, rename_to {k}t"),
        ("COPY {k}t {k}u", "new {k}u, copy_to {k}u"),
        ("COPY {k}t {k}u REPLACE", "new {k}u, copy_to {k}u"),
        ("RENAME {k}u {k}t", "rename_from {k}u, new {k}t, rename_to {k}t"),
        ("COPY {k}t {k}s", "new {k}s, copy_to {k}s"),
        ("EXPIRE {k}s -1", "del {k}s"),
        ("DEL {k}t {k}none", "del {k}t"),
        ("RPUSH {k}l a b", "new {k}l, rpush {k}l"),
        ("LMOVE {k}l {k}m LEFT RIGHT", "new {k}m, rpush {k}m, lpop {k}l"),
        ("LMOVE {k}l {k}l LEFT LEFT", "lpush {k}l, lpop {k}l"),
        ("LREM {k}l 0 none", ""),
        ("EXPIREAT {k}l 9999999999", "expire {k}l"),
        ("EXPIREAT {k}l 9999999999", "expire {k}l"),
        ("RPOP {k}l", "rpop {k}l, del {k}l"),
        ("SADD {k}u a b", "new {k}u, sadd {k}u"),
        ("SADD {k}u a", ""),
        ("SMOVE {k}u {k}v a", "srem {k}u, new {k}v, sadd {k}v"),
        ("SUNIONSTORE {k}w {k}u {k}u", "new {k}w, sunionstore {k}w"),
        ("SINTERSTORE {k}v {k}u {k}none", "del {k}v"),
        ("DEL {k}w {k}w", "del {k}w"),
        ("ZADD {k}z 1 a", "new {k}z, zadd {k}z"),
        ("ZINCRBY {k}z 1 a", "zincr {k}z"),
        ("ZREMRANGEBYSCORE {k}z 0 9", "zremrangebyscore {k}z, del {k}z"),
        ("HSET {k}h f 1", "new {k}h, hset {k}h"),
        ("HDEL {k}h g", ""),
        ("HDEL {k}h f", "hdel {k}h, del {k}h"),
        ("HSETEX {k}h EXAT 1 FIELDS 1 f 1", "new {k}h, hset {k}h, hdel {k}h, del {k}h"),
        ("XADD {k}x MAXLEN 1 * f 1", "new {k}x, xadd {k}x"),
        ("XADD {k}x MAXLEN 1 * f 2", "xadd {k}x, xtrim {k}x"),
        ("XADD {k}y MAXLEN 0 * f 1", "new {k}y, xadd {k}y, xtrim {k}y"),
        ("GET {k}none", ""),
    ] {
        assert!(!cluster.call(1, line).is_error(), "{line}");
        let expected: Vec<String> = events
            .split(", ")
            .filter(|event| !event.is_empty())
            .map(|event| format!("__keyevent@0__:{event}"))
            .collect();
        assert_eq!(heard(&mut cluster), expected, "{line}");
    }
}

#[test]
fn expiries_and_tentative_writes_emit_their_events_once() {
    let mut cluster = told("Kx$");
    assert_eq!(cluster.call(1, "SET soon v PX 100"), Reply::OK);
    assert_eq!(heard(&mut cluster), ["__keyspace@0__:soon set"]);
    cluster.pass(3_000);
    assert_eq!(heard(&mut cluster), ["__keyspace@0__:soon expired"]);
    assert_eq!(cluster.call(2, "WITH weak eventual DO SET weak v"), Reply::OK);
    cluster.pass(1_000);
    assert_eq!(heard(&mut cluster), ["__keyspace@0__:weak set"]);
}

#[test]
fn no_event_is_emitted_unless_enabled() {
    let mut cluster = told("AK");
    set_classes(&mut cluster, "");
    assert_eq!(cluster.call(0, "SET k v"), Reply::OK);
    assert_eq!(heard(&mut cluster), Vec::<String>::new());
}

#[test]
fn a_change_of_the_classes_does_not_affect_an_acknowledged_cross_shard_write() {
    for (before, after, events) in [("", "KA", 0), ("KA", "", 4)] {
        let mut cluster = subscribed(Cluster::new(3, 4).upgraded(), before);
        cluster.lost = Some(Box::new(|message| {
            matches!(message, Message::Batch { message: BatchMessage::Outcome { .. }, .. })
        }));
        assert_eq!(cluster.call(1, "MSET a 1 b 1 c 1 d 1"), Reply::OK);
        set_classes(&mut cluster, after);
        cluster.lost = None;
        assert_eq!(cluster.call(1, "EXISTS a b c d"), Reply::Int(4));
        assert_eq!(heard(&mut cluster).len(), events, "from {before:?} to {after:?}");
    }
}
