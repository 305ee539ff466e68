//! The reads whose replies a replica encodes for the client.

use super::*;

const READS: [&str; 9] = [
    "LRANGE k 1 -2",
    "LRANGE k 5 1",
    "SMEMBERS k",
    "HGETALL k",
    "HKEYS k",
    "HVALS k",
    "ZRANGE k 0 -1",
    "ZRANGE k +inf -inf BYSCORE REV LIMIT 1 900 WITHSCORES",
    "ZRANGEBYLEX k - +",
];

/// A transaction builds its replies element by element, so it is the reference.
#[test]
fn a_listing_has_the_bytes_that_the_same_read_has_in_a_transaction() {
    let mut cluster = Node(World::scripted(Params::scripted(3, 1), |_| {}));
    cluster.0.start_cluster().unwrap();
    cluster.pass(2_000);
    let clients = [0, 1, 2].map(|node| cluster.connect_to(node, peer(Port::default())));
    cluster.call(&clients[1], "HELLO 3");
    let words = |count: usize, word: fn(usize) -> String| (0..count).map(word).collect::<Vec<_>>().join(" ");
    let mut writes =
        vec!["DEL k".to_owned(), "SET k v".to_owned(), "HSET k a 1 b 2; HPEXPIRE k 1 FIELDS 1 a".to_owned()];
    for count in [3, 2_000] {
        writes.push(format!("RPUSH k {} \"\" z", words(count, |at| format!("element{at}"))));
        writes.push(format!("SADD k {}", words(count, |at| (at * 7_919 % 10_007).to_string())));
        writes.push(format!("SADD k {}", words(count, |at| format!("member{at}"))));
        writes.push(format!("HSET k {}", words(count, |at| format!("field{at} {at}"))));
        writes
            .push(format!("ZADD k inf top {}", words(count, |at| format!("{} member{at}", at as f64 / 3.0))));
    }
    writes.push(format!("RPUSH k a {} z", "x".repeat(20_000)));
    for write in writes {
        assert!(!cluster.call(&clients[0], &format!("DEL k; {write}")).contains("ERR"));
        for client in &clients {
            for read in READS {
                let all = cluster.call(client, &format!("MULTI; {read}; EXEC"));
                let expected = all.strip_prefix("+OK +QUEUED *1 ").unwrap();
                assert_eq!(cluster.call(client, read), expected, "{read}");
                let pipeline = format!("SET other 1; {read}; {read}; SET other 2");
                assert_eq!(
                    cluster.call(client, &pipeline),
                    format!("+OK {expected} {expected} +OK"),
                    "{read}"
                );
            }
        }
    }
    cluster.assert_nothing_is_held();
}
