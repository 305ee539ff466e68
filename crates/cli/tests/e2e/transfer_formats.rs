//! Files and payloads of other servers and of earlier releases, the choice of databases, and the
//! limits of `DUMP` and `RESTORE`. The crate `transfer` has the files of Redis and Valkey.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, stderr, stdout};
use crate::support::stored::{PARTS_ARCHIVE, WEAK_ARCHIVE, comparable, unpack};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quartet_client::blocking::{Client, Connection};
use quartet_client::{Options, Reply};
use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

fn stored(name: &str) -> String {
    format!("{}/tests/stored/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// A client that waits long for each reply, because it cannot resend RESTORE or FLUSHALL.
pub(crate) fn patient_client(cluster: &TestCluster) -> Client {
    let options = Options { deadline: TIMEOUT, attempt: TIMEOUT, ..Options::default() };
    Client::connect(&cluster.addresses(), options).expect("a client")
}

fn ask(client: &Client, line: &str) -> Reply {
    client.execute(&line.split(' ').collect::<Vec<_>>()).expect(line)
}

/// The sorted lines of an export.
fn exported(cluster: &TestCluster, options: &[&str]) -> Vec<String> {
    let output = cluster.quartet(&[&["export"], options].concat());
    expect_exit(&output, 0);
    comparable(&stdout(&output))
}

/// The path of a file that Redis or Valkey has written.
fn of_redis(name: &str) -> String {
    format!("{}/../transfer/tests/stored/{name}", env!("CARGO_MANIFEST_DIR"))
}

#[test]
#[ignore = "ci: starts processes"]
fn files_and_payloads_of_redis_8_and_valkey_9_give_the_same_data() {
    let cluster = TestCluster::start(1);
    let client = patient_client(&cluster);
    let unsupported = ["array", "array:inserted", "stream:producers", "vectors"];
    for (server, code, rejected) in [("valkey-9.1", 0, &[][..]), ("redis-8.8", 3, &unsupported[..])] {
        let import = |extension: &str| {
            ask(&client, "FLUSHALL");
            ask(&client, "FUNCTION FLUSH");
            let output = cluster.quartet(&["import", &of_redis(&format!("{server}.{extension}"))]);
            expect_exit(&output, code);
            assert!(
                rejected.iter().all(|key| stderr(&output).contains(&format!("{key:?}"))),
                "{}",
                stderr(&output)
            );
            exported(&cluster, &[])
        };
        assert_eq!(import("aof"), import("rdb"));
        assert_eq!(ask(&client, "FCALL three 0"), Reply::Int(3));
        assert_eq!(ask(&client.in_database(4), "DBSIZE"), Reply::Int(3));

        let copies = client.in_database(9);
        let mut errors = Vec::new();
        for line in std::fs::read_to_string(of_redis(&format!("{server}.dump"))).expect("a file").lines() {
            let (key, payload) = line.split_once(' ').expect("a key and its payload");
            let payload = STANDARD.decode(payload).expect("base64");
            if let Err(error) = copies.execute(&[&b"RESTORE"[..], key.as_bytes(), b"0", &payload]) {
                assert!(error.message.contains("does not support"), "{key}: {error}");
                errors.push(key.to_owned());
            }
            // A payload has no expiry.
            client.execute(&["PERSIST", key]).expect("a reply");
        }
        assert_eq!(errors, rejected);
        ask(&client, "DEL stream:producers");
        let restored = exported(&cluster, &["--db", "9"]).join("\n").replace("\"db\":9,", "");
        assert_eq!(comparable(&restored), exported(&cluster, &["--db", "0"]));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn earlier_exports_are_imported_and_options_choose_the_databases() {
    let cluster = TestCluster::start(1);
    let client = patient_client(&cluster);
    let earlier = stored("export-da7898c.jsonl");
    expect_exit(&cluster.quartet(&["import", &earlier]), 0);
    let (counters, rest): (Vec<_>, Vec<_>) =
        exported(&cluster, &[]).into_iter().partition(|line| line.contains("\"counters\""));
    assert_eq!(rest, comparable(&std::fs::read_to_string(&earlier).expect("a file")));
    assert!(counters.concat().contains("\"last-generated-id\":\"3-1\""), "3-1 is pending: {counters:?}");

    ask(&client, "FLUSHALL");
    // The first two have databases, the second has ranges, and the third has documents. Only the
    // last has a first and a last line.
    let archives = [WEAK_ARCHIVE, PARTS_ARCHIVE].map(unpack);
    let [with_documents, of_0_4] =
        archives.each_ref().map(|dir| dir.path().join("export.jsonl").display().to_string());
    let [with_databases, with_ranges, newest] =
        ["export-e636056.jsonl", "export-c26d711.jsonl", "export-format-1.jsonl"].map(stored);
    for export in [with_databases, with_ranges, with_documents, of_0_4, newest] {
        ask(&client, "FUNCTION FLUSH");
        expect_exit(&cluster.quartet(&["import", &export]), 0);
        assert_eq!(exported(&cluster, &[]), comparable(&std::fs::read_to_string(&export).expect("a file")));
        ask(&client, "FLUSHALL");
    }

    let line = |database| {
        format!("{{\"key\":\"k\",\"db\":{database},\"type\":\"string\",\"value\":\"{database}\"}}\n")
    };
    let lines = [0, 3, 20].map(line).concat();
    // The options, the exit code, and what databases 0, 3 and 5 have then.
    for (options, code, values) in [
        (&[][..], 3, ["0", "3", ""]),
        (&["--db", "3"], 0, ["3", "", ""]),
        (&["--db", "20", "--into-db", "5"], 0, ["", "", "20"]),
        (&["--into-db", "5"], 3, ["", "", "0"]),
        (&["--db", "5"], 2, ["", "", ""]),
        (&["--into-db", "16"], 2, ["", "", ""]),
    ] {
        expect_exit(&cluster.quartet_with_input(&[&["import"], options].concat(), lines.as_bytes()), code);
        for (database, value) in [0, 3, 5].into_iter().zip(values) {
            let expected = if value.is_empty() { Reply::Nil } else { Reply::bulk(value) };
            assert_eq!(ask(&client.in_database(database), "GETDEL k"), expected, "{options:?}");
        }
    }
    assert_eq!(
        client.in_database(16).get("k").expect_err("no such database").kind,
        quartet_client::ErrorKind::Invalid
    );

    let nothing = cluster.quartet(&["import", &of_redis("redis-7.0.rdb"), "--db", "99"]);
    expect_exit(&nothing, 0);
    assert!(stderr(&nothing).contains("warning: no keys were found in database 99"), "{}", stderr(&nothing));

    let path = cluster.dir.path().join("export.jsonl");
    let file = File::create(&path).expect("a file");
    file.set_permissions(Permissions::from_mode(0o644)).expect("its owner may");
    let mut export = Command::new(QUARTET);
    export.args(["export", "--at", &cluster.node(1).resp]).env_remove("QUARTET_REQUIREPASS").stdout(file);
    expect_exit(&export.output().expect("it runs"), 0);
    assert_eq!(path.metadata().expect("a file").permissions().mode() & 0o777, 0o600);

    long_stream(&cluster);
}

/// More entries and pending entries than one batch has, with the smallest budget for scripts.
fn long_stream(cluster: &TestCluster) {
    let client = patient_client(cluster);
    let fill = "for ms = 1, 2500 do redis.call('XADD', KEYS[1], ms .. '-1', 'f', ms) end";
    client.execute(&["EVAL", fill, "1", "events"]).expect("filled");
    for line in [
        "XGROUP CREATE events g 0",
        "XREADGROUP GROUP g ann COUNT 1100 STREAMS events >",
        "XTRIM events MINID 500",
        "CONFIG SET script-budget 100000",
    ] {
        ask(&client, line);
    }
    let lines = cluster.quartet(&["export", "events"]).stdout;
    expect_exit(&cluster.quartet_with_input(&["import", "--into-db", "7"], &lines), 0);
    for question in ["XRANGE events - +", "XINFO STREAM events", "XINFO GROUPS events", "XPENDING events g"] {
        assert_eq!(ask(&client.in_database(7), question), ask(&client, question), "{question}");
    }
    let lines: Vec<&[u8]> = lines.split_inclusive(|byte| *byte == b'\n').collect();
    for kept in [2, lines.len() - 2] {
        let cut = cluster.quartet_with_input(&["import", "--into-db", "8"], &lines[..kept].concat());
        expect_exit(&cut, 2);
        assert!(stderr(&cut).contains("\"events\": the key is incomplete"), "{}", stderr(&cut));
        assert_eq!(ask(&client.in_database(8), "DBSIZE"), Reply::Int(0));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn dump_and_restore_name_their_limits() {
    let cluster = TestCluster::start(1);
    let client = patient_client(&cluster);
    client.execute(&["SETRANGE", "large", &(64 << 20).to_string(), "x"]).expect("written");
    let error = client.execute(&["DUMP", "large"]).expect_err("too large");
    assert!(error.message.contains("the limit of DUMP"), "{error}");
    let mut connection = Connection::open(&cluster.node(1).resp, None, TIMEOUT).expect("connected");
    let reply = connection.call(&[b"RESTORE", b"k", b"0", &vec![0; 97 << 20]], TIMEOUT).expect("a reply");
    std::assert_matches!(&reply, Reply::Error(text) if text.contains("quartet import"), "{reply:?}");
}
