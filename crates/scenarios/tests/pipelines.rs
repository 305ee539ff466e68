//! Pipelined commands: their order, their cost and their deadlines.

use crate::cluster::{Cluster, text};
use node::Core;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

/// Sends all lines at once. Returns the number of rounds until all complete, and the replies.
pub(crate) fn pipeline(cluster: &mut Cluster, at: usize, lines: &[String]) -> (usize, Vec<Reply>) {
    let requests: Vec<u64> = lines.iter().map(|line| cluster.send(at, line)).collect();
    let mut rounds = 0;
    cluster.until("all requests complete", |cluster| {
        rounds += 1;
        requests.iter().all(|request| cluster.answers.contains_key(&(at, *request)))
    });
    (rounds, requests.iter().map(|request| reply(cluster, at, *request)).collect())
}

fn reply(cluster: &mut Cluster, at: usize, request: u64) -> Reply {
    match cluster.answers.remove(&(at, request)) {
        Some(Outcome::Done { reply, .. }) => reply,
        other => panic!("request {request}: {other:?}"),
    }
}

fn leader(cluster: &Cluster) -> Option<usize> {
    let alive: Vec<&Core> = cluster.cores.iter().flatten().collect();
    let leader = alive[0].status(cluster.now).shards[0].leader?;
    cluster.cores[leader as usize - 1].is_some().then_some(leader as usize - 1)
}

#[test]
fn a_read_between_two_writes_keeps_its_order_without_an_extra_consensus_round() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    for at in 0..3 {
        let plain: Vec<String> = (0..400).map(|_| format!("INCR plain{at}")).collect();
        let (plain, _) = pipeline(&mut cluster, at, &plain);
        let mixed = (0..200).flat_map(|_| [format!("INCR n{at}"), format!("GET n{at}")]);
        let (mixed, replies) = pipeline(&mut cluster, at, &mixed.collect::<Vec<_>>());
        for (n, replies) in replies.chunks(2).enumerate() {
            assert_eq!(replies, [Reply::Int(n as i64 + 1), text(&(n + 1).to_string())]);
        }
        assert!(mixed <= 2 * plain + 4, "node {at}: {mixed} rounds, and {plain} for as many writes");
    }
    let of_many_types = (0..50).flat_map(|n| {
        [
            format!("HSET hash field {n}"),
            "HGET hash field".to_owned(),
            format!("ZADD scores {n} member{n}"),
            format!("ZRANK scores member{n}"),
            format!("SET timed {n}"),
            "TTL timed".to_owned(),
            "EXPIRE timed 100".to_owned(),
            "TTL timed".to_owned(),
            "MGET timed nothing".to_owned(),
        ]
    });
    let (rounds, replies) = pipeline(&mut cluster, 1, &of_many_types.collect::<Vec<_>>());
    for (n, replies) in replies.chunks(9).enumerate() {
        let number = text(&n.to_string());
        assert_eq!(replies[1], number);
        assert_eq!(replies[3], Reply::Int(n as i64));
        assert_eq!([&replies[5], &replies[7]], [&Reply::Int(-1), &Reply::Int(100)]);
        assert_eq!(replies[8], Reply::Array(vec![number, Reply::Nil]));
    }
    assert!(rounds < 50, "{rounds} rounds for 50 times nine commands");
}

#[test]
fn reads_and_writes_keep_their_places_when_their_leader_dies() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    let mut counted = 0;
    for time in 0..6 {
        let dies = leader(&cluster).expect("there is a leader");
        let at = (dies + 1 + time % 2) % 3;
        let mut requests = Vec::new();
        for n in 0..60 {
            requests.push((cluster.send(at, "INCR n"), cluster.send(at, "GET n")));
            if n % 10 == 9 {
                cluster.round();
            }
        }
        for _ in 0..time {
            cluster.round();
        }
        cluster.kill(dies);
        cluster.until("all requests complete", |cluster| {
            requests.iter().all(|(_, last)| cluster.answers.contains_key(&(at, *last)))
        });
        for (write, read) in requests {
            counted += 1;
            assert_eq!(reply(&mut cluster, at, write), Reply::Int(counted), "time {time}");
            assert_eq!(reply(&mut cluster, at, read), text(&counted.to_string()), "time {time}");
        }
        cluster.start(dies);
        cluster.ready();
    }
}

#[test]
fn a_pipeline_may_take_longer_than_any_of_its_commands() {
    let mut cluster = Cluster::new(3, 1);
    cluster.ready();
    // Each of these reads waits for the write before it, and each write for the read before it.
    let lines = (0..700).flat_map(|n| [format!("SET k {n}"), "GET@sequential k".to_owned()]);
    let (rounds, replies) = pipeline(&mut cluster, 0, &lines.collect::<Vec<_>>());
    assert!(rounds > 2_100, "{rounds} ms are within the deadline of each: ask for more");
    for (n, replies) in replies.chunks(2).enumerate() {
        assert_eq!(replies, [Reply::OK, text(&n.to_string())]);
    }
}

/// The frontend shortens the deadline of each command that it has queued.
#[test]
fn a_write_with_its_own_deadline_fails_at_that_deadline() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let at = leader(&cluster).expect("the shard has a leader");
    cluster.cut = Some(at);
    for deadline_ms in [20, 1_200, 3_000] {
        let mut request =
            proto::commands::parse_request(&crate::cluster::lines::words("SET k v")).unwrap().request;
        request.deadline_ms = Some(deadline_ms);
        let begun_ms = cluster.now.wall_ms;
        let number = cluster.send_request(at, request);
        std::assert_matches!(cluster.outcome_of(at, number, "SET"), Outcome::Failed(_));
        assert!((deadline_ms..deadline_ms + 60).contains(&(cluster.now.wall_ms - begun_ms)), "{deadline_ms}");
    }
}
