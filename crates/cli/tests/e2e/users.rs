//! Users belong to the cluster: replication, revocation, backups, request IDs and the audit log.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::manual::ManualCluster;
use crate::support::process::Process;
use crate::support::socket::{Socket, until};
use crate::support::{split, web};
use proto::values::reply::Reply;
use serde_json::Value;
use std::net::TcpStream;
use std::process::Command;

fn can_log_in(address: &str, user: &str, password: &str) -> bool {
    let connector = quartet_client::Connector::new().user(user).password(password);
    quartet_client::blocking::Connection::open_with(address, &connector, crate::support::TIMEOUT).is_ok()
}

#[test]
#[ignore = "ci: starts processes"]
fn a_change_is_enforced_on_every_node_when_it_returns() {
    let mut cluster =
        TestCluster::start_with(3, |plan| plan.environment.push(("QUARTET_CORES".into(), "2".into())));
    let mut admin = Socket::connect(&cluster.node(1).resp);
    let third = cluster.node(3).resp.clone();
    admin.ok("ACL SETUSER ann on >sesame ~* &* +@all level=sequential");
    let [mut reader, mut queued, mut blocked, mut subscriber, mut watcher, mut cache] =
        [(); 6].map(|()| Socket::log_in(&third, "ann", "sesame"));
    assert!(format!("{:?}", reader.call("CONSISTENCY")).contains("sequential"));
    queued.ok("MULTI");
    queued.call("SET k v");
    blocked.send("BLPOP list 0");
    subscriber.call("SUBSCRIBE news");
    watcher.ok("WATCH k");
    cache.ok("CLIENT TRACKING ON");
    until("the pop blocks", || Socket::connect(&third).info("blocked_clients") == 1);

    admin.ok("ACL SETUSER ann resetkeys resetchannels");
    assert!(reader.error("GET k").starts_with("NOPERM"));
    assert!(queued.error("EXEC").contains("NOPERM"));
    std::assert_matches!(blocked.reply(), Reply::Error(text) if text.starts_with("NOPERM"));
    assert_eq!((subscriber.try_reply(), cache.try_reply()), (None, None));
    watcher.ok("MULTI");
    assert!(watcher.error("EXEC").contains("NOPERM"));
    assert_eq!(admin.call("ACL DELUSER ann"), Reply::Int(1));
    assert_eq!(reader.try_reply(), None);
    assert!(!can_log_in(&third, "ann", "sesame"));

    // A node that is cut off keeps its users, and cannot change them.
    admin.ok("ACL SETUSER bob on >sesame");
    let mut operator = Socket::connect(&third);
    // This keeps the connection open without a majority, even at Sentinel's master.
    operator.call("QUARTET STATUS");
    split::isolate(&mut cluster, 3);
    let error = operator.error("ACL SETUSER cy on");
    assert!(error.starts_with("CLUSTERDOWN") || error.starts_with("UNKNOWN"), "{error}");
    assert_eq!(admin.call("ACL DELUSER bob"), Reply::Int(1));
    assert!(can_log_in(&third, "bob", "sesame"));
    split::heal(&mut cluster);
    until("node 3 has the deletion", || !can_log_in(&third, "bob", "sesame"));
}

#[test]
#[ignore = "ci: starts processes"]
fn users_reach_a_node_that_joins_and_a_restored_cluster() {
    let cluster = ManualCluster::new();
    let _first = cluster.spawn(0, &["--shards", "2"]);
    cluster.until(0, "service", |status| status["ready"] == true);
    let path = |name: &str| cluster.dir.path().join(name).to_str().expect("UTF-8").to_owned();
    let users = |words: &[&str]| cluster.quartet(0, &[&["users"], words].concat());
    std::fs::write(
        path("users.acl"),
        "user ann on >sesame ~* &* +@all\nuser default off >hunter2 +nonsense\n",
    )
    .unwrap();
    let rejected = users(&["apply", &path("users.acl")]);
    expect_exit(&rejected, 2);
    assert!(stderr(&rejected).contains("users.acl: line 2") && !stderr(&rejected).contains("hunter2"));
    std::fs::write(path("users.acl"), "user ann on >sesame +get\nuser default off\n").unwrap();
    assert!(stderr(&users(&["apply", &path("users.acl")])).contains("no enabled user could change"));
    // Without --tls-client-ca, a user without a password cannot log in.
    std::fs::write(path("users.acl"), "user ann on ~* &* +@all\nuser default off\n").unwrap();
    assert!(stderr(&users(&["apply", &path("users.acl")])).contains("no enabled user could change"));
    std::fs::write(path("users.acl"), "user ann on >sesame ~* &* +@all\nuser default off\n").unwrap();
    assert!(stdout(&users(&["apply", &path("users.acl"), "--dry-run"])).contains("create ann"));
    assert_eq!(stdout(&users(&["list"])), "user default on nopass ~* &* +@all\n");
    expect_exit(&users(&["apply", &path("users.acl")]), 0);
    expect_exit(&users(&["list"]), 2);

    let assert_protected = |address: &str| {
        until("ann can log in", || {
            assert!(!can_log_in(address, "default", "any"), "the node is open");
            can_log_in(address, "ann", "sesame")
        });
    };
    let _second = cluster.join(1, 0);
    assert_protected(&cluster.address(1, 0));

    let mut backup = Command::new(QUARTET);
    backup.args(["backup", &path("backups"), "--at", &format!("redis://ann@{}", cluster.address(0, 0))]);
    expect_exit(&run(backup.env("QUARTET_REQUIREPASS", "sesame"), b""), 0);
    let restored = ManualCluster::new();
    expect_exit(
        &run(Command::new(QUARTET).args(["restore", &path("backups"), "--data"]).arg(restored.data(0)), b""),
        0,
    );
    std::fs::write(path("admin"), "root\n").unwrap();
    let _restored = restored.spawn(0, &["--admin-password-file", &path("admin")]);
    assert_protected(&restored.address(0, 0));
    let mut admin = Socket::log_in(&restored.address(0, 0), "admin", "root");
    assert!(admin.error("ACL SETUSER admin off").contains("cannot be changed"));
}

#[test]
#[ignore = "soak: needs free CPUs"]
fn a_restarted_node_lets_no_client_in_with_its_earlier_users() {
    let mut cluster = TestCluster::with_flags(3, &["--shards", "2"]);
    cluster.stop(3).expect("it stops");
    Socket::connect(&cluster.node(1).resp).ok("ACL SETUSER default >sesame");
    cluster.restart(3).expect("it starts");
    let resp = &cluster.node(3).resp;
    let http = &cluster.node(3).http;
    until("it listens", || TcpStream::connect(resp).is_ok() && TcpStream::connect(http).is_ok());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            until("HTTP requires a login", || match web::get(http, "/admin/settings").status {
                503 => false,
                status => status == 401 || panic!("{status}"),
            });
        });
        until("RESP requires a login", || Socket::connect(resp).error("PING").starts_with("NOAUTH"));
    });
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_without_the_password_says_so_and_cannot_open_the_others() {
    let cluster = ManualCluster::new();
    let protected = cluster.command(0, &["--shards", "1"]).env("QUARTET_REQUIREPASS", "sesame").spawn();
    let _nodes = [Process(protected.expect("it starts")), cluster.join(1, 0)];
    cluster.until(1, "a link to the other node", |status| status["protected_peers"][0] == 1);
    assert_eq!(web::metric(&cluster.address(1, 100), "quartet_finding{kind=\"password_missing\"}"), 1.0);
    // This stores `nopass`. A node that has only just joined may return UNKNOWN, and OK means that
    // the other node has the change.
    until("the change is in force", || {
        Socket::connect(&cluster.address(1, 0)).call("ACL SETUSER default -flushall") == Reply::OK
    });
    assert!(Socket::connect(&cluster.address(0, 0)).error("PING").starts_with("NOAUTH"));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_with_damaged_metadata_is_not_open() {
    // Node 4 has no replica of the metadata group, so the file is its only copy.
    let mut cluster = TestCluster::with_flags(4, &["--shards", "2"]);
    let has_no_replica =
        |id: &u64| web::get(&cluster.node(*id).http, "/admin/status").json()["directory"].is_null();
    let lone = cluster.ids().into_iter().find(has_no_replica).unwrap_or(4);
    Socket::connect(&cluster.node(1).resp).ok("ACL SETUSER default >sesame");
    cluster.stop_all().expect("the nodes stop");
    std::fs::write(cluster.node(lone).data.join("directory"), b"damaged").unwrap();
    cluster.restart(lone).expect("it starts");
    let resp = cluster.node(lone).resp.clone();
    let http = cluster.node(lone).http.clone();
    until("it rejects clients", || {
        TcpStream::connect(&resp).is_ok() && Socket::connect(&resp).error("PING").contains("users")
    });
    assert_eq!(web::get(&http, "/admin/status").status, 503);
    for id in cluster.ids().into_iter().filter(|id| *id != lone) {
        cluster.restart(id).expect("it starts");
    }
    until("it has the users", || can_log_in(&resp, "default", "sesame"));
    assert!(Socket::connect(&resp).error("PING").starts_with("NOAUTH"));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_request_id_belongs_to_its_user() {
    let cluster = TestCluster::start(1);
    let at = &cluster.node(1).resp;
    let mut default = Socket::connect(at);
    default.ok("ACL SETUSER ann on >sesame ~* +@all");
    default.ok("ACL SETUSER bob on >sesame ~* +@all");
    let line = "WITH k linearizable ID app:1 DO INCR k";
    assert_eq!(default.call(line), Reply::Int(1));
    for (user, count) in [("ann", 2), ("bob", 3), ("ann", 2)] {
        assert_eq!(Socket::log_in(at, user, "sesame").call(line), Reply::Int(count), "{user}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn the_audit_log_records_events_and_nothing_shows_a_password() {
    let cluster = TestCluster::start_with(1, |plan| {
        plan.flags.extend(["--audit-log".into(), plan.data.with_file_name("audit.log").into()]);
    });
    let at = &cluster.node(1).resp;
    let log = cluster.dir.path().join("audit.log");
    let mut admin = Socket::connect(at);
    let mut monitor = Socket::connect(at);
    monitor.ok("MONITOR");
    admin.ok("CONFIG SET slowlog-log-slower-than 0");
    admin.ok("ACL SETUSER ann on >hunter2 +get ~a*");
    let mut shown = admin.error("ACL SETUSER ann <hunter3");
    assert!(Socket::connect(at).error("HELLO 3 AUTH ann hunter4").starts_with("WRONGPASS"));
    for mistake in [
        "AUTH hunter5 ann",
        "ACL SETUSER 'x on >hunter6'",
        "ACL SETUSER x \"~k\\t>hunter7\"",
        "QUARTET RELAY 1 AUTH hunter8",
        "ACL SETUSER >hunter9 on",
    ] {
        shown += &format!("{:?}", Socket::connect(at).call(mistake));
    }
    assert!(Socket::log_in(at, "ann", "hunter2").error("GET b\\x1b").starts_with("NOPERM"));
    admin.call("QUARTET USERS 'user bob on >hunter1 +get' DRYRUN");
    admin.call("QUARTET USERS 'user bob on >hunter1 +get'");
    admin.call("FUNCTION LOAD \"#!lua name=shop\\nredis.register_function('f', function() end)\"");
    admin.ok("FUNCTION DELETE shop");
    admin.ok("FLUSHALL");
    let records = || -> Vec<Value> {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    };
    let has = |event: &str, user: &str, command: &str, outcome: &str| {
        records().iter().any(|record| {
            [("event", event), ("user", user), ("command", command), ("outcome", outcome)]
                .iter()
                .all(|(field, value)| record[field] == *value)
                && record["node"] == 1
                && record["address"].is_string()
                && record["time"].is_string()
        })
    };
    until("the flush is recorded", || has("flush", "default", "flushall", "ok"));
    for (event, user, command, outcome) in [
        ("admin", "default", "config|set", "ok"),
        ("users", "default", "acl|setuser", "ok"),
        ("users", "default", "acl|setuser", "failed"),
        ("login", "ann", "auth", "failed"),
        ("login", "ann", "auth", "ok"),
        ("denial", "ann", "get", "denied"),
        ("function", "default", "function|load", "ok"),
        ("function", "default", "function|delete", "ok"),
    ] {
        assert!(has(event, user, command, outcome), "{event} {command}: {:#?}", records());
    }
    assert!(records().iter().any(|record| record["deleted"][0] == "ann"), "{:#?}", records());
    while !shown.contains("FLUSHALL") {
        shown += &format!("{:?}", monitor.reply());
    }
    shown += &format!("{:?} {:?} {:?}", admin.call("SLOWLOG GET 100"), admin.call("ACL LOG"), records());
    shown += &std::fs::read_to_string(&cluster.node(1).log).unwrap();
    assert!(
        shown.contains("failed to log in as 'ann'")
            && shown.contains("bob on (redacted)")
            && !shown.contains("hunter"),
        "{shown}"
    );

    // Log rotation.
    std::fs::rename(&log, log.with_extension("1")).unwrap();
    let pid = rustix::process::Pid::from_raw(cluster.pid(1).expect("it runs") as i32).expect("a pid");
    rustix::process::kill_process(pid, rustix::process::Signal::HUP).expect("a signal");
    until("the file is reopened", || log.exists());
    admin.ok("FLUSHDB");
    until("the new file is used", || has("flush", "default", "flushdb", "ok"));
}

#[test]
#[ignore = "ci: starts processes"]
fn repeated_failed_logins_are_delayed_and_others_are_not_locked_out() {
    let cluster = TestCluster::start(1);
    let at = &cluster.node(1).resp;
    Socket::connect(at).ok("ACL SETUSER ann on >sesame");
    let mut guesser = Socket::connect(at);
    let started = std::time::Instant::now();
    guesser.send(&["AUTH ann wrong"; 10].join("\n"));
    for _ in 0..10 {
        std::assert_matches!(guesser.reply(), Reply::Error(text) if text.starts_with("WRONGPASS"));
    }
    // This is a lower bound, so a slow machine cannot fail it.
    assert!(started.elapsed().as_millis() >= 700, "{:?}", started.elapsed());
    assert_eq!(web::metric(&cluster.node(1).http, "quartet_login_failures_total"), 10.0);
    guesser.ok("AUTH ann sesame");
}

#[test]
#[ignore = "ci: starts processes"]
fn an_export_has_the_databases_that_its_user_may_read() {
    let cluster = TestCluster::start(1);
    let mut admin = Socket::connect(&cluster.node(1).resp);
    for line in [
        "ACL SETUSER ann on >sesame ~* +@all db=0,2",
        "SET a 1",
        "SELECT 1",
        "SET b 1",
        "SELECT 2",
        "SET c 1",
    ] {
        admin.ok(line);
    }
    let mut export = Command::new(QUARTET);
    export.args(["export", "--at", &format!("redis://ann@{}", cluster.node(1).resp)]);
    let output = run(export.env("QUARTET_REQUIREPASS", "sesame"), b"");
    expect_exit(&output, 0);
    assert_eq!(stdout(&output).matches("\"key\"").count(), 2);
    assert!(stderr(&output).contains("may not read databases 1, 3"), "{}", stderr(&output));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_paused_node_commits_nothing_for_a_user_that_was_revoked_meanwhile() {
    let mut cluster = TestCluster::start_with(3, |plan| {
        plan.flags.extend(["--shards".into(), "6".into()]);
        plan.environment.push(("QUARTET_CORES".into(), "2".into()));
    });
    let third = cluster.node(3).resp.clone();
    let http = cluster.node(3).http.clone();
    Socket::connect(&cluster.node(1).resp).ok("ACL SETUSER ann on >sesame ~* +@all");
    let mut writers = [(); 8].map(|()| Socket::log_in(&third, "ann", "sesame"));
    let [mut administrator, mut operator] = [(); 2].map(|()| Socket::log_in(&third, "ann", "sesame"));
    cluster.pause(3);
    let file = cluster.dir.path().join("users.acl");
    std::fs::write(&file, "user ann off >sesame ~* +@all\n").unwrap();
    let apply =
        || run(Command::new(QUARTET).args(["users", "apply", "--at", &cluster.node(1).resp]).arg(&file), b"");
    until("the change names node 3", || {
        let applied = apply();
        applied.status.success() && stderr(&applied).contains("node 3 is unreachable")
    });
    let doctor = format!("{:?}", Socket::connect(&cluster.node(1).resp).call("QUARTET DOCTOR"));
    assert!(doctor.contains("has not reached node 3"), "{doctor}");

    // The promise holds for the shards whose leaders have the change, so wait for the elections.
    let mut majority = Socket::connect(&cluster.node(1).resp);
    for key in (0..8).map(|n| format!("key{n}")).chain(["by-http".to_owned()]) {
        until("the shard has a leader", || majority.call(&format!("DEL {key}")) == Reply::Int(0));
    }

    for (writer, n) in writers.iter_mut().zip(0..) {
        writer.send(&format!("SET key{n} v"));
    }
    administrator.send("ACL SETUSER ann on");
    operator.send("CONFIG SET cluster-name mine");
    std::thread::scope(|scope| {
        let put = scope.spawn(|| {
            web::request(&http, "PUT", "/kvs/by-http", &[("Authorization", &web::basic("ann:sesame"))], b"v")
                .status
        });
        cluster.resume(3);
        assert!(put.join().unwrap() >= 400);
    });
    // Disabling a user keeps its connections, but not where they may have logged in too late.
    for writer in writers.iter_mut().chain([&mut administrator, &mut operator]) {
        while let Some(reply) = writer.try_reply() {
            assert!(reply.is_error(), "{reply:?}");
        }
    }
    cluster.wait_for_service();
    assert_eq!(Socket::connect(&third).call("DBSIZE"), Reply::Int(0));
    assert!(!can_log_in(&cluster.node(1).resp, "ann", "sesame"));
    assert!(!format!("{:?}", Socket::connect(&third).call("CONFIG GET cluster-name")).contains("mine"));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_user_is_blocked_on_a_node_without_a_quorum_until_the_cluster_changes_it() {
    let mut cluster = TestCluster::with_flags(3, &["--shards", "2"]);
    let first = cluster.node(1).resp.clone();
    let third = cluster.node(3).resp.clone();
    Socket::connect(&first).ok("ACL SETUSER ann on >sesame ~* +@all");
    split::isolate(&mut cluster, 3);
    let mut admin = Socket::connect(&third);
    let mut ann = Socket::log_in(&third, "ann", "sesame");
    ann.ok("SET@eventual k v");
    assert!(admin.error("QUARTET BLOCK bob").contains("not found"));
    assert!(admin.error("QUARTET BLOCK default").contains("lock you out"));
    assert_eq!([admin.call("QUARTET BLOCK ann"), admin.call("QUARTET BLOCK ann")], [1, 0].map(Reply::Int));
    assert_eq!(ann.try_reply(), None);
    assert!(!can_log_in(&third, "ann", "sesame") && can_log_in(&first, "ann", "sesame"));
    assert!(format!("{:?}", admin.call("ACL LIST")).contains("user ann on"));
    assert_eq!(admin.call("QUARTET UNBLOCK ann"), Reply::Int(1));
    assert!(can_log_in(&third, "ann", "sesame"));

    admin.call("QUARTET BLOCK ann");
    split::heal(&mut cluster);
    Socket::connect(&first).ok("ACL SETUSER bob on");
    assert!(!can_log_in(&third, "ann", "sesame"));
    Socket::connect(&first).ok("ACL SETUSER ann >other");
    assert!(can_log_in(&third, "ann", "other"));
}
