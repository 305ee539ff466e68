//! Incidents as an operator meets them. The product's own output must name the cause.

use crate::support::harness::{QUARTET, TestCluster, run, stderr, stdout};
use crate::support::socket::{Socket, eventually, shown, until};
use crate::support::split::{heal, isolate};
use crate::support::web;
use proto::limits::MAX_SCRIPT_BUDGET;
use quartet_client::Reply;
use std::process::Command;

fn wait_for_log(cluster: &TestCluster, node: u64, text: &str) {
    let log = || std::fs::read_to_string(&cluster.node(node).log).expect("a log");
    until(&format!("node {node} logs: {text}"), || log().contains(text));
}

#[test]
#[ignore = "ci: starts processes"]
fn doctor_leads_to_a_write_that_was_lost_in_a_partition() {
    let mut cluster = TestCluster::with_flags(5, &["--shards", "4", "--replicas", "5"]).upgraded();
    assert!(!stdout(&cluster.quartet(&["doctor"])).contains("writes_lost"));
    isolate(&mut cluster, 5);
    cluster.socket(5).ok("SET@eventual price 5");
    let mut majority = cluster.socket(1);
    until("the majority writes", || majority.text("SET price 7") == "OK");
    heal(&mut cluster);

    let report = eventually(|| {
        let doctor = cluster.quartet(&["doctor"]);
        let report = stdout(&doctor);
        if doctor.status.success() && report.contains("writes_lost") { Ok(report) } else { Err(report) }
    });
    assert!(report.contains("at least 1 acknowledged causal or eventual write was lost"), "{report}");
    // The advice must also work in a container without a writable temporary directory.
    let advice = report.split('`').find_map(|part| part.strip_prefix("quartet conflicts")).expect("advice");
    let mut conflicts = Command::new(QUARTET);
    conflicts.arg("conflicts").args(advice.split_whitespace()).args(["--at", &cluster.node(1).resp]);
    let listed = run(conflicts.env("TMPDIR", "/no/such/directory"), b"");
    assert!(listed.status.success(), "{}", stderr(&listed));
    assert!(stdout(&listed).starts_with("SET price 5\n"), "{}", stdout(&listed));

    cluster.kill_all(&[1, 2, 3, 4, 5]);
    for node in 1..=5 {
        cluster.restart(node).expect("it starts");
    }
    until("the note is back", || stdout(&cluster.quartet(&["doctor"])).contains("at least 1 acknowledged"));
}

/// The entries of a slow log, the longest first: the microseconds, and the whole entry as text.
fn longest_first(socket: &mut Socket, command: &str) -> Vec<(i64, String)> {
    let Reply::Array(entries) = socket.call(command) else { panic!("{command} returns a list") };
    let entry = |entry: &Reply| match entry {
        Reply::Array(fields) if let Reply::Int(us) = fields[2] => (us, shown(entry)),
        other => panic!("{other:?} is no entry"),
    };
    let mut entries: Vec<(i64, String)> = entries.iter().map(entry).collect();
    entries.sort_by_key(|(us, _)| -us);
    entries
}

#[test]
#[ignore = "ci: starts processes"]
fn doctor_leads_to_the_script_that_has_delayed_other_clients() {
    const SCRIPT: &str = "for i = 1, tonumber(ARGV[1]) do redis.sha1hex(i) end return 1";
    let budget = MAX_SCRIPT_BUDGET.to_string();
    let mut cluster =
        TestCluster::with_flags(5, &["--shards", "5", "--cores", "1", "--script-budget", &budget]).upgraded();
    cluster.leads_evenly();
    let leader = cluster.leader_of("report");
    let [own, other] = [1, 2].map(|step| (leader + step - 1) % 5 + 1);
    let mut culprit = cluster.socket(own);
    let mut victims = cluster.socket(other);
    let http = cluster.node(other).http.clone();

    // The script grows until it is slow on this machine.
    let mut rounds = 100_000;
    let report = eventually(|| {
        rounds *= 2;
        std::thread::scope(|scope| {
            let script =
                scope.spawn(|| culprit.call_words(&["EVAL", SCRIPT, "1", "report", &rounds.to_string()]));
            while !script.is_finished() {
                web::request(&http, "PUT", "/kvs/%7Breport%7Dpage", &[], b"x");
            }
        });
        let report = stdout(&cluster.quartet(&["doctor"]));
        if report.contains("[slow_command]") && report.contains("[long_wait]") {
            Ok(report)
        } else {
            Err(report)
        }
    });
    assert!(report.contains(&format!("EVAL from a client of node {own} ran for")), "{report}");
    assert!(report.contains(&format!("run SLOWLOG GET at node {own}")), "{report}");
    assert!(report.contains(&format!("SET from a client of node {other} waited")), "{report}");
    assert!(report.contains("for a worker that was busy"), "{report}");

    let (script_us, entry) = longest_first(&mut culprit, "SLOWLOG GET -1").remove(0);
    assert!(entry.contains(SCRIPT), "{entry}");
    let (_, entry) = longest_first(&mut victims, "QUARTET WAITS -1").remove(0);
    assert!(entry.contains("SET {report}page x") && entry.contains("worker"), "{entry}");
    assert!(longest_first(&mut victims, "SLOWLOG GET -1").iter().all(|(us, _)| *us < script_us / 2));
    let waited_s = web::metric(&http, r#"quartet_request_wait_seconds_total{cause="worker"}"#);
    assert!(waited_s >= 1.0 && web::metric(&http, "quartet_request_execution_seconds_total") < waited_s);
    wait_for_log(&cluster, leader, &format!("a command from a client of node {own} ran for"));

    for node in 1..=5 {
        cluster.socket(node).ok("SLOWLOG RESET");
    }
    assert!(!stdout(&cluster.quartet(&["doctor"])).contains("EVAL"));
}

#[test]
#[ignore = "ci: starts processes"]
fn requests_over_http_appear_in_monitor_and_the_statistics() {
    let cluster = TestCluster::with_flags(1, &["--shards", "1"]);
    let mut client = cluster.socket(1);
    let mut monitor = cluster.socket(1);
    client.ok("CONFIG SET slowlog-log-slower-than 0");
    monitor.ok("MONITOR");
    assert_eq!(web::request(&cluster.node(1).http, "PUT", "/kvs/color", &[], b"red").status, 201);
    assert!(monitor.next_text().ends_with(r#""SET" "color" "red""#));
    assert!(client.text("SLOWLOG GET 1").contains("SET color red"));
    assert!(client.text("INFO commandstats").contains("cmdstat_set:calls=1,"));
}

#[test]
#[ignore = "ci: starts processes"]
fn doctor_leads_to_what_fills_the_memory() {
    let cluster = TestCluster::with_flags(5, &["--shards", "4", "--replicas", "5"]).upgraded();
    let mut client = cluster.socket(2);
    let doctor_with = |text: &str| {
        eventually(|| {
            let report = stdout(&cluster.quartet(&["doctor"]));
            if report.contains(text) { Ok(report) } else { Err(report) }
        })
    };
    // The list has the higher weight, and the hash uses more memory.
    let numbers = (0..20_000).map(|number| number.to_string());
    client.call_words(&["RPUSH", "numbers"].map(String::from).into_iter().chain(numbers).collect::<Vec<_>>());
    for field in 0..100 {
        drop(client.call(&format!("HSET pages {field} {}", "x".repeat(4_000))));
    }
    let sizes =
        ["numbers", "pages"].map(|key| client.text(&format!("MEMORY USAGE {key}")).parse::<u64>().unwrap());
    assert!(sizes[0] < 120_000 && (400_000..440_000).contains(&sizes[1]), "{sizes:?}");
    until("database 0 has just these keys", || client.info("used_memory_db0") == sizes[0] + sizes[1]);

    client.ok("CONFIG SET maxmemory 4mb");
    let mut scripts = (0..).map(|number| format!("return {number} --{}", "x".repeat(50_000)));
    until("scripts fill the memory", || {
        client.call_words(&["SCRIPT", "LOAD", &scripts.next().unwrap()]).is_error()
    });
    let report = doctor_with("run SCRIPT FLUSH");
    assert!(report.contains("MiB for scripts") && !report.contains("delete keys"), "{report}");
    let status = stdout(&cluster.quartet(&["status"]));
    assert!(status.contains("MiB for scripts, ") && status.contains("KiB for database 0"), "{status}");
    let used = client.info("used_memory");
    let limit = client.info("maxmemory");
    assert!((limit * 9 / 10..limit * 5 / 4).contains(&used), "{used} of {limit}");

    client.ok("SCRIPT FLUSH");
    until("the scripts are gone", || {
        (1..=5).all(|node| cluster.socket(node).info("used_memory_scripts") < 10_000)
    });
    client.ok("SELECT 3");
    let mut keys = 0..;
    until("database 3 fills the memory", || {
        client.call(&format!("SET {} {} EX 999", keys.next().unwrap(), "x".repeat(50_000))).is_error()
            && client.info("used_memory_db3") > 3 << 20
    });
    doctor_with("database 3");
    let status = web::get(&cluster.node(2).http, "/admin/status").json();
    let parts: proto::status::memory_parts::MemoryParts =
        serde_json::from_value(status["memory"].clone()).unwrap();
    assert_eq!(status["data_bytes"], parts.by_size().iter().map(|(_, bytes)| bytes).sum::<u64>());
    assert_eq!(parts.databases[0], sizes[0] + sizes[1]);
}

#[test]
#[ignore = "ci: starts processes"]
fn the_log_names_flushes_and_changes_of_settings() {
    let cluster = TestCluster::with_flags(3, &["--shards", "2"]).upgraded();
    let mut client = cluster.socket(2);
    client.ok("FLUSHALL");
    wait_for_log(&cluster, 2, "(user `default`) has sent FLUSHALL");
    for line in ["SELECT 3", "FLUSHDB", "SELECT 4", "MULTI"] {
        client.ok(line);
    }
    for line in ["FLUSHDB", "FLUSHALL bogus", "EXEC", "FLUSHALL@eventual"] {
        client.call(line);
    }
    client.call_words(&["EVAL", "return redis.call('flushdb')", "0"]);
    for text in ["FLUSHDB for database 3", "FLUSHDB for database 4", "a script that called FLUSHDB"] {
        wait_for_log(&cluster, 2, text);
    }

    client.ok("CONFIG SET maxmemory-policy allkeys-lru slowlog-max-len 5");
    wait_for_log(&cluster, 2, "CONFIG SET has set `slowlog-max-len` to `5` on this node");
    wait_for_log(&cluster, 2, "(user `default`) has sent CONFIG SET for maxmemory-policy");
    let log = std::fs::read_to_string(&cluster.node(2).log).expect("a log");
    assert_eq!(log.matches("FLUSHALL").count(), 1, "a rejected command is logged: {log}");
    for node in 1..=3 {
        wait_for_log(&cluster, node, "`maxmemory-policy` has changed from its default to `allkeys-lru`");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn an_export_without_a_temporary_directory_names_the_variable() {
    let mut export = Command::new(QUARTET);
    let cluster = TestCluster::with_flags(1, &["--shards", "1"]);
    export.args(["export", "--rdb", "--at", &cluster.node(1).resp]).env("TMPDIR", "/no/such/directory");
    let error = stderr(&run(&mut export, b""));
    assert!(error.contains("/no/such/directory") && error.contains("set TMPDIR"), "{error}");
}
