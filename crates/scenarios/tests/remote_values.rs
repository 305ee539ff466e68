//! Programs on five nodes, whose values are on other nodes than the sequencer.

use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use node::WholeNode;
use proto::commands::parse;
use proto::ids::{ConnectionId, NodeId};
use proto::peer::sequencer::HOME;
use proto::request::command::{Command, Request};
use proto::resp::{Version, encode_to_bytes};
use proto::values::reply::Reply;
use worker::status::BatchStats;

/// The leader of a key's shard.
pub(crate) fn leader_of(cluster: &Cluster, key: &str) -> usize {
    let routing = cluster.cores[0].as_ref().expect("the node is running").routing();
    routing.group_leader(cluster.group_of(key)).expect("a leader").1.0 as usize - 1
}

/// Five nodes whose leaders have settled, and the sequencer.
pub(crate) fn settled(cluster: Cluster) -> (Cluster, usize) {
    let mut cluster = cluster.upgraded();
    cluster.pass(3_000);
    let routing = cluster.cores[0].as_ref().expect("the node is running").routing();
    let sequencer = routing.group_leader(HOME).expect("a leader").1.0 as usize - 1;
    (cluster, sequencer)
}

/// Keys in different shards of which this node has no replica.
pub(crate) fn remote_keys<const N: usize>(cluster: &Cluster, at: usize) -> [String; N] {
    let routing = cluster.cores[at].as_ref().expect("the node is running").routing();
    let mut groups = Vec::new();
    let mut keys = (0..10_000).map(|number| format!("r{number}")).filter(|key| {
        let group = cluster.group_of(key);
        let is_new = !groups.contains(&group);
        groups.push(group);
        is_new && !routing.replicas(group).contains(&NodeId(at as u64 + 1))
    });
    std::array::from_fn(|_| keys.next().expect("the node lacks enough shards"))
}

/// Adds `count` elements with a command such as `RPUSH key`. `#` in `element` is its number.
pub(crate) fn fill(cluster: &mut Cluster, command: &str, element: &str, count: usize) {
    for first in (0..count).step_by(1_000) {
        let elements = (first..count.min(first + 1_000)).map(|at| element.replace('#', &at.to_string()));
        cluster.call(0, &format!("{command} {}", elements.collect::<Vec<_>>().join(" ")));
    }
}

fn stats(cluster: &Cluster, at: usize) -> BatchStats {
    WholeNode(vec![cluster.cores[at].as_ref().expect("the node is running")]).info_stats(cluster.now).batches
}

/// The result of `work`, the bytes that the sequencer has exchanged for it, and its runs.
fn cost<T>(cluster: &mut Cluster, sequencer: usize, work: impl FnOnce(&mut Cluster) -> T) -> (T, u64, u64) {
    let before = stats(cluster, sequencer);
    let result = work(cluster);
    let after = stats(cluster, sequencer);
    let bytes = |stats: BatchStats| stats.copied_bytes + stats.shipped_bytes;
    (result, bytes(after) - bytes(before), after.runs - before.runs)
}

fn run(cluster: &mut Cluster, body: Request) -> Reply {
    let request = cluster.send_request(0, body);
    cluster.reply_to(0, request)
}

fn eval(cluster: &mut Cluster, keys: &str, source: &str) -> Reply {
    run(cluster, Request::new(script(keys, source)))
}

/// A transaction that the sequencer runs as one program.
fn program(lines: &[&str]) -> Request {
    let mut body = transaction(vec![], lines);
    let Command::Transaction { commands, .. } = &mut body.command else { panic!("it has the expected type") };
    commands.push(script("a b", "EXISTS a b"));
    body
}

#[test]
fn a_small_operation_on_a_large_value_moves_few_bytes() {
    let (mut cluster, sequencer) = settled(Cluster::new(5, 16));
    cluster.is_measured = true;
    let [list, board, hash, set, other] = remote_keys(&cluster, sequencer);
    for (command, key, element) in
        [("RPUSH", &list, "job#"), ("ZADD", &board, "# m#"), ("HSET", &hash, "f# v#"), ("SADD", &set, "m#")]
    {
        fill(&mut cluster, &format!("{command} {key}"), element, 20_000);
    }
    cluster.call(0, "SADD two m7 absent");
    let as_script = |key: &str, line: String| Request::new(script(&format!("{key} {other}"), &line));
    let alone = |line: String| crate::rules::locks::request(&line);
    let cases = [
        (as_script(&list, format!("LPOP {list}")), text("job0")),
        (
            transaction(vec![], &[&format!("LMOVE {list} {other} LEFT LEFT"), "INCR moved"]),
            Reply::Array(vec![text("job1"), Reply::Int(1)]),
        ),
        (as_script(&board, format!("ZPOPMIN {board};ZCARD {board}")), Reply::Int(19_999)),
        (alone(format!("ZRANGESTORE top {board} 0 9")), Reply::Int(10)),
        (as_script(&hash, format!("HGET {hash} f9")), text("v9")),
        (alone(format!("SINTERCARD 2 {set} two")), Reply::Int(1)),
        (alone(format!("SINTERSTORE {other} {set} two")), Reply::Int(1)),
        (as_script(&set, format!("SET {set} small;GET {set}")), text("small")),
    ];
    for (body, expected) in cases {
        let name = format!("{:?}", body.command);
        let (reply, bytes, runs) = cost(&mut cluster, sequencer, |cluster| run(cluster, body));
        assert_eq!(reply, expected, "{name}");
        assert!(bytes < 2_000 && runs <= 3, "{bytes} bytes and {runs} runs for {name}");
    }
    assert_eq!(cluster.call(1, "ZRANGE top 0 0"), Reply::Array(vec![text("m1")]));
}

#[test]
fn a_value_that_a_script_has_overwritten_is_cached() {
    let (mut cluster, sequencer) = settled(Cluster::new(5, 16));
    let [key, other] = remote_keys(&cluster, sequencer);
    fill(&mut cluster, &format!("RPUSH {key}"), "job#", 20_000);
    let keys = format!("{key} {other}");
    eval(&mut cluster, &keys, &format!("SET {key} small"));
    let read = cost(&mut cluster, sequencer, |cluster| eval(cluster, &keys, &format!("GET {key}")));
    assert_eq!(read, (text("small"), 0, 1));
}

#[test]
fn the_pops_of_one_batch_share_their_round_trips() {
    let (mut cluster, sequencer) = settled(Cluster::new(5, 16));
    let [list, other] = remote_keys(&cluster, sequencer);
    fill(&mut cluster, &format!("RPUSH {list}"), "job#", 20_000);
    let pop = Request::new(script(&format!("{list} {other}"), &format!("LPOP {list}")));
    let (replies, _, runs) = cost(&mut cluster, sequencer, |cluster| {
        let sent: Vec<u64> = (0..48).map(|id| cluster.send_by(0, ConnectionId(id), pop.clone())).collect();
        sent.into_iter().map(|request| cluster.reply_to(0, request)).collect::<Vec<_>>()
    });
    assert_eq!(replies, (0..48).map(|at| text(&format!("job{at}"))).collect::<Vec<_>>());
    assert!(runs <= 4, "{runs} runs");
}

#[test]
fn a_value_is_copied_once_shipping_has_cost_more_unless_direct_writes_change_it() {
    for has_producer in [false, true] {
        let (mut cluster, sequencer) = settled(Cluster::new(5, 16));
        let [list, other] = remote_keys(&cluster, sequencer);
        fill(&mut cluster, &format!("RPUSH {list}"), "a-job-with-the-number-#", 3_000);
        for _ in 0..30 {
            if has_producer {
                cluster.call(1, &format!("RPUSH {list} new"));
            }
            eval(&mut cluster, &format!("{list} {other}"), &format!("LPOP {list}"));
        }
        let copied = stats(&cluster, sequencer).copied_bytes;
        assert!(if has_producer { copied < 1_000 } else { (50_000..200_000).contains(&copied) }, "{copied}");
    }
}

#[test]
fn dependent_reads_and_a_scan_cost_nothing_for_unrelated_data() {
    let (mut cluster, sequencer) = settled(Cluster::new(5, 16));
    cluster.is_measured = true;
    fill(&mut cluster, "MSET", &format!("unrelated# {}", "x".repeat(2_000)), 10_000);
    let pairs: Vec<String> = (1..=40).map(|key| format!("k{key} {key}")).collect();
    cluster.call(0, &format!("MSET {}", pairs.join(" ")));
    let chain = vec!["GET k?"; 40].join(";");
    let (reply, bytes, _) = cost(&mut cluster, sequencer, |cluster| eval(cluster, "a b", &chain));
    assert_eq!(reply, text("40"));
    assert!(bytes < 20_000, "{bytes} bytes for the chain");

    let mut cursor = "0".to_owned();
    let mut found = 0;
    while cursor != "0" || found == 0 {
        let line = format!("SCAN {cursor} COUNT 500");
        let (reply, bytes, _) = cost(&mut cluster, sequencer, |cluster| eval(cluster, "a b", &line));
        assert!(bytes < 100_000, "{bytes} bytes for {line}");
        let Reply::Array(parts) = reply else { panic!("{reply:?}") };
        let [Reply::Bulk(next), Reply::Array(keys)] = &parts[..] else { panic!("{parts:?}") };
        cursor = next.escape_ascii().to_string();
        found += keys.len();
    }
    assert_eq!(found, 10_040);
}

#[test]
fn a_script_never_reads_a_write_that_is_later_than_its_time() {
    let (mut cluster, sequencer) = settled(Cluster::new(5, 16));
    let [key, other] = remote_keys(&cluster, sequencer);
    let leader = leader_of(&cluster, &key);
    cluster.delay_ms = 10;
    let mut seen = 0;
    for delay_ms in (0..40).step_by(2) {
        let key = format!("{{{key}}}{delay_ms}");
        let other = format!("{{{other}}}{delay_ms}");
        let body = Request::new(script(&format!("{key} {other}"), &format!("PTTL {key}")));
        // The leader's clock is ahead, so its write is later than the time of the batch.
        cluster.ahead_ms[leader] += 30;
        let read = cluster.send_request(sequencer, body);
        cluster.pass(delay_ms);
        cluster.call(leader, &format!("SET {key} 1 PX 60000"));
        let Reply::Int(left_ms) = cluster.reply_to(sequencer, read) else { panic!("a number") };
        assert!(left_ms <= 60_000, "{left_ms} ms are left");
        seen += u32::from(left_ms > 0);
        let ahead_ms = cluster.ahead_ms[leader];
        cluster.ahead_ms.fill(ahead_ms);
    }
    assert!(seen > 0, "no script has seen the write");
}

#[test]
fn describe_shows_only_versions_that_a_key_has_had() {
    let (cluster, sequencer) = settled(Cluster::new(5, 16));
    let [key, other] = remote_keys(&cluster, sequencer);
    check_described_versions(cluster, &key, &other);
}

#[test]
fn describe_shows_only_such_versions_in_a_script_within_one_shard() {
    check_described_versions(settled(Cluster::new(3, 2)).0, "{t}a", "{t}b");
}

fn check_described_versions(mut cluster: Cluster, key: &str, other: &str) {
    let keys = format!("{key} {other}");
    let describe = format!("DESCRIBE {key}");
    let Reply::Array(own) = eval(&mut cluster, &keys, &format!("INCR {key};INCR {other};{describe}")) else {
        panic!("an array")
    };
    assert!(
        matches!(&own[0], Reply::Array(fields) if fields.chunks(2).any(|it| it == [text("version"), Reply::Nil])),
        "{own:?}"
    );
    // Lua returns a map as RESP2 does.
    let resp2 = |reply: Reply| encode_to_bytes(&reply, Version::Resp2);
    assert_eq!(resp2(eval(&mut cluster, &keys, &describe)), resp2(cluster.call(0, &describe)));

    // The first entry of a batch may get the sandbox's own time, so another precedes the write.
    let sent = [format!("INCR {other}"), format!("INCR {key}"), describe.clone()]
        .into_iter()
        .zip(5..)
        .map(|(line, id)| cluster.send_by(0, ConnectionId(id), Request::new(script(&keys, &line))))
        .collect::<Vec<_>>();
    assert_eq!(resp2(cluster.reply_to(0, sent[2])), resp2(cluster.call(0, &describe)));
}

/// A reply as a client sees it: a status that has passed between nodes has another variant.
fn shown(reply: &Reply) -> String {
    format!("{reply:?}").replace("Status(", "Simple(")
}

/// `A`, `B` and `C` stand for any keys, of any type and size.
const COMMANDS: &str = "LPOP A;RPOP A 3;RPUSH A x y;LMOVE A B LEFT RIGHT;LMPOP 2 A B RIGHT COUNT 2;LINDEX A 5;\
    LRANGE A 0 2;LREM A 1 e9;LTRIM A 1 -2;SADD A m1 new;SREM A m2;SMOVE A B m3;SMOVE A B new;SISMEMBER A m4;\
    SINTERCARD 2 A B;SINTERSTORE C A B;SDIFFSTORE C A B;SUNIONSTORE C A B;ZPOPMIN A;ZADD A 0.5 new;\
    ZRANGESTORE B A 0 3;ZINTERSTORE C 2 A B;ZINTERCARD 2 A B;ZMPOP 2 A B MAX;ZSCORE A m7;HGET A f1;HINCRBY A f2 1;\
    HDEL A f3;APPEND A z;GETRANGE A 3 9;SETRANGE A 2 q;STRLEN A;BITOP AND C A B;SET A small;SET A small NX;\
    SETNX A v;MSETNX A 1 B 2;MSET A 1 B 2;EXISTS A B A;DEL A B;TYPE A;RENAME A B;RENAMENX A B;COPY A B;\
    COPY A B REPLACE;PEXPIREAT A 9000000000000;PEXPIRETIME A;PERSIST A;XADD A 9999-* f v;XLEN A;\
    XTRIM A MAXLEN 300;SORT A ALPHA LIMIT 0 2 STORE B;TOUCH A B;DBSIZE";

#[test]
#[ignore = "ci: slow"]
fn programs_give_the_same_results_as_in_one_shard() {
    let (five, sequencer) = settled(Cluster::new(5, 16));
    let tags: [String; 4] = remote_keys(&five, sequencer);
    let keys: Vec<String> = (0..12)
        .map(|at| if at < 10 { format!("{{{}}}{at}", tags[at % 4]) } else { format!("near{at}") })
        .collect();
    let mut clusters = [five, Cluster::new(1, 1).upgraded()];
    let commands = COMMANDS.split(';').collect::<Vec<_>>();
    let mut random = seeded::Random::new(1);
    let mut draw = |below| random.index(below);
    let padding = "p".repeat(60);
    for _ in 0..25 {
        // Most keys of a round have the same type, so that commands of several keys succeed.
        let common = draw(6);
        for key in &keys {
            let kind = if draw(4) == 0 { draw(6) } else { common };
            let count = [0, 5, 400, 400][draw(4)];
            for cluster in &mut clusters {
                cluster.is_measured = true;
                cluster.call(0, &format!("DEL {key}"));
                let (command, element) =
                    [("RPUSH", "e#"), ("SADD", "m#"), ("ZADD", "# m#"), ("HSET", "f# #")][kind % 4];
                match (kind, count) {
                    (_, 0) => {}
                    (4, _) => drop(cluster.call(0, &format!("SET {key} {}", padding.repeat(count)))),
                    (5, _) => drop(cluster.call(0, &format!("XADD {key} 1-1 f {}", padding.repeat(count)))),
                    _ => {
                        fill(cluster, &format!("{command} {key}"), element, 10);
                        fill(cluster, &format!("{command} {key}"), &format!("{element}{padding}"), count);
                    }
                }
            }
        }
        for _ in 0..8 {
            let mut line = || {
                let words = commands[draw(commands.len())].trim().split(' ');
                let named = words
                    .map(|word| if ["A", "B", "C"].contains(&word) { &keys[draw(keys.len())] } else { word });
                named.collect::<Vec<_>>().join(" ")
            };
            let valid = std::iter::repeat_with(&mut line).filter(|line| parse(&words(line)).is_ok());
            let lines: Vec<String> = valid.take(6).collect();
            let body = program(&lines.iter().map(String::as_str).collect::<Vec<_>>());
            let [actual, expected] = clusters.each_mut().map(|cluster| shown(&run(cluster, body.clone())));
            assert_eq!(actual, expected, "{lines:?}");
        }
        for key in &keys {
            for read in
                ["TYPE #", "PEXPIRETIME #", "SORT_RO # ALPHA", "GET #", "HLEN #", "HGET # f2", "XLEN #"]
            {
                let line = read.replace('#', key);
                let [actual, expected] = clusters.each_mut().map(|cluster| shown(&cluster.call(0, &line)));
                assert_eq!(actual, expected, "{line}");
            }
        }
    }
    assert!(stats(&clusters[0], sequencer).shipped_bytes > 10_000);
}
