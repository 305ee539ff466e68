//! Bursts of reads change nothing that a client can see.

use super::{Client, Node, locked};
use instruments::fast_paths::{FastPath, FastPaths};
use instruments::marks::{self, Mark};
use resp::limits::MAX_LAGGING_BURSTS;
use sim::params::Params;
use sim::world::World;
use sim::world::random::Random;

const READS: [&str; 22] = [
    "GET K",
    "GET K",
    "GET K",
    "get K",
    "HGET K f",
    "HGETALL K",
    "HMGET K f g",
    "EXISTS K",
    "TTL K",
    "PEXPIRETIME K",
    "TYPE K",
    "STRLEN K",
    "SISMEMBER K f",
    "SCARD K",
    "ZSCORE K f",
    "LRANGE K 0 -1",
    "MGET K",
    "MGET K K",
    "TOUCH K",
    "GET@sequential K",
    "HGET@sequential K f",
    "JSON.TYPE K $",
];
const WRITES: [&str; 12] = [
    "SET K V",
    "SET K V",
    "SET K V PXAT T",
    "HSET K f V",
    "SADD K f",
    "ZADD K 1.5 f",
    "RPUSH K V",
    "DEL K",
    "DEL K",
    "PEXPIREAT K T",
    "JSON.SET K $ [1]",
    "MULTI; GET K; SET K V; HGET K f; EXEC",
];
const OTHERS: [&str; 14] = [
    "PING",
    "GET",
    "GET@nonsense K",
    "GETRANGE K x 1",
    "NOSUCH K",
    "SELECT 1",
    "SELECT 0",
    "SELECT 0",
    "SELECT 99; GET K; SELECT 0",
    "CLIENT REPLY SKIP; GET K",
    "CLIENT NO-TOUCH on",
    "CLIENT NO-TOUCH off",
    "CONSISTENCY sequential",
    "CONSISTENCY linearizable",
];
/// With several nodes, the results of these depend on timing.
const WEAK_READS: [&str; 2] = ["GET@eventual K", "HGET@causal K f"];
const KEYS: u64 = 12;
const ROUNDS: u64 = 24;
/// Keys expire when a round begins.
const ROUND_MS: u64 = 2_000;
const WAKING_MS: u64 = 20;

fn start(nodes: usize, workers: u8, fast_paths: FastPaths) -> Node {
    let mut params = Params::scripted(nodes, 4);
    params.max_cores = workers;
    params.lease = true;
    params.fast_paths = fast_paths;
    let mut node = Node(World::scripted(params, move |config| config.fast_paths = fast_paths));
    node.0.start_cluster().unwrap();
    node.pass(2_000);
    node
}

/// Commands in the form that client libraries send.
fn encoded(commands: &str) -> Vec<u8> {
    let mut text = String::new();
    for command in commands.split("; ") {
        text += &format!("*{}\r\n", command.split(' ').count());
        for word in command.split(' ') {
            text += &format!("${}\r\n{word}\r\n", word.len());
        }
    }
    text.into_bytes()
}

/// Replaces the placeholders of keys, values and expiries.
fn filled(template: &str, random: &mut Random, expiry_ms: u64) -> String {
    let word = |word: &str| {
        let (stem, end) = word.split_at(word.trim_end_matches(';').len());
        let stem = match stem {
            "K" => format!("{}{}", ["a", "b"][random.index(2)], random.below(KEYS / 2)),
            // Replies of the longest values are not copied.
            "V" => random.below(10).to_string().repeat([1, 1, 1, 30, 200, 20_000][random.index(6)]),
            "T" => expiry_ms.to_string(),
            _ => stem.to_owned(),
        };
        stem + end
    };
    template.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// A quiet shard has no lease, so hardly any read would be served in a burst.
fn wake_shards(node: &mut Node, waker: &Client) {
    node.send(waker, &(0..16).map(|number| format!("EXISTS waker{number}")).collect::<Vec<_>>().join("; "));
    node.pass(WAKING_MS);
    waker.replies();
    marks::take();
}

/// Sends bytes in random fragments after a delay, and lets exactly one round pass.
fn send_round(
    node: &mut Node,
    [client, waker]: [&Client; 2],
    delay_ms: u64,
    mut bytes: &[u8],
    random: &mut Random,
) {
    node.pass(delay_ms);
    wake_shards(node, waker);
    let fragments = random.below(5);
    for _ in 0..fragments {
        let fragment;
        (fragment, bytes) = bytes.split_at(random.index(bytes.len() + 1));
        node.signal(client, |wire| wire.sent.extend(fragment));
        node.pass(1);
    }
    node.signal(client, |wire| wire.sent.extend(bytes));
    node.pass(ROUND_MS - delay_ms - WAKING_MS - fragments);
}

/// What the clients of one node see of a random program, and the reads that were served in bursts.
fn transcript(seed: u64, fast_paths: FastPaths) -> (Vec<String>, u64) {
    let (nodes, workers) = [(1, 1), (1, 2), (3, 1)][seed as usize % 3];
    let mut random = Random::new(seed);
    let mut node = start(nodes, workers, fast_paths);
    let clients @ [plain, resp3, restricted, tracking] = &[(); 4].map(|()| node.connect());
    let observer = node.connect();
    let setup = "CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru; \
                 ACL SETUSER ann on >secret +@all ~a* alldbs; HOTKEYS START METRICS 1 NET COUNT 30";
    assert_eq!(node.call(plain, setup), "+OK +OK +OK");
    node.call(resp3, "HELLO 3");
    assert_eq!(node.call(restricted, "AUTH ann secret"), "+OK");
    assert!(node.call(tracking, "HELLO 3; CLIENT TRACKING ON").ends_with("+OK"));

    let mut seen = Vec::new();
    let mut in_bursts = 0;
    for _ in 0..ROUNDS {
        let client = &clients[random.index(clients.len())];
        let now_ms = node.0.with_frontend(0, |_, _, now| now.wall_ms);
        let mut has_written = false;
        let command = |_| {
            let templates: &[&str] = match random.below(20) {
                0..4 if client.id != tracking.id => {
                    has_written = true;
                    &WRITES
                }
                4 => &OTHERS,
                // An eventual read need not see the writes before it.
                5 if nodes == 1 && has_written => &WEAK_READS[1..],
                5 if nodes == 1 => &WEAK_READS,
                _ => &READS,
            };
            let expiry_ms = now_ms + ROUND_MS * random.between(1, 3);
            filled(templates[random.index(templates.len())], &mut random, expiry_ms)
        };
        let commands = (0..[1, 3, 20, 60, 100][seen.len() % 5]).map(command).collect::<Vec<_>>().join("; ");
        // An expiry is reported when its log entry is applied. Without the delay, its place among
        // the replies would depend on how fast they are.
        let delay_ms = if client.id == tracking.id { ROUND_MS / 2 } else { 0 };
        send_round(&mut node, [client, &observer], delay_ms, &encoded(&commands), &mut random);
        in_bursts += marks::take().0[Mark::ReadAnsweredInBurst as usize];
        let mut invalidations = Vec::new();
        if client.id != tracking.id {
            // Shards report their changes in any order.
            invalidations = tracking.replies().split(' ').map(str::to_owned).collect();
            invalidations.retain(|word| word.len() == 2 && word.starts_with(['a', 'b']));
            invalidations.sort();
        }
        seen.push(format!("{commands:.2000}\n{}\n{invalidations:?}", client.replies()));
    }

    // Idle times count whole seconds, so they are not read a whole second after an access.
    node.pass(WAKING_MS + 50);
    let counters =
        ["cmdstat_", "errorstat_", "keyspace_", "total_commands", "total_error", "total_net_in", "acl_"];
    let info = node.call(&observer, "INFO stats commandstats errorstats");
    seen.extend(
        info.split(' ').filter(|line| counters.iter().any(|it| line.starts_with(it))).map(str::to_owned),
    );
    for key in (0..KEYS / 2).flat_map(|number| [format!("a{number}"), format!("b{number}")]) {
        seen.push(format!("{key} is idle for {}", node.call(&observer, &format!("OBJECT IDLETIME {key}"))));
    }
    node.assert_nothing_is_held();
    (seen, in_bursts)
}

/// The text with its long values cut short.
fn brief(text: &str) -> String {
    text.split(' ').map(|word| format!("{word:.20}")).collect::<Vec<_>>().join(" ")
}

fn compare(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let (with, in_bursts) = transcript(seed, FastPaths::default());
        let (without, none) = transcript(seed, FastPaths::default().without(FastPath::DirectReads));
        assert!(in_bursts > 0 && none == 0, "seed {seed}: {in_bursts} and {none} reads in bursts");
        assert_eq!(with.len(), without.len(), "seed {seed}");
        for (with, without) in with.iter().zip(&without) {
            assert!(
                with == without,
                "seed {seed}\nwith bursts: {}\nwithout: {}",
                brief(with),
                brief(without)
            );
        }
    }
}

#[test]
fn random_pipelines_get_the_same_replies_and_statistics_with_and_without_bursts() {
    compare(0..6);
}

#[test]
#[ignore = "soak: slow"]
fn many_more_random_pipelines_do_too() {
    compare(6..300);
}

/// The `as_of` of such a read is its session's time, which is older than the start of the tracking.
#[test]
fn a_sequential_read_of_an_old_key_at_another_worker_stays_cached() {
    for fast_paths in [FastPaths::default(), FastPaths::default().without(FastPath::DirectReads)] {
        let mut node = start(1, 2, fast_paths);
        let [writer, reader] = [(); 2].map(|()| node.connect());
        for number in 0..16 {
            assert_eq!(node.call(&writer, &format!("SET k{number} v")), "+OK");
        }
        node.call(&reader, "HELLO 3; CONSISTENCY sequential; CLIENT TRACKING ON");
        for number in 0..16 {
            assert_eq!(node.call(&reader, &format!("GET k{number}")), "$1 v");
        }
        node.call(&writer, "SET k0 w");
        assert_eq!(reader.replies(), ">2 $10 invalidate *1 $2 k0");
    }
}

/// The number of reads in bursts among these commands.
fn reads_in_bursts(node: &mut Node, client: &Client, commands: &str) -> u64 {
    marks::take();
    node.signal(client, |wire| wire.sent.extend(encoded(commands)));
    node.pass(100);
    locked(&client.wire).received.clear();
    marks::take().0[Mark::ReadAnsweredInBurst as usize]
}

#[test]
fn the_common_reads_are_served_in_bursts_whatever_the_settings() {
    let reads = "GET k; HGET h f; EXISTS k; TTL k; SISMEMBER s f; GET absent";
    for setup in [
        "PING",
        "CONSISTENCY sequential",
        "CONSISTENCY causal",
        "CONSISTENCY eventual",
        "SELECT 3",
        "CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lfu",
        "ACL SETUSER ann on >secret +@read ~k ~h ~s ~absent; AUTH ann secret",
        "SET other v; DEL other; SET brief v PX 1",
        "HOTKEYS START METRICS 1 NET",
    ] {
        let mut node = start(1, 1, FastPaths::default());
        let client = node.connect();
        node.call(&client, "SET k v EX 100; HSET h f v; SADD s f");
        assert!(!node.call(&client, setup).contains('-'), "{setup}");
        // A session first brings the replicas up to its time.
        reads_in_bursts(&mut node, &client, reads);
        assert_eq!(reads_in_bursts(&mut node, &client, reads), 6, "{setup}");
    }
}

#[test]
fn a_burst_passes_the_reads_at_another_worker() {
    let mut node = start(1, 2, FastPaths::default());
    let client = node.connect();
    // A quiet shard has no lease for a linearizable read.
    node.call(&client, "CONSISTENCY eventual");
    let reads: Vec<String> = (0..40).map(|number| format!("GET k{number}")).collect();
    let own: u64 = reads.iter().map(|read| reads_in_bursts(&mut node, &client, read)).sum();
    assert!((10..=30).contains(&own), "{own} of the keys are on this worker");
    assert_eq!(reads_in_bursts(&mut node, &client, &reads.join("; ")), own);
}

#[test]
fn bursts_beyond_the_limit_of_waiting_ones_are_served_too() {
    let mut node = start(3, 1, FastPaths::default());
    let writer = node.connect();
    let readers: Vec<Client> = (0..MAX_LAGGING_BURSTS + 8).map(|_| node.connect()).collect();
    node.send(&writer, "SET k v");
    while writer.replies().is_empty() {
        node.pass(1);
    }
    // Reading the key moves a session past the other shards.
    for reader in &readers {
        node.send(reader, "CONSISTENCY sequential; GET k");
    }
    while readers.iter().any(|reader| !locked(&reader.wire).received.ends_with(b"v\r\n")) {
        node.pass(1);
    }
    marks::take();
    let reads: Vec<String> = (0..8).map(|number| format!("GET key{number}")).collect();
    for reader in &readers {
        node.signal(reader, |wire| wire.sent.extend(encoded(&reads.join("; "))));
    }
    node.pass(50);
    assert_eq!(marks::take().0[Mark::BurstWaitsForReplicas as usize], MAX_LAGGING_BURSTS as u64);
    assert!(readers.iter().all(|reader| reader.replies().matches("$-1").count() == 8));
    node.assert_nothing_is_held();
}

#[test]
fn hot_keys_and_the_wait_log_include_a_burst_that_waits_for_its_replicas() {
    let mut node = start(3, 1, FastPaths::default());
    let client = node.connect();
    node.call(&client, "CONFIG SET slowlog-log-slower-than 10; HOTKEYS START METRICS 1 NET");
    node.call(&client, "CONSISTENCY sequential");
    node.send(&client, "SET k v");
    while client.replies().is_empty() {
        node.pass(1);
    }
    let reads: Vec<String> = (0..8).map(|number| format!("GET key{number}")).collect();
    assert_eq!(reads_in_bursts(&mut node, &client, &reads.join("; ")), 8);
    let hot = node.call(&client, "HOTKEYS GET");
    // The command has 23 bytes, and its reply 5.
    assert!(hot.contains("key7 :28"), "{hot}");
    let waits = node.call(&client, "QUARTET WAITS 100");
    assert_eq!(waits.matches("session").count(), 8, "{waits}");
}
