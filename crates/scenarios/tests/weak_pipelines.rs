//! Pipelined weak writes keep their order within a shard, whatever one of them waits for.

use crate::cluster::lines::transaction;
use crate::cluster::{Cluster, text};
use crate::pipelines::pipeline;
use proto::ids::ConnectionId;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use worker::io::Input;

/// A cluster in which `a`, `b` and `c` are in different shards.
fn with_stable_reads(nodes: u16, mode: &str) -> Cluster {
    let mut cluster = Cluster::new(nodes, 3).upgraded();
    let change = metadata::settings::change("stable-reads", mode).expect("the mode is valid");
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(3_000);
    cluster
}

#[test]
fn a_weak_write_that_waits_for_the_cluster_time_is_not_overtaken() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.pass(1_000);
    cluster.part(&[2]);
    cluster.kill(2);
    cluster.start(2);
    let lines = ["SET@eventual k first EX 100", "SET@eventual k second", "GET@eventual k"];
    let (_, replies) = pipeline(&mut cluster, 2, &lines.map(String::from));
    assert_eq!(replies, [Reply::OK, Reply::OK, text("second")]);
}

#[test]
fn a_causal_write_whose_dot_is_resolved_while_it_waits_is_not_overtaken() {
    let mut cluster = with_stable_reads(3, "off");
    cluster.delay_ms = 10;
    for (at, gap_ms) in (0..3).flat_map(|at| [0, 5, 10, 15].map(|gap_ms| (at, gap_ms))) {
        cluster.call(at, "SET c 1");
        cluster.call(at, "SET@causal c 2");
        cluster.send(at, "SET@causal a first");
        cluster.pass(gap_ms);
        cluster.call(at, "SET@causal b 1");
        cluster.call(at, "SET@causal a second");
        cluster.pass(300);
        assert_eq!(cluster.call(at, "GET a"), text("second"), "node {at}, {gap_ms} ms");
    }
}

/// Sends random pipelines beside transactions, over links of varying delay, after short partitions.
fn check_random_pipelines(seed: u64) {
    let mut draws = (0_u64..).map(|draw| xxhash_rust::xxh3::xxh3_64_with_seed(&draw.to_le_bytes(), seed));
    let mut below = |limit: usize| draws.next().expect("the draws never end") as usize % limit;
    let nodes = [3, 5][below(2)];
    let mut cluster = with_stable_reads(nodes as u16, ["on", "off", "auto"][seed as usize % 3]);
    let mut checked = 0;
    for round in 0..8 {
        let at = below(nodes);
        let level = ["causal", "causal", "eventual"][below(3)];
        cluster.delay_ms = [1, 10, 40][below(3)];
        cluster.part(&[below(3 * nodes)]);
        cluster.pass(below(800) as u64);
        cluster.part(&[]);
        let mut sent = Vec::new();
        for value in 0..60 {
            let tag = ["a", "b", "c"][below(3)];
            let key = format!("{{{tag}}}{round}:{}", value / 6);
            let other = (at + 1) % nodes;
            let both = transaction(vec![], &["INCR a", "INCR c"]);
            match below(12) {
                0 => _ = cluster.send(at, &format!("INCR@{} {tag}", ["causal", "linearizable"][below(2)])),
                1 => _ = cluster.send(other, &format!("INCR@causal {tag}")),
                2 => _ = cluster.send_by(other, ConnectionId(2), both),
                3 | 4 => {
                    sent.push((cluster.send(at, &format!("MSET@{level} {tag} 0 {key} {value}")), key, value))
                }
                _ => sent.push((cluster.send(at, &format!("SET@{level} {key} {value}")), key, value)),
            }
            cluster.pass(below(2 * cluster.delay_ms as usize) as u64 / 2);
        }
        sent.retain(|(request, ..)| matches!(cluster.outcome_of(at, *request, "SET"), Outcome::Done { .. }));
        cluster.pass(1_500);
        cluster.delay_ms = 1;
        for (key, last) in sent.into_iter().map(|(_, key, value)| (key, value)).collect::<BTreeMap<_, _>>() {
            // A later write with an unknown outcome may have been applied.
            let stored = cluster.call(at, &format!("INCRBY {key} 0"));
            assert!(
                matches!(stored, Reply::Int(it) if it >= last),
                "seed {seed}: {key} is {stored:?}, not {last}"
            );
            checked += 1;
        }
    }
    assert!(checked > 100, "seed {seed}: only {checked} keys were written");
}

#[test]
#[ignore = "ci: slow"]
fn the_last_acknowledged_write_of_a_random_pipeline_wins() {
    for seed in 0..4 {
        check_random_pipelines(seed);
    }
}
