//! No log or listing of a node shows a password, however a client has sent it.

use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, until};
use crate::support::web;
use proto::commands::table;

const SECRET: &str = "hunter2";

/// Commands with a password, which `?` stands for. Some are malformed, or only known to Redis.
const MISTAKES: &[&str] = &[
    "AUTH a b ?",
    "AUHT ?",
    "AUTH@causal ?",
    "HELLO 2 AUTH ?",
    "ACL SETUSER >? on",
    "ACL DELUSER eve >?",
    "ACL GETUSER >?",
    "QUARTET USERS >?",
    "CONFIG SET requirepass ?",
    "CONFIG SET requirpass ?",
    "CONFIG SET masterauth two ?",
    "CONFIG SET timeout requirepass ?",
    "MIGRATE host 1 k 0 1 AUTH ?",
    "SENTINEL SET main auth-pass ?",
];

/// Commands that carry another one, which `…` stands for. `#` is its number of words.
const CARRIERS: &[&str] = &[
    "…",
    "WITH k causal DO …",
    "WITH k causal …",
    "WITH k causal … DO GET k",
    "WITH k causal DO WITH k causal DO …",
    "WITH k causal DO MULTI …",
    "WITH k causal DO MULTI 2 GET k # …",
    "COMMAND GETKEYS …",
    "ACL DRYRUN default …",
    "ACL DRYRUN …",
    "QUARTET RELAY 1 …",
    "QUARTET RELAY …",
    "QUARTET RELAY 1 QUARTET RELAY 1 …",
];

/// The mistakes and each command of the table that takes a password, in every carrier.
fn commands_with_passwords() -> Vec<String> {
    let mut inner: Vec<String> = MISTAKES.iter().map(|line| line.replace('?', SECRET)).collect();
    for row in table().iter().filter(|row| row.syntax.contains("password") || row.syntax.contains("rule")) {
        let arguments = if row.name == "hello" { "2 AUTH default" } else { "default" };
        // The user has no password, so a login succeeds and is not delayed, and a rule is invalid.
        inner.push(format!("{} {arguments} {SECRET}", row.name.replace('|', " ")));
    }
    let carried = |inner: &String| {
        let count = inner.split(' ').count().to_string();
        CARRIERS.iter().map(|carrier| carrier.replace('#', &count).replace('…', inner)).collect::<Vec<_>>()
    };
    inner.iter().flat_map(carried).collect()
}

/// Sends a command directly, in a transaction and from a script, whose own line must not have it.
fn send_over_resp(client: &mut Socket, command: &str) {
    let reversed: String =
        serde_json::json!(command.split(' ').collect::<Vec<_>>()).to_string().chars().rev().collect();
    let script = format!("EVAL 'redis.pcall(unpack(cjson.decode(ARGV[1]:reverse())))' 0 '{reversed}'");
    let lines = [command, "MULTI", command, "EXEC", &script];
    client.send(&lines.join("\n"));
    for _ in lines {
        client.reply();
    }
}

#[track_caller]
fn assert_no_secret(place: &str, text: &str) {
    let line = text.lines().find(|line| line.contains(SECRET));
    assert_eq!(line, None, "{place} shows a password");
}

#[test]
#[ignore = "ci: starts processes"]
fn no_log_or_listing_shows_a_password() {
    let cluster = TestCluster::start_with(1, |plan| {
        plan.flags.extend(["--audit-log".into(), plan.data.with_file_name("audit.log").into()]);
    });
    let node = cluster.node(1);
    let [mut admin, mut monitor] = [(); 2].map(|()| Socket::connect(&node.resp));
    admin.ok("CONFIG SET slowlog-log-slower-than 0");
    admin.ok("ACL SETUSER ann on nopass +@all -@admin -auth -hello ~other");
    monitor.ok("MONITOR");
    let mut monitored = String::new();
    for command in commands_with_passwords() {
        send_over_resp(&mut admin, &command);
        send_over_resp(&mut Socket::log_in(&node.resp, "ann", "any"), &command);
        let body = serde_json::json!(command.split(' ').collect::<Vec<_>>()).to_string();
        web::request(&node.http, "POST", "/redis", &[("Content-Type", "application/json")], body.as_bytes());
        for listing in ["SLOWLOG GET -1", "QUARTET WAITS -1", "ACL LOG 128", "CLIENT LIST"] {
            assert_no_secret(&format!("{listing} after {command}"), &admin.text(listing));
        }
        admin.send("SLOWLOG RESET\nACL LOG RESET\nECHO end");
        for _ in 0..3 {
            admin.reply();
        }
        monitored.clear();
        while !monitored.ends_with("\"ECHO\" \"end\"\n") {
            monitored += &(monitor.next_text() + "\n");
        }
        assert_no_secret("MONITOR", &monitored);
    }

    // Other commands are still shown, also in a carrier.
    admin.ok("WITH auth linearizable DO SET auth visible");
    assert!(monitor.next_text().contains("visible") && admin.text("SLOWLOG GET").contains("visible"));

    admin.ok("FLUSHALL");
    let audit_log = || std::fs::read_to_string(cluster.dir.path().join("audit.log")).unwrap_or_default();
    until("the last command is recorded", || audit_log().contains("flushall"));
    assert_no_secret("the audit log", &audit_log());
    assert_no_secret("the log", &std::fs::read_to_string(&node.log).expect("the node has a log"));
}
