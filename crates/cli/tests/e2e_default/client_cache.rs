//! `CLIENT TRACKING`: a client's own write invalidates its cache before any later reply.
//!
//! With four nodes of two workers each, a test's keys are in shards that the client's node leads,
//! follows, or has no replica of, on the client's worker or on the other one.

use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, first_error, shown, until};
use std::collections::BTreeSet;

/// A RESP3 connection that shows each reply as its words. A push begins with `>`.
struct Client(Socket);

impl Client {
    fn open(cluster: &TestCluster, node: u64) -> Client {
        let mut socket = cluster.socket(node);
        socket.ok("CONSISTENCY linearizable DEADLINE 30000");
        Client(socket)
    }

    fn next(&mut self) -> String {
        let reply = self.0.reply();
        assert_eq!(first_error(&reply), None);
        shown(&reply)
    }

    /// Sends these commands together. Returns their replies, with the pushes that come before the
    /// last.
    fn pipeline(&mut self, commands: &str) -> Vec<String> {
        let lines = commands.replace("; ", "\n");
        self.0.send(&lines);
        let mut received = Vec::new();
        let mut missing = lines.lines().count();
        while missing > 0 {
            let next = self.next();
            missing -= usize::from(!next.starts_with('>'));
            received.push(next);
        }
        received
    }

    /// The keys that are invalidated before the reply to a PING behind these commands.
    fn invalidated_by(&mut self, commands: &str) -> BTreeSet<String> {
        invalidated(&self.pipeline(&format!("{commands}; PING")))
    }

    /// Reads keys until no invalidation follows, so that the node tracks them.
    fn cache(&mut self, keys: &[&str]) {
        let reads: Vec<String> = keys.iter().map(|key| format!("EXISTS {key}")).collect();
        while !self.invalidated_by(&reads.join("; ")).is_empty() {}
    }
}

fn invalidated(received: &[String]) -> BTreeSet<String> {
    let keys = received.iter().filter_map(|message| message.strip_prefix(">invalidate "));
    keys.flat_map(|keys| keys.split(' ')).map(str::to_owned).collect()
}

fn cluster(nodes: usize) -> TestCluster {
    TestCluster::with_flags(nodes, &["--cores", "2"]).upgraded()
}

/// Writes of the keys `$a` and `$b`.
const WRITES: [&str; 8] = [
    "SET $a 1; INCR $b",
    "MSET $a 1 $b 2",
    "MULTI; SET $a 1; SET $b 2; EXEC",
    "EVAL \"redis.call('MSET', KEYS[1], 1, KEYS[2], 2)\" 2 $a $b",
    "EVAL \"redis.call('SET', '$a', 1)\" 0; EVAL \"redis.call('SET', KEYS[1], 1)\" 1 $b",
    "SET $a 1; RENAME $a $b",
    "RPUSH $a 1; BLMOVE $a $b LEFT LEFT 0",
    "SET@causal $a 1; SET@eventual $b 1",
];

/// Each write with two new keys, several times in database 0 and once in database 1.
fn each_write(client: &mut Client, prefix: &str, mut check: impl FnMut(&mut Client, &str, [&str; 2])) {
    for (round, database) in [0, 0, 0, 1].into_iter().enumerate() {
        client.pipeline(&format!("SELECT {database}"));
        for (nth, write) in WRITES.iter().enumerate() {
            let [a, b] = ["a", "b"].map(|name| format!("{prefix}:{round}:{nth}:{name}"));
            let write = write.replace("$a", &a).replace("$b", &b);
            client.cache(&[&a, &b]);
            check(client, &write, [&a, &b]);
        }
    }
}

/// `nil` stands for all keys. A node sends it when it cannot know what has changed.
fn covers(invalidated: &BTreeSet<String>, keys: [&str; 2]) -> bool {
    invalidated.contains("nil") || keys.iter().all(|key| invalidated.contains(*key))
}

#[test]
#[ignore = "ci: starts processes"]
fn own_writes_invalidate_the_cache_in_time() {
    let cluster = cluster(4);
    for (prefix, options) in [("keys", ""), ("broadcast", "BCAST PREFIX broadcast")] {
        let mut client = Client::open(&cluster, 1);
        client.pipeline(&format!("CLIENT TRACKING ON {options}"));
        each_write(&mut client, prefix, |client, write, keys| {
            let invalidated = client.invalidated_by(write);
            assert!(covers(&invalidated, keys), "{write}: {invalidated:?}");
        });
        for flush in ["FLUSHDB", "FLUSHALL", "MULTI; FLUSHALL; EXEC"] {
            assert!(client.invalidated_by(flush).contains("nil"), "{flush}");
        }
    }
    // Clients are assigned to workers round-robin, so one target shares the writer's worker.
    let mut targets = [(); 2].map(|()| Client::open(&cluster, 1));
    let mut client = Client::open(&cluster, 1);
    for (nth, target) in targets.iter_mut().enumerate() {
        let id = target.pipeline("CLIENT ID").remove(0);
        client.pipeline(&format!("CLIENT TRACKING ON REDIRECT {id}"));
        each_write(&mut client, &format!("redirect{nth}"), |client, write, keys| {
            client.pipeline(write);
            let invalidated = invalidated(&target.pipeline("PING"));
            assert!(covers(&invalidated, keys), "{write}: {invalidated:?}");
        });
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn the_invalidation_follows_its_write_directly_and_noloop_suppresses_it() {
    let mut cluster = cluster(3);
    // A failover may cause additional invalidations.
    cluster.leads_evenly();
    let mut client = Client::open(&cluster, 1);
    client.pipeline("CLIENT TRACKING ON");
    for key in (0..40).map(|nth| format!("key{nth}")) {
        let push = format!(">invalidate {key}");
        let received = client.pipeline(&format!("GET {key}; SET {key} 1; GET {key}; INCR {key}; PING"));
        assert_eq!(received, ["nil", "OK", &push, "1", "2", &push, "PONG"]);
    }
    // Another client's write to the same shard shows that the node has seen the earlier changes.
    let mut other = Client::open(&cluster, 2);
    client.pipeline("CLIENT TRACKING OFF; CLIENT TRACKING ON BCAST PREFIX { NOLOOP");
    for nth in 0..10 {
        let [a, b] = ["a", "b"].map(|name| format!("{{{name}{nth}}}"));
        let script = "EVAL \"redis.call('MSET', KEYS[1], 1, KEYS[2], 2)\" 2";
        let writes = format!("MSET {a} 1 {b} 1; MULTI; INCR {a}; INCR {b}; EXEC; {script} {a} {b}");
        let mut received = client.pipeline(&writes);
        other.pipeline(&format!("MSET {a}other 1 {b}other 1"));
        let expected = BTreeSet::from([format!("{a}other"), format!("{b}other")]);
        while !invalidated(&received).is_superset(&expected) {
            received.push(client.next());
        }
        assert_eq!(invalidated(&received), expected);
    }
}

#[test]
fn a_key_that_a_script_has_read_without_declaring_it_is_tracked() {
    let cluster = TestCluster::with_flags(3, &["--shards", "4"]);
    let mut client = Client::open(&cluster, 1);
    let mut writer = Client::open(&cluster, 2);
    client.pipeline("CLIENT TRACKING ON");
    for key in ["a", "b", "c", "d"] {
        writer.pipeline(&format!("SET {key} 1"));
        let read = format!("EVAL_RO \"return redis.call('GET', '{key}')\" 0; PING");
        // A node may invalidate more often than necessary.
        until("the reply stays cached", || client.pipeline(&read) == ["1", "PONG"]);
        writer.pipeline(&format!("SET {key} 2"));
        assert!(client.next().starts_with(">invalidate"));
    }
}
