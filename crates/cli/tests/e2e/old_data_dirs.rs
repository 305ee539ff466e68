//! Opens data directories of the first release: those of three nodes that were killed under load.
//!
//! They are in `tests/stored/cluster-1.tar.gz`, which never changes. A later format gets its own
//! archive. The cluster was bootstrapped with four shards, at addresses in 127.77.0.0/24 that no
//! other test uses. The directories have values of every type, a snapshot, and expiries, some in
//! the past and some in the year 2100. They also have an idempotent write, a superseded tentative
//! write, and two that were unresolved when the nodes were killed.

use crate::support::TIMEOUT;
use crate::support::harness::QUARTET;
use quartet_client::Reply;
use quartet_client::blocking::Connection;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// A token from the build that wrote the directories. Its session had written `seen`.
const TOKEN: &str = "AQrlMflZm5_wAaKKH9HsAAAAv62sw2VwiB92qlUexpV_gQ";

/// Commands, and the replies of the first release.
const KEPT: &[(&str, &str)] = &[
    ("GET string", "value"),
    ("GET large", "small again"),
    ("GETRANGE zeros 5 -1", "end"),
    ("STRLEN binary", "4"),
    ("GET number", "42"),
    ("HGET hash a", "7"),
    ("HLEN hash", "2"),
    ("LRANGE list 0 1", "first 2"),
    ("LINDEX list -1", "300"),
    ("LLEN list", "300"),
    ("SMISMEMBER set x y z", "1 1 0"),
    ("SCARD numbers", "600"),
    ("ZRANGE sorted 0 -1 WITHSCORES", "least -inf one 1.75 most 2000"),
    ("EXISTS deleted fleeting fleeting-hash", "0"),
    ("PEXPIRETIME lasting", "4102444800000"),
    ("EXPIRETIME lasting-hash", "4102444800"),
    ("GET counted", "1"),
    ("GET weak", "decided"),
    ("SCARD weak-set", "2"),
    ("GET lost", "strong"),
    ("GET undecided", "kept"),
    ("GET undecided-count", "5"),
    ("DBSIZE", "19"),
];

struct Nodes(Vec<Child>);

impl Nodes {
    fn start(dir: &Path, cores: [u8; 3]) -> Nodes {
        let start = |node: usize| {
            let log = std::fs::File::create(dir.join(format!("{node}.log"))).expect("a log file");
            let data = dir.join(format!("node-{node}"));
            let mut command = Command::new(QUARTET);
            command.arg("start").arg("--data").arg(data).args(["--listen", &format!("127.77.0.{node}")]);
            command.args(["--cores", &cores[node - 1].to_string()]);
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
            command.spawn().expect("the node starts")
        };
        Nodes((1..=3).map(start).collect())
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for node in &mut self.0 {
            // Both calls fail only for a process that has ended.
            let _gone = node.kill();
            let _gone = node.wait();
        }
    }
}

fn call(node: usize, line: &str) -> Result<String, String> {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let address = format!("127.77.0.{node}:7001");
    let reply = Connection::open(&address, None, TIMEOUT).and_then(|mut it| it.call(&words, TIMEOUT));
    reply.map(|reply| text(&reply)).map_err(|error| error.to_string())
}

fn text(reply: &Reply) -> String {
    match reply {
        Reply::Int(number) => number.to_string(),
        Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Reply::Double(number) => number.to_string(),
        Reply::Array(all) => all.iter().map(text).collect::<Vec<_>>().join(" "),
        other => format!("{other:?}"),
    }
}

/// Waits until the node returns this reply. Nodes that have just started need a moment to elect
/// leaders and resolve tentative writes.
#[track_caller]
fn wait_for_reply(node: usize, line: &str, expected: &str) {
    let end = Instant::now() + TIMEOUT;
    loop {
        let found = call(node, line);
        if found.as_deref() == Ok(expected) {
            return;
        }
        assert!(Instant::now() < end, "node {node}, {line}: {found:?} instead of {expected}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn data_dirs_of_the_first_release_open_intact_and_accept_writes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/cluster-1.tar.gz");
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(unpacked.expect("tar runs").success());

    let nodes = Nodes::start(dir.path(), [1, 2, 3]);
    for (line, expected) in KEPT {
        wait_for_reply(1, line, expected);
    }
    for node in 2..=3 {
        KEPT.iter().for_each(|(line, expected)| wait_for_reply(node, line, expected));
    }
    wait_for_reply(2, &format!("WITH seen causal AFTER {TOKEN} DO GET seen"), "by a session");
    assert!(call(3, "CONFLICTS lost").expect("a reply").contains("n3.0.1:1"), "the write that lost is known");

    assert_eq!(call(2, "INCR number").as_deref(), Ok("43"));
    assert_eq!(call(3, "RPUSH list last").as_deref(), Ok("301"));
    drop(nodes);
    let _nodes = Nodes::start(dir.path(), [4, 1, 2]);
    wait_for_reply(1, "GET number", "43");
    wait_for_reply(1, "LINDEX list -1", "last");
    wait_for_reply(3, "DBSIZE", "19");
}
