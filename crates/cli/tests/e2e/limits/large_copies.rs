//! Strings and values of fields of 64 MiB in `export`, `import` and `migrate`.

use super::large_values::{assert_returns, noise, write};
use super::ways::import;
use super::{connect, start};
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr};
use crate::support::process::Process;
use crate::support::socket::{Socket, until};
use crate::transfer::{PASSWORD, Redis};
use bytes::BytesMut;
use proto::limits::MAX_LARGE_VALUE_BYTES as EDGE;
use proto::resp::{Version, encode};
use quartet_client::{Bytes, Reply};
use std::process::{Command, Output, Stdio};

const FIELD_LIMIT: &str = "a value longer than 67108864 bytes";

/// Writes a string and a hash whose names end in `number`.
fn fill(socket: &mut Socket, number: usize, size: usize) {
    write(socket, "SET K ?", &format!("string{number}"), &noise(number, size));
    write(socket, "HSET K f ? small v", &format!("hash{number}"), &noise(number, size));
}

fn assert_filled(socket: &mut Socket, number: usize) {
    assert_returns(socket, "GET K", &format!("string{number}"), &noise(number, EDGE));
    assert_returns(socket, "HGET K f", &format!("hash{number}"), &noise(number, EDGE));
    assert_eq!(socket.call(&format!("HGET hash{number} small")), Reply::bulk("v"));
}

fn socket(cluster: &TestCluster) -> Socket {
    connect(&cluster.node(1).resp, "linearizable", 0)
}

/// A Redis server with a connection to it.
struct Source {
    redis: Redis,
    socket: Socket,
    url: String,
}

impl Source {
    fn start() -> Source {
        let redis = Redis::start();
        drop(redis.connect());
        let mut socket = Socket::log_in(&redis.address, "default", PASSWORD);
        socket.ok("CONFIG SET repl-diskless-sync-delay 0 rdbcompression no");
        socket.ok(r#"CONFIG SET client-output-buffer-limit "replica 0 0 0""#);
        Source { url: format!("redis://:{PASSWORD}@{}", redis.address), redis, socket }
    }

    fn migrate(&self, cluster: &TestCluster, action: &str) -> Output {
        let arguments = ["migrate", action, &self.url, "--deadline", "80s", "--at", &cluster.node(1).resp];
        run(Command::new(QUARTET).args(arguments), b"")
    }

    /// Starts a migration, and waits until the first copy is complete.
    fn follow(&mut self, cluster: &TestCluster) -> Process {
        let mut command = Command::new(QUARTET);
        command.args(["migrate", "follow", &self.url, "--at", &cluster.node(1).resp]);
        let follower = Process::spawn(command.stdout(Stdio::null()).stderr(Stdio::piped()));
        until("the source has sent its data", || {
            self.socket.text("INFO replication").contains("state=online")
        });
        self.await_stream(cluster, "copied");
        follower
    }

    /// Waits until the cluster has all commands so far.
    fn await_stream(&mut self, cluster: &TestCluster, marker: &str) {
        self.socket.ok(&format!("SET {marker} 1"));
        let mut target = socket(cluster);
        until(marker, || target.call(&format!("EXISTS {marker}")) == Reply::Int(1));
    }
}

#[test]
#[ignore = "soak: writes a line of 384 MiB"]
fn an_export_with_64_mib_of_control_characters_is_imported() {
    let cluster = start(1);
    let socket = &mut socket(&cluster);
    let zeros = Bytes::from(vec![0; EDGE]);
    fill(socket, 0, EDGE);
    write(socket, "HSET K f ?", "zeros", &zeros);
    let exported = cluster.quartet(&["export", "--deadline", "5m"]);
    assert!(exported.status.success(), "{}", stderr(&exported));
    socket.ok("FLUSHALL");
    assert_eq!(import(&cluster, &exported.stdout), Ok(()));
    assert_filled(socket, 0);
    assert_returns(socket, "HGET K f", "zeros", &zeros);
}

#[test]
#[ignore = "soak: needs redis-server"]
fn files_of_redis_and_a_running_server_are_imported_with_64_mib() {
    let cluster = start(1);
    let socket = &mut socket(&cluster);
    let mut source = Source::start();
    fill(&mut source.socket, 0, EDGE);
    fill(&mut source.socket, 1, EDGE + 1);
    source.socket.ok("SAVE");
    let file = source.redis.dir.path().join("dump.rdb");
    for from in [&[file.to_str().expect("UTF-8")][..], &["--from-redis", &source.url]] {
        let output = cluster.quartet(&[&["import", "--deadline", "5m"], from].concat());
        expect_exit(&output, 3);
        assert!(stderr(&output).contains(FIELD_LIMIT), "{}", stderr(&output));
        assert_filled(socket, 0);
        assert_eq!(socket.call("STRLEN string1"), Reply::Int(EDGE as i64 + 1));
        assert_eq!(socket.text("HKEYS hash1"), "small");
        socket.ok("FLUSHALL");
    }

    let mut aof = BytesMut::new();
    for line in ["SET string0 ?", "HSET hash0 f ? small v", "HSET hash0 f !"] {
        let word = |word| match word {
            "?" => Reply::Bulk(noise(0, EDGE)),
            "!" => Reply::Bulk(noise(0, EDGE + 1)),
            _ => Reply::bulk(word),
        };
        encode(&Reply::Array(line.split(' ').map(word).collect()), Version::Resp2, &mut aof);
    }
    let error = import(&cluster, &aof).expect_err("the last command is too long");
    assert!(error.contains("value is longer than 64 MiB"), "{error}");
    assert_filled(socket, 0);
}

#[test]
#[ignore = "soak: needs redis-server"]
fn a_migration_copies_streams_and_verifies_64_mib() {
    let cluster = start(3);
    let mut source = Source::start();
    fill(&mut source.socket, 0, EDGE);
    expect_exit(&source.migrate(&cluster, "check"), 0);
    let mut follower = source.follow(&cluster);
    // The stream carries these without a repair.
    source.socket.ok("ACL SETUSER default -dump");
    fill(&mut source.socket, 1, EDGE);
    source.await_stream(&cluster, "streamed");
    expect_exit(&source.migrate(&cluster, "verify"), 0);
    for number in 0..2 {
        assert_filled(&mut socket(&cluster), number);
    }

    source.socket.ok("ACL SETUSER default +dump");
    write(&mut source.socket, "HSET K f ?", "beyond", &noise(0, EDGE + 1));
    assert_eq!(follower.exit_code(), Some(3));
    assert!(follower.log().any(|line| line.contains("\"beyond\"") && line.contains(FIELD_LIMIT)));
}
