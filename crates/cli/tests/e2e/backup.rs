//! Backups of a running cluster: they are point-in-time consistent, can be verified, and restore to
//! clusters of any size.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, made, restore, run, stderr, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::socket::{Socket, until};
use quartet_client::Reply;
use quartet_client::blocking::Client;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

const PAIRS: usize = 8;

fn number(client: &Client, key: &str) -> i64 {
    match client.execute(&["GET", key]) {
        Ok(Reply::Bulk(text)) => std::str::from_utf8(&text).expect("digits").parse().expect("a number"),
        Ok(Reply::Nil) => 0,
        other => panic!("{key}: {other:?}"),
    }
}

/// Sends the same idempotent write to the node at this address.
fn idempotent_incr(address: &str) -> Reply {
    Socket::resp3(address).call("WITH numbered linearizable ID shop:1 DO INCR numbered")
}

/// Each writer increments its first counter and then its second, which is in another shard. At any
/// point in time the first is ahead by one or zero.
fn assert_point_in_time(client: &Client) -> i64 {
    let pairs = (0..PAIRS).map(|writer| {
        let first = number(client, &format!("first:{writer}"));
        let second = number(client, &format!("second:{writer}"));
        assert!(first == second || first == second + 1, "writer {writer}: {first} and {second}");
        first
    });
    pairs.sum()
}

#[test]
#[ignore = "ci: starts processes"]
fn a_backup_under_load_is_consistent_and_restores_to_a_cluster_of_any_size() {
    let mut cluster = TestCluster::start(3);
    let client = cluster.client();
    let still: Vec<Vec<&str>> = vec![
        vec!["SET", "text", "kept"],
        vec!["SET", "later", "kept", "EXAT", "9999999999"],
        vec!["RPUSH", "list", "a", "b"],
        vec!["HSET", "hash", "f", "v"],
        vec!["SADD", "set", "m"],
        vec!["ZADD", "board", "1.5", "ann"],
    ];
    for words in &still {
        drop(client.execute(words).expect("written"));
    }
    assert_eq!(idempotent_incr(&cluster.node(1).resp), Reply::Int(1));
    let backups = cluster.dir.path().join("backups");
    let to = backups.to_str().expect("a UTF-8 path").to_owned();
    let stop = AtomicBool::new(false);
    let done = AtomicU64::new(0);
    let (first, second) = std::thread::scope(|scope| {
        for writer in 0..PAIRS {
            let client = client.clone();
            let stop = &stop;
            let done = &done;
            scope.spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    for counter in ["first", "second"] {
                        client.execute(&["INCR", &format!("{counter}:{writer}")]).expect("counted");
                    }
                    done.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        while done.load(Ordering::Relaxed) < 200 {
            std::thread::yield_now();
        }
        let first = made(&cluster.quartet(&["backup", &to]));
        // A node dies; the others have all shards.
        cluster.kill(3);
        let second = cluster.quartet(&["backup", &to]);
        stop.store(true, Ordering::Relaxed);
        (first, made(&second))
    });
    let after = assert_point_in_time(&client);

    let verified = cluster.quartet(&["backup", &to, "--verify"]);
    expect_exit(&verified, 0);
    assert!(stdout(&verified).contains("is intact"), "{}", stdout(&verified));
    // The shards stop changing once their bookkeeping has followed the load and the node's death.
    let mut third = cluster.quartet(&["backup", &to]);
    made(&third);
    until("two backups are equal", || {
        third = cluster.quartet(&["backup", &to, "--keep", "2"]);
        stderr(&third).contains("32 of 32 shards unchanged since the previous backup")
    });
    assert!(!first.exists() && !second.exists() && made(&third).exists());

    let new = ManualCluster::new();
    expect_exit(&restore(&backups, &new.data(0)), 0);
    let mut node = new.spawn(0, &[]);
    let at = |status: &serde_json::Value| status["nodes"][0]["resp"].as_str().map(str::to_owned);
    new.until(0, "its own address and no other", |status| {
        assert_eq!(at(status), Some(new.address(0, 0)), "clients are never sent elsewhere");
        status["ready"] == true
    });
    let client = new.client(0..3);
    assert_eq!(assert_point_in_time(&client), after);
    assert_eq!(client.execute(&["GET", "text"]), Ok(Reply::Bulk("kept".into())));
    assert_eq!(client.execute(&["EXPIRETIME", "later"]), Ok(Reply::Int(9_999_999_999)));
    assert_eq!(client.execute(&["LLEN", "list"]), Ok(Reply::Int(2)));
    assert_eq!(client.execute(&["HGET", "hash", "f"]), Ok(Reply::Bulk("v".into())));
    assert_eq!(client.execute(&["SISMEMBER", "set", "m"]), Ok(Reply::Int(1)));
    assert_eq!(client.execute(&["ZCOUNT", "board", "1.5", "1.5"]), Ok(Reply::Int(1)));
    assert_eq!(idempotent_incr(&new.address(0, 0)), Reply::Int(1), "it was applied before");
    assert_eq!(client.execute(&["INCR@causal", "numbered"]), Ok(Reply::Int(2)));
    let _others = [new.join(1, 0), new.join(2, 0)];
    new.until(0, "three voters", |status| has_voters(status, 3));
    drop(node);
    assert_eq!(client.execute(&["INCR", "numbered"]), Ok(Reply::Int(3)));
    // The same data in another number of shards.
    let other = ManualCluster::new();
    let data = other.data(0);
    let words = [backups.as_os_str(), "--shards".as_ref(), "5".as_ref(), "--data".as_ref(), data.as_os_str()];
    expect_exit(&run(Command::new(QUARTET).arg("restore").args(words), b""), 0);
    let _other = other.spawn(0, &[]);
    let client = other.client(0..1);
    assert_eq!(assert_point_in_time(&client), after);
    assert_eq!(idempotent_incr(&other.address(0, 0)), Reply::Int(1), "it was applied before");
    assert_eq!(client.execute(&["LLEN", "list"]), Ok(Reply::Int(2)));
    let rejected = restore(&backups, &new.data(0));
    expect_exit(&rejected, 3);
    assert!(stderr(&rejected).contains("is not empty"), "{}", stderr(&rejected));
    node = new.spawn(0, &[]);
    drop(node);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_corrupt_backup_file_is_reported_and_not_restored() {
    let cluster = TestCluster::start(1);
    let client = cluster.client();
    for key in 0..100 {
        drop(client.execute(&["SET", &format!("k{key}"), "v"]).expect("written"));
    }
    let backups = cluster.dir.path().join("backups");
    let backup = made(&cluster.quartet(&["backup", backups.to_str().expect("a UTF-8 path")]));
    let file = backup.join(
        std::fs::read_dir(&backup)
            .expect("a directory")
            .flatten()
            .filter_map(|entry| entry.file_name().into_string().ok())
            .find(|name| name.starts_with("snapshot-"))
            .expect("a shard"),
    );
    let mut bytes = std::fs::read(&file).expect("it can be read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, bytes).expect("it can be written");
    let name = file.file_name().and_then(|name| name.to_str()).expect("a name");
    let verified = cluster.quartet(&["backup", backups.to_str().expect("a UTF-8 path"), "--verify"]);
    expect_exit(&verified, 3);
    assert!(stderr(&verified).contains(name), "{}", stderr(&verified));
    let data = cluster.dir.path().join("restored");
    let rejected = restore(&backups, &data);
    expect_exit(&rejected, 3);
    assert!(stderr(&rejected).contains(name) && !data.exists(), "{}", stderr(&rejected));
}
