//! Large values and tables are split into chunks for transfer and writing, and large reads are
//! paced.

use crate::cluster::Cluster;
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use proto::peer::Message;
use proto::request::outcome::Outcome;
use std::cell::Cell;
use std::rc::Rc;

fn fill(cluster: &mut Cluster, key: &str, members: usize) {
    let members: Vec<String> = (0..members).map(|n| format!("member{n}")).collect();
    for some in members.chunks(2_000) {
        cluster.call(0, &format!("SADD {key} {}", some.join(" ")));
    }
}

#[test]
fn a_large_slot_and_large_tables_reach_a_follower_in_pieces() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    cluster.kill(2);
    fill(&mut cluster, "large", 100_000);
    let value = "x".repeat(100_000);
    for client in 0..40 {
        // The reply is the old value, and the dedup table stores it for the request ID.
        cluster.call(0, &format!("SET k {value}{client}"));
        cluster.call(0, &format!("WITH k linearizable ID client{client}:1 DO SET k {value} GET"));
    }
    for round in 0..200 {
        cluster.call(0, &format!("SET later {value}{round}"));
    }
    let largest = Rc::new(Cell::new(0));
    let tables = Rc::new(Cell::new(0));
    let seen = largest.clone();
    let seen_tables = tables.clone();
    cluster.lost = Some(Box::new(move |message| {
        if let Message::Snapshot { step, .. } = message {
            let bytes = postcard::to_vec(step).expect("encoding to memory cannot fail").len();
            seen.set(bytes.max(seen.get()));
            if matches!(step, proto::peer::SnapshotStep::Tables { .. }) {
                seen_tables.set(seen_tables.get() + bytes);
            }
        }
        false
    }));
    cluster.largest_job_bytes = 0;
    cluster.start(2);
    cluster.until("replicas are equal", |cluster| {
        let digest =
            |at: usize| cluster.cores[at].as_ref().and_then(|core| core.digest(proto::ids::GroupId(1)));
        digest(0) == digest(2)
    });
    assert!(tables.get() > 3_000_000, "only {} bytes of tables travelled", tables.get());
    assert!(largest.get() < 2 * SNAPSHOT_CHUNK_BYTES, "a message of {} bytes", largest.get());
    let written = cluster.largest_job_bytes;
    assert!(written < 2 * SNAPSHOT_CHUNK_BYTES, "{written} bytes were written at once");
}

#[test]
fn a_snapshot_that_nothing_waits_for_is_written_four_pieces_a_tick() {
    let mut cluster = Cluster::new(1, 1).upgraded();
    let value = "x".repeat(SNAPSHOT_CHUNK_BYTES / 2);
    for number in 0..20 {
        cluster.send(0, &format!("SET key{} {value}", number % 9));
    }
    let has_piece = |_: &u32| {
        cluster.round();
        std::mem::take(&mut cluster.largest_job_bytes) >= value.len()
    };
    let pieces_ms: Vec<u32> = (0..400).filter(has_piece).collect();
    assert_eq!(
        pieces_ms.windows(2).map(|two| two[1] - two[0]).collect::<Vec<_>>(),
        [1, 1, 1, 22, 1, 1, 1, 22]
    );
}

#[test]
fn large_reads_are_served_one_per_flush() {
    let mut cluster = Cluster::new(1, 1);
    cluster.ready();
    fill(&mut cluster, "large", 20_000);
    cluster.call(0, "SET small x");
    let large: Vec<u64> = (0..10).map(|_| cluster.send(0, "SMEMBERS large")).collect();
    let answered = |cluster: &Cluster| {
        large.iter().filter(|request| cluster.answers.contains_key(&(0, **request))).count()
    };
    let mut before = 0;
    let mut rounds = 0;
    while before < large.len() {
        cluster.round();
        let now = answered(&cluster);
        assert!(now <= before + 1, "{} in one flush", now - before);
        before = now;
        rounds += 1;
        assert!(rounds < 1_000, "they are not answered");
    }
    std::assert_matches!(cluster.outcome(0, "GET small"), Outcome::Done { .. });
}
