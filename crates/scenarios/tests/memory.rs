//! The memory limit holds for all commands, because the leader estimates their growth before it
//! proposes them.

use crate::cluster::Cluster;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

const KIB: u64 = 1024;
const LIMIT: u64 = 8 * 1024 * KIB;
/// The limit, the margin of a sixteenth, and as much for each of the two other leaders.
const MOST: u64 = LIMIT + 3 * LIMIT / 16;

/// Sends all lines at once, and checks each node's memory use in every round. Returns how many were
/// applied and how many were rejected as out of memory.
fn pipeline(cluster: &mut Cluster, lines: impl Iterator<Item = String>) -> (usize, usize) {
    let requests: Vec<u64> = lines.map(|line| cluster.send(0, &line)).collect();
    cluster.until("every command is answered", |cluster| {
        for core in cluster.cores.iter().flatten() {
            assert!(core.allocated_bytes() <= MOST, "{} KiB are held", core.allocated_bytes() / KIB);
        }
        requests.iter().all(|request| cluster.answers.contains_key(&(0, *request)))
    });
    let mut done = 0;
    let mut refused = 0;
    for request in requests {
        match cluster.answers.remove(&(0, request)).expect("checked above") {
            Outcome::Done { .. } => done += 1,
            Outcome::Failed(failure) if failure.kind == ErrorKind::OutOfMemory => refused += 1,
            Outcome::Failed(failure) => panic!("{failure:?}"),
        }
    }
    (done, refused)
}

#[test]
#[ignore = "ci: slow"]
fn a_pipeline_of_small_commands_with_large_effects_stays_within_the_limit() {
    let mut cluster = Cluster::with_memory(3, 4, Some(LIMIT));
    cluster.ready();
    // These writes only name the bytes that they add, in many shards at once.
    for n in 0..200 {
        cluster.call(0, &format!("SETBIT {{far{n}}}0 {} 0", 8 * 250 * KIB - 1));
    }
    let (done, refused) = pipeline(&mut cluster, (0..200).map(|n| format!("BITOP NOT far{n} {{far{n}}}0")));
    assert!(done >= 28 && refused >= 160, "{done} were done and {refused} refused");
    assert_eq!(cluster.fails(1, "SET small x"), ErrorKind::OutOfMemory);
    let all: Vec<String> = (0..200).map(|n| format!("far{n}")).collect();
    cluster.call(0, &format!("DEL {}", all.join(" ")));

    // These are copies of copies that are not there yet when the commands are sent.
    cluster.call(0, &format!("SET {{t}}0 <{}B>", 250 * KIB));
    let (done, refused) = pipeline(&mut cluster, (0..200).map(|n| format!("COPY {{t}}{n} {{t}}{}", n + 1)));
    assert!(done >= 28 && refused + done == 200, "{done} were done and {refused} refused");
    cluster.call(0, "FLUSHALL");

    // Each of these unions doubles the data.
    let members: Vec<String> = (0..1_000).map(|n| format!("member{n}")).collect();
    cluster.call(0, &format!("SADD {{t}}a {}", members.join(" ")));
    let (done, refused) =
        pipeline(&mut cluster, (0..1_000).map(|n| format!("SUNIONSTORE {{t}}u{n} {{t}}a {{t}}u{}", n / 2)));
    assert!(done >= 60 && refused > 0, "{done} were done and {refused} refused");
}

#[test]
fn a_sort_that_stores_one_value_many_times_is_weighed_by_all_copies() {
    let mut cluster = Cluster::with_memory(1, 1, Some(2 * LIMIT));
    cluster.ready();
    cluster.call(0, &format!("SET {{t}}value:a <{}B>", 256 * KIB));
    cluster.call(0, &format!("RPUSH {{t}}list {}", ["a"; 100].join(" ")));
    let sort = "SORT {t}list ALPHA GET {t}value:* STORE {t}copies";
    assert_eq!(cluster.fails(0, sort), ErrorKind::OutOfMemory);
    assert_eq!(cluster.call(0, &format!("{sort} LIMIT 0 10")), Reply::Int(10));
}

#[test]
fn replicas_keep_entries_only_while_another_lacks_them() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let kept =
        |cluster: &Cluster| cluster.cores.iter().flatten().map(|core| core.tail_bytes()).collect::<Vec<_>>();
    cluster.kill(2);
    cluster.pass(2_000);
    cluster.call(0, &format!("SET key {}", "v".repeat(50_000)));
    cluster.pass(1_000);
    assert!(kept(&cluster).iter().all(|bytes| *bytes > 50_000), "either may have to send it");
    cluster.start(2);
    cluster.until("no replica keeps it", |cluster| kept(cluster) == [0, 0, 0]);
    assert_eq!(cluster.cores[2].as_ref().expect("the node is running").snapshot_bytes_received(), 0);
}

#[test]
fn the_entries_for_an_absent_node_do_not_grow_with_the_number_of_shards() {
    let mut cluster = Cluster::new(3, 32).upgraded();
    cluster.kill(2);
    cluster.pass(5_000);
    for number in 0..400 {
        assert_eq!(cluster.call(0, &format!("SET key{number} <100000B>")), Reply::OK);
    }
    cluster.pass(1_000);
    for core in cluster.cores.iter().flatten() {
        assert!(
            core.tail_bytes() as u64 <= worker::limits::MIN_CATCH_UP_BUDGET_BYTES,
            "{}",
            core.tail_bytes()
        );
    }
    cluster.start(2);
    cluster
        .until("the node has all keys", |cluster| cluster.cores.iter().flatten().all(|it| it.keys() == 400));
}

#[test]
fn request_ids_are_counted_and_never_fill_the_store() {
    let limit_bytes = 256 * KIB;
    let mut cluster = Cluster::with_memory(1, 1, Some(limit_bytes)).upgraded();
    cluster.pass(2_000);
    // Without a quota, these clients would need four times the limit.
    for client in 0..2_000 {
        assert_eq!(
            cluster.call(0, &format!("WITH k linearizable ID client-{client}:1 DO DEL k")),
            Reply::Int(0)
        );
    }
    cluster.pass(2_000);
    let used_bytes = cluster.cores[0].as_ref().expect("the node is running").allocated_bytes();
    assert!((limit_bytes / 64..=limit_bytes / 8).contains(&used_bytes), "{used_bytes}");
    assert_eq!(cluster.call(0, &format!("SET k {}", "v".repeat(100_000))), Reply::OK);
}

#[test]
fn a_long_transaction_of_small_edits_fits_where_its_result_does() {
    let mut cluster = Cluster::with_memory(3, 1, Some(LIMIT)).upgraded();
    cluster.call(0, "SET bits <1000000B>");
    cluster.call(0, "SADD members a b c");
    for line in ["SETBIT bits #000 1", "PFADD visitors #", "SUNIONSTORE copy# members", "APPEND bits x"] {
        let lines: Vec<String> = (1..=1_000).map(|number| line.replace('#', &number.to_string())).collect();
        let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
        let request = cluster.send_request(0, crate::cluster::lines::transaction(Vec::new(), &lines));
        std::assert_matches!(cluster.reply_to(0, request), Reply::Array(all) if all.len() == 1_000, "{line}");
    }
}
